//! Regular expressions in InfluxDB's syntax.

use std::num::NonZeroUsize;
use std::sync::LazyLock;

use lru::LruCache;
use parking_lot::Mutex;
use re2_syntax::{listed_texts, translate_regex};
use regex::{Regex, RegexBuilder};
use storage::ValuePattern;

use crate::error::QueryError;

/// The maximum size of a compiled pattern, in bytes.
const MAX_COMPILED_BYTES: usize = 8 << 20;

/// The number of cached patterns. Dashboards send the same patterns repeatedly, and compiling one takes longer than
/// running a small query.
const MAX_CACHED_PATTERNS: NonZeroUsize = NonZeroUsize::new(64).unwrap();
/// The maximum size of a cached pattern, and of its DFA cache, in bytes.
const MAX_CACHED_PATTERN_BYTES: usize = 256 << 10;

/// The memory of a listed text apart from its characters.
const LISTED_TEXT_BYTES: usize = 32;

type PatternCache<T> = LazyLock<Mutex<LruCache<String, T>>>;

static PATTERN_CACHE: PatternCache<Regex> =
    LazyLock::new(|| Mutex::new(LruCache::new(MAX_CACHED_PATTERNS)));
static LIST_CACHE: PatternCache<ValuePattern> =
    LazyLock::new(|| Mutex::new(LruCache::new(MAX_CACHED_PATTERNS)));

/// A pattern that tells whether a text matches. A list of texts is a set, which needs no compiling.
#[derive(Debug, Clone)]
pub enum TextPattern {
    List(ValuePattern),
    Regex(Regex),
}

impl TextPattern {
    /// Parses a pattern in InfluxDB's syntax.
    ///
    /// # Errors
    /// As [`compile`].
    pub fn new(pattern: &str) -> Result<Self, QueryError> {
        if let Some(list) = LIST_CACHE.lock().get(pattern) {
            return Ok(Self::List(list.clone()));
        }
        let Some(texts) = listed_texts(pattern) else {
            return compile(pattern).map(Self::Regex);
        };

        // A statement asks for its patterns again for each measurement.
        let bytes = 2 * pattern.len() + texts.len() * LISTED_TEXT_BYTES;
        let list = ValuePattern::one_of(texts);
        if bytes <= MAX_CACHED_PATTERN_BYTES {
            LIST_CACHE.lock().put(pattern.to_string(), list.clone());
        }
        Ok(Self::List(list))
    }

    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        match self {
            Self::List(list) => list.is_match(text),
            Self::Regex(regex) => regex.is_match(text),
        }
    }

    /// The pattern for a search in the series index.
    #[must_use]
    pub fn for_index(self) -> ValuePattern {
        match self {
            Self::List(list) => list,
            Self::Regex(regex) => ValuePattern::new(regex),
        }
    }
}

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
    use test_support::random::{SeededRng, seed};

    use super::{TextPattern, compile};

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
    fn random_pattern_that_is_taken_for_a_list_matches_what_its_regex_does() {
        const PARTS: [&str; 24] = [
            "a", "a", "b", "é", "|", "|", "|", r"\.", r"\|", r"\x61", r"\)", "]", "}", r"\", ".",
            "(", ")", "?", "$", "^", "{1}", r"\d", "(?i)", "?i:",
        ];
        const FRAMES: [(&str, &str); 7] = [
            ("^(", ")$"),
            ("^(?:", ")$"),
            ("^(?:(", "))$"),
            ("^", "$"),
            ("(", ")$"),
            ("^(", ")"),
            ("(?m)^(", ")$"),
        ];
        const LETTERS: [&str; 11] = ["", "a", "A", "b", "é", ".", "|", ")", "]", "1", "\n"];
        let mut rng = SeededRng::new(seed());
        let mut lists = 0;
        for _ in 0..3_000 {
            let (start, end) = FRAMES[rng.below(FRAMES.len())];
            let inner: String = (0..rng.below(5))
                .map(|_| PARTS[rng.below(PARTS.len())])
                .collect();
            let source = format!("{start}{inner}{end}");
            let Ok(list @ TextPattern::List(_)) = TextPattern::new(&source) else {
                continue;
            };

            lists += 1;
            let regex = compile(&source).unwrap();
            for text in LETTERS
                .iter()
                .flat_map(|one| LETTERS.map(|other| format!("{one}{other}")))
            {
                assert_eq!(
                    list.is_match(&text),
                    regex.is_match(&text),
                    "{source} on {text:?}"
                );
            }
        }
        assert!(lists > 300, "{lists}");
    }

    #[test]
    fn invalid_pattern_is_rejected() {
        assert!(compile("(").is_err());
    }
}
