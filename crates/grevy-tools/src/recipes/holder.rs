//! Holds a lock, a semaphore's lease or a leadership while a command runs.
//!
//! 1. Wait for the lock. If a session expires meanwhile, start a new one.
//! 2. Run the command, and keep asking the servers whether the lock is still held
//!    ([`Tenure`](grevy_recipes::Tenure)).
//! 3. If no answer comes in time, end the command before anybody else can get the lock.
//! 4. Release the lock when the command has ended.

use super::bound::bound;
use super::child::{FAILED, LOST, Ran, TIMED_OUT};
use super::job::Job;
use super::keeper;
use super::signals::{FOR_PROGRAMS, FROM_TERMINALS, Signals};
use crate::exit::Failure;
use crate::output::say;
use crate::znodes::connection::{SERVER, Session, no_server, telling_why};
use clap::Args;
use grevy_client::blocking::Thread;
use grevy_client::{Client, Connector, Error};
use grevy_recipes::{Doubt, Ending, Hold, Tenure};
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// Default time for the command to end by itself, if the session timeout allows that much.
const USUAL_GRACE: Duration = Duration::from_secs(5);

/// Shortest notice before another process may get the lock. The front needs this much time to end
/// the command if the keeper is killed.
const LEAST_NOTICE: Duration = Duration::from_millis(500);

/// Time for a single attempt, even if --wait is shorter.
const ONE_LOOK: Duration = Duration::from_secs(2);

/// Time to try to release the lock. After that, it ends with the session timeout.
const GIVING_BACK: Duration = Duration::from_secs(2);

const NO_SERVER: &str = "timed out: no server answers";
const IS_TAKEN: &str = "timed out: another process holds it";

/// Options that lock, elect and semaphore have in common.
#[derive(Debug, Args)]
pub struct Terms {
    /// Give up after waiting this long; 0 makes a single attempt with each server. If servers are unreachable, the
    /// command keeps trying until then.
    #[arg(long, value_name = "MS")]
    wait: Option<u64>,
    /// Time for the command to end by itself when the session may be lost, before it is killed; at
    /// most half of the session timeout [default: 5000, or half of a shorter session timeout].
    #[arg(long, value_name = "MS")]
    grace: Option<u64>,
    /// The servers to connect to.
    #[command(flatten)]
    session: Session,
    /// The command to run, with its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

/// A thing to hold: a lock, a semaphore's lease or a leadership.
pub trait Office {
    /// Waits until it is held.
    fn acquire(&self, client: &Client) -> impl Future<Output = Result<Hold, Error>>;

    /// Takes it if it is free now.
    fn try_acquire(&self, client: &Client) -> impl Future<Output = Result<Option<Hold>, Error>>;
}

/// Holds `office` while the command runs. The command gets `variables` in its environment.
pub fn run_with(terms: &Terms, office: &impl Office, variables: &[(&str, String)]) -> Ran {
    let connector = match terms.connector() {
        Ok(connector) => connector,
        Err(failure) => return failure.into(),
    };
    keeper::run(|| {
        let holder = Holder {
            terms,
            office,
            connector,
            start: Instant::now(),
        };
        match Thread::start() {
            Ok(thread) => thread.wait(holder.run(variables)),
            Err(error) => Ran::because(FAILED, format!("cannot start a thread: {error}")),
        }
    })
}

impl Terms {
    fn connector(&self) -> Result<Connector, Failure> {
        let connector = self.session.connector(&self.session.server, SERVER)?;
        Ok(match self.wait.map(Duration::from_millis) {
            Some(wait) => telling_why(connector, wait, "--wait"),
            None => telling_why(connector, self.session.patience(), "--timeout"),
        })
    }

    /// Time for the command to end by itself.
    fn grace(&self) -> Duration {
        let usual = USUAL_GRACE.min(self.session.patience() / 2);
        self.grace.map_or(usual, Duration::from_millis)
    }
}

struct Holder<'a, O> {
    terms: &'a Terms,
    office: &'a O,
    connector: Connector,
    start: Instant,
}

/// The reason why the command was not run.
enum Stop {
    Failed(Failure),
    Signal(Signal),
    TimedOut(&'static str),
}

/// Waits for one of so many `servers`. If a frozen one has used up the `wait`, each of the others gets one short attempt.
async fn reach_within(client: &Client, wait: Duration, servers: u32) -> Result<(), Error> {
    let reached = tokio::select! {
        reached = client.reached(), if wait.is_zero() => reached,
        connected = client.connected_within(wait.max(ONE_LOOK)) => connected,
    };
    for _ in 1..servers {
        // This ends at once if a server was found, or all have been tried.
        if timeout(Duration::ZERO, client.reached()).await.is_ok() {
            break;
        }
        client.change_server();
        drop(timeout(ONE_LOOK, client.reached()).await);
    }
    match client.state().is_connected() {
        true => Ok(()),
        false => reached,
    }
}

impl<O: Office> Holder<'_, O> {
    async fn run(&self, variables: &[(&str, String)]) -> Ran {
        let mut signals = match Signals::new(FOR_PROGRAMS) {
            Ok(signals) => signals,
            Err(error) => return no_signals(&error),
        };
        let mut session = None;
        let ran = loop {
            let held = tokio::select! {
                biased;
                signal = signals.next() => Err(Stop::Signal(signal)),
                held = self.acquire(&mut session) => held,
            };
            let held = match held {
                Ok(held) => held,
                Err(stop) => break stop.into(),
            };
            let tenure = tokio::select! {
                biased;
                signal = signals.next() => break Stop::Signal(signal).into(),
                () = self.wait_is_over() => break Stop::TimedOut(NO_SERVER).into(),
                tenure = self.confirm(&held) => tenure,
            };
            match tenure {
                Ok(Some(tenure)) => {
                    let tenure = tenure.changing_servers();
                    let ran = self
                        .guard(session.as_ref(), &held, tenure, &mut signals, variables)
                        .await;
                    if let Some(client) = session.as_ref().filter(|_| ran.exit_code != LOST) {
                        give_back(held, client).await;
                    }
                    break ran;
                }
                // The lock was lost before the command started: try again.
                Ok(None) | Err(Error::SessionExpired { .. }) => {}
                Err(error) => break failure(&error, held.path()).into(),
            }
        };
        if let Some(client) = session {
            // If no server answers, the session ends with its timeout.
            drop(timeout(GIVING_BACK, client.close()).await);
        }
        ran
    }

    /// Waits until the lock is held. `session` always has the current session, even if this future
    /// is dropped.
    async fn acquire(&self, session: &mut Option<Client>) -> Result<Hold, Stop> {
        loop {
            let client = match session {
                Some(client) if !client.state().is_over() => client.clone(),
                _ => {
                    let client = session.insert(self.connector.clone().start()).clone();
                    self.reach(&client).await?;
                    client
                }
            };
            let held = match self.end_of_wait() {
                None => self.office.acquire(&client).await.map(Some),
                Some(end) => self.acquire_until(&client, end).await,
            };
            match held {
                Ok(Some(held)) => return Ok(held),
                Ok(None) if client.state().is_connected() => return Err(Stop::TimedOut(IS_TAKEN)),
                Ok(None) => {
                    return Err(Stop::TimedOut(NO_SERVER));
                }
                // The servers were unreachable for too long: try again with a new session.
                Err(Error::SessionExpired { .. }) => {}
                Err(error) => return Err(Stop::Failed(failure(&error, ""))),
            }
        }
    }

    /// Waits for the lock until `end`. A free lock is taken even if the time is too short for the requests.
    async fn acquire_until(&self, client: &Client, end: Instant) -> Result<Option<Hold>, Error> {
        if end < Instant::now() + ONE_LOOK {
            let look = timeout(ONE_LOOK, self.office.try_acquire(client)).await;
            let held = look.unwrap_or(Ok(None))?;
            if held.is_some() || end <= Instant::now() {
                return Ok(held);
            }
        }
        let waited = timeout_at(end, self.office.acquire(client)).await;
        waited.ok().transpose()
    }

    /// Waits for a server. Without --wait, the time is --timeout.
    async fn reach(&self, client: &Client) -> Result<(), Stop> {
        let session = &self.terms.session;
        let reached = match self.end_of_wait() {
            Some(end) => {
                let wait = end.saturating_duration_since(Instant::now());
                reach_within(client, wait, session.server_count()).await
            }
            None => client.connected_within(session.patience()).await,
        };
        reached.map_err(|error| Stop::Failed(failure(&error, "")))
    }

    /// Ends when there is no more time to get the lock. A request that is under way then may still
    /// be answered.
    async fn wait_is_over(&self) {
        match self.end_of_wait() {
            Some(end) => sleep_until(end.max(Instant::now() + ONE_LOOK)).await,
            None => std::future::pending().await,
        }
    }

    /// The deadline for getting the lock. `None`: no deadline.
    fn end_of_wait(&self) -> Option<Instant> {
        let wait = self.terms.wait.map(Duration::from_millis);
        wait.map(|wait| self.start + wait)
    }

    /// Has the servers confirm `held`, and warns if the session is too short for the grace. `None`: it is lost.
    async fn confirm<'h>(&self, held: &'h Hold) -> Result<Option<Tenure<'h>>, Error> {
        let (wanted, asked) = (self.terms.grace(), Instant::now());
        let notice = wanted.max(LEAST_NOTICE);
        let Some(tenure) = held.tenure(notice).await? else {
            return Ok(None);
        };
        let grace = tenure.notice();
        if grace < wanted {
            say_briefly(format!(
                "the session may expire after {} ms, so the command gets {} ms to end \
                 instead of {}; use a longer --timeout to give it more time",
                grace.as_millis() * 2,
                grace.as_millis(),
                wanted.as_millis()
            ))
            .await;
        }
        // A slow answer or a slow reader of the warning may have left too little time for the next answer.
        match asked + asked.elapsed() * 2 + grace < tenure.until() {
            true => Ok(Some(tenure)),
            false => held.tenure(notice).await,
        }
    }

    /// Runs the command while `held` is held.
    async fn guard(
        &self,
        client: Option<&Client>,
        held: &Hold,
        mut tenure: Tenure<'_>,
        signals: &mut Signals,
        variables: &[(&str, String)],
    ) -> Ran {
        let grace = tenure.notice().min(self.terms.grace());
        let words = &self.terms.command;
        let (program, arguments) = words
            .split_first()
            .map_or(("", words.as_slice()), |(p, a)| (p, a));
        let mut command = bound(program);
        command
            .args(arguments)
            .env("GREVY_NODE", held.path())
            // A fencing token: it grows with each holder, so the protected resource can refuse
            // requests of earlier holders.
            .env("GREVY_FENCE", held.token().0.to_string())
            .envs(variables.iter().map(|(name, value)| (name, value)));
        keeper::hide_from(&mut command);
        // Ignores stop signals from the terminal: a stopped command keeps its lock, because this
        // process goes on.
        let _stops = match Signals::new(FROM_TERMINALS) {
            Ok(stops) => stops,
            Err(error) => return no_signals(&error),
        };
        let mut job = match Job::start(&mut command, words) {
            Ok(job) => job,
            Err(not_run) => return not_run.into(),
        };
        let mut ending = pin!(tenure.ending());
        let mut is_told_to_end = false;
        loop {
            tokio::select! {
                biased;
                ending = &mut ending => {
                    return end_lost(&mut job, ending, client, held.path(), grace).await;
                }
                // Comes first, because the same Ctrl-C may have ended the command.
                signal = signals.next() => {
                    if !keeper::has_front() {
                        job.end(Instant::now() + grace).await;
                        return Stop::Signal(signal).into();
                    }
                    is_told_to_end |= job.pass_on(signal);
                }
                status = job.ended() => {
                    if is_told_to_end || status.signal().is_some() {
                        // The processes that the command started may need a moment to end. After Ctrl-C
                        // or SIGHUP, some would go on beside the next holder.
                        job.end(Instant::now() + grace).await;
                    }
                    return status.into();
                }
            }
        }
    }
}

/// Ends the command, because another process may get the lock of `node` soon or has it already.
async fn end_lost(
    job: &mut Job,
    ending: Ending,
    client: Option<&Client>,
    node: &str,
    grace: Duration,
) -> Ran {
    let (why, until) = match ending.doubt {
        Doubt::Disconnected => {
            let why = "the session may expire, because no server answered in time";
            match client.and_then(last_failure) {
                Some(failure) => (format!("{why} ({failure})"), ending.until),
                None => (why.to_owned(), ending.until),
            }
        }
        Doubt::Deleted => (
            format!("{node} was deleted by another client"),
            Instant::now() + grace,
        ),
        Doubt::SessionOver => ("the session was lost".to_owned(), Instant::now() + grace),
    };
    let told = say_briefly(format!("{why}; ending the command"));
    job.end(until).await;
    told.await;
    Ran {
        exit_code: LOST,
        message: None,
    }
}

/// Returns why the last round of attempts to connect has failed, if one has. Never waits.
fn last_failure(client: &Client) -> Option<String> {
    match pin!(client.reached()).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(Err(Error::ConnectionLoss { reason, .. })) => Some(reason.to_string()),
        _ => None,
    }
}

/// Releases the lock by deleting its znode. Waits a moment if no server is reachable.
async fn give_back(held: Hold, client: &Client) {
    let path = held.path().to_owned();
    let given_back = async {
        // If this fails, the client keeps trying in the background.
        let mut is_there = held.release().await.is_err();
        while is_there && client.connected().await.is_ok() {
            sleep(Duration::from_millis(20)).await;
            is_there = !matches!(client.exists(&path).await, Ok(None));
        }
    };
    if timeout(GIVING_BACK, given_back).await.is_err() {
        say_briefly(format!(
            "could not delete {path}, because no server answers; it disappears when the session \
             expires"
        ))
        .await;
    }
}

/// Begins to print a message. The result waits a moment at most for that.
fn say_briefly(text: String) -> impl Future<Output = ()> {
    let (said, is_said) = tokio::sync::oneshot::channel::<()>();
    // `spawn_blocking` would end the process if the command has used up the limit for threads.
    drop(std::thread::Builder::new().spawn(move || {
        say(text);
        drop(said);
    }));
    async { drop(is_said.await) }
}

fn no_signals(error: &std::io::Error) -> Ran {
    Ran::because(FAILED, format!("cannot wait for signals: {error}"))
}

/// Converts an error to the message that the other commands print.
fn failure(error: &Error, path: &str) -> Failure {
    match error {
        Error::ConnectionLoss { reason, .. } => no_server(reason, SERVER),
        Error::Server { operation, .. } => Failure::request(error, &operation.path),
        error => Failure::request(error, path),
    }
}

impl From<Stop> for Ran {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Failed(failure) => failure.into(),
            Stop::Signal(signal) => Self {
                exit_code: u8::try_from(128 + signal.as_raw()).unwrap_or(FAILED),
                message: None,
            },
            Stop::TimedOut(why) => Self::because(TIMED_OUT, why),
        }
    }
}
