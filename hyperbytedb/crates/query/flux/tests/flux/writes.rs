//! Scripts that write, above all into the bucket that they read.

use flux::Options;

use crate::corpus::answer::difference;
use crate::memory::{MemoryStorage, NOW_NS};
use crate::random::Random;

const READ: &str = r#"from(bucket: "corpus") |> range(start: -1h)"#;

/// The rows that a script leaves in `scratch`, without their bounds.
fn written(script: &str) -> Vec<String> {
    let (storage, options) = (MemoryStorage::default(), Options::new(NOW_NS));
    storage
        .answer(&format!("import \"array\"\n{script}"), &options)
        .unwrap();
    let read = r#"from(bucket: "scratch") |> range(start: 0) |> drop(columns: ["_start", "_stop", "_time"])"#;
    let tables = storage.answer(read, &options).unwrap();
    tables
        .iter()
        .flat_map(|table| &table.rows)
        .map(|row| row.join(","))
        .collect()
}

#[test]
fn random_branches_of_a_stream_see_nothing_that_another_one_writes() {
    let mut random = Random::new();
    for _ in 0..150 {
        let source = random
            .pick(r#"r._field =~ /^usage_/;r._field == "load1" or r._field == "used_percent""#);
        let (variable, rest) = match random.below(4) {
            0 => (
                r#"from(bucket: "corpus")"#.to_string(),
                format!("|> range(start: -1h) |> filter(fn: (r) => {source})"),
            ),
            _ => (
                format!("{READ} |> filter(fn: (r) => {source})"),
                String::new(),
            ),
        };
        let mut scripts = [(); 2].map(|()| format!("data = {variable}\n"));
        for number in 0..2 + random.below(3) {
            let steps = random.pick(
                r#"map(fn: (r) => ({r with _value: r._value * 10.0}));timeShift(duration: -1m);set(key: "_measurement", value: "mem");
                filter(fn: (r) => r.host == "alpha") |> set(key: "host", value: "beta");filter(fn: (r) => r.host == "beta") |> last();
                aggregateWindow(every: 1h, fn: sum, timeSrc: "_start");map(fn: (r) => ({r with _field: r._field + "_copy"}))"#,
            );
            for (script, bucket) in scripts.iter_mut().zip(["corpus", "scratch"]) {
                *script += &format!(
                    "data {rest} |> {steps} |> to(bucket: \"{bucket}\") |> yield(name: \"{number}\")\n"
                );
            }
        }
        let options = Options {
            optimize: random.below(2) == 0,
            ..Options::new(NOW_NS)
        };
        let [in_place, elsewhere] = scripts
            .each_ref()
            .map(|script| MemoryStorage::with_corpus().answer(script, &options));
        assert!(
            elsewhere.as_ref().is_ok_and(|tables| !tables.is_empty()),
            "{}",
            scripts[1]
        );
        assert_eq!(difference(&elsewhere, &in_place), None, "{}", scripts[0]);
    }
}

#[test]
fn new_from_after_find_record_sees_what_was_written() {
    let script = r#"row = {_time: time(v: 1), _measurement: "m", _field: "a", _value: 1}
        done = array.from(rows: [row]) |> to(bucket: "scratch") |> findRecord(fn: (key) => true, idx: 0)
        from(bucket: "scratch") |> range(start: 0) |> set(key: "_field", value: "b") |> to(bucket: "scratch")"#;
    assert_eq!(written(script), ["a,m,1", "b,m,1"]);
}

#[test]
fn to_skips_rows_without_a_time() {
    let script = r#"array.from(rows: [{t: 1, _value: 1}, {t: {}.x, _value: 2}, {t: 3, _value: 3}])
        |> map(fn: (r) => ({_time: time(v: r.t), _value: r._value, _measurement: "m", _field: "v"})) |> to(bucket: "scratch")"#;
    assert_eq!(written(script), ["v,m,1", "v,m,3"]);
}

#[test]
fn column_that_field_fn_reads_anywhere_is_no_tag() {
    for body in [
        "{ on = r.state == \"on\"\n return {on} }",
        "{ test = () => r.state == \"on\"\n return {on: test()} }",
        "{ other = {site: \"on\"}\n return {on: r[\"state\"] == other.site} }",
    ] {
        let script = format!(
            r#"array.from(rows: [{{_time: time(v: 1), _measurement: "m", site: "north", state: "on"}}])
            |> to(bucket: "scratch", fieldFn: (r) => {body})"#
        );
        assert_eq!(written(&script), ["on,m,true,north"], "{body}");
    }
}
