//! Fingerprints of statements, and redaction of passwords.

use std::fmt;

use crate::ast::Statement;
use crate::printer::{Printer, REDACTED};

/// Prints a statement with each literal replaced by `?`, so that statements of the same shape have the same text. Names
/// are kept; passwords are never printed.
pub fn normalise(statement: &Statement) -> String {
    struct Masked<'a>(&'a Statement);
    impl fmt::Display for Masked<'_> {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            Printer { out: f, mask: true }.statement(self.0)
        }
    }
    Masked(statement).to_string()
}

/// Replaces possible passwords in a query by `[REDACTED]`: after `WITH PASSWORD`, and after the `=` that follows
/// `PASSWORD FOR`, even if the text is not a valid statement.
///
/// This follows InfluxDB's sanitiser, except that a quoted password is redacted up to its closing quote, or to the end
/// of the text without one.
pub fn redact_passwords(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(word_start) = find_word(rest, "password") {
        let (before, tail) = rest.split_at(word_start + "password".len());
        out.push_str(before);
        rest = tail;
        let start = if ends_with_word(&before[..word_start], "with") {
            find_value_after_hash(tail).or_else(|| leading_trivia_len(tail))
        } else {
            find_value_after_equals(tail)
        };
        if let Some(start) = start {
            let password = &tail[start..];
            let length = password_length(password);
            if length > 0 {
                out.push_str(&tail[..start]);
                out.push_str(REDACTED);
                rest = &password[length..];
            }
        }
    }
    out.push_str(rest);
    out
}

/// Finds `word` in `text`, ignoring case.
fn find_word(text: &str, word: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    bytes
        .windows(word.len())
        .position(|window| window.eq_ignore_ascii_case(word.as_bytes()))
}

fn ends_with_word(text: &str, word: &str) -> bool {
    let trimmed = trim_trailing_trivia(text);
    let start = trimmed.len().saturating_sub(word.len());
    trimmed.len() < text.len()
        && trimmed
            .get(start..)
            .is_some_and(|end| end.eq_ignore_ascii_case(word))
}

fn trim_trailing_trivia(text: &str) -> &str {
    let mut text = text.trim_end();
    while let Some(open) = text.strip_suffix("*/").and_then(|text| text.rfind("/*")) {
        text = text[..open].trim_end();
    }
    text
}

/// The length of the leading whitespace and comments, in bytes.
fn leading_trivia_len(text: &str) -> Option<usize> {
    let mut rest = text.trim_start();
    while let Some(comment) = rest.strip_prefix("/*") {
        rest = comment.split_once("*/")?.1.trim_start();
    }
    Some(text.len() - rest.len())
}

/// The position of the quoted value after `HASH`.
fn find_value_after_hash(tail: &str) -> Option<usize> {
    let word_start = leading_trivia_len(tail)?;
    let end = word_start + "hash".len();
    let has_hash_keyword = tail.get(word_start..end)?.eq_ignore_ascii_case("hash");
    let start = end + leading_trivia_len(&tail[end..])?;
    (has_hash_keyword && tail[start..].starts_with(['\'', '"'])).then_some(start)
}

/// The position of the value after `FOR user =`.
fn find_value_after_equals(tail: &str) -> Option<usize> {
    let trivia_len = leading_trivia_len(tail)?;
    let word = tail.get(trivia_len..trivia_len + 3)?;
    if trivia_len == 0 || !word.eq_ignore_ascii_case("for") {
        return None;
    }
    let equals = trivia_len + tail[trivia_len..].find('=')? + 1;
    Some(equals + leading_trivia_len(&tail[equals..])?)
}

/// The length of the password at the start of a text, in bytes. It ends at the closing quote, or at whitespace or `;`
/// if it is not quoted.
fn password_length(text: &str) -> usize {
    let mut chars = text.char_indices();
    let Some((_, quote @ ('\'' | '"'))) = chars.next() else {
        return text
            .find(|c: char| c.is_whitespace() || c == ';')
            .unwrap_or(text.len());
    };
    let mut escaped = false;
    for (index, c) in chars {
        if escaped {
            escaped = false;
        } else if c == '\\' {
            escaped = true;
        } else if c == quote {
            return index + c.len_utf8();
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_statement;

    #[test]
    fn normalise_masks_literals() {
        for (text, masked) in [
            (
                "SELECT mean(v) + 1.5 FROM db.rp.m WHERE a = 'x' AND b =~ /y/ AND time > now() - 1h GROUP BY time(5m), * fill(3) LIMIT 10 tz('UTC')",
                "SELECT mean(v) + ? FROM db.rp.m WHERE a = ? AND b =~ ? AND time > now() - ? GROUP BY time(?), * fill(?) LIMIT ? TZ(?)",
            ),
            (
                "create user u with password 'geheim'",
                "CREATE USER u WITH PASSWORD [REDACTED]",
            ),
            (
                "SET PASSWORD FOR u = 'geheim'",
                "SET PASSWORD FOR u = [REDACTED]",
            ),
            ("DROP SHARD 3", "DROP SHARD ?"),
            (
                "ALTER RETENTION POLICY a ON b DURATION 1h",
                "ALTER RETENTION POLICY a ON b DURATION ?",
            ),
        ] {
            let statement = parse_statement(text).expect(text);
            assert_eq!(normalise(&statement), masked);
        }
    }

    #[test]
    fn passwords_are_redacted() {
        for (text, redacted) in [
            (
                "CREATE USER a WITH PASSWORD 'b c' WITH ALL PRIVILEGES",
                "CREATE USER a WITH PASSWORD [REDACTED] WITH ALL PRIVILEGES",
            ),
            (
                "create user a with   password \"b\"; x",
                "create user a with   password [REDACTED]; x",
            ),
            (
                "CREATE USER a WITH PASSWORD hash 'b c' x",
                "CREATE USER a WITH PASSWORD hash [REDACTED] x",
            ),
            (
                "CREATE USER a WITH PASSWORD b",
                "CREATE USER a WITH PASSWORD [REDACTED]",
            ),
            (
                "CREATE USER a WITH PASSWORD 'it\\'s' x",
                "CREATE USER a WITH PASSWORD [REDACTED] x",
            ),
            (
                "CREATE USER a WITH PASSWORD 'open ended",
                "CREATE USER a WITH PASSWORD [REDACTED]",
            ),
            (
                "SET PASSWORD FOR \"u\" = 'p'; SET PASSWORD FOR v='q'",
                "SET PASSWORD FOR \"u\" = [REDACTED]; SET PASSWORD FOR v=[REDACTED]",
            ),
            (
                "SET PASSWORD/**/FOR u = 'p'",
                "SET PASSWORD/**/FOR u = [REDACTED]",
            ),
            (
                "WITH/* x */PASSWORD/**/'p'",
                "WITH/* x */PASSWORD/**/[REDACTED]",
            ),
            ("SELECT password FROM t", "SELECT password FROM t"),
            ("password for é", "password for é"),
            ("WITH PASSWORD", "WITH PASSWORD"),
            ("", ""),
        ] {
            assert_eq!(redact_passwords(text), redacted);
        }
    }
}
