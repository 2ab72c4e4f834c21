//! `grevy server`: starts a server and runs it until it is told to stop.

use crate::check;
use crate::memory;
use crate::output::{STDERR, STDOUT};
use crate::repeats::{self, Repeats};
use crate::supervisor::Supervisor;
use clap::Args;
use grevy_server::config::{self, Loaded, OnDisk};
use grevy_server::runtime;
use grevy_server::server::{Server, StartError};
use grevy_server::storage::disk_watch;
use grevy_server::storage::recovery::RecoverError;
use grevy_storage::RecoveryError;
use signal_hook::consts::{SIGINT, SIGTERM, SIGXFSZ};
use signal_hook::flag::{register, register_conditional_shutdown};
use std::fmt::Display;
use std::io::IsTerminal;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{error, info, warn};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Port and data directory of a server without a configuration.
const DEFAULT_PORT: &str = "2181";
const DEFAULT_DATA_DIR: &str = "./grevy-data";
/// The level of the log without GREVY_LOG.
const USUAL_LEVEL: &str = "info";

#[derive(Debug, Default, Args)]
#[command(after_help = "\
Examples:
  grevy server                          listen on 127.0.0.1:2181, keep data in ./grevy-data
  grevy server zoo.cfg                  use the settings in zoo.cfg
  grevy server zoo.cfg -DsnapCount=5000 override a key of zoo.cfg, or a zookeeper.* property
  grevy server 2181 /var/lib/zookeeper  give port, data directory, [tickTime, [maxClientCnxns]]
  grevy server --check zoo.cfg          would a server start? Exit code 0 if so

Logs go to standard error. GREVY_LOG sets the log level (error, warn, info, debug, trace), and
GREVY_LOG_FORMAT=json makes each line a JSON object.

GREVY_MEMORY=2G makes the server plan with less memory than its machine or container has.")]
pub struct Arguments {
    /// Print each warning and refusal of a start, without starting. Reads the data and changes no
    /// file.
    #[arg(long)]
    check: bool,
    /// A zoo.cfg, or a port and a data directory. -Dname=value sets a key of zoo.cfg or a
    /// zookeeper.* property. Options for a JVM are ignored with a warning.
    #[arg(
        value_name = "ZOO.CFG | PORT DATADIR | -Dname=value",
        trailing_var_arg = true
    )]
    #[arg(allow_hyphen_values = true)]
    arguments: Vec<String>,
}

impl Arguments {
    /// Only checks this `zoo.cfg`.
    pub fn check(file: &Path) -> Self {
        Self {
            check: true,
            arguments: vec![file.display().to_string()],
        }
    }
}

/// The option that only checks. Nobody who writes it behind the file wants to start a server.
const CHECK: &str = "--check";

/// Exit codes of the Java server (`ExitCode`).
const UNEXPECTED: u8 = 1;
pub const INVALID_INVOCATION: u8 = 2;
const NO_ACCESS_TO_DATA_DIR: u8 = 3;
const NO_QUORUM_PORT: u8 = 14;

/// Runs a server until SIGTERM or Ctrl-C.
pub fn run(arguments: &Arguments) -> ExitCode {
    let is_check = |argument: &String| argument == CHECK;
    if arguments.check || arguments.arguments.iter().any(is_check) {
        return check::run(load(arguments));
    }
    let start = Instant::now();
    let is_starting = end_by_signals_while_starting();
    outlive_size_limit();
    start_logging();
    memory::return_when_unused();
    let supervisor = Supervisor::find();
    let loaded = match load(arguments) {
        Ok(loaded) => loaded,
        Err(error) => {
            // Prints warnings too: an unknown key may be the misspelt name of a missing one.
            for warning in &error.warnings {
                warn!("{warning}");
            }
            for error in &error.errors {
                STDERR.say(&format!("grevy: {error}\n"));
            }
            if let Some(advice) = check::advice(&error) {
                STDERR.say(&format!("grevy: {advice}\n"));
            }
            return ExitCode::from(INVALID_INVOCATION);
        }
    };
    for warning in &loaded.warnings {
        warn!("{warning}");
    }
    let data_dir = loaded.config.storage.data_dir.clone();
    let config = loaded.config.clone();
    let started = memory::with_pages_ahead(|| Server::start(loaded));
    // A pipe or terminal has got the lines of the start directly, so these come before the greeting.
    STDERR.write_apart();
    let runtime = match runtime::with_helpers() {
        Ok(runtime) => runtime,
        Err(error) => return fail(UNEXPECTED, &error),
    };
    let server = match started {
        Ok(server) => server,
        Err(error) if error.is_full() => {
            error!("{error}; the server will start as soon as there is room on the disk");
            runtime.block_on(disk_watch::has_room(config));
            return start_anew();
        }
        Err(error) => return fail(code_of(&error), &error),
    };
    let storage = server.parts().storage.clone();
    runtime.spawn(repeats::keep_summing_up());
    let durable = runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        is_starting.store(false, Ordering::SeqCst);
        greet(&server, &data_dir, start);
        supervisor.ready(server.parts(), tokio::runtime::Handle::current());
        server
            .run(async {
                tokio::select! {
                    biased;
                    _ = terminate.recv() => supervisor.stopping(),
                    _ = interrupt.recv() => supervisor.stopping(),
                    () = storage.returned() => {
                        // Returns only on failure, which is already reported. Then the server stops
                        // with an error.
                        let _ = start_anew();
                    }
                }
            })
            .await
    });
    // Does not wait for threads that are blocked by a disk.
    runtime.shutdown_background();
    repeats::sum_up_all();
    STDERR.finish();
    match durable {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(UNEXPECTED),
        Err(error) => fail(UNEXPECTED, &error),
    }
}

/// Lets SIGTERM and Ctrl-C end the process until the returned flag is cleared. The system does that by default, but
/// not for the first process of a container.
fn end_by_signals_while_starting() -> Arc<AtomicBool> {
    let is_starting = Arc::new(AtomicBool::new(true));
    if std::process::id() == 1 {
        end_by_signals(&is_starting);
    }
    is_starting
}

/// Lets SIGTERM and Ctrl-C end the process at once while the flag is set.
fn end_by_signals(flag: &Arc<AtomicBool>) {
    for signal in [SIGTERM, SIGINT] {
        // Without the handler, the server runs as well.
        let _ = register_conditional_shutdown(signal, 128 + signal, flag.clone());
    }
}

/// Lets a write beyond the limit for the size of files (`ulimit -f`) fail like any other. By default, the system ends
/// the process, also for a line of the log.
fn outlive_size_limit() {
    // Without the handler, the server runs as well.
    let _ = register(SIGXFSZ, Arc::default());
}

/// Restarts the server in the same process, so that a supervisor notices nothing. Returns only if
/// the system refuses that.
fn start_anew() -> ExitCode {
    // Nobody waits for signals any more, and the new program would not know of them.
    end_by_signals(&Arc::new(AtomicBool::new(true)));
    repeats::sum_up_all();
    info!("the disk accepts writes again; restarting the server");
    STDERR.finish();
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "grevy".into());
    let refused = Command::new(program()).arg0(name).args(arguments).exec();
    fail(UNEXPECTED, &format!("cannot restart the server: {refused}"))
}

/// Returns the path of this program. If an upgrade has deleted the file, returns a path to the
/// running program.
fn program() -> PathBuf {
    match std::env::current_exe() {
        Ok(program) if program.exists() => program,
        _ => PathBuf::from("/proc/self/exe"),
    }
}

fn load(arguments: &Arguments) -> Result<Loaded, config::ConfigError> {
    let arguments = arguments.arguments.iter();
    let arguments = arguments.filter(|argument| *argument != CHECK);
    let mut arguments = config::Arguments::parse(arguments.cloned());
    if arguments.rest.is_empty() {
        arguments.rest = vec![DEFAULT_PORT.to_owned(), DEFAULT_DATA_DIR.to_owned()];
        let address = ("clientPortAddress".to_owned(), "127.0.0.1".to_owned());
        let admin = ("admin.serverAddress".to_owned(), "127.0.0.1".to_owned());
        let tick = ("tickTime".to_owned(), "2000".to_owned());
        arguments.properties.splice(0..0, [address, admin, tick]);
    }
    config::load(&arguments, &OnDisk)
}

/// Prints the addresses, the data directory and how to connect.
fn greet(server: &Server, data_dir: &Path, start: Instant) {
    let data_dir = data_dir.canonicalize().unwrap_or(data_dir.to_owned());
    let millis = start.elapsed().as_millis();
    let state = match server.parts().config.member {
        None => format!("ready in {millis} ms"),
        // A log line follows when the server accepts clients.
        Some(_) => format!("started in {millis} ms, looking for a leader"),
    };
    let mut text = format!("Grevy {} {state}\n", env!("CARGO_PKG_VERSION"));
    if let Some(address) = server.address() {
        let host = match address.ip().is_unspecified() {
            true => "127.0.0.1".to_owned(),
            false => address.ip().to_string(),
        };
        let place = match server.parts().config.member.as_ref() {
            None => "standalone".to_owned(),
            Some(member) => format!("server {} of an ensemble", member.my_id.0),
        };
        let port = address.port();
        text += &format!("  clients  {address} ({place})\n");
        text += &format!("  connect  grevy zkcli -server {host}:{port}\n");
        text += "           or any ZooKeeper client\n";
    }
    text += &format!("  data     {}\n  stop     Ctrl-C\n", data_dir.display());
    STDOUT.say(&text);
}

fn start_logging() {
    if STDERR.is_file() {
        STDERR.write_apart();
    }
    let wanted = std::env::var("GREVY_LOG").unwrap_or_default();
    let filter = log_filter(wanted.trim());
    let is_mistaken = filter.is_none();
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter.unwrap_or_else(|| EnvFilter::new(USUAL_LEVEL)))
        .with_target(false)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(&STDERR);
    match std::env::var("GREVY_LOG_FORMAT").as_deref() {
        Ok("json") => {
            STDERR.use_json();
            builder.json().finish().with(Repeats).init();
        }
        _ => builder.finish().with(Repeats).init(),
    }
    if is_mistaken {
        warn!(
            "GREVY_LOG={wanted} is no level, so {USUAL_LEVEL} is used; write error, warn, info, debug or trace"
        );
    }
}

/// Returns the filter for a value of GREVY_LOG; `None` for a mistake. The level does not hold for the audit log.
fn log_filter(wanted: &str) -> Option<EnvFilter> {
    let wanted = if wanted.is_empty() {
        USUAL_LEVEL
    } else {
        wanted
    };
    // Any other word would pass for a module, and hide the lines of all others.
    let is_word = wanted.chars().all(char::is_alphabetic);
    if is_word && wanted != "grevy" && wanted.parse::<LevelFilter>().is_err() {
        return None;
    }
    EnvFilter::try_new(format!("{}=info,{wanted}", repeats::AUDIT)).ok()
}

/// Returns the exit code of a server that could not start.
pub fn code_of(error: &StartError) -> u8 {
    match error {
        StartError::Data(RecoverError::Storage(RecoveryError::Disk(_))) => NO_ACCESS_TO_DATA_DIR,
        StartError::PeerPort { .. } => NO_QUORUM_PORT,
        _ => UNEXPECTED,
    }
}

fn fail(code: u8, error: &dyn Display) -> ExitCode {
    STDERR.say(&format!("grevy: {error}\n"));
    ExitCode::from(code)
}
