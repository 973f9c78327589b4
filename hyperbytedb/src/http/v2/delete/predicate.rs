//! Parses the predicate of a delete: comparisons, joined by `AND` and grouped by parentheses.
//!
//! Whatever is not understood is refused, since a condition that is dropped or always true deletes too much. Beyond
//! InfluxDB 2.x, and like 1.x, it accepts single quotes, `::tag` and comparisons of `time`.

use influxql::ast::{BinaryOp, Expr};

/// The characters that end a word.
const DELIMITERS: [char; 9] = ['(', ')', '"', '\'', '=', '!', '<', '>', '~'];
const TAG_CAST: &str = "::tag";

#[derive(Debug, PartialEq)]
pub enum Condition {
    Equal {
        key: String,
        value: String,
        /// True if the key is followed by `::tag`.
        is_tag: bool,
    },
    /// Compares `time` with an expression of InfluxQL.
    Time(BinaryOp, Expr),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PredicateError {
    #[error("predicate only supports equality operators and conjunctions")]
    Operator,
    #[error(
        "a quote is not closed on its line, or a backslash is not followed by n, a quote or a backslash"
    )]
    Quote,
    #[error("the parentheses do not match")]
    Parentheses,
    #[error(
        "expected key=\"value\" instead of {0:?}; put names with special characters in double quotes"
    )]
    Comparison(String),
    #[error("invalid time: {0}")]
    Time(String),
}

#[derive(Debug, PartialEq)]
enum TokenKind {
    Open,
    Close,
    Operator,
    Word,
    DoubleQuoted(String),
    SingleQuoted(String),
}

struct Token<'a> {
    kind: TokenKind,
    text: &'a str,
    /// The byte offset in the predicate.
    start: usize,
}

impl Token<'_> {
    fn is_word(&self, word: &str) -> bool {
        self.kind == TokenKind::Word && self.text.eq_ignore_ascii_case(word)
    }
}

/// Returns the conditions, all of which must hold. Only the empty text has none.
pub fn parse(predicate: &str) -> Result<Vec<Condition>, PredicateError> {
    if predicate.is_empty() {
        return Ok(Vec::new());
    }
    let predicate = predicate.trim_end().trim_end_matches(';');
    let tokens = tokenize(predicate)?;
    if tokens.iter().any(|token| token.is_word("or")) {
        return Err(PredicateError::Operator);
    }
    // With only one logical operator, parentheses change nothing. They just have to match.
    let mut conditions = Vec::new();
    let mut depth = 0_usize;
    for term in tokens.split(|token| token.is_word("and")) {
        let count =
            |tokens: &[Token<'_>], kind| tokens.iter().filter(|token| token.kind == kind).count();
        let opened = term
            .iter()
            .take_while(|token| token.kind == TokenKind::Open)
            .count();
        let term = &term[opened..];
        // Others belong to the comparison, as in `now()`.
        let closed = count(term, TokenKind::Close).checked_sub(count(term, TokenKind::Open));
        let closed = closed.ok_or(PredicateError::Parentheses)?;
        let (term, end) = term.split_at(term.len() - closed);
        if count(end, TokenKind::Close) != closed {
            return Err(PredicateError::Parentheses);
        }
        depth = (depth + opened)
            .checked_sub(closed)
            .ok_or(PredicateError::Parentheses)?;
        conditions.push(parse_comparison(term, predicate)?);
    }
    if depth > 0 {
        return Err(PredicateError::Parentheses);
    }
    Ok(conditions)
}

fn tokenize(predicate: &str) -> Result<Vec<Token<'_>>, PredicateError> {
    let mut tokens = Vec::new();
    let mut rest = predicate.trim_start();
    while let Some(first) = rest.chars().next() {
        let length_while =
            |belongs: fn(char) -> bool| rest.find(|c| !belongs(c)).unwrap_or(rest.len());
        let (kind, length) = match first {
            '(' => (TokenKind::Open, 1),
            ')' => (TokenKind::Close, 1),
            '"' => unquote(rest, first)
                .map(|(text, length)| (TokenKind::DoubleQuoted(text), length))?,
            '\'' => unquote(rest, first)
                .map(|(text, length)| (TokenKind::SingleQuoted(text), length))?,
            _ if DELIMITERS.contains(&first) => {
                (TokenKind::Operator, length_while(|c| "=!<>~".contains(c)))
            }
            _ => (
                TokenKind::Word,
                length_while(|c| !c.is_whitespace() && !DELIMITERS.contains(&c)),
            ),
        };
        tokens.push(Token {
            kind,
            text: &rest[..length],
            start: predicate.len() - rest.len(),
        });
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

/// Reads the quoted text at the start of `source`, and returns it with the number of bytes read.
fn unquote(source: &str, quote: char) -> Result<(String, usize), PredicateError> {
    let mut text = String::new();
    let mut characters = source.char_indices().skip(1);
    while let Some((index, character)) = characters.next() {
        text.push(match character {
            '\n' => break,
            '\\' => match characters.next() {
                Some((_, 'n')) => '\n',
                Some((_, escaped @ ('\\' | '"' | '\''))) => escaped,
                _ => break,
            },
            _ if character == quote => return Ok((text, index + 1)),
            _ => character,
        });
    }
    Err(PredicateError::Quote)
}

fn source_text<'a>(tokens: &[Token<'_>], predicate: &'a str) -> &'a str {
    let ends = tokens.first().zip(tokens.last());
    ends.map_or("", |(first, last)| {
        &predicate[first.start..last.start + last.text.len()]
    })
}

fn parse_comparison(term: &[Token<'_>], predicate: &str) -> Result<Condition, PredicateError> {
    let invalid = || PredicateError::Comparison(source_text(term, predicate).to_string());
    let sides: Vec<_> = term
        .split(|token| token.kind == TokenKind::Operator)
        .collect();
    let [left, right] = sides[..] else {
        return Err(invalid());
    };
    let operator = term[left.len()].text;
    let is_time = |side| parse_key(side).is_some_and(|(key, _)| key.eq_ignore_ascii_case("time"));
    // A text in single quotes is never a key, so it may stand first.
    let is_reversed = matches!(
        left,
        [Token {
            kind: TokenKind::SingleQuoted(_),
            ..
        }]
    ) || parse_key(left).is_none() && is_time(right);
    let (key, value) = if is_reversed {
        (right, left)
    } else {
        (left, right)
    };
    if is_time(key) {
        return parse_time(operator, is_reversed, value, predicate);
    }
    if operator != "=" {
        return Err(PredicateError::Operator);
    }
    let ((key, is_tag), value) = parse_key(key).zip(parse_value(value)).ok_or_else(invalid)?;
    Ok(Condition::Equal { key, value, is_tag })
}

fn is_plain_word(word: &str) -> bool {
    let is_plain = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    !word.is_empty() && word.chars().all(is_plain)
}

/// Returns the key, and whether `::tag` follows it.
fn parse_key(tokens: &[Token<'_>]) -> Option<(String, bool)> {
    let (first, rest) = tokens.split_first()?;
    let (key, is_tag) = match (&first.kind, rest) {
        (TokenKind::DoubleQuoted(key), []) => (key.as_str(), false),
        (TokenKind::DoubleQuoted(key), [cast]) if cast.is_word(TAG_CAST) => (key.as_str(), true),
        (TokenKind::Word, []) if !first.is_word("true") && !first.is_word("false") => {
            let uncast = first.text.strip_suffix(TAG_CAST);
            let key = uncast.unwrap_or(first.text);
            let is_name =
                is_plain_word(key) && key.starts_with(|c: char| c.is_alphabetic() || c == '_');
            is_name.then_some((key, uncast.is_some()))?
        }
        _ => return None,
    };
    // No series has a tag without a name, so `""=""` would match them all.
    (!key.is_empty()).then(|| (key.to_string(), is_tag))
}

/// A number or a truth value without quotes is the text that was typed.
fn parse_value(tokens: &[Token<'_>]) -> Option<String> {
    let [token] = tokens else {
        return None;
    };
    match &token.kind {
        TokenKind::DoubleQuoted(text) | TokenKind::SingleQuoted(text) => Some(text.clone()),
        _ => is_plain_word(token.text.strip_prefix('-').unwrap_or(token.text))
            .then(|| token.text.to_string()),
    }
}

fn parse_time(
    operator: &str,
    is_reversed: bool,
    value: &[Token<'_>],
    predicate: &str,
) -> Result<Condition, PredicateError> {
    let op = match (operator, is_reversed) {
        ("=", _) => BinaryOp::Eq,
        ("<", false) | (">", true) => BinaryOp::Lt,
        ("<=", false) | (">=", true) => BinaryOp::LtEq,
        (">", false) | ("<", true) => BinaryOp::Gt,
        (">=", false) | ("<=", true) => BinaryOp::GtEq,
        _ => return Err(PredicateError::Operator),
    };
    if let [
        Token {
            kind: TokenKind::DoubleQuoted(text),
            ..
        },
    ] = value
    {
        return Ok(Condition::Time(op, Expr::String(text.clone())));
    }
    // In parentheses, the expression must extend to the end of the text.
    let time = influxql::parse_expr(&format!("({})", source_text(value, predicate)));
    let time = time.map_err(|error| PredicateError::Time(error.to_string()))?;
    Ok(Condition::Time(op, time))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(predicate: &str) -> Result<String, PredicateError> {
        let conditions = parse(predicate)?
            .into_iter()
            .map(|condition| match condition {
                Condition::Equal { key, value, .. } => format!("{key}|{value}"),
                Condition::Time(op, time) => format!("{op:?} {time}"),
            });
        Ok(conditions.collect::<Vec<_>>().join(", "))
    }

    #[test]
    fn predicate_is_split_into_its_conditions() {
        for (predicate, expected) in [
            ("", ""),
            ("id=007 and n=-1.50 AND on=true", "id|007, n|-1.50, on|true"),
            (
                r#"(("a b"="x\" AND y") AND (name = 'o\'r'));"#,
                "a b|x\" AND y, name|o'r",
            ),
            (
                r#"'a'=host AND v::tag=größe AND "or"::tag="""#,
                "host|a, v|größe, or|",
            ),
            (
                "(time < now() - 1h) AND 5 <= time",
                "Lt (now() - 1h), GtEq (5)",
            ),
            (r#"time="2026-01-01""#, "Eq '2026-01-01'"),
        ] {
            assert_eq!(describe(predicate).as_deref(), Ok(expected), "{predicate}");
        }
    }

    #[test]
    fn predicate_that_names_no_points_or_is_not_understood_is_refused() {
        let predicates = r#"true|1=1|true=true|'a'='a'|""=""| |;|()|a|a=|=a|a==b|a=b=c|a=b c=d|a=b AND|AND a=b|a=b AND true|a=b)|(a=b|a=b) AND (c=d|a=)b|a=1+1|a=/b/|a=*|a=$b|a=b --c|a="b|a="\q"|a>1|a<>b|a::field=1|time!=1|time>|time>1 2"#;
        for predicate in predicates.split('|') {
            assert!(parse(predicate).is_err(), "{predicate}");
        }
    }
}
