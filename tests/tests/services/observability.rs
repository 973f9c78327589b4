//! Checks that alerts, dashboards and the runbook match the programs. Each metric that they mention must be
//! documented, and each alert needs a test and a runbook section.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use process_tests::client::url_encode;
use process_tests::cluster::{Cluster, ClusterNode};
use process_tests::raw::RawConnection;
use process_tests::{Client, environment, tools, wait};
use serde_json::Value;

fn read_text(path: &str) -> String {
    fs::read_to_string(process_tests::tests_path(path)).unwrap()
}

fn dashboards() -> Vec<(PathBuf, Value)> {
    let entries = fs::read_dir(process_tests::tests_path("../deploy/grafana/dashboards")).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let parsed = paths.map(|path| {
        let text = fs::read_to_string(&path).unwrap();
        (path, serde_json::from_str(&text).unwrap())
    });
    parsed.collect()
}

/// All words that look like one of our metrics.
fn find_metrics(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let names = words.filter(|word| word.starts_with("hyperbytedb_"));
    names.map(str::to_string).collect()
}

/// Fails unless a metric is documented in `docs/reference/metrics.md`.
fn check_documented(documented: &BTreeSet<String>, name: &str, source: &str) -> Result<(), String> {
    let base_name = ["_bucket", "_sum", "_count"]
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix))
        .unwrap_or(name);
    if documented.contains(name) || documented.contains(base_name) {
        Ok(())
    } else {
        Err(format!(
            "{source} names {name}, which is not a documented metric"
        ))
    }
}

/// The names of alerts.
fn alert_names(rules: &str) -> Vec<&str> {
    let lines = rules.lines().map(str::trim);
    lines
        .filter_map(|line| line.strip_prefix("- alert: "))
        .collect()
}

/// Fails unless an alert has a test and a section in the runbook.
fn check_alert(alert: &str, tests: &str, runbook: &str) -> Result<(), String> {
    if !tests.contains(&format!("alertname=\"{alert}\"")) {
        return Err(format!("alerts.test.yml has no test for {alert}"));
    }
    if runbook.contains(&format!("\n## {alert}\n")) {
        Ok(())
    } else {
        Err(format!("docs/repair/runbook.md has no section {alert}"))
    }
}

#[test]
fn alerts_and_dashboards_use_existing_metrics() {
    let documented = find_metrics(&read_text("../docs/reference/metrics.md"));
    let mut sources = vec![(
        "alerts.yml".to_string(),
        read_text("../deploy/prometheus/alerts.yml"),
    )];
    for (path, dashboard) in dashboards() {
        assert!(dashboard["id"].is_null() && dashboard["__inputs"].is_null());
        sources.push((path.display().to_string(), dashboard.to_string()));
    }
    for (source, text) in &sources {
        for name in find_metrics(text) {
            check_documented(&documented, &name, source).unwrap();
        }
    }
    let unknown_metric = check_documented(&documented, "hyperbytedb_nosuch_total", "a dashboard");
    assert!(
        unknown_metric.is_err(),
        "the check accepts an unknown metric"
    );
}

#[test]
fn every_alert_has_test_and_runbook_section() {
    let rules = read_text("../deploy/prometheus/alerts.yml");
    let tests = read_text("../deploy/prometheus/alerts.test.yml");
    let runbook = read_text("../docs/repair/runbook.md");
    let alerts = alert_names(&rules);
    assert!(alerts.len() > 10);
    for text in ["summary: ", "description: ", "severity: "] {
        assert_eq!(rules.matches(text).count(), alerts.len(), "{text}");
    }
    for alert in &alerts {
        check_alert(alert, &tests, &runbook).unwrap();
        assert!(rules.contains(&format!("runbook.md#{}", alert.to_lowercase())));
    }
    assert!(check_alert("NoSuchAlert", &tests, &runbook).is_err());
    // A heading of several words cannot be mistaken for an alert.
    let sections = runbook.lines().filter_map(|line| line.strip_prefix("## "));
    for section in sections.filter(|section| !section.contains(' ')) {
        assert!(alerts.contains(&section), "{section} is not an alert");
    }
}

#[test]
fn every_case_of_an_alert_has_a_quiet_twin_in_another_namespace() {
    let cases = read_text("../deploy/prometheus/alerts.test.yml");
    let (_, cases) = split_items(&cases, "\n  - interval: ");
    assert!(cases.len() > 10);
    for case in cases {
        for part in [
            "namespace='trouble-1'",
            "namespace='quiet-1'",
            "count by (namespace)",
        ] {
            assert!(case.contains(part), "{part} is not in {case}");
        }
    }
}

/// The title and query of each panel, with variables substituted. `language` is the JSON key that holds the query:
/// `expr` for PromQL, or `query` for InfluxQL.
fn panel_queries(language: &str) -> Vec<(String, String)> {
    let mut queries = Vec::new();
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
                queries.push((title, expression));
            }
        }
    }
    queries
}

/// Converts the panels of dashboards to recording rules.
fn panels_as_rules() -> String {
    let mut rules = String::from("groups:\n  - name: panels\n    rules:\n");
    for (_, expression) in panel_queries("expr") {
        let quoted = Value::from(expression);
        rules.push_str(&format!("      - {{record: panel, expr: {quoted}}}\n"));
    }
    rules
}

/// Splits YAML into the text before a list, and the items of that list, which all begin with `start`.
fn split_items(text: &str, start: &str) -> (String, Vec<String>) {
    let mut parts = text.split(start);
    let head = parts.next().unwrap().to_string();
    let items = parts.map(|part| format!("{start}{part}")).collect();
    (head, items)
}

/// Gives each case of `alerts.test.yml` a folder, with only the rules that it names or has input for. Returns the paths
/// of the cases. promtool evaluates all its rules for each minute of a case, and some cases last for days.
fn write_alert_cases(directory: &Path) -> Vec<PathBuf> {
    let rules = read_text("../deploy/prometheus/alerts.yml");
    let (rules_head, rules) = split_items(&rules, "\n      - alert: ");
    let cases = read_text("../deploy/prometheus/alerts.test.yml");
    let (cases_head, cases) = split_items(&cases, "\n  - interval: ");

    let mut paths = Vec::new();
    for (number, case) in cases.iter().enumerate() {
        let inputs = find_metrics(case);
        let mut selected = rules_head.clone();
        for rule in &rules {
            let is_named = case.contains(alert_names(rule)[0]);
            if is_named || !find_metrics(rule).is_disjoint(&inputs) {
                selected.push_str(rule);
            }
        }

        let folder = directory.join(number.to_string());
        let path = folder.join("alerts.test.yml");
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("alerts.yml"), selected).unwrap();
        fs::write(&path, format!("{cases_head}{case}")).unwrap();
        paths.push(path);
    }
    paths
}

#[test]
fn promtool_accepts_config_alerts_and_panels() {
    let promtool = tools::find_program("promtool", "prometheus");
    let config_dir = process_tests::tests_path("../deploy/prometheus");
    let directory = tempfile::tempdir().unwrap();
    let panels = directory.path().join("panels.yml");
    fs::write(&panels, panels_as_rules()).unwrap();
    let cases = write_alert_cases(directory.path());
    let mut test_rules = vec!["test", "rules"];
    test_rules.extend(cases.iter().map(|path| path.to_str().unwrap()));

    for arguments in [
        vec!["check", "config", "prometheus.yml"],
        // Check only the syntax, because the certificates that this file refers to exist only in a Docker volume.
        vec!["check", "config", "--syntax-only", "prometheus.tls.yml"],
        test_rules,
        vec!["check", "rules", panels.to_str().unwrap()],
    ] {
        let mut command = environment::command(&promtool);
        // Otherwise it spends most of its time collecting garbage.
        command.env("GOGC", "1000");
        tools::run(command.args(arguments).current_dir(&config_dir));
    }
}

/// Makes Prometheus scrape all processes of a cluster, with the labels from docker-compose.yml.
fn start_prometheus(
    program: &Path,
    cluster: &Cluster,
    directory: &Path,
) -> (tools::ChildGuard, Client) {
    let targets = |address: fn(&ClusterNode) -> &str| {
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
    let config = directory.join("prometheus.yml");
    fs::write(&config, text).unwrap();
    let address = tools::free_address();
    let running = tools::start(
        environment::command(program)
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}/tsdb", directory.display()))
            .arg(format!("--web.listen-address={address}")),
        &directory.join("prometheus.log"),
    );
    (running, Client::new(&format!("http://{address}")))
}

/// Generates a small amount of each kind of activity, including a refused request and a failed statement.
fn generate_activity(node: &ClusterNode) {
    let client = node.client();
    client.write("demo", "m v=1");
    let _series = client.query("demo", "SELECT mean(v) FROM m");
    let invalid = client.try_query("demo", "SELECT").unwrap();
    assert_eq!(invalid.status, 400);
    let mut large = RawConnection::connect(&node.address).unwrap();
    large
        .send(b"POST /write?db=demo HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 30000000\r\n\r\n")
        .unwrap();
    assert_eq!(large.read_reply().unwrap().status, 413);
}

#[test]
fn every_panel_has_data_in_active_cluster() {
    let program = tools::find_program("prometheus", "prometheus");
    let mut cluster = Cluster::new(3);
    cluster.set("udp", "enabled", "true");
    cluster.set("udp", "bind_address", "'127.0.0.1:0'");
    let cluster = cluster.start_all();
    cluster.create_database("demo");
    let url = &cluster.urls()[0];
    let demo = ["demo", "--seconds", "1", "--url", url];
    tools::run(&mut cluster.nodes[0].sandbox.command(&demo));
    cluster.nodes.iter().for_each(generate_activity);
    let directory = tempfile::tempdir().unwrap();
    let (_running, prometheus) = start_prometheus(&program, &cluster, directory.path());
    for (panel, expression) in panel_queries("expr") {
        let target = format!("/api/v1/query?query={}", url_encode(&expression));
        wait::until(&format!("{panel} ({expression})"), || {
            let reply = prometheus.send("GET", &target, &[], ()).ok()?;
            // Any other status means that Prometheus is still starting.
            let response = (reply.status == 200).then(|| reply.json())?;
            let series = response["data"]["result"].as_array()?;
            (!series.is_empty()).then_some(())
        });
    }
    for (panel, statement) in panel_queries("query") {
        let rows = cluster.client(0).rows("demo", &statement);
        let has_value = rows.iter().any(|row| !row[1].is_null());
        assert!(has_value, "{panel}: {statement}");
    }
}
