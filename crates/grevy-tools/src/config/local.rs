//! Local files and folders that represent znodes.

use super::baseline::{self, Baseline};
use crate::exit::{Exit, Failure, parent};
use crate::files::filter::is_at_or_below;
use crate::input;
use crate::znodes::connection::join;
use grevy_cli::path;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

/// Name of the file that holds the data of the folder's own znode.
pub const OWN_DATA: &str = ".znode";
/// Largest local file to read, in bytes; servers refuse such znodes by default.
const MAX_FILE: u64 = 16 << 20;
/// Number of file names in a message.
const MAX_NAMED: usize = 5;
/// Maximum length of a file name in bytes, on all common file systems.
const MAX_NAME: usize = 255;

/// The content of a file or folder, as znodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Local {
    /// Data by path. `None` for a folder without data of its own, whose znode keeps its data.
    pub data: BTreeMap<String, Option<Vec<u8>>>,
    /// Paths of znodes whose files were skipped. These znodes and their descendants are not
    /// compared.
    pub left_out: BTreeSet<String>,
    /// Paths of znodes whose files are as the last `config get` wrote them.
    pub unedited: BTreeSet<String>,
    /// The folder's new baseline after these files are applied, if the folder has one.
    pub baseline: Option<Baseline>,
}

impl Local {
    /// Returns true if the files describe this znode.
    pub fn covers(&self, znode: &str) -> bool {
        let mut above =
            std::iter::successors(Some(znode), |path| (*path != "/").then(|| parent(path)));
        !above.any(|path| self.left_out.contains(path))
    }
}

/// The link in a mounted ConfigMap or Secret of Kubernetes that leads to its files. All other entries
/// are links to these files, or former versions.
const MOUNTED: &str = "..data";

/// Reads a file, or a folder and everything in it, as the znodes from `top` on. Hidden files,
/// editor backups and links are skipped, and named on stderr, unless `all` is set or the baseline
/// lists them. Mounted ConfigMaps count as folders with ordinary files.
pub fn read(local: &Path, top: &str, all: bool) -> Result<Local, Failure> {
    let mut found = Local::default();
    if input::is_dash(local) {
        found
            .data
            .insert(top.to_owned(), Some(input::some_bytes()?));
        return Ok(found);
    }
    // Follows links here, because the folder itself may be one.
    let there = fs::metadata(local).map_err(|error| Failure::file(local, "read", &error))?;
    if !there.is_dir() {
        found.data.insert(top.to_owned(), Some(read_file(local)?));
        return Ok(found);
    }
    let files = files_of(local)?;
    let before = Baseline::read(&files)?;
    if before.as_ref().is_some_and(Baseline::is_unfinished) {
        return Err(Failure::new(
            Exit::Conflict,
            format!(
                "{}: the last config get did not finish, so files of znodes may be missing; run it \
                 again",
                local.display()
            ),
        ));
    }
    let mut now = Baseline::new(top);
    let mut left_out = Vec::new();
    let is_mounted = files != local;
    // Folders to read: name relative to `local`, place of the files, and path of the znode.
    let mut folders = vec![(String::new(), files, top.to_owned())];
    while let Some((folder, files, znode)) = folders.pop() {
        found.data.entry(znode.clone()).or_default();
        for name in names_in(&files)? {
            let name_from_top = match folder.as_str() {
                "" => name.clone(),
                folder => format!("{folder}/{name}"),
            };
            if name_from_top == baseline::NAME {
                continue;
            }
            let file = files.join(&name);
            let there = fs::symlink_metadata(&file);
            let there = there.map_err(|error| Failure::file(&file, "read", &error))?;
            let child = match name == OWN_DATA && there.is_file() {
                true => znode.clone(),
                false => join(&znode, &name),
            };
            let is_known = || {
                before
                    .as_ref()
                    .is_some_and(|known| known.knows(&name_from_top))
            };
            let is_wanted = all || child == znode || !is_by_the_way(&file) || is_known();
            if !is_wanted || !is_readable(&file, &there, all) {
                left_out.push(name_from_top);
                found.left_out.insert(child);
                continue;
            }
            path::check(&child)
                .map_err(|why| Failure::usage(format!("{}: {why}", file.display())))?;
            if there.is_dir() {
                folders.push((name_from_top, files_of(&file)?, child));
                continue;
            }
            let data = read_file(&file)?;
            now.note(&name_from_top, &data);
            let read = before.as_ref().filter(|before| before.is_of(top));
            if read.is_some_and(|read| read.is_unchanged(&name_from_top, &data)) {
                found.unedited.insert(child.clone());
            }
            found.data.insert(child, Some(data));
        }
    }
    // Nothing can be written to a mounted ConfigMap.
    let is_kept = |before: &Baseline| before.is_of(top) && !is_mounted;
    found.baseline = before.filter(is_kept).map(|_| now);
    if !left_out.is_empty() {
        left_out.sort_unstable();
        let hint = match all {
            true => "these are neither files nor folders",
            false => "--all includes hidden files, backups and links to files",
        };
        eprintln!("grevy: skipped {}; {hint}", list(&left_out));
    }
    Ok(found)
}

/// Fails if `config get` wrote the folder for a znode below `top`. The `extra` znodes then belong to others.
pub(super) fn refuse_wider(folder: &Path, top: &str, extra: usize) -> Result<(), Failure> {
    let baseline = Baseline::read(&files_of(folder)?)?;
    let own = baseline.as_ref().map(Baseline::path);
    let Some(own) = own.filter(|own| *own != top && is_at_or_below(top, own)) else {
        return Ok(());
    };
    let text = format!(
        "{} has the files of {own}, and --delete would delete {extra} znodes below {top}; check the \
         path, or delete the file {} if that is meant",
        folder.display(),
        baseline::NAME
    );
    Err(Failure::new(Exit::Conflict, text))
}

/// Returns the folder that has the files of `folder`: another one if `folder` is a mounted ConfigMap.
/// That one never changes, so all files have the same version.
fn files_of(folder: &Path) -> Result<PathBuf, Failure> {
    let link = folder.join(MOUNTED);
    match fs::read_link(&link) {
        Ok(_) => fs::canonicalize(&link).map_err(|error| Failure::file(&link, "read", &error)),
        Err(_) => Ok(folder.to_owned()),
    }
}

/// Joins the first names, and adds the number of the others.
pub fn list(names: &[String]) -> String {
    let named = names[..names.len().min(MAX_NAMED)].join(", ");
    match names.len().saturating_sub(MAX_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Names that systems give to files and folders of their own.
const OF_SYSTEMS: [&str; 4] = ["Thumbs.db", "desktop.ini", "__MACOSX", "lost+found"];

/// Recognises files that systems, editors and other programs leave behind: `.git`, `.app.conf.swp`,
/// `app.conf~`, `#app.conf#`, `~$app.docx`, and `app.conf.orig` beside `app.conf` from a merge.
pub fn is_by_the_way(file: &Path) -> bool {
    let name = file.file_name().and_then(|name| name.to_str());
    let name = name.unwrap_or_default();
    let mut merged = [".orig", ".rej"]
        .iter()
        .filter_map(|end| name.strip_suffix(end));
    let is_saved = name.len() > 1 && name.starts_with('#') && name.ends_with('#');
    name.starts_with('.')
        || name.starts_with("~$")
        || ["~", ".swp", ".swo"].iter().any(|end| name.ends_with(end))
        || is_saved
        || OF_SYSTEMS
            .iter()
            .any(|known| name.eq_ignore_ascii_case(known))
        || merged.any(|name| file.is_file() && file.with_file_name(name).is_file())
}

/// Returns true for files and folders that can be read without blocking or endless loops.
fn is_readable(file: &Path, there: &Metadata, all: bool) -> bool {
    let leads_to_file = || fs::metadata(file).is_ok_and(|target| target.is_file());
    there.is_dir() || there.is_file() || (all && there.is_symlink() && leads_to_file())
}

/// Lists the names in a folder.
pub fn names_in(folder: &Path) -> Result<Vec<String>, Failure> {
    let failed = |error: io::Error| Failure::file(folder, "list", &error);
    let entries = fs::read_dir(folder).map_err(failed)?.map(|entry| {
        let name = entry.map_err(failed)?.file_name();
        name.into_string().map_err(|name| {
            let file = folder.join(name);
            Failure::usage(format!(
                "{}: the name is not UTF-8; rename the file",
                file.display()
            ))
        })
    });
    entries.collect()
}

/// Files and folders that represent znodes, with names relative to the top folder.
pub struct Layout<'a> {
    /// Content by file name.
    pub files: BTreeMap<String, &'a [u8]>,
    /// Names of folders, parents first.
    pub folders: BTreeSet<String>,
}

impl<'a> Layout<'a> {
    /// Assigns files and folders to `top` and everything below it.
    pub fn of(top: &str, znodes: &'a BTreeMap<String, Vec<u8>>) -> Result<Self, Failure> {
        let (mut files, mut folders) = (BTreeMap::new(), BTreeSet::new());
        for (znode, data) in znodes {
            let name = name_of(top, znode)?;
            let below = match znode.as_str() {
                "/" => "/".to_owned(),
                znode => format!("{znode}/"),
            };
            let mut next = znodes
                .range(below.clone()..)
                .filter(|(path, _)| *path != znode);
            let has_children = next
                .next()
                .is_some_and(|(path, _)| path.starts_with(&below));
            if !has_children && znode != top {
                files.insert(name, data.as_slice());
                continue;
            }
            if !data.is_empty() {
                let own = match name.as_str() {
                    "" => OWN_DATA.to_owned(),
                    name => format!("{name}/{OWN_DATA}"),
                };
                files.insert(own, data.as_slice());
            }
            folders.insert(name);
        }
        Ok(Self { files, folders })
    }

    /// Returns two names that differ only in the case of letters.
    pub fn alike(&self) -> Option<(&str, &str)> {
        let mut seen = BTreeMap::new();
        let names = self.folders.iter().chain(self.files.keys());
        for name in names {
            if let Some(other) = seen.insert(name.to_lowercase(), name) {
                return Some((other, name));
            }
        }
        None
    }
}

/// Returns the name of a znode's file or folder. Refuses `.` and `..`, so that no file is written
/// outside of the folder.
fn name_of(top: &str, znode: &str) -> Result<String, Failure> {
    let below = znode
        .strip_prefix(top.trim_end_matches('/'))
        .unwrap_or_default();
    let name = below.trim_start_matches('/');
    let is_taken = |part: &str| matches!(part, OWN_DATA | "." | "..") || part.len() > MAX_NAME;
    match name == baseline::NAME || name.split('/').any(is_taken) {
        true => Err(Failure::usage(format!(
            "{znode}: a file cannot have this name; use grevy export instead"
        ))),
        false => Ok(name.to_owned()),
    }
}

fn read_file(file: &Path) -> Result<Vec<u8>, Failure> {
    let there = fs::metadata(file).map_err(|error| Failure::file(file, "read", &error))?;
    if there.len() > MAX_FILE {
        let file = file.display();
        return Err(Failure::usage(format!("{file} is too large for a znode")));
    }
    fs::read(file).map_err(|error| Failure::file(file, "read", &error))
}

/// Finds a free name for a file that is in the way: `NAME~`, or `NAME.~2~` and so on.
pub fn backup(file: &Path) -> PathBuf {
    let more = (2_u32..).map(|number| with_end(file, &format!(".~{number}~")));
    let mut names = std::iter::once(first_backup(file)).chain(more);
    let free = names.find(|name| fs::symlink_metadata(name).is_err());
    free.unwrap_or_else(|| first_backup(file))
}

/// The name `NAME~`, whether it is free or not.
pub fn first_backup(file: &Path) -> PathBuf {
    with_end(file, "~")
}

fn with_end(file: &Path, end: &str) -> PathBuf {
    let mut name = file.file_name().unwrap_or_default().to_owned();
    name.push(end);
    file.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn znode_paths_become_file_names() {
        for (top, znode, expected) in [
            ("/app", "/app", Some("")),
            ("/app", "/app/a/b", Some("a/b")),
            ("/", "/a", Some("a")),
            ("/", "/", Some("")),
            ("/app", "/app/.znode", None),
            ("/app", "/app/.grevy.json", None),
            ("/app", "/app/../etc", None),
        ] {
            let got = name_of(top, znode).ok();
            assert_eq!(got.as_deref(), expected, "{top} {znode}");
        }
    }

    #[test]
    fn names_that_differ_only_in_case_are_found() {
        for (paths, expected) in [
            (&["/a", "/a/b", "/a/c"][..], None),
            (
                &["/a", "/a/config", "/a/Config"],
                Some(("Config", "config")),
            ),
            (&["/a", "/a/b", "/a/b/x", "/a/B"], Some(("b", "B"))),
            (&["/a", "/a/ä", "/a/Ä"], Some(("Ä", "ä"))),
        ] {
            let znodes = paths.iter().map(|path| ((*path).to_owned(), Vec::new()));
            let znodes = znodes.collect();
            let layout = Layout::of("/a", &znodes).expect("names of files");
            assert_eq!(layout.alike(), expected, "{paths:?}");
        }
    }

    #[test]
    fn leftovers_of_programs_are_recognised() {
        for (name, expected) in [
            (".git", true),
            (".DS_Store", true),
            ("app.conf~", true),
            ("app.conf.swp", true),
            ("#app.conf#", true),
            ("~$app.docx", true),
            ("app.conf.orig", false),
            ("thumbs.db", true),
            ("lost+found", true),
            ("app.conf", false),
            ("#", false),
            ("a.bak", false),
        ] {
            assert_eq!(is_by_the_way(Path::new(name)), expected, "{name}");
        }
        let folder = std::env::temp_dir().join(format!("grevy-leftovers-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("a directory for the test");
        for name in ["app.conf", "app.conf.orig"] {
            fs::write(folder.join(name), "").expect("a file for the test");
        }
        assert!(is_by_the_way(&folder.join("app.conf.orig")));
        fs::remove_dir_all(folder).expect("an own directory");
    }
}
