//! The variables of a dashboard: their options, and which of them Grafana selects when the dashboard is opened.

use std::collections::{BTreeSet, HashSet};

use regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::panel::{DataSources, TargetKind, variable_target};
use super::scope::{InterpolationError, VariableScope, VariableSelection, references};
use super::{array_member, interval, string_member};
use crate::skipped::SkippedInput;

/// The saved value that stands for all options.
const ALL: &str = "$__all";
/// The prefix of the saved value that stands for an automatic interval.
const AUTO: &str = "$__auto";
/// The maximum number of options that "All" selects.
const MAX_ALL_OPTIONS: usize = 100;

#[derive(Debug, Clone, PartialEq)]
pub struct Variable {
    pub name: String,
    /// A part of the definition that is not understood.
    pub skipped: Option<SkippedInput>,
    /// The Flux that lists the options.
    pub flux_script: Option<String>,
    source: OptionSource,
    /// The values that were selected when the dashboard was saved.
    saved_values: Vec<String>,
    /// A custom value for "All". If it is not empty, it is used instead of the list of all options.
    all_value: String,
    /// A JavaScript regular expression that filters the options or extracts a part of each.
    filter: String,
}

#[derive(Debug, Clone, PartialEq)]
enum OptionSource {
    /// An InfluxQL query.
    Query(String),
    /// Comma-separated options, each `value` or `text : value`.
    Csv(String),
    /// A JSON array of strings, or of objects with `text` and `value`.
    Json(String),
    /// An interval computed by dividing the time range. Holds the number of steps and the minimum interval.
    AutoInterval(i64, String),
    /// A constant or a text box.
    Text(String),
    /// Only Grafana can list the options.
    Unknown,
}

/// An entry of a variable's drop-down list.
#[derive(Clone)]
struct VariableOption {
    text: String,
    value: String,
}

impl VariableOption {
    fn new(text: &str, value: &str) -> Self {
        Self {
            text: text.to_string(),
            value: value.to_string(),
        }
    }

    fn plain(value: &str) -> Self {
        Self::new(value, value)
    }
}

impl Variable {
    /// `None` for ad hoc filters, which have no value.
    pub(super) fn from_classic(definition: &Value, sources: &DataSources) -> Option<Self> {
        let name = string_member(definition, "name");
        let current = &definition["current"];
        let saved_values = array_member(current, "value")
            .iter()
            .chain([&current["value"]]);
        let saved_values: Vec<String> = saved_values.filter_map(scalar_to_string).collect();
        let query = string_member(definition, "query");
        let filter = string_member(definition, "regex");

        let mut skipped = None;
        let mut flux_script = None;
        let source = match definition["type"].as_str().unwrap_or("query") {
            "adhoc" => return None,
            "query" => match sources.classify(&variable_target(definition), definition) {
                TargetKind::InfluxQl(query) => {
                    if references(&filter).next().is_none() && compile_filter(&filter).is_none() {
                        let reason = "its regular expression is not supported, so its options were not filtered";
                        skipped = Some(SkippedInput::new(&name, &filter, reason));
                    }
                    OptionSource::Query(query)
                }
                TargetKind::Flux(script) => {
                    flux_script = Some(script);
                    OptionSource::Unknown
                }
                TargetKind::Unsupported(query, reason) => {
                    skipped = Some(SkippedInput::new(&name, query, reason));
                    OptionSource::Unknown
                }
                TargetKind::Unrelated | TargetKind::NoQuery => OptionSource::Unknown,
            },
            "interval" if saved_values.iter().any(|value| value.starts_with(AUTO)) => {
                let steps = string_member(definition, "auto_count")
                    .parse()
                    .unwrap_or(30);
                OptionSource::AutoInterval(steps, string_member(definition, "auto_min"))
            }
            "custom" if definition["valuesFormat"] == "json" => OptionSource::Json(query),
            "custom" | "interval" => OptionSource::Csv(query),
            "constant" if !query.is_empty() => OptionSource::Text(query),
            // The query of a text box is only its default.
            "constant" | "textbox" => {
                OptionSource::Text(saved_values.first().cloned().unwrap_or(query))
            }
            _ => OptionSource::Unknown,
        };

        Some(Self {
            name,
            skipped,
            flux_script,
            source,
            saved_values,
            all_value: string_member(definition, "allValue"),
            filter,
        })
    }

    /// The InfluxQL that lists the options, if there is any.
    #[must_use]
    pub fn query(&self) -> Option<&str> {
        match &self.source {
            OptionSource::Query(query) => Some(query),
            _ => None,
        }
    }

    /// Adds this variable to a scope. `rows` are the values that [`Variable::query`] returned.
    pub fn bind(&self, scope: &mut VariableScope, rows: &[String]) {
        let selection = self.select(scope, rows);
        scope.insert(&self.name, selection);
    }

    fn select(
        &self,
        scope: &VariableScope,
        rows: &[String],
    ) -> Result<VariableSelection, InterpolationError> {
        let selects_all = self.saved_values.iter().any(|value| value == ALL);
        if selects_all && !self.all_value.is_empty() {
            return Ok(VariableSelection::verbatim(
                scope.interpolate(&self.all_value)?,
            ));
        }
        let mut options = self.options(scope, rows)?;
        if selects_all {
            options.truncate(MAX_ALL_OPTIONS);
        } else if options.is_empty() {
            let saved_values = self.saved_values.iter();
            options.extend(saved_values.map(|value| VariableOption::plain(value)));
        } else if options
            .iter()
            .any(|option| self.saved_values.contains(&option.value))
        {
            options.retain(|option| self.saved_values.contains(&option.value));
        } else {
            options.truncate(1);
        }
        if options.is_empty() && self.source == OptionSource::Unknown {
            return Err(InterpolationError::NoValue(self.name.clone()));
        }
        let (texts, values) = options
            .into_iter()
            .map(|option| (option.text, option.value))
            .unzip();
        Ok(VariableSelection::new(values, texts))
    }

    fn options(
        &self,
        scope: &VariableScope,
        rows: &[String],
    ) -> Result<Vec<VariableOption>, InterpolationError> {
        Ok(match &self.source {
            OptionSource::Query(_) => filter_options(rows, &scope.interpolate(&self.filter)?),
            OptionSource::Csv(csv) => csv_options(&scope.interpolate(csv)?),
            OptionSource::Json(json) => json_options(json),
            OptionSource::AutoInterval(steps, minimum) => {
                let (interval, _) = interval::auto_interval(scope.range_ms(), *steps, minimum);
                vec![VariableOption::plain(&interval)]
            }
            OptionSource::Text(text) => vec![VariableOption::plain(&scope.interpolate(text)?)],
            OptionSource::Unknown => Vec::new(),
        })
    }

    /// The names of the other variables that the definition refers to.
    fn dependencies(&self) -> BTreeSet<String> {
        let definition = match &self.source {
            OptionSource::Query(text) | OptionSource::Csv(text) | OptionSource::Text(text) => text,
            _ => "",
        };
        let texts = [definition, &self.filter, &self.all_value];
        let names = texts.into_iter().flat_map(references);
        names
            .filter(|name| *name != self.name)
            .map(str::to_string)
            .collect()
    }
}

/// Sorts variables so that each comes after the variables that it refers to. Independent variables, and variables in a
/// cycle, keep their original order.
pub fn in_dependency_order(variables: Vec<Variable>) -> Vec<Variable> {
    let mut unsorted: HashSet<String> = variables
        .iter()
        .map(|variable| variable.name.clone())
        .collect();
    let with_dependencies = |variable: Variable| (variable.dependencies(), variable);
    let mut pending: Vec<_> = variables.into_iter().map(with_dependencies).collect();
    let mut sorted = Vec::new();
    while !pending.is_empty() {
        let is_ready = |names: &BTreeSet<String>| !names.iter().any(|name| unsorted.contains(name));
        let next = pending.iter().position(|(names, _)| is_ready(names));
        let (_, variable) = pending.remove(next.unwrap_or(0));
        unsorted.remove(&variable.name);
        sorted.push(variable);
    }
    sorted
}

fn scalar_to_string(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn csv_options(csv: &str) -> Vec<VariableOption> {
    // A backslash escapes a comma; NUL stands in for it while the list is split.
    let protected = csv.replace("\\,", "\0");
    let entries = protected.split(',').filter(|entry| !entry.is_empty());
    let option = |entry: &str| {
        let entry = entry.replace('\0', ",");
        let (text, value) = entry.rsplit_once(" : ").unwrap_or((&entry, &entry));
        VariableOption::new(text.trim(), value.trim())
    };
    entries.map(option).collect()
}

fn json_options(json: &str) -> Vec<VariableOption> {
    let entries: Vec<Value> = serde_json::from_str(json).unwrap_or_default();
    let option = |entry: &Value| {
        let value = scalar_to_string(entry).or_else(|| scalar_to_string(&entry["value"]))?;
        let text = entry["text"].as_str().unwrap_or(&value);
        Some(VariableOption::new(text, &value))
    };
    entries.iter().filter_map(option).collect()
}

/// Compiles `/pattern/flags`, or a bare pattern that must match the whole text. `None` for syntax that only JavaScript
/// has, such as lookahead.
fn compile_filter(filter: &str) -> Option<Regex> {
    let literal = filter
        .strip_prefix('/')
        .and_then(|rest| rest.rsplit_once('/'));
    let (pattern, flags) = match literal {
        Some((pattern, flags)) => (pattern.to_string(), flags),
        None if filter.is_empty() => (String::new(), ""),
        None => (format!("^{filter}$"), ""),
    };
    let mut builder = RegexBuilder::new(&pattern);
    builder.case_insensitive(flags.contains('i')).build().ok()
}

fn filter_options(rows: &[String], filter: &str) -> Vec<VariableOption> {
    let Some(filter) = compile_filter(filter) else {
        return rows.iter().map(|row| VariableOption::plain(row)).collect();
    };
    let options = rows.iter().filter_map(|row| {
        let captures = filter.captures(row)?;
        let value = captures.name("value").or(captures.name("text"));
        let value = value
            .or(captures.get(1))
            .map_or(&**row, |part| part.as_str());
        let text = captures.name("text").map_or(value, |part| part.as_str());
        Some(VariableOption::new(text, value))
    });
    let mut seen = HashSet::new();
    options
        .filter(|option| seen.insert(option.value.clone()))
        .collect()
}

/// The options in the response to a variable's query, sorted. Grafana takes them from one column.
#[must_use]
pub fn extract_options(response: &Value) -> Vec<String> {
    let results = array_member(response, "results").iter();
    let series = results.flat_map(|result| array_member(result, "series"));
    let cells = series.flat_map(|series| {
        let columns = array_member(series, "columns");
        let is_pair = columns.first().is_some_and(|name| name == "time")
            || columns.get(1).is_some_and(|name| name == "value");
        let rows = array_member(series, "values").iter();
        rows.filter_map(move |row| scalar_to_string(&row[usize::from(is_pair)]))
    });
    cells.collect::<BTreeSet<_>>().into_iter().collect()
}
