//! The audit log: a line for each change, with who asked for it (`audit.enable`).

mod file;
mod line;
mod queue;

use crate::config::{AuditFormat, AuditSettings};
use crate::user;
use file::AuditFile;
use grevy_node::audit::{Answered, Audited};
use line::{Event, Fields};
use parking_lot::RwLock;
use queue::{Item, Queue};
use serde_json::Value;
use std::io;
use std::time::Duration;
use tracing::{error, info};

/// Longest time that a stop waits for the last lines.
const PATIENCE: Duration = Duration::from_secs(5);

/// The audit log of a server. Its methods never wait for a disk or for a reader, except `stop`.
#[derive(Debug)]
pub struct AuditLog {
    format: AuditFormat,
    /// The server's name in Kerberos, or the user that it runs as.
    user: String,
    /// The way to the file or to the server's own log; `None` after the stop.
    queue: RwLock<Option<Queue>>,
}

impl AuditLog {
    /// Opens the log. `user`: the server's name in Kerberos, if it has one.
    ///
    /// # Errors
    /// If the file cannot be opened, or if there is no thread for the log.
    pub fn open(settings: &AuditSettings, user: Option<String>) -> io::Result<Self> {
        let format = settings.format;
        let user = user.or_else(user::name).unwrap_or_default();
        let server_user = user.clone();
        let queue = match &settings.file {
            Some(path) => {
                let mut file = AuditFile::open(path, format, server_user)?;
                Queue::start(move |events, lost| file.write(events, lost))?
            }
            None => Queue::start(move |events, lost| {
                write_to_server_log(events, lost, format, &server_user);
            })?,
        };
        Ok(Self {
            format,
            user,
            queue: RwLock::new(Some(queue)),
        })
    }

    /// Checks whether the log could be opened, and changes nothing.
    ///
    /// # Errors
    /// If its file cannot be opened.
    pub fn check(settings: &AuditSettings) -> io::Result<()> {
        settings.file.as_deref().map_or(Ok(()), file::check)
    }

    /// Writes changes.
    pub fn changes(&self, changes: Vec<Audited>) {
        self.answered(changes.into_iter().map(Answered::Change).collect());
    }

    /// Writes changes that the server has made itself. The end of a session may have more than there is room for, so
    /// they wait in portions.
    pub(crate) fn own_changes(&self, changes: Vec<Audited>) {
        let mut changes = changes.into_iter();
        while changes.len() > 0 {
            self.changes(changes.by_ref().take(queue::AT_ONCE).collect());
        }
    }

    /// Writes changes. The log's own thread lists the changes of long multis.
    pub fn answered(&self, changes: Vec<Answered>) {
        let item = |changes| match changes {
            Answered::Change(change) => Item::Line(Event::Change(change)),
            Answered::Multi(multi) => Item::Multi(multi),
        };
        if !changes.is_empty() {
            self.write(changes.into_iter().map(item).collect());
        }
    }

    /// Bytes of the lines that wait to be written.
    pub(crate) fn memory(&self) -> usize {
        self.queue.read().as_ref().map_or(0, Queue::memory)
    }

    /// Writes that the server has started.
    pub fn started(&self) {
        self.write(vec![Item::Line(Event::Server {
            operation: "serverStart",
            result: "success",
        })]);
    }

    /// Writes that the server stops, and waits until all lines are written. A disk or a reader that
    /// hangs does not keep the server from stopping.
    pub fn stop(&self) {
        self.write(vec![Item::Line(Event::Server {
            operation: "serverStop",
            result: "invoked",
        })]);
        let queue = self.queue.write().take();
        if queue.is_some_and(|queue| !queue.close(PATIENCE)) {
            // A line with this module's target would wait for the same reader.
            error!(
                target: "grevy_server",
                "stopping although the last lines of the audit log are not written: its disk or \
                 its reader does not respond"
            );
        }
    }

    fn write(&self, items: Vec<Item>) {
        match &*self.queue.read() {
            Some(queue) => queue.push(items),
            None => write_to_server_log(&queue::lines(items), 0, self.format, &self.user),
        }
    }
}

/// Writes lines to the server's own log. `lost` further lines had no room among those that wait.
fn write_to_server_log(events: &[Event], lost: u64, format: AuditFormat, server_user: &str) {
    for event in events {
        let fields = Fields::of(event, server_user);
        let mut text = String::new();
        match format {
            AuditFormat::Text => fields.write(&mut text),
            AuditFormat::Json => text = Value::Object(fields.json()).to_string(),
        }
        match fields.level() {
            "ERROR" => error!("audit: {text}"),
            _ => info!("audit: {text}"),
        }
    }
    if lost > 0 {
        error!(
            "{lost} lines of the audit log are missing here: the reader of this log is too slow"
        );
    }
}
