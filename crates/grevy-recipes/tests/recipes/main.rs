//! Each recipe against a whole server, with holders that are killed and paused.

mod barriers;
mod caches;
mod cancelling;
mod elections;
mod locks;
mod long_queues;
mod members;
mod parents;
mod queues;
mod sessions;
mod steps;
mod values;
mod victim;
