//! Random meters with false zeros and restarts. The model has all readings in a list, from which it deletes the dropouts.

use std::collections::BTreeMap;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, setting};

use super::totals::{backfill, create_database, sandbox};
use super::{HOUR_NS, MONDAY, write};

const HOURS: i64 = 400;
const METERS: [&str; 3] = ["a", "b", "c"];

/// What each reading but the first adds, by its time.
pub(super) fn model_changes(readings: impl IntoIterator<Item = (i64, f64)>) -> BTreeMap<i64, f64> {
    let mut kept: Vec<f64> = Vec::new();
    let mut changes = BTreeMap::new();
    for (time, reading) in readings {
        let zeros = kept.iter().rev().take_while(|value| **value == 0.0).count();
        let mut earlier = kept[..kept.len() - zeros].to_vec();
        earlier.dedup();
        if earlier == [reading] && reading >= 100.0 {
            kept.truncate(kept.len() - zeros);
        } else if let [.., _, level] = earlier[..] {
            let mut steps = earlier
                .windows(2)
                .rev()
                .take(2)
                .map(|pair| pair[1] - pair[0]);
            let is_small = |step: f64| step.abs() * 10.0 < level;
            if is_small(reading - level) && steps.all(is_small) {
                kept.truncate(kept.len() - zeros);
            }
        }

        if let Some(before) = kept.last() {
            let has_restarted = (0.0..before * 9.0).contains(&(reading * 10.0));
            changes.insert(
                time,
                if has_restarted {
                    reading
                } else {
                    reading - before
                },
            );
        }
        kept.push(reading);
    }
    changes
}

/// One reading for each hour. The level stays low, so that changes of both more and less than a tenth are common.
fn random_readings(rng: &mut SeededRng) -> Vec<(i64, f64)> {
    let mut level = 100;
    let mut readings = Vec::new();
    while readings.len() < HOURS as usize {
        level = match rng.below(20) {
            0 => 20 + rng.below(150),
            1..=5 => level,
            _ => (level + rng.below(14)).saturating_sub(3),
        };
        let value = if rng.below(4) == 0 { 0 } else { level };
        let repeats = if rng.below(40) == 0 { 20 } else { 1 };
        readings.extend(vec![value as f64; repeats]);
    }
    (1..=HOURS).zip(readings).collect()
}

/// The results of a statement by meter and hour.
fn ask(client: &Client, statement: &str) -> BTreeMap<(String, i64), f64> {
    let document = client.query("db", statement);
    let mut results = BTreeMap::new();
    for series in document["results"][0]["series"].as_array().unwrap() {
        for row in series["values"].as_array().unwrap() {
            let meter = series["tags"]["id"].as_str().unwrap().to_owned();
            let hour = (row[0].as_i64().unwrap() - MONDAY) / HOUR_NS;
            results.insert((meter, hour), row[1].as_f64().unwrap());
        }
    }
    results
}

#[test]
fn random_meters_with_zeros_give_the_totals_of_a_model_in_any_range_and_when_they_are_stored() {
    let mut rng = SeededRng::new(seed());
    let sandbox = sandbox();
    let node = sandbox.start();
    let client = node.client();
    create_database(client, "INF");
    let mut expected = BTreeMap::new();
    for meter in METERS {
        // The last meter stays in the memtable.
        client.flush();
        let readings = random_readings(&mut rng);
        let lines: Vec<_> = readings
            .iter()
            .map(|(hour, value)| (format!("m,id={meter},odd={} v={value}", hour % 2), *hour))
            .collect();
        write(
            client,
            &Vec::from_iter(lines.iter().map(|(line, hour)| (line.as_str(), *hour))),
        );
        for (hour, change) in model_changes(readings) {
            expected.insert((meter.to_owned(), hour - 1), change);
        }
    }
    let source = "FROM (SELECT v FROM m GROUP BY id)";

    for _ in 0..setting::size(100, 1000) {
        let start = 1 + rng.below(HOURS as usize - 1) as i64;
        let end = start + 1 + rng.below(6) as i64;
        let statement = format!(
            "SELECT increase(v) {source} WHERE time >= {MONDAY} + {start}h AND time < {MONDAY} + {end}h \
             GROUP BY time(1h), id fill(none)"
        );

        let mut in_range = expected.clone();
        in_range.retain(|(_, hour), _| (start..end).contains(hour));
        assert_eq!(ask(client, &statement), in_range, "{statement}");
    }

    backfill(
        client,
        &format!(
            "CREATE CONTINUOUS QUERY q ON db BACKFILL BEGIN SELECT increase(v) INTO archive.used {source} GROUP BY time(1h), id END"
        ),
    );
    assert_eq!(
        ask(client, "SELECT increase FROM archive.used GROUP BY id"),
        expected
    );
}
