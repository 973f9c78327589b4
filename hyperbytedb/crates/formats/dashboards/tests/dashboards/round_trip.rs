//! Random dashboards survive an export, and random input never panics.

use dashboards::{Dashboard, Export, Members, to_template, to_yaml, views};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::export_rules::objections;
use super::read_dashboards;

/// Texts that YAML takes for something else, unless they are quoted.
#[rustfmt::skip]
const ODD_TEXTS: &[&str] = &[
    "", "y", "No", "null", "~", "007", "1e3", "0x1F", "inf", "NaN", ".inf", "<<", "- a", "a -", "a: b", "#", "---", "*a", "&a",
    "a\n---\nb", "a\n\n  b\n \n#c", " a\nb\n", "a\r\nb", "\u{85}\u{7f}\u{2028}", "\"\\", "😀", "v.host", "v[\"a b\"]",
];

/// Members that the readers look for.
#[rustfmt::skip]
const KNOWN_KEYS: &[&str] = &[
    "name", "type", "kind", "spec", "metadata", "charts", "queries", "query", "text", "axes", "x", "bounds", "xDomain", "colors",
    "decimalPlaces", "isEnforced", "center", "properties", "arguments", "values", "associations", "envRef", "key", "fieldOptions",
];

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        8 => select(ODD_TEXTS).prop_map(String::from),
        8 => "[a-z \n:#\"'-]{0,12}",
        4 => vec(any::<char>(), 0..6).prop_map(String::from_iter),
        1 => Just("long ".repeat(300)),
    ]
}

fn object(
    key: BoxedStrategy<String>,
    value: impl Strategy<Value = Value>,
) -> impl Strategy<Value = Members> {
    btree_map(key, value, 0..5).prop_map(Members::from_iter)
}

fn value(key: BoxedStrategy<String>) -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        text().prop_map(Value::from),
    ];
    scalar.prop_recursive(4, 24, 4, move |part| {
        prop_oneof![
            vec(part.clone(), 0..4).prop_map(Value::from),
            object(key.clone(), part).prop_map(Value::from),
        ]
    })
}

fn chart() -> impl Strategy<Value = Value> {
    (vec(text(), 0..3), value(text().boxed())).prop_map(|(queries, option)| {
        let queries: Vec<Value> = queries
            .iter()
            .zip(["flux", "sql"])
            .map(|(query, language)| json!({"query": query, "language": language}))
            .collect();
        json!({"kind": "Xy", "width": 4, "queries": queries, "unknown": option})
    })
}

/// The names repeat between dashboards. A dashboard defines all of them, since it would otherwise get another one's.
fn variables() -> impl Strategy<Value = Vec<Value>> {
    (text(), vec(text(), 0..3), btree_map(text(), text(), 0..3)).prop_map(|(query, list, map)| {
        vec![
            json!({"name": "unused", "type": "query", "language": "flux", "query": query}),
            json!({"name": "host", "type": "constant", "values": list}),
            json!({"name": "a b", "type": "map", "values": map}),
        ]
    })
}

fn dashboard() -> impl Strategy<Value = Dashboard> {
    let parts = (
        text(),
        text(),
        vec(chart(), 0..3),
        variables(),
        value(text().boxed()),
    );
    parts.prop_map(|(name, description, charts, variables, unknown)| {
        let dashboard = Dashboard {
            name: format!("{name}."),
            description,
            charts,
            variables,
            other: Members::from_iter([("unknown".to_string(), unknown)]),
        };
        dashboard.checked().unwrap()
    })
}

fn misshapen() -> impl Strategy<Value = Value> {
    value(select(KNOWN_KEYS).prop_map(String::from).boxed())
}

proptest! {
    #[test]
    fn exported_dashboards_are_read_back_equal_from_json_and_from_yaml(dashboards in vec(dashboard(), 1..3)) {
        let resources = Export::new(&dashboards, &[]).resources;
        let dashboards: Vec<_> = dashboards.iter().map(Dashboard::completed).collect();

        prop_assert_eq!(read_dashboards(&json!(resources).to_string()), Ok(dashboards.clone()));
        let yaml = to_yaml(&resources).unwrap();
        prop_assert_eq!(read_dashboards(&yaml), Ok(dashboards), "{}", yaml);
    }

    #[test]
    fn export_obeys_the_rules_of_influxdb_or_says_that_influxdb_refuses_it(dashboards in vec(dashboard(), 1..4)) {
        let export = Export::new(&dashboards, &[]);

        let refusals = export.warnings.iter().filter(|warning| warning.starts_with("InfluxDB refuses"));
        let objections = objections(&export.resources);
        prop_assert_eq!(objections.len(), refusals.count(), "{:?}", objections);
    }

    #[test]
    fn exports_that_are_joined_into_one_file_keep_their_own_variables(dashboards in vec(dashboard(), 2)) {
        let joined: String = dashboards.iter().map(|one| to_yaml(&to_template(one)).unwrap()).collect();

        prop_assert_eq!(read_dashboards(&joined), Ok(dashboards));
    }

    #[test]
    fn view_of_any_shape_becomes_a_cell_that_can_be_stored(properties in misshapen(), variable in misshapen()) {
        let chart = views::to_chart(&json!({"x": 1, "w": 2}), &json!({"properties": properties}));
        let dashboard = Dashboard { name: "d".to_string(), charts: vec![chart], ..Dashboard::default() };

        prop_assert_eq!(dashboard.checked().unwrap().places().collect::<Vec<_>>(), [[1, 0, 2, 0]]);
        prop_assert!(views::to_variable(&variable).is_object());
    }

    #[test]
    fn misshapen_or_cut_template_is_refused_or_gives_valid_dashboards(
        metadata in misshapen(),
        spec in misshapen(),
        cut in any::<prop::sample::Index>(),
    ) {
        let resource = json!({"apiVersion": "influxdata.com/v2alpha1", "kind": "Dashboard", "metadata": metadata, "spec": spec});
        let web_export = json!({"content": {"data": {"type": "dashboard", "attributes": metadata}, "included": spec}});
        let yaml = to_yaml(std::slice::from_ref(&resource)).unwrap();
        let beginning = &yaml[..yaml.floor_char_boundary(cut.index(yaml.len()))];

        for text in [&resource.to_string(), &web_export.to_string(), beginning] {
            for dashboard in read_dashboards(text).unwrap_or_default() {
                prop_assert_eq!(dashboard.clone().checked(), Ok(dashboard));
            }
        }
    }
}
