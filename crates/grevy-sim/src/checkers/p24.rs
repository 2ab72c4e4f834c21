//! P24: at most one server leads in an epoch. P26: a new leader's history has everything that was
//! committed before its election, or in earlier epochs.

use crate::world::Context;
use grevy_node::Node;
use grevy_proto::Zxid;
use grevy_zab::Part;

/// Checks that a server with a new role does not lead in another leader's epoch.
pub fn became(ctx: &mut Context, server: usize, incarnation: u32, part: &Part) {
    if *part == Part::PreparingToLead {
        let last = ctx.history.last();
        ctx.history.ledger.elected_after.insert(server, last);
    }
    let Part::Leading { epoch } = part else {
        return;
    };
    if ctx.history.ledger.may_begin_anew {
        return;
    }
    ctx.counts.check("P24");
    ctx.counts.did("leaders");
    let leaders = &mut ctx.history.ledger.leaders;
    if let Some((other, _)) = leaders.insert(epoch.0, (server, incarnation)) {
        let what = format!(
            "s{server} leads in epoch {}, in which s{other} has led",
            epoch.0
        );
        ctx.history.violate("P24", what);
    }
}

/// Checks the history of a leader that begins to serve clients, with the state at `applied`.
pub fn serves(ctx: &mut Context, server: usize, node: &Node, applied: Zxid) {
    let Some(ensemble) = &ctx.options.ensemble else {
        return;
    };
    // New and emptied servers may elect a leader before the one with data joins.
    let may_begin = ensemble.grows || ctx.history.ledger.may_begin_anew;
    let began_empty = may_begin && applied == Zxid::ZERO;
    if !node.peer().leads() || began_empty {
        return;
    }
    ctx.counts.check("P26");
    // A leader that was frozen may read its quorum's acknowledgements only after a later leader has begun.
    let epoch = node.peer().epoch();
    let mut committed = ctx.history.committed.iter().rev().map(|it| it.zxid);
    let last = committed.find(|zxid| Zxid(*zxid).epoch() <= epoch);
    let at_election = ctx.history.ledger.elected_after.get(&server).copied();
    let last = last.max(at_election).unwrap_or(ctx.history.base);
    if applied.0 < last {
        let what = format!("s{server} leads with a history that ends at {applied}, not {last:x}");
        ctx.history.violate("P26", what);
    }
}
