//! Tests `Tenure`: work gets notice before the lock can pass to another holder, and uses all of it.
//! It is always over before the next holder's work begins.

use super::{Act, Scene};
use crate::actor::{Actor, Phase};
use crate::book::Sharing;
use crate::options::Bug;
use grevy_client::Error;
use grevy_recipes::{Doubt, Hold, Lock};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LOCK: &str = "/r/work";

/// The time between two steps of the work.
const STEP: Duration = Duration::from_millis(10);

/// The scene for `Tenure`.
pub struct Tenures;

impl Scene for Tenures {
    fn act(&self, actor: Actor) -> Act {
        Box::pin(work_now_and_then(actor))
    }

    fn needs(&self) -> &'static [(&'static str, u64)] {
        &[("jobs", 8)]
    }
}

async fn work_now_and_then(mut actor: Actor) -> Result<(), Error> {
    let lock = Lock::new(&actor.client, LOCK);
    let think = actor.options.think;
    while actor.plays() {
        actor.idle(think).await;
        let over = actor.until(Phase::Quiet);
        let held = tokio::select! {
            biased;
            held = lock.acquire() => held?,
            () = over => break,
        };
        work(&mut actor, held).await?;
    }
    let held = lock.acquire().await?;
    work(&mut actor, held).await?;
    actor.leaves_nothing(LOCK).await;
    actor.rest().await;
    Ok(())
}

/// Works until the job is done or the notice is over.
async fn work(actor: &mut Actor, held: Hold) -> Result<(), Error> {
    let timeout = actor.client.session_timeout();
    let notice = timeout * actor.random.between(1, 5) as u32 / 10;
    let Some(mut tenure) = held.tenure(notice).await? else {
        return Ok(());
    };
    if held.token().0 % 2 == 0 {
        tenure = tenure.changing_servers();
    }
    actor.did("jobs");
    // Records the hold, so that faults prefer this process.
    let belief = actor.holds(LOCK, Sharing::Nobody, held.token().0);
    let length = match actor.plays() && actor.random.one_in(3) {
        true => timeout * 3,
        false => actor.options.think * 3,
    };
    let done = Instant::now() + actor.around(length);
    let job = async {
        while Instant::now() < done {
            actor.works(LOCK, held.token().0);
            sleep(STEP).await;
        }
    };
    let until = if actor.has(Bug::CountsFromTheLoss) {
        tokio::select! {
            biased;
            _ = held.doubtful() => Instant::now() + tenure.notice(),
            () = job => return Ok(()),
        }
    } else {
        tokio::select! {
            biased;
            ending = tenure.ending() => match ending.doubt {
                Doubt::Disconnected => ending.until,
                Doubt::Deleted | Doubt::SessionOver => return Ok(()),
            },
            () = job => return Ok(()),
        }
    };
    drop(belief);
    actor.did("notices");
    while Instant::now() < until {
        actor.works(LOCK, held.token().0);
        sleep(STEP).await;
    }
    Ok(())
}
