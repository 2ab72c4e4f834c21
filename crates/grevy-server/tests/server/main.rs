//! Tests a whole server over real sockets: its limits for clients, and its reports for operators.

mod admin;
mod admin_tls;
mod blocked_writers;
mod browse;
mod client;
mod clients;
mod documentation;
mod ensemble;
mod every_address;
mod growth;
mod limits;
mod load;
mod long_answers;
mod long_requests;
mod member;
mod monitoring;
mod moving;
mod own_address;
mod pace;
mod pings;
mod played_voter;
mod ports;
mod purging;
mod restore;
mod senders;
mod sessions;
#[cfg(target_os = "linux")]
mod stale;
mod stuck_disk;
mod template;
mod test_server;
mod tls;
mod trust;
mod unread;
mod watchers;
mod words;
