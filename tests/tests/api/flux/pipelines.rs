//! Random pipelines give the same answer with and without pushdown, wherever the points are stored.
//!
//! Without pushdown the interpreter gets all points of the range and does the rest itself. Those points are compared
//! with a model.

use std::collections::BTreeMap;
use std::ops::Range;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox};
use serde_json::json;

use super::corpus::answer::{Answer, difference};
use super::corpus::{annotated, to_answer};
use super::{ROUTE, column, send};

const PIPELINES: usize = 160;
const DAY: u64 = 86_400;
/// In seconds. The clocks of Berlin go back in the second night.
const TIMES: Range<u64> = 20_022 * DAY..20_024 * DAY;
/// In Flux's order. The reader sorts the first one last, because it has a tag that the others lack.
const SERIES: [&str; 5] = [
    "m,az=1,host=c,rack=x",
    "m,host=a",
    "m,host=a,rack=x",
    "m,host=b,rack=y",
    "n,host=a",
];

#[rustfmt::skip]
const FIELDS: &[&str] = &[
    r#"r._field == "f""#, r#"r._field == "f""#, r#"r._field == "i""#, r#"r._field == "i""#, r#"r._field =~ /^[fi]$/"#,
    r#"r._field == "f" and r.host == "a" or r._field == "i" and r.rack == "x""#,
    r#"r._field == "f" and r._value > 2000000000.5"#, r#"r._field == "i" and (r._value < 0 or r.host == "b")"#,
    r#"r._field =~ /^[fi]$/ and r._value >= 1000000000"#, r#"r._field == "s" and r._value =~ /1$/"#,
    r#"r._field == "b" and r._value == true"#, r#"r._value != "t3""#, "true",
];
#[rustfmt::skip]
const TAGS: &[&str] = &[
    "true", r#"r._measurement == "m""#, r#"r._measurement != "m""#, r#"r.host == "a""#, r#"r.host =~ /^[bc]$/"#,
    r#"r.rack != "x""#, "exists r.rack", r#"not exists r.az"#, r#"r.rack !~ /y/ and r._measurement =~ /m/"#,
    r#"r._measurement == "n" or r.rack == "y""#, r#"r._measurement == "n" or r._measurement == "m""#,
];
#[rustfmt::skip]
const GROUPS: &[&str] = &[
    "", "", "", r#"|> group(columns: ["_field"])"#, r#"|> group(columns: ["rack", "_field"])"#,
    r#"|> group(columns: ["_measurement", "_field", "host"])"#, r#"|> group(columns: ["az", "host"])"#, "|> group()",
    r#"|> keep(columns: ["_time", "_value", "rack", "_field"])"#, r#"|> set(key: "host", value: "all") |> drop(columns: ["_start"])"#,
    r#"|> filter(fn: (r) => r.host > "a" or r.rack > "x")"#, r#"|> filter(fn: (r) => r.host < "c") |> group(columns: ["_field"])"#,
    r#"|> group(columns: ["rack", "_field"]) |> set(key: "unit", value: "W")"#,
    r#"|> filter(fn: (r) => contains(value: r.host, set: ["a", "c", "x", "y", "z"]))"#,
];
const FUNCTIONS: &[&str] = &[
    "mean", "mean", "sum", "count", "min", "max", "first", "last", "median",
];
#[rustfmt::skip]
const WINDOWS: &[&str] = &[
    "every: 1h", "every: 6h", "every: 1d", "every: 47m", "every: 1w", "every: 1mo", "every: 3h, offset: 1h",
    "every: 2h, offset: -7m", "every: 2h, period: 4h", r#"every: 4h, timeSrc: "_start""#, "every: 3h, createEmpty: false",
    r#"every: 1d, location: {zone: "Europe/Berlin", offset: 0h}"#,
];

pub fn pick<'a>(rng: &mut SeededRng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len())]
}

fn pipeline(rng: &mut SeededRng) -> String {
    // Ranges that begin on the hour let summaries replace all rows.
    let step = [1, 3_600][rng.below(2)];
    let start = (TIMES.start - DAY / 4 + rng.below_u64(DAY)) / step * step;
    let stop = (start + DAY / 2 + rng.below_u64(2 * DAY)) / step * step;
    let (fields, tags, group) = (pick(rng, FIELDS), pick(rng, TAGS), pick(rng, GROUPS));
    let (function, window) = (pick(rng, FUNCTIONS), pick(rng, WINDOWS));
    let end = match rng.below(13) {
        0 => format!("limit(n: 5, offset: {})", rng.below(3_000)),
        1 => r#"keep(columns: ["host"]) |> distinct(column: "host")"#.to_owned(),
        2 => format!("window(every: 12h) |> {function}()"),
        3 | 4 => format!("{function}()"),
        5 => format!("tail(n: {})", 1 + rng.below(5)),
        6 => format!(
            r#"sort(columns: ["_time"], desc: {}) |> limit(n: 7)"#,
            rng.below(2) == 0
        ),
        7 => r#"keep(columns: ["_field"]) |> group() |> distinct(column: "_field")"#.to_owned(),
        _ => format!("aggregateWindow({window}, fn: {function})"),
    };
    format!(
        "from(bucket: \"db\") |> range(start: {start}, stop: {stop}) |> filter(fn: (r) => {fields}) \
         |> filter(fn: (r) => {tags}) {group} |> {end}"
    )
}

/// The value of each series, field and time, as Flux prints it.
#[derive(Default)]
struct Model(BTreeMap<(usize, &'static str, u64), String>);

impl Model {
    /// Writes about one point a minute. The numbers do not compress, so each day's file is large enough for a summary.
    fn write(&mut self, node: &Node, rng: &mut SeededRng, times: Range<u64>) {
        let mut lines = String::new();
        for (series, key) in SERIES.iter().enumerate().rev() {
            for minute in times.clone().step_by(60) {
                let time = minute + rng.below_u64(2) * 30;
                let float = (rng.below_u64(1 << 34) as f64 / 4.0).to_string();
                let integer = (rng.below_u64(1 << 33).cast_signed() - (1 << 32)).to_string();
                let mut fields = vec![("f", float, "", "")];
                fields.extend((rng.below(8) > 0).then_some(("i", integer, "", "i")));
                if series % 2 == 1 && rng.below(20) == 0 {
                    fields.push(("s", format!("t{}", rng.below(5)), "\"", "\""));
                    fields.push(("b", (rng.below(2) == 0).to_string(), "", ""));
                }
                let texts = fields
                    .iter()
                    .map(|(name, value, before, after)| format!("{name}={before}{value}{after}"));
                lines += &format!(
                    "{key} {} {time}000000000\n",
                    texts.collect::<Vec<_>>().join(",")
                );
                self.0.extend(
                    fields
                        .into_iter()
                        .map(|(name, value, ..)| ((series, name, time), value)),
                );
            }
        }
        node.client().write("db", &lines);
    }

    fn delete(&mut self, node: &Node, times: Range<u64>) {
        let statement = format!(
            "DELETE WHERE time >= {}s AND time < {}s",
            times.start, times.end
        );
        let _deleted = node.client().query("db", &statement);
        self.0.retain(|(_, _, time), _| !times.contains(time));
    }

    fn check(&self, node: &Node, state: &str) {
        let reply = send(
            node,
            "pushdown=false",
            r#"from(bucket: "db") |> range(start: 0)"#,
        );
        let (times, values) = (column(&reply, "_time"), column(&reply, "_value"));
        let actual = times
            .iter()
            .zip(values)
            .map(|(time, value)| format!("{}={value}", &time[11..]));
        let actual: Vec<String> = actual.collect();
        let expected = self.0.iter().map(|((_, _, time), value)| {
            let (hour, minute, second) = (time % DAY / 3_600, time / 60 % 60, time % 60);
            format!("{hour:02}:{minute:02}:{second:02}Z={value}")
        });
        let mismatch = expected
            .zip(&actual)
            .find(|(expected, actual)| expected != *actual);
        assert_eq!((mismatch, actual.len()), (None, self.0.len()), "{state}");
    }
}

/// Also returns the number of rows that the node has read, unless the answer was streamed.
pub fn ask(node: &Node, script: &str, pushdown: bool) -> (Answer, Option<u64>) {
    let body = json!({"query": script, "dialect": annotated()}).to_string();
    let target = format!("{ROUTE}?pushdown={pushdown}");
    let headers = [("X-Hyperbytedb-Cost", "true")];
    let reply = node.client().send("POST", &target, &headers, body).unwrap();
    let rows_read = reply
        .header("X-Grafana-Meta-Add-Hyperbytedb-Rows")
        .parse()
        .ok();
    (to_answer(&reply), rows_read)
}

fn answers_without_pushdown(node: &Node, scripts: &[String]) -> Vec<Answer> {
    let answers: Vec<Answer> = scripts
        .iter()
        .map(|script| ask(node, script, false).0)
        .collect();
    let with_tables = answers
        .iter()
        .flatten()
        .filter(|tables| !tables.is_empty())
        .count();
    assert!(
        with_tables > PIPELINES / 2,
        "only {with_tables} pipelines have tables"
    );
    answers
}

/// Returns the number of rows that each script has read.
fn check(node: &Node, scripts: &[String], expected: &[Answer], state: &str) -> Vec<Option<u64>> {
    let check_script = |(script, expected): (&String, &Answer)| {
        let (actual, rows_read) = ask(node, script, true);
        assert_eq!(difference(expected, &actual), None, "{state}: {script}");
        rows_read
    };
    scripts.iter().zip(expected).map(check_script).collect()
}

#[test]
fn random_pipelines_agree_with_and_without_pushdown_in_memory_files_and_summaries() {
    let rng = &mut SeededRng::new(seed_or(1));
    let scripts: Vec<String> = (0..PIPELINES).map(|_| pipeline(rng)).collect();
    let sandbox = Sandbox::new().with("flush", "interval_secs", "3600");
    let mut sandbox = sandbox.with("storage", "summary_max_percent", "0");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let mut model = Model::default();
    model.write(&node, rng, TIMES);
    model.check(&node, "memory");
    let expected = answers_without_pushdown(&node, &scripts);
    check(&node, &scripts, &expected, "memory");
    assert!(sandbox.data_files(".parquet").is_empty());

    node.stop();
    let node = sandbox.start();
    model.check(&node, "files");
    let from_files = check(&node, &scripts, &expected, "files");

    node.stop();
    sandbox.set("storage", "summary_max_percent", "50");
    let node = sandbox.start();
    let compacted = node
        .client()
        .send("POST", "/api/v1/compact", &[], r#"{"wait_secs": 120}"#);
    assert_eq!(compacted.unwrap().status, 200);
    let from_summaries = check(&node, &scripts, &expected, "summaries");
    let summarized = from_summaries
        .iter()
        .zip(&from_files)
        .filter(|(after, before)| after < before);
    assert!(
        summarized.count() >= PIPELINES / 20,
        "{from_summaries:?} {from_files:?}"
    );

    model.write(&node, rng, TIMES.start + DAY / 2..TIMES.start + DAY + 3_600);
    model.delete(&node, TIMES.end - DAY / 3..TIMES.end - DAY / 4);
    model.check(&node, "late points and a delete");
    let expected = answers_without_pushdown(&node, &scripts);
    check(&node, &scripts, &expected, "late points and a delete");
}
