//! Metrics under ZooKeeper's names, for `mntr`, the admin server and Prometheus.
//!
//! No existing library fits. The names must be exactly ZooKeeper's, while Prometheus' libraries add
//! suffixes. The same numbers go into three formats, and a request must cost no more than a few
//! atomics of its own thread. So the metrics are a table and a few counters:
//!
//! - [`ServerMetrics`] has a field for each metric that is updated where the event happens;
//! - [`Stats`](crate::stats::Stats) counts requests, separately for each thread;
//! - [gauges](crate::inspect::metrics) are looked up for each query;
//! - [`UNCOUNTED`] lists ZooKeeper's metrics that are always zero in Grevy.

mod catalog;
mod counter;
mod granted;
mod histogram;
mod info;
mod keyed;
mod last_minute;
mod operations;
mod per_thread;
pub mod process;
mod summary;
mod tallied;
mod uncounted;
mod value;

pub use catalog::{COUNTED, ServerMetrics};
pub use counter::Counter;
pub use info::{Info, Kind, Row};
pub use keyed::{CountsByZnode, SizesByZnode, TimesByServer};
pub use last_minute::{INTERVAL, LastMinute};
pub use operations::{OPERATIONS, Operations, Run};
pub use per_thread::PerThread;
pub use summary::{Distribution, Sizes, Times};
pub use uncounted::{Group, UNCOUNTED};
pub use value::{Number, Value, numbers, prometheus_numbers};
pub(crate) use value::{NumberName, each_number, each_prometheus_number};
