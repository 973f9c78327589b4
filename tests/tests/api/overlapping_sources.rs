//! Queries that are answered without reading all points, on series that are spread over overlapping data files and the
//! memtable.

use std::collections::BTreeMap;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox, wait};

const START_S: u64 = 1_704_067_200;
const HOSTS: usize = 8;
const BATCH_COUNT: usize = 5;

/// In the generated points, `v` is usually present, `w` is present less often, and `n` is always present.
const FIELDS: [&str; 3] = ["v", "w", "n"];

/// The values of each point, by host and second.
type Points = BTreeMap<(usize, u64), [Option<u64>; 3]>;

/// Random points for some of the hosts. Each batch is mostly later than the previous one, but overlaps it.
fn random_batch(rng: &mut SeededRng, number: usize, points: &mut Points) -> String {
    let mut lines = String::new();
    for host in 0..HOSTS {
        if host > 0 && rng.below(4) == 0 {
            continue;
        }
        for _ in 0..1 + rng.below(12) {
            let second = number as u64 * 40 + rng.between(0, 60);
            let v = (rng.below(4) > 0).then(|| rng.between(0, 999));
            let w = (v.is_none() || rng.below(3) == 0).then(|| rng.between(0, 999));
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
fn expected_result(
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
fn first_last_and_count_are_correct_when_files_and_memtable_overlap() {
    let mut rng = SeededRng::new(seed());
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut points = Points::new();
    for number in 0..BATCH_COUNT {
        let lines = random_batch(&mut rng, number, &mut points);
        client.write("db", &lines);
        // The last batch usually stays in memory.
        if number + 1 < BATCH_COUNT {
            wait::until("the flush", || {
                let text = client.get("/metrics").text();
                text.contains("\nhyperbytedb_memtable_bytes 0\n")
                    .then_some(())
            });
        }
    }
    for _ in 0..200 {
        let field_index = rng.below(FIELDS.len());
        let until = rng.between(1, 260);
        let function = ["first", "last", "count"][rng.below(3)];
        let statement = format!(
            "SELECT {function}({}) FROM m WHERE time < {}s GROUP BY host",
            FIELDS[field_index],
            START_S + until,
        );
        let expected = (0..HOSTS).filter_map(|host| {
            let (time, value) = expected_result(&points, function, host, field_index, until)?;
            Some((host, time, value))
        });
        let expected: Vec<_> = expected.collect();
        assert_eq!(query_per_host(client, &statement), expected, "{statement}");
    }
}
