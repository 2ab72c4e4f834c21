//! Receives a large answer of an admin server into a file.

use super::admin_server::AdminServer;
use super::http::{Head, Output};
use super::leftovers;
use super::place::Place;
use super::steady::SteadyWriter;
use crate::exit::{Exit, Failure};
use crate::interrupt;
use crate::replace::Replacement;
use serde_json::{Map, Value};
use std::io::Write;
use std::path::{Path, PathBuf};

/// The answer. Its file is removed unless it is kept.
pub struct Received {
    /// Status and headers.
    pub head: Head,
    file: Replacement,
    start: Vec<u8>,
    /// The directory of the file.
    directory: PathBuf,
}

impl Received {
    /// Asks `server`, and writes the answer into `directory`, which belongs to `place`. A failure of the
    /// file has the exit code [`Exit::Usage`].
    pub fn new(
        server: &AdminServer,
        command: &str,
        place: &Place,
        directory: &Path,
    ) -> Result<Self, Failure> {
        interrupt::check()?;
        leftovers::delete(directory, |name| {
            name.starts_with(".snapshot.unfinished.grevy-")
        });
        // The name follows from the answer.
        let unnamed = directory.join("snapshot.unfinished");
        let file = Replacement::of(&unnamed);
        let file = file.map_err(|error| Failure::file(&unnamed, "write", &error))?;
        place.tidy_at_end(file.temporary())?;
        let mut output = Output::new(SteadyWriter::new(file));
        let head = server.get(command, &mut output);
        if let Some(error) = output.failure {
            return Err(Failure::file(directory, "write to", &error));
        }
        Ok(Self {
            head: head?,
            file: output.into.file,
            start: output.start,
            directory: directory.to_owned(),
        })
    }

    /// Returns the facts of a refusal.
    pub fn facts(&self) -> Map<String, Value> {
        serde_json::from_slice(&self.start).unwrap_or_default()
    }

    /// Returns the path of the whole answer, to read it back.
    pub fn written(&mut self) -> Result<PathBuf, Failure> {
        let flushed = self.file.flush();
        flushed.map_err(|error| Failure::file(&self.directory, "write to", &error))?;
        let unnamed = || Failure::new(Exit::Usage, "the directory takes no temporary files");
        self.file.temporary().ok_or_else(unnamed)
    }

    /// Makes the file durable, and gives it its name.
    pub fn keep_as(self, path: &Path) -> Result<(), Failure> {
        let kept = self.file.finish_as(path);
        kept.map_err(|error| Failure::file(path, "write", &error))
    }
}
