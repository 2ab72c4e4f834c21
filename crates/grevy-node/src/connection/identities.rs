//! The identities that a client gets by auth packets.

use super::{Action, CloseReason, Connection};
use crate::auth::{self, AuthConfig, Verdict};
use crate::config::NodeConfig;
use alloc::vec::Vec;
use grevy_proto::request::Auth;
use grevy_proto::{Decode, ErrorCode, Id, Reader, Xid, Zxid};

/// Most identities of one connection. Each permission check compares all of them.
const MAX_IDS: usize = 256;
/// Most bytes of all identities of one connection. Servers pass them on with each write.
const MAX_ID_BYTES: usize = 64 << 10;

impl Connection {
    pub(super) fn handle_auth(
        &mut self,
        xid: Xid,
        mut reader: Reader<'_>,
        config: &NodeConfig,
    ) -> Action<'static> {
        // ZooKeeper also closes the connection after an undecodable auth packet; here the client is
        // told first.
        let has_certificate = self.ids.iter().any(|id| id.scheme == "x509");
        let verdict = match Auth::decode(&mut reader) {
            // The certificate has been verified already, and its identity is there.
            Ok(packet) if packet.scheme == "x509" && has_certificate => Verdict::Add(Vec::new()),
            Ok(packet) => {
                auth::authenticate(&config.auth, &self.ids[0], &packet.scheme, packet.auth)
            }
            Err(_) => Verdict::Fail,
        };
        let added = match verdict {
            Verdict::Add(ids) => self.add_ids(ids, config),
            Verdict::Fail => Err(CloseReason::AuthFailed),
            Verdict::WrongEnsemble => return Action::Close(CloseReason::WrongEnsemble),
        };
        match added {
            Ok(()) => self.reply(xid, Zxid::ZERO, ErrorCode::Ok),
            Err(reason) => {
                self.reply(xid, Zxid::ZERO, ErrorCode::AuthFailed);
                self.close(reason);
            }
        }
        Action::None
    }

    /// Adds identities to the client's.
    ///
    /// # Errors
    /// The reason for closing the connection, if there is no room for them.
    pub(super) fn add_ids(&mut self, ids: Vec<Id>, config: &NodeConfig) -> Result<(), CloseReason> {
        // A leader disconnects a learner that sends a longer field. Malformed UTF-8 makes an id longer than its request.
        let is_too_long = |id: &Id| id.id.len() > config.max_entry;
        if self.ids.len() + ids.len() > MAX_IDS || ids.iter().any(is_too_long) {
            return Err(CloseReason::TooManyIds);
        }
        if ids.iter().any(|id| !self.ids.contains(id)) {
            if auth::len(&self.ids) + auth::len(&ids) > MAX_ID_BYTES {
                return Err(CloseReason::TooManyIds);
            }
            let known = self.ids.iter().cloned();
            let new = ids.into_iter().filter(|id| !self.ids.contains(id));
            self.ids = known.chain(new).collect();
        }
        Ok(())
    }

    /// Closes the connection because the server has no memory for its identities, and frees these.
    /// The client is told of no failed login: it would give up its session, although another server may have room.
    pub fn close_for_ids(&mut self) {
        self.close(CloseReason::NoRoomForIds);
        self.ids = self.ids.iter().take(1).cloned().collect();
    }

    #[inline]
    pub(super) fn is_authenticated(&self, config: &AuthConfig) -> bool {
        config.required_schemes.is_empty()
            || self
                .ids
                .iter()
                .any(|id| config.required_schemes.iter().any(|s| *s == id.scheme))
    }
}
