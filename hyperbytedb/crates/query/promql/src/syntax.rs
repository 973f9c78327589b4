//! Guards the library that parses PromQL, and reads the parts of a request that use its syntax.

use std::panic::catch_unwind;
use std::sync::LazyLock;
use std::time::Duration;

use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr, VectorSelector};
use regex::{Captures, Regex};

use crate::patterns::PatternBudget;
use crate::{Error, Matcher, NAME_LABEL, Result};

/// The parser recurses, and 4,000 operators overflow the stack of a thread.
const MAX_OPERATORS: usize = 1000;
const MAX_MATCHERS: usize = 1000;
/// Parsing takes a hundred times the memory of the text.
const MAX_LENGTH_KIB: usize = 256;

/// The library would compile each pattern in Rust's syntax, and without a limit. It therefore gets a matcher with `=`, whose
/// value begins with one of these marks. Unicode reserves their first character for such uses within a program.
const PATTERN_MARK: &str = "\u{fdd0}=~";
const NEGATED_PATTERN_MARK: &str = "\u{fdd0}!~";

/// The tokens that matter before parsing. Names are matched so that their digits and letters count as nothing else.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?xs-u)
        (?<literal> (?u: "(?:[^"\\]|\\.)*" | '(?:[^'\\]|\\.)*' | `[^`]*` ) | \.?[0-9][\w.]* )
        | (?<space> (?u: \s | \#[^\n]* )+ )
        | (?<operator> [-+*/%^(\[] | [<>]=? | == | (?i: and | or | unless | atan2 ) \b )
        | (?<matcher> [=!]~ | !?= )
        | [A-Za-z_:][\w:]*"#;
    Regex::new(pattern).expect("the pattern is a constant")
});

/// The library does not know these experimental modifiers, so its message would not name them.
static UNKNOWN_MODIFIER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)(?:[\]}] ?|\w )(anchored|smoothed)\b").expect("the pattern is a constant")
});

pub(crate) fn parse(text: &str) -> Result<Expr> {
    check_size(text)?;

    let text = for_library(text)?;
    // The library panics at some numbers, such as a range of 1e300 seconds.
    catch_unwind(|| parser::parse(&text))
        .unwrap_or_else(|_| Err("a duration or a time is out of range".to_string()))
        .map_err(|reason| parse_error(&text, &reason))
}

fn parse_error(text: &str, reason: &str) -> Error {
    if let Some(found) = UNKNOWN_MODIFIER.captures(&normalize(text)) {
        return Error::Unsupported(format!("the modifier {}", &found[1]));
    }

    let reason = reason
        .replace(PATTERN_MARK, "")
        .replace(NEGATED_PATTERN_MARK, "");
    Error::Invalid(format!("parse error: {reason}"))
}

fn check_size(text: &str) -> Result<()> {
    // Each token has at least one byte.
    let has_more = |kind: &str, limit: usize| {
        let mut tokens = TOKEN
            .captures_iter(text)
            .filter(|token| token.name(kind).is_some());
        text.len() > limit && tokens.nth(limit).is_some()
    };

    let excess = if text.len() > MAX_LENGTH_KIB << 10 {
        format!("{MAX_LENGTH_KIB} KiB")
    } else if has_more("operator", MAX_OPERATORS) {
        format!("{MAX_OPERATORS} operators and brackets")
    } else if has_more("matcher", MAX_MATCHERS) {
        // `!=` between vectors counts as a matcher.
        format!("{MAX_MATCHERS} operators that compare labels")
    } else {
        return Ok(());
    };
    Err(Error::Invalid(format!(
        "the expression has more than {excess}; split it, or use a pattern that stands for many values"
    )))
}

/// Rewrites what the library would read differently from Prometheus: patterns, and text between backticks.
fn for_library(text: &str) -> Result<String> {
    let mut pending_mark = None;
    let mut lacks_pattern = false;

    let rewritten = TOKEN.replace_all(text, |token: &Captures<'_>| {
        let written = &token[0];
        if token.name("space").is_some() {
            return written.to_string();
        }

        let mark = pending_mark.take();
        if written.starts_with(['"', '\'', '`']) {
            return marked_string(written, mark.unwrap_or_default());
        }
        lacks_pattern |= mark.is_some();
        pending_mark = match written {
            "=~" => Some(PATTERN_MARK),
            "!~" => Some(NEGATED_PATTERN_MARK),
            _ => return written.to_string(),
        };
        "=".to_string()
    });

    if lacks_pattern || pending_mark.is_some() {
        let message = "parse error: =~ and !~ need a pattern in quotes after them";
        return Err(Error::Invalid(message.to_string()));
    }
    Ok(rewritten.into_owned())
}

/// Between backticks, a backslash stands for itself. The library would read an escape there, so it gets double quotes.
fn marked_string(literal: &str, mark: &str) -> String {
    let (quote, rest) = literal.split_at(1);
    let Some(raw) = rest.strip_suffix('`') else {
        return format!("{quote}{mark}{rest}");
    };

    let escaped = raw
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n");
    format!("\"{mark}{escaped}\"")
}

/// The text in one line, with `?` for its strings and numbers, and without comments.
#[must_use]
pub fn normalize(text: &str) -> String {
    let replaced = TOKEN.replace_all(text, |token: &Captures<'_>| {
        match (token.name("literal"), token.name("space")) {
            (Some(_), _) => "?".to_string(),
            (_, Some(_)) => " ".to_string(),
            _ => token[0].to_string(),
        }
    });
    replaced.trim().to_string()
}

/// Reads a duration such as `1m30s`, or a number of seconds.
#[must_use]
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    let duration = match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok()?,
        // The library refuses a duration of 0.
        Err(_) if text == "0s" => Duration::ZERO,
        Err(_) => promql_parser::util::parse_duration(text).ok()?,
    };
    duration.as_millis().try_into().ok()
}

/// Reads a selector without `offset` and `@`, as in the parameter `match[]`.
///
/// # Errors
/// When the text is anything else.
pub fn parse_selector(text: &str) -> Result<Vec<Matcher>> {
    match parse(text)? {
        Expr::VectorSelector(selector) if selector.offset.is_none() && selector.at.is_none() => {
            matchers(&selector, &mut PatternBudget::default())
        }
        _ => Err(Error::Invalid(
            "parse error: expected a selector such as up{job=\"node\"}".to_string(),
        )),
    }
}

pub(crate) fn matchers(
    selector: &VectorSelector,
    patterns: &mut PatternBudget,
) -> Result<Vec<Matcher>> {
    if !selector.matchers.or_matchers.is_empty() {
        return Err(Error::Unsupported("`or` between matchers".to_string()));
    }

    let name = selector.name.iter().map(|name| Matcher {
        label: NAME_LABEL.to_string(),
        value: name.clone(),
        is_pattern: false,
        is_negated: false,
    });
    let mut matchers: Vec<Matcher> = name.collect();
    let mut needs_a_label = selector.name.is_some();

    for parsed in &selector.matchers.matchers {
        let negated_pattern = parsed.value.strip_prefix(NEGATED_PATTERN_MARK);
        let pattern = negated_pattern.or(parsed.value.strip_prefix(PATTERN_MARK));
        let is_negated = negated_pattern.is_some() || parsed.op == MatchOp::NotEqual;
        let (value, matches_empty_text) = match pattern {
            Some(pattern) => {
                let anchored = patterns.anchor(pattern).map_err(Error::Invalid)?;
                (anchored.text, anchored.matches_empty_text)
            }
            None => (parsed.value.clone(), parsed.value.is_empty()),
        };

        needs_a_label |= matches_empty_text == is_negated;
        matchers.push(Matcher {
            label: parsed.name.clone(),
            value,
            is_pattern: pattern.is_some(),
            is_negated,
        });
    }

    if !needs_a_label {
        let message = "parse error: vector selector must contain at least one non-empty matcher";
        return Err(Error::Invalid(message.to_string()));
    }
    Ok(matchers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalized_text_keeps_names_but_no_literal_or_comment() {
        let text = "rate(http2_total{path=~'/a#b', ü=\"x\\\"\"}[5m]) # secret\n  > 0.5 or order";
        assert_eq!(
            normalize(text),
            "rate(http2_total{path=~?, ü=?}[?]) > ? or order"
        );
    }

    #[test]
    fn text_between_backticks_has_no_escapes() {
        for value in [r"\d+", r"C:\new\\", "\"a\"\n'ü'", "\\", ""] {
            let matchers = parse_selector(&format!("m{{a='`', b=`{value}`}} # `")).unwrap();
            assert_eq!([&matchers[1].value, &matchers[2].value], ["`", value]);
        }
    }

    #[test]
    fn operators_are_limited_but_a_long_pattern_is_not() {
        let hosts: Vec<String> = (0..2000).map(|number| format!("web-{number}")).collect();
        assert!(parse(&format!("up{{host=~'{}'}}", hosts.join("|"))).is_ok());

        for part in ["(", "-", "m+", "m or ", "m == ", "m != ", "m >= "] {
            let error = parse(&format!("{}m", part.repeat(MAX_OPERATORS + 1))).unwrap_err();
            assert!(error.to_string().contains("more than 1000"), "{error}");
        }
    }
}
