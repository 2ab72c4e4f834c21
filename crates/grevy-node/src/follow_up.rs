//! Passes on the tasks of the ensemble protocol, and does the node's part of them: the queue holds
//! exactly the transactions that are logged and not applied.

use crate::node::{ForLearners, Node, Queued, written};
use crate::output::Output;
use crate::time::Now;
use crate::writes::configuration;
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use grevy_proto::txn::{self, TxnEntry, TxnHeader};
use grevy_proto::{Decode, ErrorCode, OpCode, Zxid, restore};
use grevy_tree::Tree;
use grevy_zab::{LogEntry, Output as PeerOutput, Written};

impl Node {
    pub(crate) fn note(&mut self, text: String) {
        self.pass_on(PeerOutput::Note(text));
    }

    pub(crate) fn pass_on(&mut self, output: PeerOutput) {
        self.outputs.push_back(Output::Peer(output));
    }

    /// Takes the tasks of the ensemble protocol, after each call of it.
    pub(crate) fn follow_up(&mut self, now: Now) {
        while let Some(output) = self.peer.poll() {
            match &output {
                PeerOutput::Append { zxid, entry } => {
                    if let Err(why) = self.take_up(now, *zxid, entry) {
                        self.peer.refuse(now.time, *zxid, &why);
                        continue;
                    }
                }
                PeerOutput::Truncate { to } => {
                    self.truncate(*to);
                    continue;
                }
                PeerOutput::Reload => {
                    self.reload(now);
                    continue;
                }
                PeerOutput::InstallSnapshot { zxid, kept } => {
                    self.forget_upgrades_within(*zxid);
                    self.start_over(now, *zxid, kept);
                }
                PeerOutput::TakeSnapshot => {
                    self.snapshot_for_learners = ForLearners::Wanted;
                    continue;
                }
                PeerOutput::Hangup { link, .. } => {
                    self.java_requests.forget(*link);
                    self.learner_dropped(now, *link);
                }
                PeerOutput::Became(part) => self.became(now, part),
                PeerOutput::Configured { .. } => {
                    self.output_configuration();
                    continue;
                }
                _ => {}
            }
            self.pass_on(output);
        }
        self.try_stop(now);
    }

    fn truncate(&mut self, to: Zxid) {
        self.take_back(to);
        let rebuild = self.applied > to;
        if rebuild {
            self.drop_clients();
        }
        self.outputs.push_back(Output::Truncate { to, rebuild });
    }

    /// Orders a tree with all logged transactions. A truncation at the log's end removes nothing.
    fn reload(&mut self, now: Now) {
        let to = self.peer.last();
        self.start_over(now, to, &[]);
        self.applied = to;
        self.outputs
            .push_back(Output::Truncate { to, rebuild: true });
    }

    /// Replaces the queue, because a state at `zxid` takes the place of the tree.
    fn start_over(&mut self, now: Now, zxid: Zxid, kept: &[LogEntry]) {
        self.forget_closed_upgrades();
        self.queue.clear();
        self.queued = zxid;
        self.revalidations.forget_homes();
        self.drop_clients();
        // These entries were decodable when they were first accepted.
        for LogEntry { zxid, bytes } in kept {
            let _ = self.take_up(now, *zxid, bytes);
        }
    }

    /// Accepts a transaction of the leader that is about to be logged. This server's own are known.
    ///
    /// # Errors
    /// The reason why the transaction cannot be accepted.
    fn take_up(
        &mut self,
        now: Now,
        zxid: Zxid,
        entry: &Arc<[u8]>,
    ) -> Result<(), Cow<'static, str>> {
        if zxid <= self.queued {
            return Ok(());
        }
        let limit = restore::longest(entry, self.config.max_entry);
        if entry.len() > limit {
            let len = entry.len();
            return Err(format!(
                "it has {len} bytes, but jute.maxbuffer plus jute.maxbuffer.extrasize allow \
                 only {limit}; set both as on the leader"
            )
            .into());
        }
        let strange = "its format is unknown to this version";
        let header = txn::check(entry).map_err(|_| strange)?;
        if header.zxid != zxid {
            return Err(strange.into());
        }
        // With an older configuration, this server would count other voters than the rest does.
        let configuration = match header.op == OpCode::Reconfig.wire() {
            true => {
                let TxnEntry { txn, .. } = TxnEntry::from_bytes(entry).map_err(|_| strange)?;
                configuration(&txn).map_err(|error| error.to_string())?
            }
            false => None,
        };
        self.bytes_until_snapshot = self.bytes_until_snapshot.saturating_sub(entry.len() as u64);
        if let Some(membership) = configuration {
            self.peer
                .configuration_proposed(now.time, Arc::new(membership));
            // The files are written before the log, and so before the acknowledgement.
            if self.peer.members().last_seen().version == zxid.0 {
                self.output_configuration();
            }
        }
        self.note_written(&header);
        self.queued = zxid;
        self.queue.push_back(Queued::Txn {
            header,
            entry: entry.clone(),
            origin: None,
        });
        Ok(())
    }

    /// Marks the history as not blank any more, if the transaction is a client's write.
    pub(crate) fn note_written(&mut self, header: &TxnHeader) {
        if is_write(header) {
            self.peer.set_written(Written::Data);
        }
    }

    /// Judges the history anew, by a new tree and the transactions that wait behind it.
    pub(crate) fn note_written_since(&mut self, tree: &Tree) {
        let mut queue = self.queue.iter();
        let has_write =
            queue.any(|it| matches!(it, Queued::Txn { header, .. } if is_write(header)));
        self.peer.set_written(match has_write {
            true => Written::Data,
            false => written(tree),
        });
    }

    /// Reports the present configurations, unless they were reported already.
    pub(crate) fn output_configuration(&mut self) {
        let members = self.peer.members();
        if self.configured.as_ref() == Some(members) {
            return;
        }
        let members = members.clone();
        self.pass_on(PeerOutput::Configured {
            committed: members.committed().clone(),
            proposed: members.proposed().cloned(),
        });
        self.configured = Some(members);
    }

    /// Drops the transactions above `to`: they have not taken effect and never will.
    fn take_back(&mut self, to: Zxid) {
        self.queued = self.queued.min(to);
        let queue = core::mem::take(&mut self.queue);
        let mut is_behind = false;
        self.queue = queue
            .into_iter()
            .filter_map(|queued| match queued {
                Queued::Txn { header, origin, .. } if header.zxid > to => {
                    is_behind = true;
                    // Its client is told when its turn comes.
                    let (client, _) = origin?;
                    let session = header.session;
                    Some(Queued::Lost { session, client })
                }
                // The refusal may rest on a transaction that is taken back.
                Queued::Refused {
                    client,
                    code: ErrorCode::NoAuth | ErrorCode::SessionExpired,
                } if is_behind => Some(Queued::Refused {
                    client,
                    code: ErrorCode::ConnectionLoss,
                }),
                other => Some(other),
            })
            .collect();
    }
}

fn is_write(header: &TxnHeader) -> bool {
    let no_writes = [OpCode::CreateSession, OpCode::CloseSession, OpCode::Error];
    !no_writes.map(OpCode::wire).contains(&header.op)
}
