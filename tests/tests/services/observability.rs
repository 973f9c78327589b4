//! Checks that alerts, dashboards and the runbook match the programs. Each metric that they mention must be in the
//! tables, and each alert needs a test and a section with instructions.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use process_tests::client::encode;
use process_tests::cluster::{Cluster, Member};
use process_tests::raw::Raw;
use process_tests::{Client, tools, wait};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(60);

fn text_of(place: &str) -> String {
    fs::read_to_string(process_tests::beside(place)).unwrap()
}

fn dashboards() -> Vec<(PathBuf, Value)> {
    let entries = fs::read_dir(process_tests::beside("../deploy/grafana/dashboards")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let parsed = paths.map(|path| {
        let text = fs::read_to_string(&path).unwrap();
        (path, serde_json::from_str(&text).unwrap())
    });
    parsed.collect()
}

/// All words that look like one of our metrics.
fn metrics_in(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let named = words.filter(|word| word.starts_with("hyperbytedb_"));
    named.map(str::to_string).collect()
}

/// Fails unless a metric is in the tables of the programs.
fn check_known(known: &BTreeSet<String>, name: &str, place: &str) -> Result<(), String> {
    let bare = ["_bucket", "_sum", "_count"]
        .iter()
        .find_map(|end| name.strip_suffix(end))
        .unwrap_or(name);
    match known.contains(name) || known.contains(bare) {
        true => Ok(()),
        false => Err(format!(
            "{place} names {name}, which is in no table of metrics"
        )),
    }
}

/// The names of alerts.
fn alerts(rules: &str) -> Vec<&str> {
    let lines = rules.lines().map(str::trim);
    lines
        .filter_map(|line| line.strip_prefix("- alert: "))
        .collect()
}

/// Fails unless an alert has a test and a section in the runbook.
fn check_alert(alert: &str, tests: &str, runbook: &str) -> Result<(), String> {
    if !tests.contains(&format!("alertname=\"{alert}\"")) {
        return Err(format!("alerts.test.yml has no case of {alert}"));
    }
    match runbook.contains(&format!("\n## {alert}\n")) {
        true => Ok(()),
        false => Err(format!("docs/runbook.md has no section {alert}")),
    }
}

#[test]
fn every_metric_that_is_named_exists() {
    let known = metrics_in(&text_of("../docs/metrics.md"));
    let mut places = vec![(
        "alerts.yml".to_string(),
        text_of("../deploy/prometheus/alerts.yml"),
    )];
    for (path, dashboard) in dashboards() {
        assert!(dashboard["id"].is_null() && dashboard["__inputs"].is_null());
        places.push((path.display().to_string(), dashboard.to_string()));
    }
    for (place, text) in &places {
        for name in metrics_in(text) {
            check_known(&known, &name, place).unwrap();
        }
    }
    let wrong = check_known(&known, "hyperbytedb_nosuch_total", "a dashboard");
    assert!(wrong.is_err(), "the check finds nothing");
}

#[test]
fn every_alert_has_a_test_and_a_section_that_says_what_to_do() {
    let rules = text_of("../deploy/prometheus/alerts.yml");
    let tests = text_of("../deploy/prometheus/alerts.test.yml");
    let runbook = text_of("../docs/runbook.md");
    let alerts = alerts(&rules);
    assert!(alerts.len() > 10);
    for text in ["summary: ", "description: ", "severity: "] {
        assert_eq!(rules.matches(text).count(), alerts.len(), "{text}");
    }
    for alert in &alerts {
        check_alert(alert, &tests, &runbook).unwrap();
        assert!(rules.contains(&format!("runbook.md#{}", alert.to_lowercase())));
    }
    assert!(check_alert("NoSuchAlert", &tests, &runbook).is_err());
    for section in runbook.lines().filter_map(|line| line.strip_prefix("## ")) {
        assert!(alerts.contains(&section), "{section} is no alert");
    }
}

/// The queries of panels with their titles, and with variables substituted: in PromQL (`expr`) or in InfluxQL
/// (`query`).
fn asked_by_panels(language: &str) -> Vec<(String, String)> {
    let mut asked = Vec::new();
    for (_, dashboard) in dashboards() {
        for panel in dashboard["panels"].as_array().unwrap() {
            for target in panel["targets"].as_array().unwrap() {
                let Some(expression) = target[language].as_str() else {
                    continue;
                };
                let expression = expression
                    .replace("$__rate_interval", "1m")
                    .replace("$__interval", "10s")
                    .replace("$timeFilter", "time >= now() - 1h and time <= now()")
                    .replace("$node", ".*");
                let title = format!("{}: {}", dashboard["title"], panel["title"]);
                asked.push((title, expression));
            }
        }
    }
    asked
}

/// Converts the panels of dashboards to recording rules.
fn panels_as_rules() -> String {
    let mut rules = String::from("groups:\n  - name: panels\n    rules:\n");
    for (_, expression) in asked_by_panels("expr") {
        let quoted = Value::from(expression);
        rules.push_str(&format!("      - {{record: panel, expr: {quoted}}}\n"));
    }
    rules
}

#[test]
fn promtool_takes_the_configuration_the_alerts_and_each_panel() {
    let promtool = match tools::program("promtool", "prometheus") {
        Ok(program) => program,
        Err(reason) => return tools::cannot_run("promtool", &reason),
    };
    let place = process_tests::beside("../deploy/prometheus");
    let directory = tempfile::tempdir().unwrap();
    let panels = directory.path().join("panels.yml");
    fs::write(&panels, panels_as_rules()).unwrap();
    for arguments in [
        vec!["check", "config", "prometheus.yml"],
        // Its certificates are in a volume.
        vec!["check", "config", "--syntax-only", "prometheus.tls.yml"],
        vec!["test", "rules", "alerts.test.yml"],
        vec!["check", "rules", panels.to_str().unwrap()],
    ] {
        let mut command = Command::new(&promtool);
        tools::run(command.args(arguments).current_dir(&place));
    }
}

/// Makes Prometheus scrape all processes of a cluster, with the labels from docker-compose.yml.
fn scrape(program: &Path, cluster: &Cluster, place: &Path) -> (tools::Running, Client) {
    let targets = |address: fn(&Member) -> &str| {
        let nodes = (1..).zip(&cluster.nodes);
        let targets = nodes.map(|(number, node)| {
            let address = address(node);
            format!("{{targets: ['{address}'], labels: {{node: '{number}'}}}}")
        });
        targets.collect::<Vec<_>>().join(", ")
    };
    let text = format!(
        "global: {{scrape_interval: 500ms, scrape_timeout: 500ms}}\n\
         scrape_configs:\n\
         - {{job_name: hyperbytedb, static_configs: [{}]}}\n\
         - {{job_name: replicator, static_configs: [{}]}}\n",
        targets(|node| &node.address),
        targets(|node| &node.replicator_address),
    );
    let config = place.join("prometheus.yml");
    fs::write(&config, text).unwrap();
    let address = tools::free_address();
    let running = tools::start(
        Command::new(program)
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}/tsdb", place.display()))
            .arg(format!("--web.listen-address={address}")),
        &place.join("prometheus.log"),
    );
    (running, Client::new(&format!("http://{address}")))
}

/// A bit of every kind of work, including a refused request and a failed statement.
fn work(node: &Member) {
    let client = node.client();
    client.write("demo", "m v=1");
    let _series = client.query("demo", "SELECT mean(v) FROM m");
    let invalid = client.try_query("demo", "SELECT").unwrap();
    assert_eq!(invalid.status, 400);
    let mut large = Raw::connect(&node.address).unwrap();
    large
        .send(b"POST /write?db=demo HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 30000000\r\n\r\n")
        .unwrap();
    assert_eq!(large.reply().unwrap().status, 413);
}

#[test]
fn every_panel_shows_something_of_a_cluster_at_work() {
    let program = match tools::program("prometheus", "prometheus") {
        Ok(program) => program,
        Err(reason) => return tools::cannot_run("Prometheus", &reason),
    };
    let cluster = Cluster::start(3);
    cluster.create_database("demo");
    let url = &cluster.urls()[0];
    let demo = ["demo", "--seconds", "1", "--url", url];
    tools::run(&mut cluster.nodes[0].sandbox.command(&demo));
    cluster.nodes.iter().for_each(work);
    let place = tempfile::tempdir().unwrap();
    let (_running, prometheus) = scrape(&program, &cluster, place.path());
    for (panel, expression) in asked_by_panels("expr") {
        let target = format!("/api/v1/query?query={}", encode(&expression));
        wait::until(&format!("{panel} ({expression})"), LIMIT, || {
            let reply = prometheus.send("GET", &target, &[], ()).ok()?;
            // The node is still starting.
            let answer = (reply.status == 200).then(|| reply.json())?;
            let series = answer["data"]["result"].as_array()?;
            (!series.is_empty()).then_some(())
        });
    }
    for (panel, statement) in asked_by_panels("query") {
        let rows = cluster.client(0).rows("demo", &statement);
        let has_value = rows.iter().any(|row| !row[1].is_null());
        assert!(has_value, "{panel}: {statement}");
    }
}
