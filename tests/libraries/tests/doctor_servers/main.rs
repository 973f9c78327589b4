//! Compares a real InfluxDB 1.x with itself, both unchanged and with injected faults.

mod http;

use std::time::SystemTime;

use doctor::Verdict;
use doctor::dashboard::Dashboards;
use doctor::difference::DifferenceKind;
use doctor::examine::{ExamineOptions, RequestFailure, Server, examine};
use doctor::report::Report;
use doctor::request::{Request, Response};
use http::{HttpServer, SystemClock};
use process_tests::{Client, InfluxDb};
use serde_json::{Value, json};

/// A substring of a statement, and the fault to inject into its response.
type Fault = (&'static str, fn(&mut Response));

/// Changes the responses to some statements.
struct FaultyServer {
    server: HttpServer,
    faults: Vec<Fault>,
}

impl Server for FaultyServer {
    fn send(&mut self, request: &Request) -> Result<Response, RequestFailure> {
        let mut reply = self.server.send(request)?;
        let text = request.statements().unwrap_or_default();
        let faults = self
            .faults
            .iter()
            .filter(|(substring, _)| text.contains(substring));
        faults.for_each(|(_, inject)| inject(&mut reply));
        Ok(reply)
    }
}

/// Changes the first result of a response.
fn mutate_first_result(reply: &mut Response, mutate: fn(&mut Value)) {
    let mut body: Value = serde_json::from_slice(&reply.body).expect("a JSON response");
    mutate(&mut body["results"][0]);
    reply.body = body.to_string().into_bytes();
}

fn write_test_data(client: &Client) {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    client.run("CREATE DATABASE telegraf; CREATE RETENTION POLICY year ON telegraf DURATION 52w REPLICATION 1");
    client.run("CREATE CONTINUOUS QUERY hourly ON telegraf BEGIN SELECT mean(idle) INTO telegraf.year.cpu FROM cpu GROUP BY time(1h), host END");
    let lines: String = (1..400)
        .map(|n| {
            let time = now - 90 - n * 10;
            format!(
                "cpu,host=h{} idle={n}.25,busy={n}i,note=\"n {n}\" {time}000000000\n",
                n % 3
            )
        })
        .collect();
    client.write("telegraf", &lines);
}

/// A dashboard in the format of Grafana's editor. Its number selects the function and the fill option of its panel.
fn dashboard(number: usize) -> String {
    let functions = ["mean", "max", "sum", "last", "count", "median", "stddev"];
    let fills = ["null", "none", "0", "previous", "linear"];
    let panel = |index: usize| {
        json!({ "title": format!("panel {index}"), "datasource": { "type": "influxdb" }, "targets": [{
            "measurement": "cpu",
            "select": [[{ "type": "field", "params": ["idle"] }, { "type": functions[index % 7], "params": [] }]],
            "groupBy": [{ "type": "time", "params": ["$__interval"] }, { "type": "tag", "params": ["host"] },
                        { "type": "fill", "params": [fills[index % 5]] }],
            "tags": [{ "key": "host", "operator": "=~", "value": "/^$host$/" }],
        }] })
    };
    let host_variable = json!({ "name": "host", "type": "query", "multi": true, "includeAll": true,
        "query": "SHOW TAG VALUES FROM cpu WITH KEY = host", "current": { "value": ["$__all"] } });
    let panels = [panel(number)];
    let content = json!({ "title": format!("dashboard {number}"), "panels": panels, "templating": { "list": [host_variable] } });
    content.to_string()
}

fn run_examination(
    influxdb: &InfluxDb,
    faults: Vec<Fault>,
    dashboards: Option<Dashboards>,
) -> Report {
    let options = ExamineOptions {
        rate_limit: 10_000,
        scratch_database: Some("_doctor_test".to_string()),
        dashboards,
        clients: vec![
            "grafana".to_string(),
            "telegraf".to_string(),
            "python".to_string(),
        ],
        ..ExamineOptions::default()
    };
    let mut old = HttpServer(influxdb.client().clone());
    let server = HttpServer(influxdb.client().clone());
    let mut new = FaultyServer { server, faults };
    examine(Some(&mut old), &mut new, &mut SystemClock, &options).expect("an examination")
}

#[test]
fn influxdb_matches_itself_and_injected_faults_are_found() {
    let influxdb = InfluxDb::start();
    write_test_data(influxdb.client());
    let mut dashboards = Dashboards::default();
    for json in (0..20).map(dashboard) {
        dashboards.add("", json.as_bytes()).expect("a dashboard");
    }
    let report = run_examination(&influxdb, Vec::new(), Some(dashboards));
    // Versions before 1.8 lack some routes that clients use.
    let not_found = Verdict::Refused("HTTP status 404".to_string());
    let missing_routes = report
        .findings
        .iter()
        .filter(|finding| finding.verdict == not_found);
    assert_eq!(
        report.total.same + report.total.empty + missing_routes.count(),
        report.findings.len(),
        "{report}"
    );
    assert!(report.findings.len() > 150, "{report}");

    let faults: Vec<Fault> = vec![
        ("spread(", |reply| reply.status = 500),
        ("nonsense(", |reply| {
            let text = String::from_utf8_lossy(&reply.body);
            reply.body = text.replace("undefined", "unknown").into_bytes();
        }),
        ("median(\"busy\"", |reply| {
            mutate_first_result(reply, |result| {
                let series = &mut result["series"][0];
                series["columns"] = json!(["median", "time"]);
                let rows = series["values"].as_array_mut().expect("rows");
                rows.iter_mut()
                    .for_each(|row| row.as_array_mut().expect("a row").reverse());
            });
        }),
        ("moving_average(", |reply| {
            mutate_first_result(reply, |result| {
                let value = &mut result["series"][0]["values"][0][1];
                *value = json!(value.as_f64().expect("a float") * 1.000_001);
            });
        }),
        ("\"autogen\".\"cpu\"", |reply| {
            mutate_first_result(reply, |result| {
                result["series"]
                    .as_array_mut()
                    .and_then(Vec::pop)
                    .expect("a series");
            });
        }),
    ];
    let report = run_examination(&influxdb, faults, None);
    let mut actual: Vec<DifferenceKind> = report
        .findings
        .iter()
        .filter_map(|finding| match &finding.verdict {
            Verdict::Differs(differences) => Some(differences[0].kind),
            _ => None,
        })
        .collect();
    actual.sort_by_key(|kind| format!("{kind:?}"));
    let expected = [
        DifferenceKind::ColumnOrder,
        DifferenceKind::Error,
        DifferenceKind::MissingSeries,
        DifferenceKind::Status,
        DifferenceKind::Value,
    ];
    assert_eq!(actual, expected, "{report}");
    let databases = influxdb.client().rows("", "SHOW DATABASES");
    assert_eq!(databases, [["telegraf"]]);
}
