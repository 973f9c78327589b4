//! The points of the measurement `m` in the database `d`, and the answers that a panel must give about them.

use std::collections::BTreeMap;
use std::ops::Range;

use process_tests::Node;
use process_tests::random::SeededRng;
use serde_json::{Value, json};

pub const SECOND: i64 = 1_000_000_000;
pub const HOUR: i64 = 3_600 * SECOND;
pub const DAY: i64 = 24 * HOUR;
/// The number of days with points. A flush writes one file for each.
pub const DAYS: usize = 6;
const START: i64 = 19_000 * DAY;
/// All points, from midnight to midnight.
pub const ALL_DAYS: Range<i64> = START..day_start(DAYS);
const HOSTS: usize = 3;
const STEP: usize = 30 * SECOND as usize;

pub const fn day_start(day: usize) -> i64 {
    START + day as i64 * DAY
}

/// The values of each host by time.
#[derive(Clone, Default)]
pub struct Model([BTreeMap<i64, u64>; HOSTS]);

impl Model {
    /// Creates the database and writes all days.
    pub fn load(node: &Node, rng: &mut SeededRng) -> Self {
        node.client().run("CREATE DATABASE d");
        let mut model = Self::default();
        model.write(node, rng, ALL_DAYS);
        model
    }

    /// Writes or overwrites a time range in one request, which no flush can divide. The values do not compress, so the
    /// file of one day is large enough to get a summary.
    pub fn write(&mut self, node: &Node, rng: &mut SeededRng, range: Range<i64>) {
        let mut lines = Vec::new();
        for (host, values) in self.0.iter_mut().enumerate() {
            for time in range.clone().step_by(STEP) {
                let value = rng.below_u64(1 << 50);
                values.insert(time, value);
                lines.push(format!("m,host=h{host} v={value}i {time}"));
            }
        }
        node.client().write("d", &lines.join("\n"));
    }

    pub fn delete(&mut self, node: &Node, range: Range<i64>) {
        let statement = format!("DELETE FROM m WHERE {}", time_condition(&range));
        let _deleted = node.client().query("d", &statement);
        for values in &mut self.0 {
            values.retain(|time, _| !range.contains(time));
        }
    }

    pub fn rows(&self) -> u64 {
        self.0.iter().map(|values| values.len() as u64).sum()
    }

    /// Panics unless the node's panel for a time range agrees with the model.
    #[track_caller]
    pub fn check(&self, node: &Node, range: Range<i64>) {
        let response = node.client().query("d", &panel(&range));
        let series = response["results"][0]["series"].as_array();
        let actual = series.into_iter().flatten().map(|host| &host["values"]);
        let expected = self.0.iter().map(|values| daily_rows(values, &range));
        assert_eq!(
            actual.cloned().collect::<Vec<_>>(),
            expected.collect::<Vec<_>>()
        );
    }

    /// Panics unless each selector finds the right point in each day. A panel needs no times of such points.
    #[track_caller]
    pub fn check_selected_points(&self, node: &Node) {
        for day in 0..DAYS {
            let range = day_start(day)..day_start(day + 1);
            let points = || self.0[0].range(range.clone());
            let selected_points = [
                ("min", points().min_by_key(|(_, value)| *value)),
                ("max", points().max_by_key(|(_, value)| *value)),
                ("first", points().next()),
                ("last", points().next_back()),
            ];
            for (selector, point) in selected_points {
                let times = time_condition(&range);
                let statement =
                    format!("SELECT {selector}(v) FROM m WHERE host = 'h0' AND {times}");
                let rows = node.client().rows("d", &statement);
                assert_eq!(json!(rows), json!([point]), "{statement}");
            }
        }
    }
}

fn daily_rows(values: &BTreeMap<i64, u64>, range: &Range<i64>) -> Value {
    let mut days = BTreeMap::<i64, Vec<u64>>::new();
    for (time, value) in values.range(range.clone()) {
        days.entry(time - time % DAY).or_default().push(*value);
    }
    let rows = days.iter().map(|(day, values)| {
        let sum: u64 = values.iter().sum();
        let (min, max) = (values.iter().min(), values.iter().max());
        let (first, last) = (values.first(), values.last());
        json!([day, values.len(), sum, min, max, first, last])
    });
    rows.collect()
}

fn time_condition(range: &Range<i64>) -> String {
    format!("time >= {} AND time < {}", range.start, range.end)
}

pub fn panel(range: &Range<i64>) -> String {
    format!(
        "SELECT count(v), sum(v), min(v), max(v), first(v), last(v) FROM m WHERE {} GROUP BY time(1d), host fill(none)",
        time_condition(range)
    )
}
