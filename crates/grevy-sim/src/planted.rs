//! Bugs planted around the shipped code, to show that the checkers find them.

use std::collections::BTreeMap;

/// The end of a reply that refuses a request because the server has no leader.
const NOT_READ_ONLY: [u8; 4] = (-119i32).to_be_bytes();

/// A planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// Reports a write as durable before it is.
    AckBeforeSync,
    /// Sends events after the replies that must follow them.
    EventAfterData,
    /// Deletes an ephemeral znode of an open session.
    LosesEphemeral,
    /// Leaves an ephemeral znode behind after its session has ended.
    KeepsEphemeral,
    /// Loses the last record of a log when the next log begins.
    LosesRecordOnRoll,
    /// Fills a log with zeros after it was begun.
    WritesZerosLate,
    /// Answers a read as if it came before an earlier write of the same connection.
    ReadBeforeOwnWrite,
    /// Sends each event twice.
    WatchFiresTwice,
    /// Expires a session early.
    ExpiresEarly,
    /// Adds an error to the version in a Stat.
    WrongStat,
    /// Does not truncate transactions that the leader does not have.
    ForgetsTruncation,
    /// Counts sent proposals as acknowledged.
    BelievesAcks,
    /// Reports the history before NEWLEADER as durable before it is.
    SyncsHistoryLate,
    /// Reports epochs as durable before they are.
    SavesEpochsLate,
    /// Never writes epochs to the disk.
    ForgetsEpochs,
    /// Installs the leader's snapshot beside the old log, not in its place.
    KeepsOldLog,
    /// Serves clients without a leader.
    ServesWithoutLeader,
    /// Moves a session to each server that passes on one of its requests.
    StealsSessions,
    /// Answers a learner's sync before earlier proposals are committed.
    AnswersSyncsEarly,
    /// Lets a server with an emptied disk vote as if it had a history.
    VotesWithoutHistory,
    /// Lets a server with an emptied disk vote as if it were new.
    TakesItselfForNew,
    /// Does not tell servers which history a voter has.
    MistakesHistories,
    /// Kills a server that is told to stop.
    EndsWithoutAWord,
    /// Counts an acknowledgement for two servers.
    CountsTwice,
    /// Repeats the first answer to a read of a register for the whole connection.
    RepeatsReads,
    /// Creates an ephemeral znode for a local session without making the session global.
    ForgetsUpgrade,
    /// Does not enforce hard limits of quotas.
    ForgetsQuotas,
    /// Sends proposals to observers as if they were committed.
    RelaysEarly,
    /// Counts acknowledgements of a removed server.
    CountsTheRemoved,
    /// Serves clients without a leader although they did not accept this.
    ServesAnybodyReadOnly,
    /// Reports success for requests that are refused for lack of a leader.
    AcksReadOnly,
    /// Counts transactions as written although the disk was full.
    CountsUnwritten,
    /// Expires sessions after a pause before the server has heard any client.
    ForgetsPauses,
    /// Expires sessions although unread bytes of their clients have arrived.
    OverlooksUnread,
    /// Expires sessions although their clients wait for the answer to a handshake.
    ForgetsHandshakes,
    /// Expires sessions although handshakes wait unread.
    OverlooksNewcomers,
    /// Expires sessions without waiting for a late learner's report.
    EndsUnasked,
    /// Keeps no copy of data that the leader's snapshot replaces.
    DeletesWhatItGivesUp,
    /// Goes on without a server that an operator has given up once, whenever that server is away.
    GivesUpForEver,
    /// Restores a backup by what the tree was when the restore began.
    ForgetsChangesMeanwhile,
    /// Restores a backup on one server only.
    RestoresAlone,
    /// Answers reads at once that must wait until the leader is confirmed.
    ForgetsToConfirm,
    /// Confirms a leader to its learners without asking a quorum.
    TrustsItself,
    /// Leaves out the last of the events that a client missed.
    LosesMissedEvents,
    /// Tells a client the last of the events that it missed twice.
    RepeatsMissedEvents,
    /// Takes a log without the time of a client's absence for a time without events.
    BelievesPurgedLogs,
    /// Tells what a client missed whether it could read that or not.
    ForgetsOldLists,
    /// Deletes a subtree even if that has more znodes than the client has allowed.
    ForgetsLimits,
    /// Answers reads from a half applied transaction.
    ShowsHalves,
    /// Takes a link for silent while a packet arrives slowly.
    AwaitsWholePackets,
    /// Gives up the wait for a learner's report, although that learner keeps acknowledging.
    OverlooksBusyLearners,
    /// Accepts writes of local sessions from a route that their server has left.
    ForgetsRoutes,
    /// Takes an old sign of life for a new one, when a learner reports it late.
    ForgetsAges,
    /// Does not note at which transaction a member began to run alone.
    ForgetsDeparture,
    /// Takes the silence of its leader for a long packet, and so keeps its clients while it is cut off.
    KeepsStranded,
    /// Does not tell servers which voters the files of another one name.
    OverlooksRivals,
    /// Adopts a draft although other writes have changed its znodes.
    TrustsOldDrafts,
    /// Keeps no copy of data that is replaced because the leader's has another digest.
    TrustsWrongLeader,
    /// Takes the log of a voter that doubts its files for empty.
    ForgetsDoubtfulLogs,
    /// Takes a server for gone that says nothing in an election, although it may still hold clients.
    OverlooksStragglers,
    /// Answers the reads of a resumed session before the writes of its earlier connections are applied.
    ReadsBeforeOldWrites,
}

impl Bug {
    /// All planted bugs.
    pub const ALL: &[Self] = &[
        Self::AckBeforeSync,
        Self::EventAfterData,
        Self::LosesEphemeral,
        Self::KeepsEphemeral,
        Self::LosesRecordOnRoll,
        Self::WritesZerosLate,
        Self::ReadBeforeOwnWrite,
        Self::WatchFiresTwice,
        Self::ExpiresEarly,
        Self::WrongStat,
        Self::ForgetsTruncation,
        Self::BelievesAcks,
        Self::SyncsHistoryLate,
        Self::SavesEpochsLate,
        Self::ForgetsEpochs,
        Self::KeepsOldLog,
        Self::ServesWithoutLeader,
        Self::StealsSessions,
        Self::AnswersSyncsEarly,
        Self::VotesWithoutHistory,
        Self::TakesItselfForNew,
        Self::MistakesHistories,
        Self::OverlooksRivals,
        Self::EndsWithoutAWord,
        Self::CountsTwice,
        Self::RepeatsReads,
        Self::ForgetsUpgrade,
        Self::ForgetsQuotas,
        Self::RelaysEarly,
        Self::CountsTheRemoved,
        Self::ServesAnybodyReadOnly,
        Self::AcksReadOnly,
        Self::CountsUnwritten,
        Self::ForgetsPauses,
        Self::OverlooksUnread,
        Self::ForgetsHandshakes,
        Self::OverlooksNewcomers,
        Self::EndsUnasked,
        Self::DeletesWhatItGivesUp,
        Self::GivesUpForEver,
        Self::ForgetsChangesMeanwhile,
        Self::RestoresAlone,
        Self::ForgetsToConfirm,
        Self::TrustsItself,
        Self::LosesMissedEvents,
        Self::RepeatsMissedEvents,
        Self::BelievesPurgedLogs,
        Self::ForgetsOldLists,
        Self::ForgetsLimits,
        Self::ShowsHalves,
        Self::AwaitsWholePackets,
        Self::OverlooksBusyLearners,
        Self::ForgetsRoutes,
        Self::ForgetsAges,
        Self::ForgetsDeparture,
        Self::KeepsStranded,
        Self::TrustsOldDrafts,
        Self::TrustsWrongLeader,
        Self::ForgetsDoubtfulLogs,
        Self::OverlooksStragglers,
        Self::ReadsBeforeOldWrites,
    ];

    /// Returns the name for the command line.
    pub fn name(self) -> String {
        format!("{self:?}")
    }

    /// Returns the bug with this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|bug| bug.name() == name)
    }
}

/// Plants [`Bug::MistakesHistories`] in the configuration of a notification.
pub fn without_origin(config: &str) -> String {
    change_summary(config, |words| {
        words.truncate(5);
        words.extend(["0", "-"]);
    })
}

/// Plants [`Bug::ForgetsDoubtfulLogs`] in the configuration of a notification.
pub(crate) fn without_doubtful_end(config: &str) -> String {
    change_summary(config, |words| {
        if let ["remains", _, _, _, end, ..] = &mut words[..] {
            *end = "0";
        }
    })
}

/// Changes the words in the summary of a history.
fn change_summary(config: &str, change: impl Fn(&mut Vec<&str>)) -> String {
    let lines = config
        .lines()
        .map(|line| match line.strip_prefix("#history ") {
            Some(history) => {
                let mut words = history.split(' ').collect();
                change(&mut words);
                format!("#history {}", words.join(" "))
            }
            None => line.to_owned(),
        });
    lines.collect::<Vec<_>>().join("\n")
}

/// Plants [`Bug::OverlooksRivals`] in the configuration of a notification.
pub(crate) fn without_servers(config: &str) -> String {
    let comments = config.lines().filter(|line| line.starts_with('#'));
    comments.collect::<Vec<_>>().join("\n")
}

/// Plants [`Bug::ForgetsLimits`] in a frame from a client.
pub fn without_limit(frame: &[u8]) -> Vec<u8> {
    let mut frame = frame.to_vec();
    let is_removal = frame.get(4..8) == Some(&503i32.to_be_bytes());
    if let Some(limit) = frame.last_chunk_mut::<4>().filter(|_| is_removal) {
        *limit = [0xff; 4];
    }
    frame
}

/// Applies a planted bug to the frames that are sent on one connection.
#[derive(Debug, Default)]
pub struct Rewriter {
    /// Wrong answers to send, by request number.
    pub stale: BTreeMap<i32, Vec<u8>>,
    /// Paths of the registers being read, by request number.
    pub reads: BTreeMap<i32, Vec<u8>>,
    /// The first answer to a read of each register, without the header.
    first: BTreeMap<Vec<u8>, Vec<u8>>,
    events: Vec<u8>,
}

impl Rewriter {
    /// Changes the frames in `bytes`.
    pub fn rewrite(&mut self, bug: Bug, bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        let held = std::mem::take(&mut self.events);
        let mut rest = bytes;
        while let Some((prefix, after)) = rest.split_at_checked(4) {
            let len = u32::from_be_bytes([prefix[0], prefix[1], prefix[2], prefix[3]]) as usize;
            let frame = &rest[..4 + len];
            rest = &after[len..];
            let xid = frame
                .get(4..8)
                .map_or(0, |x| i32::from_be_bytes([x[0], x[1], x[2], x[3]]));
            match (bug, xid) {
                (Bug::EventAfterData, -1) => self.events.extend_from_slice(frame),
                (Bug::WatchFiresTwice, -1) => {
                    out.extend_from_slice(frame);
                    out.extend_from_slice(frame);
                }
                // Changes the version in a Stat. Only a reply to exists, setData or setACL has this
                // length.
                (Bug::WrongStat, _) if len == 16 + 68 => {
                    let mut frame = frame.to_vec();
                    frame[4 + 16 + 35] ^= 1;
                    out.extend_from_slice(&frame);
                }
                (Bug::AcksReadOnly, _) if frame.ends_with(&NOT_READ_ONLY) => {
                    out.extend_from_slice(&frame[..len]);
                    out.extend_from_slice(&[0; 4]);
                }
                (Bug::RepeatsReads, _) if self.reads.contains_key(&xid) && len > 16 => {
                    let path = self.reads.remove(&xid).unwrap_or_default();
                    let body = frame[4 + 16..].to_vec();
                    let first = self.first.entry(path).or_insert(body);
                    out.extend_from_slice(&(16 + first.len() as u32).to_be_bytes());
                    out.extend_from_slice(&frame[4..4 + 16]);
                    out.extend_from_slice(first);
                }
                _ => match self.stale.remove(&xid) {
                    Some(stale) => out.extend_from_slice(&stale),
                    None => out.extend_from_slice(frame),
                },
            }
        }
        out.extend_from_slice(&held);
        out
    }

    /// Whether events are held back.
    pub fn holds(&self) -> bool {
        !self.events.is_empty()
    }
}
