//! Converts a dashboard of schema v2 (`v2alpha1`, `v2beta1`, `v2`) to the parts of the classic model that hold queries.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{array_member, string_member};

/// The repeat settings and variables collected from the rows, tabs and grid items of a layout.
#[derive(Default)]
struct DashboardLayout<'a> {
    /// Maps each element name to the variables over which the element, or a row or tab around it, repeats.
    repeats: BTreeMap<&'a str, Vec<&'a str>>,
    variables: Vec<&'a Value>,
}

pub fn to_classic(spec: &Value) -> Value {
    let mut layout = DashboardLayout::default();
    layout.visit(&spec["layout"], &[]);
    let elements = spec["elements"].as_object().into_iter().flatten();
    let panels = elements.map(|(name, element)| {
        let repeats = layout.repeats.get(name.as_str()).into_iter().flatten();
        let repeat = |inner, variable| json!({ "repeat": variable, "panels": [inner] });
        repeats.fold(convert_panel(&element["spec"]), repeat)
    });
    let variables = array_member(spec, "variables").iter();
    let variables = variables.chain(layout.variables.iter().copied());
    let annotations = array_member(spec, "annotations")
        .iter()
        .map(convert_annotation);
    json!({
        "title": spec["title"],
        "timezone": spec["timeSettings"]["timezone"],
        "panels": panels.collect::<Value>(),
        "templating": { "list": variables.map(convert_variable).collect::<Value>() },
        "annotations": { "list": annotations.collect::<Value>() },
    })
}

impl<'a> DashboardLayout<'a> {
    /// Visits a node recursively. The JSON parser limits the depth.
    fn visit(&mut self, node: &'a Value, outer_repeats: &[&'a str]) {
        let spec = &node["spec"];
        let mut repeats = outer_repeats.to_vec();
        repeats.extend(spec["repeat"]["value"].as_str());
        self.variables.extend(array_member(spec, "variables"));
        if let Some(name) = spec["element"]["name"].as_str() {
            self.repeats.insert(name, repeats.clone());
        }
        let children = ["items", "rows", "tabs", "elements"].map(|key| array_member(spec, key));
        for child in children.into_iter().flatten().chain(spec.get("layout")) {
            self.visit(child, &repeats);
        }
    }
}

fn convert_panel(spec: &Value) -> Value {
    let data = &spec["data"]["spec"];
    let targets = array_member(data, "queries").iter().map(|query| {
        let mut target = convert_target(&query["spec"]);
        target.insert("hide".to_string(), query["spec"]["hidden"].clone());
        Value::Object(target)
    });
    json!({
        "id": spec["id"],
        "title": spec["title"],
        "libraryPanel": spec["libraryPanel"],
        "interval": data["queryOptions"]["interval"],
        "targets": targets.collect::<Value>(),
    })
}

/// Converts the `query` member of a panel query, an annotation or a variable to a classic target.
fn convert_target(owner: &Value) -> Map<String, Value> {
    let mut target = members(&owner["query"]["spec"]);
    target.insert("datasource".to_string(), data_source(owner));
    target
}

fn data_source(owner: &Value) -> Value {
    let query = &owner["query"];
    // In v2alpha1, a query's `kind` is its plugin type, and `datasource` is stored next to `query`.
    match (query["kind"].as_str(), owner.get("datasource")) {
        (Some("DataQuery"), _) => json!({ "type": query["group"] }),
        (_, Some(reference)) => reference.clone(),
        (plugin, None) => json!({ "type": plugin }),
    }
}

fn convert_annotation(annotation: &Value) -> Value {
    let spec = &annotation["spec"];
    json!({
        "name": spec["name"],
        "builtIn": spec["builtIn"],
        "datasource": data_source(spec),
        "query": spec["legacyOptions"]["query"],
        "target": convert_target(spec),
    })
}

fn convert_variable(variable: &Value) -> Value {
    let spec = &variable["spec"];
    let mut classic = Value::Object(members(spec));
    let kind = string_member(variable, "kind").to_lowercase();
    let kind = kind.trim_end_matches("variable");
    classic["type"] = kind.into();
    match kind {
        "text" => classic["type"] = "textbox".into(),
        "switch" => classic["current"] = json!({ "value": spec["current"] }),
        "datasource" => classic["query"] = spec["pluginId"].clone(),
        "adhoc" if variable["group"].is_string() => {
            classic["datasource"] = json!({ "type": variable["group"] });
        }
        "query" => {
            let query = &spec["query"]["spec"];
            classic["query"] = query.get("__legacyStringValue").unwrap_or(query).clone();
            classic["datasource"] = data_source(spec);
        }
        _ => {}
    }
    classic
}

fn members(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}
