//! Makes random changes between exports. Each table must then have the rows that the node's SQL returns, plus those
//! that SQL returned for the table's name just before they expired.
//!
//! `TEST_SEED` is the first seed.

use std::collections::BTreeMap;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Sandbox, setting};
use serde_json::{Value, json};

use super::fixture::{IcebergFixture, assert_no_stray_files, normalize};
use super::readers::IcebergReader;
use crate::copy::{DAY_US, now_us};
use crate::engines::Row;

const MEASUREMENTS: [&str; 3] = ["m", "n", "o"];
/// No key contains `_`, so a column's name reveals its key. `a` is both a tag and a field.
const TAGS: [&str; 3] = ["a", "s", "t"];
const FIELDS: [&str; 3] = ["a", "b", "c"];
const TYPES: [&str; 5] = ["float", "integer", "unsigned", "string", "boolean"];
/// The ages of the days that have points. Each day is in its own shard group, so it has its own field types.
const AGES: [i64; 4] = [80, 60, 40, 20];
const HOUR_US: i64 = DAY_US / 24;
const ROUNDS: usize = 20;

struct TableModel {
    fixture: IcebergFixture,
    rng: SeededRng,
    /// The times near which points are written, oldest first: the morning and the evening of each day, until they
    /// expire.
    slots: Vec<i64>,
    expired: BTreeMap<String, Vec<Row>>,
}

impl TableModel {
    fn new(seed: u64) -> Self {
        let today = now_us() / DAY_US;
        let day_slots = |age: i64| [6, 18].map(|hour| (today - age) * DAY_US + hour * HOUR_US);
        Self {
            fixture: IcebergFixture::start_in(Sandbox::new()),
            rng: SeededRng::new(seed),
            slots: AGES.into_iter().flat_map(day_slots).collect(),
            expired: BTreeMap::new(),
        }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len())]
    }

    fn pick_slot(&mut self) -> i64 {
        self.slots[self.rng.below(self.slots.len())]
    }

    fn measurements(&self) -> Vec<String> {
        let rows = self.fixture.node.client().rows("db", "SHOW MEASUREMENTS");
        let name = |row: &Vec<Value>| row[0].as_str().expect("a name").to_string();
        rows.iter().map(name).collect()
    }

    fn write(&mut self) {
        let (measurement, field) = (self.pick(&MEASUREMENTS[..2]), self.pick(&FIELDS));
        let tag = format!("{}=x{}", self.pick(&TAGS), self.rng.below(2));
        let number = self.rng.below(1000);
        let value = match self.rng.below(8) {
            0 => format!("\"s{number}\""),
            1 => format!("{number}u"),
            2 => (number > 500).to_string(),
            3 | 4 => format!("{number}.5"),
            _ => format!("{number}i"),
        };
        let time = self.pick_slot() + self.pick(&[0, 1, 2]);
        let line = format!("{measurement},{tag} {field}={value} {time}000");
        eprintln!("{line}");
        let reply = self.fixture.node.client().try_write("db", &line);
        let reply = reply.expect("a response");
        assert!(
            reply.status == 204 || reply.text().contains("field type conflict"),
            "{}",
            reply.text()
        );
    }

    /// Runs a random statement. The node may refuse it, for example because its field does not exist.
    fn alter(&mut self) {
        let (name, other) = (self.pick(&MEASUREMENTS), self.pick(&MEASUREMENTS));
        let (field, tag, slot) = (self.pick(&FIELDS), self.pick(&TAGS), self.pick_slot());
        let alter = format!("ALTER MEASUREMENT {name}");
        let statement = match self.rng.below(12) {
            0..=3 => format!(
                "{alter} ALTER FIELD {field} TYPE {} FORCE",
                self.pick(&TYPES)
            ),
            4 | 5 => format!("{alter} DROP FIELD {field}"),
            6 | 7 => format!("{alter} RENAME TO {other}"),
            8 => format!("DELETE FROM {name} WHERE time >= {slot}000 AND time < {slot}000 + 13h"),
            9 => format!("DELETE FROM {name} WHERE {tag} = 'x0' AND time >= {slot}000"),
            10 => format!("DROP SERIES FROM {name} WHERE {tag} != ''"),
            _ => format!("DROP MEASUREMENT {name}"),
        };
        let reply = self.fixture.node.client().try_query("db", &statement);
        eprintln!("{statement}: {}", reply.expect("a response").text().trim());
    }

    /// Expires the oldest slot, which must already be exported.
    fn expire_oldest_slot(&mut self) {
        let cutoff = self.slots.remove(0) + 3 * HOUR_US;
        for name in self.measurements() {
            let mut rows = self.fixture.sql_rows("db", &name);
            rows.retain(|row| row["time"].as_i64() < Some(cutoff));
            self.expired.entry(name).or_default().extend(rows);
        }
        self.fixture.expire_before(cutoff);
    }

    fn export_and_compare(&mut self, reader: IcebergReader) {
        let keep = self.pick(&["0s", "1d"]);
        self.fixture.export(&["--keep", keep]);
        let existing = self.measurements();
        for name in MEASUREMENTS {
            let live = existing.iter().find(|existing| *existing == name);
            let live = live
                .map(|name| self.fixture.sql_rows("db", name))
                .unwrap_or_default();
            let expired = self.expired.get(name).cloned().unwrap_or_default();
            let table = self.fixture.table(name);
            if live.is_empty() && expired.is_empty() && (keep == "0s" || !table.exists()) {
                assert!(!table.exists(), "{name} has no points");
                continue;
            }
            let rows = normalize(reader.read(&table.address()));
            let is_live = |row: &Row| row["time"].as_i64() >= Some(self.slots[0]);
            let (actual_live, actual_expired): (Vec<_>, Vec<_>) =
                rows.into_iter().partition(is_live);
            let context = format!("{name} in {reader:?}");
            assert_eq!(
                cells(&actual_live, str::to_string),
                cells(&live, str::to_string),
                "{context}"
            );
            assert_eq!(
                cells(&actual_expired, column_key),
                cells(&expired, column_key),
                "{context}"
            );
        }
    }
}

/// The tag or field key of a column. The columns of expired points are renamed when the node's columns change.
fn column_key(column: &str) -> String {
    let name = column.trim_start_matches("tag_");
    name.split('_').next().unwrap_or(name).to_string()
}

/// Each row as text, sorted. Leaves out empty tags, because a table also has the tags of its expired points.
fn cells(rows: &[Row], name_of: fn(&str) -> String) -> Vec<String> {
    let describe = |row: &Row| {
        let present = row.iter().filter(|(_, value)| **value != json!(""));
        let mut cells: Vec<_> = present
            .map(|(column, value)| format!("{}={value}", name_of(column)))
            .collect();
        cells.sort();
        cells.join(" ")
    };
    let mut rows: Vec<_> = rows.iter().map(describe).collect();
    rows.sort();
    rows
}

#[test]
fn tables_match_the_node_and_its_expired_points_after_random_changes() {
    let first = seed_or(1);
    for seed in first..first + setting::size(1, 2) {
        eprintln!("TEST_SEED={seed}");
        let mut model = TableModel::new(seed);
        for reader in IcebergReader::ALL.into_iter().cycle().take(ROUNDS) {
            for _ in 0..model.rng.between(2, 12) {
                match model.rng.below(4) {
                    0 => model.alter(),
                    _ => model.write(),
                }
            }
            match model.rng.below(12) {
                0 => model.fixture = model.fixture.restart(),
                1..=3 => model.fixture.compact(),
                _ => {}
            }
            model.export_and_compare(reader);
            if model.rng.below(4) == 0 && model.slots.len() > 2 {
                model.expire_oldest_slot();
            }
        }
        // Otherwise a compaction between the last two exports could make days look changed.
        model.fixture.compact();
        model.export_and_compare(IcebergReader::PyIceberg);
        let summary = model.fixture.export(&[]);
        assert!(summary.contains(" 0 changed, 0 files, "), "{summary}");
        for table in MEASUREMENTS.map(|name| model.fixture.table(name)) {
            if table.exists() {
                assert_no_stray_files(&table.address());
            }
        }
    }
}
