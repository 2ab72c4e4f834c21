//! A znode's metadata. Source: `org.apache.zookeeper.data.{Stat, StatPersisted}`.

use crate::ids::{SessionId, Zxid};

fixed_record! {
    /// The metadata of a znode as clients see it; 68 bytes on the wire.
    #[derive(Default)]
    pub struct Stat {
        /// The transaction that created the znode.
        pub czxid: Zxid,
        /// The transaction that last changed the data.
        pub mzxid: Zxid,
        /// The time of creation in ms since 1970, by the leader's clock.
        pub ctime: i64,
        /// The time of the last change of data in ms since 1970, by the leader's clock.
        pub mtime: i64,
        /// The number of changes of the data.
        pub version: i32,
        /// The number of changes of the children: 2 × creates − children.
        pub cversion: i32,
        /// The number of changes of the access control list.
        pub aversion: i32,
        /// The session that owns an ephemeral znode; 0 for others, also containers and TTL znodes.
        pub ephemeral_owner: SessionId,
        /// The length of the data in bytes.
        pub data_length: i32,
        /// The number of children.
        pub num_children: i32,
        /// The transaction that last created or deleted a child.
        pub pzxid: Zxid,
    }
}

fixed_record! {
    /// The metadata of a znode as servers store it; 60 bytes in a snapshot.
    #[derive(Default)]
    pub struct StatPersisted {
        /// The transaction that created the znode.
        pub czxid: Zxid,
        /// The transaction that last changed the data.
        pub mzxid: Zxid,
        /// The time of creation in ms since 1970.
        pub ctime: i64,
        /// The time of the last change of data in ms since 1970.
        pub mtime: i64,
        /// The number of changes of the data.
        pub version: i32,
        /// The number of children ever created. Clients see another number: [`Stat::cversion`].
        pub cversion: i32,
        /// The number of changes of the access control list.
        pub aversion: i32,
        /// The owning session, or the mark of a container or TTL znode.
        pub ephemeral_owner: i64,
        /// The transaction that last created or deleted a child.
        pub pzxid: Zxid,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Encode;

    #[test]
    fn sizes() {
        assert_eq!(Stat::default().to_bytes().len(), 68);
        assert_eq!(StatPersisted::default().to_bytes().len(), 60);
    }
}
