//! Keeps the configuration files of a member up to date, so that it finds its ensemble after a
//! restart. Source: `QuorumPeer.setLastSeenQuorumVerifier`, `setQuorumVerifier`,
//! `QuorumPeerConfig.backupOldConfig`.
//!
//! | file | content |
//! | --- | --- |
//! | `zoo.cfg` | the settings and, from the first change on, the name of the next file |
//! | `zoo.cfg.dynamic.<version>` | the configuration in force |
//! | `zoo.cfg.dynamic.next` | a proposed configuration |
//! | `zoo.cfg.bak` | `zoo.cfg` as it was when it had all settings |

use crate::config::rewrite::{Moved, dynamic_text, static_text};
use crate::config::{MemberSettings, properties};
use grevy_proto::ServerId;
use grevy_proto::membership::{EnsembleMembers, Role};
use grevy_storage::disk::{Disk, RealDisk, pass_on};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// Time between two attempts to write a change. Each may keep the log waiting for some syncs, and `zoo.cfg` may be read-only for good.
const RETRY: Duration = Duration::from_secs(60);

/// The configuration files of a member.
#[derive(Debug)]
pub struct ConfigFiles {
    /// The main file.
    main: PathBuf,
    me: ServerId,
    /// Whether this member's own line makes it listen at every address.
    listens_everywhere: bool,
    /// The latest version in force that was written, or read at the start.
    committed: i64,
    /// The proposed version in the file; 0 if there is none.
    proposed: i64,
    /// Whether only the operator's lines name this observer so far. It could not start from the ensemble's lines.
    awaits_line: bool,
    unwritten: Option<Unwritten>,
}

/// A change that could not be written.
#[derive(Debug)]
struct Unwritten {
    committed: EnsembleMembers,
    proposed: Option<EnsembleMembers>,
    tried: Instant,
    /// The content of the main file at the time of the failure.
    settings: Option<Vec<u8>>,
}

impl ConfigFiles {
    /// Makes the value for a member. `None` if it has no configuration file.
    pub fn new(member: &MemberSettings) -> Option<Self> {
        Some(Self {
            main: member.file.clone()?,
            me: member.my_id,
            listens_everywhere: member.listens_everywhere(),
            committed: member.membership.version,
            proposed: member.last_seen.as_ref().map_or(0, |seen| seen.version),
            awaits_line: member.membership.version == 0 && member.role == Role::Observer,
            unwritten: None,
        })
    }

    /// Copies a main file that has the members, before it is changed.
    pub fn back_up(&self, member: &MemberSettings) {
        if member.dynamic_file.is_none() {
            self.warn(self.copy_main());
        }
    }

    /// Writes the changes. After an error, the server goes on, as in ZooKeeper, and tries again later.
    pub fn configured(&mut self, committed: &EnsembleMembers, proposed: Option<&EnsembleMembers>) {
        let mut both = proposed.into_iter().chain([committed]);
        self.awaits_line &= !both.any(|it| it.members.contains_key(&self.me));
        if self.awaits_line {
            return;
        }
        let done = self.update(committed, proposed);
        self.unwritten = done.is_err().then(|| Unwritten {
            committed: committed.clone(),
            proposed: proposed.cloned(),
            tried: Instant::now(),
            settings: fs::read(&self.main).ok(),
        });
        self.warn(done);
    }

    /// Repeats a failed change, unless the last attempt was recent.
    pub(super) fn retry_if_due(&mut self) {
        if self
            .unwritten
            .as_ref()
            .is_some_and(|it| it.tried.elapsed() >= RETRY)
        {
            self.retry();
        }
    }

    /// Repeats a failed change, unless the main file was edited since. An operator may have written other server lines.
    pub(super) fn retry(&mut self) {
        let Some(mut change) = self.unwritten.take() else {
            return;
        };
        let both = fs::read(&self.main).ok().zip(change.settings.as_ref());
        if both.is_some_and(|(now, before)| now != *before) {
            return warn!(
                "{} was edited, so this server no longer tries to update it; check that it names the right members",
                self.main.display()
            );
        }
        if self
            .update(&change.committed, change.proposed.as_ref())
            .is_ok()
        {
            return info!(
                "the configuration files beside {} are up to date again",
                self.main.display()
            );
        }
        change.tried = Instant::now();
        self.unwritten = Some(change);
    }

    /// Does all steps that are left, even if one fails.
    fn update(
        &mut self,
        committed: &EnsembleMembers,
        proposed: Option<&EnsembleMembers>,
    ) -> io::Result<()> {
        let mut done = Ok(());
        if let Some(proposed) = proposed.filter(|it| it.version != self.proposed) {
            let written = write(&self.next(), dynamic_text(proposed, true).as_bytes());
            done = written.map(|()| self.proposed = proposed.version);
        }
        if committed.version > self.committed {
            done = done.and(
                self.commit(committed)
                    .map(|()| self.committed = committed.version),
            );
        }
        if proposed.is_none() {
            self.proposed = 0;
            match fs::remove_file(self.next()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => done = done.and(removed),
            }
        }
        done
    }

    fn copy_main(&self) -> io::Result<()> {
        let text = fs::read(&self.main)?;
        self.write_settings(&self.sibling(".bak"), &text)
    }

    fn commit(&self, committed: &EnsembleMembers) -> io::Result<()> {
        let dynamic = self.sibling(&format!(".dynamic.{:x}", committed.version));
        write(&dynamic, dynamic_text(committed, false).as_bytes())?;
        let dynamic = fs::canonicalize(dynamic)?;
        let me = committed.members.get(&self.me);
        let moved = Moved {
            client: me.is_some_and(|me| me.client.is_some()),
            every_address: self.listens_everywhere,
        };
        let text = fs::read(&self.main)?;
        let text = static_text(
            &properties::decode(&text),
            &dynamic.display().to_string(),
            moved,
        );
        self.write_settings(&self.main, text.as_bytes())
    }

    /// Writes a file with the content of the main one, which may have passwords. So nobody gets to read
    /// more than before.
    fn write_settings(&self, path: &Path, text: &[u8]) -> io::Result<()> {
        let main = fs::metadata(&self.main)?;
        replace(path, text, 0o600, &|file| {
            // Some file systems have no permissions.
            let _ = pass_on(&main, file);
        })
    }

    fn next(&self) -> PathBuf {
        self.sibling(".dynamic.next")
    }

    fn sibling(&self, suffix: &str) -> PathBuf {
        let mut name = self.main.clone().into_os_string();
        name.push(suffix);
        name.into()
    }

    fn warn(&self, done: io::Result<()>) {
        if let Err(error) = done {
            warn!(
                "cannot update the configuration files beside {}: {error}; after a restart, this \
                 server may not find its ensemble. Make them writable; the server tries again each minute",
                self.main.display()
            );
        }
    }
}

/// Writes a file that everybody may read.
fn write(path: &Path, text: &[u8]) -> io::Result<()> {
    replace(path, text, 0o666, &|_| {})
}

/// Writes a file so that it has either the old or the new content after a crash. `prepare` gets the
/// file while that is empty.
fn replace(path: &Path, text: &[u8], mode: u32, prepare: &dyn Fn(&File)) -> io::Result<()> {
    let mut temporary = path.to_owned().into_os_string();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);
    // A crash may have left one with other permissions.
    let _ = fs::remove_file(&temporary);
    let mut options = File::options();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)?;
    prepare(&file);
    file.write_all(text)?;
    file.sync_all()?;
    drop(file);
    fs::rename(&temporary, path)?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let dir = dir.unwrap_or(Path::new("."));
    RealDisk.sync_dir(dir).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn membership(version: i64, servers: i64) -> EnsembleMembers {
        let line = |id| format!("server.{id}=h{id}:1:2;218{id}\n");
        let text: String = (1..=servers).map(line).collect();
        let membership = EnsembleMembers::parse(&text).unwrap();
        membership.with_version(version)
    }

    fn files_at(main: &Path) -> ConfigFiles {
        ConfigFiles {
            main: main.to_owned(),
            me: ServerId(1),
            listens_everywhere: false,
            committed: 0,
            proposed: 0,
            awaits_line: false,
            unwritten: None,
        }
    }

    /// Makes a directory with an empty `zoo.cfg`, and returns both.
    fn prepare(name: &str) -> (PathBuf, PathBuf) {
        let dir = std::env::temp_dir().join(format!("grevy-config-{name}-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let main = dir.join("zoo.cfg");
        fs::write(&main, "").unwrap();
        (dir, main)
    }

    #[test]
    fn a_failed_change_is_written_after_the_repair() {
        let (dir, main) = prepare("retry");
        let mut files = files_at(&main);
        fs::create_dir(dir.join("zoo.cfg.tmp")).unwrap();
        files.configured(&membership(7, 2), None);
        files.retry();
        assert_eq!(fs::read_to_string(&main).unwrap(), "");
        fs::remove_dir(dir.join("zoo.cfg.tmp")).unwrap();
        files.retry();
        assert!(fs::read_to_string(&main).unwrap().ends_with("dynamic.7\n"));
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn a_failed_change_replaces_no_later_edit() {
        let (dir, main) = prepare("edit");
        let mut files = files_at(&main);
        fs::create_dir(dir.join("zoo.cfg.tmp")).unwrap();
        files.configured(&membership(7, 2), None);
        fs::remove_dir(dir.join("zoo.cfg.tmp")).unwrap();
        fs::write(&main, "server.1=a:1:2").unwrap();
        files.retry();
        assert_eq!(fs::read_to_string(&main).unwrap(), "server.1=a:1:2");
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn a_new_observer_keeps_its_lines_until_it_is_proposed() {
        let (dir, main) = prepare("joiner");
        let mut files = files_at(&main);
        (files.me, files.awaits_line) = (ServerId(3), true);
        files.configured(&membership(7, 2), None);
        assert_eq!(fs::read_to_string(&main).unwrap(), "");
        files.configured(&membership(7, 2), Some(&membership(8, 3)));
        assert!(fs::read_to_string(&main).unwrap().ends_with("dynamic.7\n"));
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn settings_stay_as_secret_as_they_were() {
        let (dir, main) = prepare("secret");
        fs::write(&main, "ssl.keyStore.password=x\nserver.1=h1:1:2;2181\n").unwrap();
        let mut files = files_at(&main);
        for (version, mode) in [(1, 0o600), (2, 0o640), (3, 0o644)] {
            fs::set_permissions(&main, fs::Permissions::from_mode(mode)).unwrap();
            files.copy_main().unwrap();
            files.configured(&membership(version, 2), None);
            for name in ["zoo.cfg", "zoo.cfg.bak"] {
                let now = fs::metadata(dir.join(name)).unwrap().permissions().mode();
                assert_eq!(now & 0o777, mode, "{name}");
            }
            assert!(
                fs::read_to_string(&main)
                    .unwrap()
                    .contains("dynamicConfigFile")
            );
        }
        fs::remove_dir_all(dir).unwrap();
    }

    #[test]
    fn from_proposed_to_committed() {
        let (dir, main) = prepare("files");
        let before = "# mine\ntickTime=500\nclientPort=2181\nserver.1=h1:1:2\n";
        fs::write(&main, before).unwrap();
        let read = |name: &str| fs::read_to_string(dir.join(name)).ok();
        let mut files = files_at(&main);
        let old = membership(0, 1);
        files.configured(&old, Some(&membership(0x1_0000_0007, 2)));
        assert_eq!(read("zoo.cfg").as_deref(), Some(before));
        let members = "server.1=h1:1:2:participant;0.0.0.0:2181\n\
                       server.2=h2:1:2:participant;0.0.0.0:2182";
        assert_eq!(
            read("zoo.cfg.dynamic.next"),
            Some(format!("{members}\nversion=100000007"))
        );
        files.configured(&membership(0x1_0000_0007, 2), None);
        assert_eq!(read("zoo.cfg.dynamic.next"), None);
        assert_eq!(read("zoo.cfg.dynamic.100000007").as_deref(), Some(members));
        let path = fs::canonicalize(dir.join("zoo.cfg.dynamic.100000007")).unwrap();
        assert_eq!(
            read("zoo.cfg"),
            Some(format!(
                "# mine\ntickTime=500\ndynamicConfigFile={}\n",
                path.display()
            ))
        );
        fs::remove_dir_all(dir).unwrap();
    }
}
