//! Tests busy writers beside a follower that lags behind the quorum.

use crate::ensemble::Ensemble;
use crate::stuck_disk::{Gate, Gated};
use grevy_proto::ErrorCode;
use std::sync::Arc;

#[test]
fn large_writes_are_slowed_down_for_a_while_beside_a_stuck_follower() {
    let mut ensemble = Ensemble::prepare("pace", "syncLimit=60\n");
    let gates: [Arc<Gate>; 3] = Default::default();
    (1..=3).for_each(|id| ensemble.start_on(id, Arc::new(Gated(gates[id - 1].clone()))));
    (1..=3).for_each(|id| ensemble.wait(id));
    let (leader, stuck) = ensemble.roles();
    let other = stuck % 3 + 1;
    let mut writer = ensemble.client(other);
    writer.create("/large", b"", 0);
    let data = vec![7; 1_000_000];
    let intake = &ensemble.get(other).parts.serving.clients.intake;
    // Nobody waits for long, so a very busy machine may miss the time of slowing down.
    let has_slowed = (0..5).any(|_| {
        gates[stuck - 1].shut_for_logs();
        let answers = [(); 40].map(|()| (writer.set("/large", &data), intake.is_slowed()));
        gates[stuck - 1].set(false);
        assert_eq!(answers.map(|(code, _)| code), [ErrorCode::Ok; 40]);
        ensemble.compare(stuck, other);
        answers.iter().any(|(_, is_slowed)| *is_slowed)
    });
    assert!(has_slowed);
    for server in [leader, stuck, other].map(|id| ensemble.get(id)) {
        let is_over = || !server.parts.serving.clients.intake.is_slowed();
        server.wait_until(is_over, "writers go on at full speed");
    }
}
