//! The package `strings`. As in Go, positions count bytes, except in `strlen` and `substring`, and a change of case
//! maps each character to exactly one.

use super::{Call, Function, Parameter, required};
use crate::error::{Error, Result};
use crate::value::{Array, Value};

const V: Parameter = required("v");
const T: Parameter = required("t");
const I: Parameter = required("i");
const CUTSET: &[Parameter] = &[V, required("cutset")];
const PREFIX: &[Parameter] = &[V, required("prefix")];
const SUFFIX: &[Parameter] = &[V, required("suffix")];
const SUBSTR: &[Parameter] = &[V, required("substr")];
const CHARS: &[Parameter] = &[V, required("chars")];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::scalar("strings.toUpper", &[V], "Upper case.", |call| map_characters(call, upper)),
    Function::scalar("strings.toLower", &[V], "Lower case.", |call| map_characters(call, lower)),
    Function::scalar("strings.toTitle", &[V], "Title case for all letters.", |call| map_characters(call, title)),
    Function::scalar("strings.title", &[V], "Title case for the first letter of each word.", title_words),
    Function::scalar("strings.trim", CUTSET, "Removes these characters from both ends.",
        |call| call.new_string(call.string("v")?.trim_matches(any_of(call.string("cutset")?)).into())),
    Function::scalar("strings.trimLeft", CUTSET, "Removes these characters from the start.",
        |call| call.new_string(call.string("v")?.trim_start_matches(any_of(call.string("cutset")?)).into())),
    Function::scalar("strings.trimRight", CUTSET, "Removes these characters from the end.",
        |call| call.new_string(call.string("v")?.trim_end_matches(any_of(call.string("cutset")?)).into())),
    Function::scalar("strings.trimSpace", &[V], "Removes white space from both ends.",
        |call| call.new_string(call.string("v")?.trim().into())),
    Function::scalar("strings.trimPrefix", PREFIX, "Removes a prefix, if it is there.",
        |call| strip(call, "prefix", |text, prefix| text.strip_prefix(prefix))),
    Function::scalar("strings.trimSuffix", SUFFIX, "Removes a suffix, if it is there.",
        |call| strip(call, "suffix", |text, suffix| text.strip_suffix(suffix))),
    Function::scalar("strings.hasPrefix", PREFIX, "Whether `v` begins with this text.",
        |call| inspect(call, "prefix", |text, prefix| text.starts_with(prefix))),
    Function::scalar("strings.hasSuffix", SUFFIX, "Whether `v` ends with this text.",
        |call| inspect(call, "suffix", |text, suffix| text.ends_with(suffix))),
    Function::scalar("strings.containsStr", SUBSTR, "Whether `v` contains this text.",
        |call| inspect(call, "substr", |text, part| text.contains(part))),
    Function::scalar("strings.containsAny", CHARS, "Whether `v` contains one of these characters.",
        |call| inspect(call, "chars", |text, characters| text.contains(any_of(characters)))),
    Function::scalar("strings.equalFold", &[V, T], "Whether two strings are equal but for their case.",
        |call| inspect(call, "t", |a, b| a.chars().map(fold).eq(b.chars().map(fold)))),
    Function::scalar("strings.compare", &[V, T], "-1, 0 or 1, as `v` sorts before, with or after `t`.",
        |call| inspect(call, "t", |a, b| a.cmp(b) as i64)),
    Function::scalar("strings.countStr", SUBSTR, "How often a text occurs, without overlaps.",
        |call| inspect(call, "substr", |text, part| text.matches(part).count() as i64)),
    Function::scalar("strings.index", SUBSTR, "The byte at which a text first occurs, or -1.",
        |call| inspect(call, "substr", |text, part| position(text.find(part)))),
    Function::scalar("strings.lastIndex", SUBSTR, "The byte at which a text last occurs, or -1.",
        |call| inspect(call, "substr", |text, part| position(text.rfind(part)))),
    Function::scalar("strings.indexAny", CHARS, "The byte at which one of these characters first occurs, or -1.",
        |call| inspect(call, "chars", |text, characters| position(text.find(any_of(characters))))),
    Function::scalar("strings.lastIndexAny", CHARS, "The byte at which one of these characters last occurs, or -1.",
        |call| inspect(call, "chars", |text, characters| position(text.rfind(any_of(characters))))),
    Function::scalar("strings.isDigit", &[V], "Whether one ASCII character is a digit.",
        |call| classify(call, u8::is_ascii_digit)),
    Function::scalar("strings.isLetter", &[V], "Whether one ASCII character is a letter.",
        |call| classify(call, u8::is_ascii_alphabetic)),
    Function::scalar("strings.isLower", &[V], "Whether one ASCII character is in lower case.",
        |call| classify(call, u8::is_ascii_lowercase)),
    Function::scalar("strings.isUpper", &[V], "Whether one ASCII character is in upper case.",
        |call| classify(call, u8::is_ascii_uppercase)),
    Function::scalar("strings.strlen", &[V], "The number of characters.",
        |call| Ok(Value::Int(call.string("v")?.chars().count() as i64))),
    Function::scalar("strings.substring", &[V, required("start"), required("end")],
        "The characters from `start` to before `end`, counted from 0.", substring),
    Function::scalar("strings.repeat", &[V, I], "`v`, `i` times.", repeat),
    Function::scalar("strings.replace", &[V, T, required("u"), I],
        "Replaces the first `i` occurrences of `t` by `u`, or all if `i` is negative.",
        |call| replace(call, limit(call)?)),
    Function::scalar("strings.replaceAll", &[V, T, required("u")], "Replaces every `t` by `u`.",
        |call| replace(call, usize::MAX)),
    Function::scalar("strings.split", &[V, T], "The parts between the separators `t`.",
        |call| split(call, usize::MAX, false)),
    Function::scalar("strings.splitN", &[V, T, I],
        "Like `strings.split`, but at most `i` parts unless that is negative.",
        |call| split(call, limit(call)?, false)),
    Function::scalar("strings.splitAfter", &[V, T], "Like `strings.split`, but each part keeps its separator.",
        |call| split(call, usize::MAX, true)),
    Function::scalar("strings.splitAfterN", &[V, T, I], "Like `strings.splitN`, but each part keeps its separator.",
        |call| split(call, limit(call)?, true)),
    Function::scalar("strings.joinStr", &[required("arr"), V], "Joins strings, with `v` between them.", join),
];

fn inspect<T: Into<Value>>(
    call: &Call<'_>,
    other: &str,
    function: fn(&str, &str) -> T,
) -> Result<Value> {
    Ok(function(call.string("v")?, call.string(other)?).into())
}

fn strip(
    call: &Call<'_>,
    part: &str,
    function: for<'a> fn(&'a str, &str) -> Option<&'a str>,
) -> Result<Value> {
    let text = call.string("v")?;
    call.new_string(function(text, call.string(part)?).unwrap_or(text).into())
}

fn position(found: Option<usize>) -> i64 {
    found.map_or(-1, |index| index as i64)
}

/// A test for any of these characters, whose time hardly grows with their number.
fn any_of(characters: &str) -> impl Fn(char) -> bool + use<> {
    let mut sorted: Vec<char> = characters.chars().collect();
    sorted.sort_unstable();
    move |character| sorted.binary_search(&character).is_ok()
}

/// The parameter `i`, where a negative number means no limit.
pub(super) fn limit(call: &Call<'_>) -> Result<usize> {
    Ok(usize::try_from(call.int("i")?).unwrap_or(usize::MAX))
}

fn classify(call: &Call<'_>, test: fn(&u8) -> bool) -> Result<Value> {
    match call.string("v")?.as_bytes() {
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

fn map_characters(call: &Call<'_>, map: fn(char) -> char) -> Result<Value> {
    call.new_string(call.string("v")?.chars().map(map).collect())
}

fn title_words(call: &Call<'_>) -> Result<Value> {
    let separates = |c: char| {
        if c.is_ascii() {
            !c.is_ascii_alphanumeric() && c != '_'
        } else {
            c.is_whitespace()
        }
    };
    let text = call.string("v")?;
    let pairs = std::iter::once(' ').chain(text.chars()).zip(text.chars());
    call.new_string(
        pairs
            .map(|(before, c)| if separates(before) { title(c) } else { c })
            .collect(),
    )
}

fn substring(call: &Call<'_>) -> Result<Value> {
    let index = |name| {
        call.int(name)
            .map(|index| usize::try_from(index).unwrap_or(0))
    };
    call.new_string(
        call.string("v")?
            .chars()
            .take(index("end")?)
            .skip(index("start")?)
            .collect(),
    )
}

fn repeat(call: &Call<'_>) -> Result<Value> {
    let text = call.string("v")?;
    let count = call.count("i")?;
    call.reserve(text.len().saturating_mul(count))?;
    call.new_string(text.repeat(count))
}

fn replace(call: &Call<'_>, max_count: usize) -> Result<Value> {
    let (text, old, new) = (call.string("v")?, call.string("t")?, call.string("u")?);
    let count = text.matches(old).take(max_count).count();
    call.reserve((text.len() - count * old.len()).saturating_add(count.saturating_mul(new.len())))?;
    call.new_string(text.replacen(old, new, count))
}

fn split(call: &Call<'_>, max_parts: usize, keeps_separator: bool) -> Result<Value> {
    let (text, separator) = (call.string("v")?, call.string("t")?);
    // An empty separator stands between the characters, but not at the ends.
    let is_inside = |start: &usize| !separator.is_empty() || (1..text.len()).contains(start);
    let starts = text
        .match_indices(separator)
        .map(|(start, _)| start)
        .filter(is_inside);
    let gaps = starts.map(|start| {
        (
            start + if keeps_separator { separator.len() } else { 0 },
            start + separator.len(),
        )
    });
    let has_parts = !text.is_empty() || !separator.is_empty();
    parts_between(
        call,
        text,
        gaps.map(Ok),
        if has_parts { max_parts } else { 0 },
    )
}

/// An array of the parts of a text around some gaps, each given by its start and end. The last part has all the rest.
pub(super) fn parts_between(
    call: &Call<'_>,
    text: &str,
    gaps: impl Iterator<Item = Result<(usize, usize)>>,
    max_parts: usize,
) -> Result<Value> {
    let gaps: Vec<_> = gaps
        .take(max_parts.saturating_sub(1))
        .collect::<Result<_>>()?;
    call.work(gaps.len())?;
    call.reserve(text.len() + (gaps.len() + 1) * size_of::<Value>())?;
    let mut from = 0;
    let gaps = gaps
        .into_iter()
        .chain([(text.len(), text.len())])
        .take(max_parts);
    let parts =
        gaps.map(|(start, end)| Value::from(&text[std::mem::replace(&mut from, end)..start]));
    Ok(Value::Array(Array::new(parts.collect())))
}

fn join(call: &Call<'_>) -> Result<Value> {
    let (parts, separator) = (call.strings("arr")?, call.string("v")?);
    let separators = separator
        .len()
        .saturating_mul(parts.len().saturating_sub(1));
    call.work(parts.len())?;
    call.reserve(
        parts
            .iter()
            .map(|part| part.len())
            .fold(separators, usize::saturating_add),
    )?;
    call.new_string(parts.join(separator))
}
