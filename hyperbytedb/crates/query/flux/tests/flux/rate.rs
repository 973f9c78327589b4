//! `aggregate.rate` as one operation, beside the chain of operations that defines it.

use std::fmt::Write;

use flux::Options;

use crate::corpus::answer::{Answer, difference};
use crate::memory::{MemoryStorage, NOW_NS};
use crate::random::Random;

const SECOND_NS: i64 = 1_000_000_000;

const PRELUDE: &str = r#"import "experimental/aggregate"
    import "timezone""#;

const OPTIONS: &str = r#";;;option location = timezone.fixed(offset: 7m);option location = timezone.location(name: "Asia/Kolkata")"#;

const RANGES: &str =
    "start: -1h;start: -53m;start: -47m, stop: -4m;start: -3h, stop: 20m;start: -90s";

const FIELDS: &str = r#"r._field == "i";r._field == "f";r._field != "s";r._field != "s";r._field == "i" and exists r.rack;true"#;

const STEPS: &str = r#"group(columns: ["host", "rack", "az", "_field", "_measurement"]);drop(columns: ["_start", "_stop"]);
    group(columns: ["rack", "_field"]) |> sort(columns: ["_time"]);group(columns: ["none", "_field"]) |> sort(columns: ["_time"]);
    group(columns: ["_time", "_field"]);rename(columns: {host: "Name"});set(key: "rack", value: "z");window(every: 25m);
    aggregateWindow(every: 3m, fn: max);aggregateWindow(every: 2m, fn: mean, createEmpty: false);range(start: -40m);
    timeShift(duration: 17m, columns: ["_time"]);timeShift(duration: -17m, columns: ["_time"]);timeShift(duration: 7m);
    filter(fn: (r) => r._value > 150, onEmpty: "keep");truncateTimeColumn(unit: 5m);drop(columns: ["_value"]);
    map(fn: (r) => ({r with _value: if r._value == 7 then 0.0 / 0.0 else if r._value == 8 then float(v: r.none) else float(v: r._value)}));
    map(fn: (r) => ({r with label: r.host + "!"}))"#;

const GROUP_COLUMNS: &str = r#";;"rack";"rack";"none";"rack", "az";"rack", "_field", "host";"host", "host";"_stop", "rack";"label";"Name";"_time";"_value""#;

const ENDS: &str =
    r#";;;|> group();|> group() |> limit(n: 7);|> max();|> aggregateWindow(every: 20m, fn: last)"#;

/// Counters with different tags, which have gaps and resets, and begin and end at different times.
fn counters(random: &mut Random) -> MemoryStorage {
    let mut lines = String::new();
    for (key, points) in [
        ("m,az=1,host=c,rack=x", 25),
        ("m,host=a", 12),
        ("m,host=a,rack=x", 30),
        ("m,host=b,rack=y", 20),
        ("m,host=d,rack=z", 1),
        ("n,host=a,rack=y", 6),
    ] {
        let mut time = NOW_NS - (30 + random.below(40) as i64) * 60 * SECOND_NS;
        let mut total = 0;
        for _ in 0..points {
            time += [30, 60, 60, 77, 600][random.below(5)] * SECOND_NS;
            total = match random.below(8) {
                0 => 7 + random.below(2),
                _ => total + random.below(50),
            };
            writeln!(lines, "{key} i={total}i,s=\"t\" {time}").unwrap();
            if random.below(3) == 0 {
                writeln!(lines, "{key} f={total} {time}").unwrap();
            }
        }
    }
    MemoryStorage::with_points(&lines)
}

fn random_script(random: &mut Random) -> String {
    let mut script = format!(
        "{PRELUDE}\n{}\nfrom(bucket: \"corpus\") |> range({}) |> filter(fn: (r) => {})",
        random.pick(OPTIONS),
        random.pick(RANGES),
        random.pick(FIELDS)
    );
    for _ in 0..random.below(3) {
        write!(script, "\n|> {}", random.pick(STEPS)).unwrap();
    }
    format!(
        "{script}\n|> aggregate.rate(every: {}, unit: {}, groupColumns: [{}]) {}",
        random.pick("2m;7m;7m;10m;2h;1mo;inf"),
        random.pick("1s;1m"),
        random.pick(GROUP_COLUMNS),
        random.pick(ENDS)
    )
}

fn answer(storage: &MemoryStorage, script: &str, optimize: bool) -> Answer {
    let options = Options {
        optimize,
        ..Options::new(NOW_NS)
    };
    storage.answer(script, &options)
}

#[test]
fn random_rates_have_the_same_tables_keys_and_columns_with_and_without_optimization() {
    let mut random = Random::new();
    let mut answered = 0;
    for _ in 0..20 {
        let storage = counters(&mut random);
        for _ in 0..40 {
            let script = random_script(&mut random);
            let fast = answer(&storage, &script, true);
            let plain = answer(&storage, &script, false);

            assert_eq!(difference(&plain, &fast), None, "{script}");
            assert_eq!(plain.as_ref().err(), fast.as_ref().err(), "{script}");
            for (plain, fast) in plain.iter().flatten().zip(fast.iter().flatten()) {
                assert_eq!(plain.key(), fast.key(), "{script}");
            }
            answered += usize::from(plain.is_ok_and(|tables| !tables.is_empty()));
        }
    }
    assert!(answered > 400, "only {answered} scripts returned tables");
}

/// A script checks its budget at least once for each table that it merges.
#[test]
fn rate_makes_no_table_for_each_window_of_each_series() {
    let mut lines = String::new();
    for host in 0..20 {
        for minute in 0..60 {
            let time = NOW_NS - (60 - minute) * 60 * SECOND_NS;
            writeln!(lines, "m,host={host} i={}i {time}", minute * 60).unwrap();
        }
    }

    for step in ["", r#"|> drop(columns: ["_field"])"#] {
        let script = format!(
            r#"{PRELUDE}
            from(bucket: "corpus") |> range(start: -1h) {step} |> aggregate.rate(every: 1m) |> sum()"#
        );
        let [fast, plain] = [true, false].map(|optimize| {
            let mut storage = MemoryStorage::with_points(&lines);
            storage.max_checks = Some(20 * 60 / 2);
            answer(&storage, &script, optimize)
        });

        let sums = fast.unwrap();
        assert_eq!(sums[0].rows[0].last().unwrap(), &(20 * 59).to_string());
        assert!(plain.unwrap_err().contains("cancelled"));
    }
}
