//! Four-letter words. A new connection that starts with one of these words is answered with a text
//! and closed. Source: `FourLetterCommands`, `CommandExecutor`.
//!
//! A word cannot be confused with a frame: as a length, it would mean more than 1.6 GB.

/// The answer of a server that does not serve.
pub const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// A word with its argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Word {
    /// The main settings.
    Conf,
    /// All connections in detail.
    Cons,
    /// Resets the counters of all connections.
    Crst,
    /// The size of the data.
    Dirs,
    /// Sessions, ephemeral znodes and connections.
    Dump,
    /// The environment of the server.
    Envi,
    /// The trace mask.
    Gtmk,
    /// Digests of the tree at some zxids.
    Hash,
    /// The configuration file.
    Icfg,
    /// Whether the server takes writes.
    Isro,
    /// The heaviest paths and clients.
    Load,
    /// All metrics.
    Mntr,
    /// Whether the server is healthy.
    Ruok,
    /// The slowest requests.
    Slow,
    /// Resets the server's counters.
    Srst,
    /// A summary of the server.
    Srvr,
    /// A summary of the server, with its connections.
    Stat,
    /// Sets the trace mask.
    Stmk(i64),
    /// Watches by session.
    Wchc,
    /// Watches by path.
    Wchp,
    /// The number of watches.
    Wchs,
    /// The bytes that telnet sends when it closes; they are not answered.
    TelnetClose,
}

/// The words without an argument.
const SIMPLE: [(&[u8; 4], Word); 21] = [
    (b"conf", Word::Conf),
    (b"cons", Word::Cons),
    (b"crst", Word::Crst),
    (b"dirs", Word::Dirs),
    (b"dump", Word::Dump),
    (b"envi", Word::Envi),
    (b"gtmk", Word::Gtmk),
    (b"hash", Word::Hash),
    (b"icfg", Word::Icfg),
    (b"isro", Word::Isro),
    (b"load", Word::Load),
    (b"mntr", Word::Mntr),
    (b"ruok", Word::Ruok),
    (b"slow", Word::Slow),
    (b"srst", Word::Srst),
    (b"srvr", Word::Srvr),
    (b"stat", Word::Stat),
    (b"wchc", Word::Wchc),
    (b"wchp", Word::Wchp),
    (b"wchs", Word::Wchs),
    (b"\xff\xf4\xff\xfd", Word::TelnetClose),
];

/// The work for the answer to a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cost {
    /// Hardly any.
    Short,
    /// A look at each connection.
    Connections,
    /// A look at the data directories, whose disk may hang.
    Files,
    /// A look at all watches, or at all sessions and their znodes.
    Long,
}

/// The meaning of a connection's first bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Parsed {
    /// Undecided; more bytes are needed.
    NotYet,
    /// A word. The bytes after it are ignored.
    Word(Word),
    /// Not a word: the connection uses ZooKeeper's protocol.
    None,
}

impl Word {
    /// Parses the first bytes of a connection. Waits for the mask of `stmk` only if the server
    /// `allows` the word, because a refusal does not need it.
    pub fn parse(bytes: &[u8], allows: impl Fn(&str) -> bool) -> Parsed {
        let Some((first, rest)) = bytes.split_first_chunk::<4>() else {
            return Parsed::NotYet;
        };
        if first == b"stmk" {
            return match rest.first_chunk::<8>() {
                Some(mask) => Parsed::Word(Self::Stmk(i64::from_be_bytes(*mask))),
                None if allows("stmk") => Parsed::NotYet,
                None => Parsed::Word(Self::Stmk(0)),
            };
        }
        let found = SIMPLE.iter().find(|(name, _)| *name == first);
        found.map_or(Parsed::None, |(_, word)| Parsed::Word(*word))
    }

    /// The word as in `4lw.commands.whitelist`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Conf => "conf",
            Self::Cons => "cons",
            Self::Crst => "crst",
            Self::Dirs => "dirs",
            Self::Dump => "dump",
            Self::Envi => "envi",
            Self::Gtmk => "gtmk",
            Self::Hash => "hash",
            Self::Icfg => "icfg",
            Self::Isro => "isro",
            Self::Load => "load",
            Self::Mntr => "mntr",
            Self::Ruok => "ruok",
            Self::Slow => "slow",
            Self::Srst => "srst",
            Self::Srvr => "srvr",
            Self::Stat => "stat",
            Self::Stmk(_) => "stmk",
            Self::Wchc => "wchc",
            Self::Wchp => "wchp",
            Self::Wchs => "wchs",
            Self::TelnetClose => "telnet close",
        }
    }

    /// The work that the answer takes.
    pub(super) fn cost(self) -> Cost {
        match self {
            Self::Cons | Self::Crst | Self::Stat => Cost::Connections,
            Self::Conf | Self::Dirs | Self::Mntr => Cost::Files,
            Self::Dump | Self::Wchc | Self::Wchp | Self::Wchs => Cost::Long,
            _ => Cost::Short,
        }
    }

    /// Whether the word is refused while the server does not serve.
    pub fn needs_service(self) -> bool {
        !matches!(
            self,
            Self::Envi | Self::Gtmk | Self::Load | Self::Slow | Self::Stmk(_)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::FourLetterWords;

    #[test]
    fn words_and_frames_differ_in_their_first_bytes() {
        for (bytes, expected) in [
            (&b""[..], Parsed::NotYet),
            (b"sta", Parsed::NotYet),
            (b"stat", Parsed::Word(Word::Stat)),
            (b"ruok\n", Parsed::Word(Word::Ruok)),
            (b"\xff\xf4\xff\xfd\x06", Parsed::Word(Word::TelnetClose)),
            (b"stmk", Parsed::NotYet),
            (b"stmk\0\0\0\0\0\0\x01", Parsed::NotYet),
            (b"stmk\0\0\0\0\0\0\x01\x32", Parsed::Word(Word::Stmk(306))),
            (b"STAT", Parsed::None),
            (b"\0\0\0\x2d", Parsed::None),
            (b"GET /", Parsed::None),
        ] {
            assert_eq!(Word::parse(bytes, |_| true), expected, "{bytes:?}");
        }
        let refused = Word::parse(b"stmk", |_| false);
        assert_eq!(refused, Parsed::Word(Word::Stmk(0)), "it needs no mask");
    }

    #[test]
    fn every_word_of_the_whitelist_is_parsed() {
        for name in FourLetterWords::ALL {
            let bytes = [name.as_bytes(), &[0; 8]].concat();
            let Parsed::Word(word) = Word::parse(&bytes, |_| true) else {
                panic!("{name} is no word");
            };
            assert_eq!(word.name(), name);
        }
    }
}
