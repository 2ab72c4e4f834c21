//! Findings while a configuration is read: errors, with which the server does not start, and
//! warnings.

use std::fmt;

/// The place where a setting was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A line of a file.
    Line {
        /// The file as the operator named it.
        file: String,
        /// The line, from 1.
        line: usize,
    },
    /// A whole file, if no single line is wrong.
    File(String),
    /// An argument on the command line, as the operator wrote it.
    Argument(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Line { file, line } => write!(f, "{file}:{line}"),
            Origin::File(file) => f.write_str(file),
            Origin::Argument(argument) => f.write_str(argument),
        }
    }
}

/// A message to the operator: the place, the key, the problem and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The place of the problem.
    pub origin: Origin,
    /// The key as the operator wrote it; empty if no key is concerned.
    pub key: String,
    /// The problem and the remedy.
    pub text: String,
}

/// The warning about options for a JVM.
pub(super) const FOR_JAVA: &str =
    "options for a Java program are ignored; Grevy is not one, and needs no heap size";

impl Finding {
    /// Whether this is the warning about options for a JVM.
    pub fn is_about_java_options(&self) -> bool {
        self.text == FOR_JAVA
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.origin)?;
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.text)
    }
}

/// A configuration with which the server cannot start. Lists all errors, not only the first.
/// ZooKeeper's exit code for this is 2 (`ExitCode.INVALID_INVOCATION`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The errors; never empty.
    pub errors: Vec<Finding>,
    /// Warnings, which alone would not keep the server from starting.
    pub warnings: Vec<Finding>,
}

impl ConfigError {
    /// The file that an argument names, if the error is that there is no such file.
    pub fn missing_file(&self) -> Option<&str> {
        self.errors.iter().find_map(|error| match &error.origin {
            Origin::File(file) if error.text == super::MISSING => {
                Some(file.trim_start_matches('@'))
            }
            _ => None,
        })
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            if index > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

/// Collects findings while a configuration is read.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub errors: Vec<Finding>,
    pub warnings: Vec<Finding>,
}

impl Report {
    pub fn error(&mut self, origin: &Origin, key: &str, text: impl Into<String>) {
        add(&mut self.errors, finding(origin, key, text));
    }

    pub fn warn(&mut self, origin: &Origin, key: &str, text: impl Into<String>) {
        add(&mut self.warnings, finding(origin, key, text));
    }
}

/// Adds a finding unless it is there already: several parts may read the same setting.
fn add(findings: &mut Vec<Finding>, finding: Finding) {
    if !findings.contains(&finding) {
        findings.push(finding);
    }
}

fn finding(origin: &Origin, key: &str, text: impl Into<String>) -> Finding {
    Finding {
        origin: origin.clone(),
        key: key.to_owned(),
        text: text.into(),
    }
}
