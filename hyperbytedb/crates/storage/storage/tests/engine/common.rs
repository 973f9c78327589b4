//! Shared helpers for tests of the public interface. They build small batches and read back all visible values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use crate::change_helpers::{ApplyChanges, DeleteRequest};
use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_schema::DataType;
use points::{Batch, FieldColumn, Table, TagSet, Values};
use storage::{
    DuplicateCheck, Engine, EngineConfig, Environment, MeasurementScope, MonotonicClock, Result,
    SeriesPredicate, TableName, TimeSpan, WallClock, WriteOrigin, WriteReport, WriteRequest,
};

/// The start of the slot of eight days in which the clock of [`open`] stands. No compaction combines its days, since it
/// has not ended.
pub const CURRENT_SLOT_START: i64 = 19_672 * points::calendar::DAY_NS;

/// All files below a directory, except summaries, which appear in the background.
pub fn list_files_recursively(directory: &Path) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    // Empty directories may be removed meanwhile.
    for entry in std::fs::read_dir(directory).into_iter().flatten() {
        let entry = entry.unwrap();
        let path = entry.path();
        if path.ends_with(".summaries") {
            continue;
        }
        // The entry knows its type even if it is gone by now, but does not follow links.
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) || path.is_dir() {
            files.extend(list_files_recursively(&path));
        } else {
            files.insert(path);
        }
    }
    files
}

/// A wall clock that the test sets.
pub struct ManualWallClock(pub AtomicI64);

impl WallClock for ManualWallClock {
    fn now_ns(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

pub fn manual_clock(now_ns: i64) -> Arc<ManualWallClock> {
    Arc::new(ManualWallClock(AtomicI64::new(now_ns)))
}

/// A monotonic clock that the test advances.
pub struct ManualMonotonicClock(parking_lot::Mutex<Instant>);

impl ManualMonotonicClock {
    pub fn new() -> Arc<Self> {
        Arc::new(Self(parking_lot::Mutex::new(Instant::now())))
    }

    pub fn advance(&self, duration: Duration) {
        *self.0.lock() += duration;
    }
}

impl MonotonicClock for ManualMonotonicClock {
    fn now(&self) -> Instant {
        *self.0.lock()
    }
}

/// Both clocks of an engine, advanced together by the test.
pub struct ManualClocks {
    wall: Arc<ManualWallClock>,
    monotonic: Arc<ManualMonotonicClock>,
}

impl ManualClocks {
    pub fn new(now_ns: i64) -> Self {
        Self {
            wall: manual_clock(now_ns),
            monotonic: ManualMonotonicClock::new(),
        }
    }

    pub fn now(&self) -> i64 {
        self.wall.0.load(Ordering::Relaxed)
    }

    pub fn advance(&self, ns: i64) {
        self.wall.0.fetch_add(ns, Ordering::Relaxed);
        self.monotonic.advance(Duration::from_nanos(ns as u64));
    }

    /// Moves only the wall clock, as its correction does.
    pub fn jump(&self, ns: i64) {
        self.wall.0.fetch_add(ns, Ordering::Relaxed);
    }

    pub fn environment(&self) -> Environment {
        Environment {
            clock: self.wall.clone(),
            monotonic: self.monotonic.clone() as Arc<dyn MonotonicClock>,
            ..Environment::default()
        }
    }
}

/// Opens an engine below a directory, with the database `db`.
pub fn open(directory: &Path, configure: impl FnOnce(&mut EngineConfig)) -> Engine {
    let mut config = EngineConfig::in_directory(directory);
    // Small enough that even flushes of few rows take several steps.
    config.flush_rows = 3;
    configure(&mut config);
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        ..Environment::default()
    };
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    engine
}

pub fn table(measurement: &str) -> TableName {
    TableName {
        database: "db".into(),
        policy: "autogen".into(),
        measurement: measurement.into(),
    }
}

/// One point: host, time, fields.
pub type Point<'a> = (&'a str, i64, &'a [(&'a str, Value)]);

/// A field's value; floats compare by their bits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Int(i64),
    Float(u64),
    Text(String),
}

pub fn float(value: f64) -> Value {
    Value::Float(value.to_bits())
}

/// Builds a batch of points of one measurement. Each point gets its own table, so points may have different fields.
pub fn batch(measurement: &str, points: &[Point<'_>]) -> Batch {
    let mut tables = Vec::new();
    for (host, time, fields) in points {
        let tags = match *host {
            "" => TagSet::default(),
            host => TagSet(vec![("host".into(), host.into())]),
        };
        tables.push(Table {
            measurement: measurement.into(),
            series: vec![tags],
            series_indexes: vec![0],
            times: vec![*time],
            fields: fields
                .iter()
                .map(|(name, value)| column(name, value))
                .collect(),
        });
    }
    Batch { tables }
}

fn column(name: &str, value: &Value) -> FieldColumn {
    FieldColumn {
        name: name.into(),
        values: match value {
            Value::Int(value) => Values::Integer(vec![*value]),
            Value::Float(bits) => Values::Float(vec![f64::from_bits(*bits)]),
            Value::Text(text) => Values::String(points::Strings {
                offsets: vec![0, text.len() as i32],
                data: text.clone().into_bytes(),
            }),
        },
        present: None,
    }
}

/// Deletes points of one measurement in all policies.
pub fn delete(
    engine: &Engine,
    measurement: &str,
    series: &SeriesPredicate,
    time: TimeSpan,
) -> Result<()> {
    engine.delete(&DeleteRequest {
        database: "db",
        policy: None,
        measurements: &MeasurementScope::One(measurement.into()),
        series,
        time,
    })
}

/// Matches the series of a host.
pub fn host_predicate(host: &str) -> SeriesPredicate {
    SeriesPredicate::Equal("host".into(), host.into())
}

/// Runs a future to completion.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().build().unwrap().block_on(future)
}

/// The number of cases of a property test.
pub fn proptest_cases(default: u32) -> u32 {
    let configured = std::env::var("PROPTEST_CASES").ok();
    configured
        .and_then(|text| text.parse().ok())
        .unwrap_or(default)
}

pub fn write_from(engine: &Engine, batch: Batch, origin: WriteOrigin) -> Result<WriteReport> {
    block_on(engine.write(WriteRequest {
        database: "db".into(),
        policy: None,
        batch,
        origin,
        return_stored: false,
        options: Default::default(),
    }))
}

pub fn write(engine: &Engine, batch: Batch) -> WriteReport {
    write_from(engine, batch, WriteOrigin::Local).unwrap()
}

/// All values of a measurement that a reader sees: (host, time, field) → value.
pub type VisibleValues = BTreeMap<(String, i64, String), Value>;

pub fn visible_values(engine: &Engine, measurement: &str) -> VisibleValues {
    visible_values_between(engine, measurement, i64::MIN, i64::MAX)
}

pub fn visible_values_between(
    engine: &Engine,
    measurement: &str,
    from: i64,
    to: i64,
) -> VisibleValues {
    visible_values_in(engine, &table(measurement), TimeSpan::new(from, to))
}

/// All values of a measurement that a reader sees in one policy and a time range.
pub fn visible_values_in(engine: &Engine, name: &TableName, time: TimeSpan) -> VisibleValues {
    let mut visible = VisibleValues::new();
    let Some(mut view) = engine.read_view(name, time).unwrap() else {
        return visible;
    };
    let columns: Vec<u32> = (0..view.columns.len() as u32).collect();
    let is_merged = |time: i64| {
        let mut windows = view.windows.iter();
        windows.any(|window| window.first <= time && time <= window.last)
    };
    // Inside the merge windows, use the merged rows; outside them, read the sources directly.
    for rows in view.merged_rows(&columns) {
        collect_values(&view, &rows.unwrap(), is_merged, &mut visible);
    }
    for file in &view.files {
        let rows = view.read_file(file, &columns).unwrap();
        collect_values(&view, &rows, |time| !is_merged(time), &mut visible);
    }
    for run in &view.runs {
        collect_values(&view, &run.rows, |time| !is_merged(time), &mut visible);
    }
    for max_rows in [4, 16, 1_000] {
        assert_eq!(visible_values_by_parts(&view, &columns, max_rows), visible);
    }
    (view.examine_overlaps(DuplicateCheck::Thorough, |_| Result::Ok(()))).unwrap();
    assert_eq!(visible_values_by_parts(&view, &columns, 16), visible);
    if let Some(parts) = view.split_by_merging() {
        let values = |part| visible_values_by_parts(part, &columns, 16);
        assert_eq!(
            parts.iter().flat_map(values).collect::<VisibleValues>(),
            visible
        );
    }
    visible
}

/// Reads the same values through a read plan, which reads each overlapping file only once.
fn visible_values_by_parts(
    view: &storage::ReadView,
    columns: &[u32],
    max_rows: u64,
) -> VisibleValues {
    let mut visible = VisibleValues::new();
    let plan = view.read_plan(max_rows).unwrap();
    for part in &plan.parts {
        let mut whole = VisibleValues::new();
        for rows in view.read_merge_part(part, columns).unwrap() {
            collect_values(view, &rows, |_| true, &mut whole);
        }

        let mut in_pieces = VisibleValues::new();
        for piece in view.split_merge_part(part, 1 + part.rows / 4).unwrap() {
            for rows in view.read_merge_part(&piece, columns).unwrap() {
                collect_values(view, &rows, |_| true, &mut in_pieces);
                collect_values(view, &rows, |_| true, &mut visible);
            }
        }
        assert_eq!(in_pieces, whole);
    }
    for file in &plan.files {
        for part in view.file_parts(file, max_rows).unwrap() {
            let rows = view.read_part(&part, columns).unwrap();
            let is_merged = |time| view.is_merged(time, time);
            collect_values(view, &rows, |time| !is_merged(time), &mut visible);
        }
    }
    for run in &view.runs {
        for part in view.run_parts(run, max_rows) {
            collect_values(view, &part.read(columns).unwrap(), |_| true, &mut visible);
        }
    }
    for slice in view.split_windows(&plan.windows) {
        let rows = view.merge_slice(slice, columns).unwrap();
        collect_values(view, &rows, |_| true, &mut visible);
    }
    visible
}

/// Formats a series as its host name, followed by any other tags as `key=value`.
pub fn series_label(tags: &TagSet) -> String {
    let labels = tags.0.iter().map(|(key, value)| match key.as_str() {
        "host" => value.clone(),
        key => format!("{key}={value}"),
    });
    labels.collect::<Vec<_>>().join(",")
}

pub fn collect_values(
    view: &storage::ReadView,
    rows: &storage::Rows,
    includes_time: impl Fn(i64) -> bool,
    visible: &mut VisibleValues,
) {
    for row in 0..rows.len() {
        let time = rows.times[row];
        if time < view.time.first || time > view.time.last || !includes_time(time) {
            continue;
        }
        let host = series_label(&view.table.with_series(|index| index.tags(rows.series[row])));
        for column in &rows.columns {
            let Some(entry) = column.values.find_entry(row) else {
                continue;
            };
            let values = column.values.entries();
            let value = match values.data_type() {
                DataType::Int64 => Value::Int(values.as_primitive::<Int64Type>().value(entry)),
                DataType::Float64 => float(values.as_primitive::<Float64Type>().value(entry)),
                DataType::UInt64 => {
                    Value::Int(values.as_primitive::<UInt64Type>().value(entry) as i64)
                }
                _ => Value::Text(values.as_string::<i32>().value(entry).to_string()),
            };
            let definition = &view.columns[column.id as usize];
            let field = format!("{}:{}", definition.name, definition.field_type);
            let previous = visible.insert((host.clone(), time, field), value);
            assert!(previous.is_none(), "a point is seen twice at {time}");
        }
    }
}
