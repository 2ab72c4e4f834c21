//! Operation codes. Source: `ZooDefs.OpCode`; those from 500 on are ClickHouse Keeper's.

macro_rules! ops {
    ($($(#[$meta:meta])* $name:ident = $value:literal, $text:literal;)*) => {
        /// The operation of a request or a transaction.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i32)]
        pub enum OpCode {
            $($(#[$meta])* $name = $value,)*
        }
        impl OpCode {
            /// Every code, in the order of declaration.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The code with the wire value `value`.
            #[inline]
            pub fn from_wire(value: i32) -> Option<Self> {
                match value { $($value => Some(Self::$name),)* _ => None }
            }

            /// ZooKeeper's name of the operation.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

ops! {
    /// A watch event; only sent by servers.
    Notification = 0, "notification";
    /// Creates a znode; the reply has its path.
    Create = 1, "create";
    /// Deletes a znode.
    Delete = 2, "delete";
    /// Tells whether a znode exists, and returns its Stat.
    Exists = 3, "exists";
    /// Returns a znode's data and Stat.
    GetData = 4, "getData";
    /// Replaces a znode's data.
    SetData = 5, "setData";
    /// Returns a znode's access control list.
    GetAcl = 6, "getACL";
    /// Replaces a znode's access control list.
    SetAcl = 7, "setACL";
    /// Returns the names of a znode's children.
    GetChildren = 8, "getChildren";
    /// Waits until this server shows everything that was committed before.
    Sync = 9, "sync";
    /// Keeps the session alive.
    Ping = 11, "ping";
    /// Returns the names of a znode's children, and its Stat.
    GetChildren2 = 12, "getChildren2";
    /// Fails a multi unless a znode has the expected version.
    Check = 13, "check";
    /// Several writes as one transaction.
    Multi = 14, "multi";
    /// Creates a znode; the reply has its path and Stat.
    Create2 = 15, "create2";
    /// Changes the ensemble's membership.
    Reconfig = 16, "reconfig";
    /// Tells whether a watch is registered.
    CheckWatches = 17, "checkWatches";
    /// Removes watches.
    RemoveWatches = 18, "removeWatches";
    /// Creates a container znode.
    CreateContainer = 19, "createContainer";
    /// Deletes an empty container or an expired TTL znode. Sent by the leader's reaper.
    DeleteContainer = 20, "deleteContainer";
    /// Creates a znode with a time to live.
    CreateTtl = 21, "createTTL";
    /// Several reads in one request.
    MultiRead = 22, "multiRead";
    /// Adds an identity to the connection.
    Auth = 100, "auth";
    /// Registers watches again after a reconnect.
    SetWatches = 101, "setWatches";
    /// One step of a SASL exchange.
    Sasl = 102, "sasl";
    /// Returns the paths of the session's ephemeral znodes.
    GetEphemerals = 103, "getEphemerals";
    /// Returns the number of a znode's descendants.
    GetAllChildrenNumber = 104, "getAllChildrenNumber";
    /// Same as `SetWatches`, with persistent watches.
    SetWatches2 = 105, "setWatches2";
    /// Registers a persistent watch.
    AddWatch = 106, "addWatch";
    /// Returns the connection's identities.
    WhoAmI = 107, "whoAmI";
    /// Keeper's: returns the names of a znode's children, all or one kind, and its Stat.
    FilteredList = 500, "filteredList";
    /// Keeper's: fails if a znode exists.
    CheckNotExists = 501, "checkNotExists";
    /// Keeper's: creates a znode, or leaves it alone.
    CreateIfNotExists = 502, "createIfNotExists";
    /// Keeper's: deletes a znode and everything below it.
    RemoveRecursive = 503, "removeRecursive";
    /// Keeper's: fails unless a znode has the expected Stat.
    CheckStat = 504, "checkStat";
    /// Keeper's: deletes a znode, or leaves it alone.
    TryRemove = 505, "tryRemove";
    /// Keeper's: the same as `FilteredList`, with the Stat and the data of each child.
    ListWithStatAndData = 506, "listWithStatAndData";
    /// Keeper's: returns the paths of a znode's descendants.
    ListRecursive = 507, "listRecursive";
    /// Between Grevy servers: writes in the dialect of ClickHouse Keeper, as the parts of a multi.
    DialectMulti = -114, "dialectMulti";
    /// Opens a session.
    CreateSession = -10, "createSession";
    /// Closes a session.
    CloseSession = -11, "closeSession";
    /// A failed write, as a transaction.
    Error = -1, "error";
}

impl OpCode {
    /// The wire value.
    #[inline]
    pub fn wire(self) -> i32 {
        self as i32
    }

    /// Whether only [ClickHouse Keeper](crate::dialect) and its clients know the operation.
    #[inline]
    pub fn is_dialect(self) -> bool {
        (Self::FilteredList.wire()..=Self::ListRecursive.wire()).contains(&self.wire())
    }

    /// Whether the operation changes znodes or their access control lists. If its answer is lost, the
    /// change may have been made.
    #[inline]
    pub fn is_change(self) -> bool {
        matches!(
            self,
            Self::Create
                | Self::Create2
                | Self::CreateContainer
                | Self::CreateTtl
                | Self::Delete
                | Self::DeleteContainer
                | Self::SetData
                | Self::SetAcl
                | Self::Multi
                | Self::Reconfig
                | Self::CreateIfNotExists
                | Self::RemoveRecursive
                | Self::TryRemove
        )
    }

    /// Whether the answer shows znodes, so that it can be older than what others have written.
    #[inline]
    pub fn shows_znodes(self) -> bool {
        matches!(
            self,
            Self::Exists
                | Self::GetData
                | Self::GetAcl
                | Self::GetChildren
                | Self::GetChildren2
                | Self::GetEphemerals
                | Self::GetAllChildrenNumber
                | Self::MultiRead
                | Self::FilteredList
                | Self::ListWithStatAndData
                | Self::ListRecursive
                | Self::Check
                | Self::CheckNotExists
                | Self::CheckStat
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wire_values_round_trip() {
        for &op in OpCode::ALL {
            assert_eq!(OpCode::from_wire(op.wire()), Some(op));
        }
        for unknown in [10, 23, 99, 108, -2, i32::MAX] {
            assert_eq!(OpCode::from_wire(unknown), None);
        }
    }
}
