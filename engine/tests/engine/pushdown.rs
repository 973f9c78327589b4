//! Typical conditions narrow their scans, and tricky ones keep their answers.

use std::time::{SystemTime, UNIX_EPOCH};

use sql_protocol::Run;
use sql_syntax::quote_string;

use crate::node::{Answer, Node, pairs, statement};
use crate::tables::{HOUR, Row, SECOND, START, rows};

/// A row every 20 minutes for 50 days around `START`, and some where 32-bit times wrap around.
pub fn sample_rows() -> Vec<Row> {
    let regular =
        (-1800..1800).map(|step| START + step * HOUR / 3 + (step % 4) * (step % 2) * 250_000_001);
    let wrap = (1 << 32) * SECOND;
    let date_wrap = 65_536 * 24 * HOUR;
    let extreme = [-wrap, -date_wrap, wrap, date_wrap].map(|shift| START + HOUR + shift);
    let near_1970 = [
        -100 * HOUR,
        -SECOND / 2,
        -1,
        0,
        1,
        SECOND,
        30 * HOUR,
        wrap - 1,
        wrap,
    ];
    rows(regular.chain(extreme).chain(near_1970))
}

/// Runs the statement with and without pushdown, compares the lines in any order, and returns the first answer.
#[track_caller]
pub fn run_both_ways(node: &mut Node, run: &Run) -> Answer {
    let sorted = |answer: &Answer| {
        assert_eq!(answer.done.error, None, "{run:?}");
        let mut lines: Vec<_> = answer.text().lines().map(String::from).collect();
        lines.sort();
        lines
    };
    let narrow = node.run(run.clone());
    let full = node.run(Run {
        skip_pushdown: true,
        ..run.clone()
    });
    assert_eq!(
        sorted(&narrow),
        sorted(&full),
        "{run:?}\n{:?}",
        narrow.scans
    );
    narrow
}

/// Each with the most rows that its scans may ask for.
const TYPICAL_CONDITIONS: &[(&str, usize)] = &[
    (
        "time BETWEEN '2024-03-30 00:00:00' AND '2024-03-30 01:00:00'",
        4,
    ),
    ("time >= '2024-03-30' AND time < '2024-03-30T01:00:00'", 4),
    (
        "time >= toDateTime(1711756800) AND time <= toDateTime(1711760400)",
        4,
    ),
    (
        "time >= fromUnixTimestamp64Milli(1711756800000) AND time <= fromUnixTimestamp64Milli(1711760400000)",
        4,
    ),
    (
        "time = toDateTime64('2024-03-30 09:00:00', 3, 'Asia/Tokyo')",
        1,
    ),
    ("1711756800 <= time AND time < 1711760400.5", 4),
    ("time < toDateTime64('1969-12-31 23:59:59.75', 2)", 4),
    ("time >= toDate('2024-04-23')", 80),
    ("time > {from:DateTime64(3)}", 80),
    ("toDate(time) = '2024-03-31'", 300),
    ("toDate(time) = toDate('2024-03-31')", 90),
    ("time::Date = toDate('2024-03-31')", 90),
    ("toDate(time, 'Asia/Tokyo') = toDate('2024-03-31')", 400),
    (
        "toStartOfHour(time) = toDateTime('2024-03-31 01:00:00')",
        20,
    ),
    (
        "date_trunc('hour', time) = toDateTime('2024-03-31 01:00:00')",
        20,
    ),
    (
        "toStartOfInterval(toDateTime(time), INTERVAL 60 second) BETWEEN toDateTime(1711756800) AND toDateTime(1711760400)",
        20,
    ),
    (
        "toStartOfInterval(toDateTime64(time, 3), INTERVAL 500 millisecond) = toDateTime64(1711756800, 3)",
        20,
    ),
    (
        // The engine refuses to make a Unix time of the rows before 1970.
        "toUnixTimestamp64Second(toDateTime(time)) BETWEEN 1711756800 AND 1711760400",
        20,
    ),
    (
        "toUnixTimestamp64Milli(time) BETWEEN 1711756800000 AND 1711760400000",
        20,
    ),
    ("host = 'a'", 723),
    ("host = ''", 723),
    ("host = 'it''s\\\\é\\n'", 723),
    ("host = {host:String}", 723),
    ("host IN ('a')", 723),
    ("host IN ('a', 'b') AND region = 'east'", 723),
    ("host IN ['a', 'nope']", 723),
    ("host != 'a'", 2890),
    ("host NOT IN ('a', 'b')", 2167),
    ("host != 'a' AND host <> 'b' AND host != 'c'", 1444),
    ("NOT (host = 'a' OR time > '2024-03-06')", 70),
    ("host LIKE 'it%'", 723),
    ("host LIKE '%''s%_'", 723),
    ("host NOT LIKE '_'", 1444),
    ("match(host, '^(a|b)$')", 1446),
    ("NOT match(host, '.')", 723),
    ("time > (SELECT max(time) FROM mem)", 2),
    (
        "time = (SELECT max(time) FROM mem WHERE v > 0 AND n % 10 = 0)",
        140,
    ),
    ("host IN {hosts:Array(String)}", 1446),
    ("host IN ({host:String}, 'nope')", 723),
    (
        "(host = 'a' OR host = 'b' OR host = 'nope') AND (region = 'east' OR region = 'north')",
        723,
    ),
    (
        "(host = 'a' AND time < '2024-03-06') OR (host = 'b' AND time > '2024-04-23')",
        40,
    ),
    (
        "time > (SELECT max(time) FROM mem WHERE time BETWEEN '2024-04-23' AND '2024-04-24') - INTERVAL 1 HOUR",
        160,
    ),
    (
        "host = 'a' AND v > (SELECT avg(v) FROM mem WHERE host = 'b')",
        1446,
    ),
    (
        "host = 'a' AND region = (SELECT any(region) FROM mem WHERE region = 'east' AND host = 'b')",
        1085,
    ),
    (
        "host = 'a' AND EXISTS (SELECT 1 FROM mem WHERE host = 'b')",
        1446,
    ),
    (
        "host = 'a' AND n IN (SELECT n + 1 FROM mem WHERE host = '')",
        1446,
    ),
];

#[test]
fn typical_conditions_narrow_the_scan() {
    let mut node = Node::with_rows(sample_rows());
    let parameters = pairs(&[
        ("from", "2024-04-23 00:00:00.5"),
        ("host", "b"),
        ("hosts", "['a','b']"),
    ]);
    let mut too_wide = Vec::new();
    for &(condition, rows_max) in TYPICAL_CONDITIONS {
        let run = Run {
            parameters: parameters.clone(),
            ..statement(&format!("SELECT n FROM cpu WHERE {condition}"))
        };
        let answer = run_both_ways(&mut node, &run);
        if node.rows_asked(&answer) > rows_max {
            too_wide.push((condition, node.rows_asked(&answer)));
        }
    }
    assert_eq!(too_wide, []);
}

#[test]
fn grafana_panel_and_its_explain_read_one_host_and_hour() {
    let mut node = Node::with_rows(sample_rows());
    let panel = "SELECT toStartOfInterval(toDateTime(time), INTERVAL 20 second) AS time, avg(v) FROM db.cpu \
                 WHERE time >= toDateTime(1711756800) AND time <= toDateTime(1711760400) AND host = 'a' \
                 GROUP BY time ORDER BY time";
    let answer = run_both_ways(&mut node, &statement(panel));
    assert!((1..6).contains(&node.rows_asked(&answer)), "{answer:?}");
    let explained = node.query(&format!("EXPLAIN {panel}"));
    assert!(explained.text().contains("ReadFromStorage"));
    assert_eq!(explained.scans[0].ranges, answer.scans[0].ranges);
}

#[test]
fn table_filter_narrows_the_scan_unless_it_reads_a_table() {
    let mut node = Node::with_rows(sample_rows());
    for (filter, rows_max) in [
        ("host IN ('a', 'b')", 2),
        ("v > 0", 3),
        ("host IN (SELECT host FROM mem WHERE n = 1)", usize::MAX),
    ] {
        let map = format!("{{'db.cpu': {}}}", quote_string(filter));
        for select in ["n", "count()", "max(time)"] {
            let query = format!(
                "SELECT {select} FROM db.cpu WHERE time >= '2024-03-30' AND time < '2024-03-30 01:00:00'"
            );
            let expected = node.query(&format!("{query} AND {filter}"));
            let answer = node.run(Run {
                settings: pairs(&[("additional_table_filters", &map)]),
                ..statement(&query)
            });
            assert_eq!(answer.text(), expected.text(), "{select} with {filter}");
            let is_narrow = node.rows_asked(&answer) <= rows_max;
            assert!(is_narrow, "{select} with {filter}: {:?}", answer.scans);
        }
    }
}

/// Each with whether some scan asks for partial aggregates.
const AGGREGATES: &[(&str, bool)] = &[
    (
        "SELECT count(*), COUNT(1), count(note), AVG(cpu.v), sum(n), avg(u), min(n), max(v) FROM cpu",
        true,
    ),
    (
        "SELECT count(), count(v), count(ok), sum(n), avg(v) FROM cpu WHERE lower(host) = 'nope'",
        true,
    ),
    (
        "SELECT toStartOfDay(time) AS time, host, avg(v) AS v FROM db.cpu WHERE time > '2024-03-30 01:20:00' GROUP BY ALL HAVING v > 0",
        true,
    ),
    (
        "SELECT toStartOfMonth(time) m, round(avg(c.v), 2), max(n) - min(n) spread FROM cpu c GROUP BY m ORDER BY count()",
        true,
    ),
    (
        "SELECT host, region, sum(n), sum(count()) OVER (), count() OVER () FROM cpu GROUP BY ROLLUP(host, region)",
        true,
    ),
    (
        "SELECT host, max(v) FROM cpu WHERE host IN (SELECT host FROM mem WHERE n = 1) GROUP BY host",
        true,
    ),
    (
        "WITH c AS (SELECT host, toStartOfHour(time) AS hour, avg(v) AS a FROM cpu GROUP BY host, hour), \
         m AS (SELECT host, toStartOfHour(time) AS hour, sum(n) AS b FROM mem GROUP BY host, hour) \
         SELECT * FROM c JOIN m USING (host, hour)",
        true,
    ),
    ("SELECT count() FROM cpu WHERE v > 5", false),
    ("SELECT count(), uniqExact(host) FROM cpu", false),
    ("SELECT count(), min(time) FROM cpu", true),
    (
        "SELECT count(), max(time) FROM cpu WHERE host = 'nope'",
        true,
    ),
    (
        "SELECT toStartOfDay(time) AS day, min(time), max(time) - min(time), sum(n) FROM cpu GROUP BY day",
        true,
    ),
    (
        "SELECT host, min(time), max(time) FROM cpu GROUP BY host",
        false,
    ),
    (
        "SELECT count(v), max(time) FROM cpu WHERE v IS NOT NULL",
        false,
    ),
    ("SELECT count(), max(toStartOfHour(time)) FROM cpu", false),
    ("SELECT sum(v + 1) FROM cpu", false),
    ("SELECT n % 2 AS odd, sum(n) FROM cpu GROUP BY odd", false),
    (
        "SELECT toStartOfDay(time, 'Asia/Kathmandu') AS day, sum(n) FROM cpu GROUP BY day",
        false,
    ),
    (
        "SELECT toSecond(time) AS s, sum(n) FROM cpu GROUP BY s",
        false,
    ),
    ("SELECT sum(n) FROM cpu WHERE time < today()", false),
    (
        "WITH cpu.n AS u, cpu.u AS n SELECT max(n), max(u) FROM cpu",
        false,
    ),
    (
        "WITH cpu AS (SELECT * FROM db.cpu WHERE lower(host) = 'a') SELECT sum(n) FROM cpu WHERE lower(region) != ''",
        false,
    ),
    (
        "SELECT count() FROM cpu WHERE v IS NULL UNION ALL SELECT count() FROM cpu",
        false,
    ),
    ("SELECT (SELECT sum(n) FROM cpu)", false),
];

#[test]
fn aggregates_keep_their_values_names_and_types_whether_or_not_they_are_pushed_down() {
    let mut node = Node::with_rows(sample_rows());
    let mut unexpected = Vec::new();
    for &(text, is_pushed) in AGGREGATES {
        for is_standard in ["1", "0"] {
            let run = Run {
                format: "TSVWithNamesAndTypes".into(),
                settings: pairs(&[("standard_sql", is_standard)]),
                ..statement(text)
            };
            let answer = run_both_ways(&mut node, &run);
            if answer.scans.iter().any(|scan| scan.partials.is_some()) != is_pushed {
                unexpected.push((text, is_standard));
            }
        }
    }
    assert_eq!(unexpected, []);
}

#[test]
fn condition_on_the_clock_narrows_from_below() {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_nanos() as i64;
    let mut node = Node::with_rows(rows((0..100).map(|age| now - age * HOUR - HOUR / 2)));
    for condition in [
        "time > now() - INTERVAL 2 HOUR",
        "time BETWEEN now64() - INTERVAL 2 HOUR AND now64()",
    ] {
        let answer = node.query(&format!("SELECT count() FROM cpu WHERE {condition}"));
        assert_eq!(
            (answer.text(), node.rows_asked(&answer)),
            ("2", 2),
            "{condition}"
        );
    }
}

#[test]
fn tricky_statements_keep_their_answers() {
    let mut node = Node::with_rows(sample_rows());
    for text in [
        "SELECT n FROM (SELECT n, host, 'b' AS `'a'_String` FROM cpu UNION ALL SELECT n, host, 'c' FROM mem) WHERE host = `'a'_String`",
        "SELECT n FROM (SELECT n, time, 1711756800 AS 1811756800_UInt32 FROM cpu) WHERE time > 1811756800_UInt32",
        "SELECT n FROM (SELECT n, region AS host, host AS t1_2 FROM (SELECT n, region, host FROM cpu)) WHERE host = 'east'",
        "SELECT n FROM (SELECT n, time + INTERVAL 9 DAY AS t1_0 FROM cpu) WHERE t1_0 > '2024-04-20'",
        "SELECT n FROM cpu WHERE host = 'a''_String, ''b' OR host = toFixedString('b', 1) OR host = '\\xff'",
        "SELECT n FROM cpu WHERE host NOT IN ('a', 'b') OR NOT time > '2024-03-10'",
        "SELECT n FROM (SELECT * FROM cpu ORDER BY n LIMIT 10) WHERE host = 'a'",
        "SELECT n, p FROM (SELECT n, host, lag(n) OVER (ORDER BY n) AS p FROM cpu) WHERE host = 'a'",
        "SELECT n FROM (SELECT n, host, rowNumberInAllBlocks() AS r FROM cpu) WHERE host = 'a' AND r < 9 SETTINGS max_threads = 1",
        "SELECT count(), (SELECT count() FROM cpu) FROM cpu WHERE host = 'a'",
        "SELECT count() FROM cpu WHERE host = (SELECT host FROM cpu ORDER BY n LIMIT 1, 1)",
        "SELECT count() FROM cpu WHERE if((SELECT count() FROM mem) > 0, host = 'a', region = 'east')",
        "WITH cpu AS (SELECT * FROM mem) SELECT (SELECT count() FROM cpu) FROM mem WHERE host = 'a' LIMIT 1",
        "WITH c AS (SELECT * FROM cpu), (SELECT max(n) FROM c) AS m SELECT m - n FROM c WHERE host = 'a'",
        "SELECT count() FROM cpu a LEFT JOIN mem b ON a.n = b.n AND a.host = 'a' WHERE b.v > 0 OR (SELECT count() FROM mem) > 5",
        "SELECT count() FROM cpu a LEFT JOIN mem b ON a.n = b.n AND a.host = 'a' WHERE b.v > 0 OR NOT EXISTS (SELECT 1 FROM mem WHERE n < 0)",
        "SELECT count() FROM cpu WHERE host = 'a' OR (SELECT min(n), max(n) FROM mem).2 > 5",
        "SELECT DISTINCT (SELECT count() FROM cpu) FROM cpu WHERE host = 'a'",
        "SELECT count() FROM cpu a, (SELECT max(n) AS m FROM cpu) b WHERE a.host = 'a' AND a.n < b.m - 500",
        "SELECT n FROM cpu a WHERE host = 'a' AND EXISTS (SELECT 1 FROM cpu b WHERE b.n = a.n + 1)",
        "SELECT count() FROM cpu WHERE host = 'a' UNION ALL SELECT count() FROM merge('db', 'cpu')",
        "SELECT count() FROM cpu WHERE host = 'a' UNION ALL SELECT count() FROM numbers(4000) WHERE number IN (SELECT n FROM cpu)",
        "SELECT n FROM cpu WHERE toDateTime(time) BETWEEN toDateTime(1711756800) AND toDateTime(1711764000)",
        "SELECT n FROM cpu WHERE time >= toDate('2024-03-31') AND toDateTime(time) < '2024-04-01 00:00:00' SETTINGS session_timezone = 'Pacific/Kiritimati'",
    ] {
        assert_ne!(
            run_both_ways(&mut node, &statement(text)).text(),
            "",
            "{text}"
        );
    }
}
