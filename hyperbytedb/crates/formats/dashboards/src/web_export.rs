//! Reads the file that the web interface of InfluxDB 2.0 exported for a dashboard. Its cells, views and variables are
//! entries of the list `included`, which refer to each other by id.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::template::Resource;
use crate::{list, text, views};

pub(crate) fn is_web_export(document: &Value) -> bool {
    document["content"]["data"]["type"] == "dashboard"
}

/// The dashboard and the variables of the file, as a template would describe them.
pub(crate) fn resources(document: &Value) -> Vec<Resource> {
    let content = &document["content"];
    let included = |kind: &'static str| {
        list(&content["included"])
            .iter()
            .filter(move |entry| entry["type"] == kind)
    };

    // Each view is used once, so that many cells cannot multiply a large one.
    let mut unused_views: BTreeMap<&str, &Value> = included("view")
        .map(|view| (text(&view["id"]), &view["attributes"]))
        .collect();
    let charts: Vec<Value> = included("cell")
        .map(|cell| {
            let view = unused_views.remove(text(&cell["relationships"]["view"]["data"]["id"]));
            views::to_chart(&cell["attributes"], view.unwrap_or(&Value::Null))
        })
        .collect();

    let attributes = &content["data"]["attributes"];
    let spec = json!({
        "name": views::dashboard_name(attributes),
        "description": text(&attributes["description"]),
        "charts": charts,
    });
    let resource = |kind: &str, spec: Value| Resource {
        kind_name: kind.to_string(),
        key: text(&spec["name"]).to_string(),
        spec,
    };
    included("variable")
        .map(|variable| resource("Variable", views::to_variable(&variable["attributes"])))
        .chain([resource("Dashboard", spec)])
        .collect()
}
