//! `avg` of integers does not wrap around, whoever adds them.

use process_tests::Sandbox;
use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use crate::random::{Choose, MINUTE};
use crate::request::{SqlClient, compact, start_with_database};

/// Each gives the mean of `#` over all points in the first column, with whether the node computes it.
#[rustfmt::skip]
const FORMS: &[(&str, bool)] = &[
    ("SELECT avg(#) FROM m", true),
    ("SELECT AVG(m.#) * 1, host FROM m GROUP BY ROLLUP(host) HAVING host IS NULL", true),
    ("SELECT `avg(#)` FROM (SELECT avg(#) FROM m)", true),
    ("SELECT avg(#), median(#) FROM m", false),
    ("SELECT `avg(#)` FROM (SELECT avg( # ), median(#) FROM m)", false),
    ("SELECT * FROM (SELECT avg(# AS x) + 0 FROM m WHERE x IS NOT NULL)", false),
    ("SELECT avg(x) FROM (SELECT toLowCardinality(#) AS x FROM m)", false),
    ("SELECT avg(x) FROM (SELECT max(#) AS x FROM m GROUP BY time)", false),
    ("SELECT avgIf(#, time > 0) FROM m", false),
    ("SELECT avg(#) FILTER (WHERE time > 0) FROM m", false),
    ("SELECT avg(DISTINCT #) FROM m", false),
    ("SELECT avgArray([#, #]) FROM m", false),
    ("SELECT avg(#) OVER () FROM m LIMIT 1", false),
    ("SELECT avg(max(#)) OVER w FROM m GROUP BY time WINDOW w AS () LIMIT 1", false),
    ("SELECT (SELECT avgIf(#, time > 0) FROM m) AS mean", false),
    ("SELECT (SELECT avg(#) FROM m) AS mean", true),
    ("SELECT avg(#) FROM m WHERE time <= (SELECT max(time) FROM m) AND # IS NOT NULL", true),
    ("SELECT avgIf(#, time > 0), 1 AS time FROM m", false),
    ("SELECT avg(#), avg(time), avg(length(host)), avg(toDecimal64(1.5, 1)), avg(0.5) FROM m", false),
];

/// Writes distinct values, and returns the exact mean of each field.
fn write_points(sql: &SqlClient, rng: &mut SeededRng) -> [(&'static str, f64); 4] {
    const POINTS: i64 = 2000;
    let (mut lines, mut sums) = (String::new(), [0_i128; 4]);
    for step in 1..=POINTS {
        let offset = (step << 40) + rng.below(1 << 30) as i64;
        let (high, low) = (i64::MAX - offset, i64::MIN + offset);
        let unsigned = u64::MAX - offset as u64;
        // These nearly cancel out, so adding them as floats would lose the mean.
        let (host, mixed) = match step % 2 {
            0 => ("a", (1 << 62) + step),
            _ => ("b", -(1 << 62) + 2 * step),
        };
        let values: [i128; 4] = [high.into(), low.into(), unsigned.into(), mixed.into()];
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum += value;
        }
        let (rack, time) = (rng.pick(&["x", "y"]), step * MINUTE);
        lines += &format!(
            "m,host={host},rack={rack} high={high}i,low={low}i,unsigned={unsigned}u,mixed={mixed}i {time}\n"
        );
    }
    sql.write(&lines);
    sql.write(&format!("m,host=c other=1 {}", 9000 * MINUTE));
    let [high, low, unsigned, mixed] = sums.map(|sum| sum as f64 / POINTS as f64);
    [
        ("high", high),
        ("low", low),
        ("unsigned", unsigned),
        ("mixed", mixed),
    ]
}

#[test]
fn mean_of_large_integers_is_exact_and_keeps_its_name_and_type() {
    let sandbox = Sandbox::new()
        .with("write", "unsigned_integers", "true")
        .with("storage", "summary_max_percent", "100");
    let (node, sql) = start_with_database(&sandbox);
    let means = write_points(&sql, &mut SeededRng::new(seed_or(1)));
    let mut wrong = Vec::new();
    for (is_flushed, forms) in [(false, FORMS), (true, &FORMS[..3])] {
        if is_flushed {
            compact(&node);
        }
        for ((form, is_pushed), (field, expected)) in
            forms.iter().flat_map(|form| means.map(|mean| (form, mean)))
        {
            let statement = form.replace('#', field);
            let original = sql.send(&format!("{statement} SETTINGS standard_sql = 0"));
            for pushdown in [true, false] {
                let reply = sql.with("pushdown", &pushdown.to_string()).send(&statement);
                assert_eq!(reply.status, 200, "{statement}: {}", reply.text());
                let result = reply.json();
                let name = result["meta"][0]["name"].as_str().unwrap();
                let mean = result["data"][0][name].as_f64().unwrap();
                let is_right = (mean / expected - 1.0).abs() < 4.0 * f64::EPSILON
                    && result["meta"][0] == original.json()["meta"][0]
                    && reply.header("server-timing").contains("aggregates")
                        == (*is_pushed && pushdown);
                if !is_right {
                    wrong.push(format!(
                        "{statement}, pushdown {pushdown}: expected {expected}, got {result}"
                    ));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn mean_wraps_around_as_in_clickhouse_without_standard_sql() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write(&format!("m n={0}i 1\nm n={0}i 2", i64::MAX));
    for pushdown in ["true", "false"] {
        let statement = "SELECT avg(n) FROM m SETTINGS standard_sql = 0";
        assert_eq!(sql.with("pushdown", pushdown).value(statement), json!(-1));
    }
}

#[test]
fn error_of_an_invalid_mean_quotes_it_as_written() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m n=1i 1");
    let error = sql.send("SELECT avg(n) FROM m WHERE avg(n) > 1").text();
    assert!(error.contains("avg(n) is found in WHERE"), "{error}");
}
