//! Writes dashboards as a template.

use serde_json::{Value, json};

use crate::Dashboard;

const API_VERSION: &str = "influxdata.com/v2alpha1";

/// The resources of a template that gives back the same dashboards.
///
/// Each dashboard names its variables in `associations`, where InfluxDB ignores all but labels. Two dashboards can thus keep
/// different variables of one name, and a variable survives although no cell uses it.
#[must_use]
pub fn to_template(dashboards: &[Dashboard]) -> Vec<Value> {
    let mut variables: Vec<&Value> = Vec::new();
    let mut resources = Vec::new();
    for (index, dashboard) in dashboards.iter().enumerate() {
        let mut associations = Vec::new();
        for variable in &dashboard.variables {
            let known = variables.iter().position(|other| *other == variable);
            let position = known.unwrap_or_else(|| {
                variables.push(variable);
                variables.len() - 1
            });
            associations.push(json!({"kind": "Variable", "name": key("Variable", position)}));
        }

        let mut spec = json!({"name": dashboard.name});
        if !dashboard.description.is_empty() {
            spec["description"] = json!(dashboard.description);
        }
        if !associations.is_empty() {
            spec["associations"] = json!(associations);
        }
        spec["charts"] = json!(dashboard.charts);
        for (member, value) in &dashboard.other {
            spec[member] = value.clone();
        }
        resources.push(resource("Dashboard", index, &spec));
    }

    variables
        .into_iter()
        .enumerate()
        .map(|(index, spec)| resource("Variable", index, spec))
        .chain(resources)
        .collect()
}

/// InfluxDB wants a `metadata.name` that could be the label of a host name.
fn key(kind: &str, index: usize) -> String {
    format!("{}-{}", kind.to_ascii_lowercase(), index + 1)
}

fn resource(kind: &str, index: usize, spec: &Value) -> Value {
    json!({
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {"name": key(kind, index)},
        "spec": spec,
    })
}
