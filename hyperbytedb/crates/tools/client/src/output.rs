//! The output of commands.

use std::borrow::Cow;
use std::fmt::Display;
use std::io::{ErrorKind, IsTerminal, Write};
use std::process::ExitCode;
use std::sync::OnceLock;

use chrono::{DateTime, SecondsFormat};
use config::ConfigError;
use console::{Alignment, measure_text_width, pad_str, truncate_str};
use indicatif::HumanBytes;
use influxql::{TIME_MAX, TIME_MIN};
use observability::secrets::redact_urls_in;
pub use plumbing::shell::shell_quote;
use serde::Serialize;
use serde_json::Value;

use super::connection::ConnectionError;
use super::login::InvalidLoginError;

/// The error of a failed command.
pub type CommandError = Box<dyn std::error::Error + Send + Sync>;

/// The exit status for a failure that has none of its own.
pub const EXIT_FAILURE: u8 = 1;
/// The exit status for an invalid configuration, the same as for an invalid command line.
pub const EXIT_MISCONFIGURED: u8 = 2;
/// The exit status when a command succeeded only in part.
pub const EXIT_PARTIAL: u8 = 3;
/// The exit status when the node could not be reached.
pub const EXIT_UNREACHABLE: u8 = 4;
/// The exit status when nodes hold different data.
pub const EXIT_DATA_MISMATCH: u8 = 5;

/// The first failure to write to standard output. It does not stop the command, since a restore or a migration should
/// not end halfway for the sake of its report.
static OUTPUT_ERROR: OnceLock<std::io::Error> = OnceLock::new();

/// The error of a command that completed only part of its work.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct PartialFailure(pub String);

/// Prints text. On a terminal, control characters are escaped.
pub fn print(text: &str) {
    print_raw(&if std::io::stdout().is_terminal() {
        escape_multiline(text)
    } else {
        text.into()
    });
}

/// Prints text without escaping, so that its colour codes take effect.
pub fn print_raw(text: &str) {
    let mut out = std::io::stdout().lock();
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        OUTPUT_ERROR.get_or_init(|| error);
    }
}

/// The final exit status of a command, which fails if its output was not written. A closed pipe is not an error.
pub fn check_output(status: ExitCode) -> ExitCode {
    let Some(error) = OUTPUT_ERROR
        .get()
        .filter(|error| error.kind() != ErrorKind::BrokenPipe)
    else {
        return status;
    };

    let failure = fail(&format!(
        "the command has run, but its output could not be written: {error}"
    ));
    if status == ExitCode::SUCCESS {
        failure
    } else {
        status
    }
}

/// Returns true if a character can manipulate a terminal: control codes, and marks that reverse the direction of text.
fn is_terminal_control(character: char) -> bool {
    let is_bidi_mark = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    character.is_control() || is_bidi_mark
}

fn escape_controls(text: &str, is_allowed: impl Fn(char) -> bool) -> Cow<'_, str> {
    let needs_escape = |character| is_terminal_control(character) && !is_allowed(character);
    if !text.contains(needs_escape) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match needs_escape(character) {
            true if character.is_ascii() => out.extend(character.escape_default()),
            true => out.extend(character.escape_unicode()),
            false => out.push(character),
        }
    }
    out.into()
}

/// Keeps line breaks, but escapes everything else that would manipulate a terminal.
#[must_use]
pub fn escape_multiline(text: &str) -> Cow<'_, str> {
    escape_controls(text, |character| matches!(character, '\n' | '\t'))
}

/// Escapes all control characters, including line breaks, in user-supplied names and values.
#[must_use]
pub fn escape_line(text: &str) -> Cow<'_, str> {
    escape_controls(text, |_| false)
}

/// Prints text and, on a terminal, replaces the whole screen with it. Returns false if it was not written.
#[must_use]
pub fn redraw(text: &str) -> bool {
    if std::io::stdout().is_terminal() {
        print_raw(&format!("\x1b[H\x1b[2J{}", escape_multiline(text)));
    } else {
        print_raw(text);
    }
    OUTPUT_ERROR.get().is_none()
}

/// Prints a value as JSON.
pub fn print_json(value: &impl Serialize) {
    // Reports are plain structs of strings and numbers, which always serialise.
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    print(&format!("{text}\n"));
}

/// Prints a message to standard error.
pub fn warn(text: &str) {
    print_stderr(text);
}

/// Prints the reason why a command failed.
pub fn fail(error: &dyn Display) -> ExitCode {
    print_stderr(&format!("hyperbytedb: {error}"));
    ExitCode::FAILURE
}

fn print_stderr(text: &str) {
    // Error messages from other servers and libraries may also contain URLs with credentials.
    let text = &redact_urls_in(text);
    let text = if std::io::stderr().is_terminal() {
        escape_multiline(text)
    } else {
        text.into()
    };
    // If standard error is closed, the message cannot be reported anywhere.
    let _ignored = writeln!(std::io::stderr(), "{text}");
}

/// Ends a command. Prints the error, if any, and returns an exit status that scripts can distinguish.
pub fn report_outcome(outcome: Result<(), impl Into<CommandError>>) -> ExitCode {
    let Err(error) = outcome else {
        return ExitCode::SUCCESS;
    };
    let error = error.into();
    let _failed = fail(&error);
    ExitCode::from(exit_status(&error))
}

/// The exit status of a command that ends with this error.
#[must_use]
pub fn exit_status(error: &CommandError) -> u8 {
    if error.is::<PartialFailure>() {
        return EXIT_PARTIAL;
    }
    if error.is::<ConfigError>() || error.is::<InvalidLoginError>() {
        return EXIT_MISCONFIGURED;
    }

    match error.downcast_ref() {
        Some(
            ConnectionError::Unreachable { .. }
            | ConnectionError::WrongServer { .. }
            | ConnectionError::Untrusted(_),
        ) => EXIT_UNREACHABLE,
        Some(ConnectionError::DataMismatch(_)) => EXIT_DATA_MISMATCH,
        Some(ConnectionError::NotCompared(_)) => EXIT_PARTIAL,
        _ => EXIT_FAILURE,
    }
}

/// Formats a value for display.
#[must_use]
pub fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".to_string(),
        other => other.to_string(),
    }
}

/// Formats rows as a table with aligned columns.
#[must_use]
pub fn format_table(rows: &[Vec<String>]) -> String {
    let rows: Vec<Vec<_>> = rows
        .iter()
        .map(|row| row.iter().map(|cell| escape_line(cell)).collect())
        .collect();
    let column_count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |index: usize| {
        let cells = rows.iter().filter_map(|row| row.get(index));
        cells
            .map(|cell| measure_text_width(cell))
            .max()
            .unwrap_or(0)
    };
    let widths: Vec<usize> = (0..column_count).map(width).collect();
    let mut text = String::new();
    for row in &rows {
        let cells = row
            .iter()
            .zip(&widths)
            .map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None));
        let line = cells.collect::<Vec<_>>().join("  ");
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Truncates lines to the width of a terminal and ends them with `…`.
#[must_use]
pub fn truncate_lines(text: &str, width: usize) -> String {
    text.lines()
        .map(|line| format!("{}\n", truncate_str(line, width, "…")))
        .collect()
}

/// Formats a size for display.
pub fn format_bytes(bytes: u64) -> String {
    HumanBytes(bytes).to_string()
}

/// Formats a count with its noun.
pub fn format_count(count: u64, noun: &str) -> String {
    match count {
        1 => format!("1 {noun}"),
        _ => format!("{count} {noun}s"),
    }
}

/// Formats a time in nanoseconds since 1970 for display.
pub fn format_time(nanoseconds: i64) -> String {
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
    fn control_characters_are_escaped() {
        let text = "a\x1b[2Jb\nc\u{9b}2J\u{202e}";
        assert_eq!(escape_multiline(text), "a\\u{1b}[2Jb\nc\\u{9b}2J\\u{202e}");
        let rows = [["a\nb".to_string(), "ä".to_string()].to_vec()];
        assert_eq!(format_table(&rows), "a\\nb  ä\n");
    }

    #[test]
    fn table_pads_to_a_cell_of_any_width() {
        let rows = [100_000, 0].map(|width| vec!["x".repeat(width), "y".to_string()]);
        let table = format_table(&rows);
        assert!(table.lines().map(str::len).eq([100_003, 100_003]));
    }

    #[test]
    fn chinese_character_counts_as_two_columns() {
        let rows = ["温度", "abc"].map(|name| vec![name.to_string(), "1".to_string()]);
        assert_eq!(format_table(&rows), "温度  1\nabc   1\n");
        assert_eq!(truncate_lines("温度计", 5), "温度…\n");
    }

    #[test]
    fn long_lines_are_truncated() {
        assert_eq!(truncate_lines("äbc\näbcd\n\n", 3), "äbc\näb…\n\n");
    }

    #[test]
    fn sizes_times_and_counts_are_human_readable() {
        assert_eq!(format_bytes(1023), "1023 B");
        assert_eq!(format_bytes(1536), "1.50 KiB");
        assert_eq!(format_bytes(5 << 40), "5.00 TiB");
        assert_eq!(
            format_time(1_600_000_000_000_000_000),
            "2020-09-13T12:26:40Z"
        );
        assert_eq!(format_time(TIME_MAX), "the end");
        assert_eq!(
            (format_count(1, "file"), format_count(2, "file")),
            ("1 file".into(), "2 files".into())
        );
    }
}
