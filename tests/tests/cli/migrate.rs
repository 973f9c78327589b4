//! Migrates everything from a real InfluxDB: from its files, from backups, and while it runs.

mod absent_databases;
mod attempts;
mod finish;
mod lagging_node;
mod memory;
mod recreated_databases;
mod roll_ups;
mod saved_points;
mod second_server;
pub(crate) mod v2;

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use process_tests::{Client, InfluxDb, Node, Sandbox, wait};
use serde_json::Value;

const DAY_NS: i64 = 86_400_000_000_000;
/// A start time in the past, so that it is earlier than the clock of any test machine.
const START_NS: i64 = 1_499_990_400_000_000_000;

/// Fills an InfluxDB with all field types, names that need every kind of escape, overwritten and deleted points, and
/// a field whose type changes between shards.
fn populate(influxdb: &Client) {
    influxdb.run("CREATE DATABASE home WITH DURATION INF SHARD DURATION 1d NAME \"for ever\"");
    influxdb.run("CREATE RETENTION POLICY years ON home DURATION 5200w REPLICATION 1");
    influxdb.run("CREATE DATABASE \"it's; \\\"odd\\\"\"");
    influxdb.run("CREATE USER reader WITH PASSWORD 'see me'; GRANT READ ON home TO reader");
    influxdb.run("CREATE USER boss WITH PASSWORD 'it\\'s me' WITH ALL PRIVILEGES");
    influxdb.run(
        "CREATE CONTINUOUS QUERY hourly ON home BEGIN SELECT mean(f) INTO home.years.mean_m FROM m GROUP BY time(1h), * END",
    );
    for day in 0..5 {
        let lines: String = (0..4000)
            .map(|n| {
                let time = START_NS + day * DAY_NS + n * 21_000_000_000;
                let changing = if day < 2 { "1i" } else { "1.5" };
                format!(
                    "m,host=h{},unit=°C f={}.25,i={}i,b={},s=\"text \\\"{n}\\\"\" {time}\n\
                     odd\\ na\\,me,a\\ b=c\\,d\\=e v\\ w={n},changing={changing} {time}\n",
                    n % 7,
                    n % 100,
                    n - 2000,
                    n % 3 == 0,
                )
            })
            .collect();
        influxdb.write("home", &lines);
    }
    influxdb.write("home", "before f=1 -5000000000000000000\nbefore f=2 -1\n");
    let overwrites: String = (0..500)
        .map(|n| {
            format!(
                "m,host=h0,unit=°C f=-1 {}\n",
                START_NS + n * 7 * 21_000_000_000
            )
        })
        .collect();
    influxdb.write("home", &overwrites);
    let _deleted = influxdb.query(
        "home",
        &format!(
            "DELETE FROM m WHERE host = 'h3' AND time < {}",
            START_NS + DAY_NS
        ),
    );
    let _dropped = influxdb.query("home", "DROP SERIES FROM m WHERE host = 'h4'");
    let reply = influxdb.send(
        "POST",
        "/write?db=home&rp=years",
        &[],
        "yearly v=1 1500000000000000000",
    );
    assert_eq!(reply.expect("a write").status, 204);
    influxdb.write("it's; \"odd\"", "m v=1 1\n");
}

/// Statements that read the points.
const POINT_QUERIES: [&str; 8] = [
    "SELECT * FROM home.\"for ever\".m GROUP BY *",
    "SELECT * FROM home.\"for ever\".\"odd na,me\" GROUP BY *",
    "SELECT changing::integer FROM home.\"for ever\".\"odd na,me\"",
    "SELECT * FROM home.\"for ever\".before",
    "SELECT * FROM home.years.yearly",
    "SELECT * FROM \"it's; \\\"odd\\\"\"..m",
    "SHOW SERIES ON home",
    "SHOW FIELD KEYS ON home",
];
/// Statements that list users and grants.
const USER_QUERIES: [&str; 2] = ["SHOW GRANTS FOR reader", "SHOW USERS"];

fn query_all(server: &Client, statements: &[&str]) -> Vec<Value> {
    let statements = statements.iter();
    statements.map(|text| server.query("", text)).collect()
}

/// Fails with the first rows that differ.
fn assert_equal(statements: &[&str], expected: &[Value], actual: &[Value]) {
    let rows = |response: &Value| -> Vec<String> {
        let series = response["results"][0]["series"].as_array();
        let series = series.into_iter().flatten();
        let rows = series.flat_map(|series| {
            let rows = series["values"].as_array().into_iter().flatten();
            rows.map(|row| format!("{} {} {row}", series["name"], series["tags"]))
        });
        rows.collect()
    };
    for ((statement, expected), actual) in statements.iter().zip(expected).zip(actual) {
        let (expected, actual) = (rows(expected), rows(actual));
        let mismatch = expected
            .iter()
            .zip(&actual)
            .find(|(expected, actual)| expected != actual);
        assert_eq!(mismatch, None, "{statement}");
        assert_eq!(expected.len(), actual.len(), "{statement}");
    }
}

struct CommandOutput {
    status: Option<i32>,
    text: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            status: output.status.code(),
            text: text(&output.stdout) + &text(&output.stderr),
        }
    }
}

impl CommandOutput {
    #[track_caller]
    fn assert(&self, status: i32, text: &str) {
        assert_eq!(self.status, Some(status), "{}", self.text);
        assert!(self.text.contains(text), "{}", self.text);
    }
}

/// The node that a migration writes to.
struct TargetNode {
    sandbox: Sandbox,
    node: Node,
}

impl TargetNode {
    fn start() -> Self {
        Self::start_in(Sandbox::new())
    }

    fn start_in(sandbox: Sandbox) -> Self {
        let sandbox = sandbox.with("continuous_queries", "run_interval", "\"200ms\"");
        let node = sandbox.start();
        Self { sandbox, node }
    }

    /// An empty `from` leaves out `--from`.
    fn command(&self, subcommand: &str, from: &str) -> Command {
        let state = self.sandbox.path().join("state");
        let state = state.to_str().expect("a path");
        let mut arguments = vec!["migrate", subcommand, "--to", self.node.url()];
        if !from.is_empty() {
            arguments.extend(["--from", from]);
        }
        if subcommand != "plan" {
            arguments.extend(["--state", state]);
        }
        self.sandbox.command(&arguments)
    }

    fn migrate(&self, subcommand: &str, from: &str) -> CommandOutput {
        self.migrate_with(subcommand, from, &[])
    }

    fn migrate_with(&self, subcommand: &str, from: &str, options: &[&str]) -> CommandOutput {
        let output = self.command(subcommand, from).args(options).output();
        output.expect("it runs").into()
    }

    /// Writes to the database `d` as InfluxDB's subscription does, and returns the status.
    fn forward(&self, lines: &str) -> u16 {
        // Basic authentication as `hyperbytedb_migration:x`.
        let login = [("authorization", "Basic aHlwZXJieXRlZGJfbWlncmF0aW9uOng=")];
        let reply = self
            .node
            .client()
            .send("POST", "/write?db=d", &login, lines);
        reply.unwrap().status
    }
}

fn path_str(directory: &Path) -> &str {
    directory.to_str().expect("a path")
}

#[test]
fn data_can_be_migrated_from_files_backups_or_a_running_server() {
    let influxdb = InfluxDb::start();
    populate(influxdb.client());
    let points = query_all(influxdb.client(), &POINT_QUERIES);
    let users = query_all(influxdb.client(), &USER_QUERIES);
    let backups = tempfile::tempdir().unwrap();
    let [portable, legacy] = ["portable", "legacy"].map(|name| backups.path().join(name));
    influxdb.back_up(&portable, None);
    influxdb.back_up(&legacy, Some("home"));

    let live_target = TargetNode::start();
    let output = live_target.migrate("run", influxdb.client().url());
    assert_eq!(output.status, Some(3), "{}", output.text);
    assert!(
        output.text.contains("\"boss\" is missing"),
        "{}",
        output.text
    );
    assert_equal(
        &POINT_QUERIES,
        &points,
        &query_all(live_target.node.client(), &POINT_QUERIES),
    );

    let files = influxdb.stop();
    for source in [files.path(), &portable, &legacy] {
        let target = TargetNode::start();
        let output = target.migrate("plan", path_str(source));
        assert_eq!(output.status, Some(0), "{}", output.text);
        assert!(output.text.contains("5200w"), "{}", output.text);
        let output = target.migrate("run", path_str(source));
        let status = if source == legacy { 3 } else { 0 };
        assert_eq!(output.status, Some(status), "{}", output.text);
        assert!(output.text.contains("equal"), "{source:?}: {}", output.text);
        // A legacy backup contains only one database.
        let count = if source == legacy {
            5
        } else {
            POINT_QUERIES.len()
        };
        let actual = query_all(target.node.client(), &POINT_QUERIES[..count]);
        assert_equal(&POINT_QUERIES, &points, &actual);
        assert_equal(
            &USER_QUERIES,
            &users,
            &query_all(target.node.client(), &USER_QUERIES),
        );
    }
    // The points migrated from the running server must also match InfluxDB's files.
    let output = live_target.migrate("verify", path_str(files.path()));
    assert_eq!(output.status, Some(0), "{}", output.text);
}

#[test]
fn passwords_are_migrated_and_continuous_queries_are_created_only_by_finish() {
    let influxdb = InfluxDb::start();
    populate(influxdb.client());
    let files = influxdb.stop();
    let target = TargetNode::start();
    let output = target.migrate("run", path_str(files.path()));
    assert_eq!(output.status, Some(0), "{}", output.text);
    let continuous_query_count = || {
        target
            .node
            .client()
            .rows("", "SHOW CONTINUOUS QUERIES")
            .len()
    };
    assert_eq!(continuous_query_count(), 0);
    let output = target.migrate("finish", "");
    assert_eq!(output.status, Some(0), "{}", output.text);
    assert_eq!(continuous_query_count(), 1);

    target.node.stop();
    let mut sandbox = target.sandbox;
    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    let login = |user: &str, password: &str| {
        let credentials = [("u", user), ("p", password)];
        let parameters: String = credentials
            .iter()
            .map(|(name, value)| format!("&{name}={}", process_tests::client::url_encode(value)))
            .collect();
        let url_path = format!("/query?db=home&q=SHOW+MEASUREMENTS{parameters}");
        node.client().get(&url_path).status
    };
    // The first login replaces the migrated hash, so the second one checks the new hash.
    for _ in 0..2 {
        assert_eq!(login("reader", "see me"), 200);
        assert_eq!(login("boss", "it's me"), 200);
        assert_eq!(login("reader", "see you"), 401);
    }
}

#[test]
fn series_with_a_missing_point_is_reported_by_verify() {
    let influxdb = InfluxDb::start();
    populate(influxdb.client());
    // Stop InfluxDB and migrate from its files.
    let files = influxdb.stop();
    let target = TargetNode::start();
    let output = target.migrate("run", path_str(files.path()));
    assert_eq!(output.status, Some(0), "{}", output.text);
    let delete = format!(
        "DELETE FROM m WHERE host = 'h5' AND time = {}",
        START_NS + 5 * 21_000_000_000
    );
    let _deleted = target.node.client().query("home", &delete);
    let output = target.migrate("verify", path_str(files.path()));
    assert_eq!(output.status, Some(5), "{}", output.text);
    assert!(output.text.contains("host=h5"), "{}", output.text);
    assert!(!output.text.contains("host=h6"), "{}", output.text);
}

#[test]
fn interrupted_migration_can_be_resumed() {
    let influxdb = InfluxDb::start();
    populate(influxdb.client());
    let points = query_all(influxdb.client(), &POINT_QUERIES);
    let files = influxdb.stop();
    let target = TargetNode::start();
    for delay_ms in [20, 60, 100, 140] {
        let mut child = target
            .command("run", path_str(files.path()))
            .spawn()
            .expect("it runs");
        let _status = wait::within(Duration::from_millis(delay_ms), || child.try_wait().ok()?);
        // It may have exited already.
        let _ignored = child.kill();
        child.wait().expect("it ends");
    }
    let output = target.migrate("run", path_str(files.path()));
    assert_eq!(output.status, Some(0), "{}", output.text);
    assert_equal(
        &POINT_QUERIES,
        &points,
        &query_all(target.node.client(), &POINT_QUERIES),
    );
    let output = target.migrate("run", path_str(files.path()));
    output.assert(0, "9 shards unchanged: compared, but not copied again");
}

#[test]
fn run_that_would_undo_newer_data_is_rejected() {
    let (influxdb, other) = (InfluxDb::start(), InfluxDb::start());
    for server in [&influxdb, &other] {
        server.client().run("CREATE DATABASE d");
        server.client().write("d", "m v=1 1\nm v=2 2");
    }
    let (files, other) = (influxdb.stop(), other.stop());
    let target = TargetNode::start();
    let client = target.node.client();
    // A delete from before the migration does not hide migrated points.
    client.run("CREATE DATABASE d");
    client.write("d", "m v=0 1");
    let _dropped = client.query("d", "DROP MEASUREMENT m");
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    target
        .migrate("run", path_str(other.path()))
        .assert(1, "another InfluxDB");
    let rename = client
        .get("/query?db=d&q=ALTER+MEASUREMENT+m+RENAME+TO+n")
        .text();
    assert!(rename.contains("being migrated"), "{rename}");

    // The source has the first of these points, and may be a copy that was made before the second was written.
    assert_eq!(target.forward("m v=2 2\nm v=3 3"), 204);
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "forwarded by InfluxDB");
    target
        .migrate("finish", "")
        .assert(1, "forwarded 1 value that the source lacks");
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 3);
    target
        .migrate_with("run", path_str(files.path()), &["--force"])
        .assert(0, "equal");
    target.migrate("finish", "").assert(0, "migration finished");
    assert_eq!(target.forward("m v=3 3"), 409);

    let _deleted = client.query("d", "DELETE FROM m WHERE time = 1");
    target
        .migrate("run", path_str(files.path()))
        .assert(1, "is finished");
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
}

#[test]
fn finish_completes_a_partial_run_and_removes_fields_dropped_in_influxdb() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().write("d", "k v=1i,w=1 1\nz v=1 1");
    // In this database, nothing changes but the type of a value.
    influxdb.client().run("CREATE DATABASE e");
    influxdb.client().write("e", "k v=1i 1\nz v=1 1");
    let mut target = TargetNode::start();
    assert_eq!(
        target.migrate("run", influxdb.client().url()).status,
        Some(0)
    );
    for database in ["d", "e"] {
        let _dropped = influxdb.client().query(database, "DROP MEASUREMENT k");
        influxdb.client().write(database, "k v=\"s\" 1");
    }
    let statements = [
        "SHOW FIELD KEYS ON d",
        "SELECT * FROM d..k",
        "SHOW FIELD KEYS ON e",
        "SELECT * FROM e..k",
    ];
    let expected = query_all(influxdb.client(), &statements);
    let files = influxdb.stop();

    let mut partial = target.command("run", path_str(files.path()));
    let partial = partial.args(["--start", "1970-01-02T00:00:00Z"]).output();
    assert!(partial.unwrap().status.success());
    target.migrate("finish", "").assert(0, "migration finished");
    assert_eq!(query_all(target.node.client(), &statements), expected);
    target.node.stop();
    target.node = target.sandbox.start();
    assert_eq!(query_all(target.node.client(), &statements), expected);
    target.node.client().write("d", "k v=\"t\" 2");
}
