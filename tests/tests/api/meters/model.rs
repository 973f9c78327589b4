//! Random sensors in the ten days around the end of March 2024, when Berlin's clocks and the month both changed.
//!
//! The model knows nothing of steps or earlier points. It cuts time into ticks of half an hour, and looks up each series'
//! value in each tick.

use std::collections::BTreeMap;
use std::ops::Range;

use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Sandbox, setting};

use super::dropouts::model_changes;
use super::{DAY_NS, HOUR_NS};

const TICK_NS: i64 = HOUR_NS / 2;
const MILLISECOND_NS: i64 = 1_000_000;
/// Midnight in Berlin on 1 April, after a day of 23 hours.
const APRIL: i64 = 19_814 * DAY_NS - 2 * HOUR_NS;
const MARCH: i64 = APRIL - 31 * DAY_NS + HOUR_NS;
const MAY: i64 = APRIL + 30 * DAY_NS;
const CLOCK_CHANGE: i64 = APRIL - 21 * HOUR_NS;
const TIMES: Range<i64> = APRIL - 5 * DAY_NS..APRIL + 5 * DAY_NS;

/// The `id` and `room` of each series.
const PLUGS: [(&str, &str); 4] = [("a", "shed"), ("b", "hall"), ("c", "hall"), ("d", "hall")];
const CALLS: &str =
    "integral(v, 1h), time_held(v, 1h), increase(v), mean(v), min(v), max(v), last(v)";
/// The results of this many leading calls can be added up.
const ADDITIVE_CALLS: usize = 3;

/// The values of a series by time.
type Series = BTreeMap<i64, f64>;
/// The results of the calls by group and bucket, without the rows that have only nulls.
type Results = BTreeMap<(String, i64), Vec<Option<f64>>>;

fn pick<T: Copy>(rng: &mut SeededRng, choices: &[T]) -> T {
    choices[rng.below(choices.len())]
}

/// The start of a random tick, and often of a day.
fn random_tick(rng: &mut SeededRng) -> i64 {
    let ticks = (TIMES.end - TIMES.start) / TICK_NS;
    let time = TIMES.start + rng.below_u64(ticks as u64) as i64 * TICK_NS;
    pick(rng, &[time, time, time, bucket_start("1d", time)])
}

fn bucket_start(interval: &str, time: i64) -> i64 {
    let midnight_before = |other_midnight: i64| time - (time - other_midnight).rem_euclid(DAY_NS);
    match interval {
        "1h" => time - time % HOUR_NS,
        "1d" if time >= APRIL => midnight_before(APRIL),
        "1d" if time >= CLOCK_CHANGE => APRIL - 23 * HOUR_NS,
        "1d" => midnight_before(MARCH),
        _ if time >= APRIL => APRIL,
        _ => MARCH,
    }
}

/// Writes readings that rise, dip, restart and fall below zero. They interleave with those that `plugs` has already, and
/// overwrite some. Each lies after the start of a tick by one of `offsets`.
fn write_readings(client: &Client, rng: &mut SeededRng, plugs: &mut [Series], offsets: &[i64]) {
    let mut lines = Vec::new();
    for ((id, room), series) in PLUGS.iter().zip(plugs) {
        let count = pick(rng, &[1, 8, 40]);
        let mut times: Vec<i64> = (0..count)
            .map(|_| random_tick(rng) + pick(rng, offsets))
            .collect();
        times.sort_unstable();

        let mut reading = rng.below(400) as f64;
        for time in times {
            let rise = reading + rng.below(200) as f64 / 4.0;
            reading = pick(
                rng,
                &[rise, rise, rise, rise, reading, reading - 1.0, 0.0, 7.0],
            );
            series.insert(time, reading);
            lines.push(format!("m,id={id},room={room} v={reading} {time}"));
            // A point without the field must not end its value.
            lines.push(format!(
                "m,id={id},room={room} other=1 {}",
                random_tick(rng)
            ));
        }
    }
    client.write("db", &lines.join("\n"));
}

/// Calls `check` with the points in the memtable, in files, and in both with a delete between them.
fn check_in_all_states(offsets: &[i64], check: impl Fn(&Client, &mut SeededRng, &[Series])) {
    let mut rng = SeededRng::new(seed());
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    let mut plugs = vec![Series::new(); PLUGS.len()];

    write_readings(client, &mut rng, &mut plugs, offsets);
    check(client, &mut rng, &plugs);

    client.flush();
    check(client, &mut rng, &plugs);

    let start = random_tick(&mut rng);
    let deleted = start..start + 2 * DAY_NS;
    let _deleted = client.query("db", &format!("DELETE FROM m WHERE {}", between(&deleted)));
    for series in &mut plugs {
        series.retain(|time, _| !deleted.contains(time));
    }
    write_readings(client, &mut rng, &mut plugs, offsets);
    check(client, &mut rng, &plugs);
}

fn between(times: &Range<i64>) -> String {
    format!("time >= {} AND time < {}", times.start, times.end)
}

/// A statement with all the calls.
#[derive(Clone)]
struct Question {
    times: Range<i64>,
    interval: Option<&'static str>,
    /// A tag to group by. No series has the tag `none`.
    key: &'static str,
    limit_ns: i64,
    /// If set, only greater values meet the condition.
    bound: Option<f64>,
}

impl Question {
    fn random(rng: &mut SeededRng) -> Self {
        let start = random_tick(rng);
        Self {
            times: start..start + rng.between(1, 200) as i64 * TICK_NS,
            interval: pick(rng, &[None, Some("1h"), Some("1d"), Some("1mo")]),
            key: pick(rng, &["none", "id", "room"]),
            limit_ns: pick(rng, &[TICK_NS, 5 * HOUR_NS, DAY_NS, 40 * DAY_NS]),
            bound: pick(rng, &[None, Some(0.0), Some(100.0)]),
        }
    }

    fn statement(&self) -> String {
        let condition = self
            .bound
            .map_or(String::new(), |bound| format!(" AND v > {bound}"));
        let buckets = self
            .interval
            .map_or(String::new(), |interval| format!(", time({interval})"));
        format!(
            "SELECT {CALLS} FROM m WHERE {}{condition} GROUP BY {}{buckets} fill(hold, {}ns) tz('Europe/Berlin')",
            between(&self.times),
            self.key,
            self.limit_ns
        )
    }

    fn ask(&self, client: &Client) -> Results {
        let document = client.query("db", &self.statement());
        let mut results = Results::new();
        for series in document["results"][0]["series"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let group = series["tags"][self.key].as_str().unwrap();
            for row in series["values"].as_array().unwrap() {
                let values = row.as_array().unwrap()[1..]
                    .iter()
                    .map(|value| value.as_f64())
                    .collect();
                results.insert((group.to_owned(), row[0].as_i64().unwrap()), values);
            }
        }
        results.retain(|_, values| values.iter().any(Option::is_some));
        results
    }

    fn accepts(&self, value: f64) -> bool {
        self.bound.is_none_or(|bound| value > bound)
    }

    /// What the model answers.
    fn expect(&self, plugs: &[Series]) -> Results {
        let mut buckets: BTreeMap<(String, i64), Observations> = BTreeMap::new();
        for ((id, room), series) in PLUGS.iter().zip(plugs) {
            let group = match self.key {
                "id" => *id,
                "room" => *room,
                _ => "",
            };
            let readings = series.iter().map(|(time, value)| (*time, *value));
            let changes = model_changes(readings.filter(|(_, value)| self.accepts(*value)));
            for tick in self.times.clone().step_by(TICK_NS as usize) {
                let start = self
                    .interval
                    .map_or(self.times.start, |interval| bucket_start(interval, tick));
                let bucket = buckets.entry((group.to_owned(), start)).or_default();
                self.observe(series, tick, bucket);
                // The reading at the end of a tick tells what has happened in it.
                bucket.changes.extend(changes.get(&(tick + TICK_NS)));
            }
        }

        buckets
            .into_iter()
            .map(|(key, observations)| (key, observations.results()))
            .filter(|(_, values)| values.iter().any(Option::is_some))
            .collect()
    }

    fn observe(&self, series: &Series, tick: i64, bucket: &mut Observations) {
        if let Some((time, value)) = series.range(..=tick).next_back()
            && tick - time < self.limit_ns
        {
            bucket.has_held = true;
            if self.accepts(*value) {
                bucket.points.push((*time, *value));
            }
        }
    }
}

/// What the model has seen in the ticks of one bucket.
#[derive(Default)]
struct Observations {
    has_held: bool,
    /// For each series and tick, the point that holds, if it meets the condition.
    points: Vec<(i64, f64)>,
    changes: Vec<f64>,
}

impl Observations {
    /// The results of [`CALLS`].
    fn results(&self) -> Vec<Option<f64>> {
        let values = || self.points.iter().map(|(_, value)| *value);
        let sum: f64 = values().sum();
        let ticks = self.points.len() as f64;
        let newest = self.points.iter().max_by(|a, b| a.partial_cmp(b).unwrap());
        vec![
            self.has_held.then_some(sum / 2.0),
            self.has_held.then_some(ticks / 2.0),
            (self.has_held || !self.changes.is_empty()).then(|| self.changes.iter().sum()),
            (ticks > 0.0).then(|| sum / ticks),
            values().reduce(f64::min),
            values().reduce(f64::max),
            newest.map(|(_, value)| *value),
        ]
    }
}

#[track_caller]
fn assert_same(actual: &Results, expected: &Results, question: &Question) {
    let statement = question.statement();
    assert_eq!(
        Vec::from_iter(actual.keys()),
        Vec::from_iter(expected.keys()),
        "{statement}"
    );

    let is_close = |pair: (&Option<f64>, &Option<f64>)| match pair {
        (Some(a), Some(b)) => (a - b).abs() <= 1e-9 * b.abs().max(1.0),
        (a, b) => a == b,
    };
    for (key, values) in expected {
        assert!(
            actual[key].iter().zip(values).all(is_close),
            "{statement}: {key:?} has {:?}, expected {values:?}",
            actual[key]
        );
    }
}

/// Puts readings on both sides of the edges that matter: the start of a bucket, and one millisecond after it.
const NEAR_EDGES: [i64; 7] = [
    -1,
    0,
    0,
    1,
    MILLISECOND_NS - 1,
    MILLISECOND_NS,
    123_456_789_012,
];

#[test]
fn random_sensors_give_the_results_of_a_model_that_samples_every_tick() {
    check_in_all_states(&[0], |client, rng, plugs| {
        let mut row_count = 0;
        for _ in 0..setting::size(40, 400) {
            let question = Question::random(rng);
            let expected = question.expect(plugs);

            assert_same(&question.ask(client), &expected, &question);
            row_count += expected.len();
        }
        assert!(row_count > 0, "no question had an answer");
    });
}

#[test]
fn whole_bucket_does_not_depend_on_the_range_of_the_query() {
    check_in_all_states(&NEAR_EDGES, |client, rng, _| {
        let mut row_count = 0;
        for _ in 0..setting::size(15, 150) {
            let interval = pick(rng, &["1h", "1d"]);
            let mut narrow = Question::random(rng);
            narrow.interval = Some(interval);
            narrow.times.start += pick(rng, &NEAR_EDGES);
            let wide = Question {
                times: TIMES.start - DAY_NS..TIMES.end + 5 * DAY_NS,
                ..narrow.clone()
            };
            let whole_buckets = |question: &Question| {
                let starts = narrow.times.start..bucket_start(interval, narrow.times.end);
                let mut results = question.ask(client);
                results.retain(|(_, start), _| starts.contains(start));
                results
            };
            let expected = whole_buckets(&wide);

            assert_same(&whole_buckets(&narrow), &expected, &narrow);
            row_count += expected.len();
        }
        assert!(row_count > 0, "no range had a whole bucket with a value");
    });
}

#[test]
fn days_add_up_to_their_month() {
    check_in_all_states(&NEAR_EDGES, |client, rng, _| {
        for _ in 0..setting::size(8, 80) {
            let by_month = Question {
                times: MARCH..MAY,
                interval: Some("1mo"),
                ..Question::random(rng)
            };
            let by_day = Question {
                interval: Some("1d"),
                ..by_month.clone()
            };

            let mut sums = Results::new();
            for ((group, day), values) in by_day.ask(client) {
                let month = sums
                    .entry((group, bucket_start("1mo", day)))
                    .or_insert_with(|| vec![None; ADDITIVE_CALLS]);
                for (sum, value) in month.iter_mut().zip(values) {
                    *sum = sum.iter().copied().chain(value).reduce(|a, b| a + b);
                }
            }

            assert!(!sums.is_empty(), "{}", by_day.statement());
            assert_same(&by_month.ask(client), &sums, &by_month);
        }
    });
}
