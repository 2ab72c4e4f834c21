//! A choice among the instances of a service. Source: Curator's `ServiceProvider`.
//!
//! 1. Follow the instances, as [`Live::instances`] does.
//! 2. Leave out instances that report that they are not healthy. Also leave out those that this
//!    process [avoids](Instances::avoid), unless no others are left.
//! 3. Choose one: each in turn, or always the same one for the same key.
//!
//! **Session loss.** The choice is among the instances that were known last.
//!
//! **Cost.** That of [`Live::instances`]. A choice looks at each instance, copies one, and asks no server.

use crate::discovery::Instance;
use crate::live::Live;
use grevy_client::machine::Chance;
use grevy_client::{Error, Sessions};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A choice among the instances of a service, to spread requests over them.
///
/// ```
/// # grevy_testing::run_at(async |address| {
/// # async fn ask(host: &str, port: Option<u16>) -> Result<(), std::io::Error> { Ok(()) }
/// use grevy_client::{Connector, Sessions};
/// use grevy_recipes::Instances;
/// use std::time::Duration;
///
/// let servers = "127.0.0.1:2181";
/// # let servers = &address;
/// let sessions = Sessions::connect(Connector::new(servers)?).await?;
/// let search = Instances::follow(&sessions, "/services", "search").await?;
/// match search.pick() {
///     Some(instance) => {
///         if ask(&instance.address, instance.port).await.is_err() {
///             search.avoid(&instance, Duration::from_secs(30));
///         }
///     }
///     None => println!("the service is not there"),
/// }
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct Instances {
    all: Live<Vec<Instance>>,
    turn: AtomicUsize,
    /// Ids of instances to avoid, and until when.
    avoided: Mutex<HashMap<String, Instant>>,
}

impl Instances {
    /// Follows the instances of a service below a base path, through all sessions.
    ///
    /// # Errors
    ///
    /// As those of [`Live::instances`].
    pub async fn follow(sessions: &Sessions, base: &str, service: &str) -> Result<Self, Error> {
        Ok(Self {
            all: Live::instances(sessions, base, service).await?,
            turn: AtomicUsize::new(0),
            avoided: Mutex::default(),
        })
    }

    /// Returns each instance in turn; `None` if no instance is healthy.
    pub fn pick(&self) -> Option<Instance> {
        let all = self.all.get();
        let well = self.well(&all);
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let index = turn.checked_rem(well.len())?;
        well.get(index).copied().cloned()
    }

    /// Returns the same instance for the same key, in all processes, as long as it is there. Use
    /// this for services that remember something about their users. If an instance comes or goes,
    /// only its share of the keys moves.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// # use grevy_client::{Connector, Sessions};
    /// use grevy_recipes::{Instance, Instances, Presence};
    ///
    /// # let sessions = Sessions::connect(Connector::new(&address)?).await?;
    /// let here = Instance::new("search", "host-7", "10.0.0.7", 8080);
    /// let here = Presence::instance(&sessions, "/services", here).await?;
    /// let search = Instances::follow(&sessions, "/services", "search").await?;
    /// assert!(search.pick_for("alice").is_some());
    /// assert_eq!(search.pick_for("alice"), search.pick_for("alice"));
    /// # Ok(())
    /// # });
    /// ```
    pub fn pick_for(&self, key: &str) -> Option<Instance> {
        let all = self.all.get();
        let well = self.well(&all).into_iter();
        well.max_by_key(|instance| weight(key, &instance.id))
            .cloned()
    }

    /// Avoids an instance for a while, as long as there are others.
    pub fn avoid(&self, instance: &Instance, time: Duration) {
        let mut avoided = self.avoided.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        avoided.retain(|_, until| *until > now);
        avoided.insert(instance.id.clone(), now + time);
    }

    /// Returns all instances, including those that are not healthy. A clone of the returned value
    /// can wait for changes.
    pub fn all(&self) -> &Live<Vec<Instance>> {
        &self.all
    }

    fn well<'a>(&self, all: &'a [Instance]) -> Vec<&'a Instance> {
        let avoided = self.avoided.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let answers = |instance: &&Instance| avoided.get(&instance.id).is_none_or(|at| *at <= now);
        let well = all.iter().filter(|instance| instance.is_enabled);
        let answering: Vec<_> = well.clone().filter(answers).collect();
        match answering.is_empty() {
            true => well.collect(),
            false => answering,
        }
    }
}

/// Returns an instance's weight for a key (rendezvous hashing over FNV-1a). Weights are the same in
/// every process, and evenly spread.
fn weight(key: &str, id: &str) -> u64 {
    let bytes = key.bytes().chain([0]).chain(id.bytes());
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    Chance::new(hash).any()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_spread_evenly_and_stay_where_they_are() {
        let choose = |key: u32, ids: &[&'static str]| {
            let ids = ids.iter().copied();
            ids.max_by_key(|id| weight(&key.to_string(), id))
        };
        let mut counts = HashMap::new();
        for key in 0..3000 {
            let one = choose(key, &["a", "b", "c"]);
            *counts.entry(one).or_insert(0) += 1;
            let without = choose(key, &["a", "b"]);
            assert!(one == Some("c") || one == without, "{key}");
        }
        assert!(
            counts.len() == 3 && counts.values().all(|count| (900..1100).contains(count)),
            "{counts:?}"
        );
    }
}
