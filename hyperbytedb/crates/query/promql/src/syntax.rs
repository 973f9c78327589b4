//! Guards the library that parses PromQL, and reads the parts of a request that use its syntax.

use std::borrow::Cow;
use std::panic::catch_unwind;
use std::sync::LazyLock;
use std::time::Duration;

use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr, VectorSelector};
use regex::{Captures, Regex};

use crate::{Error, Matcher, NAME_LABEL, Result};

/// The parser recurses, and 4,000 operators overflow the stack of a thread.
const MAX_OPERATORS: usize = 1000;

/// The tokens that matter before parsing. Names are matched so that their digits and letters count as nothing else.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?xs-u)
        (?<literal> (?u: "(?:[^"\\]|\\.)*" | '(?:[^'\\]|\\.)*' | `[^`]*` ) | \.?[0-9][\w.]* )
        | (?<space> (?u: \s | \#[^\n]* )+ )
        | (?<operator> [-+*/%^(\[<>] | [=!]= | (?i: and | or | unless | atan2 ) \b )
        | [A-Za-z_:][\w:]*"#;
    Regex::new(pattern).expect("the pattern is a constant")
});

pub(crate) fn parse(text: &str) -> Result<Expr> {
    // Each operator has at least one byte.
    if text.len() > MAX_OPERATORS {
        let tokens = TOKEN.captures_iter(text);
        let mut operators = tokens.filter(|token| token.name("operator").is_some());
        if operators.nth(MAX_OPERATORS).is_some() {
            return Err(Error::Invalid(format!(
                "the expression has more than {MAX_OPERATORS} operators and brackets; split it, or use a pattern in a matcher"
            )));
        }
    }

    let text = without_raw_strings(text);
    // The library panics at some numbers, such as a range of 1e300 seconds.
    catch_unwind(|| parser::parse(&text))
        .unwrap_or_else(|_| Err("a duration or a time is out of range".to_string()))
        .map_err(|reason| Error::Invalid(format!("parse error: {reason}")))
}

/// Between backticks, a backslash stands for itself. The library would read an escape there, so it gets double quotes.
fn without_raw_strings(text: &str) -> Cow<'_, str> {
    if !text.contains('`') {
        return Cow::Borrowed(text);
    }

    TOKEN.replace_all(text, |token: &Captures<'_>| {
        let Some(raw) = token[0]
            .strip_prefix('`')
            .and_then(|rest| rest.strip_suffix('`'))
        else {
            return token[0].to_string();
        };
        let escaped = raw
            .replace('\\', r"\\")
            .replace('"', "\\\"")
            .replace('\n', r"\n");
        format!("\"{escaped}\"")
    })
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
            matchers(&selector)
        }
        _ => Err(Error::Invalid(
            "parse error: expected a selector such as up{job=\"node\"}".to_string(),
        )),
    }
}

/// Makes a pattern match whole values, and its dot match a line break too.
pub(crate) fn anchor(pattern: &str) -> std::result::Result<String, String> {
    // On its own, `a)|(b` is invalid. Between the anchors it would be valid, and escape from them.
    re2_syntax::translate_regex(pattern).map_err(|error| error.to_string())?;

    let flags = if pattern.contains('.') { "s" } else { "" };
    Ok(format!("^(?{flags}:{pattern})$"))
}

pub(crate) fn matchers(selector: &VectorSelector) -> Result<Vec<Matcher>> {
    if !selector.matchers.or_matchers.is_empty() {
        return Err(Error::Unsupported("`or` between matchers".to_string()));
    }

    let name = selector.name.iter().map(|name| {
        Ok(Matcher {
            label: NAME_LABEL.to_string(),
            value: name.clone(),
            is_pattern: false,
            is_negated: false,
        })
    });
    let others = selector.matchers.matchers.iter().map(|matcher| {
        let is_pattern = matches!(matcher.op, MatchOp::Re(_) | MatchOp::NotRe(_));
        let value = if is_pattern {
            anchor(&matcher.value).map_err(Error::Invalid)?
        } else {
            matcher.value.clone()
        };

        Ok(Matcher {
            label: matcher.name.clone(),
            value,
            is_pattern,
            is_negated: matches!(matcher.op, MatchOp::NotEqual | MatchOp::NotRe(_)),
        })
    });
    name.chain(others).collect()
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

        for part in ["(", "-", "m+", "m or ", "m == "] {
            let error = parse(&format!("{}m", part.repeat(MAX_OPERATORS + 1))).unwrap_err();
            assert!(error.to_string().contains("more than 1000"), "{error}");
        }
    }
}
