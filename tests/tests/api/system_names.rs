//! `_name` in deletes and `INTO`, and the system names that a `SELECT` refuses. `tests/compat/cases` has the `SELECT`s
//! that InfluxDB answers alike.

use std::collections::BTreeSet;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Sandbox};
use serde_json::json;

const NAMES: [&str; 5] = ["meter", "meter2", "a.b", "axb", "(c|"];
const HOSTS: [&str; 3] = ["a", "b", "meter"];

/// A measurement and a host.
type Series = (String, String);
type Condition = (String, Box<dyn Fn(&Series) -> bool>);

fn random_condition(rng: &mut SeededRng, depth: usize) -> Condition {
    let (name, host) = (NAMES[rng.below(NAMES.len())], HOSTS[rng.below(HOSTS.len())]);
    let comparison = |text: String, test: Box<dyn Fn(&Series) -> bool>| (text, test);
    match rng.below(if depth < 3 { 12 } else { 7 }) {
        0 => comparison(format!("_name = '{name}'"), Box::new(move |s| s.0 == name)),
        1 => comparison(format!("_name != '{name}'"), Box::new(move |s| s.0 != name)),
        2 => comparison(
            format!("'{name}' != _name::tag"),
            Box::new(move |s| s.0 != name),
        ),
        3 => comparison("_name =~ /^m/".into(), Box::new(|s| s.0.starts_with('m'))),
        4 => comparison("_name !~ /x/".into(), Box::new(|s| !s.0.contains('x'))),
        5 => comparison(format!("host = '{host}'"), Box::new(move |s| s.1 == host)),
        6 => comparison(format!("host != '{host}'"), Box::new(move |s| s.1 != host)),
        choice => {
            let (left, right) = (
                random_condition(rng, depth + 1),
                random_condition(rng, depth + 1),
            );
            let operator = if choice < 10 { "AND" } else { "OR" };
            let test = move |s: &Series| match operator {
                "AND" => left.1(s) && right.1(s),
                _ => left.1(s) || right.1(s),
            };
            comparison(
                format!("({} {operator} {})", left.0, right.0),
                Box::new(test),
            )
        }
    }
}

fn selected_series(client: &Client, from_where: &str) -> BTreeSet<Series> {
    let response = client.query("db", &format!("SELECT v FROM {from_where} GROUP BY host"));
    let series = response["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_string();
    series
        .map(|series| (text(&series["name"]), text(&series["tags"]["host"])))
        .collect()
}

#[test]
fn conditions_on_the_name_select_and_delete_what_a_model_does() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let all = NAMES
        .iter()
        .flat_map(|name| HOSTS.map(|host| (name.to_string(), host.to_string())));
    let all: BTreeSet<Series> = all.collect();
    let lines: Vec<String> = all
        .iter()
        .map(|(name, host)| format!("{name},host={host} v=1 1"))
        .collect();
    let mut rng = SeededRng::new(seed_or(1));
    for _ in 0..60 {
        client.write("db", &lines.join("\n"));
        let (condition, test) = random_condition(&mut rng, 0);
        let matching: BTreeSet<Series> =
            all.iter().filter(|series| test(series)).cloned().collect();
        for source in ["/./", "(SELECT v FROM /./ GROUP BY host)"] {
            let selected = selected_series(client, &format!("{source} WHERE {condition}"));
            assert_eq!(selected, matching, "{source} {condition}");
        }
        let (from, prefix) =
            [("", ""), ("FROM /^a/", "a"), ("FROM meter, meter2", "m")][rng.below(3)];
        let verb = ["DELETE", "DROP SERIES"][rng.below(2)];
        let statement = format!("{verb} {from} WHERE {condition}");
        let _deleted = client.query("db", &statement);
        let mut remaining = all.clone();
        remaining.retain(|series| !(test(series) && series.0.starts_with(prefix)));
        assert_eq!(selected_series(client, "/./"), remaining, "{statement}");
    }
}

#[test]
fn delete_by_name_covers_thousands_of_measurements_and_ignores_fields_of_the_others() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: Vec<String> = (0..2000)
        .map(|number| format!("{number:040},host=a v=1 1"))
        .collect();
    client.write("db", &(lines.join("\n") + "\nmeter v=1,host=1 1"));
    let error = client.query_error("db", "DELETE WHERE _name != 'other' AND host = 'a'");
    assert!(error.contains("fields not supported"), "{error}");
    let _deleted = client.query("db", "DELETE WHERE _name != 'meter' AND host = 'a'");
    assert_eq!(
        selected_series(client, "/./"),
        [("meter".into(), String::new())].into()
    );
}

#[test]
fn into_copies_only_the_measurements_that_the_name_selects() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE DATABASE copy");
    client.write("db", "meter v=1 1\nscratch v=2i 1");
    let _copied = client.query(
        "db",
        "SELECT * INTO copy..:MEASUREMENT FROM /./ WHERE _name != 'scratch' GROUP BY *",
    );
    assert_eq!(client.rows("copy", "SHOW MEASUREMENTS"), [[json!("meter")]]);
}

#[test]
fn select_refuses_system_names_unless_they_are_columns() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "m,room=hall v=1 1\nown,_tagKey=a _tagValue=2 1");
    for name in ["_tagKey", "_tagValue", "_seriesKey", "_fieldKey", "_name"] {
        let mut statements = vec![
            format!("SELECT {name} FROM m"),
            format!("SELECT count(DISTINCT {name}) FROM m"),
            format!("SELECT * FROM (SELECT v, {name}::tag FROM m)"),
        ];
        statements
            .extend((name != "_name").then(|| format!("SELECT v FROM m WHERE {name} = 'room'")));
        for statement in statements {
            let error = client.query_error("db", &statement);
            assert!(
                error.contains(name) && error.contains("use SHOW"),
                "{statement}: {error}"
            );
        }
    }
    let rows = client.rows("db", "SELECT _tagValue FROM own WHERE _tagKey = 'a'");
    assert_eq!(rows, [[json!(1), json!(2)]]);
}
