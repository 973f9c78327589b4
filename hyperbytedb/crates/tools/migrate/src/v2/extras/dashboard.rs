//! Converts a dashboard of InfluxDB 2.x to Grafana's JSON. Does no I/O.

use std::collections::BTreeSet;

use influxdb_files::v2::JsonRows;
use serde_json::{Value, json};

use super::variables::{Variables, data_source};
use super::{list, text};

const SCHEMA_VERSION: u32 = 39;
/// Grafana's grid is twice as fine across, and about three times downwards.
const GRID_FACTORS: [(&str, i64); 4] = [("x", 2), ("y", 3), ("w", 2), ("h", 3)];

pub struct Converted {
    pub json: Value,
    /// The texts that may be names of buckets.
    pub literals: BTreeSet<String>,
    /// What differs from the original.
    pub notes: Vec<String>,
}

pub fn convert<'a>(
    id: &str,
    dashboard: &Value,
    views: &JsonRows,
    variables: impl Iterator<Item = &'a Value>,
) -> Converted {
    let mut variables = Variables::new(variables);
    let mut panels = Vec::new();
    for (cell, number) in list(&dashboard["cells"]).iter().zip(1..) {
        let view = views.get(&format!("{id}{}", text(&cell["id"])));
        let view = view.and_then(|view| serde_json::from_slice::<Value>(view).ok());
        if view.is_none() {
            variables.notes.push(format!(
                "the cell {} cannot be read, and is left empty",
                text(&cell["id"])
            ));
        }

        let mut panel = convert_view(&view.unwrap_or_default(), &mut variables);
        panel["id"] = json!(number);
        for (key, factor) in GRID_FACTORS {
            panel["gridPos"][key] = cell[key]
                .as_i64()
                .unwrap_or(0)
                .saturating_mul(factor)
                .into();
        }
        panels.push(panel);
    }

    Converted {
        json: json!({
            "uid": id,
            "title": text(&dashboard["name"]),
            "description": text(&dashboard["description"]),
            "schemaVersion": SCHEMA_VERSION,
            "time": {"from": "now-1h", "to": "now"},
            "panels": panels,
            "templating": {"list": variables.list},
        }),
        literals: variables.literals,
        notes: variables.notes,
    }
}

fn convert_view(view: &Value, variables: &mut Variables<'_>) -> Value {
    let title = text(&view["name"]);
    let properties = &view["properties"];
    let note = text(&properties["note"]);
    let kind = match text(&properties["type"]) {
        "" | "markdown" => {
            return json!({"type": "text", "title": title, "options": {"mode": "markdown", "content": note}});
        }
        "xy" | "line-plus-single-stat" | "band" => "timeseries",
        "single-stat" => "stat",
        "simple-table" => "table",
        same @ ("gauge" | "table" | "histogram" | "heatmap") => same,
        other => {
            variables.notes.push(format!(
                "the cell {title:?} is of the type {other:?}, and becomes a table"
            ));
            "table"
        }
    };
    let queries = list(&properties["queries"])
        .iter()
        .filter(|query| !text(&query["text"]).trim().is_empty());
    let targets = queries.enumerate().map(|(index, query)| {
        let letter = ('A'..='Z').nth(index);
        json!({
            "refId": letter.map_or_else(|| format!("Q{index}"), String::from),
            "datasource": data_source(),
            "query": variables.rewrite(text(&query["text"])),
            "hide": query["hidden"] == true,
        })
    });
    json!({
        "type": kind,
        "title": title,
        "description": note,
        "datasource": data_source(),
        "targets": targets.collect::<Vec<_>>(),
        "fieldConfig": {"defaults": field_defaults(kind, properties), "overrides": []},
    })
}

/// The unit, the bounds and the style of a panel's values.
fn field_defaults(kind: &str, properties: &Value) -> Value {
    let mut defaults = json!({});
    let axis = &properties["axes"]["y"];
    let suffixes = [&properties["suffix"], &axis["suffix"]].map(text);
    if let Some(suffix) = suffixes.into_iter().find(|suffix| !suffix.is_empty()) {
        defaults["unit"] = format!("suffix:{suffix}").into();
    }
    if properties["decimalPlaces"]["isEnforced"] == true {
        defaults["decimals"] = properties["decimalPlaces"]["digits"]
            .as_u64()
            .unwrap_or(0)
            .into();
    }

    let colors = |wanted: &'static str| {
        list(&properties["colors"])
            .iter()
            .filter(move |color| kind == "gauge" && color["type"] == wanted)
    };
    for (index, key) in ["min", "max"].into_iter().enumerate() {
        let bound = text(&axis["bounds"][index])
            .parse::<f64>()
            .ok()
            .filter(|bound| bound.is_finite());
        if let Some(bound) = bound.or_else(|| colors(key).next()?["value"].as_f64()) {
            defaults[key] = bound.into();
        }
    }

    if let Some(base) = colors("min").next() {
        let mut thresholds: Vec<_> = colors("threshold")
            .filter_map(|color| Some((color["value"].as_f64()?, &color["hex"])))
            .collect();
        thresholds.sort_by(|a, b| a.0.total_cmp(&b.0));
        let steps = thresholds
            .into_iter()
            .map(|(value, color)| json!({"color": color, "value": value}));
        let steps: Value = [json!({"color": base["hex"], "value": null})]
            .into_iter()
            .chain(steps)
            .collect();
        defaults["thresholds"] = json!({"mode": "absolute", "steps": steps});
    }

    match text(&properties["geom"]) {
        "bar" => defaults["custom"] = json!({"drawStyle": "bars", "fillOpacity": 80}),
        "step" | "stepAfter" => defaults["custom"] = json!({"lineInterpolation": "stepAfter"}),
        "stepBefore" => defaults["custom"] = json!({"lineInterpolation": "stepBefore"}),
        "monotoneX" => defaults["custom"] = json!({"lineInterpolation": "smooth"}),
        _ => {}
    }
    defaults
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert_cell(properties: &Value, variables: &[Value]) -> Converted {
        let dashboard =
            json!({"name": "d", "cells": [{"id": "2", "x": 1, "y": 2, "w": 3, "h": 4}]});
        let view = json!({"name": "cell", "properties": properties}).to_string();
        convert(
            "1",
            &dashboard,
            &[("12".to_string(), view.into_bytes())].into(),
            variables.iter(),
        )
    }

    #[test]
    fn panel_keeps_the_place_the_bounds_and_the_style_of_its_cell() {
        let color = |kind: &str, value: i64| json!({"type": kind, "hex": kind, "value": value});
        let colors = [
            color("max", 90),
            color("threshold", 70),
            color("threshold", 50),
            color("min", 10),
        ];
        let gauge = json!({"type": "gauge", "suffix": " %", "decimalPlaces": {"isEnforced": true, "digits": 1}, "colors": colors});
        let panel = &convert_cell(&gauge, &[]).json["panels"][0];
        assert_eq!(panel["gridPos"], json!({"x": 2, "y": 6, "w": 6, "h": 12}));
        let steps = json!([{"color": "min", "value": null}, {"color": "threshold", "value": 50.0}, {"color": "threshold", "value": 70.0}]);
        let expected = json!({"unit": "suffix: %", "decimals": 1, "min": 10.0, "max": 90.0, "thresholds": {"mode": "absolute", "steps": steps}});
        assert_eq!(panel["fieldConfig"]["defaults"], expected);

        let graph = json!({"type": "xy", "geom": "step", "axes": {"y": {"bounds": ["", "5"]}}, "colors": null});
        let defaults = &convert_cell(&graph, &[]).json["panels"][0]["fieldConfig"]["defaults"];
        assert_eq!(
            *defaults,
            json!({"max": 5.0, "custom": {"lineInterpolation": "stepAfter"}})
        );
        assert!(convert_cell(&json!({"type": "mosaic"}), &[]).notes[0].contains("mosaic"));
    }

    #[test]
    fn dashboard_gets_the_variables_that_it_uses_in_the_order_of_their_use() {
        let variable = |name: &str, kind: &str, values: Value| json!({"name": name, "selected": ["b"], "arguments": {"type": kind, "values": values}});
        let variables = [
            variable("host", "query", json!({"query": "f(a: v.site, b: v.host)"})),
            variable("site", "map", json!({"a": "1,5", "b": "2"})),
            variable("unused", "constant", json!(["x"])),
        ];
        let converted = convert_cell(
            &json!({"type": "xy", "queries": [{"text": "v.host"}]}),
            &variables,
        );
        let list = list(&converted.json["templating"]["list"]).iter();
        let list: Value = list
            .map(|it| json!([it["name"], it["query"], it["current"]["value"]]))
            .collect();
        let expected = json!([
            ["flux_source", "influxdb", null],
            ["site", r"a : 1\,5,b : 2", "2"],
            ["host", r#"f(a: "${site}", b: "${host}")"#, "b"]
        ]);
        assert_eq!(list, expected);
    }
}
