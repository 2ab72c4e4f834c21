//! Encryption types.

use alloc::vec::Vec;

/// An encryption type of Kerberos. DES, 3DES and RC4 are too weak, and current versions of Java and
/// of MIT Kerberos refuse them, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Encryption {
    /// aes128-cts-hmac-sha1-96
    Aes128Sha1 = 17,
    /// aes256-cts-hmac-sha1-96
    Aes256Sha1 = 18,
    /// aes128-cts-hmac-sha256-128
    Aes128Sha2 = 19,
    /// aes256-cts-hmac-sha384-192
    Aes256Sha2 = 20,
}

impl Encryption {
    /// All types, the preferred one first. This is Java's order.
    pub const ALL: [Self; 4] = [
        Self::Aes256Sha1,
        Self::Aes128Sha1,
        Self::Aes256Sha2,
        Self::Aes128Sha2,
    ];

    /// Returns the type with this number in messages and files.
    pub fn from_number(number: i64) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.number() == number)
    }

    /// The number in messages and files.
    pub const fn number(self) -> i64 {
        self as i64
    }

    /// Length of keys, in bytes.
    pub const fn key_len(self) -> usize {
        match self {
            Self::Aes128Sha1 | Self::Aes128Sha2 => 16,
            Self::Aes256Sha1 | Self::Aes256Sha2 => 32,
        }
    }

    /// Length of checksums, in bytes.
    pub const fn checksum_len(self) -> usize {
        match self {
            Self::Aes128Sha1 | Self::Aes256Sha1 => 12,
            Self::Aes128Sha2 => 16,
            Self::Aes256Sha2 => 24,
        }
    }

    /// The name in `krb5.conf`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Aes128Sha1 => "aes128-cts-hmac-sha1-96",
            Self::Aes256Sha1 => "aes256-cts-hmac-sha1-96",
            Self::Aes128Sha2 => "aes128-cts-hmac-sha256-128",
            Self::Aes256Sha2 => "aes256-cts-hmac-sha384-192",
        }
    }

    /// Reads a list from `krb5.conf`, whose names or numbers are separated by blanks or commas. Passes over
    /// types that this crate does not have.
    pub fn list(text: &str) -> Vec<Self> {
        let mut found = Vec::new();
        let mut add = |types: &[Self]| {
            for kind in types {
                if !found.contains(kind) {
                    found.push(*kind);
                }
            }
        };
        for name in text.split([' ', '\t', ',']) {
            match &*name.to_ascii_lowercase() {
                "default" => add(&Self::ALL),
                "aes" => add(&Self::ALL),
                "aes128-cts" | "aes128-sha1" | "aes128-cts-hmac-sha1-96" => {
                    add(&[Self::Aes128Sha1])
                }
                "aes256-cts" | "aes256-sha1" | "aes256-cts-hmac-sha1-96" => {
                    add(&[Self::Aes256Sha1])
                }
                "aes128-sha2" | "aes128-cts-hmac-sha256-128" => add(&[Self::Aes128Sha2]),
                "aes256-sha2" | "aes256-cts-hmac-sha384-192" => add(&[Self::Aes256Sha2]),
                other => add(other.parse().ok().and_then(Self::from_number).as_slice()),
            }
        }
        found
    }
}

/// Returns the name of any type, for messages.
pub fn name(number: i64) -> &'static str {
    match Encryption::from_number(number) {
        Some(kind) => kind.name(),
        None => match number {
            1..=3 => "DES",
            5 | 7 | 16 => "3DES",
            23 | 24 => "RC4",
            25 | 26 => "Camellia",
            _ => "an unknown encryption type",
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Encryption::*;

    #[test]
    fn lists_keep_their_order_and_pass_over_other_types() {
        for (text, expected) in [
            ("", &[][..]),
            ("rc4-hmac des3-cbc-sha1", &[]),
            ("aes128-cts, AES256-CTS rc4-hmac", &[Aes128Sha1, Aes256Sha1]),
            (
                "aes256-sha2\taes",
                &[Aes256Sha2, Aes256Sha1, Aes128Sha1, Aes128Sha2],
            ),
        ] {
            assert_eq!(Encryption::list(text), expected, "{text}");
        }
    }

    #[test]
    fn numbers_and_names_belong_together() {
        for kind in Encryption::ALL {
            assert_eq!(Encryption::from_number(kind.number()), Some(kind));
            assert_eq!(Encryption::list(kind.name()), [kind]);
            assert_eq!(name(kind.number()), kind.name());
        }
        assert_eq!(name(23), "RC4");
    }
}
