//! Seeded random scripts. `TEST_SEED` changes them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use flux::{Limits, Options};

use crate::corpus::answer::difference;
use crate::memory::{MemoryStorage, NOW_NS};

/// Values of every type, with the extremes.
const VALUES: &str = r#"0;1;-1;2;9223372036854775807;-9223372036854775807 - 1;0.0;0.5;-2.5;1.0 / 0.0;0.0 / 0.0;uint(v: -1);true;false;"";
    "a";"é";"host";"_value";"_time";"_start";"_stop";"_field";"corpus";"except";"keep";"full";"linear";"exact_selector";0s;1ns;7m;-1h;1mo;
    -1y;300y;inf;2024-10-28T11:30:00Z;time(v: 9223372036854775807);time(v: -9223372036854775807);/a|/;[];["host"];["_time"];["_value"];
    ["_start", "_field"];[1, 2];["a": 1];{a: 1};{a: 1}.b;{_value: "host"};{zone: "Europe/Berlin", offset: -1h};[{a: 1}];(r) => true;(r) => r;
    (r) => r._value > 1;(r) => ({r with host: r._value});(key) => true;(column) => "a";(l, r) => l;(l, r) => l._time == r._time;
    (r, accumulator) => accumulator;(left, right) => left;mean;last;count;distinct;data;[data, other];{data, other};other"#;

pub struct Random(u64);

impl Random {
    pub fn new() -> Self {
        Self(std::env::var("TEST_SEED").map_or(1, |seed| seed.parse().unwrap()))
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }

    /// One of the parts between semicolons.
    pub fn pick<'a>(&mut self, choices: &'a str) -> &'a str {
        let choices: Vec<_> = choices.split(';').collect();
        choices[self.below(choices.len())].trim()
    }

    /// A value that often suits the parameter.
    fn argument(&mut self, name: &str) -> &'static str {
        let choices = match name {
            _ if self.below(8) == 0 => VALUES,
            "every" | "period" | "unit" | "duration" | "d" | "start" | "stop" => {
                "0s;7m;1h;-1h;-10m;1mo;-1y;300y;-300y;inf"
            }
            "offset" => "0;1;-7m;1mo;inf;-inf",
            "n" | "idx" | "pos" => "0;1;2;9223372036854775807",
            "column" | "as" | "key" | "value" | "tag" | "timeSrc" | "timeDst" | "valueColumn"
            | "timeColumn" | "startColumn" => {
                r#""_value";"_value";"_time";"_start";"_stop";"host";"a""#
            }
            "columns" | "rowKey" | "columnKey" | "on" | "keyColumns" => {
                r#"[];["_value"];["_time"];["host"];["_start", "_field"]"#
            }
            "fn" => {
                "mean;max;last;median;count;(r) => r._value > 1;(r) => ({r with host: r._value});(key) => true"
            }
            "location" => {
                r#"{zone: "Europe/Berlin", offset: 0h};{zone: "Pacific/Apia", offset: inf};{zone: "UTC", offset: -inf}"#
            }
            "bucket" => r#""scratch""#,
            _ => VALUES,
        };
        self.pick(choices)
    }

    fn call(&mut self, function: &flux::Function) -> String {
        let mut arguments = Vec::new();
        for parameter in function
            .parameters
            .iter()
            .filter(|parameter| !parameter.is_piped)
        {
            if !parameter.is_optional || self.below(3) == 0 {
                arguments.push(format!(
                    "{}: {}",
                    parameter.name,
                    self.argument(parameter.name)
                ));
            }
        }
        format!(
            "{}({})",
            function.name.replace(['/', '-'], "_"),
            arguments.join(", ")
        )
    }

    fn expression(&mut self, kind: &str, depth: usize) -> String {
        let form = match (kind, depth) {
            ("F", 0) => self.pick("r.a;r.b;r.nosuch;0.0;2.5"),
            ("I", 0) => self.pick("r.n;int(v: r._time);0;-3;9223372036854775807"),
            ("S", 0) => self.pick(r#"r.s;r.host;"x""#),
            (_, 0) => self.pick("true;false;exists r.b"),
            ("F", _) => self.pick("F + F;F / F;F % F;-F;float(v: I);I ^ I;if B then F else F"),
            ("I", _) => self
                .pick("I - I;I * I;I / I;I % I;-I;int(v: F);if B then I else if B then I else I"),
            ("S", _) => self.pick("S + S;string(v: F);if B then S else S"),
            _ => self.pick(
                "F < F;I >= F;I == I;S != S;S < S;S =~ /x/;not B;B and B;B or B or B;exists F",
            ),
        };
        let parts = form.chars().map(|letter| match letter {
            'F' | 'I' | 'S' | 'B' => {
                format!("({})", self.expression(&letter.to_string(), depth - 1))
            }
            other => other.to_string(),
        });
        parts.collect()
    }
}

#[test]
fn random_calls_of_all_functions_never_panic() {
    let (storage, mut random) = (MemoryStorage::with_corpus(), Random::new());
    let paths: std::collections::BTreeSet<_> = flux::functions()
        .filter_map(flux::Function::import_path)
        .collect();
    let imports: String = paths
        .iter()
        .map(|path| format!("import {} \"{path}\"\n", path.replace(['/', '-'], "_")))
        .collect();
    let (piped, others): (Vec<_>, Vec<_>) = flux::functions()
        .filter(|function| function.original().name == function.name)
        .partition(|function| {
            function
                .parameters
                .first()
                .is_some_and(|first| first.is_piped)
        });
    let options = Options {
        limits: Limits {
            max_windows: 500,
            ..Limits::default()
        },
        ..Options::new(NOW_NS)
    };
    let (mut answered, mut panics) = (0, Vec::new());
    for turn in 0..6000 {
        let start = random.pick(
            "start: -1h;start: -1h;start: -inf, stop: inf;start: time(v: -9223372036854775807 - 1)",
        );
        let mut script = format!(
            r#"{imports}data = from(bucket: "corpus") |> range({start}) |> filter(fn: (r) => r._field == "load1")
            other = data |> aggregateWindow(every: inf, fn: max) |> filter(fn: (r) => r.host == "beta", onEmpty: "keep")
            "#
        );
        if turn % 3 == 0 {
            let function = others[random.below(others.len())];
            script += &format!(
                "x = {}\n{}",
                random.call(function),
                random.pick("x;array.from(rows: [{x}])")
            );
        } else {
            script += random.pick(r#"data;other;data |> group(columns: ["_time"]);data |> group(columns: ["_value"])"#);
            for _ in 0..=random.below(2) {
                let function = piped[random.below(piped.len())];
                script += &format!(" |> {}", random.call(function));
            }
        }
        match catch_unwind(AssertUnwindSafe(|| storage.answer(&script, &options))) {
            Ok(answer) => answered += usize::from(answer.is_ok()),
            Err(_) => panics.push(script[imports.len()..].to_string()),
        }
    }
    assert!(panics.is_empty(), "{}", panics.join("\n\n"));
    assert!(answered > 500, "only {answered} scripts were valid");
}

#[test]
fn random_pipelines_give_the_same_result_with_and_without_optimization() {
    let (storage, mut random) = (MemoryStorage::with_corpus(), Random::new());
    let mut answered = 0;
    for _ in 0..1200 {
        let mut script = format!(
            r#"data = from(bucket: "corpus") |> range({})"#,
            random.pick("start: -1h;start: -47m, stop: -8m;start: -3d")
        );
        script += random.pick(r#" |> filter(fn: (r) => r._field =~ /^usage_(user|idle)/);|> filter(fn: (r) => r._measurement == "mem");|> filter(fn: (r) => r._field == "used" or r._field == "value");|> filter(fn: (r) => r._measurement == "service")"#);
        script += if random.below(3) == 0 {
            "\ndata |> count() |> yield(name: \"n\")\ndata"
        } else {
            "\ndata"
        };
        for _ in 0..random.below(3) {
            let condition = random.pick(r#"r.region != "eu";r.region == "";r.region =~ /^(us|)$/;not exists r.region;r._value > 40;r.host > "alpha";contains(value: r.host, set: ["beta", "gamma"]) and r.region != "eu";if true then r.region !~ /eu/ else true"#);
            script += &format!(" |> filter(fn: (r) => {condition})");
        }
        script += random.pick(
            r#";;|> group();|> group(columns: ["region"]);|> group(columns: ["_field", "host"])"#,
        );
        let function = random.pick("mean;sum;count;min;max;first;last;median");
        let windows = random.pick(r#"every: 2h;every: 50m, offset: 7m;every: 2h, period: 5h;every: 3h, period: -20m;every: 1mo;every: inf;every: 5h, location: {zone: "Europe/Berlin", offset: 0h}"#);
        let empty = random.pick("true;false");
        script += &match random.below(5) {
            0 => format!(" |> {function}()"),
            1 => format!(" |> window({windows}, createEmpty: {empty}) |> {function}()"),
            2 => random.pick(r#"|> distinct(column: "host");|> keep(columns: ["region", "host"]) |> distinct(column: "region");|> keys()"#).to_string(),
            _ => format!(" |> aggregateWindow({windows}, createEmpty: {empty}, fn: {function})"),
        };
        let [fast, plain] = [true, false].map(|optimize| {
            storage.answer(
                &script,
                &Options {
                    optimize,
                    ..Options::new(NOW_NS)
                },
            )
        });
        assert_eq!(difference(&plain, &fast), None, "{script}");
        answered += usize::from(plain.is_ok_and(|tables| !tables.is_empty()));
    }
    assert!(answered > 400, "only {answered} scripts returned tables");
}

#[test]
fn random_expressions_give_the_same_values_for_many_rows_as_for_single_ones() {
    let mut random = Random::new();
    let line = |row: i64| {
        let optional = if row % 3 == 0 { "" } else { r#",b=-1.5,s="x""# };
        format!(
            "m,host=h a={}.5,n={}i{optional} {}\n",
            row % 4,
            row % 5 - 2,
            NOW_NS - 1 - row
        )
    };
    let storage = MemoryStorage::with_points(&(0..12).map(line).collect::<String>());
    for _ in 0..500 {
        let kind = random.pick("F;I;S;B");
        let expression = random.expression(kind, 3);
        // A record in an array makes the function run row by row. Only values count, so the column is converted.
        let [together, single] = ["r", "[r][0]"].map(|row| {
            let script = format!(
                r#"f = (r) => {expression}
                from(bucket: "corpus") |> range(start: -1h) |> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")
                    |> map(fn: (r) => ({{x: string(v: f(r: {row}))}}))"#
            );
            storage.answer(&script, &Options::new(NOW_NS))
        });
        assert_eq!(difference(&single, &together), None, "{expression}");
    }
}

#[test]
fn random_windows_over_unsorted_rows_count_like_a_model() {
    let mut random = Random::new();
    for _ in 0..200 {
        let (every, period, offset) = (
            1 + random.below(20) as i64,
            1 + random.below(40) as i64,
            random.below(50) as i64 - 25,
        );
        let times: Vec<_> = (0..=random.below(30))
            .map(|_| random.below(100) as i64 - 50)
            .collect();
        let rows: Vec<_> = times
            .iter()
            .map(|time| format!("{{_time: time(v: {time}), _value: 1}}"))
            .collect();
        let script = format!(
            "import \"array\"\narray.from(rows: [{}]) |> range(start: time(v: -50), stop: time(v: 50))
                |> aggregateWindow(every: {every}ns, period: {period}ns, offset: {offset}ns, fn: count) |> keep(columns: [\"_value\"])",
            rows.join(", ")
        );
        let windows = (-200..200)
            .map(|index| offset + index * every)
            .map(|start| start..start + period);
        let windows = windows.filter(|window| window.start < 50 && window.end > -50);
        let wanted: Vec<_> = windows
            .map(|window| {
                vec![
                    times
                        .iter()
                        .filter(|time| window.contains(time))
                        .count()
                        .to_string(),
                ]
            })
            .collect();
        assert_eq!(
            MemoryStorage::default()
                .answer(&script, &Options::new(NOW_NS))
                .unwrap()[0]
                .rows,
            wanted,
            "{script}"
        );
    }
}

#[test]
fn map_and_filter_keep_the_rows_of_a_long_table_in_order() {
    let lines: String = (0..20_000)
        .map(|row| format!("m v={row}i {}\n", NOW_NS - 20_000 + row))
        .collect();
    let script = r#"from(bucket: "corpus") |> range(start: -1h) |> filter(fn: (r) => r._value % 7 != 0)
        |> map(fn: (r) => ({x: if r._value % 9000 == 0 then "-" else string(v: 9000 / (r._value % 9000))}))"#;
    let wanted = (0..20_000).filter(|row| row % 7 != 0).map(|row: i32| {
        vec![
            9000_i32
                .checked_div(row % 9000)
                .map_or("-".into(), |x| x.to_string()),
        ]
    });
    assert_eq!(
        MemoryStorage::with_points(&lines)
            .answer(script, &Options::new(NOW_NS))
            .unwrap()[0]
            .rows,
        wanted.collect::<Vec<_>>()
    );
}
