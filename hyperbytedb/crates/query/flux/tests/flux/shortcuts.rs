//! Random chains of steps before a reduction, beside a run that takes no shortcut.

use flux::Options;

use crate::corpus::answer::{Answer, difference};
use crate::memory::{MemoryStorage, NOW_NS};
use crate::random::Random;

const FIELDS: &str = r#"r._field == "f";r._field == "f";r._field == "i";r._field =~ /^[fg]$/;r._field =~ /^[fg]$/;r._field != "s";true;
    r._field == "f" and r.rack == "x";r._field == "f" and r._measurement == "m" and exists r.rack"#;

const STEPS: &str = r#"keep(columns: ["_time", "_value", "host"]);keep(columns: ["_time", "_value", "rack", "_field"]);keep(columns: ["_value", "rack"]);
    keep(columns: ["rack"]);drop(columns: ["_start", "_stop"]);drop(columns: ["host"]);drop(columns: ["_time"]);drop(fn: (column) => column =~ /^[hr]/);
    set(key: "_field", value: "x");set(key: "rack", value: "z");set(key: "new", value: "n");rename(columns: {rack: "shelf"});
    rename(columns: {host: "name"});duplicate(column: "host", as: "rack");duplicate(column: "_stop", as: "_time");
    group();group();group(columns: ["rack"]);group(columns: ["_field", "host"]);group(columns: ["_time"]);group(columns: ["_time", "rack"]);
    group(columns: ["_value"]);group(columns: ["_time", "_value", "host"], mode: "except");toFloat();toInt();fill(column: "rack", value: "none");
    fill(usePrevious: true);map(fn: (r) => ({r with _value: float(v: r._value) * 2.0}));map(fn: (r) => ({r with label: r.host + "/" + r.rack}));
    map(fn: (r) => ({_time: r._time, _value: r._value, rack: r.rack}));map(fn: (r) => ({r with host: if r._value > 2 then "hi" else "lo"}));
    map(fn: (r) => ({r with _value: if r._value == 1 then 0.0 / 0.0 else if r._value == 2 then float(v: r.none) else float(v: r._value)}));
    filter(fn: (r) => r._value > 1);filter(fn: (r) => r._value > 3, onEmpty: "keep");filter(fn: (r) => r.host > "a");
    filter(fn: (r) => contains(value: r.host, set: ["a", "c", "1", "2", "3", "4", "5", "6", "7"]));filter(fn: (r) => r.host < r.rack or not exists r.rack);
    derivative();timeShift(duration: 7m, columns: ["_time"]);range(start: -40m);truncateTimeColumn(unit: 10m);sort(desc: true);
    aggregateWindow(every: 7m, fn: spread);window(every: 7m, createEmpty: true) |> limit(n: 1);
    window(every: 25m);aggregateWindow(every: 10m, fn: last);with(other: OTHER);with(other: OTHER |> set(key: "host", value: "a"));
    pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value") |> duplicate(column: "f", as: "_value")"#;

const ENDS: &str = r#"FN();FN();FN();aggregateWindow(WINDOWS, fn: FN);aggregateWindow(WINDOWS, fn: FN);aggregateWindow(WINDOWS, fn: FN);
    window(WINDOWS) |> FN();aggregateWindow(WINDOWS, fn: (column, tables=<-) => tables |> FN() |> map(fn: (r) => ({r with _value: r._value + r._value})));
    count(column: "host");max(column: "_time");last(column: "rack");top(n: 3);bottom(n: 2, columns: ["rack", "_value"]);limit(n: 3, offset: 2);limit(n: 0);
    limit(n: 1);tail(n: 2, offset: 1);sort(columns: ["_time"], desc: true) |> limit(n: 4);sort(columns: ["_time"]) |> limit(n: 1);distinct();
    distinct(column: "rack");distinct(column: "host");keys();columns();unique();unique(column: "rack");unique(column: "host");
    min(column: "_time");first(column: "az");last(column: "_time");sort(columns: ["_time"]) |> last();sort(columns: ["_time"], desc: true) |> last();
    sort(columns: ["_time", "rack"], desc: true) |> first(column: "az");sort(columns: ["_value"]) |> last();sort(columns: ["az", "_time"]) |> first()"#;

/// Steps that merge series with different tags, or that notice the columns which such a merge adds.
const STEPS_ON_TAGS: &str = r#"group();group(columns: ["rack"]);group(columns: ["_field"]);group(columns: ["az"]);group(columns: ["host", "_field"]);
    filter(fn: (r) => r.host != "c");filter(fn: (r) => exists r.az);filter(fn: (r) => r.rack == "");filter(fn: (r) => r._value > 1);
    keep(columns: ["_time", "_value", "az", "rack"]);drop(columns: ["host"]);set(key: "new", value: "n");set(key: "host", value: "h");
    fill(column: "az", value: "none");rename(columns: {az: "zone"});duplicate(column: "rack", as: "shelf");
    map(fn: (r) => ({r with label: r.host + r.az}));map(fn: (r) => ({r with known: exists r.rack}));
    map(fn: (r) => ({_time: r._time, _value: r._value, az: r.az, rack: r.rack}))"#;

const WINDOWS: &str = r#"every: 10m;every: 17m, offset: 3m, createEmpty: false;every: 10m, period: 25m;every: 20m, period: 5m;every: inf;
    every: 1mo;every: 20m, location: {zone: "Asia/Kolkata", offset: 0h}"#;

/// Series with different tags and lengths, and few values, so that there are many ties.
fn storage(random: &mut Random) -> MemoryStorage {
    let mut lines = String::new();
    let series = [
        "m,az=1,host=c,rack=x",
        "m,host=a",
        "m,host=a,rack=x",
        "m,host=b,rack=y",
        "m,host=d,rack=x",
        "n,host=a,rack=y",
    ];
    for (key, points) in series.into_iter().zip([9, 12, 30, 20, 1, 6]) {
        for _ in 0..points {
            let time = NOW_NS - (1 + random.below(30) as i64) * 120_000_000_000;
            let [f, g, i] = [(); 3].map(|()| random.below(5));
            lines += &format!("{key} f={f},g={g},i={i}i,s=\"t{f}\" {time}\n");
        }
    }
    MemoryStorage::with_points(&lines)
}

fn key_order(answer: &Answer) -> Vec<Vec<(&str, &str, &str)>> {
    answer.iter().flatten().map(|table| table.key()).collect()
}

fn read(fields: &str) -> String {
    format!(r#"from(bucket: "corpus") |> range(start: -1h) |> filter(fn: (r) => {fields})"#)
}

/// A read, and `count` of the steps.
fn random_pipeline(random: &mut Random, steps: &'static str, count: usize) -> String {
    let mut pipeline = read(random.pick(FIELDS));
    for _ in 0..count {
        let step = random.pick(steps);
        pipeline += &format!(
            "\n|> {}",
            step.replace("OTHER", &read(r#"r._field == "g""#))
        );
    }
    pipeline
}

fn random_end(random: &mut Random) -> String {
    let end = random.pick(ENDS).replace("WINDOWS", random.pick(WINDOWS));
    end.replace(
        "FN",
        random.pick("mean;sum;count;min;max;first;last;spread"),
    )
}

/// Compares the answers with and without shortcuts, for `count` scripts unless `FLUX_PIPELINES` gives their number.
fn compare_random_scripts(count: usize, new_script: impl FnMut(&mut Random) -> String) {
    compare_random_scripts_in(&storage(&mut Random::new()), count, new_script);
}

fn compare_random_scripts_in(
    storage: &MemoryStorage,
    count: usize,
    mut new_script: impl FnMut(&mut Random) -> String,
) {
    let mut random = Random::new();
    let count = std::env::var("FLUX_PIPELINES").map_or(count, |count| count.parse().unwrap());
    let mut answered = 0;
    for _ in 0..count {
        let script = format!(
            "with = (tables=<-, other) => union(tables: [tables, other])\n{}",
            new_script(&mut random)
        );
        let [fast, plain] = [true, false].map(|optimize| {
            storage.answer(
                &script,
                &Options {
                    optimize,
                    ..Options::new(NOW_NS)
                },
            )
        });
        // Series that a filter rejects are not read, and so cannot make an earlier step fail.
        if plain.is_err()
            && ["keep(", "pivot("].iter().any(|step| {
                script
                    .split_once(step)
                    .is_some_and(|(_, rest)| rest.contains("filter("))
            })
        {
            continue;
        }
        assert_eq!(difference(&plain, &fast), None, "{script}");
        assert_eq!(key_order(&plain), key_order(&fast), "{script}");
        answered += usize::from(plain.is_ok_and(|tables| !tables.is_empty()));
    }
    assert!(
        answered > count / 3,
        "only {answered} scripts returned tables"
    );
}

#[test]
fn random_steps_before_a_reduction_give_the_same_answer_with_and_without_shortcuts() {
    compare_random_scripts(2500, |random| {
        let count = random.below(4);
        format!(
            "{}\n|> {}",
            random_pipeline(random, STEPS, count),
            random_end(random)
        )
    });
}

#[test]
fn random_merges_of_series_with_different_tags_give_the_same_answer_with_and_without_shortcuts() {
    compare_random_scripts(1500, |random| {
        let count = 2 + random.below(4);
        let pipeline = random_pipeline(random, STEPS_ON_TAGS, count);
        let end = random_end(random);
        // Answers are compared without the order of their columns, so some list it. Where `aggregateWindow` has to add
        // `_start` and `_stop`, they may come before a tag that only some series have.
        if random.below(3) == 0 && !end.contains("aggregateWindow") {
            return format!("{pipeline}\n|> {end} |> columns()");
        }
        format!("{pipeline}\n|> {end}")
    });
}

#[test]
fn random_reductions_of_enough_windows_to_prune_give_the_same_answer_with_and_without_shortcuts() {
    let mut random = Random::new();
    let mut lines = String::new();
    for _ in 0..1200 {
        let tags = random.pick("host=a;host=b,rack=x;az=1,host=c;host=d,rack=y,zone=1");
        let time = NOW_NS - (1 + random.below(3600) as i64) * 1_000_000_000;
        lines += &format!("m,{tags} f={} {time}\n", random.below(9));
    }

    compare_random_scripts_in(&MemoryStorage::with_points(&lines), 150, |random| {
        format!(
            "{} |> map(fn: (r) => ({{r with _value: if r._value == 4 then 0.0 / 0.0 else r._value}}))
            |> window(every: 5s) |> {} |> {}",
            read("true"),
            random.pick(r#"group();group();group(columns: ["az"]);keep(columns: ["_time", "_value"])"#),
            random_end(random)
        )
    });
}

#[test]
fn random_consumers_of_a_variable_give_the_same_answer_with_and_without_shortcuts() {
    compare_random_scripts(1000, |random| {
        let count = 1 + random.below(2);
        let mut script = format!("data = {}", random_pipeline(random, STEPS, count));
        script += &format!("\nmore = data |> {}", random.pick(STEPS_ON_TAGS));
        for name in ["a", "b"] {
            let input = random.pick("data;data;more");
            script += &format!(
                "\n{input} |> {} |> yield(name: {name:?})",
                random_end(random)
            );
        }
        script + "\nmore |> limit(n: 2)"
    });
}

/// The kinds of the calls that a script makes of storage, each with whether it reads a snapshot.
fn storage_calls(script: &str) -> Vec<(&'static str, bool)> {
    let storage = storage(&mut Random::new());
    storage.answer(script, &Options::new(NOW_NS)).unwrap();
    let calls = storage.calls.take().into_iter();
    calls
        .map(|(kind, read, _)| (kind, read.is_some_and(|read| read.snapshot.is_some())))
        .collect()
}

#[test]
fn series_with_a_further_tag_causes_no_read_of_points() {
    for step in [
        r#"filter(fn: (r) => r.host != "b")"#,
        r#"keep(columns: ["_time", "_value", "rack"])"#,
        r#"set(key: "unit", value: "W")"#,
    ] {
        for function in ["mean", "max"] {
            let script = format!(
                r#"{} |> group(columns: ["rack"]) |> {step} |> aggregateWindow(every: 10m, fn: {function})"#,
                read(r#"r._field == "f""#)
            );
            assert_eq!(
                storage_calls(&script),
                [("aggregate", false); 2],
                "{script}"
            );
        }
    }
}

fn assert_same_without_shortcuts(storage: &MemoryStorage, script: &str) {
    let [fast, plain] = [true, false].map(|optimize| {
        let options = Options {
            optimize,
            ..Options::new(NOW_NS)
        };
        storage.answer(script, &options)
    });
    assert!(
        plain.as_ref().is_ok_and(|tables| !tables.is_empty()),
        "{script}"
    );
    assert_eq!(difference(&plain, &fast), None, "{script}");
}

#[test]
fn unique_and_distinct_of_a_label_that_is_nan_keep_all_rows() {
    let storage = storage(&mut Random::new());
    for step in [
        "map(fn: (r) => ({r with label: 0.0 / 0.0}))",
        "experimental.set(o: {label: 0.0 / 0.0})",
        "fill(column: \"label\", value: 0.0 / 0.0)",
    ] {
        for function in ["unique", "distinct"] {
            let script = format!(
                "import \"experimental\"\n{} |> {step} |> {function}(column: \"label\")",
                read(r#"r._field == "f""#)
            );
            assert_same_without_shortcuts(&storage, &script);
        }
    }
}

/// One point for each host. The last host has a second series, with a further tag.
fn many_hosts(count: usize) -> MemoryStorage {
    let time = NOW_NS - 1;
    let mut lines = format!("m,host={:05},rack=x,zone=1 f=2 {time}\n", count - 1);
    for host in 0..count {
        lines += &format!("m,host={host:05},rack=x f=1 {time}\n");
    }
    MemoryStorage::with_points(&lines)
}

#[test]
fn steps_with_a_table_for_each_series_take_little_memory_before_a_sum() {
    let mut storage = many_hosts(5000);
    let script = format!(
        r#"{} |> drop(columns: ["rack"]) |> set(key: "unit", value: "W") |> group() |> sum()"#,
        read("true")
    );
    let expected = storage.answer(&script, &Options::new(NOW_NS));
    assert!(expected.is_ok());

    storage.max_bytes = Some(1_500_000);
    let limited = storage.answer(&script, &Options::new(NOW_NS));
    assert_eq!(difference(&expected, &limited), None);
}

#[test]
fn further_tag_in_the_last_of_many_groups_causes_no_read_of_points() {
    let storage = many_hosts(1000);
    let script = format!(
        r#"{} |> group(columns: ["host"]) |> map(fn: (r) => ({{r with known: exists r.zone}})) |> min()"#,
        read("true")
    );
    storage.answer(&script, &Options::new(NOW_NS)).unwrap();
    let calls = storage.calls.take();
    let kinds: Vec<_> = calls.iter().map(|call| call.0).collect();
    assert_eq!(kinds, ["aggregate"; 3]);
    assert_same_without_shortcuts(&storage, &script);
}

#[test]
fn shared_steps_are_repeated_on_one_snapshot_unless_they_write_or_read_the_clock() {
    let points = read(r#"r._field == "f""#);
    let write = format!(
        r#"({points} |> to(bucket: "scratch") |> findColumn(fn: (key) => true, column: "host"))[0]"#
    );
    let calls = |step: &str| {
        storage_calls(&format!(
            "import \"system\"\nclock = {{read: [system.time]}}\nwrite = () => {write}\n\
             data = {points} |> {step}\ndata |> min() |> yield(name: \"min\")\ndata |> max()"
        ))
    };
    let count = |step: &str, kind: &str| {
        calls(step)
            .into_iter()
            .filter(|call| call.0 == kind)
            .count()
    };

    for step in [
        r#"keep(columns: ["_time", "_value", "host"])"#,
        r#"map(fn: (r) => ({r with label: r.host + "!"}))"#,
    ] {
        assert_eq!(calls(step), [("aggregate", true); 2], "{step}");
    }
    assert_eq!(
        calls("filter(fn: (r) => r._value * 2.0 > 1.0)"),
        [("read", true); 2]
    );
    assert_eq!(
        calls("map(fn: (r) => ({r with seen: clock.read[0]()}))"),
        [("read", false)]
    );
    assert_eq!(
        count(
            r#"to(bucket: "scratch") |> keep(columns: ["_value"])"#,
            "read"
        ),
        1
    );
    assert_eq!(
        count("map(fn: (r) => ({r with other: write()}))", "aggregate"),
        0
    );
}

#[test]
fn join_of_random_tables_has_the_pairs_of_a_nested_loop() {
    let mut random = Random::new();
    for _ in 0..300 {
        let is_aligned = random.below(3) == 0;
        let sides = [(); 2].map(|()| {
            let row = |number: usize| {
                if is_aligned {
                    (number / 4, number % 4)
                } else {
                    (random.below(3), random.below(4))
                }
            };
            (0..10).map(row).collect::<Vec<_>>()
        });
        let [left, right] = sides.each_ref().map(|rows| {
            let rows = rows
                .iter()
                .enumerate()
                .map(|(n, (k, t))| format!("{{k: {k}, t: time(v: {t}), n: {n}}}"));
            let key = random.pick(r#";"k";"k";"t";"n""#);
            format!(
                "array.from(rows: [{}]) |> group(columns: [{key}])",
                rows.collect::<Vec<_>>().join(", ")
            )
        });
        let script = format!(
            r#"import "array"
            join(tables: {{a: {left}, b: {right}}}, on: ["k", "t"]) |> group() |> keep(columns: ["n_a", "n_b"]) |> sort(columns: ["n_a", "n_b"])"#
        );
        let pairs = (0..100)
            .map(|pair| (pair / 10, pair % 10))
            .filter(|&(a, b)| sides[0][a] == sides[1][b]);
        let wanted: Vec<_> = pairs
            .map(|(a, b)| vec![a.to_string(), b.to_string()])
            .collect();
        let tables = MemoryStorage::default()
            .answer(&script, &Options::new(NOW_NS))
            .unwrap();
        assert_eq!(
            tables
                .into_iter()
                .flat_map(|table| table.rows)
                .collect::<Vec<_>>(),
            wanted,
            "{script}"
        );
    }
}
