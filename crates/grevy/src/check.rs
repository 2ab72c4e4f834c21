//! `grevy server --check`: prints what would happen at a start, without one.

use crate::server::{INVALID_INVOCATION, code_of};
use grevy_server::config::{ConfigError, Finding, Loaded};
use grevy_server::server::{self, Found};
use std::fmt::{self, Display};
use std::io::{self, Write as _};
use std::process::ExitCode;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// Prints warnings, refusals and facts. Returns the exit code of a server that refuses to start for
/// the first reason, or 0.
pub fn run(loaded: Result<Loaded, ConfigError>) -> ExitCode {
    let (warnings, errors) = match &loaded {
        Ok(loaded) => (&loaded.warnings, &[][..]),
        Err(error) => (&error.warnings, &error.errors[..]),
    };
    print_all("warning", warnings);
    print_all("refusal", errors);
    if let Some(advice) = loaded.as_ref().err().and_then(advice) {
        print("advice", &advice);
    }
    let Ok(loaded) = loaded else {
        return verdict(Some(INVALID_INVOCATION));
    };
    show_warnings();
    verdict(print_found(&server::check(&loaded.config)))
}

/// Returns the next step if a file that an argument names is missing.
pub fn advice(error: &ConfigError) -> Option<String> {
    let path = std::path::absolute(error.missing_file()?).ok()?;
    let path = path.display();
    Some(format!(
        "looked for {path}; correct the name, or give the file's whole path"
    ))
}

/// Prints the warnings that the parts of the server log.
pub fn show_warnings() {
    tracing_subscriber::fmt()
        .with_max_level(LevelFilter::WARN)
        .with_writer(io::stdout)
        .event_format(Warnings)
        .init();
}

/// Prints facts and refusals. Returns the exit code of the first refusal.
pub fn print_found(found: &Found) -> Option<u8> {
    for (subject, fact) in &found.facts {
        print(subject, fact);
    }
    for refusal in &found.refusals {
        print("refusal", refusal);
    }
    found.refusals.first().map(code_of)
}

/// Prints findings, each with its kind.
pub fn print_all(level: &str, findings: &[Finding]) {
    for finding in findings {
        print(level, finding);
    }
}

/// Prints a line about a subject.
pub fn print(subject: &str, text: &dyn Display) {
    // A reader that has gone away still gets the exit code.
    let _ = writeln!(io::stdout(), "{subject:<8} {text}");
}

fn verdict(refused: Option<u8>) -> ExitCode {
    let text = match refused {
        None => "The server would start.",
        Some(_) => "The server would not start.",
    };
    let _ = writeln!(io::stdout(), "{text}");
    ExitCode::from(refused.unwrap_or(0))
}

/// Formats log lines like the other lines of the check. They tell what a start does, in the past
/// tense.
struct Warnings;

impl<S, N> FormatEvent<S, N> for Warnings
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        write!(writer, "{:<8} when the server starts: ", "warning")?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}
