//! The fields of a line.

use memchr::memchr2;

use super::key::find_unescaped;
use super::line::skip_blanks;
use super::number::{parse_boolean, scan_boolean, scan_number};
use super::{LineErrorKind, MAX_KEY_LENGTH};
use crate::excerpt::word_excerpt;

/// A field of the current line.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct ParsedField<'a> {
    pub(super) key: FieldKey<'a>,
    pub(super) value: ParsedValue<'a>,
}

/// Identifies the column of a field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum FieldKey<'a> {
    /// The column of the same field in the previous row.
    Column(u32),
    /// The key as written; it contains no escapes.
    Plain(&'a [u8]),
    /// The key as written; it may contain escapes.
    Escaped(&'a [u8]),
}

/// The value of a field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum ParsedValue<'a> {
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    /// The text between the quotes, including escapes.
    String(&'a [u8]),
}

/// The position of a line's fields, and the options for reading them.
pub(super) struct FieldScanner<'a> {
    pub(super) line: &'a [u8],
    /// The end of measurement and tags.
    pub(super) key_end: usize,
    pub(super) allow_unsigned: bool,
}

impl<'a> FieldScanner<'a> {
    /// Reads the fields into `fields`. Returns their end offset and the first value error, which is reported only if
    /// the line has no other error. `key_prefixes` are the `key=` prefixes of the previous row, in order.
    ///
    /// Fields without escapes or stray quotes are read in one pass. All others go through InfluxDB's two passes, which
    /// may pair up the quotes differently.
    pub(super) fn scan<'l>(
        &self,
        key_prefixes: impl Iterator<Item = (u32, Option<&'l [u8]>)>,
        fields: &mut Vec<ParsedField<'a>>,
    ) -> Result<(usize, Option<LineErrorKind>), LineErrorKind> {
        let start = skip_blanks(self.line, self.key_end);
        fields.clear();
        if let Some(end) = self.scan_plain(start, key_prefixes, fields)
            && self.key_end + 4 + (end - start) <= MAX_KEY_LENGTH
        {
            return Ok((end, None));
        }
        fields.clear();
        let end = self.validate_fields(start)?;
        let value_error = self.split_fields(&self.line[start..end], fields)?;
        Ok((end, value_error))
    }

    fn scan_plain<'l>(
        &self,
        start: usize,
        mut key_prefixes: impl Iterator<Item = (u32, Option<&'l [u8]>)>,
        fields: &mut Vec<ParsedField<'a>>,
    ) -> Option<usize> {
        let line = self.line;
        let mut position = start;
        loop {
            let rest = &line[position..];
            let (key, value_start) = match key_prefixes.next() {
                Some((column, Some(prefix))) if rest.starts_with(prefix) => {
                    (FieldKey::Column(column), position + prefix.len())
                }
                _ => {
                    let key_length = rest
                        .iter()
                        .position(|byte| matches!(byte, b'=' | b',' | b' ' | b'\\' | b'"'))?;
                    if key_length == 0 || rest[key_length] != b'=' {
                        return None;
                    }
                    (
                        FieldKey::Plain(&rest[..key_length]),
                        position + key_length + 1,
                    )
                }
            };

            let (end, value) = match line.get(value_start)? {
                b'0'..=b'9' | b'.' | b'-' => {
                    scan_number(line, value_start, self.allow_unsigned).ok()?
                }
                b'"' => scan_string(line, value_start)?,
                _ => scan_boolean(line, value_start).ok()?,
            };
            fields.push(ParsedField { key, value });

            match line.get(end) {
                None | Some(b' ') => return Some(end),
                Some(b',') => position = end + 1,
                Some(_) => return None,
            }
        }
    }

    /// InfluxDB's first pass: finds the end of the fields and rejects invalid ones.
    fn validate_fields(&self, start: usize) -> Result<usize, LineErrorKind> {
        let line = self.line;
        let mut position = start;
        let mut quoted = false;
        let mut equals = 0usize;
        let mut commas = 0usize;
        while let Some(&byte) = line.get(position) {
            match byte {
                b'\\' if position + 1 < line.len() => {
                    position += 2;
                    continue;
                }
                b'"' if equals > commas => quoted = !quoted,
                b'=' if !quoted => {
                    equals += 1;
                    if let Some(end) = self.check_value(position)? {
                        position = end;
                        continue;
                    }
                }
                b',' if !quoted => commas += 1,
                b' ' if !quoted => break,
                _ => {}
            }
            position += 1;
        }
        if quoted {
            return Err(LineErrorKind::UnbalancedQuotes);
        }
        if equals == 0 || commas != equals - 1 {
            return Err(LineErrorKind::InvalidFieldFormat);
        }
        Ok(position)
    }

    /// Checks the text around the `=` at `equals`. Returns the end of the value unless it is a string.
    fn check_value(&self, equals: usize) -> Result<Option<usize>, LineErrorKind> {
        let line = self.line;
        let byte_before = |distance: usize| equals.checked_sub(distance).map(|index| line[index]);
        if matches!(byte_before(1), Some(b' ' | b',')) && byte_before(2) != Some(b'\\') {
            return Err(LineErrorKind::MissingFieldKey);
        }
        match line.get(equals + 1) {
            None | Some(b',' | b' ') => Err(LineErrorKind::MissingFieldValue),
            Some(b'0'..=b'9' | b'.' | b'-' | b'N' | b'n') => {
                let (end, _) = scan_number(line, equals + 1, self.allow_unsigned)?;
                Ok(Some(end))
            }
            Some(b'"') => Ok(None),
            Some(_) => {
                let (end, _) = scan_boolean(line, equals + 1)?;
                Ok(Some(end))
            }
        }
    }

    /// InfluxDB's second pass: splits fields that passed the first.
    fn split_fields(
        &self,
        mut text: &'a [u8],
        fields: &mut Vec<ParsedField<'a>>,
    ) -> Result<Option<LineErrorKind>, LineErrorKind> {
        let mut value_error = None;
        while !text.is_empty() {
            let equals = find_unescaped(text, 0, b'=').unwrap_or(text.len());
            let key = &text[..equals];
            if equals + 2 > text.len() {
                return Err(LineErrorKind::FieldWithoutValue(word_excerpt(key)));
            }
            let length = self.key_end + 4 + key.len();
            if length > MAX_KEY_LENGTH {
                return Err(LineErrorKind::KeyTooLong(length));
            }
            if key.is_empty() {
                value_error.get_or_insert(LineErrorKind::EmptyFieldKey);
            }
            let rest = &text[equals + 1..];
            let end = value_end(rest);
            // An empty value has no type, and InfluxDB ignores its field.
            if end > 0 {
                let key = FieldKey::Escaped(key);
                match self.parse_value(&rest[..end]) {
                    Ok(value) => fields.push(ParsedField { key, value }),
                    Err(reason) => drop(value_error.get_or_insert(reason)),
                }
            }
            text = rest.get(end + 1..).unwrap_or_default();
        }
        Ok(value_error)
    }

    fn parse_value(&self, text: &'a [u8]) -> Result<ParsedValue<'a>, LineErrorKind> {
        match text {
            [b'"'] => Err(LineErrorKind::UnbalancedQuotes),
            // The last byte is taken as the closing quote, whatever it is. If it belongs to a multi-byte character,
            // removing it leaves invalid UTF-8.
            [b'"', .., 0x80..=0xff] => Err(LineErrorKind::InvalidUtf8),
            [b'"', inner @ .., _] => Ok(ParsedValue::String(inner)),
            [
                b'0'..=b'9' | b'.' | b'-' | b'n' | b'N' | b'i' | b'I' | b'u',
                ..,
            ] => {
                let (end, value) = scan_number(text, 0, self.allow_unsigned)?;
                if end < text.len() {
                    return Err(LineErrorKind::InvalidNumber);
                }
                Ok(value)
            }
            _ => parse_boolean(text)
                .map(ParsedValue::Boolean)
                .ok_or(LineErrorKind::InvalidBoolean),
        }
    }
}

/// Reads the string whose opening quote is at `start`, if it is closed.
fn scan_string(line: &[u8], start: usize) -> Option<(usize, ParsedValue<'_>)> {
    let mut position = start + 1;
    loop {
        position += memchr2(b'"', b'\\', line.get(position..)?)?;
        if line[position] == b'"' {
            return Some((
                position + 1,
                ParsedValue::String(&line[start + 1..position]),
            ));
        }
        position += 2;
    }
}

fn value_end(text: &[u8]) -> usize {
    let mut position = 0;
    let mut quoted = false;
    while let Some(&byte) = text.get(position) {
        match byte {
            b'\\' if matches!(text.get(position + 1), Some(b'"' | b'\\')) => position += 1,
            b'"' => quoted = !quoted,
            b',' if !quoted => break,
            _ => {}
        }
        position += 1;
    }
    position
}

/// Appends the text between the quotes of a string. A backslash escapes only a quote or a backslash.
pub(super) fn unescape_string(mut text: &[u8], out: &mut Vec<u8>) {
    while let Some(position) = memchr::memchr(b'\\', text) {
        match text.get(position + 1) {
            Some(next @ (b'"' | b'\\')) => {
                out.extend_from_slice(&text[..position]);
                out.push(*next);
                text = &text[position + 2..];
            }
            _ => {
                out.extend_from_slice(&text[..=position]);
                text = &text[position + 1..];
            }
        }
    }
    out.extend_from_slice(text);
}

#[cfg(test)]
mod tests;
