//! Keeps memory addresses out of results, since they would help to attack the SQL engine.
//!
//! The value of an aggregate's state is a pointer, and the format `RawBLOB` writes values as they lie in memory. Arrow
//! would do the same, which [`crate::settings`] prevents.

use sql_protocol::EngineError;
use sql_syntax::{Token, TokenKind, quote_string, tokenize};

use crate::error::{code, engine_error};
use crate::statement::{Statement, is_name};

const RAW_FORMAT: &str = "RawBLOB";

/// The tables of `system` that show stack traces. They must be dropped, since chDB lets every user read that database
/// whatever the grants say.
pub const TABLES_WITH_TRACES: [&str; 3] = ["errors", "stack_trace", "jemalloc_profile_text"];

/// What to do with a state that a format cannot hold.
pub(crate) const STATE_ADVICE: &str =
    "select finalizeAggregation(state) or toString(state), or use the format Native";

/// Returns the text to run in place of the statement's body, if the format could show an address.
///
/// The types are checked while the statement runs, because they can depend on its rows.
#[must_use]
pub fn guard_raw_result(statement: &Statement<'_>, format: &str) -> Option<String> {
    if !format.eq_ignore_ascii_case(RAW_FORMAT) || !statement.is_query() {
        return None;
    }

    let has_state = r"match(toTypeName(tuple(*)), '\\bAggregateFunction\\(')";
    let message = format!("{RAW_FORMAT} cannot hold the state of an aggregate; {STATE_ADVICE}");
    Some(format!(
        "SELECT * FROM ({}) WHERE NOT throwIf({has_state}, {})",
        statement.body.trim_end_matches(','),
        quote_string(&message)
    ))
}

/// # Errors
/// If `formatRow` or `formatRowNoNewline` may be called with the format `RawBLOB`. Parameters can name a function, and
/// some settings hold expressions.
pub fn refuse_raw_rows<'a>(
    statement: &Statement<'_>,
    mut parameters: impl Iterator<Item = &'a String>,
) -> Result<(), EngineError> {
    let settings = statement.settings.iter().chain(&statement.nested_settings);
    let mut values = settings.flat_map(|setting| tokenize(&setting.sql));
    let has_identifiers = tokenize(statement.body).any(|token| token.is_keyword("identifier"));

    if may_format_raw_row(statement.body)
        || values.any(|value| setting_may_format_raw_row(&value))
        || (has_identifiers && parameters.any(|value| may_format_raw_row(value)))
    {
        let message =
            format!("the format of formatRow must be a string literal other than '{RAW_FORMAT}'");
        return Err(engine_error(code::BAD_ARGUMENTS, message));
    }
    Ok(())
}

/// A map can be written as a string, so the strings in a string count too.
fn setting_may_format_raw_row(value: &Token<'_>) -> bool {
    let text = value.value();
    value.kind == TokenKind::String
        && (may_format_raw_row(&text)
            || tokenize(&text).any(|inner| may_format_raw_row(&inner.value())))
}

fn may_format_raw_row(text: &str) -> bool {
    let tokens: Vec<_> = tokenize(text).collect();
    let formats_row = |token: &Token<'_>| {
        is_name(token) && matches!(&*token.value(), "formatRow" | "formatRowNoNewline")
    };
    let has_other_format = |arguments: &[Token<'_>]| match arguments {
        [open, format, comma, ..] => {
            open.is_symbol('(')
                && format.kind == TokenKind::String
                && !format.value().eq_ignore_ascii_case(RAW_FORMAT)
                && comma.is_symbol(',')
        }
        _ => false,
    };

    (0..tokens.len()).any(|i| formats_row(&tokens[i]) && !has_other_format(&tokens[i + 1..]))
}
