//! Logging in with SASL, with the server's side of the exchange from `grevy-sasl`.

use super::*;
use grevy_sasl::Step;
use grevy_sasl::digest_md5::{Acceptor, Accounts, Service};

fn driver(password: &str) -> Driver {
    let mut driver = Driver::new(&["a"], |_| ());
    driver.session.log_in_as(Credentials {
        user: "bob".to_owned(),
        password: password.to_owned(),
    });
    driver
}

/// Sends the answer to the only request that the session has sent, which must carry a token.
/// Returns that token.
fn answer(driver: &mut Driver, code: ErrorCode, token: Option<&[u8]>) -> Vec<u8> {
    let (xid, sent) = token_sent(driver);
    reply(driver, xid, code, token);
    sent
}

fn reply(driver: &mut Driver, xid: i32, code: ErrorCode, token: Option<&[u8]>) {
    let header = ReplyHeader {
        xid: Xid(xid),
        zxid: Zxid::ZERO,
        err: code.wire(),
    };
    let mut bytes = Vec::new();
    encode_reply(header, &mut bytes, |out| token.encode(out));
    driver.receive(&bytes);
}

fn token_sent(driver: &mut Driver) -> (i32, Vec<u8>) {
    let frames = driver.sent();
    assert_eq!(frames.len(), 1);
    let ((xid, op), record) = head(&frames[0]);
    assert_eq!(op, OpCode::Sasl);
    let token = Option::<&[u8]>::decode(&mut Reader::new(record)).expect("a token");
    (xid, token.expect("a token").to_vec())
}

/// Runs the whole exchange with a server that knows `bob` by `secret`.
fn log_in(driver: &mut Driver) {
    let accounts = Accounts::new(Service::CLIENTS, [("bob", "secret")]);
    let mut acceptor = Acceptor::new(&[3; 30]);
    let Ok(Step::Continue(challenge)) = acceptor.step(b"", &accounts) else {
        panic!("no challenge");
    };
    assert_eq!(answer(driver, ErrorCode::Ok, Some(&challenge)), b"");
    let (xid, response) = token_sent(driver);
    let (code, token) = match acceptor.step(&response, &accounts) {
        Ok(Step::Done { token, .. }) => (ErrorCode::Ok, Some(token)),
        _ => (ErrorCode::AuthFailed, None),
    };
    reply(driver, xid, code, token.as_deref());
}

#[test]
fn requests_wait_until_the_login_is_done_on_each_connection() {
    let mut driver = driver("secret");
    driver.request(OpCode::GetData, 1);
    assert_eq!(driver.connect(false), []);
    log_in(&mut driver);
    let connected = [Action::State(SessionState::Connected)];
    assert_eq!(driver.actions(), connected);
    assert_eq!(driver.sent_ops(), [(3, OpCode::GetData)]);
    driver.lose();
    assert_eq!(driver.connect(false), []);
    log_in(&mut driver);
    assert_eq!(driver.actions(), connected);
}

#[test]
fn a_refused_login_ends_the_session() {
    let mut wrong = driver("guess");
    wrong.connect(false);
    log_in(&mut wrong);
    let failed = [Action::State(SessionState::AuthFailed), Action::Disconnect];
    assert_eq!(wrong.actions(), failed);

    for (code, token) in [
        // A server without SASL, and one that speaks Kerberos.
        (ErrorCode::Ok, None),
        (ErrorCode::Ok, Some(&b"\x60\x13"[..])),
        (ErrorCode::AuthFailed, None),
        (ErrorCode::SessionClosedRequireSaslAuth, None),
    ] {
        let mut driver = driver("secret");
        driver.connect(false);
        answer(&mut driver, code, token);
        assert_eq!(driver.actions(), failed, "{code:?} {token:?}");
    }
}

#[test]
fn a_server_that_does_not_know_the_password_is_not_trusted() {
    let mut driver = driver("secret");
    driver.connect(false);
    answer(&mut driver, ErrorCode::Ok, Some(b"nonce=n"));
    let response = answer(&mut driver, ErrorCode::Ok, Some(b"rspauth=0"));
    assert!(response.starts_with(b"username=\"bob\""));
    assert_eq!(driver.actions()[0], Action::State(SessionState::AuthFailed));
}

#[test]
fn a_login_that_is_cut_off_begins_anew() {
    let mut driver = driver("secret");
    driver.connect(false);
    answer(&mut driver, ErrorCode::Ok, Some(b"nonce=n"));
    driver.lose();
    driver.connect(false);
    log_in(&mut driver);
    assert_eq!(driver.actions(), [Action::State(SessionState::Connected)]);
}

/// Logging in with Kerberos, with the server's side of the exchange from `grevy-kerberos`.
#[cfg(feature = "kerberos")]
mod kerberos {
    use super::*;
    use crate::machine::Tickets;
    use grevy_kerberos::testing::{Kdc, TestHost};
    use grevy_kerberos::{Acceptor, Credential, Initiator, Step, Time};
    use std::sync::{Arc, Mutex};

    const NOW: Time = Time::from_seconds(1_800_000_000);

    /// A ticket for the server `a`. Notes which hosts did not accept it.
    #[derive(Debug)]
    struct OneTicket(Credential, Mutex<Vec<String>>);

    impl Tickets for OneTicket {
        fn begin(&self, host: &str) -> Option<(Initiator, Vec<u8>)> {
            (host == "a").then(|| Initiator::new(&self.0, NOW, b"client"))
        }

        fn forget(&self, host: &str) {
            self.1.lock().unwrap().push(host.to_owned());
        }
    }

    fn start(server: &str) -> (Driver, Arc<OneTicket>, TestHost) {
        let kdc = Kdc::new("EX", NOW);
        let ticket = kdc.ticket(&kdc.principal("bob"), &kdc.principal("zookeeper/a"));
        let tickets = Arc::new(OneTicket(ticket, Mutex::default()));
        let mut driver = Driver::new(&[server], |_| ());
        driver.session.log_in_with(tickets.clone());
        (driver, tickets, TestHost::new(&kdc, &["zookeeper/a"]))
    }

    fn accept_ticket(driver: &mut Driver, host: &TestHost) {
        let mut acceptor = Acceptor::new(b"server");
        loop {
            let (xid, token) = token_sent(driver);
            match acceptor.step(&token, host).expect("a good token") {
                Step::Continue(token) => reply(driver, xid, ErrorCode::Ok, Some(&token)),
                Step::Done { client, .. } => {
                    assert_eq!(client.to_string(), "bob@EX");
                    reply(driver, xid, ErrorCode::Ok, None);
                    break;
                }
            }
        }
    }

    #[test]
    fn both_sides_prove_themselves_before_the_first_request() {
        let (mut driver, _, host) = start("a");
        driver.request(OpCode::GetData, 1);
        assert_eq!(driver.connect(false), []);
        accept_ticket(&mut driver, &host);
        assert_eq!(driver.actions(), [Action::State(SessionState::Connected)]);
        assert_eq!(driver.sent_ops(), [(4, OpCode::GetData)]);
    }

    #[test]
    fn a_session_outlives_each_change_of_the_servers_keys() {
        let (mut driver, tickets, host) = start("a");
        driver.connect(false);
        accept_ticket(&mut driver, &host);
        for _ in 0..2 {
            driver.lose();
            driver.connect(false);
            answer(&mut driver, ErrorCode::AuthFailed, None);
            assert_eq!(driver.actions()[0], Action::Disconnect);
            driver.connect(false);
            accept_ticket(&mut driver, &host);
            assert_eq!(driver.actions(), [Action::State(SessionState::Connected)]);
        }
        assert_eq!(*tickets.1.lock().unwrap(), ["a", "a"]);
    }

    #[test]
    fn a_refused_fresh_ticket_ends_the_session() {
        let (mut driver, tickets, _) = start("a");
        driver.connect(false);
        answer(&mut driver, ErrorCode::AuthFailed, None);
        assert_eq!(driver.actions(), [Action::Disconnect]);
        driver.connect(false);
        answer(&mut driver, ErrorCode::AuthFailed, None);
        let failed = [Action::State(SessionState::AuthFailed), Action::Disconnect];
        assert_eq!(driver.actions(), failed);
        assert_eq!(*tickets.1.lock().unwrap(), ["a", "a"]);
    }

    #[test]
    fn a_server_that_cannot_prove_itself_is_left() {
        for token in [None, Some(&b"realm=\"zk-sasl-md5\""[..])] {
            let (mut driver, _, _) = start("a");
            driver.connect(false);
            answer(&mut driver, ErrorCode::Ok, token);
            assert!(driver.actions().contains(&Action::Disconnect), "{token:?}");
        }
    }
}
