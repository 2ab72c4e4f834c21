//! Blocks that are chained, with "ciphertext stealing": the result is as long as the text. The last
//! two blocks change places, and the first vector is zero.

use super::{Aes, BLOCK};

/// Encrypts a text of at least one block.
pub fn encrypt(cipher: &Aes, text: &mut [u8]) {
    let len = text.len();
    let mut last = [0; BLOCK];
    let mut before_last = last;
    for chunk in text.chunks_mut(BLOCK) {
        before_last = last;
        for (byte, plain) in last.iter_mut().zip(&*chunk) {
            *byte ^= plain;
        }
        cipher.encrypt(&mut last);
        chunk.copy_from_slice(&last[..chunk.len()]);
    }
    if len > BLOCK {
        let start = (len - 1) / BLOCK * BLOCK;
        let (head, tail) = text.split_at_mut(start);
        head[start - BLOCK..].copy_from_slice(&last);
        tail.copy_from_slice(&before_last[..tail.len()]);
    }
}

/// Decrypts a text of at least one block.
pub fn decrypt(cipher: &Aes, text: &mut [u8]) {
    let len = text.len();
    let start = (len - 1) / BLOCK * BLOCK;
    if let Some(before) = start.checked_sub(BLOCK) {
        // Puts the last two blocks back, and fills up the shorter one.
        let (head, tail) = text.split_at_mut(start);
        let mut filled = block(&head[before..]);
        cipher.decrypt(&mut filled);
        for (byte, stolen) in filled.iter_mut().zip(&*tail) {
            *byte ^= stolen;
        }
        let plain_end = filled;
        filled[..tail.len()].copy_from_slice(tail);
        tail.copy_from_slice(&plain_end[..tail.len()]);
        head[before..].copy_from_slice(&filled);
    }
    let mut previous = [0; BLOCK];
    let whole = if len > BLOCK { start } else { len };
    for chunk in text[..whole].as_chunks_mut::<BLOCK>().0 {
        let sealed = *chunk;
        let mut plain = sealed;
        cipher.decrypt(&mut plain);
        for (byte, before) in plain.iter_mut().zip(previous) {
            *byte ^= before;
        }
        *chunk = plain;
        previous = sealed;
    }
}

fn block(bytes: &[u8]) -> [u8; BLOCK] {
    core::array::from_fn(|at| bytes[at])
}
