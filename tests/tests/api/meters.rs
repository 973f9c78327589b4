//! `fill(hold, …)`, `time_held()` and `increase()` on a running node. The crate `query` tests their rules one by one.

mod dropouts;
mod model;
mod totals;
mod types;
mod untidy;

use std::thread;

use process_tests::{Client, S3Service, Sandbox, advice, wait};
use serde_json::{Value, json};

const HOUR_NS: i64 = 3_600_000_000_000;
const DAY_NS: i64 = 24 * HOUR_NS;
/// 2024-01-01, on which a shard group begins.
const MONDAY: i64 = 19_723 * DAY_NS;

/// The condition that selects the day that begins at `MONDAY`.
const ON_MONDAY: &str = "time >= '2024-01-01' AND time < '2024-01-02'";

/// The rows of a statement's first series, without their times.
fn values(client: &Client, statement: &str) -> Value {
    let rows = client.rows("db", statement);
    rows.iter().map(|row| json!(row[1..])).collect()
}

/// Writes lines whose times are given in hours after `MONDAY`.
fn write(client: &Client, points: &[(&str, i64)]) {
    let lines: Vec<String> = points
        .iter()
        .map(|(line, hours)| format!("{line} {}", MONDAY + hours * HOUR_NS))
        .collect();
    client.write("db", &lines.join("\n"));
}

#[test]
fn points_around_the_range_count_although_their_shard_groups_have_other_fields_and_types() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    write(
        client,
        &[(
            "m target=19.5,water=100.5,pulses=7i,mode=1,big=0.5,gone=1",
            -1000,
        )],
    );
    write(
        client,
        &[(
            r#"m water=103i,pulses=9u,mode="eco",big=9007199254740993i"#,
            12,
        )],
    );
    write(client, &[("closed v=1i", -1000), ("closed v=2.5", 0)]);

    for _ in ["in the memtable", "in files"] {
        for (select, expected) in [
            (
                "increase(water), increase(pulses) FROM m",
                json!([[2.5, 2]]),
            ),
            // Neither a wildcard nor the other fields get what `increase` finds in the past.
            (
                "increase(/water|gone/), last(big) FROM m",
                json!([[2.5, 9_007_199_254_740_993_i64]]),
            ),
        ] {
            let statement = format!("SELECT {select} WHERE {ON_MONDAY}");
            assert_eq!(values(client, &statement), expected, "{statement}");
        }

        let held = format!(
            "SELECT mean(target), mean(water), last(mode) FROM m WHERE {ON_MONDAY} fill(hold, 90d)"
        );
        assert_eq!(values(client, &held), json!([[19.5, 101.75, "eco"]]));
        let sunday =
            "SELECT increase(*) FROM closed WHERE time >= '2023-12-31' AND time < '2024-01-01'";
        assert_eq!(values(client, sunday), json!([[1.5]]));
        client.flush();
    }
}

#[test]
fn into_writes_only_buckets_with_a_value() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    write(client, &[("m v=1", -1), ("m v=3", 5)]);

    for (select, expected) in [
        (
            "increase(v) INTO a FROM m WHERE $day GROUP BY time(1h)",
            json!([[2]]),
        ),
        (
            "mean(v) INTO b FROM m WHERE $day GROUP BY time(1h) fill(hold, 2h)",
            json!([[1], [3], [3]]),
        ),
    ] {
        let select = format!("SELECT {}", select.replace("$day", ON_MONDAY));
        let target = select.split(' ').nth(3).unwrap();
        let _written = client.query("db", &select);
        assert_eq!(values(client, &format!("SELECT * FROM {target}")), expected);
    }
}

#[test]
fn measurement_from_two_retention_policies_is_refused() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client
        .run("CREATE DATABASE db; CREATE RETENTION POLICY other ON db DURATION INF REPLICATION 1");
    write(client, &[("m v=1", 1), ("m v=3", 2)]);
    let _written = client.query("db", "SELECT * INTO other.m FROM m");

    let error = client.query_error("db", "SELECT increase(v) FROM autogen.m, other.m");

    assert!(error.contains("two retention policies"), "{error}");
    assert_eq!(
        values(client, "SELECT increase(v) FROM other.m"),
        json!([[2]])
    );
}

#[test]
fn statement_that_only_spreads_earlier_points_over_buckets_can_be_killed() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let lines: Vec<String> = (0..20_000)
        .map(|id| format!("m,id={id} v=1 {}", MONDAY - 1))
        .collect();
    client.write("db", &lines.join("\n"));
    // Each series holds in each of 86,400 buckets, which takes minutes.
    let statement =
        format!("SELECT mean(v) FROM m WHERE {ON_MONDAY} GROUP BY time(1s) fill(hold, 2d)");

    // With the usual deadline, a fast machine could notice the kill only at the end of the statement.
    let impatient = Client::with_timeout(node.url(), std::time::Duration::from_secs(60));

    let error = thread::scope(|scope| {
        let query = scope.spawn(|| impatient.query_error("db", &statement));
        let id = wait::until("the query runs", || {
            let queries = client.rows("", "SHOW QUERIES");
            let running = queries
                .iter()
                .find(|row| row[1].to_string().contains("fill(hold, 2d)"))?;
            running[0].as_u64()
        });
        client.run(&format!("KILL QUERY {id}"));
        query.join().unwrap()
    });

    assert_eq!(error, "query interrupted");
}

#[test]
fn earlier_points_and_rows_are_read_from_evicted_files() {
    let service = S3Service::s3s();
    let mut sandbox = service
        .configure(Sandbox::new())
        .with("storage", "backend", "\"s3\"")
        .with("storage.s3", "bucket", "\"files\"")
        .with("storage.s3", "cache_max_mb", "0");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    write(
        node.client(),
        &[("m kwh=100,watts=10", -1000), ("m kwh=104,watts=30", 6)],
    );
    node.client().flush();
    wait::until("both files are evicted", || {
        let is_evicted = sandbox.data_files(".parquet.away").len() == 2;
        (is_evicted && sandbox.data_files(".parquet").is_empty()).then_some(())
    });
    node.stop();
    sandbox.set("storage.s3", "cache_max_mb", "1024");
    let node = sandbox.start();
    let statement = format!(
        "SELECT increase(kwh), integral(watts, 1h) FROM m WHERE {ON_MONDAY} fill(hold, 90d)"
    );

    assert_eq!(values(node.client(), &statement), json!([[4, 600]]));
    let plan = node
        .client()
        .query("db", &format!("EXPLAIN ANALYZE {statement}"))
        .to_string();
    assert!(plan.contains("result: 1 rows in 1 series"), "{plan}");
}

#[test]
fn increase_with_a_fill_that_invents_use_is_refused_and_the_advised_fills_give_the_true_total() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    write(client, &[("m v=100", 1), ("m v=110", 2), ("m v=160", 6)]);
    let hourly = |fill: &str| {
        format!("SELECT 2 * increase(v) AS used FROM m WHERE {ON_MONDAY} GROUP BY time(1h) {fill}")
    };
    let total = |fill: &str| format!("SELECT sum(used) FROM ({})", hourly(fill));

    for statement in [hourly("fill(previous)"), total("fill(linear)")] {
        let refusal = client.query_error("db", &statement);

        for start in ["fill(0", "fill(hold"] {
            let advised = advice::find(&refusal, start);
            assert_eq!(values(client, &total(advised)), json!([[120]]));
        }
    }
}
