//! Finds and renames the variables that a dashboard uses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use flux_syntax::split_tokens;
use serde_json::Value;

use crate::dashboard::is_flux;
use crate::{Dashboard, text};

/// These members of `v` stand for the time range, and need no definition.
const RANGE_NAMES: [&str; 3] = ["timeRangeStart", "timeRangeStop", "windowPeriod"];

/// These parameters of InfluxQL and SQL stand for the time range.
const RANGE_PARAMETERS: [&str; 4] = ["time", "timeFilter", "interval", "__interval"];

/// The definitions of variables, by their names.
pub type Definitions<'a> = BTreeMap<&'a str, &'a Value>;

/// Indexes definitions by their names. Of several with one name, the first counts.
pub fn by_name<'a>(definitions: impl IntoIterator<Item = &'a Value>) -> Definitions<'a> {
    let mut index = Definitions::new();
    for definition in definitions {
        index.entry(text(&definition["name"])).or_insert(definition);
    }
    index
}

/// Copies into a dashboard the variables that its queries use, directly or through other variables, in the order of their
/// first use. A name for which `find` has no definition stays undefined, and the cells that use it say so.
pub fn add_used_variables<'a>(dashboard: &mut Dashboard, find: impl Fn(&str) -> Option<&'a Value>) {
    let mut known: BTreeSet<&str> = dashboard
        .variables
        .iter()
        .map(|variable| text(&variable["name"]))
        .collect();
    let mut scripts: Vec<&Value> = dashboard.queries().chain(&dashboard.variables).collect();

    let mut added = Vec::new();
    let mut next = 0;
    while let Some(script) = scripts.get(next).copied() {
        next += 1;
        for name in names_in(script) {
            if known.insert(name)
                && let Some(definition) = find(name)
            {
                scripts.push(definition);
                added.push(definition.clone());
            }
        }
    }

    dashboard.variables.extend(added);
}

/// The names that the Flux of a dashboard uses, but that the dashboard does not define.
#[must_use]
pub fn undefined_variables(dashboard: &Dashboard) -> BTreeSet<&str> {
    let defined = by_name(&dashboard.variables);
    dashboard
        .queries()
        .chain(&dashboard.variables)
        .filter(|query| is_flux(query))
        .map(|query| text(&query["query"]))
        .filter(|script| !assigns_v(script))
        .flat_map(needed_names)
        .filter(|name| {
            !name.is_empty() && !RANGE_NAMES.contains(name) && !defined.contains_key(name)
        })
        .collect()
}

/// Like [`used_names`], but without comments and texts, and without any name if a function has a parameter `v`.
fn needed_names(script: &str) -> Vec<&str> {
    let tokens = split_tokens(script);
    if has_parameter_v(&tokens) {
        return Vec::new();
    }

    (0..tokens.len())
        .filter(|start| !tokens[..*start].ends_with(&["."]))
        .filter_map(|start| match tokens[start..] {
            ["v", ".", name, ..] => Some(name).filter(|name| name.starts_with(is_in_name)),
            ["v", "[", name, ..] => name.strip_prefix('"')?.strip_suffix('"'),
            _ => None,
        })
        .collect()
}

fn has_parameter_v(tokens: &[&str]) -> bool {
    tokens
        .split_inclusive(|token| *token == "=>")
        .filter_map(|head| {
            head.strip_suffix(&[")", "=>"])?
                .rsplit(|token| *token == "(")
                .next()
        })
        .flat_map(|parameters| parameters.split(|token| *token == ","))
        .any(|parameter| matches!(parameter, ["v"] | ["v", "=", ..]))
}

fn is_in_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Every name that a dashboard defines or seems to use.
pub(crate) fn mentioned_names(dashboard: &Dashboard) -> impl Iterator<Item = &str> {
    let defined = dashboard
        .variables
        .iter()
        .map(|variable| text(&variable["name"]));
    dashboard
        .queries()
        .chain(&dashboard.variables)
        .flat_map(names_in)
        .chain(defined)
}

/// Gives variables new names, in their definitions and in the Flux that uses them. The keys are the old names.
pub(crate) fn rename_variables(dashboard: &mut Dashboard, new_names: &BTreeMap<String, String>) {
    for variable in &mut dashboard.variables {
        if let Some(name) = new_names.get(text(&variable["name"])) {
            variable["name"] = Value::String(name.clone());
        }
    }

    let queries = dashboard
        .charts
        .iter_mut()
        .filter_map(|chart| chart.get_mut("queries")?.as_array_mut())
        .flatten()
        .chain(&mut dashboard.variables)
        .filter(|query| is_flux(query));
    for query in queries {
        if let Some(Value::String(script)) = query.get_mut("query")
            && !assigns_v(script)
        {
            *script = with_new_names(script, new_names);
        }
    }
}

fn with_new_names(script: &str, new_names: &BTreeMap<String, String>) -> String {
    let mut renamed = String::new();
    let mut end = 0;
    for place in name_places(script) {
        if let Some(name) = new_names.get(&script[place.clone()])
            && place.start >= end
        {
            renamed.push_str(&script[end..place.start]);
            renamed.push_str(name);
            end = place.end;
        }
    }
    renamed + &script[end..]
}

/// Returns true if a script has a record `v` of its own, and so uses none of the dashboard's variables.
fn assigns_v(script: &str) -> bool {
    script.lines().any(|line| {
        let target = line
            .split_once('=')
            .filter(|(_, value)| !value.starts_with(['=', '~']));
        target.is_some_and(|(target, _)| {
            target.split_whitespace().eq(["v"]) || target.split_whitespace().eq(["option", "v"])
        })
    })
}

/// The names that the query of a cell or a variable seems to use. Only InfluxQL and SQL have parameters.
fn names_in(query: &Value) -> Vec<&str> {
    let script = text(&query["query"]);
    let mut names: Vec<&str> = used_names(script).collect();
    if !is_flux(query) {
        names.extend(parameter_names(script));
    }
    names
}

/// The names in `$name`, as InfluxQL and SQL have them. Like [`used_names`], it also finds those in comments and texts.
fn parameter_names(statement: &str) -> impl Iterator<Item = &str> {
    statement
        .split('$')
        .skip(1)
        .filter_map(|rest| {
            rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()
        })
        .filter(|name| !name.is_empty() && !RANGE_PARAMETERS.contains(name))
}

/// The names in `v.name` and `v["name"]`. It also finds those in comments and texts, which only costs an unused variable,
/// and needs no script that this node can parse.
fn used_names(script: &str) -> impl Iterator<Item = &str> {
    name_places(script).map(|place| &script[place])
}

fn name_places(script: &str) -> impl Iterator<Item = Range<usize>> {
    script.match_indices('v').filter_map(move |(start, _)| {
        if script[..start].ends_with(|c| is_in_name(c) || c == '.') {
            return None;
        }

        let rest = script[start + 1..].trim_start();
        let (tail, length) = match rest.strip_prefix('.') {
            Some(member) => {
                let tail = member.trim_start();
                (tail, tail.find(|c| !is_in_name(c)))
            }
            None => {
                let tail = rest.strip_prefix('[')?.trim_start().strip_prefix('"')?;
                (tail, tail.find('"'))
            }
        };

        let name_start = script.len() - tail.len();
        Some(name_start..name_start + length.unwrap_or(tail.len()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_of_v_in_code_are_needed() {
        let script =
            r#"f(a: v.a, b: v["b"], c: "v.x ${v.c}", d: (/"v.x/), e: r.v.x, f: v.d) // v.x"#;

        assert_eq!(needed_names(script), ["a", "b", "c", "d"]);
        assert!(needed_names("f = (r, v=1) => v.a").is_empty());
    }

    #[test]
    fn statement_with_parameters_gets_their_variables_but_none_for_the_range() {
        let query =
            "SELECT x FROM m WHERE $time AND a = $room AND b=$floor_2 GROUP BY time($interval)";
        let mut dashboard = Dashboard {
            charts: vec![
                serde_json::json!({"queries": [{"query": query, "language": "influxql"}]}),
            ],
            ..Dashboard::default()
        };
        let definitions = ["time", "interval", "x", "floor_2", "room"]
            .map(|name| serde_json::json!({"name": name}));
        let index = by_name(&definitions);

        add_used_variables(&mut dashboard, |name| index.get(name).copied());

        let names: Vec<&str> = dashboard
            .variables
            .iter()
            .map(|variable| text(&variable["name"]))
            .collect();
        assert_eq!(names, ["room", "floor_2"]);
    }

    #[test]
    fn members_of_v_are_found_but_not_those_of_other_records() {
        let script = r#"f(v: v.a, b: v["b c"], c: "${v . größe}", d: csv.from, e: r.v.x, f: v1.tagValues) v"#;
        assert_eq!(
            used_names(script).collect::<Vec<_>>(),
            ["a", "b c", "größe"]
        );
    }

    #[test]
    fn names_in_comments_texts_and_patterns_or_of_a_parameter_are_not_needed() {
        let script = r#"f(a: "http://v.no \" ü ${v.one} v.no", b: r.x =~ /v.no"\//, c: v["two"]) // was v.no
            v.three"#;

        assert_eq!(needed_names(script), ["one", "two", "three"]);
        assert!(needed_names("f = (tables=<-, v) => v.x").is_empty());
    }
}
