//! Adds the options without which InfluxDB refuses a template. Its rules are in `pkger/parser_models.go`.
//!
//! The added values are those that the console assumes, so a completed dashboard is still the same dashboard. The limits
//! of a gauge are the exception, because each needs a colour, which the gauge then takes. An import therefore removes them again.

use serde_json::{Value, json};

use crate::{Dashboard, list, text};

const DEFAULT_SIZE: [(&str, u64); 2] = [("width", 4), ("height", 3)];
const GAUGE_LIMITS: [(&str, u64); 2] = [("min", 0), ("max", 100)];
const DEFAULT_COLOR: &str = "#00C9FF";
/// The member that marks a limit which an export has added. InfluxDB ignores it.
const ADDED: &str = "addedByExport";

impl Dashboard {
    /// The dashboard with all options that InfluxDB requires.
    #[must_use]
    pub fn completed(&self) -> Self {
        let mut completed = self.clone();
        completed.charts.iter_mut().for_each(complete_chart);
        completed.variables.iter_mut().for_each(complete_variable);
        completed
    }
}

pub(crate) fn complete_variable(variable: &mut Value) {
    if variable["type"] == "query" && text(&variable["language"]).is_empty() {
        variable["language"] = json!("flux");
    }
}

fn complete_chart(chart: &mut Value) {
    let kind = text(&chart["kind"]).to_ascii_lowercase();
    if kind == "markdown" || !chart.is_object() {
        return;
    }

    for (member, size) in DEFAULT_SIZE {
        if chart[member].is_null() || chart[member] == 0 {
            chart[member] = json!(size);
        }
    }
    if let Some(Value::Array(colors)) = chart.get_mut("colors") {
        colors
            .iter_mut()
            .filter(|color| color.is_object() && text(&color["hex"]).is_empty())
            .for_each(|color| color["hex"] = json!(DEFAULT_COLOR));
    }
    if kind == "xy" && text(&chart["geom"]).is_empty() {
        chart["geom"] = json!("line");
    }

    match kind.as_str() {
        "gauge" => add_limits(chart),
        "histogram" => add_axes(chart, &["x"]),
        "xy" | "single_stat_plus_line" | "heatmap" | "scatter" => add_axes(chart, &["x", "y"]),
        _ => {}
    }
}

fn add_limits(gauge: &mut Value) {
    let mut colors = list(&gauge["colors"]).to_vec();
    colors.extend(missing_limits(&colors));
    gauge["colors"] = Value::Array(colors);
}

/// A missing limit gets the colour of the other one, because two colours would be blended.
fn missing_limits(colors: &[Value]) -> Vec<Value> {
    let hex = colors
        .iter()
        .find(|color| color["type"] == "min" || color["type"] == "max")
        .map_or(json!(DEFAULT_COLOR), |color| color["hex"].clone());

    GAUGE_LIMITS
        .into_iter()
        .filter(|(limit, _)| !colors.iter().any(|color| color["type"] == *limit))
        .map(|(limit, value)| json!({"type": limit, "hex": hex, "value": value, ADDED: true}))
        .collect()
}

/// Removes the limits that an export has added to a gauge. One that somebody has edited in the file stays.
pub(crate) fn remove_added_limits(chart: &mut Value) {
    let Some(Value::Array(colors)) = chart.get_mut("colors") else {
        return;
    };

    let original: Vec<Value> = colors
        .iter()
        .filter(|color| color[ADDED] != true)
        .cloned()
        .collect();
    let added = missing_limits(&original);
    colors.retain(|color| !added.contains(color));
}

fn add_axes(chart: &mut Value, names: &[&str]) {
    let mut axes = list(&chart["axes"]).to_vec();
    for name in names {
        if !axes.iter().any(|axis| axis["name"] == *name) {
            axes.push(json!({"name": name}));
        }
    }
    chart["axes"] = Value::Array(axes);
}
