//! A selector after `group` reads only the winning series as tables, and gives the same answer as without pushdown.

use std::fmt::Write;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox};

use super::corpus::answer::difference;
use super::pipelines::{ask, pick};

const HOSTS: u64 = 600;

#[rustfmt::skip]
const FILTERS: &[&str] = &[
    r#"r._field == "a""#, r#"r._field == "a""#, r#"r._field == "n""#, r#"r._field =~ /[ab]/"#, r#"r._field == "s""#,
    r#"r._field == "b" and r._value < 1"#, r#"r._field == "a" and r.host =~ /[1-7]$/"#, "true",
];
#[rustfmt::skip]
const GROUPS: &[&str] = &["", r#""rack""#, r#""rack", "_field""#, r#""_field""#, r#""az""#, r#""none""#];
const SELECTORS: &[&str] = &["min", "max", "max", "first", "last"];

fn random_script(rng: &mut SeededRng) -> String {
    let selector = pick(rng, SELECTORS);
    let end = match rng.below(4) {
        0 => format!("aggregateWindow(every: 50s, fn: {selector})"),
        1 => format!("window(every: 40s, period: 60s) |> {selector}()"),
        _ => format!("{selector}()"),
    };
    format!(
        "from(bucket: \"db\") |> range(start: {}, stop: 100) |> filter(fn: (r) => {}) |> group(columns: [{}]) |> {end}",
        [0, 35][rng.below(2)],
        pick(rng, FILTERS),
        pick(rng, GROUPS),
    )
}

/// Times and values tie often. Some series have a further tag, and very few have another one.
fn write_points(node: &Node, rng: &mut SeededRng) {
    let mut lines = String::new();
    for _ in 0..2 * HOSTS {
        let host = rng.below_u64(HOSTS);
        let further_tags = match host % 200 {
            0 => ",zone=z",
            1..40 => ",az=1",
            _ => "",
        };
        let a = pick(rng, &["-2.5", "-0.0", "0", "0", "1", "7"]);
        let b = pick(rng, &["", ",b=-1", ",b=0.5", ",b=3"]);
        let n = rng.below_u64(400).cast_signed() - 200;
        let time = rng.below(10) * 10_000_000_000;
        let tags = format!("host={host},rack={}{further_tags}", host % 2);
        writeln!(lines, "m,{tags} a={a},n={n}i,s=\"{n}\"{b} {time}").unwrap();
    }
    node.client().write("db", &lines);
}

#[test]
fn random_selectors_of_groups_agree_with_and_without_pushdown() {
    const SCRIPTS: usize = 50;
    let rng = &mut SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    for state in ["memory", "a file and late points"] {
        node.client().flush();
        write_points(&node, rng);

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
fn selector_of_groups_reads_only_the_winners_a_second_time() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let line = |host| format!("m,host={host},rack={} a={host} 0\n", host % 2);
    node.client()
        .write("db", &(0..HOSTS).map(line).collect::<String>());

    let script = r#"from(bucket: "db") |> range(start: 0) |> group(columns: ["rack"]) |> max()"#;
    let (answer, rows_read) = ask(&node, script, true);
    assert_eq!(answer.map(|tables| tables.len()).ok(), Some(2));
    assert_eq!(rows_read, Some(HOSTS + 2));
}

#[test]
fn filtered_last_of_a_group_comes_from_its_last_series_even_if_others_are_newer() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let line = |row| format!("m,host={} a={row} {}\n", row / 400, 4_000 - row);
    node.client()
        .write("db", &(0..4_000).map(line).collect::<String>());

    let script = r#"from(bucket: "db") |> range(start: 0, stop: 1)
        |> filter(fn: (r) => r._field == "a" and r._value > 0.0) |> group() |> last()"#;
    let (plain, _) = ask(&node, script, false);
    let (pushed, rows_read) = ask(&node, script, true);
    assert_eq!(difference(&plain, &pushed), None);
    assert!(rows_read.is_some_and(|rows| rows < 400), "{rows_read:?}");
}

#[test]
fn last_of_a_group_keeps_the_sign_of_its_zero() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client()
        .write("db", "m,host=a v=-0.0 1\nm,host=b v=0 2");

    let script = r#"from(bucket: "db") |> range(start: 0) |> group() |> last() |> keep(columns: ["_value"])"#;
    let headers = [("Content-Type", "application/vnd.flux")];
    let reply = node
        .client()
        .send("POST", "/api/v2/query", &headers, script);
    let text = reply.unwrap().text();
    assert_eq!(text.trim_end().rsplit(',').next(), Some("0"), "{text}");
}
