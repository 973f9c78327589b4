//! `SHOW TAG VALUES` must be exact whether it samples series, tests all of them, or is too long for its first attempt.

use std::collections::BTreeSet;

use process_tests::Sandbox;
use process_tests::random::{SeededRng, seed};

/// More values than a request may list on the thread that received it.
const SERIES: u64 = 10_000;
const KEYS: [&str; 3] = ["host", "rack", "zone"];

struct Point {
    /// The values of [`KEYS`].
    tags: [String; 3],
    time: u64,
}

/// A condition on tags, and the same as a function.
type Condition = (&'static str, fn(&[String; 3]) -> bool);

const CONDITIONS: [Condition; 6] = [
    ("host != ''", |_| true),
    ("host =~ /^.*$/ AND zone = 'z1'", |tags| tags[2] == "z1"),
    ("host =~ /77$/", |tags| tags[0].ends_with("77")),
    ("host !~ /1/", |tags| !tags[0].contains('1')),
    ("host =~ /none/", |_| false),
    ("rack =~ /^(r1|r22)$/", |tags| {
        tags[1] == "r1" || tags[1] == "r22"
    }),
];

fn random_points(rng: &mut SeededRng) -> Vec<Point> {
    let mut points = Vec::new();
    for n in 0..SERIES {
        let tags = [
            format!("h{}", n * 7_919 % SERIES),
            format!("r{}", n % 40),
            format!("z{}", n * 3 / SERIES),
        ];
        for time in [n, n + rng.below_u64(200)] {
            let tags = tags.clone();
            points.push(Point { tags, time });
        }
    }
    points
}

#[test]
fn tag_values_match_a_model_in_memory_and_in_files() {
    let mut rng = SeededRng::new(seed());
    let mut points = random_points(&mut rng);
    let sandbox = Sandbox::new();
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let lines = points.iter().map(|Point { tags, time }| {
        let [host, rack, zone] = tags;
        format!("m,host={host},rack={rack},zone={zone} v=1 {time}\n")
    });
    node.client().write("db", &lines.collect::<String>());
    for is_restarted in [false, true] {
        if is_restarted {
            node.stop();
            node = sandbox.start();
            let delete = "DELETE FROM m WHERE rack =~ /2/ AND time > 5000";
            assert!(node.client().rows("db", delete).is_empty());
            points.retain(|point| !(point.tags[1].contains('2') && point.time > 5_000));
        }
        for _ in 0..100 {
            let key = rng.below(KEYS.len());
            let (condition, matches) = CONDITIONS[rng.below(CONDITIONS.len())];
            let first = [0, rng.below_u64(SERIES)][rng.below(2)];
            let last = first + [10, 1_000, 2 * SERIES][rng.below(3)];
            let (limit, offset) = ([1, 5, 100_000][rng.below(3)], rng.below(3));
            let statement = format!(
                "SHOW TAG VALUES WITH KEY = {} WHERE {condition} AND time >= {first} AND time <= {last} \
                 LIMIT {limit} OFFSET {offset}",
                KEYS[key]
            );
            let selected = points
                .iter()
                .filter(|point| (first..=last).contains(&point.time) && matches(&point.tags));
            let values: BTreeSet<&str> = selected.map(|point| point.tags[key].as_str()).collect();
            let expected: Vec<&str> = values.into_iter().skip(offset).take(limit).collect();
            let rows = node.client().rows("db", &statement);
            let actual: Vec<&str> = rows.iter().map(|row| row[1].as_str().unwrap()).collect();
            assert_eq!(actual, expected, "{statement}");
        }
    }
}
