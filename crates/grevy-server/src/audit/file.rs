//! The file of the audit log, and the older files beside it.

use super::line::{Event, Fields};
use crate::config::AuditFormat;
use jiff::ZonedDateTime;
use rustix::fs::{Access, access};
use serde_json::Value;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tracing::{error, warn};

/// Size at which the next file begins, and number of older files to keep. The same as in the
/// example of ZooKeeper's `logback.xml`.
const FILE_SIZE: u64 = 10 << 20;
const OLDER_FILES: u32 = 10;
/// Least time between two reports that the disk is too slow.
const CALM: Duration = Duration::from_secs(60);

/// The open file.
#[derive(Debug)]
pub struct AuditFile {
    path: PathBuf,
    format: AuditFormat,
    /// The user that the server runs as.
    server_user: String,
    file: File,
    /// Number of lines that could not be written since the last success.
    missing: u64,
    /// Whether the next file could not begin, which has been reported.
    is_stuck: bool,
    dropped: Dropped,
}

/// Lines that had no room among those that wait for the disk.
#[derive(Debug, Default)]
struct Dropped {
    unreported: u64,
    reported_at: Option<Instant>,
}

impl Dropped {
    /// Counts further lines. Returns the sum if a report is due.
    fn add(&mut self, lines: u64, now: Instant) -> Option<u64> {
        self.unreported += lines;
        let is_due = self.unreported > 0 && self.reported_at.is_none_or(|at| now - at >= CALM);
        is_due.then(|| {
            self.reported_at = Some(now);
            std::mem::take(&mut self.unreported)
        })
    }
}

impl Drop for AuditFile {
    fn drop(&mut self) {
        if self.dropped.unreported > 0 {
            self.report_dropped(self.dropped.unreported);
        }
    }
}

impl AuditFile {
    /// Opens the file, or creates it.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn open(path: &Path, format: AuditFormat, server_user: String) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            format,
            server_user,
            file: open(path).map_err(|error| unusable(path, &error))?,
            missing: 0,
            is_stuck: false,
            dropped: Dropped::default(),
        })
    }

    /// Writes lines, and reports problems in the server's log. `lost` further lines had no room
    /// among those that wait.
    pub fn write(&mut self, events: &[Event], lost: u64) {
        let mut text = String::new();
        // They were made at the same time, nearly, and dates take long to write.
        let time = match self.format {
            AuditFormat::Text => ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f"),
            AuditFormat::Json => ZonedDateTime::now().strftime("%Y-%m-%dT%H:%M:%S.%3f%:z"),
        };
        let time = time.to_string();
        for event in events {
            let fields = Fields::of(event, &self.server_user);
            add(&mut text, &time, &fields, self.format);
        }
        let result = self.write_text(&text);
        self.report(result, events.len() as u64, lost);
    }

    fn write_text(&mut self, text: &str) -> io::Result<()> {
        match self.choose_file() {
            // Nobody can read what is written to a deleted file.
            Err(error) if self.file.metadata()?.nlink() == 0 => return Err(error),
            chosen => self.report_stuck(chosen.err()),
        }
        if self.missing > 0 {
            // The last attempt may have written a part of a line.
            self.file.write_all(b"\n")?;
        }
        self.file.write_all(text.as_bytes())
    }

    /// Begins a new file if the present one is full, or if somebody has moved it away. After an
    /// error, the open file goes on.
    fn choose_file(&mut self) -> io::Result<()> {
        let open_one = self.file.metadata()?;
        let found = match fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        let id = |file: &fs::Metadata| (file.dev(), file.ino());
        if found.is_some_and(|found| id(&found) == id(&open_one)) {
            if open_one.len() < FILE_SIZE {
                return Ok(());
            }
            // The name with number 0 exists only in between. So no older file is lost unless the
            // present one can be renamed.
            self.free_first_name()?;
            fs::rename(&self.path, self.older(0))?;
            self.free_first_name()?;
        }
        self.file = open(&self.path)?;
        Ok(())
    }

    /// Frees the name with number 0, and moves older files up as far as necessary.
    fn free_first_name(&self) -> io::Result<()> {
        let free = (0..OLDER_FILES).find(|number| !self.older(*number).exists());
        for number in (0..free.unwrap_or(OLDER_FILES)).rev() {
            fs::rename(self.older(number), self.older(number + 1))?;
        }
        Ok(())
    }

    fn older(&self, number: u32) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(format!(".{number}"));
        PathBuf::from(name)
    }

    /// Reports once that the next file cannot begin.
    fn report_stuck(&mut self, error: Option<io::Error>) {
        if let Some(error) = &error
            && !self.is_stuck
        {
            let path = self.path.display();
            warn!(
                "cannot begin the next file of the audit log {path}: {error}; the lines go on in \
                 the present file, which grows; let the server's user write to the folder"
            );
        }
        self.is_stuck = error.is_some();
    }

    fn report_dropped(&self, lines: u64) {
        let path = self.path.display();
        error!(
            "{lines} lines are missing in the audit log {path}: its disk is too slow; move the file to a faster one"
        );
    }

    /// Reports when writing begins to fail, and when it succeeds again.
    fn report(&mut self, result: io::Result<()>, count: u64, lost: u64) {
        let path = self.path.display();
        match result {
            Ok(()) if self.missing == 0 => {
                if let Some(lines) = self.dropped.add(lost, Instant::now()) {
                    self.report_dropped(lines);
                }
            }
            Ok(()) => {
                let missing = std::mem::take(&mut self.missing) + lost;
                error!("{missing} lines are missing in the audit log {path}; it is written again");
            }
            Err(error) => {
                if self.missing == 0 {
                    error!(
                        "cannot write the audit log {path}: {error}; changes go on, and their lines \
                         will be missing there"
                    );
                }
                self.missing += count + lost;
            }
        }
    }
}

/// Checks whether the file could be opened. Does not create it.
///
/// # Errors
/// If the file cannot be opened.
pub fn check(path: &Path) -> io::Result<()> {
    let checked = match OpenOptions::new().append(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let folder = path
                .parent()
                .filter(|folder| !folder.as_os_str().is_empty());
            let folder = folder.unwrap_or(Path::new("."));
            access(folder, Access::WRITE_OK | Access::EXEC_OK).map_err(io::Error::from)
        }
        opened => opened.map(drop),
    };
    checked.map_err(|error| unusable(path, &error))
}

fn unusable(path: &Path, error: &io::Error) -> io::Error {
    let text = format!(
        "cannot write to the audit log {}: {error}; create its folder, or change grevy.auditFile",
        path.display()
    );
    io::Error::new(error.kind(), text)
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}

/// Adds a line with its time.
fn add(text: &mut String, time: &str, fields: &Fields<'_>, format: AuditFormat) {
    match format {
        // The pattern of ZooKeeper's example, so that programs that read it go on working.
        AuditFormat::Text => {
            text.extend([time, " ", fields.level(), " audit.Slf4jAuditLogger: "]);
            fields.write(text);
        }
        AuditFormat::Json => {
            let mut line = fields.json();
            line.shift_insert(0, "time".to_owned(), time.into());
            // Writing to a string does not fail.
            let _ = write!(text, "{}", Value::Object(line));
        }
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_a_slow_disk_costs_are_reported_once_a_minute() {
        let (mut dropped, start) = (Dropped::default(), Instant::now());
        let sums = [(0, 0), (1, 5), (2, 7), (60, 1), (61, 0), (200, 0)]
            .map(|(second, lines)| dropped.add(lines, start + Duration::from_secs(second)));
        assert_eq!(sums, [None, Some(5), None, None, Some(8), None]);
    }

    /// A folder for one test, which is deleted afterwards.
    struct Folder(PathBuf);

    impl Folder {
        fn new(name: &str) -> Self {
            let name = format!("grevy-audit-{name}-{}", std::process::id());
            let folder = Self(std::env::temp_dir().join(name));
            fs::create_dir_all(&folder.0).unwrap();
            folder
        }

        /// Opens a full audit log with this name.
        fn full_log(&self, name: &str) -> AuditFile {
            self.put(name, &"x".repeat(FILE_SIZE as usize));
            open_log(&self.0.join(name))
        }

        fn put(&self, name: &str, text: &str) {
            fs::write(self.0.join(name), text).unwrap();
        }

        fn text(&self, name: &str) -> String {
            fs::read_to_string(self.0.join(name)).unwrap()
        }

        /// Returns the users in the lines of a file.
        fn users(&self, name: &str) -> Vec<String> {
            let text = self.text(name);
            let users = text.lines().map(|line| {
                let (_, fields) = line.split_once("audit.Slf4jAuditLogger: user=").unwrap();
                fields.split('\t').next().unwrap().to_owned()
            });
            users.collect()
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            // Files that remain in the folder for temporary files harm nobody.
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    const START: Event = Event::Server {
        operation: "serverStart",
        result: "success",
    };

    fn open_log(path: &Path) -> AuditFile {
        AuditFile::open(path, AuditFormat::Text, String::new()).unwrap()
    }

    /// Writes a line for each user.
    fn write(log: &mut AuditFile, users: &[&str]) {
        for user in users {
            log.server_user = (*user).to_owned();
            log.write(&[START], 0);
        }
    }

    #[test]
    fn a_full_file_becomes_the_newest_of_the_older_ones() {
        let folder = Folder::new("full");
        let mut log = folder.full_log("log");
        for number in 1..=OLDER_FILES {
            folder.put(&format!("log.{number}"), &number.to_string());
        }
        write(&mut log, &["a", "b"]);
        assert_eq!(folder.users("log"), ["a", "b"]);
        assert_eq!(folder.text("log.1").len(), FILE_SIZE as usize);
        for number in 2..=OLDER_FILES {
            let text = folder.text(&format!("log.{number}"));
            assert_eq!(text, (number - 1).to_string());
        }
        assert!(!folder.0.join("log.0").exists());
    }

    #[test]
    fn a_file_that_was_moved_away_costs_no_line_and_no_older_file() {
        let folder = Folder::new("moved");
        let mut log = folder.full_log("log");
        folder.put("log.1", "older");
        fs::rename(folder.0.join("log"), folder.0.join("moved")).unwrap();
        write(&mut log, &["a", "b", "c"]);
        assert_eq!(folder.users("log"), ["a", "b", "c"]);
        assert_eq!(folder.text("log.1"), "older");
    }

    #[test]
    fn a_full_file_that_cannot_be_renamed_goes_on() {
        let folder = Folder::new("stuck");
        // No longer name is possible.
        let name = "a".repeat(255);
        let mut log = folder.full_log(&name);
        write(&mut log, &["a", "b"]);
        let text = folder.text(&name);
        assert!(text.trim_start_matches('x').contains("user=a\t"));
        assert!(text.contains("user=b\t"));
        assert_eq!((log.missing, log.is_stuck), (0, true));
    }

    #[test]
    fn a_log_whose_folder_is_gone_counts_its_lines_as_missing() {
        let folder = Folder::new("gone");
        let mut log = folder.full_log("log");
        fs::remove_dir_all(&folder.0).unwrap();
        write(&mut log, &["a", "b"]);
        assert_eq!(log.missing, 2);
        fs::create_dir_all(&folder.0).unwrap();
        write(&mut log, &["c"]);
        assert_eq!(log.missing, 0);
        assert!(folder.text("log").contains("user=c\t"));
    }

    #[test]
    fn a_full_disk_costs_only_lines() {
        // Writing to this device always fails as on a full disk.
        let mut log = open_log(Path::new("/dev/full"));
        log.write(&[START], 2);
        assert_eq!(log.missing, 3);
    }
}
