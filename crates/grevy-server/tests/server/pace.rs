//! Tests busy writers beside a follower that lags behind the quorum.

use crate::ensemble::Ensemble;
use crate::stuck_disk::{Gate, Gated};
use grevy_proto::ErrorCode;
use std::sync::Arc;

#[test]
fn large_writes_succeed_beside_a_stuck_follower_and_slowing_down_ends() {
    let mut ensemble = Ensemble::prepare("pace", "syncLimit=60\n");
    let gates: [Arc<Gate>; 3] = Default::default();
    (1..=3).for_each(|id| ensemble.start_on(id, Arc::new(Gated(gates[id - 1].clone()))));
    (1..=3).for_each(|id| ensemble.wait(id));
    let (leader, stuck) = ensemble.roles();
    let other = stuck % 3 + 1;
    let mut writer = ensemble.client(other);
    writer.create("/large", b"", 0);
    gates[stuck - 1].shut_for_logs();
    let data = vec![7; 1_000_000];
    let answers = [(); 40].map(|()| writer.set("/large", &data));
    gates[stuck - 1].set(false);
    assert_eq!(answers, [ErrorCode::Ok; 40]);
    ensemble.compare(stuck, other);
    for server in [leader, stuck, other].map(|id| ensemble.get(id)) {
        let is_over = || !server.parts.serving.clients.intake.is_slowed();
        server.wait_until(is_over, "writers go on at full speed");
    }
}
