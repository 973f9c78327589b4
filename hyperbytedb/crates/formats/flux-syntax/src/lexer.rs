//! Reads one token at a given byte offset. The lexer has no state.
//!
//! Only the parser knows whether a slash divides or opens a regular expression, and where the expression in a `${…}`
//! ends. The token is therefore only the opening `/` or `"`, and the parser asks for the text after it.

use std::sync::Arc;

use crate::literal::{duration_term, split_digits, time_length};
use crate::span::Result;
use crate::{Duration, Span, SyntaxError, parse_duration, parse_time};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum TokenKind {
    Identifier,
    /// A keyword or punctuation.
    Symbol(&'static str),
    Int(i64),
    Float(f64),
    Duration(Duration),
    Time(i64),
    End,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Token {
    pub kind: TokenKind,
    pub span: Span,
}

pub(crate) const KEYWORDS: [&str; 13] = [
    "and", "builtin", "else", "exists", "if", "import", "not", "option", "or", "package", "return",
    "testcase", "then",
];

/// Each symbol precedes those that are a prefix of it, so that the first match is the longest.
const PUNCTUATION: [&str; 28] = [
    "(", ")", ",", ":", ".", "\"", "|>", "==", "=>", "=~", "=", "!=", "!~", "<=", "<-", "<", ">=",
    ">", "[", "]", "{", "}", "+", "-", "*", "/", "%", "^",
];

/// Reads the first token at or after the byte `from`.
pub(crate) fn token_at(source: &str, from: usize) -> Result<Token> {
    let rest = skip_blanks(&source[from..]);
    let start = source.len() - rest.len();
    let span = |length: usize| Span::new(start, start + length);
    let Some(first) = rest.chars().next() else {
        return Ok(Token {
            kind: TokenKind::End,
            span: span(0),
        });
    };
    let (kind, length) = if first.is_alphabetic() || first == '_' {
        let word = leading_word(rest);
        let keyword = KEYWORDS.iter().find(|keyword| **keyword == word);
        (
            keyword.map_or(TokenKind::Identifier, |keyword| TokenKind::Symbol(keyword)),
            word.len(),
        )
    } else if rest
        .strip_prefix('.')
        .unwrap_or(rest)
        .starts_with(|c: char| c.is_ascii_digit())
    {
        number(rest).map_err(|message| SyntaxError::new(span(1), message))?
    } else if let Some(symbol) = PUNCTUATION.iter().find(|symbol| rest.starts_with(**symbol)) {
        (TokenKind::Symbol(symbol), symbol.len())
    } else {
        return Err(SyntaxError::new(
            span(first.len_utf8()),
            stray_character(first),
        ));
    };
    Ok(Token {
        kind,
        span: span(length),
    })
}

/// Skips white space and comments.
fn skip_blanks(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches([' ', '\t', '\n', '\r', '\x0b', '\x0c']);
        if !text.starts_with("//") {
            return text;
        }
        text = &text[text.find('\n').unwrap_or(text.len())..];
    }
}

fn leading_word(text: &str) -> &str {
    let end = text.find(|c: char| !(c.is_alphabetic() || c.is_ascii_digit() || c == '_'));
    &text[..end.unwrap_or(text.len())]
}

/// The error message for a character that begins no token, with a hint for habits from other languages.
fn stray_character(c: char) -> String {
    let hint = match c {
        '\'' => "; strings stand in double quotes",
        ';' => "; statements need no separator",
        '$' => "; was a variable of the dashboard not replaced?",
        '&' | '|' | '!' => "; the logical operators are and, or and not",
        _ => "",
    };
    format!("unexpected character {c:?}{hint}")
}

/// Reads the number, duration or time at the start of `text`, and returns its length too.
fn number(text: &str) -> std::result::Result<(TokenKind, usize), &'static str> {
    let (digits, after_digits) = split_digits(text);
    let (kind, length) = if let Some(length) = time_length(text) {
        let invalid = "invalid time; write one between the years 1677 and 2262 as 2024-01-31 or 2024-01-31T12:00:00Z";
        (
            TokenKind::Time(parse_time(&text[..length]).ok_or(invalid)?),
            length,
        )
    } else if let Some(fraction) = after_digits.strip_prefix('.') {
        let length = digits.len() + 1 + split_digits(fraction).0.len();
        let value = text[..length]
            .parse()
            .ok()
            .filter(|value: &f64| value.is_finite());
        (
            TokenKind::Float(value.ok_or("the float is too large")?),
            length,
        )
    } else if duration_term(text).is_some() {
        let mut rest = text;
        while let Some((.., after)) = duration_term(rest) {
            rest = after;
        }
        let length = text.len() - rest.len();
        let duration = parse_duration(&text[..length]).ok_or("the duration is too long")?;
        (TokenKind::Duration(duration), length)
    } else if digits.len() > 1 && digits.starts_with('0') {
        return Err("an integer cannot begin with 0");
    } else {
        let value = digits
            .parse()
            .ok()
            .ok_or("the integer does not fit in 64 bits")?;
        (TokenKind::Int(value), digits.len())
    };

    // Statements have no separator, so `1e3` or `1.5h` would otherwise be two of them, and fail for an obscure reason.
    let attached = leading_word(&text[length..]);
    if attached.is_empty() || KEYWORDS.contains(&attached) {
        return Ok((kind, length));
    }
    Err(match kind {
        TokenKind::Time(_) => "invalid time; write it as 2024-01-31T12:00:00Z",
        _ => {
            "invalid number or duration; numbers have no exponent, and durations are whole numbers of y, mo, w, d, h, m, s, ms, us or ns"
        }
    })
}

/// A run of text of a string or a regular expression.
pub(crate) struct TextRun {
    pub value: Arc<str>,
    /// The offset after the delimiter that ended it.
    pub end: usize,
    /// Whether that delimiter is `${`.
    pub interpolates: bool,
}

/// Reads from the byte `from` to the next `"` or `${` of the string that begins at `opening`.
pub(crate) fn string_text(source: &str, opening: Span, from: usize) -> Result<TextRun> {
    let mut value = Vec::new();
    let mut at = from;
    loop {
        let (bytes, length): (&[u8], usize) = match &source.as_bytes()[at..] {
            [] | [b'\\'] => {
                return Err(SyntaxError::new(opening, "the string has no closing quote"));
            }
            [b'"', ..] => return text(value, opening, at + 1, false),
            [b'$', b'{', ..] => return text(value, opening, at + 2, true),
            // In InfluxDB, the second sign does not begin an interpolation either.
            [b'$', b'$', ..] => (b"$$", 2),
            [b'\\', b'n', ..] => (b"\n", 2),
            [b'\\', b'r', ..] => (b"\r", 2),
            [b'\\', b't', ..] => (b"\t", 2),
            [b'\\', b'\\', ..] => (b"\\", 2),
            [b'\\', b'"', ..] => (b"\"", 2),
            [b'\\', b'$', b'{', ..] => (b"${", 3),
            [b'\\', ..] => {
                let invalid = r#"invalid escape; a string has \n, \r, \t, \\, \", \${ and \x with two digits"#;
                let byte = hex_escape(source, at)
                    .ok_or_else(|| SyntaxError::new(Span::new(at, at + 1), invalid))?;
                value.push(byte);
                (b"", 4)
            }
            rest => (&rest[..1], 1),
        };
        value.extend_from_slice(bytes);
        at += length;
    }
}

/// Reads the regular expression whose first slash is `opening`.
pub(crate) fn regex_text(source: &str, opening: Span) -> Result<TextRun> {
    let mut value = Vec::new();
    let mut at = opening.range().end;
    if source[at..].starts_with('*') {
        return Err(SyntaxError::new(
            opening,
            "a regular expression cannot begin with *, and comments begin with //",
        ));
    }
    loop {
        let (bytes, length): (&[u8], usize) = match &source.as_bytes()[at..] {
            [] | [b'\\'] => {
                return Err(SyntaxError::new(
                    opening,
                    "the regular expression has no closing slash",
                ));
            }
            [b'/', ..] => return text(value, opening, at + 1, false),
            [b'\\', b'/', ..] => (b"/", 2),
            // As in InfluxDB, the escape is a byte of the pattern, not a character to be matched.
            rest @ [b'\\', ..] => match hex_escape(source, at) {
                Some(byte) => {
                    value.push(byte);
                    (b"", 4)
                }
                None => (&rest[..2], 2),
            },
            rest => (&rest[..1], 1),
        };
        value.extend_from_slice(bytes);
        at += length;
    }
}

/// The byte that a `\x41` at the offset `at` stands for.
fn hex_escape(source: &str, at: usize) -> Option<u8> {
    let digits = source.get(at..at + 4)?.strip_prefix("\\x")?;
    if digits.starts_with('+') {
        return None;
    }
    u8::from_str_radix(digits, 16).ok()
}

fn text(bytes: Vec<u8>, opening: Span, end: usize, interpolates: bool) -> Result<TextRun> {
    match String::from_utf8(bytes) {
        Ok(value) => Ok(TextRun {
            value: value.into(),
            end,
            interpolates,
        }),
        Err(_) => Err(SyntaxError::new(
            opening,
            "the \\x escapes are not valid UTF-8",
        )),
    }
}
