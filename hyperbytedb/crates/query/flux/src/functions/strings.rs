//! The package `strings`. As in Go, positions count bytes, except in `strlen` and `substring`, and a change of case
//! maps each character to exactly one.

use std::ops::Range;

use super::arguments::{Count, List, MaxCount, Text};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::value::{Array, Value};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Upper case.
    "strings.toUpper"(v: Text) => call.new_string(v.chars().map(upper).collect::<String>());
    /// Lower case.
    "strings.toLower"(v: Text) => call.new_string(v.chars().map(lower).collect::<String>());
    /// Title case for all letters.
    "strings.toTitle"(v: Text) => call.new_string(v.chars().map(title).collect::<String>());
    /// Title case for the first letter of each word.
    "strings.title"(v: Text) => call.new_string(title_words(v));
    /// Removes these characters from both ends.
    "strings.trim"(v: Text, cutset: Text) => call.new_string(v.trim_matches(any_of(cutset)));
    /// Removes these characters from the start.
    "strings.trimLeft"(v: Text, cutset: Text) => call.new_string(v.trim_start_matches(any_of(cutset)));
    /// Removes these characters from the end.
    "strings.trimRight"(v: Text, cutset: Text) => call.new_string(v.trim_end_matches(any_of(cutset)));
    /// Removes white space from both ends.
    "strings.trimSpace"(v: Text) => call.new_string(v.trim());
    /// Removes a prefix, if it is there.
    "strings.trimPrefix"(v: Text, prefix: Text) => call.new_string(v.strip_prefix(prefix).unwrap_or(v));
    /// Removes a suffix, if it is there.
    "strings.trimSuffix"(v: Text, suffix: Text) => call.new_string(v.strip_suffix(suffix).unwrap_or(v));
    /// Whether `v` begins with this text.
    "strings.hasPrefix"(v: Text, prefix: Text) => Ok(Value::from(v.starts_with(prefix)));
    /// Whether `v` ends with this text.
    "strings.hasSuffix"(v: Text, suffix: Text) => Ok(Value::from(v.ends_with(suffix)));
    /// Whether `v` contains this text.
    "strings.containsStr"(v: Text, substr: Text) => Ok(Value::from(v.contains(substr)));
    /// Whether `v` contains one of these characters.
    "strings.containsAny"(v: Text, chars: Text) => Ok(Value::from(v.contains(any_of(chars))));
    /// Whether two strings are equal but for their case.
    "strings.equalFold"(v: Text, t: Text) => Ok(Value::from(v.chars().map(fold).eq(t.chars().map(fold))));
    /// -1, 0 or 1, as `v` sorts before, with or after `t`.
    "strings.compare"(v: Text, t: Text) => Ok(Value::from(v.cmp(t) as i64));
    /// How often a text occurs, without overlaps.
    "strings.countStr"(v: Text, substr: Text) => Ok(Value::from(v.matches(substr).count() as i64));
    /// The byte at which a text first occurs, or -1.
    "strings.index"(v: Text, substr: Text) => Ok(Value::from(position(v.find(substr))));
    /// The byte at which a text last occurs, or -1.
    "strings.lastIndex"(v: Text, substr: Text) => Ok(Value::from(position(v.rfind(substr))));
    /// The byte at which one of these characters first occurs, or -1.
    "strings.indexAny"(v: Text, chars: Text) => Ok(Value::from(position(v.find(any_of(chars)))));
    /// The byte at which one of these characters last occurs, or -1.
    "strings.lastIndexAny"(v: Text, chars: Text) => Ok(Value::from(position(v.rfind(any_of(chars)))));
    /// Whether one ASCII character is a digit.
    "strings.isDigit"(v: Text) => classify(v, u8::is_ascii_digit);
    /// Whether one ASCII character is a letter.
    "strings.isLetter"(v: Text) => classify(v, u8::is_ascii_alphabetic);
    /// Whether one ASCII character is in lower case.
    "strings.isLower"(v: Text) => classify(v, u8::is_ascii_lowercase);
    /// Whether one ASCII character is in upper case.
    "strings.isUpper"(v: Text) => classify(v, u8::is_ascii_uppercase);
    /// The number of characters.
    "strings.strlen"(v: Text) => Ok(Value::Int(v.chars().count() as i64));
    /// The characters from `start` to before `end`, counted from 0.
    "strings.substring"(v: Text, start: i64, end: i64) => call.new_string(substring(v, start, end));
    /// `v`, `i` times.
    "strings.repeat"(v: Text, i: Count) => repeat(call, v, i);
    /// Replaces the first `i` occurrences of `t` by `u`, or all if `i` is negative.
    "strings.replace"(v: Text, t: Text, u: Text, i: MaxCount) => replace(call, v, t, u, i);
    /// Replaces every `t` by `u`.
    "strings.replaceAll"(v: Text, t: Text, u: Text) => replace(call, v, t, u, usize::MAX);
    /// The parts between the separators `t`.
    "strings.split"(v: Text, t: Text) => split(call, v, t, usize::MAX, false);
    /// Like `strings.split`, but at most `i` parts unless that is negative.
    "strings.splitN"(v: Text, t: Text, i: MaxCount) => split(call, v, t, i, false);
    /// Like `strings.split`, but each part keeps its separator.
    "strings.splitAfter"(v: Text, t: Text) => split(call, v, t, usize::MAX, true);
    /// Like `strings.splitN`, but each part keeps its separator.
    "strings.splitAfterN"(v: Text, t: Text, i: MaxCount) => split(call, v, t, i, true);
    /// Joins strings, with `v` between them.
    "strings.joinStr"(arr: List<Text>, v: Text) => join(call, &arr, v);
};

fn position(found: Option<usize>) -> i64 {
    found.map_or(-1, |index| index as i64)
}

/// A test for any of these characters, whose time hardly grows with their number.
fn any_of(characters: &str) -> impl Fn(char) -> bool + use<> {
    let mut sorted: Vec<char> = characters.chars().collect();
    sorted.sort_unstable();
    move |character| sorted.binary_search(&character).is_ok()
}

fn classify(text: &str, test: fn(&u8) -> bool) -> Result<Value> {
    match text.as_bytes() {
        [byte] => Ok(test(byte).into()),
        _ => Err(Error::script("v must be one ASCII character")),
    }
}

fn upper(character: char) -> char {
    // Greek letters with a subscript iota are the only ones that have both a short and a long form in upper case.
    let shifted = |distance| char::from_u32(u32::from(character) + distance).unwrap_or(character);
    let mut full = character.to_uppercase();
    match (character, full.next(), full.next()) {
        (_, Some(single), None) => single,
        ('\u{1f80}'..='\u{1f87}' | '\u{1f90}'..='\u{1f97}' | '\u{1fa0}'..='\u{1fa7}', ..) => {
            shifted(8)
        }
        ('\u{1fb3}' | '\u{1fc3}' | '\u{1ff3}', ..) => shifted(9),
        _ => character,
    }
}

fn lower(character: char) -> char {
    character.to_lowercase().next().unwrap_or(character)
}

fn title(character: char) -> char {
    match character {
        'Ǆ'..='ǆ' => 'ǅ',
        'Ǉ'..='ǉ' => 'ǈ',
        'Ǌ'..='ǌ' => 'ǋ',
        'Ǳ'..='ǳ' => 'ǲ',
        // Georgian has capitals only for whole words.
        '\u{10d0}'..='\u{10ff}' => character,
        _ => upper(character),
    }
}

/// One character for all that differ only in case. The Turkish dotted and dotless letters have no partner.
fn fold(character: char) -> char {
    if matches!(character, 'İ' | 'ı') {
        character
    } else {
        lower(upper(character))
    }
}

fn title_words(text: &str) -> String {
    let separates = |c: char| {
        if c.is_ascii() {
            !c.is_ascii_alphanumeric() && c != '_'
        } else {
            c.is_whitespace()
        }
    };
    let pairs = std::iter::once(' ').chain(text.chars()).zip(text.chars());
    pairs
        .map(|(before, c)| if separates(before) { title(c) } else { c })
        .collect()
}

fn substring(text: &str, start: i64, end: i64) -> String {
    let [start, end] = [start, end].map(|index| usize::try_from(index).unwrap_or(0));
    text.chars().take(end).skip(start).collect()
}

fn repeat(call: &Call<'_>, text: &str, count: usize) -> Result<Value> {
    call.reserve(text.len().saturating_mul(count))?;
    call.new_string(text.repeat(count))
}

fn replace(call: &Call<'_>, text: &str, old: &str, new: &str, max_count: usize) -> Result<Value> {
    let count = text.matches(old).take(max_count).count();
    call.reserve((text.len() - count * old.len()).saturating_add(count.saturating_mul(new.len())))?;
    call.new_string(text.replacen(old, new, count))
}

fn split(
    call: &Call<'_>,
    text: &str,
    separator: &str,
    max_parts: usize,
    keeps_separator: bool,
) -> Result<Value> {
    // An empty separator stands between the characters, but not at the ends.
    let is_inside = |start: &usize| !separator.is_empty() || (1..text.len()).contains(start);
    let starts = text
        .match_indices(separator)
        .map(|(start, _)| start)
        .filter(is_inside);
    let gaps = starts.map(|start| {
        let end = start + separator.len();
        if keeps_separator {
            end..end
        } else {
            start..end
        }
    });
    let has_parts = !text.is_empty() || !separator.is_empty();
    parts_between(
        call,
        text,
        gaps.map(Ok),
        if has_parts { max_parts } else { 0 },
    )
}

/// An array of at most `max_parts` parts of a text, around gaps that are given as byte ranges. The last part has all
/// the rest.
pub(super) fn parts_between(
    call: &Call<'_>,
    text: &str,
    gaps: impl Iterator<Item = Result<Range<usize>>>,
    max_parts: usize,
) -> Result<Value> {
    let gaps: Vec<_> = gaps
        .take(max_parts.saturating_sub(1))
        .collect::<Result<_>>()?;
    call.charge_steps(gaps.len())?;
    call.reserve(text.len() + (gaps.len() + 1) * size_of::<Value>())?;
    let mut from = 0;
    let gaps = gaps
        .into_iter()
        .chain(std::iter::once(text.len()..text.len()))
        .take(max_parts);
    let parts = gaps
        .map(|Range { start, end }| Value::from(&text[std::mem::replace(&mut from, end)..start]));
    Ok(Value::Array(Array::new(parts.collect())))
}

fn join(call: &Call<'_>, parts: &[&str], separator: &str) -> Result<Value> {
    let separators = separator
        .len()
        .saturating_mul(parts.len().saturating_sub(1));
    call.charge_steps(parts.len())?;
    call.reserve(
        parts
            .iter()
            .map(|part| part.len())
            .fold(separators, usize::saturating_add),
    )?;
    call.new_string(parts.join(separator))
}
