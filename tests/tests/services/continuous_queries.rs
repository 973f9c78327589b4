//! Tests continuous queries in real time. The results are compared with a real InfluxDB. The tests also cover kill -9
//! and queries that fail.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use process_tests::clock::{FakeClock, second_ahead};
use process_tests::compare::{json_equal, nearly_equal};
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Cluster, InfluxDb, Sandbox, setting, wait};
use serde_json::Value;

/// `CREATE CONTINUOUS QUERY` statements, starting after the query's name and database. The test multiplies each
/// duration in seconds by its time unit.
///
/// The statements cover basic queries, `EVERY` (shorter than, equal to and longer than the interval), `FOR`, and both
/// together. They also cover offsets, time zones, `:MEASUREMENT`, other policies and databases, subqueries, and a query
/// that reads the output of another.
const DEFINITIONS: &[&str] = &[
    "BEGIN SELECT mean(v) INTO basic FROM cpu GROUP BY time(2s) END",
    "BEGIN SELECT count(v) INTO by_host FROM cpu GROUP BY time(1s), host END",
    "RESAMPLE EVERY 1s BEGIN SELECT sum(v) INTO every_less FROM cpu GROUP BY time(4s) END",
    "RESAMPLE EVERY 2s BEGIN SELECT sum(v) INTO every_same FROM cpu GROUP BY time(2s), * END",
    "RESAMPLE EVERY 4s BEGIN SELECT max(v) INTO every_more FROM cpu GROUP BY time(2s) END",
    "RESAMPLE FOR 6s BEGIN SELECT min(v) INTO for_only FROM cpu GROUP BY time(2s) END",
    "RESAMPLE EVERY 1s FOR 4s BEGIN SELECT sum(v) INTO both_less FROM cpu GROUP BY time(2s) END",
    "RESAMPLE EVERY 4s FOR 5s BEGIN SELECT sum(v) INTO both_more FROM cpu GROUP BY time(2s) END",
    "BEGIN SELECT sum(v) INTO offset_up FROM cpu GROUP BY time(4s, 1s) END",
    "BEGIN SELECT sum(v) INTO offset_down FROM cpu GROUP BY time(3s, -1s) END",
    "BEGIN SELECT sum(v) INTO new_york FROM cpu GROUP BY time(2s) tz('America/New_York') END",
    "BEGIN SELECT sum(v) INTO kolkata FROM cpu GROUP BY time(5s, 2s) tz('Asia/Kolkata') END",
    "BEGIN SELECT mean(*) INTO two.:MEASUREMENT FROM /^(cpu|mem)$/ GROUP BY time(2s), * END",
    "BEGIN SELECT last(v) INTO two.last FROM cpu GROUP BY time(3s) END",
    "BEGIN SELECT first(v) INTO other..first FROM cpu GROUP BY time(3s) END",
    "BEGIN SELECT sum(v) AS v INTO chain1 FROM cpu GROUP BY time(1s), host END",
    "BEGIN SELECT sum(v) AS v INTO chain2 FROM chain1 GROUP BY time(3s), host END",
    "BEGIN SELECT count(v) INTO filled FROM cpu GROUP BY time(2s), host fill(0) END",
    "BEGIN SELECT max(v), min(v), percentile(v, 90) INTO many FROM cpu WHERE host = 'a' AND time > now() - 1h GROUP BY time(5s) END",
    "BEGIN SELECT max(m) INTO subquery FROM (SELECT mean(v) AS m FROM cpu GROUP BY time(1s), host) GROUP BY time(2s) END",
];

fn now() -> Duration {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time after 1970")
}

/// The interval of queries under a fake clock. It is so long that only the test makes a run due.
const LONG_INTERVAL: Duration = Duration::from_secs(600);

/// The start of a [`LONG_INTERVAL`] that the real clock does not reach during a test.
fn interval_ahead() -> Duration {
    let length = LONG_INTERVAL.as_secs();
    Duration::from_secs((now().as_secs() / length + 2) * length)
}

/// Multiplies each duration in seconds (such as `4s`) in a definition by `unit`.
fn scale_durations(definition: &str, unit: u64) -> String {
    let mut out = String::new();
    let mut digits = String::new();
    for next in definition.chars() {
        if next.is_ascii_digit() {
            digits.push(next);
            continue;
        }
        match (next, digits.parse::<u64>()) {
            ('s', Ok(count)) => out.push_str(&(count * unit).to_string()),
            _ => out.push_str(&digits),
        }
        digits.clear();
        out.push(next);
    }
    out + &digits
}

fn create_queries(client: &Client, unit: u64) {
    client.run("CREATE DATABASE db; CREATE DATABASE other");
    client.run("CREATE RETENTION POLICY two ON db DURATION 2d REPLICATION 1");
    for (number, definition) in DEFINITIONS.iter().enumerate() {
        let definition = scale_durations(definition, unit);
        let statement = format!("CREATE CONTINUOUS QUERY q{number} ON db {definition}");
        let _created = client.query("db", &statement);
    }
}

/// Four points per second for each of three hosts.
fn points(from: Duration, seconds: u64) -> String {
    let mut lines = Vec::new();
    for quarter in 0..seconds * 4 {
        let time = (from + Duration::from_millis(quarter * 250)).as_nanos();
        for (host, factor) in [("a", 3), ("b", 5), ("c", 7)] {
            let value = (quarter * factor) % 41;
            lines.push(format!("cpu,host={host} v={value} {time}"));
            lines.push(format!("mem,host={host} free={value}i {time}"));
        }
    }
    lines.join("\n")
}

/// All computed points, by series.
fn target_series(client: &Client) -> Value {
    let statement =
        "SELECT * FROM db.autogen./^[^cm]|^chain/, db.two./.*/, other.autogen./.*/ GROUP BY *";
    let mut response = client.query("db", statement);
    let mut series = response["results"][0]["series"].take();
    if let Some(series) = series.as_array_mut() {
        series.sort_by_key(|entry| {
            format!("{} {} {}", entry["name"], entry["tags"], entry["columns"])
        });
    }
    series
}

/// Points are written in advance, so that both servers find all of them when an interval ends. `CQ_SECONDS=120` extends
/// the test and doubles the intervals.
#[test]
fn results_agree_with_influxdb_even_if_the_node_is_killed() {
    let seconds = setting::env_number("CQ_SECONDS", 8);
    let unit = if seconds < 60 { 1 } else { 2 };
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"1s\"");
    let node = sandbox.start();
    create_queries(influxdb.client(), unit);
    create_queries(node.client(), unit);
    // Neither server may have begun an interval that contains points.
    let from = second_ahead();
    let until = from + Duration::from_secs(seconds);
    let points = points(from, seconds);
    influxdb.client().write("db", &points);
    node.client().write("db", &points);
    let wait_until_time = |time: Duration| {
        let timeout = time.saturating_sub(now()) + wait::DEADLINE;
        wait::until_within("the time passes", timeout, || (now() >= time).then_some(()));
    };
    wait_until_time(from + Duration::from_secs(seconds / 3));
    node.kill();
    // Stay down for at least three intervals.
    wait_until_time(from + Duration::from_secs(seconds / 3 + 4 * unit));
    let node = sandbox.start();
    // The query with the longest range keeps recomputing the last points for nine more units.
    wait_until_time(until + Duration::from_secs(9 * unit));
    let mut results = (Value::Null, Value::Null);
    let matched = wait::within(wait::DEADLINE, || {
        results = (
            target_series(influxdb.client()),
            target_series(node.client()),
        );
        json_equal(&results.0, &results.1, nearly_equal).then_some(())
    });
    let (expected, actual) = results;
    let count = |series: &Value| series.as_array().map_or(0, Vec::len);
    assert!(count(&expected) >= DEFINITIONS.len(), "{expected:#}");
    assert!(matched.is_some(), "{}", differences(&expected, &actual));
    let count_rows = node.client().rows("db", "SELECT sum(count) FROM by_host");
    assert_eq!(
        count_rows[0][1],
        seconds * 4 * 3,
        "every point is in one interval"
    );
}

fn differences(expected: &Value, actual: &Value) -> String {
    let list = |series: &Value| series.as_array().cloned().unwrap_or_default();
    let (expected, actual) = (list(expected), list(actual));
    let series_key = |entry: &Value| format!("{} {}", entry["name"], entry["tags"]);
    let mut out = Vec::new();
    for entry in &expected {
        match actual
            .iter()
            .find(|other| series_key(other) == series_key(entry))
        {
            Some(other) if json_equal(entry, other, nearly_equal) => {}
            other => out.push(format!("InfluxDB {entry}\nwe       {other:?}")),
        }
    }
    let is_unexpected = |entry: &&Value| {
        !expected
            .iter()
            .any(|other| series_key(other) == series_key(entry))
    };
    out.extend(
        actual
            .iter()
            .filter(is_unexpected)
            .map(|entry| format!("only we  {entry}")),
    );
    out.join("\n")
}

/// The state of a query as listed by the node.
fn query_status(client: &Client, name: &str) -> Value {
    let response = client.get("/api/v1/continuous_queries").json();
    let queries = response["continuous_queries"].as_array().cloned();
    let entry = queries
        .into_iter()
        .flatten()
        .find(|query| query["name"] == name);
    entry.unwrap_or_else(|| panic!("{name} is not in {response}"))
}

#[test]
fn last_run_of_new_query_is_before_its_creation() {
    let sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.run(
        "CREATE CONTINUOUS QUERY q ON db BEGIN SELECT count(v) INTO o FROM m GROUP BY time(1y) END",
    );
    let status = wait::until("it is scheduled", || {
        Some(query_status(client, "q")).filter(|status| status["last_run"].is_string())
    });
    let times = ["last_run", "created", "next_run"].map(|member| status[member].as_str());
    assert!(times[0] < times[1] && times[1] < times[2], "{status}");
}

#[test]
fn failing_query_reports_error_and_catches_up() {
    let mut sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE RETENTION POLICY sums ON db DURATION 2d REPLICATION 1");
    for (name, target) in [("good", "autogen.good"), ("bad", "sums.bad")] {
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON db BEGIN SELECT count(v) INTO db.{target} FROM db.autogen.m GROUP BY time(10m) END"
        ));
    }
    client.run("DROP RETENTION POLICY sums ON db");
    let from = interval_ahead();
    let lines = (0..3000).map(|index| {
        let time = from + LONG_INTERVAL * index / 1000;
        format!("m v=1 {}", time.as_nanos())
    });
    client.write("db", &lines.collect::<Vec<_>>().join("\n"));

    clock.pass(from + LONG_INTERVAL);
    let failed = wait::until("it fails", || {
        let status = query_status(client, "bad");
        (status["failures"].as_u64() > Some(0)).then_some(status)
    });
    assert_eq!(failed["state"], "failing");
    let error = failed["last_error"].as_str().unwrap_or_default();
    assert!(error.contains("retention policy not found"), "{failed}");
    let total_count = |client: &Client, target: &str| {
        let rows = client.rows("db", &format!("SELECT sum(count) FROM db.{target}"));
        rows.first().and_then(|row| row[1].as_u64())
    };

    clock.pass(from + LONG_INTERVAL * 3);
    wait::until("the other query keeps running", || {
        (total_count(client, "autogen.good") == Some(3000)).then_some(())
    });
    client.run("CREATE RETENTION POLICY sums ON db DURATION 2d REPLICATION 1");
    // The next attempt would be due in ten seconds, but a restart does not wait for it.
    node.kill();
    let node = sandbox.start();
    wait::until("nothing is missing", || {
        (total_count(node.client(), "sums.bad") == Some(3000)).then_some(())
    });
    wait::eventually(|| {
        let status = query_status(node.client(), "bad");
        assert_eq!(status["failures"], 0, "{status}");
        assert_eq!(status["last_error"], Value::Null, "{status}");
    });
}

#[test]
fn rejected_points_do_not_block_others() {
    let mut sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE RETENTION POLICY sums ON db DURATION 2d REPLICATION 1");
    let start = interval_ahead();
    let time = start.as_secs() * 1_000_000_000;
    let text = format!("a sum=\"text\" {time}");
    let reply = client.send("POST", "/write?db=db&rp=sums", &[], text.as_str());
    assert_eq!(reply.expect("a reply").status, 204);
    client.write("db", &format!("a v=1 {time}\nb v=2 {time}"));
    client.run("CREATE CONTINUOUS QUERY q ON db BEGIN SELECT sum(v) INTO db.sums.:MEASUREMENT FROM db.autogen./^(a|b)$/ GROUP BY time(10m) END");

    clock.pass(start + LONG_INTERVAL);
    let status = wait::until("it runs", || {
        let status = query_status(client, "q");
        let error = status["last_error"].as_str().unwrap_or_default();
        error.contains("field type conflict").then_some(status)
    });
    assert_eq!(
        status["failures"], 0,
        "another try would not help: {status}"
    );
    let rows = client.rows("db", "SELECT sum FROM db.sums.b");
    assert_eq!(rows, [[time.into(), Value::from(2)]]);
}

#[test]
fn slow_query_does_not_delay_others() {
    let sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let from = now().as_secs() * 1_000_000_000;
    let rows = (0..200_000).map(|index| format!("m v={} {}", index % 7 + 1, from + index * 1000));
    client.write("db", &rows.collect::<Vec<_>>().join("\n"));
    let seconds = (0..60).map(|index| format!("n v=1 {}", from + index * 1_000_000_000));
    client.write("db", &seconds.collect::<Vec<_>>().join("\n"));
    // A query that computes for several seconds.
    let terms: Vec<String> = (1000..3000)
        .map(|index| format!("pow(v, 1.{index})"))
        .collect();
    let terms = terms.join(" + ");
    client.run(&format!(
        "CREATE CONTINUOUS QUERY slow ON db RESAMPLE EVERY 1s BEGIN SELECT sum(x) INTO db.autogen.slow FROM (SELECT {terms} AS x FROM db.autogen.m) GROUP BY time(1h) END"
    ));
    client.run("CREATE CONTINUOUS QUERY fast ON db BEGIN SELECT count(v) INTO db.autogen.fast FROM db.autogen.n GROUP BY time(1s) END");
    wait::until("the slow one runs", || {
        (query_status(client, "slow")["state"] == "running").then_some(())
    });
    let computed_count = || client.rows("db", "SELECT count FROM fast").len();
    let before = computed_count();
    wait::until("the other query keeps running", || {
        (computed_count() >= before + 2).then_some(())
    });
    let slow = query_status(client, "slow");
    assert_eq!(slow["state"], "running", "{slow}");
    assert_eq!(
        slow["points_written"],
        Value::Null,
        "it still runs for the first time"
    );
}

#[test]
fn all_nodes_report_failure_and_recovery() {
    let mut cluster = Cluster::new(3);
    cluster.set("continuous_queries", "run_interval", "\"100ms\"");
    let cluster = cluster.start_all();
    let create_policy = "CREATE RETENTION POLICY raw ON db DURATION 2d REPLICATION 1";
    cluster.create_database("db");
    cluster.client(0).run(create_policy);
    cluster.client(0).run("CREATE CONTINUOUS QUERY q ON db BEGIN SELECT count(v) INTO o FROM db.raw.m GROUP BY time(1s) END");
    let wait_for_state = |state: &str, error: Value| {
        for node in 0..3 {
            wait::until(&format!("node {node} shows {state}"), || {
                let list = cluster
                    .client(node)
                    .get("/api/v1/continuous_queries")
                    .json();
                let query = &list["continuous_queries"][0];
                (query["state"] == state && query["last_error"] == error).then_some(())
            });
        }
    };
    cluster.client(0).run("DROP RETENTION POLICY raw ON db");
    wait_for_state("failing", "retention policy not found: raw".into());
    cluster.client(0).run(create_policy);
    wait_for_state("waiting", Value::Null);
}

#[test]
fn run_computes_every_interval_when_the_field_type_differs_between_them() {
    const DAY: u64 = 86_400;
    let mut sandbox = Sandbox::new()
        .with("continuous_queries", "run_interval", "\"100ms\"")
        .with("continuous_queries", "catch_up_max", "\"100d\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.run("CREATE CONTINUOUS QUERY q ON db BEGIN SELECT last(v) AS v INTO o FROM m GROUP BY time(1d) END");
    let day = |number: u64| (now().as_secs() / DAY + number) * DAY * 1_000_000_000;
    let (first, second) = (day(2), day(12));
    client.write("db", &format!("m v=1.5 {first}\nm v=\"text\" {second}"));
    clock.set(20 * DAY as i64);
    wait::until("it runs", || {
        query_status(client, "q")["points_written"]
            .as_u64()
            .filter(|points| *points > 0)
    });
    for (time, value) in [(first, Value::from(1.5)), (second, "text".into())] {
        let rows = client.rows("db", &format!("SELECT v FROM o WHERE time = {time}"));
        assert_eq!(rows, [[time.into(), value]]);
    }
}

/// The reference gets the statements that punctual runs would execute, one after another.
#[test]
fn run_over_many_intervals_writes_what_one_run_for_each_would() {
    const MINUTE: u64 = 60_000_000_000;
    // The select list, what follows GROUP BY, and the intervals that a run covers.
    let queries = [
        ("cumulative_sum(non_negative_difference(last(v)))", "", 1),
        ("cumulative_sum(sum(v))", "", 3),
        ("count(v)", ", host", 1),
        ("count(v), max(w)", ", host", 1),
        ("mean(v)", ", host fill(previous)", 1),
        ("mean(v)", ", host fill(linear)", 2),
        ("max(v)", " LIMIT 1", 1),
        ("percentile(v, 20)", "", 1),
        ("integral(v)", "", 1),
    ];
    let mut sandbox = Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"");
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let first = now().as_secs() / 60 + 5;
    let mut rng = SeededRng::new(seed_or(1));
    let mut lines = Vec::new();
    for minute in first..first + 30 {
        for second in 0..rng.between(0, 4) {
            let (host, field) = (rng.below(2), ["v", "v", "v", "w"][rng.below(4)]);
            let time = minute * MINUTE + second * MINUTE / 6;
            lines.push(format!("m,host=h{host} {field}={} {time}", lines.len()));
        }
    }
    client.write("db", &lines.join("\n"));
    for (number, (fields, rest, covered)) in queries.iter().enumerate() {
        let select = |target, condition| {
            format!(
                "SELECT {fields} INTO {target}{number} FROM m {condition} GROUP BY time(1m){rest}"
            )
        };
        let late = select("late", String::new());
        let _created = client.query(
            "db",
            &format!(
                "CREATE CONTINUOUS QUERY q{number} ON db RESAMPLE FOR {covered}m BEGIN {late} END"
            ),
        );
        for end in first..first + 40 {
            let condition = format!("WHERE time >= {}m AND time < {end}m", end - covered);
            let _written = client.query("db", &select("punctual", condition));
        }
    }
    clock.set(3600);
    for (number, query) in queries.iter().enumerate() {
        let points = |name: &str| client.rows("db", &format!("SELECT * FROM {name}{number}"));
        let expected = points("punctual");
        assert!(!expected.is_empty(), "{query:?}");
        let is_equal = wait::within(wait::DEADLINE, || {
            (points("late") == expected).then_some(())
        });
        assert!(
            is_equal.is_some(),
            "{query:?}\n{expected:?}\n{:?}",
            points("late")
        );
    }
}
