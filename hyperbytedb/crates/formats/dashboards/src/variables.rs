//! Finds the variables that a dashboard uses.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{Dashboard, text};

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
        for name in used_names(text(&script["query"])) {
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

/// The names in `v.name` and `v["name"]`. It also finds those in comments and texts, which only costs an unused variable,
/// and needs no script that this node can parse.
fn used_names(script: &str) -> impl Iterator<Item = &str> {
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    script.match_indices('v').filter_map(move |(start, _)| {
        if script[..start].ends_with(|c| is_in_name(c) || c == '.') {
            return None;
        }

        let rest = script[start + 1..].trim_start();
        match rest.strip_prefix('.') {
            Some(member) => member.trim_start().split(|c| !is_in_name(c)).next(),
            None => {
                let quoted = rest.strip_prefix('[')?.trim_start().strip_prefix('"')?;
                quoted.split('"').next()
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_v_are_found_but_not_those_of_other_records() {
        let script = r#"f(v: v.a, b: v["b c"], c: "${v . größe}", d: csv.from, e: r.v.x, f: v1.tagValues) v"#;
        assert_eq!(
            used_names(script).collect::<Vec<_>>(),
            ["a", "b c", "größe"]
        );
    }
}
