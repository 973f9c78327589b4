//! `hyperbytedb doctor` compares a real InfluxDB with a node that has the same points.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Output;
use std::time::SystemTime;

use process_tests::client::url_encode;
use process_tests::{Client, InfluxDb, Node, Sandbox, wait};
use serde_json::{Value, json};

/// Writes a few hours of recent points, all before the end of the time range that doctor queries.
fn populate(server: &Client, now: u64) {
    server.run("CREATE DATABASE telegraf; CREATE DATABASE home WITH DURATION 30d NAME month");
    let lines: String = (10..600)
        .map(|n| {
            let time = now - n * 20;
            format!(
                "cpu,host=h{} idle={n}.25,busy={n}i,note=\"n {n}\" {time}000000000\n",
                n % 3
            )
        })
        .collect();
    server.write("telegraf", &lines);
    server.write(
        "home",
        &format!("°C,entity_id=büro value=21.5 {}000000000\n", now - 90),
    );
}

/// Runs doctor. Deliberately uses the older option names, which must keep working.
fn run_doctor(
    sandbox: &Sandbox,
    influxdb_url: &str,
    node: &Node,
    extra_args: &[&str],
) -> (Option<i32>, String) {
    let base_args = [
        "doctor",
        "--from",
        influxdb_url,
        "--to",
        node.url(),
        "--rate",
        "10000",
    ];
    let output: Output = sandbox
        .command(&[&base_args, extra_args].concat())
        .output()
        .expect("it runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (
        output.status.code(),
        text(&output.stdout) + &text(&output.stderr),
    )
}

/// The number of write requests that an InfluxDB has received.
fn write_count(influxdb: &Client) -> u64 {
    let counters = influxdb.get("/debug/vars").json();
    let counters = counters.as_object().expect("counters").values();
    let httpd = counters.filter(|counter| counter["name"] == "httpd");
    httpd
        .filter_map(|counter| counter["values"]["writeReq"].as_u64())
        .sum()
}

#[test]
fn doctor_reports_whether_switching_is_safe() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    for server in [influxdb.client(), node.client()] {
        populate(server, now);
    }
    let url = influxdb.client().url();
    let before = write_count(influxdb.client());
    let (status, text) = run_doctor(&sandbox, url, &node, &[]);
    assert_eq!(status, Some(0), "{text}");
    assert!(text.contains("You can switch"), "{text}");
    assert_eq!(write_count(influxdb.client()), before);

    let (status, text) = run_doctor(&sandbox, url, &node, &["--write-test"]);
    assert_eq!(status, Some(0), "{text}");
    assert!(write_count(influxdb.client()) > before);
    for server in [influxdb.client(), node.client()] {
        assert_eq!(server.rows("", "SHOW DATABASES").len(), 2);
    }

    node.client().write(
        "telegraf",
        &format!("cpu,host=h1 busy=1i {}000000000\n", now - 205),
    );
    let (status, text) = run_doctor(&sandbox, url, &node, &["--only", "grafana"]);
    assert_eq!(status, Some(5), "{text}");
    assert!(text.contains("results[0].series[\"cpu\""), "{text}");
    let (status, text) = run_doctor(&sandbox, node.url(), &node, &[]);
    assert!(status == Some(1) && text.contains("with --to"), "{text}");
    let (status, text) = run_doctor(&sandbox, "http://127.0.0.1:1", &node, &[]);
    assert!(
        status == Some(4) && text.contains("http://127.0.0.1:1/ does not respond"),
        "{text}"
    );
}

#[test]
fn doctor_blames_only_the_version_on_a_node_that_reports_2x() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new().with("server", "report_v2_version", "true");
    let node = sandbox.start();
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    for server in [influxdb.client(), node.client()] {
        populate(server, now);
    }

    let (status, text) = run_doctor(&sandbox, influxdb.client().url(), &node, &[]);

    assert_eq!(status, Some(5), "{text}");
    assert!(text.contains("turn server.report_v2_version off"), "{text}");
    assert!(!text.contains("SELECT") && !text.contains("SHOW"), "{text}");
    let alone = sandbox.command(&["doctor", "--to", node.url()]).output();
    assert!(alone.as_ref().unwrap().status.success(), "{alone:?}");
}

/// Doctor replays the typical requests of each client. Users run the same checks as this test.
#[test]
fn client_checks_pass_without_influxdb() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs();
    populate(node.client(), now);
    let output = sandbox
        .command(&["doctor", "--to", node.url(), "--write-test"])
        .output()
        .expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}");
    assert!(
        text.contains("The node responds as clients expect"),
        "{text}"
    );
    assert!(text.contains(" 0 different)"), "{text}");
}

/// An InfluxDB and a node.
struct ServerPair {
    node: Node,
    influxdb: InfluxDb,
    sandbox: Sandbox,
    now: u64,
}

impl ServerPair {
    fn empty(influxdb_settings: &[(&str, &str)]) -> Self {
        let influxdb = InfluxDb::start_with(influxdb_settings);
        let sandbox = Sandbox::new();
        Self {
            node: sandbox.start(),
            influxdb,
            sandbox,
            now: SystemTime::UNIX_EPOCH.elapsed().expect("a time").as_secs(),
        }
    }

    fn populated(influxdb_settings: &[(&str, &str)]) -> Self {
        let pair = Self::empty(influxdb_settings);
        for server in pair.servers() {
            populate(server, pair.now);
        }
        pair
    }

    fn servers(&self) -> [&Client; 2] {
        [self.influxdb.client(), self.node.client()]
    }

    /// Creates a file in doctor's working directory.
    fn write_file(&self, name: &str, content: impl ToString) {
        let path = self.sandbox.path().join(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(path, content.to_string()).expect("a file");
    }

    /// Runs doctor, and checks its exit status and parts of its output.
    fn assert_doctor(&self, arguments: &[&str], status: i32, parts: &[&str]) {
        let (actual, text) = run_doctor(
            &self.sandbox,
            self.influxdb.client().url(),
            &self.node,
            arguments,
        );
        assert_eq!(actual, Some(status), "{text}");
        assert_eq!(text.contains("You can switch"), status == 0, "{text}");
        for part in parts {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}

fn panel(query: &str) -> Value {
    json!({ "title": "Load", "targets": [{ "rawQuery": true, "query": query }] })
}

fn dashboard(title: &str, query: &str) -> Value {
    json!({ "title": title, "panels": [panel(query)] })
}

fn access_log(database: &str, queries: &[&str]) -> String {
    let line = |query: &&str| {
        format!(
            "\"GET /query?db={database}&q={} HTTP/1.1\" 200\n",
            url_encode(query)
        )
    };
    queries.iter().map(line).collect()
}

#[test]
fn servers_without_points_are_inconclusive() {
    let pair = ServerPair::empty(&[]);
    pair.assert_doctor(&[], 3, &["no points were compared"]);
    pair.assert_doctor(
        &["--only", "grafanna"],
        1,
        &["--only grafanna matches no client"],
    );
    for server in pair.servers() {
        server.run("CREATE DATABASE d");
        server.write("d", "untagged v=1 1");
    }
    pair.assert_doctor(&["--database", "d"], 0, &[]);
}

#[test]
fn flux_panels_and_variables_that_need_a_missing_function_are_named() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let read = "from(bucket: \"d\") |> range(start: v.timeRangeStart)";
    let panel = |title, step| json!({ "title": title, "targets": [{ "query": format!("{read} |> {step}") }] });
    let variable = json!({ "name": "rooms", "type": "query", "query": "// All\nimport \"sql\"\nsql.from(query: \"\")" });
    let panels = [panel("Load", "mean()"), panel("Forecast", "forecast(n: 3)")];
    let model = json!({ "title": "Home", "panels": panels, "templating": { "list": [variable] } });
    fs::write(sandbox.path().join("home.json"), model.to_string()).expect("a file");
    let arguments = [
        "doctor",
        "--to",
        node.url(),
        "--only",
        "curl",
        "--dashboards",
        "home.json",
    ];
    let output = sandbox.command(&arguments).output().expect("doctor");
    let report = String::from_utf8_lossy(&output.stdout);
    for expected in [
        "lacks forecast\n  dashboards: Home / Forecast\n",
        "sql.from\n  dashboards: Home / variable rooms\n",
        "all the functions that it uses\n  dashboards: Home / Load\n",
    ] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
    assert_eq!(output.status.code(), Some(3));
}

#[test]
fn rejected_skipped_and_empty_queries_are_reported() {
    let pair = ServerPair::populated(&[]);
    let valid_query = "SELECT max(idle) FROM cpu WHERE $timeFilter";
    let arguments = [
        "--only",
        "k6,curl",
        "--dashboards",
        "boards",
        "--json",
        "report.json",
    ];
    pair.write_file("boards/README", "");
    pair.assert_doctor(&arguments, 3, &["no query of a dashboard was compared"]);
    pair.write_file("boards/good.json", dashboard("Good", valid_query));
    pair.assert_doctor(&arguments, 0, &["0 refused, 0 skipped."]);
    pair.write_file(
        "boards/a/empty.json",
        dashboard("Empty", "SELECT v FROM gone"),
    );
    pair.assert_doctor(
        &arguments,
        3,
        &["no panel of the dashboard a/Empty returned data"],
    );
    pair.write_file(
        "boards/a/b/broken.json",
        dashboard("Broken", "SELECT nonsense(idle) FROM cpu"),
    );
    pair.write_file(
        "boards/user.json",
        dashboard("User", "SELECT \"${__user.login}\" FROM cpu"),
    );
    pair.write_file("boards/cut.json", "{");
    let expected_parts = [
        "a/b/Broken / Load",
        "User / Load",
        "cut.json",
        "1 refused, 2 skipped.",
    ];
    pair.assert_doctor(&arguments, 3, &expected_parts);
    let report = fs::read(pair.sandbox.path().join("report.json")).expect("a report");
    let report: Value = serde_json::from_slice(&report).expect("JSON");
    let stages = report["stages"].as_array().expect("stages");
    let counts = &stages
        .iter()
        .find(|stage| stage[0] == "dashboards")
        .expect("a stage")[1];
    let counts =
        ["compared", "same", "empty", "refused", "skipped"].map(|name| counts[name].as_u64());
    assert_eq!(counts, [3, 3, 1, 1, 2].map(Some));

    let arguments = ["--only", "curl", "--access-log", "log"];
    pair.write_file("log", access_log("dropped", &["SELECT idle FROM cpu"]));
    pair.assert_doctor(
        &arguments,
        3,
        &[
            "database not found",
            "no query of the access log was compared",
        ],
    );
    let log = access_log(
        "telegraf",
        &["SELECT count(idle) FROM cpu", "DROP DATABASE home"],
    );
    pair.write_file("log", &log);
    pair.assert_doctor(
        &arguments,
        0,
        &["change data or the schema are not replayed (1)"],
    );
    pair.write_file("log", log + "\"POST /query?db=telegraf HTTP/1.1\" 200\n");
    pair.assert_doctor(
        &arguments,
        3,
        &["in the body of the request", "first in line 3"],
    );
}

#[test]
fn internal_and_unselected_databases_are_ignored() {
    let settings = [
        ("INFLUXDB_MONITOR_STORE_ENABLED", "true"),
        ("INFLUXDB_MONITOR_STORE_INTERVAL", "1s"),
    ];
    let pair = ServerPair::populated(&settings);
    wait::until("InfluxDB creates _internal", || {
        (pair.influxdb.client().rows("", "SHOW DATABASES").len() == 3).then_some(())
    });
    pair.assert_doctor(&[], 0, &[]);
    pair.node.client().run("DROP DATABASE home");
    pair.assert_doctor(&["--only", "curl", "--db", "telegraf"], 0, &[]);
    pair.assert_doctor(&["--only", "curl"], 5, &["home"]);
}

#[test]
fn doctor_accepts_tsi1_differences_caused_by_a_rollup_with_fewer_tags() {
    let pair = ServerPair::populated(&[("INFLUXDB_DATA_INDEX_VERSION", "tsi1")]);
    for server in pair.servers() {
        server.run("CREATE RETENTION POLICY year ON telegraf DURATION 52w REPLICATION 1");
        server.run("SELECT max(idle) AS idle INTO telegraf.year.cpu FROM telegraf..cpu WHERE time > now() - 1d GROUP BY time(10m)");
    }
    pair.write_file("log", access_log("telegraf", &["SELECT * FROM year.cpu"]));
    let rules = ["#tags-of-other-policies", "#series-of-other-policies"];
    pair.assert_doctor(&["--access-log", "log"], 0, &rules);
    // These rules for known differences must not hide an extra series in the default policy.
    pair.node
        .client()
        .write("telegraf", "cpu,host=stray idle=1");
    pair.assert_doctor(&["--only", "vmctl"], 5, &["host=stray"]);
}

#[test]
fn doctor_says_which_server_denied_access_and_which_option_to_use() {
    let mut pair = ServerPair::empty(&[("INFLUXDB_HTTP_AUTH_ENABLED", "true")]);
    for server in pair.servers() {
        server.run("CREATE USER root WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    }
    pair.node
        .client()
        .run("CREATE USER guest WITH PASSWORD 'secret'");
    pair.node.stop();
    pair.sandbox.set("auth", "enabled", "true");
    pair.node = pair.sandbox.start();
    pair.write_file("password", "secret\n");
    let influxdb_error = format!("InfluxDB at {}/ rejected", pair.influxdb.client().url());
    pair.assert_doctor(&[], 1, &[&influxdb_error, "--from-user", "INFLUX_PASSWORD"]);
    let mut arguments = vec!["--from-user", "root", "--from-password-file", "password"];
    let node_error = format!("the node at {}/ rejected", pair.node.url());
    pair.assert_doctor(
        &arguments,
        1,
        &[&node_error, "with --user", "HYPERBYTEDB_PASSWORD"],
    );
    arguments.extend(["--user", "guest", "--password-file", "password"]);
    pair.assert_doctor(
        &arguments,
        3,
        &["the new server denied access; specify an admin user with --user"],
    );
}

/// Mocks Grafana's API, because Grafana itself is not available as a package. Requests must carry the token `t`.
fn serve_grafana(routes: Vec<(&'static str, u16, Value)>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut lines = BufReader::new(&stream).lines().map_while(Result::ok);
            while let Some(request) = lines.next() {
                let headers: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
                let has_token = headers.iter().any(|line| line.ends_with("Bearer t"));
                let (status, body) = match routes.iter().find(|(path, ..)| request.contains(path)) {
                    _ if !has_token => (401, json!({ "message": "Unauthorized" }).to_string()),
                    Some((_, status, body)) => (*status, body.to_string()),
                    None => (404, String::new()),
                };
                let response = format!(
                    "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
                (&stream)
                    .write_all(response.as_bytes())
                    .expect("a response");
            }
        }
    });
    url
}

#[test]
fn grafana_folders_library_panels_and_schema_v2_are_replayed() {
    let pair = ServerPair::populated(&[]);
    let query = "SELECT max(idle) FROM cpu WHERE time > '${__from:date}' tz('$__timezone')";
    let target = json!({ "spec": { "query": { "kind": "DataQuery", "group": "influxdb", "spec": { "query": query } } } });
    let elements = json!({ "p": { "spec": { "title": "Peak", "data": { "spec": { "queries": [target] } } } } });
    let shared = json!({ "title": "Hosts", "panels": [{ "libraryPanel": { "uid": "l", "name": "Shared" } }] });
    let moved_message = "dashboard api version not supported, use /apis/dashboard.grafana.app/v2/namespaces/1/dashboards/b instead";
    let url = serve_grafana(vec![
        (
            "&page=1 ",
            200,
            json!([{ "uid": "a", "folderTitle": "Ops" }]),
        ),
        (
            "&page=2 ",
            200,
            json!([{ "uid": "b" }, { "uid": "c", "title": "Deleted" }]),
        ),
        ("/api/search", 200, json!([])),
        ("/api/dashboards/uid/a", 200, json!({ "dashboard": shared })),
        (
            "/api/library-elements/l",
            200,
            json!({ "result": { "uid": "l", "model": panel(query) } }),
        ),
        (
            "/api/dashboards/uid/b",
            406,
            json!({ "message": moved_message }),
        ),
        (
            "/namespaces/1/dashboards/b",
            200,
            json!({ "spec": { "title": "New", "elements": elements } }),
        ),
    ]);
    let mut arguments = vec!["--only", "curl", "--grafana", &url];
    pair.assert_doctor(&arguments, 1, &[&url, "--grafana-token-file"]);
    pair.write_file("token", "t\n");
    arguments.extend(["--grafana-token-file", "token"]);
    pair.assert_doctor(
        &arguments,
        3,
        &["dashboards: Deleted", "0 refused, 1 skipped."],
    );
    let peak = format!("cpu,host=h1 idle=9999 {}000000000", pair.now - 205);
    pair.node.client().write("telegraf", &peak);
    pair.assert_doctor(
        &arguments,
        5,
        &["Ops/Hosts / Shared (1 h)", "New / Peak (1 h)"],
    );
}
