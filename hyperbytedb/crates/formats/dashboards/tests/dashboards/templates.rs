//! What a template gives, and which files are refused.

use std::collections::BTreeMap;

use dashboards::{Dashboard, InvalidDashboard, Kind, Template, TemplateError, gather_dashboards};
use serde_json::{Value, json};

use super::{parse, read_dashboards};

fn resource(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "influxdata.com/v2alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn dashboard_with_query(query: &str) -> Value {
    resource(
        "Dashboard",
        "d",
        json!({"charts": [{"kind": "Xy", "queries": [{"query": query}]}]}),
    )
}

fn query_variable(name: &str, query: &str) -> Value {
    resource("Variable", name, json!({"type": "query", "query": query}))
}

#[test]
fn yaml_with_floats_aliases_and_unquoted_numbers_gives_the_dashboard_that_it_means() {
    let text = "\u{feff}# A comment.
---
apiVersion: influxdata.com/v2alpha1
kind: variable
metadata: {name: some-key}
spec: {name: year, type: Constant, values: [2023, 2024], associations: [{kind: Label, name: blue}]}
---
---
apiVersion: influxdata.com/v2alpha1
kind: DASHBOARD
metadata:
    name: 2024
spec:
    theme: dark
    charts:
      - &first
        kind: single_stat
        width: 4.0
        limit: 2.592e+06
        queries: [{query: v.year}]
      - <<: *first
        width: 6
";
    let chart = |width| json!({"kind": "single_stat", "width": width, "limit": 2_592_000, "queries": [{"query": "v.year"}]});
    let expected = json!([{
        "name": "2024",
        "description": "",
        "charts": [chart(4), chart(6)],
        "variables": [{"name": "year", "type": "constant", "values": ["2023", "2024"]}],
        "other": {"theme": "dark"},
    }]);
    assert_eq!(json!(read_dashboards(text).unwrap()), expected);
}

#[test]
fn yaml_key_that_is_spelt_null_is_a_text() {
    let text = "apiVersion: influxdata.com/v2alpha1
kind: Dashboard
metadata: {name: d}
spec: {null: a}
";
    let dashboards = json!(read_dashboards(text).unwrap());
    assert_eq!(dashboards[0]["other"], json!({"null": "a"}));
}

#[test]
fn dashboard_gets_the_variables_that_it_uses_and_prefers_those_of_its_own_file() {
    let other = json!([
        query_variable("pump", "of the other file"),
        query_variable("site", "v.pump"),
        query_variable("unused", "")
    ]);
    let dashboard_file = json!([
        dashboard_with_query("v.pump + v.nowhere"),
        query_variable("pump", "v.site")
    ]);
    let templates = [other, dashboard_file].map(|file| parse(&file.to_string()).unwrap());

    let dashboards = gather_dashboards(&templates[1], &templates).unwrap();

    let expected = [
        json!({"name": "pump", "type": "query", "query": "v.site"}),
        json!({"name": "site", "type": "query", "query": "v.pump"}),
    ];
    assert_eq!(dashboards[0].variables, expected);
}

#[test]
fn env_ref_takes_the_given_value_or_its_default_or_a_name_made_of_its_key() {
    let bucket = |reference: Value| resource("Bucket", "b", json!({"name": {"envRef": reference}}));
    let text = json!([
        bucket(json!({"key": "a", "default": "unused"})),
        bucket(json!({"key": "b", "default": "usual"})),
        bucket(json!({"key": "c"})),
    ]);
    let values = BTreeMap::from([("a".to_string(), "given".to_string())]);

    let template = Template::parse(&text.to_string(), &values).unwrap();

    let names: Vec<&str> = template
        .resources_with_kind(Kind::Bucket)
        .map(|it| it.name())
        .collect();
    assert_eq!(names, ["given", "usual", "env-c"]);
}

#[test]
fn checks_rules_and_endpoints_are_alerts_in_every_spelling() {
    for kind in [
        "CheckThreshold",
        "Check_Deadman",
        "notificationrule",
        "Notification_Endpoint_HTTP",
    ] {
        let template = parse(&resource(kind, "a", Value::Null).to_string()).unwrap();
        assert_eq!(template.resources[0].kind(), Kind::Alert, "{kind}");
        assert_eq!(
            template.resources[0].has_kind("check"),
            kind.starts_with("Check")
        );
    }
}

#[test]
fn file_that_is_no_template_is_refused_with_its_reason() {
    for (text, reason) in [
        ("", "not a template"),
        ("some words", "not a template"),
        ("apiVersion: v1\nkind: Pod\nspec: {}", "not a template"),
        (r#"{"title": "t", "panels": []}"#, "Grafana"),
        (r#"[{"kind": "Dashboard""#, "not valid JSON"),
        ("a: [b", "not valid YAML"),
        ("&a [*a]", "not valid YAML"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn file_that_would_fill_the_memory_or_the_stack_is_refused() {
    let mut aliases = "a0: &a0 [x, x]\n".to_string();
    for level in 1..40 {
        aliases += &format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1);
    }
    let long_copies = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(200));
    let many_values = format!("[{}0]", "0,".repeat(600_000));
    for text in [aliases, long_copies, many_values] {
        assert_eq!(parse(&text), Err(TemplateError::TooManyValues));
    }

    assert_eq!(parse(&"- ".repeat(100_000)), Err(TemplateError::TooDeep));
    assert!(parse(&"[".repeat(100_000)).is_err());

    let mut resources = vec![dashboard_with_query("v.large"); 20];
    resources.push(query_variable("large", &"x".repeat(500_000)));
    assert_eq!(
        read_dashboards(&json!(resources).to_string()),
        Err(TemplateError::LargeVariables)
    );
}

#[test]
fn dashboard_of_the_wrong_shape_is_refused_with_the_part_that_is_wrong() {
    let constant = json!({"name": "a", "type": "constant", "values": []});
    for (members, expected) in [
        (json!({"name": " "}), InvalidDashboard::NoName),
        (
            json!({"name": "d", "charts": [{"kind": "Xy"}, 7]}),
            InvalidDashboard::NoKind(2),
        ),
        (
            json!({"name": "d", "charts": [{"kind": "Xy", "yPos": -1}]}),
            InvalidDashboard::Place(1, "yPos"),
        ),
        (
            json!({"name": "d", "charts": [{"kind": "Xy", "queries": ["a"]}]}),
            InvalidDashboard::Queries(1),
        ),
        (
            json!({"name": "d", "variables": [constant, constant]}),
            InvalidDashboard::RepeatedVariable("a".into()),
        ),
        (
            json!({"name": "d", "variables": [{"name": "a", "type": "map", "values": []}]}),
            InvalidDashboard::VariableType("a".into()),
        ),
    ] {
        let dashboard: Dashboard = serde_json::from_value(members).unwrap();
        assert_eq!(dashboard.checked(), Err(expected));
    }
}
