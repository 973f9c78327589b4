//! Scripts stay within the limits of queries.

use process_tests::{Node, Sandbox};

use super::corpus::answer::difference;
use super::pipelines::ask;
use super::{assert_refused, column, send};

const HOSTS: usize = 200;
const POINTS: usize = 2_000;
const READ: &str = r#"from(bucket: "db") |> range(start: 0, stop: 1)"#;

/// The points take twice the memory limit, and the ids of the series are not in the order of their tags.
fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for part in 0..4 {
        let lines = (part..HOSTS).step_by(4).rev().flat_map(|host| {
            (0..POINTS).map(move |time| format!("m,host={host:03} v={host}i,w={time}i {time}\n"))
        });
        node.client().write("db", &lines.collect::<String>());
    }
    node
}

#[test]
fn series_stream_past_the_memory_limit_and_holding_them_all_is_refused() {
    let sandbox = Sandbox::new().with("query", "memory_max_mb", "6");
    let check = |node: &Node| {
        let doubled =
            format!("{READ} |> map(fn: (r) => ({{r with _value: r._value * 2}})) |> sum()");
        let sums = (0..HOSTS).flat_map(|host| [2 * host * POINTS, POINTS * (POINTS - 1)]);
        let sums: Vec<String> = sums.map(|sum| sum.to_string()).collect();
        assert_eq!(column(&send(node, "", &doubled), "_value"), sums);
        for holder in [
            "group() |> sort()",
            r#"group() |> pivot(rowKey: ["_time", "host"], columnKey: ["_field"], valueColumn: "_value")"#,
        ] {
            let reply = send(node, "", &format!("{READ} |> {holder}"));
            assert_refused(&reply, 400, "query.memory_max_mb");
        }
    };
    let node = start(&sandbox);
    check(&node);
    node.stop();
    check(&sandbox.start());
}

#[test]
fn shortcuts_fit_a_memory_limit_that_the_results_for_all_series_exceed() {
    let mut sandbox = Sandbox::new();
    let node = start(&sandbox);
    // In Flux's order, these two come first and last.
    node.client()
        .write("db", "m,az=1,host=100 v=7i,w=1i 5\nm,zone=1 w=2i 6");
    let kept = r#"keep(columns: ["_time", "_value", "_field"])"#;
    let scripts = [
        format!(
            r#"{READ} |> group(columns: ["_field"]) |> aggregateWindow(every: 2ns, fn: max, createEmpty: false)"#
        ),
        format!(
            "{READ} |> aggregateWindow(every: 2ns, fn: mean, createEmpty: false) |> cumulativeSum() |> group() |> last()"
        ),
        format!("{READ} |> tail(n: 900) |> mean()"),
        format!(r#"{READ} |> group() |> sort(columns: ["_time"], desc: true) |> limit(n: 1000)"#),
        format!(r#"{READ} |> group(columns: ["_field"]) |> set(key: "unit", value: "W") |> max()"#),
        format!(r#"{READ} |> keep(columns: ["host"]) |> group() |> unique(column: "host")"#),
        format!("data = {READ} |> {kept}\ndata |> min() |> yield(name: \"min\")\ndata |> mean()"),
    ];
    let expected = scripts.each_ref().map(|script| ask(&node, script, false).0);
    node.stop();

    sandbox.set("query", "memory_max_mb", "4");
    let node = sandbox.start();
    for (script, expected) in scripts.iter().zip(expected) {
        assert!(expected.is_ok(), "{script}: {expected:?}");
        assert_eq!(
            difference(&expected, &ask(&node, script, true).0),
            None,
            "{script}"
        );
    }
}

#[test]
fn windows_are_limited_by_default_and_by_the_configured_number_of_buckets() {
    for (limit, allowed, refused) in [("0", "1ms", "1ns"), ("100", "10ms", "1ms")] {
        let sandbox = Sandbox::new().with("query", "max_select_buckets", limit);
        let node = super::start_with_points(&sandbox);
        let windows = |every: &str| {
            let script = format!(
                r#"from(bucket: "db") |> range(start: 2, stop: 3) |> aggregateWindow(every: {every}, fn: count) |> sum()"#
            );
            send(&node, "", &script)
        };
        assert_eq!(column(&windows(allowed), "_value"), ["1"]);
        assert_refused(&windows(refused), 400, "windows");
    }
}

#[test]
fn list_of_all_hosts_is_answered() {
    const DEVICES: usize = 30_000;
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let lines: Vec<_> = (0..DEVICES)
        .map(|device| format!("m,host=device-{device} v=1i 1"))
        .collect();
    node.client().write("db", &lines.join("\n"));
    let tests: Vec<_> = (0..DEVICES)
        .map(|device| format!("r.host == \"device-{device}\""))
        .collect();
    let listed = send(
        &node,
        "",
        &format!(
            "{READ} |> filter(fn: (r) => {}) |> group() |> count()",
            tests.join(" or ")
        ),
    );
    assert_eq!(column(&listed, "_value"), [DEVICES.to_string()]);
}
