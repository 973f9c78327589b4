//! Regular expressions in InfluxDB's syntax.

use std::num::NonZeroUsize;
use std::sync::LazyLock;

use lru::LruCache;
use parking_lot::Mutex;
use re2_syntax::translate_regex;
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

/// Compiles a pattern in InfluxDB's syntax. The result only tells whether a text matches.
///
/// # Errors
/// [`QueryError::Invalid`] when the pattern is invalid or too large.
pub fn compile(pattern: &str) -> Result<Regex, QueryError> {
    if let Some(regex) = PATTERN_CACHE.lock().get(pattern) {
        return Ok(regex.clone());
    }
    let translated =
        translate_regex(pattern).map_err(|error| QueryError::Invalid(error.to_string()))?;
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
    fn text_that_rust_would_read_as_syntax_is_literal() {
        assert!(matches(r"^\<idle\>$", "<idle>"));
        assert!(!matches(r"^\<idle\>$", "idle"));
        assert!(matches("^/users/{id}$", "/users/{id}"));
        assert!(matches(r"^a\b{end}$", "a{end}"));
        assert!(matches("^[+--]$", ","));
        assert!(matches("^[:alpha:]$", ":"));
        assert!(matches("^a{ 1}$", "a{ 1}"));
    }

    #[test]
    fn non_boundary_inside_a_character_hides_no_match() {
        assert!(!matches(r"\B", "aéa"));
        assert!(matches(r"\B|aéa", "aéa"));
    }

    #[test]
    fn invalid_pattern_is_rejected() {
        assert!(compile("(").is_err());
    }
}
