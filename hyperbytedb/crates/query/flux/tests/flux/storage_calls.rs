//! What the interpreter asks of storage.

use flux::{AggregateFunction, BucketRef, FixedWindow, Options, Predicate};

use crate::memory::{MemoryStorage, NOW_NS};

const CPU: &str =
    r#"from(bucket: "corpus") |> range(start: -3d) |> filter(fn: (r) => r._measurement == "cpu")"#;
const HOUR_NS: i64 = 3_600_000_000_000;

fn calls(script: &str) -> Vec<crate::memory::Request> {
    let storage = MemoryStorage::with_corpus();
    storage.answer(script, &Options::new(NOW_NS)).unwrap();
    storage.calls.take()
}

#[test]
fn dashboard_aggregates_go_to_storage() {
    use AggregateFunction::{Any, Count, Head, Last, Max, Mean, Tail};
    let hourly = Some(FixedWindow {
        every_ns: HOUR_NS,
        offset_ns: 0,
    });
    for (tail, function, window, group_by) in [
        ("aggregateWindow(every: 1h, fn: mean)", Mean, hourly, None),
        (
            r#"group(columns: ["host", "_field"]) |> aggregateWindow(every: 1h, fn: mean)"#,
            Mean,
            hourly,
            Some(vec!["host".into()]),
        ),
        (
            "group() |> aggregateWindow(every: 2h, period: 3h, fn: max)",
            Max,
            hourly,
            None,
        ),
        (
            r#"aggregateWindow(every: 1d, fn: count, location: {zone: "Europe/Berlin", offset: 0h})"#,
            Count,
            hourly,
            None,
        ),
        ("last()", Last, None, None),
        (
            r#"filter(fn: (r) => contains(value: r.host, set: ["alpha"])) |> last()"#,
            Last,
            None,
            None,
        ),
        (
            r#"keep(columns: ["host"]) |> distinct(column: "host")"#,
            Any,
            None,
            Some(vec!["host".into()]),
        ),
        (
            r#"keep(columns: ["_time", "_value", "region"]) |> toFloat() |> aggregateWindow(every: 1h, fn: mean)"#,
            Mean,
            hourly,
            Some(vec!["region".into()]),
        ),
        (
            r#"set(key: "_field", value: "Load") |> drop(columns: ["_start"]) |> last()"#,
            Last,
            None,
            None,
        ),
        (
            r#"map(fn: (r) => ({_time: r._time, _value: r._value, name: r.host + "!"})) |> aggregateWindow(every: 1h, fn: max)"#,
            Max,
            hourly,
            None,
        ),
        (
            r#"filter(fn: (r) => contains(value: r.host, set: ["alpha"])) |> group(columns: ["_field"]) |> count()"#,
            Count,
            None,
            Some(vec![]),
        ),
        (
            "aggregateWindow(every: 1h, fn: (column, tables=<-) => tables |> max() |> map(fn: (r) => ({r with _value: r._value / 2.0})))",
            Max,
            hourly,
            None,
        ),
        ("limit(n: 2, offset: 1)", Head(3), None, None),
        (
            r#"group(columns: ["_field"]) |> sort(columns: ["_time"], desc: true) |> limit(n: 5)"#,
            Tail(5),
            None,
            None,
        ),
    ] {
        let [("aggregate", Some(read), Some(aggregate))] = &calls(&format!("{CPU} |> {tail}"))[..]
        else {
            panic!("{tail}")
        };
        assert_eq!(
            read.predicate.for_measurement("mem"),
            Predicate::Constant(false)
        );
        assert_eq!(
            (aggregate.function, aggregate.window, &aggregate.group_by),
            (function, window, &group_by),
            "{tail}"
        );
    }
}

#[test]
fn function_of_tags_narrows_the_read_also_behind_pivot_and_keep() {
    for steps in [
        "",
        r#"|> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#,
        r#"|> keep(columns: ["host", "_time"])"#,
    ] {
        let script = format!(
            "import \"strings\"\n{CPU} {steps} |> filter(fn: (r) => strings.hasPrefix(v: r.host, prefix: \"al\"))"
        );
        let [("index", ..), ("read", Some(read), _)] = &calls(&script)[..] else {
            panic!("{steps}")
        };
        let matches = |host| {
            read.predicate
                .for_measurement("cpu")
                .with_tags(|_| Some(host))
        };
        assert_eq!(
            ["alpha", "beta"].map(matches),
            [true, false].map(Predicate::Constant)
        );
    }
}

#[test]
fn tag_values_come_from_the_index() {
    let script = "import \"influxdata/influxdb/schema\"\nschema.tagValues(bucket: \"corpus\", tag: \"host\")";
    assert!(matches!(calls(script)[..], [("index", ..)]));
}

#[test]
fn plan_names_its_buckets() {
    let plan = flux::compile(
        &format!(r#"{CPU} |> to(bucketID: "1")"#),
        &Options::new(NOW_NS),
    )
    .unwrap();
    assert_eq!(plan.reads(), [BucketRef::Name("corpus".into())]);
    assert_eq!(plan.writes(), [BucketRef::Id("1".into())]);
    assert!(plan.may_write());
    assert!(
        !flux::compile(CPU, &Options::new(NOW_NS))
            .unwrap()
            .may_write()
    );
}

#[test]
fn missing_bucket_of_a_later_result_fails_before_anything_is_read() {
    let storage = MemoryStorage::with_corpus();
    let error = storage.error(&format!(
        "{CPU} |> yield(name: \"a\")\n{CPU} |> to(bucket: \"other\")"
    ));
    assert_eq!(
        error.into_cause::<std::io::Error>().unwrap().to_string(),
        "no bucket other"
    );
    assert!(storage.calls.borrow().is_empty());
}

#[test]
fn stream_with_several_users_is_written_once() {
    let written = format!("written = {CPU} |> to(bucket: \"scratch\")\n");
    for users in [
        "written |> yield(name: \"a\")\nwritten |> count()".to_string(),
        format!("first = written |> findRecord(fn: (key) => true, idx: 0)\n{CPU}"),
    ] {
        assert_eq!(
            calls(&format!("{written}{users}"))
                .iter()
                .filter(|call| call.0 == "write")
                .count(),
            1,
            "{users}"
        );
    }
}

#[test]
fn option_holds_for_the_statements_before_it() {
    let script = "from(bucket: \"corpus\") |> range(start: -task.every)\noption task = {every: 1h}\noption now = () => 1970-01-02";
    let [("read", Some(read), _)] = &calls(script)[..] else {
        panic!()
    };
    assert_eq!((read.start_ns, read.stop_ns), (23 * HOUR_NS, 24 * HOUR_NS));
}
