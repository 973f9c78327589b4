//! Writes dashboards as a template.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use crate::Dashboard;

const API_VERSION: &str = "influxdata.com/v2alpha1";

/// The resources of a template that gives back the same dashboards.
///
/// Each dashboard names its variables in `associations`, where InfluxDB ignores all but labels. Two dashboards can thus keep
/// different variables of one name, and a variable survives although no cell uses it.
#[must_use]
pub fn to_template(dashboards: &[Dashboard]) -> Vec<Value> {
    let mut written = BTreeSet::new();
    let variables = dashboards
        .iter()
        .flat_map(|dashboard| &dashboard.variables)
        .filter(|variable| written.insert(key("Variable", variable)))
        .map(|variable| resource("Variable", variable));
    let dashboards = dashboards
        .iter()
        .map(|dashboard| resource("Dashboard", &dashboard_spec(dashboard)));

    variables.chain(dashboards).collect()
}

fn dashboard_spec(dashboard: &Dashboard) -> Value {
    let mut spec = json!({"name": dashboard.name});
    if !dashboard.description.is_empty() {
        spec["description"] = json!(dashboard.description);
    }
    if !dashboard.variables.is_empty() {
        spec["associations"] = dashboard
            .variables
            .iter()
            .map(|variable| json!({"kind": "Variable", "name": key("Variable", variable)}))
            .collect();
    }

    spec["charts"] = json!(dashboard.charts);
    for (member, value) in &dashboard.other {
        spec[member] = value.clone();
    }
    spec
}

/// A `metadata.name`, which InfluxDB wants to look like the label of a host name. It follows from the content, so that
/// exports can be joined into one file.
fn key(kind: &str, spec: &Value) -> String {
    let hash = XxHash3_64::oneshot(spec.to_string().as_bytes());
    format!("{}-{hash:016x}", kind.to_ascii_lowercase())
}

fn resource(kind: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {"name": key(kind, spec)},
        "spec": spec,
    })
}
