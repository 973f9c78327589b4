//! Queries over far more data than `query.memory_max_mb`.

use std::ops::Range;
use std::time::Duration;

use process_tests::client::url_encode;
use process_tests::random::{self, SeededRng};
use process_tests::{Client, Node, Sandbox};

const DATABASE: &str = "d";
const MINUTE_NS: u64 = 60_000_000_000;
const LINES_PER_WRITE: usize = 5_000;
/// A long query has a low priority, so on a busy machine the largest ones take minutes.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(600);

fn write(node: &Node, lines: impl Iterator<Item = String>) {
    for lines in lines.collect::<Vec<_>>().chunks(LINES_PER_WRITE) {
        node.client().write(DATABASE, &lines.join("\n"));
    }
}

/// One point a minute from each host. No point has all fields, so that `last(*)` must read them all. The floats are
/// quarters, whose sums are exact in any order.
fn write_metrics(node: &Node, name: &str, hosts: u64, minutes: Range<u64>, rng: &mut SeededRng) {
    let points = minutes.flat_map(|minute| (0..hosts).map(move |host| (minute, host)));
    let lines = points.map(|(minute, host)| {
        let (zone, rack, rare) = (host % 3, host % 50, host % 4);
        let (float, integer) = (rng.below_u64(400) as f64 / 4.0, rng.below_u64(1_000));
        let tags = format!("host=host-{host},rack=rack-{rack},zone=zone-{zone}");
        let time = minute * MINUTE_NS;
        format!("{name},{tags} f={float},i={integer}i,rare{rare}=1 {time}")
    });
    write(node, lines);
}

/// One line of 1 KB a minute from each host. Odd hosts report at irregular times.
fn write_logs(node: &Node, name: &str, hosts: u64, minutes: Range<u64>, rng: &mut SeededRng) {
    let points = minutes.flat_map(|minute| (0..hosts).map(move |host| (minute, host)));
    let lines = points.map(|(minute, host)| {
        let time = minute * MINUTE_NS + host % 2 * rng.below_u64(MINUTE_NS);
        let text = rng.text(20).repeat(50);
        format!("{name},host=host-{host} text=\"{text}\" {time}")
    });
    write(node, lines);
}

/// Nothing but queries changes the files or takes memory.
pub fn quiet_sandbox() -> Sandbox {
    Sandbox::new().with("compaction", "enabled", "false").with(
        "storage",
        "summary_max_percent",
        "0",
    )
}

fn response(node: &Node, statement: &str) -> String {
    let client = Client::with_timeout(node.url(), QUERY_TIMEOUT);
    client.try_query(DATABASE, statement).unwrap().text()
}

/// Two files and the memtable overlap, and a tombstone hides some points.
#[test]
fn small_limit_gives_the_same_results_as_a_large_one() {
    const HOUR: &str = "WHERE time >= 0 AND time < 60m";
    let statements = [
        "SELECT * FROM logs LIMIT 10".to_owned(),
        "SELECT * FROM logs ORDER BY time DESC LIMIT 100 OFFSET 3000".to_owned(),
        "SELECT * FROM logs GROUP BY host ORDER BY time DESC LIMIT 2".to_owned(),
        "SELECT * FROM logs WHERE text =~ /^[a-z]/".to_owned(),
        "SELECT count(text), first(text), last(text) FROM logs".to_owned(),
        "SELECT last(text) FROM logs GROUP BY *".to_owned(),
        "SELECT * FROM long LIMIT 5".to_owned(),
        "SELECT * FROM long ORDER BY time DESC LIMIT 3000".to_owned(),
        "SELECT last(text) FROM long".to_owned(),
        "SELECT count(text) FROM long WHERE text =~ /^a/ GROUP BY host".to_owned(),
        "SELECT * FROM cpu".to_owned(),
        "SELECT f FROM cpu GROUP BY zone".to_owned(),
        "SELECT * FROM cpu GROUP BY * ORDER BY time DESC LIMIT 1".to_owned(),
        "SELECT last(*) FROM cpu GROUP BY *".to_owned(),
        "SELECT top(i, 500), rack FROM cpu".to_owned(),
        "SELECT bottom(f, host, 5) FROM cpu".to_owned(),
        "SELECT count(x) FROM (SELECT last(f) AS x FROM cpu GROUP BY *)".to_owned(),
        format!("SELECT mean(f), max(i) FROM cpu {HOUR} GROUP BY time(1m), * fill(none)"),
        format!("SELECT median(f) FROM cpu {HOUR} GROUP BY time(1m), rack"),
        format!(
            "SELECT sum(x) FROM (SELECT non_negative_difference(i) AS x FROM cpu GROUP BY *) {HOUR} \
             GROUP BY time(5m), zone ORDER BY time DESC"
        ),
    ];
    let mut rng = SeededRng::new(random::seed());
    let mut sandbox = quiet_sandbox();
    let mut node = sandbox.start();
    node.client().run(&format!("CREATE DATABASE {DATABASE}"));
    write_logs(&node, "long", 1, 0..6_000, &mut rng);
    for (round, minutes) in [0..12, 10..18, 17..20].into_iter().enumerate() {
        if round > 0 {
            node.stop();
            node = sandbox.start();
        }
        write_logs(&node, "logs", 500, minutes.clone(), &mut rng);
        write_metrics(&node, "cpu", 5_000, minutes, &mut rng);
    }
    let delete = "DELETE WHERE host = 'host-7' AND time < 5m";
    let _response = node.client().query(DATABASE, delete);
    let expected = statements.each_ref().map(|text| response(&node, text));
    // Unlike a stop, this leaves the last points in the memtable.
    node.kill();
    sandbox.set("query", "memory_max_mb", "4");
    let node = sandbox.start();
    for (statement, expected) in statements.iter().zip(expected) {
        let actual = response(&node, statement);
        assert!(expected.contains("\"values\""), "{statement}: {expected}");
        let end = &actual[actual.len().saturating_sub(300)..];
        assert!(actual == expected, "{statement}: …{end}");
    }
}

#[test]
fn heavy_statements_take_at_most_twice_the_limit_at_one_and_ten_times_the_size_measured() {
    const LIMIT_MIB: u64 = 16;
    const ALLOWED_MIB: u64 = 2 * LIMIT_MIB + 16;
    const HOUR: &str = "WHERE time >= 0 AND time < 60m";
    let mut rng = SeededRng::new(random::seed());
    let mut sandbox = quiet_sandbox();
    let node = sandbox.start();
    node.client().run(&format!("CREATE DATABASE {DATABASE}"));
    for size in [1, 10] {
        write_logs(&node, &format!("logs{size}"), 60 * size, 0..100, &mut rng);
        write_metrics(&node, &format!("cpu{size}"), 5_000 * size, 0..10, &mut rng);
    }
    node.stop();
    sandbox.set("server", "memory_mb", "256");
    sandbox.set("query", "memory_max_mb", &LIMIT_MIB.to_string());
    let mut failures = Vec::new();
    for (select, may_be_refused) in [
        ("* FROM logs#".to_owned(), false),
        ("* FROM logs# LIMIT 10".to_owned(), false),
        ("* FROM cpu#".to_owned(), false),
        ("last(*) FROM cpu# GROUP BY *".to_owned(), false),
        (
            format!("mean(f) FROM cpu# {HOUR} GROUP BY time(1m), * fill(none)"),
            false,
        ),
        (
            format!(
                "sum(x) FROM (SELECT difference(i) AS x FROM cpu# GROUP BY *) {HOUR} GROUP BY time(5m)"
            ),
            false,
        ),
        ("sample(f, 1000000), * FROM cpu#".to_owned(), true),
        ("top(f, 1000000), * FROM cpu#".to_owned(), true),
    ] {
        // A process's peak never falls, so each statement gets a new one.
        let node = sandbox.start();
        let _warm_up = response(&node, "SELECT * FROM cpu1 WHERE host = 'host-0'");
        let before_mib = node.resident_bytes() >> 20;
        for size in ["1", "10"] {
            let statement = format!("SELECT {}", select.replace('#', size));
            let response = response(&node, &statement);
            let growth_mib = node.peak_mib().saturating_sub(before_mib);
            let is_answered = response.contains("\"values\"") && !response.contains("\"error\"");
            let is_refused = response.contains("query.memory_max_mb");
            eprintln!("{growth_mib} MiB, answered: {is_answered}: {statement}");
            if growth_mib > ALLOWED_MIB || !(is_answered || may_be_refused && is_refused) {
                failures.push(statement);
            }
        }
        node.kill();
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn long_subquery_is_not_copied_for_each_level_around_it_measured() {
    let sandbox = quiet_sandbox();
    let node = sandbox.start();
    node.client().run(&format!("CREATE DATABASE {DATABASE}"));
    node.client().write(DATABASE, "m v=7 1");
    let inner = format!("SELECT v FROM m WHERE host != '{}'", "x".repeat(2 << 20));
    let statement = format!(
        "{}{inner}{}",
        "SELECT v FROM (".repeat(100),
        ")".repeat(100)
    );
    let body = format!("db={DATABASE}&q={}", url_encode(&statement));
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let before_mib = node.peak_mib();

    let reply = node.client().send("POST", "/query", &form, &body).unwrap();

    assert!(reply.text().contains(",7]]"), "{}", reply.text());
    let growth_mib = node.peak_mib().saturating_sub(before_mib);
    assert!(growth_mib < 100, "{growth_mib} MiB");
}

#[test]
fn list_of_hosts_too_long_to_compile_selects_those_hosts_and_the_series_without_one() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(&format!("CREATE DATABASE {DATABASE}"));
    client.write(
        DATABASE,
        "m,host=a.b v=1 0\nm,host=axb v=2 0\nm,host=a.bc v=4 0\nm v=8 0",
    );
    let mut rng = SeededRng::new(random::seed());
    let others: Vec<String> = (0..10_000).map(|_| rng.text(40)).collect();
    let pattern = format!(r"/^(a\.b||{})$/", others.join("|"));

    for (operator, sum) in [("=~", 9), ("!~", 6)] {
        let statement = format!("SELECT sum(v) FROM m WHERE host {operator} {pattern}");
        let headers = [("Content-Type", "application/vnd.influxql")];
        let reply = client.send(
            "POST",
            &format!("/query?db={DATABASE}"),
            &headers,
            &statement,
        );
        let result = &reply.unwrap().json()["results"][0];
        assert_eq!(result["series"][0]["values"][0][1], sum, "{operator}");

        let script = format!(
            r#"from(bucket: "{DATABASE}") |> range(start: 0) |> filter(fn: (r) => r.host {operator} {pattern})
                |> group() |> sum() |> keep(columns: ["_value"])"#
        );
        let headers = [("Content-Type", "application/vnd.flux")];
        let reply = client.send("POST", "/api/v2/query", &headers, &script);
        let text = reply.unwrap().text();
        assert!(text.trim_end().ends_with(&format!(",{sum}")), "{text:.300}");
    }
}
