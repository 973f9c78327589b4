//! Grafana dashboards, and the InfluxQL and Flux that they send.
//!
//! Every input format (an export, a response from Grafana's API, or a resource with a `spec`) is first converted to the
//! classic JSON model, so panels and variables need only one reader. If a query may target InfluxDB but cannot be
//! reconstructed, it is never dropped silently: it is reported as a [`SkippedInput`] with the reason.
//!
//! | file | contents |
//! |---|---|
//! | `schema_v2.rs` | converts dashboard schema v2 to the classic model |
//! | `panel.rs`, `builder.rs` | the queries of a panel, raw or from the query editor |
//! | `flux_script.rs` | the functions that a Flux query needs |
//! | `variables.rs` | the options of a variable, and which of them are selected |
//! | `scope.rs`, `date.rs`, `interval.rs` | interpolation of variables, including Grafana's built-in ones |

mod builder;
mod date;
mod flux_script;
mod interval;
mod panel;
mod schema_v2;
mod scope;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::skipped::SkippedInput;
pub use flux_script::review_flux;
use panel::DataSources;
pub use panel::Panel;
pub use scope::{InterpolationError, VariableScope};
pub use variables::{Variable, extract_options};

/// The dashboards of a directory or of a Grafana server.
#[derive(Debug, Clone, Default)]
pub struct Dashboards {
    pub dashboards: Vec<Dashboard>,
    /// Files and dashboards that could not be read.
    pub skipped: Vec<SkippedInput>,
    /// Library panels by UID.
    library: BTreeMap<String, Panel>,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct Dashboard {
    /// The title, prefixed with the folder if there is one.
    pub title: String,
    /// Each variable comes after those that it refers to.
    pub variables: Vec<Variable>,
    /// Panels and annotations.
    pub panels: Vec<Panel>,
    /// The dashboard's saved time zone: a zone name, `utc`, `browser` or an empty string.
    timezone: String,
    /// The conditions of saved ad hoc filters, which Grafana appends to `$timeFilter`.
    filters: Vec<String>,
}

/// Why a document could not be read.
#[derive(Debug, thiserror::Error)]
pub enum DashboardError {
    #[error("it is not JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("it is neither a dashboard nor a library panel")]
    UnknownFormat,
}

impl Dashboards {
    /// Adds a document that contains a dashboard or library panels. `folder` may be empty.
    ///
    /// # Errors
    /// When it contains neither.
    pub fn add(&mut self, folder: &str, json: &[u8]) -> Result<(), DashboardError> {
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        let document: Value = serde_json::from_slice(json)?;
        let wrapped = ["dashboard", "spec", "result"]
            .iter()
            .find_map(|key| document.get(key).filter(|inner| inner.is_object()));
        let content = wrapped.unwrap_or(&document);
        let mut model = if content["elements"].is_object() {
            schema_v2::to_classic(content)
        } else if content["panels"].is_array() || content["rows"].is_array() {
            content.clone()
        } else {
            return self.add_library_document(content);
        };
        substitute_inputs(&mut model);
        let sources = DataSources::from_model(&model);
        // Depending on Grafana's version, an export stores its library panels in a list or in a map keyed by UID.
        let by_uid = model["__elements"].as_object().into_iter().flatten();
        let elements = by_uid.map(|(_, element)| element);
        for element in elements.chain(array_member(&model, "__elements")) {
            self.add_library_panel(element, &sources);
        }
        let mut dashboard = Dashboard::from_classic(&model, &sources);
        if !folder.is_empty() {
            dashboard.title = format!("{folder}/{}", dashboard.title);
        }
        self.dashboards.push(dashboard);
        Ok(())
    }

    /// Reads a response of `/api/library-elements`: one element, or a page of them.
    fn add_library_document(&mut self, content: &Value) -> Result<(), DashboardError> {
        let mut has_panel = false;
        for element in array_member(content, "elements").iter().chain([content]) {
            has_panel |= self.add_library_panel(element, &DataSources::default());
        }
        if has_panel {
            Ok(())
        } else {
            Err(DashboardError::UnknownFormat)
        }
    }

    /// Returns false if `element` is not a library panel.
    fn add_library_panel(&mut self, element: &Value, sources: &DataSources) -> bool {
        if !element["model"].is_object() {
            return false;
        }
        let Some(uid) = element["uid"].as_str() else {
            return false;
        };
        let panel = Panel::from_classic(&element["model"], sources, &[]);
        self.library.insert(uid.to_string(), panel);
        true
    }

    /// The UIDs of the library panels that dashboards use and that have not been added.
    #[must_use]
    pub fn missing_library_panels(&self) -> BTreeSet<String> {
        let panels = self
            .dashboards
            .iter()
            .flat_map(|dashboard| &dashboard.panels);
        let uids = panels.filter_map(|panel| panel.library_uid.as_ref());
        uids.filter(|uid| !self.library.contains_key(*uid))
            .cloned()
            .collect()
    }

    /// The panels of a dashboard, with references to library panels resolved.
    #[must_use]
    pub fn panels(&self, dashboard: &Dashboard) -> Vec<Panel> {
        let resolve = |panel: &Panel| match &panel.library_uid {
            Some(uid) => panel.with_library_model(uid, self.library.get(uid)),
            None => panel.clone(),
        };
        dashboard.panels.iter().map(resolve).collect()
    }
}

impl Dashboard {
    fn from_classic(model: &Value, sources: &DataSources) -> Self {
        let definitions = array_member(&model["templating"], "list");
        let variables = definitions
            .iter()
            .filter_map(|definition| Variable::from_classic(definition, sources));
        let filters = definitions
            .iter()
            .filter(|definition| definition["type"] == "adhoc")
            .filter(|definition| sources.may_be_influxdb(&definition["datasource"]))
            .flat_map(|definition| array_member(definition, "filters"))
            .map(|filter| builder::render_condition(0, filter));
        let mut panels = Vec::new();
        collect_panels(model, sources, &[], &mut panels);
        let annotations = array_member(&model["annotations"], "list").iter();
        panels.extend(annotations.map(|annotation| Panel::from_annotation(annotation, sources)));
        Self {
            title: string_member(model, "title"),
            variables: variables::in_dependency_order(variables.collect()),
            panels,
            timezone: string_member(model, "timezone"),
            filters: filters.collect(),
        }
    }

    /// Grafana's built-in variables for a time range in milliseconds.
    #[must_use]
    pub fn scope(&self, from: i64, to: i64) -> VariableScope {
        VariableScope::new(from, to, &self.timezone, &self.filters)
    }
}

/// Collects the panels below `parent` recursively. `repeats` lists the variables over which the enclosing rows repeat.
/// The JSON parser limits the recursion depth.
fn collect_panels(parent: &Value, sources: &DataSources, repeats: &[String], out: &mut Vec<Panel>) {
    // In old Grafana versions, rows contain their panels. In newer ones, a row is itself a panel: a collapsed row
    // contains its panels, and an expanded row is followed by them.
    let mut row_repeats = repeats.to_vec();
    for child in array_member(parent, "rows")
        .iter()
        .chain(array_member(parent, "panels"))
    {
        let is_row = child["type"] == "row";
        let panel =
            Panel::from_classic(child, sources, if is_row { repeats } else { &row_repeats });
        collect_panels(child, sources, &panel.repeats, out);
        if is_row {
            row_repeats = panel.repeats;
        } else {
            out.push(panel);
        }
    }
}

/// Replaces `${NAME}` by the default of each constant in `__inputs`, as Grafana does when it imports a dashboard.
fn substitute_inputs(model: &mut Value) {
    let constants = array_member(model, "__inputs").iter().filter_map(|input| {
        if input["type"] != "constant" {
            return None;
        }
        let value = input["value"].as_str()?;
        Some((
            format!("${{{}}}", string_member(input, "name")),
            value.to_string(),
        ))
    });
    let constants: Vec<(String, String)> = constants.collect();
    let mut pending = vec![model];
    while let Some(value) = pending.pop() {
        match value {
            Value::String(text) if text.contains("${") => {
                for (reference, constant) in &constants {
                    *text = text.replace(reference, constant);
                }
            }
            Value::Array(items) => pending.extend(items),
            Value::Object(members) => pending.extend(members.values_mut()),
            _ => {}
        }
    }
}

/// A member that is an array; empty if it is anything else.
fn array_member<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().map_or(&[], Vec::as_slice)
}

/// A member that is a string or a number; empty if it is anything else.
fn string_member(value: &Value, key: &str) -> String {
    match &value[key] {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests;
