//! Reads the measurement and tags at the start of a line.

use std::borrow::Cow;

use memchr::{memchr, memchr_iter};

use super::LineErrorKind;

/// Returns the exclusive end of the measurement and tags. As in InfluxDB, that is the first space not preceded by a
/// backslash. Returns `None` if the line has no such space.
pub(super) fn key_end(line: &[u8]) -> Option<usize> {
    memchr_iter(b' ', line).find(|&index| index == 0 || line[index - 1] != b'\\')
}

/// The parts of a key as written, escapes included.
#[derive(Default)]
pub(super) struct KeyParts<'a> {
    pub(super) measurement: &'a [u8],
    /// Keys and values in the order of the line.
    pub(super) tags: Vec<(&'a [u8], &'a [u8])>,
}

/// Splits `key`, the text before the first unescaped space. `complete` is false if there was no such space: the line
/// is then truncated, and the error depends on where it ends.
pub(super) fn split_key<'a>(
    key: &'a [u8],
    complete: bool,
    parts: &mut KeyParts<'a>,
) -> Result<(), LineErrorKind> {
    parts.tags.clear();
    if matches!(key.first(), None | Some(b',')) {
        return Err(LineErrorKind::MissingMeasurement);
    }
    let comma = find_unescaped(key, 1, b',');
    parts.measurement = &key[..comma.unwrap_or(key.len())];
    let Some(comma) = comma else {
        return if complete {
            Ok(())
        } else {
            Err(LineErrorKind::MissingFields)
        };
    };
    split_tags(&key[comma + 1..], complete, &mut parts.tags)?;
    if has_duplicates(&parts.tags) {
        return Err(LineErrorKind::DuplicateTags);
    }
    Ok(())
}

fn split_tags<'a>(
    mut rest: &'a [u8],
    complete: bool,
    tags: &mut Vec<(&'a [u8], &'a [u8])>,
) -> Result<(), LineErrorKind> {
    loop {
        if matches!(rest.first(), None | Some(b',' | b'=')) {
            return Err(LineErrorKind::MissingTagKey);
        }
        let equals = (1..rest.len())
            .find(|&index| matches!(rest[index], b',' | b'=') && rest[index - 1] != b'\\')
            .filter(|&index| rest[index] == b'=')
            .ok_or(LineErrorKind::MissingTagValue)?;
        let tail = &rest[equals + 1..];
        if matches!(tail.first(), None | Some(b',')) {
            return Err(LineErrorKind::MissingTagValue);
        }
        // The first byte of a value is not checked: `t==1` has the value `=1`.
        let end = (1..tail.len())
            .find(|&index| matches!(tail[index], b',' | b'=') && tail[index - 1] != b'\\');
        match end {
            Some(end) if tail[end] == b'=' => return Err(LineErrorKind::InvalidTagFormat),
            Some(end) => {
                tags.push((&rest[..equals], &tail[..end]));
                rest = &tail[end + 1..];
            }
            None if complete => {
                tags.push((&rest[..equals], tail));
                return Ok(());
            }
            None => return Err(LineErrorKind::MissingFields),
        }
    }
}

fn has_duplicates(tags: &[(&[u8], &[u8])]) -> bool {
    if tags.windows(2).all(|pair| pair[0].0 < pair[1].0) {
        return false;
    }
    let mut keys: Vec<&[u8]> = tags.iter().map(|(key, _)| *key).collect();
    keys.sort_unstable();
    keys.windows(2).any(|pair| pair[0] == pair[1])
}

/// The first `needle` at or after `from` without a backslash before it.
pub(super) fn find_unescaped(text: &[u8], from: usize, needle: u8) -> Option<usize> {
    memchr_iter(needle, text.get(from..)?)
        .map(|index| from + index)
        .find(|&index| index == 0 || text[index - 1] != b'\\')
}

/// Removes the backslash before each byte of `escaped`.
fn unescape<'a>(text: &'a [u8], escaped: &[u8]) -> Cow<'a, [u8]> {
    if memchr(b'\\', text).is_none() {
        return Cow::Borrowed(text);
    }
    let mut unescaped = Vec::with_capacity(text.len());
    let mut position = 0;
    while let Some(&byte) = text.get(position) {
        match text.get(position + 1) {
            Some(next) if byte == b'\\' && escaped.contains(next) => {
                unescaped.push(*next);
                position += 2;
            }
            _ => {
                unescaped.push(byte);
                position += 1;
            }
        }
    }
    Cow::Owned(unescaped)
}

/// The unescaped name of a measurement or field key.
pub(super) fn unescape_name(text: &[u8]) -> Cow<'_, [u8]> {
    unescape(text, b",\" =")
}

/// The unescaped text of a tag key or value.
pub(super) fn unescape_tag(text: &[u8]) -> Cow<'_, [u8]> {
    unescape(text, b", =")
}
