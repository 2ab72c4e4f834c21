//! Pings that pass requests which the server holds back. Clients expect no order for the answers to pings (P2).

use super::Connection;
use crate::config::NodeConfig;
use crate::time::Time;
use core::time::Duration;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, ErrorCode, OpCode, Reader, Xid, Zxid};

/// Whether a frame, given without its length, is a ping as clients send it.
pub fn is_ping(frame: &[u8]) -> bool {
    let mut reader = Reader::new(frame);
    let header = RequestHeader::decode(&mut reader);
    header.is_ok_and(|it| it.xid == Xid::PING && it.op == OpCode::Ping.wire())
        && reader.rest().is_empty()
}

impl Connection {
    /// Whether pings may pass waiting requests. If an accepted request takes longer than `patience`, the disk or
    /// the leader may be stuck. The client should then try another server, as with ZooKeeper.
    pub fn lets_pings_pass(&self, now: Time, patience: Duration) -> bool {
        let is_recent = |accepted| now < accepted + patience;
        self.outstanding() == 0 || self.awaited_write().is_some_and(is_recent)
    }

    /// Answers a ping that was not handed in yet. Returns `false` if the ping must be handed in as usual.
    ///
    /// The answer names no zxid, and therefore needs no lock on the tree. A client could take a zxid for a promise that it has
    /// all events up to there, while the request for its watches still waits.
    pub fn answer_ping_ahead(&mut self, now: Time, config: &NodeConfig) -> bool {
        let is_served = self.session().is_some() && self.is_authenticated(&config.auth);
        if is_served {
            self.heard = now;
            self.stats.received += 1;
            self.reply(Xid::PING, Zxid::ZERO, ErrorCode::Ok);
        }
        is_served
    }
}
