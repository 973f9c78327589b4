//! Random heat pumps whose tag `from` flips, and whose fields arrive in separate points, often with the same time.
//!
//! The model merges the points of a pump in advance, and then looks up each field's value in each hour.

use std::collections::BTreeMap;
use std::ops::Range;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox, setting};

use super::{HOUR_NS, MONDAY, write};

const HOURS: usize = 96;
const BUCKET_HOURS: i64 = 6;
const PUMPS: [&str; 2] = ["a", "b"];
const FIELDS: [&str; 3] = ["v", "mode", "level"];

/// A condition, the fields that it names, and its meaning for the values of [`FIELDS`].
type Condition = (&'static str, &'static [usize], fn([i64; 3]) -> bool);

const CONDITIONS: [Condition; 5] = [
    ("v < 70", &[0], |[v, _, _]| v < 70),
    ("mode = 'm1'", &[1], |[_, mode, _]| mode == 1),
    ("mode != 'm1' AND v > 20", &[0, 1], |[v, mode, _]| {
        mode != 1 && v > 20
    }),
    (
        "(mode = 'm2' OR level > 50)",
        &[1, 2],
        |[_, mode, level]| mode == 2 || level > 50,
    ),
    ("v > level", &[0, 2], |[v, _, level]| v > level),
];

/// For each of [`FIELDS`], the largest value of each hour that has one.
type Pump = [BTreeMap<i64, i64>; 3];
/// The results by pump and first hour of the bucket, without the rows that have only nulls.
type Results = BTreeMap<(String, i64), Vec<Option<f64>>>;

/// Writes points under three values of `from` that no earlier round has used.
fn write_points(client: &Client, rng: &mut SeededRng, round: usize, pumps: &mut [Pump]) {
    let mut points = BTreeMap::new();
    for _ in 0..120 {
        let key = (
            rng.below(PUMPS.len()),
            rng.below(3),
            rng.below(FIELDS.len()),
            rng.below(HOURS) as i64,
        );
        points.insert(key, rng.below(100) as i64);
    }

    let mut lines = Vec::new();
    for ((pump, from, field, hour), number) in points {
        let (value, text) = match FIELDS[field] {
            "mode" => (number % 3, format!("\"m{}\"", number % 3)),
            "level" => (number, format!("{number}i")),
            _ => (number, number.to_string()),
        };
        let largest = pumps[pump][field].entry(hour).or_default();
        *largest = value.max(*largest);
        lines.push((
            format!(
                "m,from=s{round}{from},id={} {}={text}",
                PUMPS[pump], FIELDS[field]
            ),
            hour,
        ));
    }
    let lines: Vec<(&str, i64)> = lines
        .iter()
        .map(|(line, hour)| (line.as_str(), *hour))
        .collect();
    write(client, &lines);
}

fn ask(client: &Client, statement: &str) -> Results {
    let document = client.query("db", statement);

    let mut results = Results::new();
    for series in document["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten()
    {
        for row in series["values"].as_array().unwrap() {
            let pump = series["tags"]["id"].as_str().unwrap().to_owned();
            let hour = (row[0].as_i64().unwrap() - MONDAY) / HOUR_NS;
            let cells = row.as_array().unwrap()[1..].iter();
            results.insert((pump, hour), cells.map(|cell| cell.as_f64()).collect());
        }
    }
    results.retain(|_, values| values.iter().any(Option::is_some));
    results
}

/// Computes the results of each pump from the hours of each bucket.
fn expect(
    pumps: &[Pump],
    hours: &Range<i64>,
    compute: impl Fn(&Pump, Range<i64>) -> Option<Vec<Option<f64>>>,
) -> Results {
    let mut results = Results::new();
    for (name, pump) in PUMPS.iter().zip(pumps) {
        for start in (0..hours.end).step_by(BUCKET_HOURS as usize) {
            let bucket = start.max(hours.start)..hours.end.min(start + BUCKET_HOURS);
            results
                .extend(compute(pump, bucket).map(|values| (((*name).to_owned(), start), values)));
        }
    }
    results
}

/// The `integral`, `time_held`, `min` and `last` of `v`.
fn held_results(
    pump: &Pump,
    hours: Range<i64>,
    condition: Condition,
    limit: i64,
) -> Option<Vec<Option<f64>>> {
    let (_, named_fields, is_met) = condition;
    let mut has_held = false;
    let mut values = Vec::new();
    for hour in hours {
        let held = pump.each_ref().map(|field| {
            let (since, value) = field.range(..=hour).next_back()?;
            (hour - since < limit).then_some(*value)
        });
        if let Some(v) = held[0]
            && named_fields.iter().all(|field| held[*field].is_some())
        {
            has_held = true;
            if is_met(held.map(Option::unwrap_or_default)) {
                values.push(v as f64);
            }
        }
    }

    let min = values.iter().copied().reduce(f64::min);
    has_held.then(|| {
        vec![
            Some(values.iter().sum()),
            Some(values.len() as f64),
            min,
            values.last().copied(),
        ]
    })
}

fn increase(pump: &Pump, hours: Range<i64>) -> Option<Vec<Option<f64>>> {
    let change = |hour: i64| {
        let reading = *pump[0].get(&(hour + 1))?;
        let before = *pump[0].range(..=hour).next_back()?.1;
        Some(if reading * 10 < before * 9 {
            reading
        } else {
            reading - before
        })
    };
    let total = hours.filter_map(change).reduce(|a, b| a + b)?;
    Some(vec![Some(total as f64)])
}

fn check_random_question(client: &Client, rng: &mut SeededRng, pumps: &[Pump]) -> usize {
    let start = rng.below(HOURS) as i64;
    let hours = start..start + rng.between(1, 40) as i64;
    let condition = CONDITIONS[rng.below(CONDITIONS.len())];
    let limit = [1, 4, 100][rng.below(3)];
    let source = format!(
        "FROM (SELECT v, mode, level FROM m GROUP BY id) WHERE time >= {} AND time < {}",
        MONDAY + hours.start * HOUR_NS,
        MONDAY + hours.end * HOUR_NS
    );
    let grouping = format!("GROUP BY time({BUCKET_HOURS}h), *");

    let statement = format!("SELECT increase(v) {source} {grouping}");
    assert_eq!(
        ask(client, &statement),
        expect(pumps, &hours, increase),
        "{statement}"
    );

    let statement = format!(
        "SELECT round(integral(v, 1h)), time_held(v, 1h), min(v), last(v) {source} AND {} {grouping} fill(hold, {limit}h)",
        condition.0
    );
    let expected = expect(pumps, &hours, |pump, bucket| {
        held_results(pump, bucket, condition, limit)
    });
    assert_eq!(ask(client, &statement), expected, "{statement}");
    expected.len()
}

#[test]
fn merged_series_with_conditions_on_other_fields_give_the_results_of_a_model() {
    let mut rng = SeededRng::new(seed());
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut pumps = vec![Pump::default(); PUMPS.len()];

    // The points are in the memtable, in a file, in both, and in two files.
    let mut row_count = 0;
    for round in 0..4 {
        if round % 2 == 0 {
            write_points(client, &mut rng, round, &mut pumps);
        } else {
            client.flush();
        }
        for _ in 0..setting::size(25, 250) {
            row_count += check_random_question(client, &mut rng, &pumps);
        }
    }

    assert!(row_count > 0, "no question had an answer");
}
