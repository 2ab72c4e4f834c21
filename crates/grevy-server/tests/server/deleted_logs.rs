//! Tests members of an ensemble whose logs somebody deletes.

use crate::client::Client;
use crate::ensemble::Ensemble;
use crate::stuck_disk::{Gate, Gated};
use grevy_proto::ErrorCode;
use grevy_server::storage::log_queue::LogItem;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

/// The logs of a server, the oldest first.
fn logs(ensemble: &Ensemble, id: usize) -> Vec<PathBuf> {
    let files = fs::read_dir(ensemble.data(id)).expect("a directory");
    let mut paths: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    paths.retain(|path| path.file_stem().is_some_and(|stem| stem == "log"));
    paths.sort();
    paths
}

#[test]
fn a_member_starts_again_after_the_loss_of_a_log_with_open_proposals() {
    let mut ensemble = Ensemble::prepare("deleted-proposals", "");
    let gates = [(); 3].map(|()| Arc::new(Gate::default()));
    (1..=3).for_each(|id| ensemble.start_on(id, Arc::new(Gated(gates[id - 1].clone()))));
    (1..=3).for_each(|id| ensemble.wait(id));
    let (leader, _) = ensemble.roles();
    let mut client = ensemble.client(leader);
    client.create("/acknowledged", b"x", 0);
    let others = || (1..=3).filter(move |id| *id != leader);
    others().for_each(|id| gates[id - 1].shut_for_logs());
    let write = Client::set_frame("/acknowledged", b"y");
    client.stream.write_all(&write).expect("it is sent");
    let server = ensemble.get(leader);
    let (driver, storage) = (&server.parts.driver, &server.parts.storage);
    let is_proposed = || driver.look_at_node(|node| node.outstanding() == 1);
    server.wait_until(is_proposed, "the write is proposed");
    storage.log.push(LogItem::Roll);
    let is_complete = || !storage.needed.lock().has_open_log();
    server.wait_until(is_complete, "the log is complete");
    for log in logs(&ensemble, leader) {
        fs::remove_file(log).expect("it is there");
    }
    ensemble.stop(leader);
    others().for_each(|id| gates[id - 1].set(false));
    ensemble.start(leader);
    ensemble.wait(leader);
    assert_eq!(ensemble.client(leader).get("/acknowledged"), ErrorCode::Ok);
}

#[test]
fn a_truncation_right_after_the_loss_of_the_log_keeps_the_state_in_memory() {
    let ensemble = Ensemble::new("deleted-before-truncation", "");
    let (_, follower) = ensemble.roles();
    let server = ensemble.get(follower);
    let storage = &server.parts.storage;
    let mut client = ensemble.client(follower);
    client.create("/older", b"x", 0);
    let to = storage.tree.read().last_zxid();
    client.create("/newer", b"x", 0);
    let digest = storage.tree.read().digest();
    fs::remove_file(&logs(&ensemble, follower)[0]).expect("it is there");
    fs::remove_file(ensemble.data(follower).join("grevy.durable")).expect("it is there");
    storage.log.push(LogItem::Truncate { to, rebuild: false });
    let has_left = || server.parts.driver.not_serving().is_some();
    server.wait_until(has_left, "the truncation is refused");
    assert_eq!(storage.tree.read().digest(), digest);
}
