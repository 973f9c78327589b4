//! Quoting and unquoting of identifiers and strings.

use std::borrow::Cow;

/// Returns `name` as a quoted identifier.
#[must_use]
pub fn quote_identifier(name: &str) -> String {
    quote(name, '`')
}

/// Returns `text` as a string literal.
#[must_use]
pub fn quote_string(text: &str) -> String {
    quote(text, '\'')
}

fn quote(text: &str, quote: char) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push(quote);
    for character in text.chars() {
        match character {
            '\0' => quoted.push_str("\\0"),
            _ if character == quote || character == '\\' => quoted.extend(['\\', character]),
            _ => quoted.push(character),
        }
    }
    quoted.push(quote);
    quoted
}

/// Resolves the escapes in the text between two quotes. An unknown escape keeps its backslash, as in `LIKE 'a\%'`.
pub(crate) fn unescape(text: &str, quote: u8) -> Cow<'_, str> {
    if !text.bytes().any(|byte| byte == b'\\' || byte == quote) {
        return Cow::Borrowed(text);
    }
    let mut value = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some(&first) = rest.first() {
        let (byte, length) = match *rest {
            [b'\\', b'x', high, low, ..] => (hex_byte(high, low), 4),
            [b'\\', b'N', ..] => (None, 2),
            [b'\\', escape, ..] => {
                escaped_byte(escape).map_or((Some(b'\\'), 1), |byte| (Some(byte), 2))
            }
            [_, second, ..] if first == quote && second == quote => (Some(quote), 2),
            _ => (Some(first), 1),
        };
        value.extend(byte);
        rest = &rest[length..];
    }
    Cow::Owned(String::from_utf8_lossy(&value).into_owned())
}

fn hex_byte(high: u8, low: u8) -> Option<u8> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    u8::try_from(digit(high)? * 16 + digit(low)?).ok()
}

fn escaped_byte(escape: u8) -> Option<u8> {
    Some(match escape {
        b'0' => 0,
        b'a' => 0x07,
        b'b' => 0x08,
        b't' => b'\t',
        b'n' => b'\n',
        b'v' => 0x0b,
        b'f' => 0x0c,
        b'r' => b'\r',
        b'e' => 0x1b,
        b'\\' | b'\'' | b'"' | b'`' | b'/' | b'=' | 0..=0x1f => escape,
        _ => return None,
    })
}
