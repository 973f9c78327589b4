//! Tests backfills of continuous queries. The results are compared with a real InfluxDB. The tests also cover kill -9,
//! clusters, and changes to the schema or privileges.

mod changes;

use process_tests::client::url_encode;
use process_tests::compare::{json_equal, nearly_equal};
use process_tests::{Client, Cluster, InfluxDb, Sandbox, wait};
use serde_json::Value;

const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
/// 2024-01-15T00:00:00Z
const START: i64 = 1_705_276_800 * SECOND;

fn sandbox() -> Sandbox {
    Sandbox::new().with("continuous_queries", "run_interval", "\"100ms\"")
}

/// The rows of `SHOW BACKFILLS`, keyed by column name.
fn backfill_statuses(client: &Client) -> Vec<Value> {
    let response = client.query("", "SHOW BACKFILLS");
    let series = response["results"][0]["series"].as_array();

    let mut statuses = Vec::new();
    for table in series.into_iter().flatten() {
        let columns = table["columns"].as_array().expect("columns");
        for row in table["values"].as_array().into_iter().flatten() {
            let cells = columns.iter().enumerate().map(|(index, name)| {
                let name = name.as_str().unwrap_or_default().to_string();
                (name, row[index].clone())
            });
            statuses.push(Value::Object(cells.collect()));
        }
    }
    statuses
}

/// The row for a query, or null.
fn backfill_status(client: &Client, query: &str) -> Value {
    backfill_statuses(client)
        .into_iter()
        .find(|status| status["name"] == query)
        .unwrap_or_default()
}

/// How far each backfill has got.
fn positions(client: &Client) -> Vec<Value> {
    backfill_statuses(client)
        .iter()
        .map(|status| status["computed_until"].clone())
        .collect()
}

/// Backfills get only spare CPU time, and wait for each other. So this fails only if none of them gets further.
fn wait_for_state(client: &Client, query: &str, state: &str) -> Value {
    loop {
        let before = positions(client);
        let mut last = Value::Null;
        let reached = wait::within(wait::DEADLINE, || {
            last = backfill_status(client, query);
            (last["state"] == state).then_some(())
        });
        if reached.is_some() {
            return last;
        }

        assert_ne!(positions(client), before, "{query} is not {state}: {last}");
    }
}

/// Generates points for three hosts every ten minutes. They cover two days, then a gap of 400 days, then one more day.
/// Only host `a` has the field `w`, and host `b` has no points in every fourth hour.
fn points() -> String {
    let mut lines = Vec::new();
    for step in (0..288).chain(57_888..58_032) {
        let time = START + step * 10 * MINUTE;
        for (host, factor) in [("a", 3), ("b", 5), ("c", 7)] {
            if host == "b" && step / 6 % 4 == 0 {
                continue;
            }
            let value = (step * factor) % 41;
            let extra_field = if host == "a" { ",w=2" } else { "" };
            lines.push(format!("cpu,host={host} v={value}{extra_field} {time}"));
            lines.push(format!("mem,host={host} free={value}i {time}"));
        }
    }
    lines.join("\n")
}

/// A continuous query and the schedule on which InfluxDB would have run it. `runs` holds the interval between runs, the
/// length of each run's time range, and the offset of the range boundaries from midnight UTC.
struct BackfillCase {
    resample: &'static str,
    select: &'static str,
    runs: (i64, i64, i64),
}

const fn case(resample: &'static str, select: &'static str, runs: (i64, i64, i64)) -> BackfillCase {
    BackfillCase {
        resample,
        select,
        runs,
    }
}

const CASES: &[BackfillCase] = &[
    case(
        "",
        "SELECT mean(v) INTO db.autogen.basic FROM db.autogen.cpu GROUP BY time(1h)",
        (HOUR, HOUR, 0),
    ),
    case(
        "",
        "SELECT count(v) INTO db.autogen.by_host FROM db.autogen.cpu GROUP BY time(1h), host",
        (HOUR, HOUR, 0),
    ),
    case(
        "",
        "SELECT sum(v) INTO db.autogen.shifted FROM db.autogen.cpu GROUP BY time(4h, 30m), host",
        (4 * HOUR, 4 * HOUR, 30 * MINUTE),
    ),
    case(
        "",
        "SELECT max(v) INTO db.autogen.new_york FROM db.autogen.cpu GROUP BY time(1d) tz('America/New_York')",
        (DAY, DAY, 5 * HOUR),
    ),
    case(
        "",
        "SELECT count(v), max(w) INTO db.autogen.filled FROM db.autogen.cpu GROUP BY time(1h), host fill(0)",
        (HOUR, HOUR, 0),
    ),
    case(
        "RESAMPLE FOR 3h",
        "SELECT derivative(mean(v), 1h) INTO db.autogen.derived FROM db.autogen.cpu GROUP BY time(1h), host",
        (HOUR, 3 * HOUR, 0),
    ),
    case(
        "RESAMPLE EVERY 4h",
        "SELECT count(v) INTO db.autogen.seldom FROM db.autogen.cpu GROUP BY time(1h), host",
        (4 * HOUR, 4 * HOUR, 0),
    ),
    case(
        "RESAMPLE EVERY 10m",
        "SELECT mean(*) INTO db.two.:MEASUREMENT FROM db.autogen./^(cpu|mem)$/ GROUP BY time(2h), *",
        (2 * HOUR, 2 * HOUR, 0),
    ),
    case(
        "",
        "SELECT first(v) INTO other.autogen.first FROM db.autogen.cpu GROUP BY time(3h)",
        (3 * HOUR, 3 * HOUR, 0),
    ),
    case(
        "",
        "SELECT max(m) INTO db.autogen.subquery FROM (SELECT mean(v) AS m FROM db.autogen.cpu GROUP BY time(30m), host) GROUP BY time(2h)",
        (2 * HOUR, 2 * HOUR, 0),
    ),
];

/// All computed points, by series.
fn target_series(client: &Client) -> Value {
    let statement = "SELECT * FROM db.autogen./^[^cm]/, db.two./.*/, other.autogen./.*/ GROUP BY *";
    let mut series = client.query("db", statement)["results"][0]["series"].take();
    if let Some(series) = series.as_array_mut() {
        series.sort_by_key(|series| {
            format!(
                "{} {} {}",
                series["name"], series["tags"], series["columns"]
            )
        });
    }
    series
}

/// Simulates the scheduled runs on InfluxDB, by executing the query once for each run that could cover any points.
fn replay_runs(client: &Client, case: &BackfillCase) {
    let (every, length, offset) = case.runs;
    let (select, clauses) = case.select.rsplit_once(" GROUP BY ").expect("GROUP BY");
    let mut statements = Vec::new();
    for (from, to) in [
        (START, START + 2 * DAY),
        (START + 402 * DAY, START + 403 * DAY),
    ] {
        let mut due = from - DAY + offset;
        while due < to + length {
            due += every;
            let times = format!("time >= {} AND time < {due}", due - length);
            statements.push(format!("{select} WHERE {times} GROUP BY {clauses}"));
        }
    }
    for statements in statements.chunks(20) {
        client.run(&statements.join("; "));
    }
}

#[test]
fn backfill_gives_the_same_results_as_running_each_interval_in_influxdb() {
    let influxdb = InfluxDb::start();
    let sandbox = sandbox();
    let node = sandbox.start();
    let points = points();
    for client in [influxdb.client(), node.client()] {
        client.run("CREATE DATABASE db; CREATE DATABASE other");
        client.run("CREATE RETENTION POLICY two ON db DURATION INF REPLICATION 1");
        client.write("db", &points);
    }
    let client = node.client();
    for (number, case) in CASES.iter().enumerate() {
        replay_runs(influxdb.client(), case);
        client.run(&format!(
            "CREATE CONTINUOUS QUERY q{number} ON db {} BACKFILL BEGIN {} END",
            case.resample, case.select
        ));
    }
    for number in 0..CASES.len() {
        let status = wait_for_state(client, &format!("q{number}"), "finished");
        assert_eq!(
            (&status["percent"], &status["error"]),
            (&100.into(), &Value::Null)
        );
    }
    let (expected, actual) = (target_series(influxdb.client()), target_series(client));
    let differs = |series: &Value| {
        let mut candidates = actual.as_array().into_iter().flatten();
        let counterpart = candidates
            .find(|other| other["name"] == series["name"] && other["tags"] == series["tags"]);
        !counterpart.is_some_and(|other| json_equal(series, other, nearly_equal))
    };
    let mismatch = expected
        .as_array()
        .into_iter()
        .flatten()
        .find(|series| differs(series));
    assert_eq!(mismatch, None, "{actual}");
    assert_eq!(
        expected.as_array().map(Vec::len),
        actual.as_array().map(Vec::len)
    );

    client.run("BACKFILL CONTINUOUS QUERY q4 ON db");
    wait_for_state(client, "q4", "finished");
    assert_eq!(
        target_series(client),
        actual,
        "a repetition changes nothing"
    );
}

/// One point a minute.
fn minutely_points(count: i64) -> String {
    let lines =
        (0..count).map(|index| format!("m v={},w=1 {}", index % 97, START + index * MINUTE));
    lines.collect::<Vec<_>>().join("\n")
}

/// A query whose backfill is slow, because its numeric `fill` forces each minute to be computed separately.
const MINUTELY_CQ: &str = "CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT max(v) AS v, sum(w) AS w INTO d.autogen.o FROM d.autogen.m GROUP BY time(1m) fill(7) END";

/// Waits until the backfill has made some progress.
fn wait_for_progress(client: &Client) -> String {
    wait::until("it has begun", || {
        let status = backfill_status(client, "q");
        assert_ne!(status["state"], "finished", "too early for the test");
        let computed = status["computed_until"].as_str()?.to_string();
        (status["from"].as_str()? < computed.as_str()).then_some(computed)
    })
}

#[test]
fn calendar_intervals_are_backfilled_completely() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let lines = (0..2_200).map(|step| format!("m v={step} {}", START + step * 5 * HOUR));
    client.write("d", &lines.collect::<Vec<_>>().join("\n"));
    for (name, interval) in [("month", "1mo"), ("quarter", "3mo"), ("year", "1y")] {
        let clauses = format!("GROUP BY time({interval}) fill(none) tz('Europe/Rome')");
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON d RESAMPLE EVERY 1d BACKFILL BEGIN SELECT sum(v) AS v INTO d.autogen.{name} FROM d.autogen.m {clauses} END"
        ));
        wait_for_state(client, name, "finished");
        let raw = client.rows("d", &format!("SELECT sum(v) AS v FROM m {clauses}"));
        assert_eq!(client.rows("d", &format!("SELECT v FROM {name}")), raw);
        assert!(raw.len() >= 2, "{raw:?}");
    }
}

#[test]
fn backfill_resumes_after_kill() {
    let count = 20_000;
    let sandbox = sandbox();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", &minutely_points(count));
    node.client().run(MINUTELY_CQ);
    let computed = wait_for_progress(node.client());
    node.kill();
    let node = sandbox.start();
    let client = node.client();
    let status = backfill_status(client, "q");
    let resumed_at = status["computed_until"].as_str().unwrap_or_default();
    assert!(resumed_at >= computed.as_str(), "{status} started over");
    wait_for_state(client, "q", "finished");
    let raw = client.rows("d", "SELECT v, w FROM m");
    assert_eq!(raw.len() as i64, count);
    assert_eq!(client.rows("d", "SELECT v, w FROM o"), raw);
}

#[test]
fn backfill_fails_over_to_other_node() {
    let count = 20_000;
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("continuous_queries", "run_interval", "\"100ms\"");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(1).write("d", &minutely_points(count));
    let values = |response: &Value| response["results"][0]["series"][0]["values"].clone();
    let is_complete =
        |response: &Value| values(response).as_array().map(Vec::len) == Some(count as usize);
    cluster.wait_converged("d", "SELECT v, w FROM m", is_complete);
    cluster.client(2).run(MINUTELY_CQ);
    let first = cluster.leader();
    let computed = wait_for_progress(cluster.client(first));
    cluster.nodes[first].kill();
    let other = (first + 1) % 3;
    let status = wait_for_state(cluster.client(other), "q", "finished");
    let points = status["points_written"].as_i64();
    assert!(points >= Some(count), "{status} after {computed}");
    cluster.nodes[first].start();
    let raw = Value::from(cluster.client(other).rows("d", "SELECT v, w FROM m"));
    cluster.wait_converged("d", "SELECT v, w FROM o", |response| {
        values(response) == raw
    });
}

#[test]
fn backfill_waits_for_backfill_of_its_source() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &minutely_points(20_000));
    client.run(MINUTELY_CQ);
    client.run("CREATE CONTINUOUS QUERY days ON d BACKFILL BEGIN SELECT sum(w) AS w INTO d.autogen.days FROM d.autogen.o GROUP BY time(1d) END");
    wait_for_progress(client);
    assert_eq!(backfill_status(client, "days")["state"], "waiting");
    wait_for_state(client, "days", "finished");
    assert_eq!(backfill_status(client, "q")["state"], "finished");
    assert_eq!(client.rows("d", "SELECT sum(w) FROM days")[0][1], 20_000);
}

#[test]
fn backfill_skips_intervals_beyond_target_retention() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY short ON d DURATION 2d REPLICATION 1");
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let now = now.expect("a time after 1970").as_secs() as i64 * SECOND;
    let lines = (0..240).map(|hours| format!("m v=1 {}", now - hours * HOUR));
    client.write("d", &lines.collect::<Vec<_>>().join("\n"));
    client.run("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT count(v) INTO d.short.o FROM d.autogen.m GROUP BY time(1h) END");
    let status = wait_for_state(client, "q", "finished");
    assert_eq!(status["error"], Value::Null);
    let rows = client.rows("d", "SELECT count FROM d.short.o");
    assert!((46..=49).contains(&rows.len()), "{rows:?}");
    let from = status["from"].as_str().expect("a time");
    let at_start = format!("SELECT count FROM d.short.o WHERE time = '{from}'");
    assert_eq!(client.rows("d", &at_start), rows[..1]);
}

#[test]
fn backfill_is_incomplete_when_all_results_are_beyond_target_retention() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY short ON d DURATION 2d REPLICATION 1");
    client.write("d", &minutely_points(3));
    for (name, source) in [("old", "m"), ("empty", "missing")] {
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON d BACKFILL BEGIN SELECT count(v) INTO d.short.o FROM {source} GROUP BY time(1h) END"
        ));
    }
    let status = wait_for_state(client, "old", "incomplete");
    assert_eq!(status["points_written"], 0);
    let error = status["error"].as_str().unwrap_or_default();
    assert!(
        error.contains("too old for the target's retention policy"),
        "{status}"
    );
    // Without source points, nothing is missing.
    wait_for_state(client, "empty", "finished");
}

#[test]
fn backfill_stops_when_it_is_cancelled_or_its_query_is_dropped() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &minutely_points(20_000));
    client.run(MINUTELY_CQ);
    wait_for_progress(client);
    let query_error = |statement: &str| {
        let response = client.try_query("d", statement).expect("a reply").json();
        let error = response["results"][0]["error"].as_str();
        error.unwrap_or_default().to_string()
    };
    let duplicate_error = query_error("BACKFILL CONTINUOUS QUERY q ON d");
    assert!(
        duplicate_error.contains("KILL BACKFILL cancels it"),
        "{duplicate_error}"
    );
    client.run("KILL BACKFILL q ON d");
    assert_eq!(backfill_status(client, "q")["state"], "cancelled");
    let not_running = query_error("KILL BACKFILL q ON d");
    assert!(not_running.contains("no backfill"), "{not_running}");
    // Repeating the CREATE statement does not restart the backfill.
    client.run(MINUTELY_CQ);
    assert_eq!(backfill_status(client, "q")["state"], "cancelled");

    client.run(&format!(
        "BACKFILL CONTINUOUS QUERY q ON d WHERE time >= {} AND time < {}",
        START + 19_000 * MINUTE + 1,
        START + 19_010 * MINUTE + 1
    ));
    let partial = wait_for_state(client, "q", "finished");
    assert_eq!(
        (&partial["points_written"], &partial["percent"]),
        (&11.into(), &100.into())
    );

    client.run("BACKFILL CONTINUOUS QUERY q ON d");
    wait_for_progress(client);
    client.run("DROP CONTINUOUS QUERY q ON d");
    assert_eq!(backfill_status(client, "q"), Value::Null);
    // The continuous query and backfill workers must both still be running.
    client.run("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT count(v) INTO d.autogen.n FROM d.autogen.m GROUP BY time(1d) END");
    wait_for_state(client, "q", "finished");
    let days = client.rows("d", "SELECT sum(count) FROM n");
    assert_eq!(days[0][1], 20_000);
    client.run("BACKFILL CONTINUOUS QUERY q ON d; DROP DATABASE d");
    assert_eq!(backfill_status(client, "q"), Value::Null);
}
