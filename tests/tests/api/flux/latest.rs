//! Scripts for the latest values read only the end of each series, and give the same answer as without pushdown.

use std::fmt::Write;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox};

use super::corpus::answer::difference;
use super::pipelines::{ask, pick};
use super::{column, send};

const READ: &str = r#"from(bucket: "db") |> range(start: 0, stop: 1000000)"#;
const PIVOT: &str = r#"pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#;

#[rustfmt::skip]
const FILTERS: &[&str] = &[
    "true", "true", r#"r._field != "a""#, r#"r._field =~ /[ac]/"#, r#"r._field == "b""#, r#"r._field == "b" and r._value > 2"#,
    r#"r.host =~ /[1-5]$/"#, r#"r._measurement == "m" and not exists r.az"#, r#"r._field == "a" and r.host == "1" or r._field == "c""#,
];
#[rustfmt::skip]
const STEPS: &[&str] = &[
    "", "", "", "|> group()", "|> group()", r#"|> group(columns: ["rack"])"#, r#"|> group(columns: ["b"])"#,
    r#"|> keep(columns: ["_time", "_value", "rack", "a", "b", "c"])"#, r#"|> keep(columns: ["_value", "host", "b"]) |> group()"#,
    "|> filter(fn: (r) => not exists r.a or r.a > 2)",
];
#[rustfmt::skip]
const ENDS: &[&str] = &[
    "last(column: COLUMN)", "last(column: COLUMN)", "last(column: COLUMN)", "first(column: COLUMN)",
    r#"sort(columns: ["_time"]) |> last(column: COLUMN)"#, r#"sort(columns: ["_time"]) |> last(column: COLUMN)"#,
    r#"sort(columns: ["_time", "b"], desc: true) |> first(column: COLUMN)"#, r#"sort(columns: ["_time"]) |> first(column: COLUMN)"#,
    r#"sort(columns: ["_time"], desc: true) |> limit(n: 3)"#, r#"sort(columns: ["_time"]) |> limit(n: 1)"#,
    r#"min(column: "_time")"#, "monitor.deadman(t: 1970-01-03)", "tail(n: 2)", r#"unique(column: "rack")"#,
];

fn random_script(rng: &mut SeededRng) -> String {
    let start = [0, rng.below(100_000)][rng.below(2)];
    let stop = [1_000_000, 100_001 + rng.below(100_000)][rng.below(2)];
    let (pivot, name) = if rng.below(4) == 0 {
        (
            String::new(),
            pick(rng, &["_value", "_value", "_time", "rack"]),
        )
    } else {
        (
            format!("|> {PIVOT}"),
            pick(rng, &["a", "b", "b", "c", "_time", "_time", "host"]),
        )
    };
    format!(
        "import \"influxdata/influxdb/monitor\"\nfrom(bucket: \"db\") |> range(start: {start}, stop: {stop}) \
         |> filter(fn: (r) => {}) {pivot} {} |> {}",
        pick(rng, FILTERS),
        pick(rng, STEPS),
        pick(rng, ENDS).replace("COLUMN", &format!("{name:?}"))
    )
}

/// Writes series that end at different times, and in which each field is in all, half or few points. Times and values
/// tie often.
fn write_sparse_points(node: &Node, rng: &mut SeededRng) {
    let mut lines = String::new();
    for host in 0..12 {
        let measurement = pick(rng, &["m", "m", "m", "n"]);
        let further_tag = pick(rng, &["", "", "", ",az=1"]);
        let first_sparseness = [1, 1, 3][host % 3];
        let sparseness = [
            first_sparseness,
            [1, 2, 9][rng.below(3)],
            [1, 2, 9][rng.below(3)],
        ];
        let times = [3, 20, 20][rng.below(3)];
        for _ in 0..15 {
            let mut fields = Vec::new();
            for (name, one_in) in ["a", "b", "c"].into_iter().zip(sparseness) {
                if rng.below(one_in) == 0 {
                    fields.push(format!("{name}={}", rng.below(5)));
                }
            }
            if fields.is_empty() {
                fields.push(format!("b={}", rng.below(5)));
            }
            let time = rng.below(times) * 10_000_000_000_000;
            let (rack, fields) = (host % 2, fields.join(","));
            writeln!(
                lines,
                "{measurement}{further_tag},host={host},rack={rack} {fields} {time}"
            )
            .unwrap();
        }
    }
    node.client().write("db", &lines);
}

fn compact(node: &Node) {
    let reply = (node.client()).send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 120}"#);
    assert_eq!(reply.unwrap().status, 200);
}

#[test]
fn random_scripts_for_the_latest_values_agree_with_and_without_pushdown_while_the_points_change() {
    const SCRIPTS: usize = 150;
    let rng = &mut SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for state in ["memory", "files", "late points", "a delete"] {
        match state {
            "files" => compact(&node),
            "a delete" => {
                drop((node.client()).query("db", "DELETE WHERE time >= 170000s AND rack = '1'"))
            }
            _ => write_sparse_points(&node, rng),
        }

        let mut with_tables = 0;
        for _ in 0..SCRIPTS {
            let script = random_script(rng);
            let (plain, _) = ask(&node, &script, false);
            let (pushed, _) = ask(&node, &script, true);
            assert_eq!(difference(&plain, &pushed), None, "{state}: {script}");
            with_tables += usize::from(plain.is_ok_and(|tables| !tables.is_empty()));
        }
        assert!(with_tables > SCRIPTS / 2, "{state}: {with_tables}");
    }
}

#[test]
fn latest_values_read_few_rows_although_a_series_has_stopped_and_a_field_is_sparse() {
    const HOSTS: u64 = 4;
    const POINTS: u64 = 20_000;
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut lines = String::new();
    for host in 0..HOSTS {
        for second in 0..if host == 0 { 100 } else { POINTS } {
            let sparse = if host == 1 && second % 7 != 3 {
                ""
            } else {
                ",b=2"
            };
            writeln!(lines, "m,host={host} a={second}{sparse} {second}000000000").unwrap();
        }
    }
    node.client().write("db", &lines);
    compact(&node);

    let dense = r#"filter(fn: (r) => r._field == "a")"#;
    let regular = r#"filter(fn: (r) => r.host != "1")"#;
    for (steps, rows_max) in [
        (
            format!(r#"{dense} |> group() |> sort(columns: ["_time"]) |> last()"#),
            HOSTS,
        ),
        (
            format!("{dense} |> monitor.deadman(t: 1970-01-01T01:00:00Z)"),
            HOSTS,
        ),
        (
            format!(r#"{dense} |> keep(columns: ["host"]) |> group() |> unique(column: "host")"#),
            HOSTS,
        ),
        (
            format!(r#"{regular} |> {PIVOT} |> last(column: "a")"#),
            HOSTS,
        ),
        (
            format!(r#"{regular} |> {PIVOT} |> last(column: "b")"#),
            HOSTS,
        ),
        (
            format!(r#"{regular} |> {PIVOT} |> last(column: "_time")"#),
            HOSTS,
        ),
        (
            format!(
                r#"{regular} |> {PIVOT} |> group() |> sort(columns: ["_time"], desc: true) |> limit(n: 5)"#
            ),
            10 * HOSTS,
        ),
        (format!(r#"{PIVOT} |> last(column: "b")"#), POINTS / 20),
    ] {
        let script = format!("import \"influxdata/influxdb/monitor\"\n{READ} |> {steps}");
        let (plain, _) = ask(&node, &script, false);
        let (pushed, rows) = ask(&node, &script, true);
        assert_eq!(difference(&plain, &pushed), None, "{steps}");
        assert!(
            pushed.is_ok() && rows.unwrap() <= rows_max,
            "{steps}: {rows:?} rows"
        );
    }

    // The ends of the range lie among the rows that are read for a sparse field, or just beyond them.
    for margin in [1, 4, 120, 127, 128, 129] {
        for selector in ["first", "last"] {
            let script = format!(
                r#"from(bucket: "db") |> range(start: {margin}, stop: {}) |> {selector}()"#,
                POINTS - margin
            );
            let (plain, _) = ask(&node, &script, false);
            assert_eq!(
                difference(&plain, &ask(&node, &script, true).0),
                None,
                "{script}"
            );
        }
    }
}

#[test]
fn last_rows_of_many_sparse_series_are_the_same_in_slices() {
    const HOSTS: usize = 5000;
    let rng = &mut SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new().with("query", "memory_max_mb", "2");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut lines = String::new();
    for host in 0..HOSTS {
        let further_tag = pick(rng, &["", "", ",az=1"]);
        for second in 1..4 {
            let fields = pick(
                rng,
                &["a=1,b=N,c=N", "a=N,b=2", "a=N,c=3", "b=N"][..if second == 1 { 2 } else { 4 }],
            )
            .replace('N', &rng.below(1000).to_string());
            writeln!(
                lines,
                "m{further_tag},host={host} {fields} {second}000000000"
            )
            .unwrap();
        }
    }
    node.client().write("db", &lines);

    for end in [
        r#"last(column: "_time")"#,
        r#"sort(columns: ["_time"]) |> last(column: "b")"#,
    ] {
        let script = format!("{READ} |> {PIVOT} |> {end}");
        let [plain, pushed] =
            ["pushdown=false", ""].map(|parameters| send(&node, parameters, &script));
        assert!(column(&plain, "host").len() == HOSTS, "{end}");
        assert!(plain.text() == pushed.text(), "{end}");
    }
}
