//! Tests `EXPLAIN` and `EXPLAIN ANALYZE`.

use super::{run, sample_database};

#[test]
fn explain_lists_each_scan_once() {
    let text = run(
        &sample_database(),
        "EXPLAIN SELECT mean(m) FROM (SELECT max(v) AS m FROM cpu WHERE host = 'a' AND time < 50s GROUP BY time(10s), host)",
    );
    assert!(text.contains(r#""columns":["QUERY PLAN"]"#), "{text}");
    assert_eq!(text.matches("SCAN db.autogen.cpu").count(), 1, "{text}");
    for part in [
        "filter: host::tag = 'a'",
        "group by: host",
        "max(v) per 10s",
        "executor: memory",
    ] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
    assert!(!text.contains("returned"), "{text}");
}

#[test]
fn explain_analyze_counts_returned_rows() {
    let db = sample_database();
    let select = "SELECT v FROM cpu WHERE host = 'a'";
    let rows = run(&db, select).matches("],[").count() + 1;
    let text = run(&db, &format!("EXPLAIN ANALYZE {select}"));
    assert!(text.contains(r#""columns":["EXPLAIN ANALYZE"]"#), "{text}");
    for part in [
        format!("returned: {rows} rows"),
        format!("result: {rows} rows in 1 series"),
    ] {
        assert!(text.contains(&part), "{part} is not in {text}");
    }
}

#[test]
fn explain_reports_invalid_or_empty_select() {
    let text = run(&sample_database(), "EXPLAIN SELECT mean(v), i FROM cpu");
    assert!(
        text.contains("mixing aggregate and non-aggregate"),
        "{text}"
    );
    let text = run(&sample_database(), "EXPLAIN SELECT v FROM nosuch");
    assert!(text.contains("no scans"), "{text}");
}

#[test]
fn explain_with_limit_shows_narrowed_scan() {
    let select =
        "SELECT mean(v) FROM cpu WHERE time >= 0s AND time < 1000s GROUP BY time(10s) LIMIT 1";
    for explain in ["EXPLAIN", "EXPLAIN ANALYZE"] {
        let text = run(&sample_database(), &format!("{explain} {select}"));
        assert_eq!(text.matches("SCAN ").count(), 1, "{text}");
        assert!(text.contains("to 1970-01-01T00:00:09.999999999Z"), "{text}");
    }
}

#[test]
fn explain_shows_percentile_argument() {
    let text = run(
        &sample_database(),
        "EXPLAIN SELECT percentile(v, 99.5) FROM cpu",
    );
    assert!(text.contains("percentile(v, 99.5)"), "{text}");
}
