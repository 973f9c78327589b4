//! The time of a run that is requested without one, and the warning of a run that loses results.

use std::time::Duration;

use jiff::Timestamp;
use process_tests::clock::{FakeClock, second_ahead};
use process_tests::wait;
use serde_json::json;

use super::{Api, RARELY, sandbox, text};

const HOUR_SECONDS: u64 = 3600;

#[test]
fn run_without_a_time_repeats_the_latest_due_run_unless_that_would_do_harm() {
    let mut sandbox = sandbox();
    let clock = FakeClock::install(&mut sandbox);
    let start = second_ahead().as_secs().next_multiple_of(HOUR_SECONDS);
    let start_at = |minute: u64| {
        clock.pass(Duration::from_secs(start + minute * 60));
        sandbox.start()
    };
    let node = start_at(1);
    node.client().run("CREATE DATABASE d");
    let lines: Vec<String> = (0..60)
        .map(|minute| format!("m v=1 {}000000000", start + minute * 60))
        .collect();
    node.client().write("d", &lines.join("\n"));

    let create = |api: Api<'_>, offset: &str, source: &str, target: &str| {
        api.create(&format!(
            r#"option task = {{name: "{target}", every: 1h, offset: {offset}}}
            from(bucket: "d") |> range(start: -task.every) |> filter(fn: (r) => r._measurement == "{source}")
              |> aggregateWindow(every: task.every, fn: sum, createEmpty: false)
              |> set(key: "_measurement", value: "{target}") |> to(bucket: "d")"#
        ))
    };
    let api = Api(node.client(), "");
    let roll_up = create(api, "5m", "m", "total");
    let not_yet_due = create(api, "50m", "m", "later");
    let reads_its_results = create(api, "5m", "own", "own");
    node.kill();

    let node = start_at(100);
    let api = Api(node.client(), "");
    let minutes = [roll_up, not_yet_due, reads_its_results].map(|task| {
        let run = api.run(&task, &json!({}));
        assert_eq!(run["status"], "success", "{run}");
        let time: Timestamp = text(&run["scheduledFor"]).parse().unwrap();
        (time.as_second().unsigned_abs() - start) / 60
    });

    assert!(matches!(minutes, [60, 100..120, 100..120]), "{minutes:?}");
    let totals = node.client().rows("d", "SELECT v FROM total");
    assert_eq!(
        json!(totals),
        json!([[(start + HOUR_SECONDS) * 1_000_000_000, 60]])
    );
}

#[test]
fn task_and_continuous_query_whose_rows_overwrite_each_other_only_warn() {
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    let api = Api(client, "");
    client.run("CREATE DATABASE d; CREATE DATABASE out");
    client.write("d", "m,host=a v=1 1\nm,host=b v=2 1\nm,host=a v=3 2");

    let task = api.create(&format!(
        r#"option task = {{name: "copy", {RARELY}}}
        from(bucket: "d") |> range(start: 0, stop: 1) |> drop(columns: ["host"]) |> to(bucket: "out")"#
    ));
    assert_eq!(api.run(&task, &json!({}))["status"], "success");
    let warning = text(&api.get(&task)["lastRunWarning"]);
    assert!(warning.contains("overwrites the other"), "{warning}");
    assert_eq!(client.rows("out", "SELECT v FROM m").len(), 2);

    client.run(
        "CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN SELECT top(v, 3) INTO out..best FROM m GROUP BY time(1000d) END",
    );
    wait::eventually(|| assert_eq!(client.rows("d", "SHOW BACKFILLS")[0][1], "finished"));
    assert_eq!(client.rows("out", "SELECT top FROM best").len(), 2);
    wait::eventually(|| assert!(sandbox.log().contains("continuous query loses results")));
}
