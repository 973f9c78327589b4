//! The expressions of the dashboards and alerts in `deploy/`, on the metrics of a real cluster.

use std::collections::BTreeMap;
use std::fs;
use std::time::SystemTime;

use process_tests::node::find_files;
use process_tests::prometheus::Targets;
use process_tests::{Client, Cluster, tests_path};
use serde_json::Value;

use super::Pair;
use crate::promql::{Labels, Series};

/// The scrapes follow each other at once, but are stored a minute apart.
const SCRAPES: u64 = 6;

fn panel_expressions() -> Vec<String> {
    let mut expressions = Vec::new();
    for file in find_files(&tests_path("../deploy/grafana/dashboards"), ".json") {
        let text = fs::read_to_string(file).unwrap();
        for rest in text.split("\"expr\":").skip(1) {
            let expression = leading_json_text(rest)
                .replace("$__rate_interval", "4m")
                .replace("$node", ".*");
            expressions.push(expression);
        }
    }
    expressions
}

/// An expression is either in double quotes, or a folded block.
fn alert_expressions() -> Vec<String> {
    let rules = fs::read_to_string(tests_path("../deploy/prometheus/alerts.yml")).unwrap();
    let expression = |rest: &str| match rest.strip_prefix(">-\n") {
        Some(block) => block
            .lines()
            .take_while(|line| line.starts_with("          "))
            .collect(),
        None => leading_json_text(rest),
    };
    rules.split(" expr: ").skip(1).map(expression).collect()
}

fn leading_json_text(text: &str) -> String {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    values
        .next()
        .unwrap()
        .unwrap()
        .as_str()
        .unwrap()
        .to_string()
}

/// On a healthy cluster an alert has no value, but its opposite shows what it has computed.
fn with_opposite_comparisons(expression: &str) -> String {
    let opposite = |word| match word {
        ">" => "<=",
        ">=" => "<",
        "<" => ">=",
        "<=" => ">",
        "==" => "!=",
        "!=" => "==",
        other => other,
    };
    let words: Vec<&str> = expression.split(' ').map(opposite).collect();
    words.join(" ")
}

/// Reads a line such as `name{label="value"} 1`.
fn parse_sample(line: &str) -> (Labels, f64) {
    let (series, value) = line.rsplit_once(' ').unwrap();
    let (name, pairs) = series.split_once('{').unwrap_or((series, ""));

    let mut labels = Labels::from([("__name__".to_string(), name.to_string())]);
    for pair in pairs.trim_end_matches("\"}").split("\",") {
        if let Some((label, value)) = pair
            .split_once("=\"")
            .filter(|(_, value)| !value.is_empty())
        {
            labels.insert(label.to_string(), value.to_string());
        }
    }
    (labels, value.parse().unwrap())
}

/// The samples of all processes, with the labels that Prometheus would add.
fn scrape(cluster: &Cluster) -> Vec<(Labels, f64)> {
    let targets = Targets::from_cluster(cluster);
    let mut samples = Vec::new();
    for (job, addresses) in [
        ("hyperbytedb", targets.databases),
        ("replicator", targets.replicators),
    ] {
        for address in addresses {
            let text = Client::new(&format!("http://{address}"))
                .get("/metrics")
                .text();
            let lines = text
                .lines()
                .filter(|line| !line.is_empty() && !line.starts_with('#'));
            for (mut labels, value) in lines.chain(["up 1"]).map(parse_sample) {
                labels.insert("job".to_string(), job.to_string());
                labels.insert("instance".to_string(), address.clone());
                samples.push((labels, value));
            }
        }
    }
    samples
}

/// Scrapes a busy cluster, and keeps the metrics that `expressions` mention.
fn record_metrics(start: u64, expressions: &str) -> Vec<Series> {
    let cluster = Cluster::start(2);
    let client = cluster.client(0);
    client.run("CREATE DATABASE busy");

    let time_ms = |round: u64| (start + 60 * round) * 1000 + 1;
    let mut recorded: BTreeMap<Labels, Vec<(u64, f64)>> = BTreeMap::new();
    for round in 1..=SCRAPES {
        client.write("busy", &format!("m,round={round} v=1"));
        assert_eq!(client.try_write("busy", "m v=").unwrap().status, 400);
        assert!(!client.rows("busy", "SELECT v FROM m").is_empty());
        client.flush();

        for (labels, value) in scrape(&cluster) {
            let name = &labels["__name__"];
            if !expressions.contains(name) {
                continue;
            }
            // Prometheus 2 extrapolates differently if a counter begins just above 0.
            let is_counter = ["_total", "_bucket", "_count", "_sum"]
                .iter()
                .any(|end| name.ends_with(end));
            let zero = Vec::from_iter(is_counter.then_some((time_ms(round - 1), 0.0)));
            recorded
                .entry(labels)
                .or_insert(zero)
                .push((time_ms(round), value));
        }
    }

    recorded
        .into_iter()
        .map(|(labels, samples)| Series { labels, samples })
        .collect()
}

#[test]
fn our_dashboards_and_alerts_give_the_answers_of_prometheus_on_the_metrics_of_a_cluster() {
    let panels = panel_expressions();
    let alerts = alert_expressions();
    assert!(panels.len() > 50 && alerts.len() > 20);
    let end = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let start = end - 60 * (SCRAPES + 1);
    let pair = Pair::start();
    pair.write(&record_metrics(
        start,
        &[panels.concat(), alerts.concat()].concat(),
    ));

    let has_value = |expression: &str| {
        pair.compare_instant(expression, end) | pair.compare_range(expression, start, end, 30)
    };
    for expressions in [panels, alerts] {
        let empty: Vec<&String> = expressions
            .iter()
            .filter(|text| !(has_value(text) | has_value(&with_opposite_comparisons(text))))
            .collect();
        // Some are about what has not happened to this cluster, such as a refusal or a backup.
        assert!(empty.len() < expressions.len() / 4, "{empty:#?}");
    }
}
