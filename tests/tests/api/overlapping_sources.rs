//! Queries that are answered without reading all points, on series whose points are in several overlapping sources.

use std::collections::BTreeMap;
use std::time::Duration;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox, wait};

const START_S: u64 = 1_704_067_200;
const HOSTS: usize = 8;
const LOADS: usize = 5;

/// The second field is rare, and the third one is in every point.
const FIELDS: [&str; 3] = ["v", "w", "n"];

/// The values of each point, by host and second.
type Points = BTreeMap<(usize, u64), [Option<u64>; 3]>;

/// Random points for some of the hosts. Each batch is mostly later than the previous one, but overlaps it.
fn random_batch(random: &mut SeededRng, number: usize, points: &mut Points) -> String {
    let mut lines = String::new();
    for host in 0..HOSTS {
        if host > 0 && random.below(4) == 0 {
            continue;
        }
        for _ in 0..1 + random.below(12) {
            let second = number as u64 * 40 + random.between(0, 60);
            let v = (random.below(4) > 0).then(|| random.between(0, 999));
            let w = (v.is_none() || random.below(3) == 0).then(|| random.between(0, 999));
            let stored = points.entry((host, second)).or_default();
            let mut fields = Vec::new();
            for (field_index, value) in [v, w, Some(second)].into_iter().enumerate() {
                if let Some(value) = value {
                    stored[field_index] = Some(value);
                    fields.push(format!("{}={value}i", FIELDS[field_index]));
                }
            }
            let fields = fields.join(",");
            lines += &format!("m,host=h{host} {fields} {}000000000\n", START_S + second);
        }
    }
    lines
}

/// The time and value that a function returns for a host's points within a time range.
fn expected(
    points: &Points,
    function: &str,
    host: usize,
    field: usize,
    until: u64,
) -> Option<(u64, u64)> {
    let mut values = points
        .range((host, 0)..(host, until))
        .filter_map(|((_, second), values)| Some((START_S + second, values[field]?)));
    match function {
        "first" => values.next(),
        "last" => values.next_back(),
        _ => {
            let count = values.count() as u64;
            (count > 0).then_some((0, count))
        }
    }
}

fn query_per_host(client: &Client, statement: &str) -> Vec<(usize, u64, u64)> {
    let response = client.query("db", statement);
    let series = response["results"][0]["series"].as_array();
    let rows = series.into_iter().flatten().map(|series| {
        let host = series["tags"]["host"].as_str().expect("a host");
        let row = &series["values"][0];
        let time = row[0].as_u64().expect("a time") / 1_000_000_000;
        let host = host[1..].parse().expect("a number");
        (host, time, row[1].as_u64().expect("a value"))
    });
    rows.collect()
}

#[test]
fn first_last_and_count_are_correct_across_sources() {
    let mut random = SeededRng::new(seed());
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut points = Points::new();
    for number in 0..LOADS {
        let lines = random_batch(&mut random, number, &mut points);
        client.write("db", &lines);
        // The last batch usually stays in memory.
        if number + 1 < LOADS {
            wait::until("the flush", Duration::from_secs(30), || {
                let text = client.get("/metrics").text();
                text.contains("\nhyperbytedb_memtable_bytes 0\n")
                    .then_some(())
            });
        }
    }
    for _ in 0..200 {
        let field_index = random.below(FIELDS.len());
        let until = random.between(1, 260);
        let function = ["first", "last", "count"][random.below(3)];
        let statement = format!(
            "SELECT {function}({}) FROM m WHERE time < {}s GROUP BY host",
            FIELDS[field_index],
            START_S + until,
        );
        let expected = (0..HOSTS).filter_map(|host| {
            let (time, value) = expected(&points, function, host, field_index, until)?;
            Some((host, time, value))
        });
        let expected: Vec<_> = expected.collect();
        assert_eq!(query_per_host(client, &statement), expected, "{statement}");
    }
}
