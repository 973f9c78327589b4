//! What a node forwards after it was restored from a backup.

use std::time::Duration;

use process_tests::clock::FakeClock;
use process_tests::{Client, Sandbox, tools, wait};
use serde_json::json;

use super::receiver::Receiver;
use super::subscribe;

const HOUR_SECS: u64 = 3600;
/// The start of an hour that the real clock has not reached, in seconds since 1970.
const START_SECS: u64 = 1_000_000 * HOUR_SECS;
const TASK: &str = r#"option task = {name: "t", every: 1h}
from(bucket: "d/autogen") |> range(start: -1h) |> filter(fn: (r) => r._measurement == "m")
    |> aggregateWindow(every: 1h, fn: sum, createEmpty: false)
    |> set(key: "_measurement", value: "by_task") |> to(bucket: "d/autogen")"#;

fn at_minute(minute: u64) -> Duration {
    Duration::from_secs(START_SECS + 60 * minute)
}

fn nanoseconds(minute: u64) -> u64 {
    at_minute(minute).as_secs() * 1_000_000_000
}

fn wait_for_first_results(client: &Client) {
    wait::eventually(|| {
        for measurement in ["by_query", "by_task"] {
            let rows = client.rows("d", &format!("SELECT v FROM {measurement}"));
            assert_eq!(rows.len(), 1, "{measurement}");
        }
    });
}

#[test]
fn restored_node_forwards_writes_but_no_scheduled_result_of_an_interval_from_before_the_restore() {
    let receiver = Receiver::start(204);
    let mut sandbox = Sandbox::new();
    let clock = FakeClock::install(&mut sandbox);
    clock.pass(at_minute(30));
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", &format!("m v=1 {}", nanoseconds(20)));
    subscribe(client, "s", "ALL", &[&receiver.url]);
    client.run(
        "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT sum(v) AS v INTO by_query FROM m GROUP BY time(1h) END",
    );
    let task = json!({"flux": TASK}).to_string();
    let created = client.send("POST", "/api/v2/tasks", &[], task).unwrap();
    assert_eq!(created.status, 201, "{}", created.text());
    tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    node.kill();

    let (is_restored, output) =
        sandbox.run_with_config(&["restore", "--from", "backups", "--force"]);
    assert!(is_restored, "{output}");
    let node = sandbox.start();
    node.client()
        .write("d", &format!("m v=1 {}", nanoseconds(25)));
    node.stop();

    // A node that starts runs its jobs at once, while a running one takes seconds to notice the new time.
    clock.pass(at_minute(61));
    let node = sandbox.start();
    wait_for_first_results(node.client());
    node.client()
        .write("d", &format!("m v=1 {}", nanoseconds(70)));
    node.stop();
    assert_eq!(receiver.times(), [25, 70].map(nanoseconds));

    clock.pass(at_minute(121));
    let _node = sandbox.start();
    receiver.wait_for(nanoseconds(60));
    receiver.wait_for(nanoseconds(120));
    assert_eq!(receiver.times().len(), 4);
}
