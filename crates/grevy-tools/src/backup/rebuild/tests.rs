//! Compares rebuilt states with those that the tree had.

use super::*;
use crate::backup::history::{FOLDER, History};
use grevy_proto::txn::{CreateKind, CreateTxn, DIGEST_VERSION, DeleteTxn, SetDataTxn};
use grevy_proto::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};
use grevy_proto::{Acl, Encode, Epoch, SessionId, Xid};
use grevy_storage::log::checksum;
use proptest::collection::vec;
use proptest::prelude::*;
use std::fs;

/// The header of a log.
const HEADER: [u8; 16] = *b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0";

#[derive(Debug, Clone)]
enum Event {
    Create(u8),
    Set(u8),
    Delete(u8),
    /// A new leader begins its epoch.
    Epoch,
    /// A backup is taken.
    Backup,
    /// The log is copied. `false`: the servers have no longer what the place lacks.
    Copy(bool),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..8u8).prop_map(Event::Create),
        4 => (0..8u8).prop_map(Event::Set),
        2 => (0..8u8).prop_map(Event::Delete),
        1 => Just(Event::Epoch),
        2 => Just(Event::Backup),
        4 => any::<bool>().prop_map(Event::Copy),
    ]
}

/// A server, and the place with its backups.
struct World {
    place: Place,
    directory: Scratch,
    tree: Replay,
    zxid: Zxid,
    /// A second passes with each event.
    second: i64,
    /// All records, by zxid.
    log: Vec<(Zxid, Vec<u8>)>,
    /// The digest and number of znodes after each transaction, with its time.
    states: Vec<(Zxid, Timestamp, (i64, usize))>,
    backups: Vec<Zxid>,
    pieces: Vec<Piece>,
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).expect("it is in range")
}

fn state(tree: &Tree) -> (i64, usize) {
    (tree.digest(), tree.znode_count())
}

impl World {
    fn new() -> Self {
        let directory = Scratch::new().expect("a directory for the test");
        fs::create_dir(directory.path().join(FOLDER)).expect("it is new");
        let mut tree = Replay::default();
        tree.begin(None);
        Self {
            place: Place::Folder(directory.path().to_owned()),
            directory,
            tree,
            zxid: Zxid::ZERO,
            second: 0,
            log: Vec::new(),
            states: Vec::new(),
            backups: Vec::new(),
            pieces: Vec::new(),
        }
    }

    fn tree(&mut self) -> &mut Tree {
        self.tree.tree().expect("there is one")
    }

    fn happen(&mut self, event: &Event) {
        self.second += 1;
        let path = |n: u8| format!("/{n}").into();
        let data = Some(vec![self.second as u8; 3].into());
        match *event {
            Event::Create(n) => self.write(Txn::Create(CreateTxn {
                path: path(n),
                data,
                acl: vec![Acl::OPEN],
                kind: CreateKind::Plain { ephemeral: false },
                parent_cversion: -1,
            })),
            Event::Set(n) => self.write(Txn::SetData(SetDataTxn {
                path: path(n),
                data,
                version: self.second as i32,
                reconfig: false,
            })),
            Event::Delete(n) => self.write(Txn::Delete(DeleteTxn {
                path: path(n),
                container: false,
            })),
            Event::Epoch => self.zxid = Zxid::new(Epoch(self.zxid.epoch().0 + 1), 0),
            Event::Backup => {
                let directory = self.directory.path().to_owned();
                write(self.tree(), &directory).expect("there is room");
                let zxid = self.tree().last_zxid();
                self.backups.push(zxid);
            }
            Event::Copy(is_there) => self.copy(is_there),
        }
    }

    fn write(&mut self, txn: Txn) {
        let is_there = |path: &str, tree: &Tree| tree.znodes().any(|znode| znode.path() == path);
        let tree = self.tree.tree().expect("there is one");
        let is_possible = match &txn {
            Txn::Create(create) => !is_there(&create.path, tree),
            Txn::SetData(set) => is_there(&set.path, tree),
            Txn::Delete(delete) => is_there(&delete.path, tree),
            _ => true,
        };
        if !is_possible {
            return;
        }
        self.zxid = self.zxid.next();
        let header = TxnHeader {
            session: SessionId(7),
            cxid: Xid(1),
            zxid: self.zxid,
            time: self.second * 1000,
            op: txn.op().wire(),
        };
        tree.apply(&header, &txn, &mut |_| {});
        let (digest, count) = state(tree);
        let entry = TxnEntry {
            header,
            txn,
            digest: Some(TxnDigest {
                version: DIGEST_VERSION,
                digest,
            }),
        };
        self.log.push((self.zxid, entry.to_bytes()));
        let state = (self.zxid, at(self.second), (digest, count));
        self.states.push(state);
    }

    fn copy(&mut self, is_there: bool) {
        let end = self.pieces.last().map(|piece| piece.last);
        let newest = self.backups.last().copied();
        let Some(after) = end.filter(|_| is_there).or(newest) else {
            return;
        };
        let new = self.log.iter().filter(|(zxid, _)| *zxid > after);
        let mut content = HEADER.to_vec();
        let mut last = after;
        for (zxid, entry) in new {
            content.extend(checksum(entry).to_be_bytes());
            content.extend((entry.len() as u32).to_be_bytes());
            content.extend(entry);
            content.push(0x42);
            last = *zxid;
        }
        let until = at(self.second);
        let piece = Piece { after, last, until };
        let path = self.directory.path().join(piece.path());
        fs::write(path, content).expect("there is room");
        self.pieces.push(piece);
    }

    /// Rebuilds a moment. `None`: nothing leads there.
    fn rebuild(&self, moment: Moment) -> Option<Result<(i64, usize), Failure>> {
        let history = History::new(self.backups.iter().copied(), self.pieces.clone());
        let way = history.way_to(moment)?;
        let scratch = Scratch::new().expect("a directory for the test");
        let name = format!("snapshot.{:x}", way.backup.0);
        let rebuilt = rebuild(&self.place, &name, &way, moment, &scratch);
        Some(rebuilt.map(|rebuilt| {
            let mut replay = Replay::default();
            replay.begin(Some(rebuilt.zxid));
            let file = File::open(rebuilt.file).expect("it was written");
            snapshot::read_from(file, &mut |chunk| replay.snapshot_chunk(chunk))
                .expect("it is whole");
            state(replay.tree().expect("it has a tree"))
        }))
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn every_covered_moment_is_rebuilt_as_it_was(events in vec(event(), 1..50)) {
        let mut world = World::new();
        events.iter().for_each(|event| world.happen(event));
        let history = History::new(world.backups.iter().copied(), world.pieces.clone());
        let spans = history.spans();
        for (zxid, _, state) in &world.states {
            let is_covered = world.backups.contains(zxid)
                || spans.iter().any(|span| (span.zxids.0..=span.zxids.1).contains(zxid));
            let found = world.rebuild(Moment::After(*zxid));
            prop_assert_eq!(found, is_covered.then_some(Ok(*state)), "{}", zxid);
        }
        for second in 0..=world.second {
            // The times of transactions are whole seconds.
            let time = Timestamp::from_millisecond(second * 1000 + 500).expect("it is in range");
            let is_covered = spans.iter().any(|span| (span.times.0..=span.times.1).contains(&time));
            let before = world.states.iter().take_while(|(_, decided, _)| *decided <= time);
            let expected = before.last().map(|(.., state)| Ok(*state));
            let found = world.rebuild(Moment::At(time));
            prop_assert_eq!(found.is_some(), is_covered, "{}", time);
            if let (Some(found), Some(expected)) = (found, expected) {
                prop_assert_eq!(found, expected, "{}", time);
            }
        }
    }
}

/// Two ensembles may count the same zxids.
#[test]
fn log_of_another_ensemble_is_refused() {
    let [mut ours, mut theirs] = [World::new(), World::new()];
    let events = [
        Event::Create(1),
        Event::Backup,
        Event::Set(1),
        Event::Copy(true),
    ];
    events.iter().for_each(|event| ours.happen(event));
    theirs.second = 7;
    events.iter().for_each(|event| theirs.happen(event));
    let moment = Moment::After(Zxid(2));
    assert!(matches!(ours.rebuild(moment), Some(Ok(_))));
    let path = |world: &World| world.directory.path().join(world.pieces[0].path());
    fs::copy(path(&theirs), path(&ours)).expect("both are there");
    let why = ours
        .rebuild(moment)
        .expect("a way")
        .expect_err("it does not fit");
    assert!(why.message.contains("do not fit together"), "{why}");
}

#[test]
fn backup_of_another_ensemble_is_refused_at_a_time_without_later_transactions() {
    let [mut ours, mut theirs] = [World::new(), World::new()];
    let events = [
        Event::Create(1),
        Event::Backup,
        Event::Set(1),
        Event::Backup,
    ];
    theirs.second = 7;
    events.iter().for_each(|event| theirs.happen(event));
    ours.happen(&events[0]);
    ours.happen(&events[1]);
    ours.happen(&Event::Copy(true));
    events[2..].iter().for_each(|event| ours.happen(event));
    ours.happen(&Event::Copy(true));
    let moment = Moment::At(at(ours.second));
    assert!(matches!(ours.rebuild(moment), Some(Ok(_))));
    let path = |world: &World| world.directory.path().join("snapshot.2");
    fs::copy(path(&theirs), path(&ours)).expect("both are there");
    let why = ours.rebuild(moment).expect("a way");
    let why = why.expect_err("it does not fit");
    assert!(why.message.contains("do not fit together"), "{why}");
}

#[test]
fn a_backup_with_a_write_that_was_taken_back_is_named() {
    let [mut ours, mut theirs] = [World::new(), World::new()];
    let common = [Event::Create(1), Event::Backup, Event::Copy(true)];
    let taken_back = [Event::Set(1), Event::Backup];
    let next_leader = [Event::Epoch, Event::Create(2), Event::Copy(true)];
    (common.iter().chain(&taken_back)).for_each(|event| theirs.happen(event));
    (common.iter().chain(&next_leader)).for_each(|event| ours.happen(event));
    let path = |world: &World| world.directory.path().join("snapshot.2");
    fs::copy(path(&theirs), path(&ours)).expect("it is there");
    ours.backups.push(Zxid(2));
    let why = ours.rebuild(Moment::After(ours.zxid)).expect("a way");
    let why = why.expect_err("it is refused");
    assert!(why.message.contains("snapshot.2 has a write"), "{why}");
}

#[test]
fn digests_of_a_leader_without_utf_8_are_accepted() {
    let mut world = World::new();
    let create = |path: &'static str| {
        Txn::Create(CreateTxn {
            path: path.into(),
            data: None,
            acl: vec![Acl::OPEN],
            kind: CreateKind::Plain { ephemeral: false },
            parent_cversion: -1,
        })
    };
    // In ASCII, Java writes a question mark for any other character.
    let mut leader = World::new();
    for (world, path) in [(&mut world, "/\u{f6}"), (&mut leader, "/?")] {
        world.happen(&Event::Create(1));
        world.happen(&Event::Backup);
        world.write(create(path));
    }
    let (_, last) = world.log.last_mut().expect("a record");
    let mut entry = TxnEntry::from_bytes(last).expect("it is whole");
    entry.digest.as_mut().expect("it has one").digest = leader.tree().digest();
    *last = entry.to_bytes();
    world.happen(&Event::Copy(true));
    let rebuilt = world.rebuild(Moment::After(world.zxid));
    assert_eq!(rebuilt, Some(Ok(state(world.tree()))));
}

#[test]
fn damaged_log_is_refused() {
    let mut world = World::new();
    let events = [
        Event::Create(1),
        Event::Backup,
        Event::Set(1),
        Event::Copy(true),
    ];
    events.iter().for_each(|event| world.happen(event));
    let path = world.directory.path().join(world.pieces[0].path());
    let whole = fs::read(&path).expect("it is there");
    for len in [0, 8, 16, whole.len() - 1] {
        fs::write(&path, &whole[..len]).expect("there is room");
        let why = world.rebuild(Moment::After(Zxid(2)));
        let why = why.expect("a way").expect_err("it is damaged");
        assert!(why.message.contains("is damaged"), "{len}: {why}");
    }
}
