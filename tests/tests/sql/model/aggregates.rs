//! Random aggregates, each written in InfluxQL and in SQL.

use std::collections::BTreeMap;

use process_tests::Node;
use process_tests::random::SeededRng;
use serde_json::Value;

use super::points::{FieldType, Measurement, STRINGS, random_time};
use crate::random::{Choose, HOSTS, REGIONS, SECOND, format_time};
use crate::request::{SqlClient, literal};

/// A piece of a statement in InfluxQL and in SQL.
type Translation = (String, String);
/// The value of each group, by the start of its interval in seconds and its tags.
type Groups = BTreeMap<(Option<i64>, Vec<String>), Value>;

/// `#` stands for the field. The first four apply to all types.
const FUNCTIONS: [(&str, &str); 9] = [
    ("count(#)", "count(#)"),
    ("count(distinct(#))", "count(DISTINCT #)"),
    ("first(#)", "argMin(#, time)"),
    ("last(#)", "argMax(#, time)"),
    ("sum(#)", "sum(#)"),
    ("mean(#)", "avg(#)"),
    ("min(#)", "min(#)"),
    ("max(#)", "max(#)"),
    ("spread(#)", "max(#) - min(#)"),
];

/// InfluxQL's interval and time zone clause, and the start of the interval in SQL.
const INTERVALS: [(&str, &str, &str); 8] = [
    ("45m", "", "toStartOfInterval(time, INTERVAL 45 MINUTE)"),
    ("1h", "", "toStartOfHour(time)"),
    ("6h", "", "toStartOfInterval(time, INTERVAL 6 HOUR)"),
    ("1d", "", "toStartOfDay(time)"),
    (
        "1d",
        "tz('Europe/Berlin')",
        "toStartOfDay(time, 'Europe/Berlin')",
    ),
    (
        "1d",
        "tz('Europe/London')",
        "date_trunc('day', time, 'Europe/London')",
    ),
    (
        "1d",
        "tz('America/New_York')",
        "toStartOfDay(toTimeZone(time, 'America/New_York'))",
    ),
    (
        "1h",
        "tz('Asia/Kathmandu')",
        "toStartOfHour(time, 'Asia/Kathmandu')",
    ),
];

pub struct Aggregate {
    influxql: String,
    sql: String,
    tags: Vec<&'static str>,
    has_interval: bool,
}

impl Aggregate {
    pub fn random(measurement: &Measurement, rng: &mut SeededRng) -> Self {
        let (field, field_type) = rng.pick(&measurement.fields());
        let (function, sql_function) = match field_type {
            FieldType::String | FieldType::Boolean => rng.pick(&FUNCTIONS[..4]),
            _ => rng.pick(&FUNCTIONS),
        };
        // The languages choose differently between points with the same time, which one series cannot have.
        let needs_one_series = sql_function.starts_with("arg");
        let mut tags = vec!["host", "region"];
        tags.retain(|_| needs_one_series || rng.one_in(3));
        let interval = rng.one_in(2).then(|| rng.pick(&INTERVALS));

        let mut conditions = time_bounds(rng);
        if !rng.one_in(3) {
            conditions.push(condition(measurement, 2, rng));
        }
        let (conditions, sql_conditions): (Vec<_>, Vec<_>) = conditions.into_iter().unzip();
        let mut groups: Vec<String> = tags.iter().map(ToString::to_string).collect();
        let mut sql_groups = groups.clone();
        if let Some((length, _, start)) = interval {
            groups.push(format!("time({length})"));
            sql_groups.push(format!("toUnixTimestamp({start}) AS start"));
        }
        let name = &measurement.name;
        let influxql = format!(
            "SELECT {} FROM {name} {} {} {}",
            function.replace('#', field),
            clause("WHERE", &conditions, " AND "),
            clause("GROUP BY", &groups, ", "),
            interval.map_or(String::new(), |(_, zone, _)| format!("fill(none) {zone}")),
        );
        let sql = format!(
            "SELECT {} AS value {} FROM {name} {} {} HAVING count({field}) > 0",
            sql_function.replace('#', field),
            clause(",", &sql_groups, ", "),
            clause("WHERE", &sql_conditions, " AND "),
            clause("GROUP BY", &sql_groups, ", "),
        );
        Self {
            influxql,
            sql,
            tags,
            has_interval: interval.is_some(),
        }
    }

    /// Asserts that both languages give the same result, and returns the number of groups.
    pub fn check(&self, node: &Node, measurement: &Measurement) -> usize {
        let expected = self.influxql_groups(node, &measurement.database);
        let actual = self.sql_groups(node, &measurement.database);
        for key in expected.keys().chain(actual.keys()) {
            let (expected, actual) = (expected.get(key), actual.get(key));
            let numbers = expected
                .and_then(Value::as_f64)
                .zip(actual.and_then(Value::as_f64));
            let is_same = numbers.map_or(expected == actual, |(a, b)| (a - b).abs() < 1e-9);
            assert!(
                is_same,
                "group {key:?}:\n{expected:?} from {}\n{actual:?} from {}",
                self.influxql, self.sql
            );
        }
        expected.len()
    }

    fn tag_values(&self, object: &Value) -> Vec<String> {
        let value = |tag: &&str| object[tag].as_str().unwrap().to_string();
        self.tags.iter().map(value).collect()
    }

    fn influxql_groups(&self, node: &Node, database: &str) -> Groups {
        let document = node.client().query(database, &self.influxql);
        let all_series = document["results"][0]["series"].as_array();
        let mut groups = Groups::new();
        for series in all_series.into_iter().flatten() {
            for row in series["values"].as_array().unwrap() {
                let start = self.has_interval.then(|| row[0].as_i64().unwrap() / SECOND);
                groups.insert((start, self.tag_values(&series["tags"])), row[1].clone());
            }
        }
        groups
    }

    fn sql_groups(&self, node: &Node, database: &str) -> Groups {
        let mut groups = Groups::new();
        for row in SqlClient::new(node, database).objects(&self.sql) {
            let key = (row["start"].as_i64(), self.tag_values(&row));
            let previous = groups.insert(key, row["value"].clone());
            assert_eq!(previous, None, "{}: a group twice: {row}", self.sql);
        }
        groups
    }
}

fn clause(keyword: &str, items: &[String], separator: &str) -> String {
    if items.is_empty() {
        return String::new();
    }
    format!("{keyword} {}", items.join(separator))
}

fn time_bounds(rng: &mut SeededRng) -> Vec<Translation> {
    let (a, b) = (random_time(rng), random_time(rng));
    let mut bounds = Vec::new();
    for (operators, time) in [([">", ">="], a.min(b)), (["<", "<="], a.max(b))] {
        if !rng.one_in(3) {
            let operator = rng.pick(&operators);
            let sql = format!("time {operator} '{}'", format_time(time));
            bounds.push((format!("time {operator} {time}"), sql));
        }
    }
    bounds
}

/// There is no negation, so a comparison with a missing field selects nothing in either language.
fn condition(measurement: &Measurement, depth: usize, rng: &mut SeededRng) -> Translation {
    let same = |text: String| (text.clone(), text);
    match rng.below(if depth == 0 { 5 } else { 8 }) {
        0 => same(format!(
            "host {} {}",
            rng.pick(&["=", "!="]),
            literal(rng.pick(&HOSTS))
        )),
        1 => same(format!(
            "region {} '{}'",
            rng.pick(&["=", "!="]),
            rng.pick(&REGIONS)
        )),
        2 => {
            let pattern = rng.pick(&["^a", "^(a|b)$", "^$", "ü|,"]);
            (
                format!("host =~ /{pattern}/"),
                format!("match(host, '{pattern}')"),
            )
        }
        3 | 4 => same(match rng.pick(&measurement.fields()) {
            (field, FieldType::Boolean) => format!("{field} = true"),
            (field, FieldType::String) => format!("{field} = {}", literal(rng.pick(&STRINGS[..2]))),
            (field, _) => format!(
                "{field} {} {}",
                rng.pick(&["<", "<=", ">", ">="]),
                rng.below(25)
            ),
        }),
        _ => {
            let operator = rng.pick(&["AND", "OR", "OR"]);
            let left = condition(measurement, depth - 1, rng);
            let right = condition(measurement, depth - 1, rng);
            let join = |left, right| format!("({left} {operator} {right})");
            (join(left.0, right.0), join(left.1, right.1))
        }
    }
}
