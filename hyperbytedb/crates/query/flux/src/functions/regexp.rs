//! The package `regexp`. Positions count bytes, and templates and splitting follow Go's package.

use re2_syntax::parse_template;

use super::arguments::{MaxCount, Regex, Text};
use super::declare::declare;
use super::strings::parts_between;
use super::{Call, Function};
use crate::error::Result;
use crate::pattern::{CompiledPattern, Pattern};
use crate::value::{Array, Value};

/// Finding one match can read all the remaining text. It seldom does, so this many matches count as one such search.
const MATCHES_PER_SEARCH: usize = 16;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// The regular expression with this text.
    "regexp.compile"(v: Text) => call.machine.pattern(v).map(Value::Regex);
    /// The text of a regular expression.
    "regexp.getString"(r: Regex) => call.new_string(r.source());
    /// The text of a regular expression that matches exactly `v`.
    "regexp.quoteMeta"(v: Text) => call.new_string(quote_meta(v));
    /// Whether `v` has a match.
    "regexp.matchRegexpString"(r: Regex, v: Text) => is_match(call, r, v);
    /// The first match, or the empty string.
    "regexp.findString"(r: Regex, v: Text) => call.new_string(search(call, r, v)?.regex().find(v).map_or("", |found| found.as_str()));
    /// The start and the end of the first match, or an empty array.
    "regexp.findStringIndex"(r: Regex, v: Text) => find_index(call, r, v);
    /// Replaces every match by `t`, in which `$1` and `$name` stand for groups.
    "regexp.replaceAllString"(r: Regex, v: Text, t: Text) => replace_all(call, r, v, t);
    /// The parts between the matches; at most `i` unless that is negative.
    "regexp.splitRegexp"(r: Regex, v: Text, i: MaxCount) => split(call, r, v, i);
};

fn is_match(call: &Call<'_>, pattern: &Pattern, text: &str) -> Result<Value> {
    call.charge_steps(pattern.match_steps(text.len()))?;
    Ok(pattern.is_match(text).into())
}

/// Charges the steps for a search in `text`, and returns the expression to search with.
fn search<'a>(call: &Call<'_>, pattern: &'a Pattern, text: &str) -> Result<&'a CompiledPattern> {
    let compiled = pattern.compiled(|steps| call.charge_steps(steps))?;
    call.charge_steps(compiled.search_steps(text.len()))?;
    Ok(compiled)
}

fn quote_meta(text: &str) -> String {
    let escaped = |c: char| {
        r"\.+*?()|[]{}^$"
            .contains(c)
            .then_some('\\')
            .into_iter()
            .chain([c])
    };
    text.chars().flat_map(escaped).collect()
}

fn find_index(call: &Call<'_>, pattern: &Pattern, text: &str) -> Result<Value> {
    let found = search(call, pattern, text)?.regex().find(text);
    let ends = found
        .into_iter()
        .flat_map(|found| [found.start(), found.end()]);
    Ok(Value::Array(Array::new(
        ends.map(|index| Value::Int(index as i64)).collect(),
    )))
}

fn split(call: &Call<'_>, pattern: &Pattern, text: &str, max_parts: usize) -> Result<Value> {
    let compiled = search(call, pattern, text)?;
    // An empty match at either end separates nothing.
    let matches = compiled
        .regex()
        .find_iter(text)
        .filter(|found| found.end() > 0 && found.start() < text.len());
    let gaps = matches.map(|found| {
        call.charge_steps(compiled.search_steps(text.len() - found.start()) / MATCHES_PER_SEARCH)?;
        Ok(found.range())
    });
    let has_parts = !text.is_empty() || !pattern.source().is_empty();
    parts_between(call, text, gaps, if has_parts { max_parts } else { 0 })
}

fn replace_all(call: &Call<'_>, pattern: &Pattern, text: &str, template: &str) -> Result<Value> {
    let compiled = search(call, pattern, text)?;
    let template = parse_template(template, |name| compiled.group_number(name));
    let mut replaced = String::new();
    let mut copied = 0;
    let mut allowed_bytes = text.len();
    for captures in compiled.regex().captures_iter(text) {
        call.charge_steps(
            template.len() + compiled.search_steps(text.len() - copied) / MATCHES_PER_SEARCH,
        )?;
        let found = captures.get_match();
        replaced.push_str(&text[copied..found.start()]);
        copied = found.end();
        for part in &template {
            replaced.push_str(part.text(|number| Some(captures.get(number)?.as_str())));
            if replaced.len() > allowed_bytes {
                call.reserve(replaced.len())?;
                allowed_bytes = 2 * replaced.len();
            }
        }
    }
    call.new_string(replaced + &text[copied..])
}
