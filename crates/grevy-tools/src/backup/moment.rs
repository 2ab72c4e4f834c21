//! Reads and shows the moments of `--at`.

use super::history::{Moment, Span};
use crate::files::filter;
use jiff::Timestamp;
use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use std::env;

/// Parses a zxid, or a time in the system's time zone.
pub fn parse(text: &str) -> Result<Moment, String> {
    if let Some(moment) = absolute(text) {
        return Ok(moment);
    }
    let moment = local(text, &zone(), Timestamp::now())?;
    match env::var("TZ") {
        // Programs then take UTC, which would be another moment.
        Ok(name) if !is_utc(&name) && TimeZone::try_system().is_err() => Err(format!(
            "this machine does not know the time zone TZ={name}; install the package tzdata, or write \
             the time with its offset, such as 2026-12-23T03:12:05+01:00"
        )),
        _ => Ok(moment),
    }
}

/// Whether a value of TZ means UTC, also on a machine without a database of time zones.
fn is_utc(name: &str) -> bool {
    let name = name.trim_start_matches(':').trim_start_matches("Etc/");
    matches!(
        name,
        "" | "UTC" | "GMT" | "UCT" | "Universal" | "Zulu" | "Greenwich"
    )
}

/// Parses what means the same in every time zone.
fn absolute(text: &str) -> Option<Moment> {
    if let Ok(zxid) = filter::zxid(text) {
        return Some(Moment::After(zxid));
    }
    text.parse().ok().map(Moment::At)
}

fn local(text: &str, zone: &TimeZone, now: Timestamp) -> Result<Moment, String> {
    let in_zone = |time: DateTime| {
        let time = time.to_zoned_datetime(zone.clone()).ok()?;
        Some(time.timestamp())
    };
    let at_last = |time: Time| {
        let today = now.to_zoned_datetime(zone.clone()).date();
        let today_at = in_zone(today.to_datetime(time))?;
        match today_at <= now {
            true => Some(today_at),
            false => in_zone(today.yesterday().ok()?.to_datetime(time)),
        }
    };
    let time = match text.contains('-') {
        true => text.parse().ok().and_then(in_zone),
        false => text.parse().ok().and_then(at_last),
    };
    time.map(Moment::At).ok_or_else(|| {
        format!("{text} is no moment; write a time like 03:12 or 2026-12-23T03:12:05, or a zxid like 0x100000c35")
    })
}

fn zone() -> TimeZone {
    TimeZone::try_system().unwrap_or(TimeZone::UTC)
}

/// Writes a time for people.
pub fn show(time: Timestamp) -> String {
    let time = time.to_zoned_datetime(zone());
    time.strftime("%Y-%m-%d %H:%M:%S%:z").to_string()
}

/// Writes a span for people.
pub fn show_span(span: &Span) -> String {
    let ((first, last), (begin, end)) = (span.zxids, span.times);
    format!("{} to {} ({first} to {last})", show(begin), show(end))
}

/// Explains that nothing leads to a moment.
pub fn not_covered(place: &str, spans: &[Span]) -> String {
    let spans: Vec<String> = spans.iter().map(show_span).collect();
    match &spans[..] {
        [] => format!(
            "{place} has no log, so that only its backups can be restored; see them with --list"
        ),
        spans => format!(
            "the log in {place} does not cover that moment. It covers {}. To add what was written \
             since, run grevy backup again; see the backups with --list",
            spans.join(", and ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_proto::Zxid;

    #[test]
    fn moments_are_times_or_zxids() {
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let now: Timestamp = "2026-12-23T11:00:00Z".parse().expect("a time");
        let at = |text: &str| Some(Moment::At(text.parse().expect("a time")));
        for (text, expected) in [
            ("0x100000c35", Some(Moment::After(Zxid(0x1_0000_0c35)))),
            ("77", Some(Moment::After(Zxid(77)))),
            ("2026-12-22T03:12:05Z", at("2026-12-22T03:12:05Z")),
            ("2026-12-22T03:12:05-05:00", at("2026-12-22T08:12:05Z")),
            ("2026-12-22T03:12", at("2026-12-22T02:12:00Z")),
            ("2026-12-22 03:12:05.5", at("2026-12-22T02:12:05.5Z")),
            ("03:12", at("2026-12-23T02:12:00Z")),
            ("12:00:00", at("2026-12-23T11:00:00Z")),
            ("12:01", at("2026-12-22T11:01:00Z")),
            ("yesterday", None),
            ("25:00", None),
            ("", None),
        ] {
            let found = absolute(text).or_else(|| local(text, &zone, now).ok());
            assert_eq!(found, expected, "{text}");
        }
    }
}
