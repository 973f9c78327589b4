//! The result of a part of a time bucket does not replace that of the whole.

use std::time::SystemTime;

use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

const HOUR_NS: i64 = 3_600_000_000_000;

/// Writes the value 1 at each of these hours after `start_ns`.
fn write_hours(client: &Client, start_ns: i64, hours: impl Iterator<Item = i64>) {
    let lines: Vec<String> = hours
        .map(|hour| format!("m,host=a v=1 {}", start_ns + hour * HOUR_NS))
        .collect();
    client.write("d", &lines.join("\n"));
}

fn values(client: &Client, measurement: &str) -> Value {
    let rows = client.rows("d", &format!("SELECT v FROM {measurement}"));
    rows.into_iter().map(|row| row[1].clone()).collect()
}

#[test]
fn into_reads_whole_time_buckets_wherever_its_bounds_and_its_interval_are() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    write_hours(client, 0, 0..96);
    client.write("d", &format!("m,host=b v=100 {}", 30 * HOUR_NS));

    let part = "WHERE host = 'a' AND time > 44h AND time <= 48h";
    let hours = "SELECT sum(v) AS v FROM m";
    let cases = [
        (
            "sum(v)",
            format!("m {part} GROUP BY time(1d)"),
            json!([24, 24]),
        ),
        (
            "sum(v)",
            format!("m {part} GROUP BY time(1d, 6h)"),
            json!([24]),
        ),
        (
            "sum(v)",
            format!("m {part} GROUP BY time(1d) tz('Asia/Tokyo')"),
            json!([24]),
        ),
        (
            "sum(v)",
            format!("m {part} GROUP BY time(1mo)"),
            json!([96]),
        ),
        (
            "sum(v)",
            format!("(SELECT v FROM m {part}) GROUP BY time(1d)"),
            json!([24, 24]),
        ),
        (
            "sum(v)",
            format!("({hours} {part} GROUP BY time(1h)) GROUP BY time(1d)"),
            json!([24, 24]),
        ),
        (
            "v * 2",
            format!("({hours} {part} GROUP BY time(1d))"),
            json!([48, 48]),
        ),
        (
            "v",
            format!("({hours} GROUP BY time(1d), host) {part}"),
            json!([24, 24]),
        ),
        (
            "cumulative_sum(v)",
            format!("({hours} {part} GROUP BY time(1d))"),
            json!([24, 48]),
        ),
        // These store no time buckets, or select no time.
        ("sum(v)", format!("m {part}"), json!([4])),
        (
            "sum(v)",
            format!("({hours} {part} GROUP BY time(1d))"),
            json!([4]),
        ),
        (
            "sum(v)",
            "m WHERE time > 5h AND time < 4h GROUP BY time(1d)".to_owned(),
            json!([]),
        ),
    ];

    for (number, (field, rest, expected)) in cases.into_iter().enumerate() {
        let statement = format!("SELECT {field} AS v INTO t{number} FROM {rest}");
        let _written = client.query("d", &statement);
        assert_eq!(
            values(client, &format!("t{number}")),
            expected,
            "{statement}"
        );
    }
}

#[test]
fn into_keeps_the_result_of_a_time_bucket_that_has_begun_to_expire_and_reads_no_future() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client
        .run("CREATE DATABASE d; CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");

    // The present is noon of the fourth day.
    let now_ns = i64::try_from(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos()).unwrap();
    let start_ns = now_ns - 84 * HOUR_NS;
    write_hours(client, start_ns + HOUR_NS / 2, 0..96);
    let store = |condition: &str| {
        let offset_ns = start_ns % (24 * HOUR_NS);
        let statement = format!(
            "SELECT sum(v) AS v INTO archive.m FROM m {condition} GROUP BY time(1d, {offset_ns}ns)"
        );
        client.query("d", &statement)["results"][0]["messages"][0]["text"].clone()
    };
    assert_eq!(store("WHERE time < now() - 1h"), Value::Null);
    let totals = json!([24, 24, 24, 12]);
    assert_eq!(values(client, "archive.m"), totals);

    let _shortened = client.query(
        "d",
        "ALTER RETENTION POLICY autogen ON d DURATION 3d SHARD DURATION 1d",
    );
    for condition in [
        "WHERE time > now() - 70h AND time < now() - 65h",
        "WHERE time > now() - 9d",
        "",
    ] {
        let warning = store(condition).to_string();
        assert!(
            warning.contains("select exactly that time bucket"),
            "{condition}: {warning}"
        );
        assert_eq!(values(client, "archive.m"), totals, "{condition}");
    }

    let first_day = format!("WHERE time >= {start_ns} AND time < {start_ns} + 1d");
    assert_eq!(store(&first_day), Value::Null);
    assert_eq!(values(client, "archive.m"), json!([12, 24, 24, 12]));
}
