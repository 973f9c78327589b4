//! The functions that the recorded cases do not cover, and how those that are written in Flux meet a script.

mod empty_windows;
mod integers;
mod locations;
mod scalar_functions;
mod table_functions;
mod window_order;

use flux::{Dialect, ErrorKind, Options};

use crate::memory::{MemoryStorage, NOW_NS};

/// A script that imports the packages which `body` names. Of two with one name, it takes the shorter path.
fn with_imports(body: &str) -> String {
    let mut paths: Vec<_> = flux::functions()
        .filter_map(flux::Function::import_path)
        .collect();
    paths.sort_by_key(|path| (path.rsplit('/').next(), path.len(), *path));
    paths.dedup_by_key(|path| path.rsplit('/').next());
    paths.retain(|path| body.contains(&format!("{}.", path.rsplit('/').next().unwrap())));
    let imports: Vec<_> = paths
        .iter()
        .map(|path| format!("import {path:?}"))
        .collect();
    format!("{} {body}", imports.join(" "))
}

/// Some columns of a result, like `1,a 2,b`. Floats are rounded to four decimals.
fn cells_in(storage: &MemoryStorage, body: &str, names: &str) -> String {
    let chunks = storage.chunks(
        &with_imports(body),
        &Options::new(NOW_NS),
        &Dialect::default(),
    );
    let text = chunks
        .unwrap_or_else(|error| panic!("{body}: {error}"))
        .concat();
    let mut rows = Vec::new();
    for block in text
        .split("\r\n\r\n")
        .filter(|block| !block.trim().is_empty())
    {
        let mut reader = csv::Reader::from_reader(block.as_bytes());
        let header = reader.headers().unwrap().clone();
        for row in reader.records().map(Result::unwrap) {
            let cell = |name: &str| {
                let text = header
                    .iter()
                    .position(|other| other == name)
                    .map_or("absent", |index| &row[index]);
                let rounded = text.parse::<f64>().ok().filter(|_| text.contains('.'));
                rounded.map_or(text.replace('\r', ""), |number| {
                    ((number * 1e4).round() / 1e4).to_string()
                })
            };
            rows.push(names.split(',').map(cell).collect::<Vec<_>>().join(","));
        }
    }
    rows.join(" ")
}

fn cells(body: &str, names: &str) -> String {
    cells_in(&MemoryStorage::default(), body, names)
}

/// Each line of `cases` has a pipeline, some columns, and their cells.
fn assert_cases(storage: &MemoryStorage, prelude: &str, cases: &str) {
    let mut failures = Vec::new();
    for case in cases.trim().lines() {
        let [pipeline, names, wanted] = case.split(" ; ").collect::<Vec<_>>()[..] else {
            panic!("{case}")
        };
        let found = cells_in(storage, &format!("{prelude}{pipeline}"), names);
        if found != wanted {
            failures.push(format!("{case}\n  gives {found}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn error(body: &str) -> flux::Error {
    MemoryStorage::with_corpus().error(&with_imports(body))
}

#[test]
fn variable_of_the_script_does_not_change_a_function_of_the_library() {
    let script = "sort = 1 limit = 2 n = 3 f = (top) => top
        g = () => sampledata.int() |> top(n: f(top: 1))
        g()";
    assert_eq!(cells(script, "tag,_value"), "t1,17 t2,19");
}

#[test]
fn error_inside_the_library_names_the_call_of_the_script() {
    for (call, wanted) in [
        (
            "highestMax(n: -1)",
            "line 2, column 4: highestMax: the argument n must not be negative",
        ),
        (
            "doubleEMA(n: 2)",
            "line 2, column 4: doubleEMA: the column \"_value\" is of type string",
        ),
        (
            "stateCount(fn: (r) => int(v: r._value) > 1)",
            "line 2, column 26: int: cannot convert",
        ),
    ] {
        let error = error(&format!("sampledata.string()\n|> {call}")).to_string();
        assert!(error.starts_with(wanted), "{error}");
    }
}

#[test]
fn option_of_a_package_replaces_its_default_or_is_refused() {
    let time = "array.from(rows: [{t: tasks.lastSuccess(orTime: -1h)}])";
    assert_eq!(cells(time, "t"), "2024-10-28T11:00:00Z");
    assert_eq!(
        cells(
            &format!("{time} option tasks.lastSuccessTime = 2020-01-01"),
            "t"
        ),
        "2020-01-01T00:00:00Z"
    );
    assert_eq!(
        cells(
            &format!("option planner.disableLogicalRules = [\"x\"] {time}"),
            "t"
        ),
        "2024-10-28T11:00:00Z"
    );
    for (script, wanted) in [
        (
            format!("t = 2020-01-01 {time} option tasks.lastSuccessTime = t"),
            "before the functions that use it",
        ),
        (
            format!("option tasks.lastSuccess = 1 {time}"),
            "the option tasks.lastSuccess is not supported",
        ),
        (
            "schema._of(measurement: 1)".to_string(),
            "schema._of is unknown",
        ),
        (
            "csv.from(file: \"a.csv\")".to_string(),
            "cannot reach files",
        ),
        (
            "http.get(url: \"a\")".to_string(),
            "http.get is unknown or not supported",
        ),
    ] {
        assert!(
            error(&script).to_string().contains(wanted),
            "{script}: {}",
            error(&script)
        );
    }
}

#[test]
fn script_may_write_if_a_function_of_the_library_does() {
    let may_write = |body: &str| flux::may_write(&flux_syntax::parse(&with_imports(body)).unwrap());
    assert!(may_write("x = tickscript.alert"));
    assert!(may_write("x = influxdb.wideTo"));
    assert!(!may_write("x = monitor.stateChanges"));
    assert!(!may_write(
        "option monitor.write = (tables=<-) => tables x = monitor.check"
    ));
}

#[test]
fn new_value_that_grows_without_end_hits_a_limit() {
    let doubled: Vec<_> = (1..40)
        .map(|number| format!("v{number} = [v{0}, v{0}]", number - 1))
        .collect();
    let doubled = format!("v0 = 1 {}", doubled.join(" "));
    for script in [
        format!("{doubled} display(v: v39)"),
        format!("{doubled} json.encode(v: v39)"),
        format!("{doubled} experimental.catch(fn: () => display(v: v39))"),
        "linearBins(start: 0.0, width: 1.0, count: 9000000000)".to_string(),
        "generate.from(start: 0, stop: 1, count: 9000000000, fn: (n) => n)".to_string(),
        "sampledata.int() |> holtWinters(n: 9000000000, interval: 10s)".to_string(),
        "sampledata.int() |> holtWinters(n: 1, interval: 1ns)".to_string(),
    ] {
        assert_eq!(error(&script).kind(), ErrorKind::Limit, "{script}");
    }
}

#[test]
fn cancellation_stops_a_forecast() {
    let mut storage = MemoryStorage::default();
    storage.max_checks = Some(100);
    let error = storage.error(&with_imports(
        "sampledata.int() |> holtWinters(n: 1, interval: 10s)",
    ));
    assert_eq!(error.to_string(), "cancelled");
}
