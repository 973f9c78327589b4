//! Queries that take too much time, memory or stack.

use std::thread;

use process_tests::{Sandbox, setting, wait};

use super::{Api, assert_error, data, lines, start};

/// Sorts 20,000 values at each of 200,000 steps, in little memory.
const SLOW: &str =
    "max_over_time(quantile_over_time(0.5, sin(vector(time()))[20000s:1s])[200000s:1s])";

fn small_machine() -> Sandbox {
    Sandbox::new().with("server", "memory_mb", "256")
}

#[test]
fn slow_query_ends_with_the_shorter_of_its_own_and_the_nodes_timeout() {
    for (configured, asked) in [("0", "50ms"), ("3600", "0.05"), ("1", "1h")] {
        let mut sandbox = Sandbox::new();
        let (node, _) = start(&sandbox);
        let node = sandbox.restart_with(node, "server", "query_timeout_secs", configured);
        let api = Api::new(node.client(), "/prometheus/db");

        let reply = api.post("query", &[("query", SLOW), ("timeout", asked)]);

        assert_error(&reply, 503, "timeout", "the request's timeout");
    }
}

#[test]
fn running_query_is_listed_and_fails_when_it_is_killed() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    let listed = || {
        let rows = node.client().rows("", "SHOW QUERIES");
        rows.into_iter()
            .find(|row| row[1].as_str().unwrap().contains(SLOW))
    };

    let reply = thread::scope(|scope| {
        let request = scope.spawn(|| api.query(SLOW, "1"));
        let row = wait::until("the query is listed", listed);
        assert_eq!(row[2], "db");
        node.client().run(&format!("KILL QUERY {}", row[0]));
        request.join().unwrap()
    });

    assert_error(&reply, 503, "unavailable", "query interrupted");
    wait::until("the query is gone", || listed().is_none().then_some(()));
}

#[test]
fn expression_that_is_too_long_or_too_deep_is_refused_and_the_largest_allowed_works() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m value=1 1");
    let nested =
        |open: &str, close: &str, count| format!("{}m{}", open.repeat(count), close.repeat(count));

    for (open, close) in [
        ("(", ")"),
        ("-", ""),
        ("abs(", ")"),
        ("m+", ""),
        ("m^", ""),
        ("m or ", ""),
    ] {
        let reply = api.query(&nested(open, close, 5000), "1");
        assert_error(&reply, 400, "bad_data", "more than 1000 operators");
    }
    for (open, close) in [
        ("abs(", ")"),
        ("sum(", ")"),
        ("m*", ""),
        ("m^", ""),
        ("m or ", ""),
    ] {
        for count in [200, 1000] {
            let reply = api.query(&nested(open, close, count), "1");
            assert_error(&reply, 400, "bad_data", "more than 200 levels");
        }
        assert_eq!(
            lines(&api.query(&nested(open, close, 199), "1")).len(),
            1,
            "{open}"
        );
    }
    assert_eq!(lines(&api.query(&nested("(", ")", 1000), "1")), ["m{} 1"]);
    assert_eq!(
        lines(&api.query(&nested("last_over_time(", "[1s:1s])", 199), "1")),
        ["m{} 1"]
    );
}

#[test]
fn subquery_of_a_billion_steps_is_refused_on_a_small_machine_and_the_node_goes_on() {
    let sandbox = small_machine();
    let (node, api) = start(&sandbox);
    node.client()
        .write("db", "m value=1 1\nm value=2 999999000000000");

    for inner in [
        "m",
        "vector(time())",
        "sum(m)",
        "absent(nothing)",
        "(m > scalar(m))",
    ] {
        let reply = api.query(
            &format!("count_over_time({inner}[1000000s:1ms])"),
            "1000000",
        );
        assert_error(&reply, 422, "execution", "query.memory_max_mb");
    }

    assert_eq!(lines(&api.query("m", "1")), ["m{} 1"]);
}

#[test]
fn very_many_series_are_aggregated_on_a_small_machine_but_not_returned_at_every_step() {
    const BATCH: usize = 10_000;
    let count = setting::size(2 * BATCH, 1_000_000);
    let sandbox = small_machine();
    let (node, api) = start(&sandbox);
    for first in (0..count).step_by(BATCH) {
        let batch: String = (first..first + BATCH)
            .map(|id| {
                format!(
                    "m,half={},pod={},shard={} value=1 1\n",
                    id % 2,
                    id % BATCH,
                    id / BATCH
                )
            })
            .collect();
        wait::until_true("the memtables have room", || {
            let reply = node.client().try_write("db", &batch).unwrap();
            assert!(matches!(reply.status, 204 | 503), "{}", reply.text());
            reply.status == 204
        });
    }

    let sums = api.query("sum by (half) (m)", "1");
    let all_steps = api.post(
        "query_range",
        &[
            ("query", "m"),
            ("start", "1"),
            ("end", "101"),
            ("step", "0.01"),
        ],
    );
    let some_series = api.get("series", &[("match[]", "m"), ("limit", "10")]);

    assert_eq!(
        lines(&sums),
        [0, 1].map(|half| format!("{{half={half}}} {}", count / 2))
    );
    assert_error(&all_steps, 422, "execution", "query.memory_max_mb");
    assert_eq!(data(&some_series).as_array().unwrap().len(), 10);
    assert_eq!(
        lines(&api.query("count(m)", "1")),
        [format!("{{}} {count}")]
    );
}

#[test]
fn all_fields_of_a_wide_measurement_are_summed_at_many_steps_in_little_memory() {
    let sandbox = Sandbox::new().with("query", "memory_max_mb", "4");
    let (node, api) = start(&sandbox);
    let fields: Vec<String> = (0..300).map(|field| format!("f{field}={field}")).collect();
    let fields = fields.join(",");
    let rows: String = (0..1100)
        .map(|second| format!("wide {fields},value=1 {second}000000000\n"))
        .collect();
    node.client().write("db", &rows);
    node.client().flush();

    let reply = api.post(
        "query_range",
        &[
            ("query", "sum({__name__=~'wide.*'})"),
            ("start", "0"),
            ("end", "1000"),
            ("step", "0.25"),
        ],
    );

    let steps = data(&reply)["result"][0]["values"].take();
    let steps = steps.as_array().unwrap();
    assert_eq!(steps.len(), 4001);
    assert!(steps.iter().all(|step| step[1] == "44851"), "{steps:?}");
}

#[test]
fn long_windows_of_which_only_one_fits_into_the_memory_are_computed_on_several_threads() {
    const POINTS: u64 = 100_000;
    let sandbox =
        Sandbox::new()
            .with("query", "memory_max_mb", "4")
            .with("chdb", "max_threads", "4");
    let (node, api) = start(&sandbox);
    let hosts = ["a", "b", "c", "d"];
    for host in hosts {
        let rows: String = (1..=POINTS)
            .map(|millisecond| format!("m,host={host} value=1 {millisecond}000000\n"))
            .collect();
        node.client().write("db", &rows);
    }

    let reply = api.query("sum_over_time(m[1h])", "1000");

    assert_eq!(
        lines(&reply),
        hosts.map(|host| format!("{{host={host}}} {POINTS}"))
    );
}

#[test]
fn short_expression_with_huge_patterns_or_labels_is_refused_before_it_takes_the_memory() {
    let sandbox = small_machine();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m,h=a value=1 1");
    let before_mib = node.peak_mib();

    for (matcher, count, part) in [
        (r"h!~`\pL{100}`,", 100, "the patterns are too large"),
        ("h='a',", 1001, "more than 1000 operators"),
        (" ", 300_000, "more than 256 KiB"),
    ] {
        let reply = api.query(&format!("m{{{}}}", matcher.repeat(count)), "1");
        assert_error(&reply, 400, "bad_data", part);
    }

    let classes = api.query(&format!("m{{h=~`{}`}}", r"\pL".repeat(60_000)), "1");
    assert_error(&classes, 400, "bad_data", "the patterns are too large");

    // Each of these labels would have terabytes.
    let join = format!(", 'h', ''{})", ", 'h'".repeat(2000));
    let replace = format!(", 'h', '{}', 'h', '.*')", "$0".repeat(2000));
    for (open, close) in [("label_join(", join), ("label_replace(", replace)] {
        let reply = api.query(&format!("{}m{}", open.repeat(4), close.repeat(4)), "1");
        assert_error(&reply, 422, "execution", "select fewer series");
    }

    let growth_mib = node.peak_mib() - before_mib;
    assert!(growth_mib < 128, "{growth_mib} MiB of the node's 256");
}

#[test]
fn long_list_with_wildcards_is_refused_and_works_with_escaped_dots() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m,h=web-7.example.com value=1 1");
    let hosts: Vec<String> = (0..8000)
        .map(|number| format!("web-{number}.example.com"))
        .collect();
    let selector = format!("m{{h=~`{}`}}", hosts.join("|"));

    assert_error(&api.query(&selector, "1"), 400, "bad_data", "escaped dots");
    assert_eq!(
        lines(&api.query(&selector.replace('.', r"\."), "1")).len(),
        1
    );
}
