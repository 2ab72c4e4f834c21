//! The mechanism DIGEST-MD5 (RFC 2831), as the JDK speaks it: `qop=auth`, and one answer for each
//! nonce.
//!
//! | sent by | token |
//! | --- | --- |
//! | client | empty |
//! | server | challenge with a nonce |
//! | client | [`respond`]: proves the password |
//! | server | proves that it knows the password, too |

mod acceptor;
mod directives;
mod initiator;

pub use acceptor::{Acceptor, Accounts, Refusal};
pub use initiator::{ChallengeError, Proof, Response, respond};

use crate::{Nonce, same};
use alloc::string::String;
use alloc::vec::Vec;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use directives::Directives;
use md5::{Digest as _, Md5};

/// The names that both sides hash together with the password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Service {
    realm: &'static str,
    uri: &'static str,
    /// Whether a client may name only itself as the one to act for.
    acts_for_itself: bool,
}

impl Service {
    /// Clients at a server.
    pub const CLIENTS: Service = Service {
        realm: "zk-sasl-md5",
        uri: "zookeeper/zk-sasl-md5",
        acts_for_itself: false,
    };

    /// Servers at another server of their ensemble.
    pub const SERVERS: Service = Service {
        realm: "zk-quorum-sasl-md5",
        uri: "zookeeper-quorum/zk-quorum-sasl-md5",
        acts_for_itself: true,
    };
}

/// A hash as 32 hexadecimal digits.
type Hex = [u8; 32];

/// Hash of a user's name, realm and password. Whoever knows it can act as the user.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Key([u8; 16]);

impl Key {
    fn new(user: &str, realm: &str, password: &str) -> Self {
        let [user, realm, password] = [user, realm, password].map(latin1_if_possible);
        Self(md5(&[&user, b":", &realm, b":", &password]))
    }

    /// Computes what one side proves its knowledge of the key with. `method`: `AUTHENTICATE` for
    /// the client, nothing for the server.
    fn prove(self, terms: &HashedFields<'_>, method: &[u8]) -> Hex {
        let (colon, for_user): (&[u8], _) = match terms.authorization {
            Some(user) => (b":", user),
            None => (b"", &b""[..]),
        };
        let session = hex(md5(&[
            &self.0,
            b":",
            terms.nonce,
            b":",
            terms.client_nonce,
            colon,
            for_user,
        ]));
        let action = hex(md5(&[method, b":", terms.uri]));
        hex(md5(&[
            &session,
            b":",
            terms.nonce,
            b":00000001:",
            terms.client_nonce,
            b":auth:",
            &action,
        ]))
    }
}

const BY_CLIENT: &[u8] = b"AUTHENTICATE";
const BY_SERVER: &[u8] = b"";

/// Everything that is hashed together with the key.
struct HashedFields<'a> {
    nonce: &'a [u8],
    client_nonce: &'a [u8],
    /// The user to act for, if the client names one.
    authorization: Option<&'a [u8]>,
    uri: &'a [u8],
}

fn md5(parts: &[&[u8]]) -> [u8; 16] {
    #[cfg(test)]
    tests::HASHED.with_borrow_mut(|hashed| hashed.push(parts.concat().len()));
    let mut hash = Md5::new();
    for part in parts {
        hash.update(part);
    }
    hash.finalize().into()
}

fn hex(hash: [u8; 16]) -> Hex {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut hex = [0; 32];
    for (pair, byte) in hex.as_chunks_mut().0.iter_mut().zip(hash) {
        *pair = [byte >> 4, byte & 15].map(|digit| DIGITS[usize::from(digit)]);
    }
    hex
}

/// Encodes names and passwords for hashing: as Latin-1, or as UTF-8 if one character does not fit.
fn latin1_if_possible(text: &str) -> Vec<u8> {
    text.chars()
        .map(|char| u8::try_from(u32::from(char)))
        .collect::<Result<_, _>>()
        .unwrap_or_else(|_| text.as_bytes().to_vec())
}

fn printable(nonce: &Nonce) -> String {
    BASE64.encode(nonce)
}

#[cfg(test)]
mod tests;
