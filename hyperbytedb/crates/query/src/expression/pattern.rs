//! Regular expressions in InfluxDB's syntax.

use std::fmt::Write as _;
use std::num::NonZeroUsize;
use std::sync::LazyLock;

use lru::LruCache;
use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};

use crate::error::QueryError;

/// The maximum size of a compiled pattern, in bytes.
const MAX_COMPILED_BYTES: usize = 8 << 20;

/// The number of cached patterns. Dashboards send the same patterns repeatedly, and compiling one takes longer than
/// running a small query.
const MAX_CACHED_PATTERNS: NonZeroUsize = NonZeroUsize::new(64).unwrap();
/// The maximum size of a cached pattern, and of its DFA cache, in bytes.
const MAX_CACHED_PATTERN_BYTES: usize = 256 << 10;

static PATTERN_CACHE: LazyLock<Mutex<LruCache<String, Regex>>> =
    LazyLock::new(|| Mutex::new(LruCache::new(MAX_CACHED_PATTERNS)));

/// Compiles a pattern in Go's syntax.
///
/// In Go, `\d`, `\s`, `\w` and `\b` match only ASCII, and `[…]` supports neither nested classes nor set operations.
///
/// # Errors
/// [`QueryError::Invalid`] when the pattern is invalid or too large.
pub fn compile(pattern: &str) -> Result<Regex, QueryError> {
    if let Some(regex) = PATTERN_CACHE.lock().get(pattern) {
        return Ok(regex.clone());
    }
    let translated = translate(pattern);
    let cacheable = RegexBuilder::new(&translated)
        .size_limit(MAX_CACHED_PATTERN_BYTES)
        .dfa_size_limit(MAX_CACHED_PATTERN_BYTES)
        .build();
    if let Ok(regex) = cacheable {
        PATTERN_CACHE.lock().put(pattern.to_string(), regex.clone());
        return Ok(regex);
    }
    RegexBuilder::new(&translated)
        .size_limit(MAX_COMPILED_BYTES)
        .build()
        .map_err(|error| {
            let reason = error.to_string();
            let reason = reason.lines().last().unwrap_or_default().trim();
            QueryError::Invalid(format!("error parsing regexp `{pattern}`: {reason}"))
        })
}

fn translate(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len() + 8);
    let mut chars = pattern.chars().peekable();
    let mut in_class = false;
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next() {
                Some('d') => out.push_str("[0-9]"),
                Some('D') => out.push_str("[^0-9]"),
                Some('s') => out.push_str("[\\t\\n\\f\\r ]"),
                Some('S') => out.push_str("[^\\t\\n\\f\\r ]"),
                Some('w') => out.push_str("[0-9A-Za-z_]"),
                Some('W') => out.push_str("[^0-9A-Za-z_]"),
                Some('b') if !in_class => out.push_str("(?-u:\\b)"),
                Some('Q') => push_quoted_literal(&mut chars, &mut out),
                Some('/') => out.push('/'),
                Some(other) => {
                    out.push('\\');
                    out.push(other);
                }
                None => out.push('\\'),
            },
            '[' if in_class && chars.peek() != Some(&':') => out.push_str("\\["),
            '[' if !in_class => {
                in_class = true;
                out.push('[');
                if chars.peek() == Some(&'^') {
                    out.push('^');
                    chars.next();
                }
                if chars.peek() == Some(&']') {
                    out.push_str("\\]");
                    chars.next();
                }
            }
            '[' => {
                // A named class such as [:alpha:] inside a class.
                out.push('[');
                for inner in chars.by_ref() {
                    out.push(inner);
                    if inner == ']' {
                        break;
                    }
                }
            }
            ']' if in_class => {
                in_class = false;
                out.push(']');
            }
            '&' | '~' if in_class => {
                let _ = write!(out, "\\{c}");
            }
            other => out.push(other),
        }
    }
    out
}

/// Copies the literal text of `\Q…\E`.
fn push_quoted_literal(chars: &mut std::iter::Peekable<std::str::Chars<'_>>, out: &mut String) {
    let mut text = String::new();
    while let Some(c) = chars.next() {
        if c == '\\' && chars.peek() == Some(&'E') {
            chars.next();
            break;
        }
        text.push(c);
    }
    out.push_str(&regex::escape(&text));
}

#[cfg(test)]
mod tests {
    use super::compile;

    fn matches(pattern: &str, text: &str) -> bool {
        compile(pattern).expect("a valid pattern").is_match(text)
    }

    #[test]
    fn character_classes_match_only_ascii() {
        assert!(matches(r"^\d+$", "123"));
        assert!(!matches(r"^\d+$", "١٢"));
        assert!(!matches(r"^\w$", "ü"));
        assert!(matches(r"^[\d,]+$", "1,2"));
    }

    #[test]
    fn brackets_inside_classes_are_literal() {
        assert!(matches(r"^[[x]$", "["));
        assert!(matches(r"^[a&&b]+$", "a&b"));
        assert!(matches(r"^[[:alpha:]]+$", "abc"));
        assert!(matches(r"^[]]$", "]"));
    }

    #[test]
    fn quoted_text_matches_literally() {
        assert!(matches(r"^\Qa.b\E$", "a.b"));
        assert!(!matches(r"^\Qa.b\E$", "axb"));
        assert!(matches(r"^\/var\/log$", "/var/log"));
    }

    #[test]
    fn invalid_pattern_is_rejected() {
        assert!(compile("(").is_err());
    }
}
