//! Sending only the top rows of each series never changes what `row_number()`, `LIMIT`, `DISTINCT` or `argMax` select.

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Reply, Sandbox, setting};

use super::conditions::{Generator, TimePool};
use super::shortcuts::result;
use super::{PANEL_DAY, random_lines};
use crate::random::{Choose, HOSTS, MINUTE, REGIONS, SECOND, tag_set};
use crate::request::{SqlClient, compact, cost, start_with_database};

/// Any of the rows that tie may be chosen, so each statement returns only what it sorts by, or leaves no ties. A result
/// cannot tell NaN from null, but its text can.
pub const STATEMENTS: &[&str] = &[
    "SELECT host, toString(k), r FROM (SELECT host, <key> AS k, row_number() OVER (PARTITION BY host ORDER BY k <order>) AS r FROM cpu) WHERE <place>",
    "SELECT region, toString(<key> AS k), row_number() OVER (PARTITION BY region ORDER BY k <order>) AS r FROM cpu WHERE <simple> QUALIFY <place>",
    "SELECT *, row_number() OVER (<partition> ORDER BY <key> <order>, time, host, region) AS r FROM cpu QUALIFY <place>",
    "SELECT *, row_number() OVER w AS r FROM cpu WHERE <simple> WINDOW w AS (<partition> ORDER BY <key> <order>, <key> <order>, time DESC, host, region) QUALIFY <place>",
    "SELECT * FROM (SELECT *, row_number() OVER (<partition> ORDER BY <key> <order>, time, host, region) AS r FROM cpu WHERE <simple>) WHERE <place> AND <condition>",
    "SELECT *, row_number() OVER (PARTITION BY host ORDER BY <key> <order>, time, region) AS r FROM cpu WHERE time BETWEEN '<nanosecond>' AND '2021-04-09' OR host = <host> QUALIFY <place>",
    "SELECT count(), sum(r) FROM (SELECT row_number() OVER (<partition> ORDER BY <key> <order>) AS r FROM cpu WHERE <condition>) WHERE <place>",
    "SELECT *, <numbering> OVER (<partition> ORDER BY <key> <order>, time, host, region) AS r FROM cpu WHERE <present> QUALIFY <place>",
    "SELECT *, rank() OVER (<partition> ORDER BY <key> <order>) AS r FROM cpu WHERE <simple> QUALIFY <place>",
    "SELECT * FROM cpu WHERE <present> ORDER BY <key> <order>, time, host, region LIMIT <first rows> BY <series key>",
    "SELECT time, host, region FROM cpu WHERE <present> AND <simple> ORDER BY region, <key> <order>, time, host LIMIT <first rows> BY <series key>",
    "SELECT host, region, <end>, <end> AS second FROM cpu GROUP BY host, region",
    "SELECT host, region, <end>, <end> AS second FROM cpu WHERE <present> AND <simple> GROUP BY host, region",
    "SELECT host, min(time), max(time) FROM cpu WHERE <present> GROUP BY ROLLUP(host)",
    "SELECT * FROM cpu WHERE <present> ORDER BY <key> <order>, time, host, region LIMIT <first rows>",
    "SELECT toString(<key> AS k) FROM cpu WHERE time > '<nanosecond>' AND <present> ORDER BY k <order> LIMIT <first rows>",
    "SELECT * FROM cpu WHERE <simple> ORDER BY region <order>, <key> <order>, time, host LIMIT <first rows>",
    "SELECT * FROM cpu WHERE <present> ORDER BY <key> <order> LIMIT <row count> WITH TIES",
    // An offset may still fall among rows that tie.
    "SELECT toString(<key> AS k) FROM cpu WHERE <present> ORDER BY k <order> LIMIT 2 OFFSET 3 WITH TIES",
    "SELECT DISTINCT <series key> FROM cpu WHERE <present> AND <simple>",
    "SELECT <series key> FROM cpu WHERE <simple> GROUP BY ALL",
    "SELECT region, count(DISTINCT host), min(host) FROM cpu WHERE <present> GROUP BY ROLLUP(region)",
    "SELECT count(DISTINCT host), uniq(host, region) FROM cpu WHERE <present> AND <simple>",
];

#[rustfmt::skip]
pub fn templates(kind: &str) -> Option<&'static [&'static str]> {
    Some(match kind {
        // No field can hold NaN, so it is computed.
        "key" => &["v", "v", "v", "n", "n", "time", "time", "sqrt(v - 50)"],
        "order" => &["", "ASC", "DESC", "DESC", "DESC", "DESC NULLS LAST", "ASC NULLS LAST", "NULLS FIRST"],
        "partition" => &["", "PARTITION BY host", "PARTITION BY region", "PARTITION BY region, host", "PARTITION BY toString(host)", "PARTITION BY host, toDate(time)"],
        "place" => &["r = 1", "r = 3", "r BETWEEN 2 AND 4", "r BETWEEN 1 AND 30", "r BETWEEN 1 AND 2", "r = 1", "r <compare> 3", "5 <compare> r"],
        "numbering" => &["row_number()", "row_number()", "rank()"],
        "present" => &["@v IS NOT NULL", "@v IS NOT NULL", "NOT @v IS NULL", "@v IS NOT NULL AND @n IS NOT NULL", "@n IS NOT NULL", "true", "@v IS NULL", "(@v IS NOT NULL OR @host = 'a')"],
        "row count" => &["1", "3", "40"],
        "first rows" => &["1", "3", "2 OFFSET 3", "40"],
        "series key" => &["host", "host", "region", "host, region", "n"],
        "end" => &["argMax(v, time)", "argMax(v, time)", "argMin(v, time)", "argMax(n, time)", "argMin(n, time)", "max(time)", "min(time)", "argMax(host, time)", "count()"],
        _ => return None,
    })
}

fn sends_top_rows(reply: &Reply) -> bool {
    reply.header("x-grafana-meta-add-hyperbytedb-pushdown") == "top"
}

/// Writes series in which `v` is in no, few, half or all points. Values and times tie often.
fn write_points(sql: &SqlClient, rng: &mut SeededRng) {
    let mut lines = String::new();
    for _ in 0..12 {
        let tags = tag_set(rng.pick(&HOSTS[..6]), rng.pick(&REGIONS));
        let sparseness = rng.pick(&[1, 2, 60, 100_000]);
        for _ in 0..rng.pick(&[2, 40, 200]) {
            let time = PANEL_DAY * SECOND + (rng.below(600) as i64 - 300) * 5 * MINUTE;
            let mut fields = format!("n={}i", rng.below(60) as i64 - 30);
            if rng.one_in(sparseness) {
                let v = format!("v={}", rng.below(400) as f64 / 4.0);
                fields = if rng.one_in(4) {
                    v
                } else {
                    format!("{fields},{v}")
                };
            }
            lines += &format!("cpu{tags} {fields} {time}\n");
        }
    }
    sql.write(&lines);
}

#[test]
fn random_rankings_are_the_same_without_pushdown_while_the_points_change() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let pool = TimePool::around(&[PANEL_DAY], &mut rng);
    sql.write(&random_lines("mem", &[0; 9], &mut rng));
    let count = setting::env_number("SQL_STATEMENTS", setting::size(80, 160));
    let (mut pushed_down, mut rejected) = (0, 0);
    for round in 0..4 {
        match round {
            0 | 2 => write_points(&sql, &mut rng),
            1 => compact(&node),
            _ => drop(sql.influxql(&format!(
                "DELETE FROM cpu WHERE time > {PANEL_DAY}s AND host != 'a'"
            ))),
        }
        for _ in 0..count / 4 {
            let mut generator = Generator::new(&pool, &mut rng);
            let statement = generator.expand(STATEMENTS, "", 1);
            let parameters = generator.parameters;
            let sql =
                (parameters.iter()).fold(sql.clone(), |sql, (name, value)| sql.with(name, value));
            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            if plain.status == 400 {
                rejected += 1;
                continue;
            }
            assert!(
                plain.status == 200 && !sends_top_rows(&plain) && result(&pushed) == result(&plain),
                "round {round}: {statement} {parameters:?}\nwith pushdown: {:.900}\nwithout: {:.900}",
                pushed.text(),
                plain.text()
            );
            pushed_down += u64::from(sends_top_rows(&pushed));
        }
    }
    eprintln!("{count} statements: {pushed_down} got the top rows, {rejected} were rejected");
    assert!(pushed_down > count / 5 && rejected <= count / 10);
}

/// Each with whether it gets only the top rows. `$W` is a window without ties, and `$R` numbers all rows with it.
#[rustfmt::skip]
const FORMS: &[(&str, bool)] = &[
    ("SELECT * FROM $R WHERE r <= 3", true),
    ("SELECT * FROM $R WHERE 3 > r AND n > 0 AND host != 'a'", true),
    ("SELECT * FROM $R WHERE r <= {count:UInt32}", true),
    ("SELECT host, sum(v), count() FROM $R WHERE r < 9 GROUP BY host", true),
    ("SELECT *, count() OVER () FROM $R WHERE r = 2", true),
    ("WITH c AS (SELECT * FROM $R WHERE r = 1) SELECT * FROM c UNION ALL SELECT * FROM c", true),
    ("SELECT * FROM cpu WHERE time > now() - INTERVAL 40 YEAR QUALIFY ROW_NUMBER() OVER $W = 1", true),
    ("SELECT * FROM cpu QUALIFY row_number() OVER (PARTITION BY host, region ORDER BY time DESC) = 1", true),
    ("SELECT *, row_number() OVER $W AS r FROM cpu QUALIFY r < 3", true),
    ("SELECT * FROM cpu WHERE v IS NOT NULL QUALIFY row_number() OVER $W = 1", true),
    ("SELECT * FROM cpu QUALIFY rank() OVER (PARTITION BY host ORDER BY n) <= 3", true),
    ("SELECT * FROM cpu ORDER BY v DESC, time, region LIMIT 2 BY host", true),
    ("SELECT host, time FROM cpu WHERE v IS NOT NULL ORDER BY host, time DESC LIMIT 1, 2 BY host", true),
    ("SELECT host, region, argMax(v, time) - argMin(n, time) FROM cpu GROUP BY host, region", true),
    ("SELECT host, max(time) FROM cpu GROUP BY host", true),
    ("SELECT * FROM cpu ORDER BY time, host, region LIMIT 10", true),
    ("SELECT * FROM cpu WHERE time > '2021-03-28' ORDER BY time, host, region LIMIT 10 OFFSET 30", true),
    ("SELECT * FROM cpu WHERE v IS NOT NULL ORDER BY time DESC, host, region LIMIT 10", true),
    ("SELECT * FROM cpu ORDER BY v DESC, time, host, region LIMIT 10", true),
    ("SELECT DISTINCT host FROM cpu WHERE time < '2021-03-27' ORDER BY host", true),
    ("SELECT host, region FROM cpu WHERE v IS NOT NULL GROUP BY host, region", true),
    ("SELECT region, count(DISTINCT host) FROM cpu GROUP BY region", true),
    ("SELECT * FROM cpu ORDER BY v NULLS FIRST, time, host, region LIMIT 10", false),
    ("SELECT * FROM cpu ORDER BY time LIMIT 10 WITH TIES", false),
    ("SELECT * FROM cpu ORDER BY time, host, region LIMIT -10", false),
    ("SELECT * FROM cpu ORDER BY time, host, region LIMIT 0.1", false),
    ("SELECT * FROM cpu WHERE n > 20 ORDER BY time, host, region LIMIT 10", false),
    ("SELECT time, arrayJoin(if(n > 25, [1], [])) FROM cpu ORDER BY time LIMIT 10", false),
    ("SELECT time FROM cpu ARRAY JOIN if(n > 25, [1], []) AS one ORDER BY time LIMIT 10", false),
    ("SELECT time, count() OVER () FROM cpu ORDER BY time LIMIT 10", false),
    ("SELECT DISTINCT n FROM cpu ORDER BY n LIMIT 10", false),
    ("SELECT time, (SELECT count() FROM cpu) FROM cpu ORDER BY time LIMIT 10", false),
    ("SELECT time FROM cpu ORDER BY time LIMIT 10 SETTINGS exact_rows_before_limit = 1", false),
    ("SELECT DISTINCT host FROM cpu ORDER BY time", false),
    ("SELECT DISTINCT host FROM cpu WHERE n = 3", false),
    ("SELECT DISTINCT host, toDate(time) FROM cpu", false),
    ("SELECT count(DISTINCT host), count(region) FROM cpu", false),
    ("SELECT uniqExact(host, n) FROM cpu", false),
    ("SELECT uniqExactIf(host, n = 3) FROM cpu", false),
    ("SELECT * FROM cpu ORDER BY v NULLS /**/ first, time, region LIMIT 2 BY host", false),
    ("SELECT * FROM cpu ORDER BY v, time, host, region LIMIT 2 BY n", false),
    ("SELECT * FROM (SELECT * FROM cpu ORDER BY v, time, region) WHERE n > 0 ORDER BY v, time, region LIMIT 2 BY host", false),
    ("SELECT * FROM cpu WHERE v IS NULL QUALIFY row_number() OVER $W = 1", false),
    ("SELECT * FROM cpu WHERE v IS NOT NULL OR n IS NOT NULL QUALIFY row_number() OVER $W = 1", false),
    ("SELECT * FROM cpu WHERE v IS NOT NULL AND n > 0 QUALIFY row_number() OVER $W = 1", false),
    ("SELECT host, region, argMax(v, time), count() FROM cpu GROUP BY host, region", false),
    ("SELECT host, region, argMax(tuple(v), time) FROM cpu GROUP BY host, region", false),
    ("SELECT host, region, argMax(v, time) FROM cpu WHERE v > 50 GROUP BY host, region", false),
    ("SELECT host, region, argMax(v, time) FROM cpu GROUP BY host, region, toDate(time)", false),
    ("SELECT host, n, max(time) FROM cpu GROUP BY GROUPING SETS ((host), (n))", false),
    ("SELECT * FROM $R WHERE r <= 3 OR n = 0", false),
    ("SELECT * FROM $R WHERE NOT r <= 3", false),
    ("SELECT * FROM $R WHERE r - 5 <= 3", false),
    ("SELECT * FROM (SELECT *, r <= 3 AS is_top FROM $R) WHERE NOT is_top", false),
    ("SELECT * FROM (SELECT *, count() OVER () FROM $R) WHERE r <= 3", false),
    ("SELECT * FROM (SELECT * FROM $R ORDER BY time, host, region LIMIT 300) WHERE r <= 3", false),
    ("SELECT *, (SELECT count() FROM cpu) FROM $R WHERE r <= 3", false),
    ("SELECT * FROM $R WHERE r = 1 UNION ALL SELECT * FROM $R WHERE r = 5", false),
    ("SELECT *, lead(n) OVER $W FROM cpu QUALIFY row_number() OVER $W = 1", false),
    ("SELECT *, sum(n) OVER (PARTITION BY host) FROM cpu QUALIFY row_number() OVER $W = 1", false),
    ("SELECT * FROM cpu QUALIFY dense_rank() OVER (PARTITION BY host ORDER BY n) <= 3", false),
    ("SELECT * FROM cpu WHERE n > 0 QUALIFY row_number() OVER $W = 1", false),
    ("SELECT * FROM cpu WHERE toStartOfHour(time) < '2021-03-28' QUALIFY row_number() OVER $W = 1", false),
    ("SELECT * FROM cpu QUALIFY row_number() OVER (PARTITION BY n ORDER BY v, time, host, region) = 1", false),
    ("SELECT * FROM cpu QUALIFY row_number() OVER (ORDER BY v NULLS FIRST, time, host, region) = 1", false),
    ("SELECT * FROM cpu QUALIFY row_number() OVER (ORDER BY sqrt(v - 50) DESC, time, host, region) <= 3", false),
];

#[test]
fn ranking_gets_the_top_rows_only_if_nothing_sees_the_others() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_points(&sql, &mut SeededRng::new(1));
    let sql = sql.with("param_count", "2");
    let mut unexpected = Vec::new();
    for (form, is_pushed) in FORMS {
        let statement = form
            .replace("$R", "(SELECT *, row_number() OVER $W AS r FROM cpu)")
            .replace("$W", "(PARTITION BY host ORDER BY v DESC, time, region)");
        let pushed = sql.send(&statement);
        let plain = sql.with("pushdown", "false").send(&statement);
        assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
        assert_eq!(result(&pushed), result(&plain), "{statement}");
        if sends_top_rows(&pushed) != *is_pushed {
            unexpected.push(form);
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
}

#[test]
fn latest_values_read_few_rows_although_a_series_has_stopped_and_another_lacks_the_field() {
    const POINTS: i64 = 20_000;
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    let line = |host: &str, fields: &str, second: i64| {
        format!("cpu,host={host} {fields} {}\n", second * SECOND)
    };
    let mut lines = line("stopped", "v=1,n=1i", 50) + &line("without", "n=2i", 70);
    for second in 0..POINTS {
        lines += &line("dense", &format!("v={second},n=3i"), second);
        let fields = if second % 9 == 4 {
            format!("v={second}")
        } else {
            "n=4i".to_owned()
        };
        lines += &line("sparse", &fields, second);
    }
    sql.write(&lines);
    compact(&node);

    for statement in [
        "SELECT host, argMax(v, time), argMax(n, time) FROM cpu GROUP BY host",
        "SELECT host, argMin(v, time) FROM cpu GROUP BY host",
        "SELECT * FROM cpu WHERE v IS NOT NULL ORDER BY time DESC LIMIT 2 BY host",
        "SELECT * FROM cpu WHERE v IS NOT NULL QUALIFY row_number() OVER (PARTITION BY host ORDER BY time DESC) = 1",
    ] {
        let pushed = sql.send(statement);
        let plain = sql.with("pushdown", "false").send(statement);
        assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
        assert_eq!(result(&pushed), result(&plain), "{statement}");
        let rows = cost(&pushed, "rows");
        assert!(rows < POINTS as u64 / 20, "{statement}: {rows} rows");
    }
}
