//! The value of histories, which decides whose votes count. An empty server may vote once it cannot
//! have lost anything that matters. A history in which nobody has written makes way for one with
//! data.

use super::Election;
use super::candidate::VoterStatus;
use super::vote::{Record, Vote};
use crate::past::{Holds, Past, Voters, differ};
use crate::time::Time;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use grevy_proto::election::{Notification, PeerState};
use grevy_proto::{ServerId, Zxid};

impl Election {
    /// Sets the summaries of this server's history and of those of others.
    pub(crate) fn know(&mut self, own: Past, others: impl IntoIterator<Item = (ServerId, Past)>) {
        self.past = Some(own);
        self.pasts.extend(others);
        if !self.over {
            // Nobody must hear the vote that it began with, unless that stands.
            self.outputs.clear();
            let has_history = |voter| self.pasts.get(&voter).is_some_and(Past::has_begun);
            if self.candidate.voter_status == VoterStatus::Empty
                && self.other_voters().into_iter().any(has_history)
            {
                self.candidate.voter_status = VoterStatus::Abstaining;
            }
            self.reconsider();
            if self.outputs.is_empty() {
                self.send_all();
            }
        }
    }

    /// Whether this server supports its candidate although it is empty itself: the candidate has
    /// everything that this server may have lost.
    pub fn trusts(&self) -> bool {
        self.trusts
    }

    /// Counts `servers` as if they had come back without data, for as long as this election lasts and
    /// they are not heard.
    pub fn go_on_without(&mut self, now: Time, servers: BTreeSet<ServerId>) {
        self.lost = servers;
        self.reconsider();
        self.decide(now);
    }

    fn is_lost(&self, server: ServerId) -> bool {
        let peer = self.peers.get(&server);
        let is_here = peer.is_some_and(|peer| peer.connected == Some(true));
        self.lost.contains(&server) && !is_here && !self.pasts.contains_key(&server)
    }

    /// Whether the history of `server` makes way: another server has data of another history, or, if this
    /// one is blank, more in the same epoch.
    pub fn is_outdone(&self, server: ServerId) -> bool {
        let makes_way = |past: &&Past| past.is_blank() || past.holds == Holds::Traces;
        let Some(blank) = self.past_of(server).filter(makes_way) else {
            return false;
        };
        // A server that may lack something can lead once all are there.
        let all_are_there = || {
            let mut others = self.other_voters().into_iter();
            others.all(|voter| self.pasts.contains_key(&voter))
        };
        let own = self.past.as_ref().map(|past| (&self.candidate.id, past));
        let voters = self.pasts.iter().filter(|(other, _)| {
            let quorum = &self.memberships.committed().quorum;
            self.memberships.is_voter(**other) && quorum.weight(**other) > 0
        });
        voters.chain(own).any(|(other, past)| {
            let outdoes = || past.outdoes(server, blank) && !self.has_newer(blank, past);
            let outgrows = || past.outgrows(blank) && (past.is_written() || all_are_there());
            // Within one history, a quorum has all that was acknowledged. The other server may be frozen, so the votes decide in the end.
            let is_awaited = !past.shares_number(blank) || self.patience.is_some();
            is_awaited && !self.cannot_reach(*other) && (outdoes() || outgrows())
        })
    }

    /// Whether this server claims to have nothing when it joins the leader of `vote`, so that it gets a snapshot.
    /// Within one history, only an heir needs that. Another leader's snapshot may lack acknowledged sessions.
    pub(crate) fn makes_way_for(&self, vote: &Vote) -> bool {
        let both = self.past.as_ref().zip(self.pasts.get(&vote.leader));
        let is_same = both.is_some_and(|(own, past)| own.shares_number(past));
        let is_ordinary = (is_same || self.is_shorter(vote)) && !self.is_heir(vote.leader);
        self.is_outdone(self.candidate.id) && !is_ordinary
    }

    /// Whether this server makes way, but not for the candidate of `vote`, whose history is shorter than the one here.
    /// The claim to have nothing would hide acknowledged sessions from that candidate.
    pub(super) fn is_no_heir(&self, vote: &Vote) -> bool {
        let me = self.candidate.id;
        vote.leader != me
            && self.is_shorter(vote)
            && !self.is_heir(vote.leader)
            && self.is_outdone(me)
    }

    /// Whether `server` has data for which this server's history makes way.
    fn is_heir(&self, server: ServerId) -> bool {
        let both = self.past.as_ref().zip(self.pasts.get(&server));
        both.is_some_and(|(own, past)| past.outdoes(self.candidate.id, own) || past.outgrows(own))
    }

    fn is_shorter(&self, vote: &Vote) -> bool {
        (vote.epoch, vote.zxid) < (self.candidate.epoch, self.candidate.zxid)
    }

    /// Ends the wait for silent voters.
    pub(super) fn end_patience(&mut self) {
        let rejected = self.rejected();
        self.patience = None;
        if self.is_in_doubt() || self.rejected() != rejected {
            self.reconsider();
        }
    }

    /// Whether both this server and `server` have data, of different histories. If this one was away when
    /// clients wrote, others' data counts for its own history.
    pub(super) fn is_excluded(&self, server: ServerId) -> bool {
        let both = self.past.as_ref().zip(self.past_of(server));
        both.is_some_and(|(own, past)| {
            let is_strange = || past.is_written() && self.has_newer(own, past);
            own.excludes(self.candidate.id, past, server)
                || is_strange()
                || self.is_disputed(own, server, past)
        })
    }

    /// Whether a voter has data of the history of `past`, and `strange` is another history.
    fn has_newer(&self, past: &Past, strange: &Past) -> bool {
        let number = past.origin.number;
        let is_same = |other: &Past| other.holds == Holds::Data && other.origin.number == number;
        let mut voters = self.pasts.iter();
        differ(number, strange.origin.number)
            && voters.any(|(id, other)| self.memberships.is_voter(*id) && is_same(other))
    }

    pub(super) fn past_of(&self, server: ServerId) -> Option<&Past> {
        match server == self.candidate.id {
            true => self.past.as_ref(),
            false => self.pasts.get(&server),
        }
    }

    /// Handles the summary that `from` sends with a notification.
    pub(super) fn hear_past(&mut self, from: ServerId, said: &Notification) {
        let before = self.pasts.remove(&from);
        let run = before.as_ref().map_or(0, |past| past.run);
        let rejected = self.rejected();
        let Some(past) = Past::heard(from, said, before) else {
            return;
        };
        // Tells a process that was not heard before that it is heard now.
        let is_new = past.run != run;
        self.pasts.insert(from, past);
        if is_new && said.state == PeerState::Looking {
            self.send(from);
        }
        if self.is_in_doubt() || self.rejected() != rejected {
            self.reconsider();
        }
    }

    /// Forgets that a candidate was empty before this election, if a voter with data says otherwise. The candidate may have frozen
    /// after telling only some, and the voters would never agree.
    pub(super) fn forget_outdated_past(&mut self, from: ServerId, said: &Notification) {
        let holds = |server| self.pasts.get(&server).map(|past| past.holds);
        let peer = self.peers.get(&said.leader);
        if said.zxid > Zxid::ZERO
            && [from, said.leader].map(holds) == [Holds::Data, Holds::Nothing].map(Some)
            && !peer.is_some_and(|peer| peer.looks || peer.has_leader)
        {
            self.pasts.remove(&said.leader);
        }
    }

    /// Returns the servers for which this server does not vote, whatever votes it hears.
    pub(super) fn rejected(&self) -> BTreeSet<ServerId> {
        let voters = self.memberships.voters().into_iter();
        let is_rejected = |voter: &ServerId| self.is_outdone(*voter) || self.is_excluded(*voter);
        voters.filter(is_rejected).collect()
    }

    /// Whether this server may have lost something, and others have a history.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.candidate.voter_status == VoterStatus::Abstaining
    }

    /// Whether `server` has a history of which something may be missing.
    pub(super) fn has_remains(&self, server: ServerId) -> bool {
        let remains = |past: &Past| past.holds == Holds::Remains && past.end > Some(Zxid::ZERO);
        self.pasts.get(&server).is_some_and(remains)
    }

    /// Whether a server says that it has the leader for whom this one votes by trust, in this round.
    /// That takes no trust away.
    pub(super) fn confirms(&self, said: &Notification) -> bool {
        self.trusts
            && said.state != PeerState::Looking
            && said.round == self.round()
            && said.leader == self.proposal.leader
    }

    /// The summary of a voter's history, if that voter looks for a leader as this server does. Older
    /// summaries do not count: a server sends its last one again on a new connection.
    fn told(&self, voter: ServerId) -> Option<&Past> {
        let own = self.past.as_ref()?;
        if voter == self.candidate.id {
            return Some(own);
        }
        let looks = self.peers.get(&voter).is_some_and(|peer| peer.looks);
        let past = self.pasts.get(&voter)?;
        (looks && own.run > 0 && past.to == own.run).then_some(past)
    }

    /// Whether the last message of `from` may have been for an earlier process, while this server has no
    /// data. Such a message tells how an ensemble began. This server would take itself for one of its
    /// first voters, although it may have lost what it acknowledged since.
    pub(super) fn may_be_old(&self, from: ServerId) -> bool {
        let run = self.past.as_ref().map_or(0, |past| past.run);
        let is_empty = self.candidate.voter_status == VoterStatus::Empty;
        let told = self.pasts.get(&from);
        is_empty && run > 0 && told.is_some_and(|past| past.run > 0 && past.to != run)
    }

    /// Has a server abstain whose history may lack something, and whose weight makes it a quorum. It would
    /// otherwise elect itself before it has heard of the others' histories.
    pub(super) fn abstain_if_unchecked(&mut self) {
        let (me, quorum) = (self.candidate.id, &self.memberships.committed().quorum);
        if self.candidate.voter_status == VoterStatus::Empty
            && self.candidate.zxid > Zxid::ZERO
            && quorum.voters().len() > 1
            && quorum.is_quorum(|voter| voter == me)
        {
            self.candidate.voter_status = VoterStatus::Abstaining;
        }
    }

    /// The voter without weight that may be the last one with some acknowledged writes. Nobody may elect it.
    pub(crate) fn weightless_holder(&self) -> Option<ServerId> {
        let longest = self.longest_of_all().filter(|_| self.is_in_doubt())?;
        let quorum = &self.memberships.committed().quorum;
        let is_weightless = quorum.contains(longest.leader) && quorum.weight(longest.leader) == 0;
        (is_weightless && !self.trusts).then_some(longest.leader)
    }

    /// Whether `server` has no weight, and each quorum has a voter that has lost nothing of its history.
    fn may_pass_over(&self, server: ServerId, history: &Past) -> bool {
        let is_whole = |past: &Past| {
            (past.holds == Holds::Sessions || past.is_written())
                && !differ(past.origin.number, history.origin.number)
        };
        let quorum = &self.memberships.committed().quorum;
        // Proposed voters may have acknowledged writes by other weights.
        self.memberships.proposed().is_none()
            && quorum.weight(server) == 0
            && !quorum.is_quorum(|voter| !self.told(voter).is_some_and(is_whole))
    }

    fn best_of_all(&self) -> Option<Vote> {
        self.longest_of_all().filter(|best| self.electable(best))
    }

    /// The vote for the longest history of all, once every voter has told of its own. Nobody can have
    /// more then, even if each of them may have lost something.
    fn longest_of_all(&self) -> Option<Vote> {
        let mut voters = self.memberships.voters();
        voters.retain(|voter| !self.is_lost(*voter));
        let tells = |voter| Some((voter, self.told(voter).filter(|past| past.end.is_some())?));
        let told = voters.into_iter().map(tells).collect::<Option<_>>()?;
        let quorum = &self.memberships.committed().quorum;
        // A server with a weight comes first among equal histories, because no other one may lead.
        let has_weight = |it: &Vote| quorum.weight(it.leader) > 0;
        let mut votes = Vec::new();
        for (leader, past) in self.choose_history(told) {
            let vote = Vote {
                leader,
                zxid: past.end?,
                round: self.round(),
                epoch: past.epoch,
            };
            if !self.is_outdone(leader) && !self.may_pass_over(leader, past) {
                votes.push((vote, past.origin.number));
            }
        }
        let (longest, number) = *votes
            .iter()
            .max_by_key(|(it, _)| (it.epoch, it.zxid, has_weight(it), it.leader))?;
        // A history that may lack something tells an earlier epoch than a whole one with the same transactions.
        votes.retain(|(vote, its)| vote.zxid == longest.zxid && !differ(*its, number));
        let equals = votes.into_iter().map(|(vote, _)| vote);
        let best = equals.max_by_key(|it| (has_weight(it), it.epoch, it.leader));
        best.filter(|best| best.zxid > Zxid::ZERO)
    }

    /// Whether votes matter to this server.
    pub(super) fn listens(&self) -> bool {
        self.candidate.voter_status.votes() || self.is_in_doubt()
    }

    /// Whether this server has nothing yet, but knows of a history that it was about to take over.
    /// Then it does not elect another empty server, either.
    pub(super) fn awaits_history(&self) -> bool {
        let past = self.past.as_ref();
        past.is_some_and(|past| past.holds == Holds::Nothing && past.origin.voters.is_some())
            && self.memberships.voters().len() > 1
    }

    /// Chooses again whom to vote for, by the votes of this round.
    pub(super) fn reconsider(&mut self) {
        let best = self.best_vote();
        let own = self.own_vote();
        let trusted = match self.is_in_doubt() {
            true => self
                .best_of_all()
                .or(best.filter(|best| self.has_all(best.leader))),
            false => None,
        };
        let next = match self.is_in_doubt() {
            true => trusted.unwrap_or(own),
            false => best.filter(|best| best.beats(&own)).unwrap_or(own),
        };
        let trusts = trusted.is_some();
        if next != self.proposal || trusts != self.trusts {
            self.trusts = trusts;
            self.propose(next);
        }
    }

    /// Returns the best vote of others in this round that this server can support. A follower's word
    /// is not enough: whoever joins a leader must have heard that leader.
    fn best_vote(&self) -> Option<Vote> {
        let records = self.votes.values();
        let may_count = |record: &&Record| {
            record.state == PeerState::Looking || self.leads(&self.votes, record)
        };
        let votes = records.filter(may_count).map(|record| record.vote);
        let votes = votes.filter(|vote| vote.round == self.round() && self.electable(vote));
        let votes = votes.filter(|vote| !self.misses_another(vote.leader));
        votes.reduce(|best, vote| if vote.beats(&best) { vote } else { best })
    }

    /// Whether `leader`, the best of those that were heard in this round, has everything that this
    /// server may have lost, which is empty.
    fn has_all(&self, leader: ServerId) -> bool {
        self.candidate.zxid <= Zxid::ZERO
            && !self.has_remains(leader)
            && !self.may_hear_of_another(leader)
            && match self.missing(leader) {
                Some(missing) => missing.is_empty(),
                // A Java server tells nothing of its history.
                None => self.are_empty_except(leader),
            }
    }

    /// Whether `leader` is not known to be gone, and all other voters have told that they have no data.
    fn are_empty_except(&self, leader: ServerId) -> bool {
        let is_empty = |voter| {
            self.told(voter)
                .is_some_and(|it| it.holds == Holds::Nothing)
        };
        let is_gone = self
            .peers
            .get(&leader)
            .is_some_and(|it| it.connected == Some(false));
        let mut others = self.other_voters().into_iter();
        !is_gone && others.all(|voter| voter == leader || is_empty(voter))
    }

    /// Returns the voters that this empty server has to hear before it can support `leader`; `None`
    /// if `leader` itself was not heard.
    fn missing(&self, leader: ServerId) -> Option<BTreeSet<ServerId>> {
        let known = self.pasts.get(&leader)?;
        let in_force = self.memberships.voters();
        let all = || Voters::of(&self.memberships);
        let voters = known.origin.voters.clone().unwrap_or_else(all);
        let run = self.past.as_ref().map_or(0, |past| past.run);
        // Old messages do not count: a server sends its last one again on a new connection.
        let fresh = |server: ServerId| {
            let past = self.pasts.get(&server);
            past.filter(|past| run > 0 && past.to == run)
        };
        let votes = |server: ServerId| {
            let peer = self.peers.get(&server);
            self.votes.contains_key(&server) && peer.is_some_and(|peer| !peer.casts_no_vote)
        };
        let is_another = |past: &Past| differ(past.origin.number, known.origin.number);
        // A server with more is waited for until it can be reached. One that observes by its own files only repeats others' votes.
        let has_more = |server: ServerId, past: &Past| {
            let length = |past: &Past| (past.epoch, past.end);
            let has_weight = self.memberships.committed().quorum.weight(server) > 0;
            // A blank server that makes way for a third one votes as if it had nothing.
            let has_sessions = past.holds == Holds::Sessions
                && past.shares_number(known)
                && !known.outdoes(server, past);
            let has_content = past.holds == Holds::Data || has_sessions;
            let matters = self.cannot_reach(server) || has_weight && has_content;
            matters && known.end.is_some() && length(past) > length(known)
        };
        let brings = |server: ServerId| {
            let has_it = |past: &Past| {
                let holds = past.holds == Holds::Sessions || past.is_written();
                holds && !is_another(past) && !has_more(server, past)
            };
            server == leader || (votes(server) && fresh(server).is_some_and(has_it))
        };
        let is_empty = |server: ServerId| {
            let has_nothing = |past: &Past| past.holds == Holds::Nothing || is_another(past);
            server == self.candidate.id
                || self.is_lost(server)
                || fresh(server).is_some_and(has_nothing)
        };
        let tell = |server| {
            let past = self.pasts.get(&server).filter(|_| brings(server));
            past?.origin.voters.as_ref()
        };
        // The ensemble may have gone on while `leader` ran alone.
        let has_left = known.origin.departure().is_some();
        let wider = (has_left || voters.may_have_grown(&in_force, tell)).then(all);
        let voters = match self.config.reconfig {
            true => voters,
            false => voters.amid_change(&in_force),
        };
        let both = wider.iter().chain([&voters]);
        let incomplete = both.filter(|it| !it.are_complete(&in_force, brings, is_empty));
        let asked = incomplete.flat_map(|it| it.servers().intersection(&in_force).copied());
        Some(asked.filter(|it| !brings(*it) && !is_empty(*it)).collect())
    }

    /// Voters that this server has to hear before it can vote, as it may have lost something.
    pub fn waits_for(&self) -> BTreeSet<ServerId> {
        if !self.is_in_doubt() || self.trusts {
            return BTreeSet::new();
        }
        if self.candidate.zxid > Zxid::ZERO {
            let mut voters = self.other_voters();
            voters.retain(|voter| self.told(*voter).is_none() && !self.is_lost(*voter));
            return voters;
        }
        let best = self.best_vote().map(|it| it.leader);
        let missing = best
            .or_else(|| self.best_withdrawn())
            .and_then(|it| self.missing(it));
        missing.unwrap_or_default()
    }
}
