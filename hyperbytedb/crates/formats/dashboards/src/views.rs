//! Converts cells and variables from the form in which InfluxDB 2.x stores them to the form of its templates.
//!
//! The options get the names that InfluxDB's own export gives them, and those that are 0, false or empty are left out, as
//! there. Unlike that export, this keeps the bounds of axes, and the options and kinds that templates do not know.

use serde_json::{Value, json};

use crate::{Members, list, text};

/// InfluxDB's name for a dashboard that was saved without one.
const DEFAULT_NAME: &str = "Name this Dashboard";

/// The options whose name differs in a template.
const RENAMED_OPTIONS: [(&str, &str); 5] = [
    ("xColumn", "xCol"),
    ("yColumn", "yCol"),
    ("shadeBelow", "shade"),
    ("showNoteWhenEmpty", "noteOnEmpty"),
    ("layers", "geoLayers"),
];

/// Histograms, heat maps, mosaics and scatter plots have options such as `xAxisLabel` instead of `axes`. These are the
/// endings of those options, each with the member of an axis.
const FLAT_AXIS_OPTIONS: [(&str, &str); 4] = [
    ("AxisLabel", "label"),
    ("Prefix", "prefix"),
    ("Suffix", "suffix"),
    ("Domain", "domain"),
];

/// The name of a stored dashboard, which is never empty.
#[must_use]
pub fn dashboard_name(dashboard: &Value) -> &str {
    match text(&dashboard["name"]) {
        name if name.trim().is_empty() => DEFAULT_NAME,
        name => name,
    }
}

/// Converts a cell, which has the members `x`, `y`, `w` and `h`, and its view, which has `name` and `properties`. A cell without
/// a view becomes an empty note, and so keeps its place.
#[must_use]
pub fn to_chart(cell: &Value, view: &Value) -> Value {
    let mut options = view["properties"].as_object().cloned().unwrap_or_default();
    let mut take = |name: &str| options.shift_remove(name).unwrap_or_default();
    take("shape");

    let mut chart = json!({
        "kind": chart_kind(text(&take("type"))),
        "name": view["name"],
        "xPos": cell["x"],
        "yPos": cell["y"],
        "width": cell["w"],
        "height": cell["h"],
        "queries": convert_queries(&take("queries")),
        "colors": convert_colors(&take("colors")),
        "axes": convert_axes(&mut take),
        "tableOptions": convert_table_options(&take("tableOptions")),
        "fieldOptions": convert_field_options(&take("fieldOptions")),
    });
    let center = take("center");
    chart["lat"] = center["lat"].clone();
    chart["lon"] = center["lon"].clone();
    let decimal_places = take("decimalPlaces");

    for (name, value) in options {
        let renamed = RENAMED_OPTIONS.iter().find(|(old, _)| *old == name);
        let member = &mut chart[renamed.map_or(name.as_str(), |(_, new)| new)];
        if member.is_null() {
            *member = value;
        }
    }

    let mut chart = without_unset(chart);
    // Here, 0 is a setting like any other.
    if decimal_places["isEnforced"] == true {
        chart["decimalPlaces"] = json!(decimal_places["digits"].as_u64().unwrap_or(0));
        chart["enforceDecimals"] = json!(true);
    }
    chart
}

/// Converts a variable, which has the members `name`, `description`, `selected` and `arguments`.
#[must_use]
pub fn to_variable(variable: &Value) -> Value {
    let arguments = &variable["arguments"];
    let values = &arguments["values"];
    let mut spec = without_unset(json!({
        "name": variable["name"],
        "description": variable["description"],
        "type": arguments["type"],
        "selected": variable["selected"],
    }));

    if arguments["type"] == "query" {
        spec["language"] = json!(values["language"].as_str().unwrap_or("flux"));
        spec["query"] = json!(text(&values["query"]).trim());
    } else {
        spec["values"] = values.clone();
    }
    spec
}

fn chart_kind(view_type: &str) -> &str {
    match view_type {
        "" | "empty" | "markdown" => "Markdown",
        "xy" => "Xy",
        "single-stat" => "Single_Stat",
        "line-plus-single-stat" => "Single_Stat_Plus_Line",
        "gauge" => "Gauge",
        "table" | "simple-table" => "Table",
        "band" => "Band",
        "geo" => "Geo",
        "heatmap" => "Heatmap",
        "histogram" => "Histogram",
        "mosaic" => "Mosaic",
        "scatter" => "Scatter",
        other => other,
    }
}

fn convert_queries(queries: &Value) -> Vec<Value> {
    list(queries)
        .iter()
        .filter(|query| !text(&query["text"]).trim().is_empty())
        .map(|query| {
            without_unset(json!({"query": text(&query["text"]).trim(), "hidden": query["hidden"]}))
        })
        .collect()
}

/// Some kinds have only the codes of their colours.
fn convert_colors(colors: &Value) -> Vec<Value> {
    list(colors)
        .iter()
        .map(|color| match color {
            Value::String(hex) => json!({"hex": hex}),
            other => other.clone(),
        })
        .collect()
}

fn convert_axes(take: &mut impl FnMut(&str) -> Value) -> Vec<Value> {
    let mut axes = match take("axes") {
        Value::Object(axes) => axes,
        _ => Members::new(),
    };
    axes.retain(|_, axis| axis.is_object());

    for name in ["x", "y"] {
        for (ending, member) in FLAT_AXIS_OPTIONS {
            let value = take(&format!("{name}{ending}"));
            if !is_unset(&value) {
                axes.entry(name).or_insert(json!({}))[member] = value;
            }
        }
    }

    axes.sort_keys();
    axes.into_iter()
        .map(|(name, mut axis)| {
            axis["name"] = json!(name);
            if let Some(domain) = to_domain(&axis["bounds"].take()) {
                axis["domain"] = json!(domain);
            }
            without_unset(axis)
        })
        .collect()
}

/// Bounds are texts, of which an empty one leaves its end of the axis to the data. That end becomes `null`.
fn to_domain(bounds: &Value) -> Option<[Option<f64>; 2]> {
    let domain = [&bounds[0], &bounds[1]].map(|bound| {
        let number = bound.as_f64().or_else(|| text(bound).trim().parse().ok());
        number.filter(|number| number.is_finite())
    });
    domain.iter().any(Option::is_some).then_some(domain)
}

fn convert_table_options(options: &Value) -> Value {
    without_unset(json!({
        "verticalTimeAxis": options["verticalTimeAxis"],
        "sortBy": options["sortBy"]["internalName"],
        "wrapping": options["wrapping"],
        "fixFirstColumn": options["fixFirstColumn"],
    }))
}

fn convert_field_options(options: &Value) -> Vec<Value> {
    list(options)
        .iter()
        .map(|option| {
            without_unset(json!({
                "fieldName": option["internalName"],
                "displayName": option["displayName"],
                "visible": option["visible"],
            }))
        })
        .collect()
}

fn without_unset(mut object: Value) -> Value {
    if let Value::Object(members) = &mut object {
        members.retain(|_, value| !is_unset(value));
    }
    object
}

/// Go stores every option of a view, and gives those that were never set these values.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
    }
}
