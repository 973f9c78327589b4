//! Escapes that stand for one character.

use std::str::Chars;

use super::{RegexError, Result, consumed_text};

/// Parses the escape at the start of `text`. Returns its code point, which may be a surrogate, and the remaining text.
pub(super) fn parse(text: &str) -> Result<(u32, &str)> {
    let mut chars = text[1..].chars();
    let code_point = match chars.next().ok_or(RegexError::TrailingBackslash)? {
        first @ '0'..='7' => read_octal(first, &mut chars),
        'x' => read_hexadecimal(&mut chars),
        'a' => Some(7),
        'f' => Some(12),
        'n' => Some(10),
        'r' => Some(13),
        't' => Some(9),
        'v' => Some(11),
        c => (c.is_ascii() && !c.is_ascii_alphanumeric()).then_some(c.into()),
    };
    let after = chars.as_str();
    let code_point = code_point.ok_or_else(|| RegexError::Escape(consumed_text(text, after)))?;
    Ok((code_point, after))
}

/// Reads up to two digits after the first. A single digit other than 0 would be a backreference, which RE2 lacks.
fn read_octal(first: char, chars: &mut Chars<'_>) -> Option<u32> {
    let mut value = first.to_digit(8)?;
    let mut is_valid = value == 0;
    for digit in chars.clone().take(2).map_while(|c| c.to_digit(8)) {
        value = value * 8 + digit;
        is_valid = true;
        chars.next();
    }
    is_valid.then_some(value)
}

/// Reads two digits, or any number of them in braces.
fn read_hexadecimal(chars: &mut Chars<'_>) -> Option<u32> {
    let first = chars.next()?;
    if first != '{' {
        let second = chars.next()?;
        return Some(first.to_digit(16)? * 16 + second.to_digit(16)?);
    }
    let mut value = None;
    loop {
        let digit = match chars.next()? {
            '}' => return value,
            c => c.to_digit(16)?,
        };
        let longer = value.unwrap_or(0) * 16 + digit;
        if longer > u32::from(char::MAX) {
            return None;
        }
        value = Some(longer);
    }
}
