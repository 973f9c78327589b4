//! Compares the allocator's real peak with the memory limit, over generated scripts. It is a program of its own, because
//! the allocator counts all threads.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::{Float64Array, Int64Array};
use flux::{
    Access, Aggregate, Bucket, BucketRef, Budget, Error, MemoryLimit, Options, Points, Predicate,
    Read, Result, Series, SeriesStream, Snapshot, Storage,
};
use peak_alloc::PeakAlloc;
use points::FieldType;
use test_support::random::{SeededRng, seed_or};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

const LIMIT_BYTES: usize = 1 << 20;
const SECOND_NS: i64 = 1_000_000_000;

/// The name of each measurement, with the numbers of its hosts, fields and points.
const MEASUREMENTS: [(&str, i64, i64, i64); 3] = [
    ("long", 2, 1, 8000),
    ("many", 400, 1, 8),
    ("wide", 1, 150, 12),
];

#[rustfmt::skip]
const STEPS: &[&str] = &[
    "group()", "group()", r#"group(columns: ["_time"])"#, r#"group(columns: ["_value"])"#, r#"keep(columns: ["_time", "_value"])"#,
    r#"pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#,
    r#"pivot(rowKey: ["_time"], columnKey: ["_value"], valueColumn: "host")"#,
    r#"pivot(rowKey: ["_value"], columnKey: ["host", "_time"], valueColumn: "_field")"#,
    "map(fn: (r) => ({r with CONSTANTS})) |> cumulativeSum(columns: [NAMES])",
    "map(fn: (r) => ({r with CONSTANTS})) |> difference(columns: [NAMES])",
    "map(fn: (r) => ({r with CONSTANTS})) |> aggregateWindow(every: 1s, fn: last)",
    r#"map(fn: (r) => ({r with text: long + string(v: r._value)}))"#, r#"set(key: "text", value: long) |> group()"#,
    "map(fn: (r) => ({r with _value: r._value * 10.0 ^ 300.0})) |> toString()",
    r#"sort(columns: ["_value", "host"])"#, "sort()", "distinct()", "unique()", "mode()", "movingAverage(n: 3)", "derivative()",
    "window(every: 1s)", "window(every: 10s, period: 10m)", "aggregateWindow(every: 1s, fn: mean)",
    "aggregateWindow(every: 100s, period: 1h, fn: median)", "fill(usePrevious: true)", r#"keyValues(keyColumns: ["_value"])"#,
    "interpolate.linear(every: 10ms)", "columns()",
    "join.left(right: OTHER, on: (l, r) => l._time == r._time, as: (l, r) => ({l with other: r.f1}))",
    r#"join.time(right: OTHER, method: "full", as: (l, r) => ({r with other: l._value}))"#,
    r#"with(other: OTHER, on: ["_time"])"#, r#"with(other: READ, on: ["_field"])"#, r#"with(other: READ, on: ["_start"])"#,
];

/// Makes up each series when it is read, so that it holds no memory itself.
struct Generated;

fn series(measurement: &str, host: i64, field: i64, points: i64) -> Series {
    Series {
        measurement: measurement.into(),
        field: format!("f{field}").into(),
        field_type: FieldType::Float,
        tags: [("host".into(), format!("h{host:03}").into())].into(),
        times: Int64Array::from_iter_values((0..points).map(|point| point * SECOND_NS + host)),
        values: Arc::new(Float64Array::from_iter_values(
            (0..points).map(|point| ((point * 37 + host) % 1009) as f64),
        )),
        counts: None,
    }
}

#[rustfmt::skip]
impl Storage for Generated {
    fn authorize(&self, _: &BucketRef, _: Access) -> Result<()> { Ok(()) }
    fn buckets(&self) -> Result<Vec<Bucket>> { unreachable!() }
    fn snapshot(&self, _: &Read) -> Result<Snapshot> { Ok(Arc::new(())) }
    fn aggregate(&self, _: &Read, _: &Aggregate) -> Result<Option<SeriesStream<'_>>> { Ok(None) }
    fn tag_keys(&self, _: &Read) -> Result<Vec<String>> { Ok(Vec::new()) }
    fn tag_values(&self, _: &Read, _: &str) -> Result<Vec<String>> { Ok(Vec::new()) }
    fn write(&self, _: &BucketRef, _: &[Points]) -> Result<()> { unreachable!() }

    fn read(&self, read: &Read) -> Result<SeriesStream<'_>> {
        let is_read = |name| read.predicate.for_measurement(name) == Predicate::Constant(true);
        let (name, hosts, fields, points) = MEASUREMENTS.into_iter().find(|each| is_read(each.0)).unwrap();
        Ok(Box::new((0..hosts * fields).map(move |number| Ok(series(name, number / fields, number % fields, points)))))
    }
}

impl Budget for Generated {
    fn check(&self) -> Result<()> {
        Ok(())
    }

    fn memory(&self) -> Arc<dyn MemoryLimit> {
        Arc::new(Limit(AtomicUsize::new(0)))
    }
}

struct Limit(AtomicUsize);

impl MemoryLimit for Limit {
    fn reserve(&self, bytes: usize) -> Result<()> {
        let add = |total| Some(total + bytes).filter(|total| *total <= LIMIT_BYTES);
        self.0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .map(drop)
            .map_err(|_| Error::node("out of memory"))
    }

    fn release(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Ordering::Relaxed);
    }
}

fn script(rng: &mut SeededRng) -> String {
    let mut script = r#"import "interpolate"
import j "join"
import "strings"
long = strings.repeat(v: "a", i: 2000)
read = (name) => from(bucket: "b") |> range(start: 0, stop: 8000) |> filter(fn: (r) => r._measurement == name)
with = (tables=<-, other, on) => join(tables: {tables, other}, on: on)
READ"#
        .to_string();
    for _ in 0..=rng.below(3) {
        script += &format!(
            " |> {}",
            STEPS[rng.below(STEPS.len())].replace("join.", "j.")
        );
    }
    let list = |item: fn(usize) -> String| (0..100).map(item).collect::<Vec<_>>().join(", ");
    let other = r#"read(name: "wide") |> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value") |> group()"#;
    script
        .replace(
            "READ",
            &format!("read(name: {:?})", MEASUREMENTS[rng.below(3)].0),
        )
        .replace("OTHER", other)
        .replace("CONSTANTS", &list(|number| format!("c{number}: 1.0")))
        .replace("NAMES", &list(|number| format!("\"c{number}\"")))
}

#[test]
fn generated_scripts_allocate_at_most_twice_their_limit() {
    let rng = &mut SeededRng::new(seed_or(1));
    let (mut answered, mut refused) = (0, 0);
    for _ in 0..250 {
        let script = script(rng);
        let plan = flux::compile(&script, &Options::new(0)).unwrap();
        let before = ALLOCATOR.current_usage();
        ALLOCATOR.reset_peak_usage();
        let outcome = plan.run(&Generated, &Generated);
        let peak = ALLOCATOR.peak_usage() - before;
        assert!(
            peak <= 2 * LIMIT_BYTES,
            "{peak} bytes and {outcome:?} for {script}"
        );
        answered += usize::from(outcome.is_ok());
        refused += usize::from(outcome.is_err_and(|error| error.to_string() == "out of memory"));
    }
    assert!(
        answered > 40 && refused > 40,
        "{answered} answered, {refused} refused"
    );
}
