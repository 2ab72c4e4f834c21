//! Identities and access control lists. Source: `org.apache.zookeeper.data.{Id, ACL}`,
//! `ZooDefs.Perms`.

use crate::jute::{Decode, DecodeError, Encode, Reader, text};
use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::fmt;

/// Permission bits of an [`Acl`].
pub mod perms {
    /// Reading data, children and existence.
    pub const READ: i32 = 1;
    /// Setting data.
    pub const WRITE: i32 = 2;
    /// Creating children.
    pub const CREATE: i32 = 4;
    /// Deleting children.
    pub const DELETE: i32 = 8;
    /// Setting the access control list.
    pub const ADMIN: i32 = 16;
    /// All permissions.
    pub const ALL: i32 = 31;

    /// Letters of permissions, in the order in which they are written.
    pub const LETTERS: [(char, i32); 5] = [
        ('c', CREATE),
        ('d', DELETE),
        ('r', READ),
        ('w', WRITE),
        ('a', ADMIN),
    ];

    /// Writes permissions as letters, such as `cdrwa`.
    pub fn letters(perms: i32) -> alloc::string::String {
        let set = LETTERS.iter().filter(|(_, bit)| perms & bit != 0);
        set.map(|(letter, _)| letter).collect()
    }
}

/// The identity of a client in an authentication scheme. Common words are not allocated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// `world`, `auth`, `digest`, `ip`, `x509`, `sasl`, `super`.
    pub scheme: Cow<'static, str>,
    /// The identity in the scheme's format: `anyone`, `user:hash`, an address with `/bits`, a
    /// subject name.
    pub id: Cow<'static, str>,
}

/// An entry of an access control list: the permissions of one identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// Bits of [`perms`].
    pub perms: i32,
    /// The identity that gets the permissions.
    pub id: Id,
}

impl Id {
    /// The identity that stands for everybody.
    pub const ANYONE: Self = Self {
        scheme: Cow::Borrowed("world"),
        id: Cow::Borrowed("anyone"),
    };

    /// Creates the identity `scheme:id`.
    pub fn new(scheme: impl Into<Cow<'static, str>>, id: impl Into<Cow<'static, str>>) -> Self {
        Self {
            scheme: scheme.into(),
            id: id.into(),
        }
    }
}

impl Acl {
    /// Lets everybody do everything (`Ids.OPEN_ACL_UNSAFE`).
    pub const OPEN: Self = Self {
        perms: perms::ALL,
        id: Id::ANYONE,
    };

    /// Lets everybody read (`Ids.READ_ACL_UNSAFE`).
    pub const READ: Self = Self {
        perms: perms::READ,
        id: Id::ANYONE,
    };
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.scheme, self.id)
    }
}

/// Writes `scheme:id:perms`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.id, perms::letters(self.perms))
    }
}

/// Decodes a scheme or an id. Avoids an allocation for words that almost every list uses.
fn decode_word(reader: &mut Reader<'_>) -> Result<Cow<'static, str>, DecodeError> {
    Ok(Cow::Borrowed(match reader.buffer()?.unwrap_or_default() {
        b"world" => "world",
        b"anyone" => "anyone",
        b"auth" => "auth",
        b"digest" => "digest",
        b"ip" => "ip",
        b"x509" => "x509",
        b"sasl" => "sasl",
        b"" => "",
        other => return Ok(Cow::Owned(text(other).into_owned())),
    }))
}

impl Encode for Id {
    fn encode(&self, out: &mut Vec<u8>) {
        self.scheme.encode(out);
        self.id.encode(out);
    }
}

/// Reads a null scheme or id as an empty one, which no check accepts.
impl Decode<'_> for Id {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            scheme: decode_word(reader)?,
            id: decode_word(reader)?,
        })
    }
}

impl Encode for Acl {
    fn encode(&self, out: &mut Vec<u8>) {
        self.perms.encode(out);
        self.id.encode(out);
    }
}

impl Decode<'_> for Acl {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            perms: reader.int()?,
            id: Id::decode(reader)?,
        })
    }
}
