//! A dashboard's variables, and how Grafana puts their values into a query.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::Value;

use super::{list, text_of};

/// The text by which Grafana keeps the choice of all values.
const ALL: &str = "$__all";
/// Values that are put into one query.
const VALUES_MAX: usize = 100;

/// The values of variables, and whether several may be chosen.
pub type Values = BTreeMap<String, (Vec<String>, bool)>;

#[derive(Debug, Clone, PartialEq)]
pub struct Variable {
    pub name: String,
    pub kind: VariableKind,
    /// The selection when the dashboard was saved.
    chosen: Vec<String>,
    /// Stands for all values, if it is set.
    all: String,
    /// Several values, or all, may be chosen.
    is_multiple: bool,
    /// Picks a part of each value.
    pattern: Option<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum VariableKind {
    /// The values come from the database.
    Query(String),
    Fixed(Vec<String>),
}

impl Variable {
    pub(super) fn read(value: &Value) -> Option<Self> {
        let texts = |value: &Value| -> Vec<String> {
            match value {
                Value::String(text) => vec![text.clone()],
                Value::Array(items) => items
                    .iter()
                    .filter_map(Value::as_str)
                    .map(str::to_string)
                    .collect(),
                _ => Vec::new(),
            }
        };
        let query = match &value["query"] {
            Value::Object(form) => form
                .get("query")
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_string(),
            _ => text_of(value, "query"),
        };
        let kind = match value["type"].as_str()? {
            "query" => VariableKind::Query(query),
            "custom" | "interval" => VariableKind::Fixed(
                query
                    .split(',')
                    .map(|text| text.trim().to_string())
                    .collect(),
            ),
            "constant" | "textbox" => VariableKind::Fixed(vec![query]),
            // Filters for all panels, and data sources.
            _ => return None,
        };
        let is_set = |key| value[key] == Value::Bool(true);
        Some(Self {
            name: text_of(value, "name"),
            kind,
            chosen: texts(&value["current"]["value"]),
            all: text_of(value, "allValue"),
            is_multiple: is_set("multi") || is_set("includeAll"),
            pattern: Some(text_of(value, "regex")).filter(|pattern| !pattern.is_empty()),
        })
    }

    /// The values that a query gets, of those that there are.
    #[must_use]
    pub fn choose(&self, found: &[String]) -> (Vec<String>, bool) {
        let found = self.picked(found);
        if self.chosen.iter().any(|chosen| chosen == ALL) {
            return match self.all.is_empty() {
                true => (
                    found.into_iter().take(VALUES_MAX).collect(),
                    self.is_multiple,
                ),
                // Goes into the query as it is.
                false => (vec![self.all.clone()], false),
            };
        }
        let known = self
            .chosen
            .iter()
            .filter(|chosen| found.is_empty() || found.contains(chosen));
        let known: Vec<String> = known.cloned().collect();
        match known.is_empty() {
            true => (found.into_iter().take(1).collect(), self.is_multiple),
            false => (known, self.is_multiple),
        }
    }

    /// The values that the variable's pattern leaves.
    fn picked(&self, found: &[String]) -> Vec<String> {
        let pattern = self
            .pattern
            .as_deref()
            .map(|pattern| pattern.trim_matches('/'));
        // Patterns of browsers know more than these.
        let Some(pattern) = pattern.and_then(|pattern| Regex::new(pattern).ok()) else {
            return found.to_vec();
        };
        let pick = |text: &String| {
            let captures = pattern.captures(text)?;
            Some(
                captures
                    .get(1)
                    .map_or(text.as_str(), |part| part.as_str())
                    .to_string(),
            )
        };
        let mut picked: Vec<String> = found.iter().filter_map(pick).collect();
        picked.dedup();
        picked
    }
}

/// Puts values in the places of `$name`, `${name}`, `${name:format}` and `[[name]]`. Unknown names stay.
#[must_use]
pub fn filled(query: &str, values: &Values) -> String {
    static PLACES: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"\$(\w+)|\$\{(\w+)(?:\.\w+)?(?::(\w+))?\}|\[\[(\w+)(?::(\w+))?\]\]").ok()
    });
    let fill = |found: &Captures| {
        let part = |numbers: &[usize]| {
            numbers
                .iter()
                .find_map(|number| found.get(*number))
                .map(|part| part.as_str())
        };
        let value = part(&[1, 2, 4]).and_then(|name| values.get(name));
        match value {
            Some((values, is_multiple)) => written(values, part(&[3, 5]), *is_multiple),
            None => found[0].to_string(),
        }
    };
    match &*PLACES {
        Some(places) => places.replace_all(query, fill).into_owned(),
        None => query.to_string(),
    }
}

/// Values in a format of Grafana. Without one, those of a choice of several are a part of a regular expression.
fn written(values: &[String], format: Option<&str>, is_multiple: bool) -> String {
    let joined = |separator: &str, write: &dyn Fn(&String) -> String| {
        values.iter().map(write).collect::<Vec<_>>().join(separator)
    };
    match format {
        Some("regex") => in_pattern(values),
        Some("pipe") => joined("|", &String::clone),
        Some("singlequote" | "sqlstring") => {
            joined(",", &|value| format!("'{}'", value.replace('\'', "\\'")))
        }
        Some("doublequote") => joined(",", &|value| format!("\"{}\"", value.replace('"', "\\\""))),
        None if is_multiple => in_pattern(values),
        _ => joined(",", &String::clone),
    }
}

fn in_pattern(values: &[String]) -> String {
    let escaped = |value: &String| regex::escape(value).replace('/', "\\/").replace("\\-", "-");
    match values {
        [value] => escaped(value),
        _ => format!(
            "({})",
            values.iter().map(escaped).collect::<Vec<_>>().join("|")
        ),
    }
}

/// The values that a variable finds in an answer: the last text of each row, as Grafana takes them.
#[must_use]
pub fn values_in(answer: &Value) -> Vec<String> {
    let series = list(answer, "results")
        .iter()
        .flat_map(|result| list(result, "series"));
    let rows = series.flat_map(|series| {
        let columns = list(series, "columns");
        let at = columns.iter().position(|name| {
            name == "value" || name == "tagKey" || name == "fieldKey" || name == "name"
        });
        let at = at.unwrap_or(usize::from(
            columns.first().is_some_and(|name| name == "time"),
        ));
        list(series, "values")
            .iter()
            .filter_map(move |row| row.get(at))
    });
    let mut values: Vec<String> = rows
        .map(|cell| {
            cell.as_str()
                .map_or_else(|| cell.to_string(), str::to_string)
        })
        .collect();
    values.sort_unstable();
    values.dedup();
    values
}
