//! Tests ensembles that get empty servers. One server becomes three, in every possible order, and
//! members lose their disks.

use crate::client::Client;
use crate::ensemble::Ensemble;
use std::fs;

/// Prepares an ensemble in which server 1 has run alone and has `/kept`. Servers 2 and 3 are new.
/// None of them runs.
fn grown(name: &str) -> Ensemble {
    let mut ensemble = Ensemble::prepare(name, "");
    ensemble.start_alone(1);
    ensemble.client(1).create("/kept", b"by one", 0);
    ensemble.stop(1);
    ensemble
}

/// Checks that all servers have the data of server 1, and that clients can write.
fn assert_kept(ensemble: &Ensemble) {
    for id in 1..=3 {
        ensemble.wait(id);
        ensemble.client(id).create(&format!("/by-{id}"), b"", 0);
    }
    for id in 1..=3 {
        ensemble.compare(id, 1);
        assert_eq!(data(ensemble, id, "/kept").as_deref(), Some(&b"by one"[..]));
    }
}

fn data(ensemble: &Ensemble, id: usize, path: &str) -> Option<Vec<u8>> {
    let tree = ensemble.get(id).parts.tree.read();
    Some(tree.get(path)?.data()?.to_vec())
}

#[test]
fn one_becomes_three_in_every_order() {
    for (name, first, later) in [
        ("new-first", &[2, 3][..], &[1][..]),
        ("old-first", &[1], &[3, 2]),
        ("one-by-one", &[2], &[1, 3]),
        ("together", &[1, 2, 3], &[]),
    ] {
        let mut ensemble = grown(name);
        first.iter().for_each(|id| ensemble.start(*id));
        if first.len() == 2 {
            first.iter().for_each(|id| ensemble.wait(*id));
            // Losing a session does not count as losing data.
            drop(ensemble.client(2));
        }
        for id in later {
            ensemble.start(*id);
            if later.len() == 2 && *id == 1 {
                // Two servers are a quorum.
                ensemble.wait(1);
            }
        }
        assert_kept(&ensemble);
    }
}

#[test]
fn two_histories_are_both_kept() {
    let mut ensemble = grown("both");
    for id in [2, 3] {
        ensemble.start(id);
    }
    ensemble.wait(2);
    ensemble.client(2).create("/other", b"by two", 0);
    let before = ensemble.files(1);
    ensemble.start(1);
    let server = ensemble.get(1);
    let says = |text: &str| server.word(b"srvr").contains(text);
    server.wait_until(|| says("its ensemble has other data"), "it keeps out");
    assert_eq!(data(&ensemble, 1, "/kept").as_deref(), Some(&b"by one"[..]));
    assert_eq!(
        data(&ensemble, 2, "/other").as_deref(),
        Some(&b"by two"[..])
    );
    ensemble.client(3).create("/more", b"", 0);
    ensemble.stop(1);
    for (name, content) in before {
        if name.starts_with("log.") || name.starts_with("snapshot.") {
            let now = fs::read(ensemble.data(1).join(&name)).expect("it is still there");
            assert!(now.starts_with(content.trim_ascii_end()), "{name}");
        }
    }
    // Without its data, the server takes over those of the others.
    fs::remove_dir_all(ensemble.data(1)).expect("its data");
    ensemble.start(1);
    ensemble.wait(1);
    assert_eq!(
        data(&ensemble, 1, "/other").as_deref(),
        Some(&b"by two"[..])
    );
}

#[test]
fn the_last_copy_of_three_is_taken_over() {
    let mut ensemble = Ensemble::new("last-copy", "");
    ensemble.client(1).create("/kept", b"by one", 0);
    (2..=3).for_each(|id| ensemble.compare(id, 1));
    (1..=3).for_each(|id| ensemble.stop(id));
    for id in [2, 3] {
        fs::remove_dir_all(ensemble.data(id)).expect("its data");
    }
    (1..=3).for_each(|id| ensemble.start(id));
    assert_kept(&ensemble);
}

/// Two of three lose their disks and begin anew before the third comes.
#[test]
fn the_last_copy_wins_though_it_comes_last() {
    let mut ensemble = emptied("copy-comes-last");
    ensemble.start(1);
    assert_kept(&ensemble);
}

#[test]
fn the_last_copy_is_kept_though_others_have_new_data() {
    let mut ensemble = emptied("copy-keeps-out");
    ensemble.client(2).create("/other", b"by two", 0);
    ensemble.start(1);
    let server = ensemble.get(1);
    let says = |text: &str| server.word(b"srvr").contains(text);
    server.wait_until(|| says("its ensemble has other data"), "it keeps out");
    assert_eq!(data(&ensemble, 1, "/kept").as_deref(), Some(&b"by one"[..]));
    // Started again with all others, it does not outvote them either.
    (1..=3).for_each(|id| ensemble.stop(id));
    (1..=3).for_each(|id| ensemble.start(id));
    ensemble.wait(2);
    let server = ensemble.get(1);
    let says = |text: &str| server.word(b"srvr").contains(text);
    server.wait_until(|| says("its ensemble has other data"), "it keeps out again");
    assert_eq!(data(&ensemble, 1, "/kept").as_deref(), Some(&b"by one"[..]));
}

/// An ensemble of three is reduced to server 1 and grown again, and the others still have their old
/// data.
#[test]
fn changes_made_alone_are_kept_though_the_others_have_older_data() {
    let mut ensemble = Ensemble::new("alone-again", "");
    ensemble.client(1).create("/old", b"by three", 0);
    (2..=3).for_each(|id| ensemble.compare(id, 1));
    (1..=3).for_each(|id| ensemble.stop(id));
    ensemble.start_alone(1);
    ensemble.client(1).create("/kept", b"by one", 0);
    ensemble.stop(1);
    for first in [&[2, 3][..], &[1, 2, 3]] {
        first.iter().for_each(|id| ensemble.start(*id));
        ensemble.wait(2);
        if first.len() == 2 {
            ensemble.start(1);
        }
        let server = ensemble.get(1);
        let says = |text: &str| server.word(b"srvr").contains(text);
        server.wait_until(|| says("its ensemble has other data"), "it keeps out");
        assert_eq!(data(&ensemble, 1, "/kept").as_deref(), Some(&b"by one"[..]));
        (1..=3).for_each(|id| ensemble.stop(id));
    }
}

/// Lets server 1 write more by itself than its ensemble has, over two starts.
fn write_alone(ensemble: &mut Ensemble) {
    for path in ["/kept", "/more"] {
        ensemble.start_alone(1);
        let mut client = ensemble.client(1);
        client.create(path, b"by one", 0);
        (0..10).for_each(|n| client.create(&format!("{path}/{n}"), b"", 0));
        ensemble.stop(1);
    }
}

/// Starts an ensemble with data, in which server 1 follows.
fn with_follower(name: &str) -> Ensemble {
    let mut ensemble = Ensemble::prepare(name, "");
    (2..=3).for_each(|id| ensemble.start(id));
    ensemble.wait(2);
    ensemble.client(2).create("/old", b"", 0);
    ensemble.start(1);
    ensemble.wait(1);
    ensemble.compare(1, 2);
    ensemble
}

#[test]
fn a_member_that_ran_alone_is_not_elected_by_those_that_went_on() {
    let mut ensemble = with_follower("alone-by-mistake");
    ensemble.stop(1);
    ensemble.client(2).create("/other", b"by two", 0);
    (2..=3).for_each(|id| ensemble.stop(id));
    write_alone(&mut ensemble);
    (1..=2).for_each(|id| ensemble.start(id));
    for server in [1, 2].map(|id| ensemble.get(id)) {
        let why = "server 1 ran alone or counted as lost, so their data differs. Start server 3.";
        server.wait_until(|| server.word(b"srvr").contains(why), "srvr says why");
    }
    ensemble.start(3);
    ensemble.wait(2);
    assert!(data(&ensemble, 2, "/other").is_some() && data(&ensemble, 2, "/more").is_none());
    let one = ensemble.get(1);
    let keeps_out = || one.word(b"srvr").contains("its ensemble has other data");
    one.wait_until(keeps_out, "it keeps out");
}

#[test]
fn a_member_that_ran_alone_is_elected_by_those_that_were_stopped() {
    let mut ensemble = with_follower("alone-on-purpose");
    (1..=3).for_each(|id| ensemble.stop(id));
    write_alone(&mut ensemble);
    (1..=2).for_each(|id| ensemble.start(id));
    ensemble.wait(2);
    ensemble.start(3);
    assert_kept(&ensemble);
    assert!(!ensemble.data(1).join("grevy.alone").exists());
}

/// Server 1 has `/kept` and does not run; the others have lost that and begun anew.
fn emptied(name: &str) -> Ensemble {
    let mut ensemble = Ensemble::new(name, "");
    ensemble.client(1).create("/kept", b"by one", 0);
    (2..=3).for_each(|id| ensemble.compare(id, 1));
    (1..=3).for_each(|id| ensemble.stop(id));
    for id in [2, 3] {
        fs::remove_dir_all(ensemble.data(id)).expect("its data");
        ensemble.start(id);
    }
    (2..=3).for_each(|id| ensemble.wait(id));
    ensemble
}

#[test]
fn an_emptied_server_waits_for_the_one_that_may_have_more() {
    let mut ensemble = Ensemble::new("may-have-more", "");
    ensemble.stop(3);
    ensemble.wait(1);
    ensemble.client(1).create("/kept", b"by one", 0);
    ensemble.compare(2, 1);
    (1..=2).for_each(|id| ensemble.stop(id));
    fs::remove_dir_all(ensemble.data(2)).expect("its data");
    // Server 3 does not have `/kept`.
    (2..=3).for_each(|id| ensemble.start(id));
    let server = ensemble.get(2);
    let waits = || {
        server
            .word(b"srvr")
            .contains("waits for server 1, which may have")
    };
    server.wait_until(waits, "it says for whom it waits");
    assert!(
        server.word(b"srvr").contains(
            "Start server 1. If server 1 cannot come back, run in the dataDir of server 2: grevy \
             continue --without 1"
        ),
        "it says how to go on"
    );
    let other = ensemble.get(3);
    let why = "waits for server 1, because server 2 may have lost data";
    let waits = || other.word(b"srvr").contains(why);
    other.wait_until(waits, "the server with data says why it waits");
    ensemble.start(1);
    assert_kept(&ensemble);
}

/// An emptied server had promised an epoch before its operator said that it may vote.
#[test]
fn an_emptied_server_votes_if_its_operator_says_so() {
    let mut ensemble = Ensemble::new("says-so", "");
    ensemble.client(1).create("/kept", b"by one", 0);
    (1..=3).for_each(|id| ensemble.stop(id));
    let data = ensemble.data(2);
    fs::remove_dir_all(&data).expect("its data");
    fs::create_dir_all(&data).expect("a new folder");
    fs::write(data.join("acceptedEpoch"), "1\n").expect("the promise");
    fs::write(data.with_file_name("initialize"), "").expect("the operator's word");
    (1..=2).for_each(|id| ensemble.start(id));
    (1..=2).for_each(|id| ensemble.wait(id));
    let kept = self::data(&ensemble, 2, "/kept");
    assert_eq!(kept.as_deref(), Some(&b"by one"[..]));
}

#[test]
fn restored_servers_wait_until_all_are_there() {
    let mut ensemble = Ensemble::new("all-restored", "");
    ensemble.client(1).create("/kept", b"by one", 0);
    (1..=3).for_each(|id| ensemble.stop(id));
    for id in 1..=3 {
        let note = ensemble.data(id).join("grevy.incomplete");
        fs::write(note, "").expect("the note that something may be missing");
    }
    (2..=3).for_each(|id| ensemble.start(id));
    let server = ensemble.get(2);
    let waits = || {
        let told = server.word(b"srvr");
        told.contains("it may lack data, and waits for server 1")
    };
    server.wait_until(waits, "it says for whom it waits");
    ensemble.start(1);
    for id in 1..=3 {
        ensemble.wait(id);
        ensemble.client(id).create(&format!("/by-{id}"), b"", 0);
        assert_eq!(
            data(&ensemble, id, "/kept").as_deref(),
            Some(&b"by one"[..])
        );
    }
}

/// Clients have used the new servers before the old one comes, and have deleted what they wrote.
#[test]
fn an_ensemble_makes_way_once_its_data_is_deleted() {
    let mut ensemble = grown("deleted");
    (2..=3).for_each(|id| ensemble.start(id));
    ensemble.wait(2);
    let mut client = ensemble.client(2);
    client.create(grevy_tree::TURNS, b"", 0);
    client.create("/other", b"by two", 0);
    ensemble.start(1);
    let says = |text: &str| ensemble.get(1).word(b"srvr").contains(text);
    let keeps_out = || says("its ensemble has other data");
    ensemble.get(1).wait_until(keeps_out, "it keeps out");
    client.delete("/other");
    // A server that keeps out decides anew when it starts.
    ensemble.stop(1);
    ensemble.start(1);
    assert_kept(&ensemble);
    for id in 2..=3 {
        let copies = ensemble.data(id).with_file_name("set-aside");
        assert!(copies.join("1").exists(), "server {id} keeps a copy");
    }
}

/// Clients of an ensemble that gives up its data can go on with new sessions.
#[test]
fn clients_of_an_ensemble_that_makes_way_are_served_again() {
    let mut ensemble = grown("makes-way");
    (2..=3).for_each(|id| ensemble.start(id));
    ensemble.wait(2);
    let before = Client::connect(ensemble.get(2).address);
    ensemble.start(1);
    ensemble.wait(1);
    ensemble.wait(2);
    drop(before);
    assert_kept(&ensemble);
}
