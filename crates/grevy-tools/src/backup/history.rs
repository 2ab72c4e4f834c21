//! Tells which moments a place with backups can bring back.
//!
//! Beside the backups, a place has the log between and behind them, in pieces. The name of a piece says
//! what is in it: `100000c35-100000d12-20261223T033000.000Z` has the transactions after 0x100000c35 up
//! to 0x100000d12, and no others were decided until that time. So a listing is enough to know the
//! moments, and no index can be lost or out of date.

use grevy_proto::Zxid;
use jiff::Timestamp;
use std::collections::BTreeSet;

/// The folder of the pieces.
pub const FOLDER: &str = "log";
/// The format of times in names.
pub const TIME: &str = "%Y%m%dT%H%M%S%.3fZ";

/// A piece of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The transaction before the first one in it.
    pub after: Zxid,
    /// The last one in it. The same if the piece only says that nothing happened.
    pub last: Zxid,
    /// No further transaction was decided until then.
    pub until: Timestamp,
}

impl Piece {
    /// Parses a name.
    pub fn parse(name: &str) -> Option<Self> {
        let mut parts = name.splitn(3, '-');
        let mut zxid = || {
            let hex = u64::from_str_radix(parts.next()?, 16).ok()?;
            Some(Zxid(hex.cast_signed()))
        };
        let piece = Self {
            after: zxid()?,
            last: zxid()?,
            until: parts.next()?.parse().ok()?,
        };
        (piece.name() == name && piece.after <= piece.last).then_some(piece)
    }

    /// Returns the name.
    pub fn name(&self) -> String {
        let until = self.until.strftime(TIME);
        format!("{:x}-{:x}-{until}", self.after.0, self.last.0)
    }

    /// Returns the name with the folder.
    pub fn path(&self) -> String {
        format!("{FOLDER}/{}", self.name())
    }
}

/// Pieces without a gap between them, in order of time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain(Vec<Piece>);

impl Chain {
    /// Joins pieces to chains; the newest chain is the last one. A chain ends where the servers no
    /// longer had the log behind it, or where another ensemble took the place of a lost one.
    pub fn all(mut pieces: Vec<Piece>) -> Vec<Self> {
        pieces.sort_by_key(|piece| (piece.until, piece.last, piece.after));
        let mut chains: Vec<Self> = Vec::new();
        for piece in pieces {
            match chains.last_mut() {
                Some(chain) if chain.begin() <= piece.after && piece.after <= chain.end() => {
                    // A piece that adds nothing comes from a second process that follows the log.
                    if piece.last >= chain.end() {
                        chain.0.push(piece);
                    }
                }
                _ => chains.push(Self(vec![piece])),
            }
        }
        chains
    }

    /// The transaction from which on nothing is missing.
    pub fn begin(&self) -> Zxid {
        self.0.first().map_or(Zxid::ZERO, |piece| piece.after)
    }

    /// The last transaction.
    pub fn end(&self) -> Zxid {
        self.0.last().map_or(Zxid::ZERO, |piece| piece.last)
    }

    /// The time until which nothing is missing.
    pub fn until(&self) -> Timestamp {
        self.0.last().map_or(Timestamp::MIN, |piece| piece.until)
    }

    /// Whether the log goes on from this transaction.
    pub fn contains(&self, zxid: Zxid) -> bool {
        (self.begin()..=self.end()).contains(&zxid)
    }

    /// Returns the last piece if it only says that nothing happened, and another one can take its
    /// place. The first piece has to stay: the covered time begins with it.
    pub fn replaceable(&self) -> Option<&Piece> {
        match &self.0[..] {
            [_, .., last] if last.after == last.last => Some(last),
            _ => None,
        }
    }

    /// Splits off the pieces that end before the first backup. `None`: the chain has no backup, so it
    /// leads nowhere.
    fn since_first_backup(&self, backups: &BTreeSet<Zxid>) -> Option<(Zxid, &[Piece])> {
        let first = *backups.range(self.begin()..=self.end()).next()?;
        let start = self.0.iter().position(|piece| piece.last >= first)?;
        Some((first, &self.0[start..]))
    }
}

/// A moment to go back to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Right after this transaction.
    After(Zxid),
    /// Everything that was decided up to then.
    At(Timestamp),
}

/// Moments that can be brought back: all between two.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// The first and the last transaction.
    pub zxids: (Zxid, Zxid),
    /// The first and the last time.
    pub times: (Timestamp, Timestamp),
}

/// The way to a moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Way {
    /// The backup to begin with.
    pub backup: Zxid,
    /// The log to follow from there.
    pub pieces: Vec<Piece>,
    /// The piece with the backup's own last transaction, if the way relies on the log.
    pub witness: Option<Piece>,
}

/// The backups and the log of one history in a place.
#[derive(Debug, Clone)]
pub struct History {
    backups: BTreeSet<Zxid>,
    chains: Vec<Chain>,
}

impl History {
    /// Collects what there is.
    pub fn new(backups: impl IntoIterator<Item = Zxid>, pieces: Vec<Piece>) -> Self {
        Self {
            backups: backups.into_iter().collect(),
            chains: Chain::all(pieces),
        }
    }

    /// The newest chain.
    pub fn chain(&self) -> Option<&Chain> {
        self.chains.last()
    }

    /// Whether there is a backup at this transaction.
    pub fn has_backup(&self, zxid: Zxid) -> bool {
        self.backups.contains(&zxid)
    }

    /// Whether there are neither backups nor pieces.
    pub fn is_empty(&self) -> bool {
        self.backups.is_empty() && self.chains.is_empty()
    }

    /// Whether the log goes on from this transaction.
    pub fn has_log_at(&self, zxid: Zxid) -> bool {
        self.chains.iter().any(|chain| chain.contains(zxid))
    }

    /// Returns a time by which the transaction after `zxid` was decided, if the log has that transaction.
    pub fn left_by(&self, zxid: Zxid) -> Option<Timestamp> {
        let mut pieces = self.chains.iter().flat_map(|chain| &chain.0);
        let next = pieces.find(|piece| (piece.after..piece.last).contains(&zxid))?;
        Some(next.until)
    }

    /// Adds backups.
    pub fn add(&mut self, backups: impl IntoIterator<Item = Zxid>) {
        self.backups.extend(backups);
    }

    /// Returns the spans of which every moment can be brought back, the newest last.
    pub fn spans(&self) -> Vec<Span> {
        let chains = self.chains.iter();
        let span = |chain: &Chain| {
            let (first, pieces) = chain.since_first_backup(&self.backups)?;
            Some(Span {
                zxids: (first, chain.end()),
                times: (pieces.first()?.until, chain.until()),
            })
        };
        chains.filter_map(span).collect()
    }

    /// Returns the way to a moment. `None`: nothing leads there.
    pub fn way_to(&self, moment: Moment) -> Option<Way> {
        if let Moment::After(zxid) = moment
            && self.backups.contains(&zxid)
        {
            return Some(Way {
                backup: zxid,
                pieces: Vec::new(),
                witness: None,
            });
        }
        let chains = self.chains.iter().rev();
        let mut ways = chains.filter_map(|chain| {
            let (first, pieces) = chain.since_first_backup(&self.backups)?;
            // The moment is not before this transaction.
            let reached = match moment {
                Moment::After(zxid) => (first..=chain.end()).contains(&zxid).then_some(zxid)?,
                Moment::At(time) => {
                    let begin = pieces.first()?.until;
                    let before = pieces.iter().take_while(|piece| piece.until <= time);
                    let reached = before.last()?.last;
                    (begin..=chain.until()).contains(&time).then_some(reached)?
                }
            };
            let backup = *self.backups.range(first..=reached).next_back()?;
            let is_needed = |piece: &&Piece| match moment {
                Moment::After(zxid) => piece.last > backup && piece.after < zxid,
                Moment::At(_) => piece.last > backup,
            };
            let has_backup = |piece: &&Piece| piece.after < backup && backup <= piece.last;
            Some(Way {
                backup,
                pieces: pieces.iter().filter(is_needed).cloned().collect(),
                witness: pieces.iter().find(has_backup).cloned(),
            })
        });
        ways.next()
    }

    /// Returns the pieces that lead nowhere, because the backups before them are gone.
    pub fn useless(&self) -> Vec<Piece> {
        let mut useless = Vec::new();
        for chain in &self.chains {
            let kept = chain.since_first_backup(&self.backups);
            let kept = kept.map_or(0, |(_, pieces)| pieces.len());
            useless.extend_from_slice(&chain.0[..chain.0.len() - kept]);
        }
        useless
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("it is in range")
    }

    fn piece(after: i64, last: i64, until: i64) -> Piece {
        Piece {
            after: Zxid(after),
            last: Zxid(last),
            until: time(until),
        }
    }

    fn history(backups: &[i64], pieces: &[(i64, i64, i64)]) -> History {
        let pieces = pieces
            .iter()
            .map(|&(after, last, until)| piece(after, last, until));
        History::new(backups.iter().copied().map(Zxid), pieces.collect())
    }

    #[test]
    fn names_say_what_is_in_a_piece() {
        let piece = Piece {
            after: Zxid(0x1_0000_0c35),
            last: Zxid(0x1_0000_0d12),
            until: Timestamp::from_millisecond(1_766_460_600_250).expect("it is in range"),
        };
        let name = "100000c35-100000d12-20251223T033000.250Z";
        assert_eq!(piece.name(), name);
        assert_eq!(Piece::parse(name), Some(piece));
        for name in [
            "100000c35-100000d12",
            "5-4-20251223T033000.250Z",
            "05-6-20251223T033000.250Z",
            "5-6-yesterday",
            "5-6-20251223T033000.250Z.tmp",
            "notes.txt",
        ] {
            assert_eq!(Piece::parse(name), None, "{name}");
        }
    }

    #[test]
    fn ways_begin_at_the_newest_backup_before_the_moment() {
        // Backups at 10 and 20; a gap behind 25; a backup at 30.
        let pieces = [(10, 14, 100), (14, 20, 110), (20, 25, 120), (30, 35, 200)];
        let history = history(&[5, 10, 20, 30], &pieces);
        for (moment, expected) in [
            (Moment::After(Zxid(5)), Some((5, 0))),
            (Moment::After(Zxid(6)), None),
            (Moment::After(Zxid(10)), Some((10, 0))),
            (Moment::After(Zxid(14)), Some((10, 1))),
            (Moment::After(Zxid(15)), Some((10, 2))),
            (Moment::After(Zxid(20)), Some((20, 0))),
            (Moment::After(Zxid(25)), Some((20, 1))),
            (Moment::After(Zxid(26)), None),
            (Moment::After(Zxid(35)), Some((30, 1))),
            (Moment::After(Zxid(36)), None),
            (Moment::At(time(99)), None),
            (Moment::At(time(100)), Some((10, 3))),
            (Moment::At(time(109)), Some((10, 3))),
            (Moment::At(time(115)), Some((20, 1))),
            (Moment::At(time(121)), None),
            (Moment::At(time(200)), Some((30, 1))),
        ] {
            let way = history.way_to(moment);
            let found = way.map(|way| (way.backup.0, way.pieces.len()));
            assert_eq!(found, expected, "{moment:?}");
        }
        let spans = history.spans();
        assert_eq!(spans.len(), 2);
        assert_eq!(spans[0].zxids, (Zxid(10), Zxid(25)));
        assert_eq!(spans[0].times, (time(100), time(120)));
    }

    #[test]
    fn log_before_the_first_backup_is_useless() {
        let pieces = [(10, 14, 100), (14, 20, 110), (20, 25, 120), (30, 35, 200)];
        for (backups, expected) in [
            (&[10, 20, 30][..], &[][..]),
            (&[20, 30], &[0]),
            (&[22], &[0, 1, 3]),
            (&[30], &[0, 1, 2]),
            (&[], &[0, 1, 2, 3]),
        ] {
            let expected = expected.iter().map(|&at: &usize| pieces[at]);
            let expected: Vec<Piece> = expected.map(|(a, b, c)| piece(a, b, c)).collect();
            assert_eq!(history(backups, &pieces).useless(), expected, "{backups:?}");
        }
    }

    #[test]
    fn two_processes_may_follow_the_same_log() {
        let pieces = [(10, 14, 100), (10, 15, 101), (14, 14, 102), (15, 18, 103)];
        let spans = history(&[10], &pieces).spans();
        assert_eq!(spans.len(), 1);
        assert_eq!(spans[0].zxids, (Zxid(10), Zxid(18)));
    }

    #[test]
    fn only_later_idle_pieces_are_replaceable() {
        for (pieces, expected) in [
            (&[(5, 5, 1)][..], None),
            (&[(5, 5, 1), (5, 5, 2)], Some((5, 5, 2))),
            (&[(5, 5, 1), (5, 6, 2)], None),
        ] {
            let pieces = pieces.iter().map(|&(a, b, c)| piece(a, b, c)).collect();
            let chains = Chain::all(pieces);
            let expected = expected.map(|(a, b, c)| piece(a, b, c));
            assert_eq!(chains[0].replaceable(), expected.as_ref());
        }
    }
}
