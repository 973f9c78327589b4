//! Conditions that are pushed down to the node's reader make it read less, and never change a result.
//!
//! `SQL_STATEMENTS` sets the number of random statements.

mod conditions;
mod fields;
mod joins;
mod local_days;
mod parts;
mod rankings;
mod reads;
mod shortcuts;
mod statements;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Reply, Sandbox, setting};
use serde_json::json;

use self::conditions::{Generator, TimePool};
use crate::random::{Choose, DAY, HOSTS, HOUR, MINUTE, REGIONS, SECOND, tag_set};
use crate::request::{SqlClient, compact, cost, start_with_database};

/// Times that `Date` or `DateTime` cannot hold, or barely can. Only the measurement `old` has them.
const EXTREME_TIMES: [i64; 9] = [
    -2_000_000_000 * SECOND,
    -DAY,
    -1,
    0,
    1,
    HOUR,
    (1 << 32) * SECOND,
    // This wraps around to 2021-03-28 in 32 bits.
    ((1 << 32) + 1_616_893_200) * SECOND,
    9_000_000_000 * SECOND,
];

fn random_lines(name: &str, times: &[i64], rng: &mut SeededRng) -> String {
    let line = |time: &i64| {
        let tags = tag_set(rng.pick(&HOSTS), rng.pick(&REGIONS));
        let (v, n) = (rng.below(400) as f64 / 4.0, rng.below(100));
        let fields = rng.pick(&[format!("v={v},n={n}i"), format!("v={v}"), format!("n={n}i")]);
        format!("{name}{tags} {fields} {time}\n")
    };
    times.iter().map(line).collect()
}

/// The outcomes of the random statements.
#[derive(Debug, Default)]
struct Tally {
    with_rows: u64,
    with_fewer_rows_read: u64,
    /// Statements that the engine rejects without pushdown, so that there is no answer to compare with.
    rejected: Vec<String>,
    different: Vec<String>,
}

impl Tally {
    fn compare(&mut self, sql: &SqlClient, statement: &str, description: String) {
        let pushed = sql.send(statement);
        let plain = sql.with("pushdown", "false").send(statement);

        // A conversion fails on one of the `EXTREME_TIMES` only if it gets that row, which another condition may skip.
        let has_skipped_overflow = pushed.status == 200
            && statement.contains(" old ")
            && plain.text().contains("Convert overflow");
        if plain.status == 400 && (pushed.status == 400 || has_skipped_overflow) {
            self.rejected
                .push(format!("{description}\n{:.300}", plain.text()));
        } else if pushed.status != 200 || sorted_lines(&pushed) != sorted_lines(&plain) {
            let summary = |reply: &Reply| {
                let (status, text) = (reply.status, reply.text());
                format!(
                    "{status}, {} lines: {:?}",
                    text.lines().count(),
                    format!("{text:.200}")
                )
            };
            let (pushed, plain) = (summary(&pushed), summary(&plain));
            self.different.push(format!(
                "{description}\nwith pushdown: {pushed}\nwithout: {plain}"
            ));
        } else {
            self.with_rows += u64::from(sorted_lines(&plain).len() > 1);
            self.with_fewer_rows_read += u64::from(cost(&pushed, "rows") < cost(&plain, "rows"));
        }
    }
}

fn sorted_lines(reply: &Reply) -> Vec<String> {
    let mut lines: Vec<String> = reply.text().lines().map(str::to_string).collect();
    lines.sort();
    lines
}

#[test]
fn random_statements_give_the_same_rows_with_and_without_pushdown() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let pool = TimePool::random(&mut rng);
    for (points, is_flushed) in [(400, true), (100, false)] {
        for name in ["cpu", "mem", "old"] {
            let times: Vec<i64> = (0..points).map(|_| pool.time(&mut rng)).collect();
            sql.write(&random_lines(name, &times, &mut rng));
        }
        sql.write(&random_lines("old", &EXTREME_TIMES.repeat(3), &mut rng));
        if is_flushed {
            compact(&node);
        }
    }

    let count = setting::env_number("SQL_STATEMENTS", setting::size(100, 200));
    let mut tally = Tally::default();
    for _ in 0..count {
        let mut generator = Generator::new(&pool, &mut rng);
        let statement = generator.statement();
        let mut sql = sql.with("format", "csv");
        for (name, value) in &generator.parameters {
            sql = sql.with(name, value);
        }
        tally.compare(
            &sql,
            &statement,
            format!("{statement} {:?}", generator.parameters),
        );
    }
    let Tally {
        with_rows,
        with_fewer_rows_read,
        rejected,
        different,
    } = tally;
    eprintln!(
        "{count} statements: {} differ, {} rejected, {with_rows} with rows, {with_fewer_rows_read} read fewer rows",
        different.len(),
        rejected.len()
    );
    assert!(different.is_empty(), "{}", different.join("\n\n"));
    assert!(
        rejected.len() as u64 <= count / 25,
        "{}",
        rejected.join("\n\n")
    );
    assert!(with_rows > count * 2 / 3 && with_fewer_rows_read > count / 5);
}

/// 2021-03-28T00:00:00Z.
const PANEL_DAY: i64 = 1_616_889_600;

/// Conditions for 10:00 to 11:00 on [`PANEL_DAY`], as Grafana's macros and people write them.
const PANEL_RANGES: [&str; 5] = [
    "time >= toDateTime(1616925600) AND time <= toDateTime(1616929199)",
    "time >= fromUnixTimestamp64Milli(1616925600000) AND time <= fromUnixTimestamp64Milli(1616929199999)",
    "time >= '2021-03-28 10:00:00' AND time < '2021-03-28 11:00:00'",
    "time BETWEEN {from:DateTime} AND {from:DateTime} + INTERVAL 59 MINUTE",
    "toStartOfHour(time) = toDateTime('2021-03-28 12:00:00', 'Europe/Berlin')",
];

#[test]
fn panel_of_one_host_and_hour_reads_only_that_series_and_file() {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let (node, sql) = start_with_database(&sandbox);
    // The day of the panel, and one day on either side.
    let lines = (-24 * 60..2 * 24 * 60).flat_map(|minute| {
        let time = PANEL_DAY * SECOND + minute * MINUTE;
        (0..20).map(move |host| format!("cpu,host=h{host} v={} {time}\n", minute + host))
    });
    sql.write(&lines.collect::<String>());
    node.stop();
    assert_eq!(sandbox.data_files(".parquet").len(), 3);
    let node = sandbox.start();
    let sql = SqlClient::new(&node, "db")
        .with("param_from", "2021-03-28 10:00:00")
        .with("param_host", "h7");

    let hosts = [
        "host = 'h7'",
        "host IN ('h7')",
        "host IN ('h7', 'gone')",
        "host = {host:String}",
    ];
    for (range, host) in PANEL_RANGES.iter().zip(hosts.iter().cycle()) {
        for alias in ["time", "start"] {
            let panel = format!(
                "SELECT toStartOfInterval(toDateTime(time), INTERVAL 60 second) AS {alias}, avg(v) AS mean \
                 FROM \"db\".\"cpu\" WHERE {range} AND {host} GROUP BY {alias} ORDER BY {alias}"
            );
            let means: Vec<_> = sql
                .objects(&panel)
                .iter()
                .map(|row| row["mean"].clone())
                .collect();
            assert_eq!(json!(means), json!(Vec::from_iter(607..667)), "{panel}");
            // A condition on a rounded time is widened by the intervals.
            let is_rounded = range.starts_with("toStartOf");
            let rows_max = if is_rounded { 65 } else { 60 };
            let reply = sql.send(&panel);
            let [series, files, rows] = ["series", "files", "rows"].map(|name| cost(&reply, name));
            assert!(
                series == 1 && files == 1 && rows <= rows_max,
                "{panel}: {series} series, {files} files, {rows} rows"
            );
        }
    }
}
