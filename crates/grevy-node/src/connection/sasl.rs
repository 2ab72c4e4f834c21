//! SASL on a connection: the client's tokens, and what follows from them. Source:
//! `ZooKeeperServer.processSasl`.

use super::{Action, CloseReason, Connection};
use crate::auth::Step;
use crate::config::NodeConfig;
use alloc::boxed::Box;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::{Encode, ErrorCode, Reader, Xid, Zxid};

impl Connection {
    /// Handles the client's next token.
    pub(super) fn handle_sasl(
        &mut self,
        xid: Xid,
        mut reader: Reader<'_>,
        config: &NodeConfig,
    ) -> Action<'static> {
        let token = match reader.buffer() {
            Ok(token) => token,
            Err(error) => return Action::Close(CloseReason::BadHeader(error)),
        };
        let Some(sasl) = &config.auth.sasl else {
            // An error would make the client reconnect again and again.
            self.send_token(xid, ErrorCode::Ok, None);
            return Action::None;
        };
        let Some(token) = token else {
            return Action::Close(CloseReason::NoSaslToken);
        };
        // The exchange stays, so that a client cannot begin another one.
        let exchange = self.sasl.get_or_insert_with(|| Box::new(sasl.begin()));
        match sasl.step(exchange, token) {
            Ok(Step::Continue(token)) => self.send_token(xid, ErrorCode::Ok, Some(&token)),
            Ok(Step::Done(user, token)) => match self.add_ids(sasl.ids(user), config) {
                Ok(()) => self.send_token(xid, ErrorCode::Ok, token.as_deref()),
                Err(reason) => {
                    self.send_token(xid, ErrorCode::AuthFailed, None);
                    self.close(reason);
                }
            },
            // Any error code would end the client's session for good.
            Err(refusal) if refusal.is_temporary() => {
                return Action::Close(CloseReason::SaslFailed(refusal));
            }
            Err(refusal) => {
                let is_required = config
                    .auth
                    .required_schemes
                    .iter()
                    .any(|name| name == "sasl");
                let code = match is_required {
                    true => ErrorCode::SessionClosedRequireSaslAuth,
                    false if sasl.failed_clients_stay => ErrorCode::Ok,
                    false => ErrorCode::AuthFailed,
                };
                self.send_token(xid, code, None);
                if code != ErrorCode::Ok {
                    self.close(CloseReason::SaslFailed(refusal));
                }
            }
        }
        Action::None
    }

    fn send_token(&mut self, xid: Xid, code: ErrorCode, token: Option<&[u8]>) {
        let header = ReplyHeader {
            xid,
            zxid: Zxid::ZERO,
            err: code.wire(),
        };
        self.append_reply(header, |out| token.encode(out));
    }
}
