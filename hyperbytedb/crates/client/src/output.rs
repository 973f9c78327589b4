//! The output of commands.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use chrono::{DateTime, SecondsFormat};
use config::ConfigError;
use influxql::{TIME_MAX, TIME_MIN};
use observability::secrets::redact_urls_in;
use serde::Serialize;
use serde_json::Value;

use super::connection::ConnectionError;

/// The error of a failed command.
pub type Failed = Box<dyn std::error::Error + Send + Sync>;

/// The exit status for an invalid configuration, the same as for an invalid command line.
pub const MISCONFIGURED: u8 = 2;
/// The exit status when only a part succeeded.
pub const PARTLY: u8 = 3;
/// The exit status when the node could not be reached.
pub const NOT_REACHABLE: u8 = 4;
/// The exit status when nodes hold different data.
pub const DIFFERENT: u8 = 5;

/// An error after which a part of the work is done.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Partly(pub String);

/// Prints a text. Control characters that could manipulate a terminal are neutralised.
pub fn print(text: &str) {
    print_drawn(&match std::io::stdout().is_terminal() {
        true => readable(text),
        false => text.into(),
    });
}

/// Prints a text that contains its own colour codes.
pub fn print_drawn(text: &str) {
    // A closed pipe is not an error.
    let _gone = std::io::stdout().write_all(text.as_bytes());
}

/// Returns true if a character can manipulate a terminal: control codes, and marks that reverse the direction of text.
fn is_command(letter: char) -> bool {
    let is_mark = matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    letter.is_control() || is_mark
}

fn escaped(text: &str, is_kept: impl Fn(char) -> bool) -> Cow<'_, str> {
    let must_go = |letter| is_command(letter) && !is_kept(letter);
    if !text.contains(must_go) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len() + 8);
    for letter in text.chars() {
        match must_go(letter) {
            true if letter.is_ascii() => out.extend(letter.escape_default()),
            true => out.extend(letter.escape_unicode()),
            false => out.push(letter),
        }
    }
    out.into()
}

/// Keeps line breaks, but neutralises everything else that would manipulate a terminal.
fn readable(text: &str) -> Cow<'_, str> {
    escaped(text, |letter| matches!(letter, '\n' | '\t'))
}

/// Makes a text safe to print within a line, because users choose names and values.
#[must_use]
pub fn on_a_line(text: &str) -> Cow<'_, str> {
    escaped(text, |_| false)
}

/// Prints a text and, on a terminal, replaces the whole screen with it. Returns false if the reader is gone.
#[must_use]
pub fn print_over(text: &str) -> bool {
    let mut out = std::io::stdout();
    let written = match out.is_terminal() {
        true => write!(out, "\x1b[H\x1b[2J{}", readable(text)),
        false => write!(out, "{text}"),
    };
    written.and_then(|()| out.flush()).is_ok()
}

/// Prints a value as JSON.
pub fn print_json(value: &impl Serialize) {
    // Reports are plain structs of strings and numbers, which always serialise.
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    print(&format!("{text}\n"));
}

/// Prints a message to standard error.
pub fn warn(text: &str) {
    complain(text);
}

/// Prints the reason why a command failed.
pub fn fail(error: &dyn Display) -> ExitCode {
    complain(&format!("hyperbytedb: {error}"));
    ExitCode::FAILURE
}

fn complain(text: &str) {
    // Errors of other servers and libraries quote URLs, too.
    let text = &redact_urls_in(text);
    let text = match std::io::stderr().is_terminal() {
        true => readable(text),
        false => text.into(),
    };
    // If standard error is closed, the message cannot be reported anywhere.
    let _gone = writeln!(std::io::stderr(), "{text}");
}

/// Ends a command. Prints the error, if any, and returns an exit status that scripts can distinguish.
pub fn ended(outcome: Result<(), impl Into<Failed>>) -> ExitCode {
    let Err(error) = outcome else {
        return ExitCode::SUCCESS;
    };
    let error = error.into();
    let failed = fail(&error);
    if error.is::<Partly>() {
        return ExitCode::from(PARTLY);
    }
    if error.is::<ConfigError>() {
        return ExitCode::from(MISCONFIGURED);
    }
    match error.downcast_ref() {
        Some(ConnectionError::Unreachable { .. }) => ExitCode::from(NOT_REACHABLE),
        Some(ConnectionError::Different(_)) => ExitCode::from(DIFFERENT),
        Some(ConnectionError::NotCompared(_)) => ExitCode::from(PARTLY),
        _ => failed,
    }
}

/// Formats a value for people.
#[must_use]
pub fn word(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_string(),
        other => other.to_string(),
    }
}

/// Formats rows as a table with aligned columns.
#[must_use]
pub fn aligned(rows: &[Vec<String>]) -> String {
    let rows: Vec<Vec<_>> = rows
        .iter()
        .map(|row| row.iter().map(|cell| on_a_line(cell)).collect())
        .collect();
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |at: usize| {
        let cells = rows.iter().filter_map(|row| row.get(at));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths);
        let cells = cells.map(|(cell, width)| format!("{cell:width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Truncates lines to the width of a terminal and ends them with `…`.
#[must_use]
pub fn cut(text: &str, width: usize) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.lines() {
        match line.char_indices().nth(width) {
            None => out.push_str(line),
            Some(_) => {
                let kept = line.chars().take(width.saturating_sub(1));
                out.extend(kept);
                out.push('…');
            }
        }
        out.push('\n');
    }
    out
}

/// Formats a size for people.
pub fn bytes(count: u64) -> String {
    let mut size = count as f64;
    let mut units = ["B", "KiB", "MiB", "GiB", "TiB"].into_iter();
    let mut unit = units.next().unwrap_or_default();
    for next in units {
        if size < 1024.0 {
            break;
        }
        (size, unit) = (size / 1024.0, next);
    }
    match unit {
        "B" => format!("{count} B"),
        _ => format!("{size:.1} {unit}"),
    }
}

/// Formats a count with its noun.
pub fn count(number: u64, what: &str) -> String {
    match number {
        1 => format!("1 {what}"),
        _ => format!("{number} {what}s"),
    }
}

/// Formats a time in nanoseconds since 1970 for people.
pub fn time(nanoseconds: i64) -> String {
    match nanoseconds {
        ..=TIME_MIN => "the beginning".to_string(),
        TIME_MAX.. => "the end".to_string(),
        time => DateTime::from_timestamp_nanos(time).to_rfc3339_opts(SecondsFormat::AutoSi, true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_users_have_stored_moves_no_terminal_and_makes_no_rows() {
        let text = "a\x1b[2Jb\nc\u{9b}2J\u{202e}";
        assert_eq!(readable(text), "a\\u{1b}[2Jb\nc\\u{9b}2J\\u{202e}");
        let rows = [["a\nb".to_string(), "ä".to_string()].to_vec()];
        assert_eq!(aligned(&rows), "a\\nb  ä\n");
    }

    #[test]
    fn long_lines_are_cut() {
        assert_eq!(cut("äbc\näbcd\n\n", 3), "äbc\näb…\n\n");
    }

    #[test]
    fn sizes_and_times_can_be_read() {
        assert_eq!(bytes(1023), "1023 B");
        assert_eq!(bytes(1536), "1.5 KiB");
        assert_eq!(bytes(5 << 40), "5.0 TiB");
        assert_eq!(time(1_600_000_000_000_000_000), "2020-09-13T12:26:40Z");
        assert_eq!(time(TIME_MAX), "the end");
        assert_eq!(
            (count(1, "file"), count(2, "file")),
            ("1 file".into(), "2 files".into())
        );
    }
}
