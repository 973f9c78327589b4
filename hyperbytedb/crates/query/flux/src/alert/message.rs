//! The text of a message. With these limits, it stays within Discord's 2,000 characters.

use std::collections::BTreeMap;

use super::state::{Phase, SeriesState, StepSettings};
use crate::text;
use crate::value::Name;
use crate::vector::Cell;

const MAX_LINES: usize = 10;
const MAX_NAME_CHARS: usize = 80;
const MAX_SUBJECT_CHARS: usize = 100;
const MAX_VALUE_CHARS: usize = 40;
const MAX_NOTICE_CHARS: usize = 500;

/// One message about all series that have something to report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    pub began: usize,
    pub ended: usize,
    pub text: String,
}

/// The message about the undelivered series, if there are any.
pub(super) fn compose(
    series: &BTreeMap<Name, SeriesState>,
    settings: &StepSettings,
) -> Option<Message> {
    let mut due: Vec<_> = series
        .iter()
        .filter(|(_, series)| !series.is_delivered)
        .collect();
    if due.is_empty() {
        return None;
    }
    due.sort_by_key(|(_, series)| series.phase);

    let began = due.partition_point(|(_, series)| series.phase == Phase::Firing);
    let ended = due.len() - began;
    let name = shorten(&settings.name, MAX_NAME_CHARS);
    let mut text = format!("{name}: {began} began, {ended} ended");

    for (subject, series) in due.iter().take(MAX_LINES) {
        text += &line(&shorten(subject, MAX_SUBJECT_CHARS), series);
    }
    if due.len() > MAX_LINES {
        text += &format!("\nand {} more", due.len() - MAX_LINES);
    }
    Some(Message { began, ended, text })
}

fn line(subject: &str, series: &SeriesState) -> String {
    format!(
        "\n{} {subject}: {} (fired at {})",
        series.phase.name().to_uppercase(),
        shorten(&series.value, MAX_VALUE_CHARS),
        format_time(series.since_ns)
    )
}

/// The text of a message about the alert itself.
pub(crate) fn notice_text(name: &str, notice: &str) -> String {
    format!(
        "{}: {}",
        shorten(name, MAX_NAME_CHARS),
        shorten(notice, MAX_NOTICE_CHARS)
    )
}

fn shorten(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_string(),
    }
}

/// In UTC, without the fraction of the second.
pub(super) fn format_time(time_ns: i64) -> String {
    let mut text = text::to_string(Cell::Time(time_ns));
    text.truncate("2026-01-01T00:00:00".len());
    text + "Z"
}
