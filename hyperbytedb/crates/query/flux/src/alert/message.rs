//! The text of a message.

use std::collections::BTreeMap;

use super::missed_spell::MissedSpell;
use super::state::{Phase, SeriesState, StepSettings};
use super::subject_label::SubjectLabels;
use crate::text;
use crate::time::Duration;
use crate::value::Name;
use crate::vector::Cell;

/// Discord takes 2,000 characters. The rest is for its code block, and for the count of the unlisted series.
const MAX_LISTING_LENGTH: usize = 1970;
const MAX_LINES: usize = 10;
const MAX_NAME_CHARS: usize = 80;
const MAX_TEST_CHARS: usize = 80;
const MAX_VALUE_CHARS: usize = 40;
const MAX_NOTICE_CHARS: usize = 500;

/// What makes a series fire, in the words of the script.
#[derive(Debug, Clone)]
pub(crate) struct Condition {
    pub test: String,
    pub at_least: Duration,
}

impl Condition {
    fn text(&self) -> String {
        let test = shorten(&self.test, MAX_TEST_CHARS);
        if self.at_least == Duration::ZERO {
            test
        } else {
            format!("{test} for {}", self.at_least)
        }
    }
}

/// One message about all series that have something to report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    pub began: usize,
    pub ended: usize,
    /// All series that fire, including those of earlier messages.
    pub firing: usize,
    pub text: String,
}

/// The message about the undelivered series, if there are any. `observed` has the subjects that the run has found.
pub(super) fn compose<'a>(
    series: &'a BTreeMap<Name, SeriesState>,
    observed: impl Iterator<Item = &'a str>,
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
    let firing = series
        .values()
        .filter(|series| series.phase == Phase::Firing)
        .count();

    let name = shorten(&settings.name, MAX_NAME_CHARS);
    let condition = settings.condition.text();
    let mut text = one_line(&format!(
        "{name}: {began} began, {ended} ended ({condition})"
    ));

    let remembered = series.keys().map(|subject| &**subject);
    let labels = SubjectLabels::new(observed.chain(remembered).collect());
    let mut unlisted = due.len();
    for (subject, series) in due.iter().take(MAX_LINES) {
        let line = line(&labels.label(subject), series);
        if length(&text) + length(&line) > MAX_LISTING_LENGTH {
            break;
        }
        text += &line;
        unlisted -= 1;
    }

    if unlisted > 0 {
        text += &format!("\nand {unlisted} more");
    }
    Some(Message {
        began,
        ended,
        firing,
        text,
    })
}

/// A receiver may count an emoji as two characters.
fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

/// The line for a series, with the line feed before it.
fn line(subject: &str, series: &SeriesState) -> String {
    format!(
        "\n{} {}: {} (fired at {})",
        series.phase.name().to_uppercase(),
        one_line(subject),
        one_line(&shorten(&series.value, MAX_VALUE_CHARS)),
        format_time(series.since_ns)
    )
}

/// The value of a series that is reported for a spell which has ended already.
pub(super) fn describe_missed(spell: &MissedSpell) -> Name {
    let end = format!(" until {}", format_time(spell.ended_ns));
    // The ellipsis takes a character too.
    let value = shorten(&spell.value, MAX_VALUE_CHARS - end.len() - 1);
    (value + &end).into()
}

/// The text of a message about the alert itself. The first line of `notice` ends the heading, and the rest is the cause.
pub(crate) fn notice_text(name: &str, notice: &str) -> String {
    let name = one_line(&shorten(name, MAX_NAME_CHARS));
    let lines: Vec<String> = shorten(notice, MAX_NOTICE_CHARS)
        .splitn(2, '\n')
        .map(one_line)
        .collect();
    format!("{name}: {}", lines.join("\n"))
}

/// Replaces whatever a receiver may show as a line break, because the next line could pass for a series that is `OK`.
fn one_line(text: &str) -> String {
    let may_break = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
    text.replace(may_break, " ")
}

pub(super) fn shorten(text: &str, max_chars: usize) -> String {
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
