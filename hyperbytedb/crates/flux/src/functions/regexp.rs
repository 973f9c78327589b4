//! The package `regexp`. Positions count bytes, and templates and splitting follow Go's package.

use regex::Captures;

use super::strings::{limit, parts_between};
use super::{Call, Function, Parameter, required};
use crate::error::Result;
use crate::pattern::Pattern;
use crate::value::{Array, Value};

const R: Parameter = required("r");
const V: Parameter = required("v");

/// Finding one match can read all the remaining text. It seldom does, so this many matches count as one such search.
const MATCHES_PER_SEARCH: usize = 16;

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::scalar("regexp.compile", &[V], "The regular expression with this text.",
        |call| call.compile_regex(call.string("v")?).map(Value::Regex)),
    Function::scalar("regexp.getString", &[R], "The text of a regular expression.",
        |call| call.new_string(call.regex("r")?.source().into())),
    Function::scalar("regexp.quoteMeta", &[V], "The text of a regular expression that matches exactly `v`.",
        quote_meta),
    Function::scalar("regexp.matchRegexpString", &[R, V], "Whether `v` has a match.",
        |call| search(call).map(|(pattern, text)| pattern.regex().is_match(text).into())),
    Function::scalar("regexp.findString", &[R, V], "The first match, or the empty string.", find),
    Function::scalar("regexp.findStringIndex", &[R, V], "The start and the end of the first match, or an empty array.",
        find_index),
    Function::scalar("regexp.replaceAllString", &[R, V, required("t")],
        "Replaces every match by `t`, in which `$1` and `$name` stand for groups.", replace_all),
    Function::scalar("regexp.splitRegexp", &[R, V, required("i")],
        "The parts between the matches; at most `i` unless that is negative.", split),
];

/// The arguments `r` and `v`, once a search is paid for.
fn search<'a>(call: &Call<'a>) -> Result<(&'a Pattern, &'a str)> {
    let (pattern, text) = (call.regex("r")?, call.string("v")?);
    call.work(pattern.search_steps(text.len()))?;
    Ok((pattern, text))
}

fn quote_meta(call: &Call<'_>) -> Result<Value> {
    let escaped = |c: char| {
        r"\.+*?()|[]{}^$"
            .contains(c)
            .then_some('\\')
            .into_iter()
            .chain([c])
    };
    call.new_string(call.string("v")?.chars().flat_map(escaped).collect())
}

fn find(call: &Call<'_>) -> Result<Value> {
    let (pattern, text) = search(call)?;
    let found = pattern.regex().find(text);
    call.new_string(found.map_or("", |found| found.as_str()).into())
}

fn find_index(call: &Call<'_>) -> Result<Value> {
    let (pattern, text) = search(call)?;
    let found = pattern.regex().find(text);
    let ends = found
        .into_iter()
        .flat_map(|found| [found.start(), found.end()]);
    Ok(Value::Array(Array::new(
        ends.map(|index| Value::Int(index as i64)).collect(),
    )))
}

fn split(call: &Call<'_>) -> Result<Value> {
    let (pattern, text) = search(call)?;
    // An empty match at either end separates nothing.
    let matches = pattern
        .regex()
        .find_iter(text)
        .filter(|found| found.end() > 0 && found.start() < text.len());
    let gaps = matches.map(|found| {
        call.work(pattern.search_steps(text.len() - found.start()) / MATCHES_PER_SEARCH)?;
        Ok((found.start(), found.end()))
    });
    let has_parts = !text.is_empty() || !pattern.source().is_empty();
    parts_between(call, text, gaps, if has_parts { limit(call)? } else { 0 })
}

/// A part of the text that replaces a match.
enum Piece<'a> {
    Text(&'a str),
    Group(usize),
}

impl<'a> Piece<'a> {
    fn text(&self, captures: &Captures<'a>) -> &'a str {
        match *self {
            Self::Text(text) => text,
            Self::Group(number) => captures.get(number).map_or("", |group| group.as_str()),
        }
    }
}

/// A name is as long as possible, so `$1x` is the group `1x`. An unknown group is empty, and `$$` is a dollar sign.
fn parse_template<'a>(
    mut template: &'a str,
    group_number: impl Fn(&str) -> Option<usize>,
) -> Vec<Piece<'a>> {
    let mut pieces = Vec::new();
    while let Some((before, after)) = template.split_once('$') {
        pieces.push(Piece::Text(before));
        let braced = after.strip_prefix('{');
        let start = braced.unwrap_or(after);
        let (name, rest) = start.split_at(
            start
                .find(|c: char| !c.is_alphanumeric() && c != '_')
                .unwrap_or(start.len()),
        );
        let rest = if braced.is_some() {
            rest.strip_prefix('}')
        } else {
            Some(rest)
        };
        if let Some(rest) = rest.filter(|_| !name.is_empty()) {
            let number = name
                .parse()
                .ok()
                .filter(|_| name == "0" || !name.starts_with('0'));
            pieces.extend(number.or_else(|| group_number(name)).map(Piece::Group));
            template = rest;
        } else {
            pieces.push(Piece::Text("$"));
            template = after.strip_prefix('$').unwrap_or(after);
        }
    }
    pieces.push(Piece::Text(template));
    pieces
}

fn replace_all(call: &Call<'_>) -> Result<Value> {
    let (pattern, text) = search(call)?;
    let template = parse_template(call.string("t")?, |name| pattern.group_number(name));
    let (mut replaced, mut copied, mut allowed_bytes) = (String::new(), 0, text.len());
    for captures in pattern.regex().captures_iter(text) {
        call.work(template.len() + pattern.search_steps(text.len() - copied) / MATCHES_PER_SEARCH)?;
        let found = captures.get_match();
        replaced.push_str(&text[copied..found.start()]);
        copied = found.end();
        for piece in &template {
            replaced.push_str(piece.text(&captures));
            if replaced.len() > allowed_bytes {
                call.reserve(replaced.len())?;
                allowed_bytes = 2 * replaced.len();
            }
        }
    }
    call.new_string(replaced + &text[copied..])
}
