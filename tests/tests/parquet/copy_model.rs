//! Makes random changes between exports, and compares the exported copy with a model of the points. The changes are
//! writes, deletes, type changes, renames, expiry, longer retention durations and removed files.
//!
//! Every value encodes the tag or field that it was written to, so the test detects a value in the wrong column without
//! duplicating the export's naming rules. `TEST_SEED` is the first seed, and `COPY_SEEDS` the number of seeds.

use std::collections::BTreeMap;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{environment, setting, tools};
use serde_json::Value;

use super::copy::{DAY_US, ExportedNode, now_us};
use super::engines::{QueryEngine, Row};

const TAGS: [&str; 4] = ["host", "date", "v", "RP"];
const FIELDS: [&str; 4] = ["v", "w", "Db", "tag_v"];
/// The ages, in days, of the days that have points. Each day is in its own shard group, so it has its own field types.
const AGES: [i64; 6] = [20, 40, 60, 80, 100, 120];
const EXPORT_ROUNDS: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq)]
enum FieldType {
    Integer,
    Float,
    Text,
}

#[derive(Debug, Clone, PartialEq)]
enum Cell {
    /// The test writes numbers such that dividing one by 1000 gives the index of its field in [`FIELDS`].
    Number(f64),
    /// `tag:KEY` or `field:KEY`.
    Text(String),
}

/// A point's cells, keyed by `tag:KEY` or `field:KEY`.
type Point = BTreeMap<String, Cell>;
/// Points keyed by their time in microseconds. The test gives each point a unique time.
type Points = BTreeMap<i64, Point>;

#[derive(Default)]
struct FieldTypes {
    declared: Option<FieldType>,
    by_age: BTreeMap<i64, FieldType>,
}

struct CopyModel {
    fixture: ExportedNode,
    rng: SeededRng,
    now: i64,
    write_count: i64,
    /// The days that have not expired.
    ages: Vec<i64>,
    live: Points,
    types: BTreeMap<&'static str, FieldTypes>,
    /// The expired points for each name that the measurement has had. Index `n` is for the name `m{n}`.
    expired: Vec<Points>,
}

impl Cell {
    fn source(&self) -> String {
        match self {
            Self::Number(number) => format!("field:{}", FIELDS[*number as usize / 1000]),
            Self::Text(text) => text.clone(),
        }
    }
}

impl CopyModel {
    fn new(seed: u64) -> Self {
        Self {
            fixture: ExportedNode::start(),
            rng: SeededRng::new(seed),
            now: now_us(),
            write_count: 0,
            ages: AGES.to_vec(),
            live: Points::new(),
            types: BTreeMap::new(),
            expired: vec![Points::new()],
        }
    }

    fn measurement(&self) -> String {
        format!("m{}", self.expired.len() - 1)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len())]
    }

    fn pick_age(&mut self) -> i64 {
        self.ages[self.rng.below(self.ages.len())]
    }

    fn day_start(&self, age: i64) -> i64 {
        (self.now / DAY_US - age) * DAY_US
    }

    /// The type of a field on a day, chosen at its first write.
    fn writable_type(&mut self, field: &'static str, age: i64) -> FieldType {
        let numeric_type = self.pick(&[FieldType::Integer, FieldType::Integer, FieldType::Float]);
        let initial_type = self.pick(&[numeric_type, numeric_type, FieldType::Text]);
        let types = self.types.entry(field).or_default();
        let new_type = match types.by_age.values().next() {
            None => initial_type,
            Some(FieldType::Text) => FieldType::Text,
            Some(_) => numeric_type,
        };
        let day_type = *types.by_age.entry(age).or_insert(new_type);
        types.declared.unwrap_or(day_type)
    }

    fn write(&mut self) {
        let age = self.pick_age();
        self.write_on(age);
    }

    fn write_on(&mut self, age: i64) {
        let field = self.rng.below(FIELDS.len());
        let (tag, key) = (self.pick(&TAGS), FIELDS[field]);
        self.write_count += 1;
        let integer = field as i64 * 1000 + self.write_count;
        let (text, cell) = match self.writable_type(key, age) {
            FieldType::Integer => (format!("{integer}i"), Cell::Number(integer as f64)),
            FieldType::Float => (format!("{integer}.5"), Cell::Number(integer as f64 + 0.5)),
            FieldType::Text => (
                format!("\"field:{key}\""),
                Cell::Text(format!("field:{key}")),
            ),
        };
        let time = self.day_start(age) + self.write_count;
        let line = format!("{},{tag}=tag:{tag} {key}={text}", self.measurement());
        eprintln!("{line} {time}000");
        let reply = self
            .fixture
            .node
            .client()
            .try_write("db", &format!("{line} {time}000"));
        let reply = reply.expect("a response");
        assert_eq!(reply.status, 204, "{}", reply.text());
        let cells = [cell, Cell::Text(format!("tag:{tag}"))];
        self.live
            .insert(time, cells.map(|cell| (cell.source(), cell)).into());
    }

    /// Picks a random field; `None` if it has no values on the node.
    fn pick_field(&mut self) -> Option<&'static str> {
        let field = self.pick(&FIELDS);
        let source = format!("field:{field}");
        let mut points = self.live.values();
        points
            .any(|point| point.contains_key(&source))
            .then_some(field)
    }

    fn change(&mut self) {
        let name = self.measurement();
        let alter = format!("ALTER MEASUREMENT {name}");
        match (self.rng.below(24), self.pick_field()) {
            (0..=3, Some(field)) => {
                self.fixture
                    .execute(&format!("{alter} DROP FIELD \"{field}\""));
                self.types.remove(field);
                let source = format!("field:{field}");
                self.live.retain(|_, point| !point.contains_key(&source));
            }
            (4..=7, Some(field)) => {
                let (keyword, declared) =
                    self.pick(&[("integer", FieldType::Integer), ("float", FieldType::Float)]);
                let types = self.types.entry(field).or_default();
                if !types
                    .by_age
                    .values()
                    .any(|day_type| *day_type == FieldType::Text)
                {
                    types.declared = Some(declared);
                    let statement = format!("{alter} ALTER FIELD \"{field}\" TYPE {keyword} FORCE");
                    self.fixture.execute(&statement);
                }
            }
            (8, Some(_)) => {
                self.expired.push(Points::new());
                self.fixture
                    .execute(&format!("{alter} RENAME TO {}", self.measurement()));
            }
            (9, Some(_)) => {
                let age = self.pick_age();
                let day = self.day_start(age)..self.day_start(age - 1);
                let range = format!("time >= {}000 AND time < {}000", day.start, day.end);
                self.fixture
                    .execute(&format!("DELETE FROM {name} WHERE {range}"));
                self.live.retain(|time, _| !day.contains(time));
            }
            (10, _) => {
                let age = self.pick_age();
                let file = format!("date={}/points.parquet", self.date(age));
                // The day may have no file.
                let _removed = std::fs::remove_file(self.fixture.directory(&name).join(file));
            }
            _ => self.write(),
        }
    }

    /// The points as queries return them.
    fn visible_points(&self) -> Points {
        let mut points = self.live.clone();
        for (source, cell) in points.values_mut().flatten() {
            let types = source.strip_prefix("field:").map(|key| &self.types[key]);
            let declared = types.and_then(|types| types.declared);
            if let (Some(FieldType::Integer), Cell::Number(number)) = (declared, cell) {
                *number = number.trunc();
            }
        }
        points
    }

    /// Expires the oldest day, which must already be exported. Sometimes lengthens the policy again, and writes a point
    /// to an expired day.
    fn expire_oldest_day(&mut self, engines: &mut [QueryEngine]) {
        let age = self.ages.pop().expect("a day");
        self.fixture.set_retention_days(age - 10);
        self.expire_points_before(self.day_start(age - 1));
        if self.rng.below(3) > 0 {
            self.fixture.set_retention_days(400);
            let point_age = self.pick(&[age, AGES[AGES.len() - 1]]);
            self.write_on(point_age);
            self.export_and_compare(engines, 0);
            self.expire_points_before(self.day_start(age - 1));
        }
    }

    /// Simulates expiry by deleting the points before `cutoff` from the node. The copy must keep them. The retention
    /// worker would also remove them, but at an unpredictable time.
    fn expire_points_before(&mut self, cutoff: i64) {
        let mut points = self.visible_points();
        points.retain(|time, _| *time < cutoff);
        self.expired.last_mut().expect("a name").extend(points);
        self.live.retain(|time, _| *time >= cutoff);
        self.fixture
            .execute(&format!("DELETE WHERE time < {cutoff}000"));
    }

    fn date(&self, age: i64) -> String {
        let time = format!("@{}", self.day_start(age) / 1_000_000);
        let mut date = environment::command("date");
        tools::run(date.args(["-u", "+%F", "-d", &time]))
            .trim()
            .to_string()
    }

    fn has_files(&self, measurement: &str) -> bool {
        let days = std::fs::read_dir(self.fixture.directory(measurement));
        let mut days = days.into_iter().flatten().flatten();
        days.any(|day| day.path().join("points.parquet").exists())
    }

    fn export_one_day(&mut self, duckdb: &mut QueryEngine) {
        let age = self.pick_age();
        let date = self.date(age);
        let [start, end] = ["00:00:00", "23:59:59"].map(|time| format!("{date}T{time}Z"));
        self.fixture.export(&["--start", &start, "--end", &end]);
        if self.has_files(&self.measurement()) {
            duckdb.assert_types_agree(&self.fixture.directory(&self.measurement()));
        }
    }

    fn export_and_compare(&self, engines: &mut [QueryEngine], round: usize) {
        self.fixture.export(&[]);
        for (index, expired) in self.expired.iter().enumerate() {
            let name = format!("m{index}");
            let mut expected = expired.clone();
            if name == self.measurement() {
                expected.extend(self.visible_points());
            }
            assert_eq!(self.has_files(&name), !expected.is_empty(), "{name}");
            if !expected.is_empty() {
                let directory = self.fixture.directory(&name);
                engines[0].assert_types_agree(&directory);
                let engine = &mut engines[round % engines.len()];
                let points = self.parse_points(&engine.read_copy(&directory));
                assert_eq!(points, expected, "{name} in {}", engine.name);
            }
        }
    }

    /// Converts rows to points. Asserts that each column holds only one tag or field, and that unexpired points always
    /// use the same column for a given tag or field.
    fn parse_points(&self, rows: &[Row]) -> Points {
        let mut sources = BTreeMap::new();
        let mut live_columns = BTreeMap::new();
        let mut points = Points::new();
        for row in rows {
            let time = row["time"].as_i64().expect("a time");
            let mut point = Point::new();
            for (column, value) in row.iter().filter(|(column, _)| *column != "time") {
                let cell = match value {
                    Value::String(text) => Cell::Text(text.clone()),
                    number => Cell::Number(number.as_f64().expect("a number")),
                };
                let source = cell.source();
                assert_eq!(*sources.entry(column).or_insert(source.clone()), source);
                if self.live.contains_key(&time) {
                    assert_eq!(
                        *live_columns.entry(source.clone()).or_insert(column),
                        column
                    );
                }
                point.insert(source, cell);
            }
            assert_eq!(points.insert(time, point), None, "a point occurs twice");
        }
        points
    }
}

#[test]
fn copy_matches_model_after_random_changes() {
    let mut engines = QueryEngine::all();
    let first = seed_or(1);
    for seed in first..first + setting::env_number("COPY_SEEDS", setting::size(1, 2)) {
        eprintln!("TEST_SEED={seed}");
        let mut model = CopyModel::new(seed);
        for round in 0..EXPORT_ROUNDS {
            for _ in 0..model.rng.between(2, 7) {
                model.change();
            }
            match model.rng.below(5) {
                0 => model.fixture.export_until_killed(model.rng.between(1, 5)),
                1 => model.export_one_day(&mut engines[0]),
                other => {
                    model.export_and_compare(&mut engines, round);
                    if other == 2 && model.ages.len() > 2 {
                        model.expire_oldest_day(&mut engines);
                    }
                }
            }
        }
        // Compact now. Otherwise a compaction between the last two exports could make days look changed.
        let compact = ["compact", "--wait", "--url", model.fixture.node.url()];
        tools::run(&mut model.fixture.sandbox.command(&compact));
        model.export_and_compare(&mut engines, 0);
        assert_eq!(model.fixture.export(&[]), "0 files, 0 B\n");
    }
}
