//! Unique numbers for requests. Some client libraries (kazoo) restart their count on every
//! connection, and a transaction only names its session and request number. Before the checkers
//! run, each request gets a unique number, and each transaction gets the number of its most likely
//! request. The checkers then judge whether the two fit.

use super::{local, p09};
use crate::history::{Frame, Heard, History};
use crate::model::txn::{Change, LoggedTxn};
use crate::net::LinkId;
use crate::operation::Operation;
use grevy_proto::Zxid;
use std::collections::BTreeMap;

/// Distance between the numbers of two connections: request 5 of the fourth one becomes 30005.
/// Servers without a leader turn many connections away, so there is room for 200,000.
const STRIDE: i32 = 10_000;

/// A request that may have become a transaction.
struct Asked<'a> {
    operation: &'a Operation,
    /// Index of the connection, and index of the request on it.
    place: (usize, usize),
    /// When and where the request reached a server, if it did.
    heard: Option<Heard>,
    /// The number of the first request that this run of the server heard on a later connection of the session.
    replaced: Option<u64>,
    /// The zxid and the error code in the reply, if one came.
    reply: Option<(i64, i32)>,
    is_taken: bool,
}

/// Reasons to match a request with a transaction, the strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likelihood {
    /// The reply has the transaction's zxid, and its error code if the transaction is a refusal.
    is_named: bool,
    /// The request could have become this transaction.
    fits: bool,
    /// The request reached a server before the transaction was proposed.
    is_heard: bool,
    /// The request may have reached the proposing leader.
    is_delivered: bool,
    /// No later connection of the session had been heard by the same server before the proposal.
    is_current: bool,
    /// The request got no reply.
    is_open: bool,
    /// All earlier requests of the connection are matched or answered.
    is_next: bool,
    /// The session's last transaction was proposed just before, and came from the same connection. A
    /// server sends all requests of an old connection together, after it has found a new leader.
    goes_on: bool,
}

/// Numbers requests and transactions anew. `entries` are the committed transactions, in order.
pub fn tell_apart(history: &mut History, entries: &mut [LoggedTxn]) {
    attribute(history, entries);
    let links = history.connections.iter().map(|c| c.link);
    let places: BTreeMap<_, usize> = links.zip(0..).collect();
    for heard in &mut history.heard {
        if let Some(&connection) = places.get(&heard.link) {
            heard.xid = number(connection, heard.xid);
        }
    }
    for (connection, conversation) in history.connections.iter_mut().enumerate() {
        for sent in &mut conversation.sent {
            sent.xid = number(connection, sent.xid);
        }
        for (_, frame) in &mut conversation.received {
            if let Frame::Reply { xid, .. } = frame {
                *xid = number(connection, *xid);
            }
        }
    }
}

/// Keeps the special numbers of the protocol, such as that of a ping.
fn number(connection: usize, xid: i32) -> i32 {
    match xid {
        ..=0 => xid,
        _ => {
            assert!(
                xid < STRIDE,
                "request {xid} is beyond the numbers of a connection"
            );
            let first = i32::try_from(connection)
                .ok()
                .and_then(|c| c.checked_mul(STRIDE));
            first.expect("fewer than 200,000 connections in a run") + xid
        }
    }
}

/// Matches transactions with requests, and gives them the new numbers.
fn attribute(history: &History, entries: &mut [LoggedTxn]) {
    let (mut requests, mut settled) = requests(history);
    let mut last = BTreeMap::new();
    let mut entries: Vec<_> = entries.iter_mut().filter(|entry| entry.cxid != 0).collect();
    // A late refusal from an old connection fits any request, and must not take that of a later transaction.
    entries.sort_by_key(|entry| p09::is_moved(&entry.change));
    for entry in entries {
        let proposed = history.ledger.reached.get(&entry.zxid);
        let proposed = proposed.copied().unwrap_or(u64::MAX);
        let candidates = requests.get_mut(&(entry.session, entry.cxid));
        let free = candidates.into_iter().flatten().filter(|a| !a.is_taken);
        // If several are equally likely, take the newest connection: the session is probably there.
        let chosen = free.max_by_key(|asked| Likelihood {
            is_named: asked.reply.is_some_and(|reply| names(reply, entry)),
            // A request that is refused as moved ends its connection without a reply.
            fits: fits(asked.operation, &entry.change)
                && !(p09::is_moved(&entry.change) && asked.reply.is_some()),
            is_heard: asked.heard.is_some_and(|heard| heard.number <= proposed),
            is_delivered: asked
                .heard
                .is_some_and(|heard| is_origin(history, entry, heard.incarnation)),
            is_current: asked.replaced.is_none_or(|number| number > proposed),
            is_open: asked.reply.is_none(),
            is_next: settled[asked.place.0][..asked.place.1].iter().all(|&is| is),
            goes_on: last.get(&entry.session) == Some(&(asked.place.0, proposed)),
        });
        entry.cxid = match chosen {
            Some(asked) => {
                asked.is_taken = true;
                last.insert(entry.session, (asked.place.0, proposed));
                // Earlier requests are over, too. Some were refused without a transaction.
                settled[asked.place.0][..=asked.place.1].fill(true);
                number(asked.place.0, entry.cxid)
            }
            // No request has a negative number.
            None => -entry.cxid.abs(),
        };
    }
}

/// Whether a reply is that to a transaction. An early refusal has the zxid of whatever transaction came last.
fn names((zxid, err): (i64, i32), entry: &LoggedTxn) -> bool {
    zxid == entry.zxid
        && match entry.change {
            Change::Error(code) => code == err,
            // A write in ClickHouse's dialect fails as a multi, and may have the error in its reply's header.
            Change::Multi(..) => true,
            _ => err == 0,
        }
}

/// Whether this run of a server has proposed a transaction, or forwarded such a request before in the same epoch.
fn is_origin(history: &History, entry: &LoggedTxn, run: u32) -> bool {
    let (ledger, epoch) = (&history.ledger, Zxid(entry.zxid).epoch().0);
    let leader = ledger.leaders.get(&epoch);
    let forwarded = ledger
        .forwarded
        .get(&(run, epoch, entry.session, entry.cxid));
    let proposed = ledger.reached.get(&entry.zxid).unwrap_or(&u64::MAX);
    leader.is_none_or(|(_, leading)| *leading == run) || forwarded.is_some_and(|at| at <= proposed)
}

type Requests<'a> = BTreeMap<(i64, i32), Vec<Asked<'a>>>;

/// Returns all requests that may become transactions, by session and number. The second value says
/// for each connection which requests are matched or answered.
fn requests(history: &History) -> (Requests<'_>, Vec<Vec<bool>>) {
    let heard = history.heard.iter();
    let heard: BTreeMap<_, Heard> = heard.map(|h| ((h.link, h.xid), *h)).collect();
    let replaced = replacements(history);
    let mut requests = Requests::new();
    let mut settled = Vec::new();
    for (connection, conversation) in history.connections.iter().enumerate() {
        let received = conversation.received.iter();
        let replies = received.filter_map(|(_, frame)| match frame {
            Frame::Reply { xid, zxid, err, .. } => Some((*xid, (*zxid, *err))),
            _ => None,
        });
        let replies: BTreeMap<i32, (i64, i32)> = replies.collect();
        let mut done = Vec::new();
        for (place, sent) in conversation.sent.iter().enumerate() {
            let operation = &sent.operation;
            let reply = replies.get(&sent.xid).copied();
            let changes = operation.is_write() || matches!(operation, Operation::Reconfig { .. });
            // A local session's request for an ephemeral znode is refused without a transaction.
            let session = conversation.session();
            let is_refused = session.is_some_and(|it| local::is_refused(history, it, operation));
            done.push(!changes || reply.is_some() || is_refused);
            if let Some(session) = session.filter(|_| changes) {
                requests
                    .entry((session, sent.xid))
                    .or_default()
                    .push(Asked {
                        operation,
                        place: (connection, place),
                        heard: heard.get(&(conversation.link, sent.xid)).copied(),
                        replaced: replaced.get(&conversation.link).copied(),
                        reply,
                        is_taken: false,
                    });
            }
        }
        settled.push(done);
    }
    (requests, settled)
}

/// Returns for each connection when its server first heard the session on a later one.
fn replacements(history: &History) -> BTreeMap<LinkId, u64> {
    let (mut current, mut replaced) = (BTreeMap::new(), BTreeMap::new());
    for heard in history.heard.iter().filter(|heard| heard.session != 0) {
        let newest = current
            .entry((heard.session, heard.incarnation))
            .or_insert(heard.link);
        if *newest < heard.link {
            replaced.insert(std::mem::replace(newest, heard.link), heard.number);
        }
    }
    replaced
}

/// Whether a request could have become this change.
pub fn fits(operation: &Operation, change: &Change) -> bool {
    match (operation, change) {
        (_, Change::Error(_)) => true,
        (Operation::Create(create), Change::Create { path, data, .. }) => {
            path.starts_with(&create.path) && create.data == *data
        }
        (Operation::Delete { path, .. }, Change::Delete { path: gone, .. }) => path == gone,
        (
            Operation::SetData { path, data, .. },
            Change::SetData {
                path: set,
                data: to,
                ..
            },
        ) => path == set && data == to,
        (Operation::SetAcl { path, .. }, Change::SetAcl { path: set, .. })
        | (Operation::Check { path, .. }, Change::Check { path: set, .. }) => path == set,
        (Operation::Multi(parts), Change::Multi(changes)) => {
            let mut pairs = parts.iter().zip(changes);
            parts.len() == changes.len() && pairs.all(|(part, change)| fits(part, change))
        }
        (Operation::Keeper(request), change) => request.fits(change),
        (Operation::Reconfig { .. }, Change::Reconfig(_))
        | (Operation::CloseSession, Change::CloseSession(_)) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Conversation, Handshake, Heard, Sent};
    use crate::operation::{CreateCall, CreateOp};
    use crate::options::Options;
    use grevy_node::Time;

    const SESSION: i64 = 7;

    fn delete(path: &str) -> Operation {
        Operation::Delete {
            path: path.into(),
            version: -1,
        }
    }

    /// Makes a connection that asks to delete `paths`, numbered from 1, and got `replies`.
    fn connection(number: usize, paths: &[&str], replies: &[(i32, i64)]) -> Conversation {
        let connected = Frame::Connected {
            session: SESSION,
            timeout: 1000,
            read_only: false,
        };
        let replies = replies.iter().map(|&(xid, zxid)| Frame::Reply {
            xid,
            zxid,
            err: 0,
            body: Vec::new(),
        });
        let sent = paths.iter().zip(1..).map(|(path, xid)| Sent {
            at: Time(0),
            xid,
            operation: delete(path),
        });
        Conversation {
            link: LinkId(number),
            client: 0,
            address: String::new(),
            is_linearizable: false,
            opened: Time(0),
            asked: Handshake {
                session: 0,
                last_zxid: 0,
                timeout: 1000,
                password_right: true,
                read_only: false,
            },
            sent: sent.collect(),
            received: [connected]
                .into_iter()
                .chain(replies)
                .map(|frame| (Time(0), frame))
                .collect(),
            closed: None,
        }
    }

    /// Returns the index of the connection to which each transaction is matched.
    fn attributed(connections: Vec<Conversation>, txns: &[(i32, &str)]) -> Vec<i32> {
        attributed_in(History::new(&Options::alone(1)), connections, txns)
    }

    /// Does the same in a given history. Connection 0 leads to run 1 of a server, connection 1 to run 2.
    fn attributed_in(
        mut history: History,
        connections: Vec<Conversation>,
        txns: &[(i32, &str)],
    ) -> Vec<i32> {
        history.homes.insert(SESSION, 1);
        let mut number = 0;
        for connection in &connections {
            for sent in &connection.sent {
                number += 1;
                history.heard.push(Heard {
                    number,
                    at: Time(0),
                    link: connection.link,
                    session: SESSION,
                    xid: sent.xid,
                    incarnation: connection.link.0 as u32 + 1,
                });
            }
        }
        history.connections = connections;
        let mut entries: Vec<LoggedTxn> = txns
            .iter()
            .zip(1..)
            .map(|(&(cxid, path), zxid)| LoggedTxn {
                session: SESSION,
                cxid,
                zxid,
                time: 0,
                op: 2,
                change: Change::Delete {
                    path: path.into(),
                    container: false,
                },
                digest: None,
            })
            .collect();
        tell_apart(&mut history, &mut entries);
        let requests = history.connections.iter().flat_map(|c| &c.sent);
        let numbers: Vec<i32> = requests.map(|sent| sent.xid).collect();
        let known = |cxid: i32| cxid < 0 || numbers.contains(&cxid);
        assert!(entries.iter().all(|entry| known(entry.cxid)));
        entries
            .iter()
            .map(|entry| entry.cxid.div_euclid(STRIDE))
            .collect()
    }

    #[test]
    fn a_request_that_a_local_session_may_not_make_is_not_missing() {
        let mut newer = connection(1, &["/a", "/b"], &[]);
        newer.sent[0].operation = Operation::Create(CreateOp {
            op: CreateCall::Create,
            path: "/e".into(),
            data: None,
            acl: Vec::new(),
            flags: 1,
            ttl: 0,
        });
        let older = connection(0, &["/a", "/b"], &[(1, 9)]);
        assert_eq!(attributed(vec![older, newer], &[(2, "/b")]), [1]);
    }

    #[test]
    fn requests_with_equal_numbers_are_told_apart() {
        let both = |first: &[(i32, i64)], second: &[(i32, i64)]| {
            vec![
                connection(0, &["/a", "/b"], first),
                connection(1, &["/a", "/c"], second),
            ]
        };
        // Matched by the requested paths.
        assert_eq!(attributed(both(&[], &[]), &[(2, "/b"), (2, "/c")]), [0, 1]);
        // Matched by the replies.
        assert_eq!(attributed(both(&[(1, 1)], &[]), &[(1, "/a")]), [0]);
        assert_eq!(attributed(both(&[], &[(1, 1)]), &[(1, "/a")]), [1]);
        // Matched by the requests before them: on the second connection none is missing.
        assert_eq!(attributed(both(&[], &[]), &[(1, "/a"), (2, "/c")]), [1, 1]);
        // Matched by the transaction before, which was proposed together with this one.
        let equal = vec![
            connection(0, &["/a", "/b"], &[]),
            connection(1, &["/x", "/b"], &[(1, 9)]),
        ];
        assert_eq!(attributed(equal, &[(1, "/a"), (2, "/b")]), [0, 0]);
        // A reply with the zxid of another request's transaction is left to the checkers.
        assert_eq!(attributed(both(&[], &[(2, 1)]), &[(2, "/b")]), [1]);
        // No connection has a third request.
        assert_eq!(attributed(both(&[], &[]), &[(3, "/a")]), [-1]);
    }

    #[test]
    fn the_leader_s_own_request_wins_unless_another_was_forwarded_before_in_its_epoch() {
        for (epoch, at, expected) in [(0, 5, 1), (9, 5, 0), (0, 6, 0)] {
            let mut history = History::new(&Options::alone(1));
            history.ledger.leaders.insert(0, (3, 1));
            history.ledger.reached.insert(1, 5);
            history.ledger.forwarded.insert((2, epoch, SESSION, 1), at);
            let both = [0, 1].map(|number| connection(number, &["/a"], &[]));
            assert_eq!(
                attributed_in(history, both.into(), &[(1, "/a")]),
                [expected]
            );
        }
    }

    #[test]
    fn a_request_before_a_matched_one_is_not_missing() {
        let older = connection(0, &["/x", "/y", "/c"], &[(1, 8), (2, 9)]);
        let newer = connection(1, &["/refused", "/b", "/c"], &[]);
        let mut history = History::new(&Options::alone(1));
        history.ledger.reached.extend([(1, 10), (2, 11)]);
        let txns = [(2, "/b"), (3, "/c")];
        assert_eq!(attributed_in(history, vec![older, newer], &txns), [1, 1]);
    }

    #[test]
    fn an_early_refusal_does_not_name_the_refusal_before_it() {
        let refusal = LoggedTxn {
            session: SESSION,
            cxid: 1,
            zxid: 5,
            time: 0,
            op: -1,
            change: Change::Error(-101),
            digest: None,
        };
        let replies = [(5, -101), (5, -114), (4, -101)];
        assert_eq!(replies.map(|it| names(it, &refusal)), [true, false, false]);
    }

    #[test]
    fn special_numbers_stay() {
        assert_eq!([-2, 0, 5].map(|xid| number(3, xid)), [-2, 0, 30_005]);
    }
}
