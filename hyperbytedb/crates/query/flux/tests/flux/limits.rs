//! Bad scripts, limits, the budget and cancellation.

use std::fmt::Write;

use flux::{Dialect, ErrorKind, Limits, Options};

use crate::memory::{MemoryStorage, NOW_NS};

const READ: &str = r#"from(bucket: "corpus") |> range(start: -1h)"#;

/// `first`, and then `count` lines in which `NEW` and `OLD` stand for a new variable and the one before.
fn chain(first: &str, line: &str, count: usize) -> String {
    let mut script = format!("import \"array\"\nv0 = {first}\n");
    for number in 1..=count {
        writeln!(
            script,
            "{}",
            line.replace("NEW", &format!("v{number}"))
                .replace("OLD", &format!("v{}", number - 1))
        )
        .unwrap();
    }
    script
}

#[test]
fn unknown_function_or_parameter_is_named_with_its_position_before_anything_is_read() {
    let storage = MemoryStorage::with_corpus();
    let find = format!("x = {READ} |> findRecord(fn: (key) => true, idx: 0)\n");
    for (line, wanted) in [
        (
            format!("{READ} |> forecast()"),
            "line 2, column 48: the function forecast",
        ),
        (
            format!("{READ} |> limit(n: 1, skip: 2)"),
            "line 2, column 60: there is no parameter skip",
        ),
        (
            format!("{READ} |> top(n: 1, skip: 2)"),
            "line 2, column 58: there is no parameter skip in top(<-tables, n, columns",
        ),
        (
            format!("{READ} |> highestMax()"),
            "line 2, column 48: highestMax: the argument n is missing",
        ),
        (
            format!("{READ} |> limit()"),
            "line 2, column 48: limit: the argument n is missing",
        ),
        (
            format!("{READ} |> map(fn: (r) => ({{a: nosuch(v: 1)}}))"),
            "line 2, column 68: the function nosuch",
        ),
        (
            r#"from(bucket: "b", host: "example.com")"#.to_string(),
            "line 2, column 19: the parameter host of from is not supported",
        ),
    ] {
        let error = storage.error(&format!("{find}{line}"));
        assert!(error.to_string().starts_with(wanted), "{error}");
        assert!(storage.calls.borrow().is_empty());
    }
}

#[test]
fn error_in_the_data_names_the_position_of_its_cause() {
    let storage = MemoryStorage::with_corpus();
    let error = storage.error(&format!(
        "{READ}\n  |> rename(columns: {{a: \"b\"}})\n  |> sort()"
    ));
    assert_eq!(
        error.to_string(),
        r#"line 2, column 6: rename: the table has no column "a""#
    );
    let error = storage.error(&format!(
        "{READ}\n  |> map(fn: (r) => ({{r with _value: r._time + 1}}))"
    ));
    assert_eq!(
        error.to_string(),
        "line 2, column 38: time + int is not possible"
    );
}

#[test]
fn missing_lists_unknown_functions_and_parameters_but_no_variables() {
    let script = r#"import "http"
        from(bucket: v.bucket, host: "h") |> aggregateWindow(every: v.period, fn: kurtosis) |> map(fn: (r) => http.get(url: r.url))"#;
    let names: Vec<_> = flux::missing(&flux_syntax::parse(script).unwrap())
        .into_iter()
        .map(|missing| missing.name)
        .collect();
    assert_eq!(names, ["from(host:)", "kurtosis", "http.get"]);
}

#[test]
fn script_that_grows_without_end_hits_a_limit() {
    let storage = MemoryStorage::with_corpus();
    let many_patterns: String = (0..5000)
        .map(|number| format!("p{number} = /{number}/\n"))
        .collect();
    for (script, wanted) in [
        (
            "f = (g) => g(g: g)\nf(g: f)".to_string(),
            "calls are nested",
        ),
        (
            chain("() => 1", "NEW = () => OLD() + OLD()", 40) + "v40()",
            "steps",
        ),
        (
            chain("\"ab\"", "NEW = OLD + OLD", 40),
            "a string would be longer",
        ),
        (
            chain("\"ab\"", "NEW = \"${OLD}${OLD}\"", 40),
            "a string would be longer",
        ),
        (
            chain("\"ab\"", "NEW = OLD + OLD", 20) + &"v20 + \"a\"\n".repeat(100),
            "bytes of strings",
        ),
        (chain("1", "NEW = [OLD]", 5000), "nested in each other"),
        (chain("1", "NEW = () => OLD", 5000), "nested in each other"),
        (chain("1", "NEW = [OLD, OLD]", 60) + "v60 == v60", "steps"),
        (
            READ.to_string() + &" |> limit(n: 1)".repeat(5000),
            "nested in each other",
        ),
        (
            format!("{READ} |> aggregateWindow(every: 1ns, fn: count)"),
            "windows",
        ),
        (
            format!("{READ} |> window(every: 1ns, period: 1h)"),
            "windows",
        ),
        (
            format!(
                "import \"interpolate\"\n{READ} |> filter(fn: (r) => r._field == \"load1\") |> interpolate.linear(every: 1ns)"
            ),
            "windows",
        ),
        (
            chain("() => 1", "NEW = () => OLD() + OLD()", 15)
                + READ
                + &" |> filter(fn: (r) => r._value > v15())".repeat(400),
            "steps",
        ),
        (many_patterns, "too many regular expressions"),
    ] {
        let error = storage.error(&script);
        assert_eq!(error.kind(), ErrorKind::Limit, "{error}");
        assert!(
            error.to_string().contains(wanted) && error.position().is_some(),
            "{error}"
        );
    }
}

#[test]
fn longest_pipeline_runs_on_a_small_stack() {
    let script = format!("{READ} |> filter(fn: (r) => r._measurement == \"single\")")
        + &" |> tail(n: 1)".repeat(490);
    let run = move || {
        MemoryStorage::with_corpus()
            .answer(&script, &Options::new(NOW_NS))
            .unwrap()
            .len()
    };
    assert_eq!(
        std::thread::Builder::new()
            .stack_size(512 << 10)
            .spawn(run)
            .unwrap()
            .join()
            .unwrap(),
        1
    );
}

#[test]
fn only_empty_and_overlapping_windows_count_unless_the_limit_is_configured() {
    let run = |arguments: &str, max_windows, counts_all_windows| {
        let script = format!(
            "{READ} |> filter(fn: (r) => r._field == \"load1\") |> aggregateWindow({arguments}, fn: mean)"
        );
        let options = Options {
            limits: Limits {
                max_windows,
                counts_all_windows,
                ..Limits::default()
            },
            ..Options::new(NOW_NS)
        };
        let tables = MemoryStorage::with_corpus().answer(&script, &options)?;
        Ok::<_, String>(tables.iter().map(|table| table.rows.len()).sum::<usize>())
    };
    assert_eq!(run("every: 1m", 180, true), Ok(180));
    assert!(
        run("every: 1m", 179, true)
            .unwrap_err()
            .contains("more than 179 windows")
    );
    let with_points = run("every: 1m, createEmpty: false", 1, false).unwrap();
    assert_eq!(run("every: 1m", 180 - with_points, false), Ok(180));
    assert!(run("every: 1m", 179 - with_points, false).is_err());
    assert!(
        run(
            "every: 1m, period: 2m, createEmpty: false",
            with_points,
            false
        )
        .is_err()
    );
}

/// 50 series with two fields of 1,000 points.
fn larger() -> MemoryStorage {
    let line = |point: i64| {
        format!(
            "m,host=h{} a={point},b=1 {}\n",
            point % 50,
            NOW_NS - 1 - point * 1_000_000
        )
    };
    MemoryStorage::with_points(&(0..50_000).map(line).collect::<String>())
}

#[test]
fn only_answers_that_need_all_rows_need_memory_for_them() {
    let mut storage = larger();
    storage.max_bytes = Some(200_000);
    let run = |tail: &str| {
        storage.chunks(
            &format!("{READ} |> {tail} |> limit(n: 1)"),
            &Options::new(NOW_NS),
            &Dialect::default(),
        )
    };
    for streaming in [
        "map(fn: (r) => ({r with _value: r._value * 2.0}))",
        r#"pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#,
        "group() |> aggregateWindow(every: 1m, fn: mean)",
        "derivative() |> aggregateWindow(every: 1m, fn: median)",
        "group()",
        r#"map(fn: (r) => ({r with host: "all"}))"#,
        r#"keep(columns: ["_time", "_value"]) |> map(fn: (r) => ({r with _value: r._value * 2.0})) |> aggregateWindow(every: 10s, fn: mean)"#,
        r#"derivative() |> group(columns: ["_field"]) |> filter(fn: (r) => r._value < 5.0) |> top(n: 3)"#,
        r#"pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value") |> group() |> aggregateWindow(every: 10s, fn: max, column: "a")"#,
        r#"truncateTimeColumn(unit: 1s) |> group(columns: ["_time"]) |> sum()"#,
        r#"group() |> map(fn: (r) => ({r with _value: r._value % 5.0})) |> distinct()"#,
    ] {
        assert!(run(streaming).is_ok(), "{streaming}");
    }
    for merging in [
        r#"map(fn: (r) => ({r with host: "all"})) |> median()"#,
        r#"pivot(rowKey: ["_time"], columnKey: ["host"], valueColumn: "_value")"#,
        "group() |> cumulativeSum()",
    ] {
        assert_eq!(
            run(merging).unwrap_err().to_string(),
            "out of memory",
            "{merging}"
        );
    }
}

#[test]
fn result_much_larger_than_its_input_is_refused_before_it_is_built() {
    let storage = larger();
    let all = format!("{READ} |> group()");
    for script in [
        format!(r#"{all} |> pivot(rowKey: ["_time"], columnKey: ["_value"], valueColumn: "host")"#),
        format!(r#"join(tables: {{a: {all}, b: {all}}}, on: ["host"])"#),
    ] {
        assert_eq!(storage.error(&script).to_string(), "out of memory");
    }
}

#[test]
fn cancellation_stops_the_evaluation_of_a_row() {
    let mut storage = MemoryStorage::with_corpus();
    storage.max_checks = Some(10);
    let slow = chain("() => 1", "NEW = () => OLD() + OLD()", 40);
    let error = storage.error(&format!(
        "{slow}array.from(rows: [{{a: 1}}]) |> map(fn: (r) => ({{a: v40()}}))"
    ));
    assert_eq!(
        (error.kind(), error.to_string().as_str()),
        (ErrorKind::Node, "cancelled")
    );
}

const PACKAGES: &str = "import \"regexp\"\nimport \"strings\"\n";

#[test]
fn search_with_a_large_pattern_in_a_long_text_is_refused() {
    let operands = r#"text = strings.repeat(v: "ab", i: 500000)
        pattern = regexp.compile(v: strings.repeat(v: "[ab]*a[ab]{999}", i: 20) + "c")"#;
    for search in [
        "text =~ pattern",
        "regexp.matchRegexpString(r: pattern, v: text)",
        "regexp.findString(r: pattern, v: text)",
        "regexp.findStringIndex(r: pattern, v: text)",
        "regexp.splitRegexp(r: pattern, v: text, i: -1)",
        r#"regexp.replaceAllString(r: pattern, v: text, t: "")"#,
    ] {
        let error = MemoryStorage::default().error(&format!("{PACKAGES}{operands}\n{search}"));
        assert!(error.to_string().contains("steps"), "{error}");
    }
}

#[test]
fn pattern_with_thousands_of_groups_is_refused() {
    let error = MemoryStorage::default().error(&format!(
        r#"{PACKAGES}pattern = regexp.compile(v: strings.repeat(v: "(a?)", i: 15000))
        regexp.replaceAllString(r: pattern, v: strings.repeat(v: "a", i: 100), t: "$1")"#
    ));
    assert!(error.to_string().contains("too large"), "{error}");
}

#[test]
fn pattern_of_a_dashboard_with_many_values_is_accepted() {
    let hosts: Vec<_> = (0..2000).map(|host| format!("h{host}")).collect();
    let script = format!(
        "{READ} |> limit(n: 1) |> filter(fn: (r) => r.host =~ /^({})$/)",
        hosts.join("|")
    );
    let tables = larger().answer(&script, &Options::new(NOW_NS));
    assert_eq!(tables.unwrap().len(), 100);
}

/// One table of 20,000 rows. In the column `text`, two strings of a megabyte take turns.
fn with_long_strings(tail: &str) -> String {
    format!(
        r#"import "array"
        {PACKAGES}long = strings.repeat(v: "a", i: 1000000)
        texts = array.from(rows: [{{odd: 0, text: long + "b"}}, {{odd: 1, text: long + "a"}}])
        numbers = {READ} |> filter(fn: (r) => r._field == "a" and r._value < 20000.0) |> group()
            |> map(fn: (r) => ({{n: int(v: r._value), odd: int(v: r._value) % 2}}))
        join(tables: {{numbers, texts}}, on: ["odd"]) |> sort(columns: ["n"]) |> {tail}"#
    )
}

#[test]
fn long_string_in_many_rows_is_sorted_as_one() {
    let script = with_long_strings(
        r#"sort(columns: ["text", "odd"]) |> keep(columns: ["n"]) |> limit(n: 2)"#,
    );
    let tables = larger().answer(&script, &Options::new(NOW_NS)).unwrap();
    assert_eq!(tables[0].rows, [["1"], ["3"]]);
}

#[test]
fn copies_of_a_long_string_count_against_the_budget() {
    let mut storage = larger();
    storage.max_bytes = Some(20_000_000);
    let wide = r#"limit(n: 9000) |> pivot(rowKey: [], columnKey: ["n"], valueColumn: "#;
    for tail in [
        format!(r#"{wide}"text")"#),
        format!(r#"{wide}"odd") |> rename(fn: (column) => long + column)"#),
    ] {
        let error = storage.error(&with_long_strings(&tail));
        assert_eq!(error.to_string(), "out of memory", "{tail}");
    }
}

#[test]
fn pattern_with_many_wide_classes_is_refused_before_it_is_compiled() {
    for class in [
        r"\\pL",
        r"(?i)\\p{Any}",
        r"(?i)[\\Wa]",
        r"(?i)[a-\\x{10ffff}]",
    ] {
        let error = MemoryStorage::default().error(&format!(
            r#"{PACKAGES}regexp.compile(v: strings.repeat(v: "{class}", i: 3000))"#
        ));
        assert!(error.to_string().contains("steps"), "{class}: {error}");
    }
}
