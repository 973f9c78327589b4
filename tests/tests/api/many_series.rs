//! Aggregates over files with so many series that their lists of series are streamed.

use std::collections::BTreeMap;
use std::fmt::Write;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Node, Sandbox};

/// The hosts of one file.
const FILE_HOSTS: u64 = 40_000;
const REGIONS: u64 = 5;
const SECONDS: u64 = 20;

/// The value of each host and second.
type Points = BTreeMap<(u64, u64), u64>;

/// Writes one or two points for each host, and restarts the node so that they are in a file of their own.
fn write_file(
    sandbox: &Sandbox,
    node: Node,
    hosts: std::ops::Range<u64>,
    rng: &mut SeededRng,
    points: &mut Points,
) -> Node {
    let mut lines = String::new();
    for host in hosts {
        for _ in 0..=rng.below(2) {
            let (second, value) = (rng.below_u64(SECONDS), rng.below_u64(1000));
            points.insert((host, second), value);
            let region = host % REGIONS;
            writeln!(
                lines,
                "m,host=h{host},region=r{region} v={value}i {second}000000000"
            )
            .unwrap();
        }
    }
    node.client().write("db", &lines);
    node.stop();
    sandbox.start()
}

/// Compares the sum or the count of each region with the model.
fn check(
    client: &Client,
    points: &Points,
    function: &str,
    condition: &str,
    keep: &dyn Fn(u64, u64, u64) -> bool,
) {
    let mut expected = BTreeMap::new();
    for (&(host, second), &value) in points {
        if keep(host, second, value) {
            let total = expected.entry(format!("r{}", host % REGIONS)).or_insert(0);
            *total += if function == "sum" { value } else { 1 };
        }
    }
    let statement = format!("SELECT {function}(v) FROM m {condition} GROUP BY region");
    let response = client.query("db", &statement);
    let series = response["results"][0]["series"].as_array().unwrap().iter();
    let totals = series.map(|series| {
        let region = series["tags"]["region"].as_str().unwrap();
        (region.to_owned(), series["values"][0][1].as_u64().unwrap())
    });
    assert_eq!(totals.collect::<BTreeMap<_, _>>(), expected, "{statement}");
}

fn check_all(client: &Client, points: &Points) {
    for function in ["sum", "count"] {
        let check = |condition, keep| check(client, points, function, condition, keep);
        check("", &|_, _, _| true);
        check("WHERE time >= 5s AND time < 12s", &|_, second, _| {
            (5..12).contains(&second)
        });
        check("WHERE region != 'r1'", &|host, _, _| host % REGIONS != 1);
        check("WHERE v > 700", &|_, _, value| value > 700);
    }
}

fn footer_cache_metric(client: &Client, name: &str) -> u64 {
    let prefix = format!("hyperbytedb_footer_cache_{name} ");
    let metrics = client.get("/metrics").text();
    let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
    value.unwrap().parse().unwrap()
}

#[test]
fn repeated_query_for_one_series_reads_no_footer_although_the_keys_exceed_the_cache() {
    const FILES: u64 = 4;
    let sandbox =
        Sandbox::new()
            .with("query", "footer_cache_mb", "1")
            .with("compaction", "enabled", "false");
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let label = "x".repeat(1_000);
    for time in 0..FILES {
        let lines: Vec<String> = (0..500)
            .map(|host| format!("m,host=h{host},label={label} v={host}i {time}"))
            .collect();
        node.client().write("db", &lines.join("\n"));
        node.stop();
        node = sandbox.start();
    }

    let client = node.client();
    let misses = [7, 8].map(|host| {
        let response = client.query(
            "db",
            &format!("SELECT sum(v) FROM m WHERE host = 'h{host}'"),
        );
        assert_eq!(
            response["results"][0]["series"][0]["values"][0][1],
            host * FILES
        );
        assert_eq!(footer_cache_metric(client, "entries"), FILES);
        footer_cache_metric(client, "misses_total")
    });
    assert!(misses[0] >= FILES, "{misses:?}");
    assert_eq!(misses[1], misses[0]);
}

#[test]
fn aggregates_of_very_many_series_match_a_model_and_decode_no_list_of_series() {
    let mut rng = SeededRng::new(seed());
    let sandbox = Sandbox::new()
        .with("query", "memory_max_mb", "12")
        .with("compaction", "enabled", "false")
        .with("cardinality", "max_tag_values_per_measurement", "0");
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut points = Points::new();
    // The files overlap in time, but share no series.
    for first in [0, FILE_HOSTS] {
        node = write_file(
            &sandbox,
            node,
            first..first + FILE_HOSTS,
            &mut rng,
            &mut points,
        );
    }
    let client = node.client();
    // The first aggregate finds out that the files need no merge, even though it selects only some series.
    let in_most_regions = |host, _, _| host % REGIONS != 1;
    check(
        client,
        &points,
        "sum",
        "WHERE region != 'r1'",
        &in_most_regions,
    );
    check_all(client, &points);
    // A decoded list takes 48 bytes for each series.
    assert!(footer_cache_metric(client, "bytes") < 2 * FILE_HOSTS * 20);

    // A query of one series decodes the lists, which the streams then use.
    check(
        client,
        &points,
        "sum",
        "WHERE host = 'h7'",
        &|host, _, _| host == 7,
    );
    assert!(footer_cache_metric(client, "bytes") > 2 * FILE_HOSTS * 48);
    check_all(client, &points);

    // Some of these points overwrite earlier ones, first from a file and then from memory.
    let node = write_file(
        &sandbox,
        node,
        FILE_HOSTS - 100..FILE_HOSTS + 100,
        &mut rng,
        &mut points,
    );
    check_all(node.client(), &points);
    let (&(host, second), value) = points.iter_mut().next().unwrap();
    *value = 5000;
    let line = format!("m,host=h{host},region=r0 v=5000i {second}000000000");
    node.client().write("db", &line);
    check_all(node.client(), &points);
}
