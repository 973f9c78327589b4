//! The cells of InfluxDB's web interface get the options of a template.

use dashboards::views::to_chart;
use serde_json::{Value, json};

use super::read_dashboards;

fn convert(properties: Value) -> Value {
    to_chart(&Value::Null, &json!({"properties": properties}))
}

#[test]
fn options_of_a_graph_get_the_names_of_a_template_and_keep_their_bounds() {
    let chart = convert(json!({
        "shape": "chronograf-v2", "type": "xy", "geom": "step", "position": "stacked", "shadeBelow": true,
        "xColumn": "_time", "yColumn": "level", "note": "", "showNoteWhenEmpty": false, "legendOpacity": 0.5,
        "queries": [{"text": " a\n", "editMode": "builder", "builderConfig": {}}, {"text": ""}],
        "axes": {
            "y": {"bounds": ["0", "1.5"], "label": "Level", "prefix": "", "suffix": " m", "base": "10"},
            "x": {"bounds": ["", ""]},
            "y2": {"bounds": ["-2", ""]},
        },
    }));

    let expected = json!({
        "kind": "Xy", "geom": "step", "position": "stacked", "shade": true, "xCol": "_time", "yCol": "level",
        "legendOpacity": 0.5,
        "queries": [{"query": "a"}],
        "axes": [
            {"name": "x"},
            {"name": "y", "domain": [0.0, 1.5], "label": "Level", "suffix": " m", "base": "10"},
            {"name": "y2", "domain": [-2.0, null]},
        ],
    });
    assert_eq!(chart, expected);
}

#[test]
fn decimal_places_count_only_if_they_are_enforced_and_may_be_zero() {
    let single_stat = |is_enforced, digits| {
        convert(
            json!({"type": "single-stat", "decimalPlaces": {"isEnforced": is_enforced, "digits": digits}}),
        )
    };

    assert_eq!(single_stat(false, 2), json!({"kind": "Single_Stat"}));
    assert_eq!(
        single_stat(true, 0),
        json!({"kind": "Single_Stat", "decimalPlaces": 0, "enforceDecimals": true})
    );
}

#[test]
fn table_keeps_its_order_and_its_renamed_and_hidden_columns() {
    let chart = convert(json!({
        "type": "table",
        "tableOptions": {"verticalTimeAxis": true, "sortBy": {"internalName": "_time"}, "fixFirstColumn": false},
        "fieldOptions": [
            {"internalName": "_value", "displayName": "Level", "visible": true},
            {"internalName": "_start", "displayName": "", "visible": false},
        ],
    }));

    let expected = json!({
        "kind": "Table",
        "tableOptions": {"verticalTimeAxis": true, "sortBy": "_time"},
        "fieldOptions": [{"fieldName": "_value", "displayName": "Level", "visible": true}, {"fieldName": "_start"}],
    });
    assert_eq!(chart, expected);
}

#[test]
fn heat_map_gets_axes_and_colours_like_those_of_other_cells() {
    let chart = convert(json!({
        "type": "heatmap", "binSize": 7, "colors": ["#000004"], "xAxisLabel": "", "yDomain": [1, 2], "ySuffix": "%",
    }));

    let expected = json!({
        "kind": "Heatmap", "binSize": 7, "colors": [{"hex": "#000004"}], "axes": [{"name": "y", "suffix": "%", "domain": [1, 2]}],
    });
    assert_eq!(chart, expected);
}

#[test]
fn export_of_the_web_interface_gives_its_cells_and_the_variables_that_they_use() {
    let cell = |view: &str, x: u8| json!({"type": "cell", "attributes": {"x": x, "y": 0, "w": 4, "h": 3}, "relationships": {"view": {"data": {"id": view}}}});
    let variable = |name: &str, arguments: Value| json!({"type": "variable", "attributes": {"name": name, "arguments": arguments, "selected": null}});
    let colors = json!([{"type": "min", "hex": "#00ff00", "value": 0}]);
    let gauge = json!({"type": "gauge", "colors": colors, "queries": [{"text": "v.tank"}]});
    let file = json!({
        "meta": {"version": "1", "type": "dashboard", "name": "Tanks-Template"},
        "content": {
            "data": {"type": "dashboard", "attributes": {"name": "Tanks", "description": "Levels"}},
            "included": [
                {"type": "label", "id": "1", "attributes": {"name": "blue"}},
                cell("1", 4),
                cell("missing", 0),
                {"type": "view", "id": "1", "attributes": {"name": "Level", "properties": gauge}},
                variable("site", json!({"type": "map", "values": {"Hill": "north"}})),
                variable("tank", json!({"type": "query", "values": {"query": "v.site\n", "language": "flux"}})),
                variable("unused", json!({"type": "constant", "values": ["a"]})),
            ],
        },
    });

    let expected = json!([{
        "name": "Tanks",
        "description": "Levels",
        "charts": [
            {"kind": "Gauge", "name": "Level", "xPos": 4, "width": 4, "height": 3, "colors": colors, "queries": [{"query": "v.tank"}]},
            {"kind": "Markdown", "width": 4, "height": 3},
        ],
        "variables": [
            {"name": "tank", "type": "query", "language": "flux", "query": "v.site"},
            {"name": "site", "type": "map", "values": {"Hill": "north"}},
        ],
    }]);
    assert_eq!(json!(read_dashboards(&file.to_string()).unwrap()), expected);
}
