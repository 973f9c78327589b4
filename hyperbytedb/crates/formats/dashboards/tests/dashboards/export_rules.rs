//! Exports obey the rules by which InfluxDB checks a template, in `pkger/parser.go` and `pkger/parser_models.go`.

use std::collections::BTreeSet;

use dashboards::{Dashboard, Export};
use serde_json::{Value, json};

use super::read_dashboards;

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn is_filled(value: &Value) -> bool {
    ![json!(null), json!(""), json!([]), json!({}), json!(0)].contains(value)
}

fn is_valid_chart(chart: &Value) -> bool {
    let has = |list: &str, member: &str, wanted: &str| {
        items(&chart[list])
            .iter()
            .any(|item| item[member] == wanted)
    };
    let has_axes = has("axes", "name", "x") && has("axes", "name", "y");
    let suits_kind = match chart["kind"].as_str().unwrap() {
        "Markdown" => return true,
        "Gauge" => has("colors", "type", "min") && has("colors", "type", "max"),
        "Histogram" => has("axes", "name", "x"),
        "Xy" => has_axes && is_filled(&chart["geom"]),
        "Heatmap" | "Scatter" | "Single_Stat_Plus_Line" => has_axes,
        _ => true,
    };

    suits_kind
        && is_filled(&chart["width"])
        && is_filled(&chart["height"])
        && items(&chart["colors"])
            .iter()
            .all(|color| is_filled(&color["hex"]))
}

/// The resources that InfluxDB would refuse.
pub fn objections(resources: &[Value]) -> Vec<&Value> {
    let mut keys = BTreeSet::new();
    let mut variable_names = BTreeSet::new();
    let mut is_valid = |resource: &Value| {
        let spec = &resource["spec"];
        let name = spec["name"].as_str().unwrap();
        let suits_kind = match (resource["kind"].as_str().unwrap(), spec["type"].as_str()) {
            ("Dashboard", _) => {
                name.len() >= 2 && items(&spec["charts"]).iter().all(is_valid_chart)
            }
            (_, Some("query")) => is_filled(&spec["query"]) && spec["language"] == "flux",
            _ => is_filled(&spec["values"]),
        };
        let has_own_name =
            resource["kind"] != "Variable" || variable_names.insert(name.to_string());

        keys.insert(resource["metadata"]["name"].to_string()) && has_own_name && suits_kind
    };
    resources
        .iter()
        .filter(|resource| !is_valid(resource))
        .collect()
}

fn dashboard(name: &str, charts: Vec<Value>, variables: Vec<Value>) -> Dashboard {
    Dashboard {
        name: name.to_string(),
        charts,
        variables,
        ..Dashboard::default()
    }
}

#[test]
fn export_of_equal_dashboards_whose_cells_have_no_options_is_valid() {
    let kinds =
        "Xy Single_Stat Single_Stat_Plus_Line Gauge Table Markdown Heatmap Histogram Scatter";
    let charts = kinds
        .split(' ')
        .map(|kind| json!({"kind": kind, "colors": [{"type": "max", "value": 5}]}))
        .collect();
    let bare = dashboard("Bare", charts, Vec::new());

    let export = Export::new(&[bare.clone(), bare], &[]);

    assert_eq!(objections(&export.resources), Vec::<&Value>::new());
    assert_eq!(export.resources.len(), 2);
}

#[test]
fn variable_whose_name_is_taken_is_renamed_with_those_that_use_it_and_gets_its_name_back() {
    let with_site = |name, site| {
        let chart = json!({"kind": "Table", "queries": [{"query": "f(a: v.pump, b: v[\"site\"], c: v.site_2)"}]});
        let variables = vec![
            json!({"name": "pump", "type": "query", "query": "pumps(site: v.site)"}),
            json!({"name": "site", "type": "constant", "values": [site]}),
        ];
        dashboard(name, vec![chart], variables)
    };
    let dashboards = [with_site("Hill", "north"), with_site("Valley", "south")];

    let resources = Export::new(&dashboards, &[]).resources;

    assert_eq!(objections(&resources), Vec::<&Value>::new());
    assert_eq!(resources[2]["spec"]["query"], "pumps(site: v.site_3)");
    assert_eq!(
        resources[5]["spec"]["charts"][0]["queries"][0]["query"],
        "f(a: v.pump_2, b: v[\"site_3\"], c: v.site_2)"
    );
    assert_eq!(
        read_dashboards(&json!(resources).to_string()).unwrap(),
        dashboards.each_ref().map(Dashboard::completed)
    );
}

fn exported_gauge(colors: &Value) -> Vec<Value> {
    let gauge = json!({"kind": "Gauge", "colors": colors});
    Export::new(&[dashboard("Freezer", vec![gauge], Vec::new())], &[]).resources
}

fn imported_colors(resources: &[Value]) -> Value {
    let dashboards = read_dashboards(&json!(resources).to_string()).unwrap();
    dashboards[0].charts[0]["colors"].clone()
}

#[test]
fn gauge_that_lacks_limits_has_the_same_colours_after_an_export_and_an_import() {
    let color = |kind: &str| json!({"type": kind, "hex": "#32B08C", "value": 5});
    let all_colors = [
        json!([]),
        json!([color("min")]),
        json!([color("max")]),
        json!([color("threshold")]),
        json!([color("min"), color("max")]),
    ];

    for colors in all_colors {
        let resources = exported_gauge(&colors);

        assert_eq!(objections(&resources), Vec::<&Value>::new());
        assert_eq!(imported_colors(&resources), colors);
    }
}

#[test]
fn added_limit_of_a_gauge_that_is_edited_in_the_file_is_imported() {
    let mut resources = exported_gauge(&json!([{"type": "max", "hex": "#32B08C", "value": 5}]));
    resources[0]["spec"]["charts"][0]["colors"][1]["value"] = json!(-30);

    assert_eq!(imported_colors(&resources)[1]["value"], -30);
}

#[test]
fn export_warns_of_each_value_of_an_option_that_influxdb_refuses_and_keeps_it() {
    let charts = vec![
        json!({"kind": "Xy", "name": "door", "geom": "stepAfter", "position": "Stacked"}),
        json!({"kind": "Single_Stat_Plus_Line", "geom": "stepAfter", "position": "beside"}),
        json!({"kind": "Table", "tableOptions": {"wrapping": "never"}}),
        json!({"kind": "Xy", "geom": "monotoneX", "position": ""}),
    ];

    let export = Export::new(&[dashboard("Garage", charts, Vec::new())], &[]);

    assert_eq!(export.warnings.len(), 3, "{:?}", export.warnings);
    assert_eq!(
        export.warnings[0],
        "InfluxDB refuses this template until you change geom of the cell \"door\" in the dashboard \"Garage\" from \
         \"stepAfter\" to one of: line, step, stacked, monotoneX, bar"
    );
    assert!(export.warnings[1].contains("position"));
    assert!(export.warnings[2].contains("tableOptions/wrapping"));
    assert_eq!(
        export.resources[0]["spec"]["charts"][0]["geom"],
        "stepAfter"
    );
}
