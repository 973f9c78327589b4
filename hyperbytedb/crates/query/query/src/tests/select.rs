//! Responses recorded from InfluxDB 1.6.7 for the points of [`super::sample_database`].

use super::{run, sample_database};

fn check(cases: &[(&str, &str)]) {
    let db = sample_database();
    for (query, expected) in cases {
        assert_eq!(&run(&db, query), expected, "{query}");
    }
}

/// A series of `cpu` without tags.
fn cpu(columns: &str, values: &str) -> String {
    format!(r#""series":[{{"name":"cpu","columns":[{columns}],"values":[{values}]}}]"#)
}

#[test]
fn raw_selects_match_influxdb() {
    check(&[
        (
            "SELECT v, w FROM cpu",
            &cpu(
                r#""time","v","w""#,
                "[0,1,null],[10,2,null],[10,3,null],[30,5,null],[40,7,1.5]",
            ),
        ),
        (
            "SELECT v, w FROM cpu fill(5)",
            &cpu(
                r#""time","v","w""#,
                "[0,1,5],[10,2,5],[10,3,5],[30,5,5],[40,7,1.5]",
            ),
        ),
        (
            "SELECT v, v, v AS x, v AS x FROM cpu LIMIT 1",
            &cpu(r#""time","v","v_1","x","x""#, "[0,1,1,1,1]"),
        ),
        ("SELECT nosuch FROM cpu", ""),
        ("SELECT host FROM cpu", ""),
        (
            "SELECT v FROM cpu GROUP BY host ORDER BY time DESC",
            r#""series":[{"name":"cpu","tags":{"host":"c"},"columns":["time","v"],"values":[[40,7]]},{"name":"cpu","tags":{"host":"b"},"columns":["time","v"],"values":[[30,5],[10,3]]},{"name":"cpu","tags":{"host":"a"},"columns":["time","v"],"values":[[10,2],[0,1]]}]"#,
        ),
        (
            "SELECT v FROM cpu LIMIT 2 OFFSET 3",
            &cpu(r#""time","v""#, "[30,5],[40,7]"),
        ),
    ]);
}

#[test]
fn column_of_unknown_type_is_not_filled_with_a_number() {
    check(&[(
        "SELECT max(v), min(nosuch), mean(nosuch) FROM cpu WHERE time >= 0 AND time < 40s GROUP BY time(20s) fill(5)",
        &cpu(r#""time","max","min","mean""#, "[0,3,null,5],[20,5,null,5]"),
    )]);
}

#[test]
fn conditions_handle_missing_tags_and_fields() {
    check(&[
        (
            "SELECT v, b FROM cpu WHERE b = false",
            &cpu(r#""time","v","b""#, "[10,2,false]"),
        ),
        (
            "SELECT v, b FROM cpu WHERE b != true",
            &cpu(r#""time","v","b""#, "[10,2,false]"),
        ),
        (
            "SELECT v FROM cpu WHERE region = ''",
            &cpu(r#""time","v""#, "[40,7]"),
        ),
        (
            "SELECT v FROM cpu WHERE nosuch != 'x' LIMIT 1",
            &cpu(r#""time","v""#, "[0,1]"),
        ),
        ("SELECT v FROM cpu WHERE host > 5", ""),
        ("SELECT v FROM cpu WHERE host > 'a'", ""),
        ("SELECT v FROM cpu WHERE v = 'a'", ""),
        (
            "SELECT v FROM cpu WHERE w != 3",
            &cpu(r#""time","v""#, "[40,7]"),
        ),
        (
            "SELECT v FROM cpu WHERE host =~ /^[ac]$/ AND v > 1",
            &cpu(r#""time","v""#, "[10,2],[40,7]"),
        ),
    ]);
}

#[test]
fn expressions_match_influxdb() {
    check(&[
        (
            "SELECT i / 2 AS x FROM cpu LIMIT 2",
            &cpu(r#""time","x""#, "[0,0.5],[10,2.5]"),
        ),
        (
            "SELECT x FROM (SELECT i / 2 AS x, i FROM cpu) LIMIT 2",
            &cpu(r#""time","x""#, "[0,0],[10,2]"),
        ),
        (
            "SELECT i & 2 FROM cpu LIMIT 3",
            &cpu(r#""time","i""#, "[0,0],[10,0],[10,2]"),
        ),
        (
            "SELECT v / 0 FROM cpu LIMIT 1",
            &cpu(r#""time","v""#, "[0,0]"),
        ),
        (
            "SELECT pow(v, 2), abs(min(v)) FROM cpu",
            &cpu(r#""time","pow","abs""#, "[0,1,1]"),
        ),
        (
            "SELECT s + 1 FROM cpu",
            r#""error":"type error: s::string + 1: incompatible types: string and integer""#,
        ),
        (
            "SELECT v & 2 FROM cpu",
            r#""error":"type error: v::float \u0026 2: incompatible types: float and integer""#,
        ),
        (
            "SELECT sum(s) FROM cpu",
            r#""error":"unsupported sum iterator type: *query.stringInterruptIterator""#,
        ),
    ]);
}

#[test]
fn aggregates_and_selectors_match_influxdb() {
    check(&[
        (
            "SELECT count(nosuch), count(v) FROM cpu",
            &cpu(r#""time","count","count_1""#, "[0,null,5]"),
        ),
        ("SELECT max(v) FROM cpu", &cpu(r#""time","max""#, "[40,7]")),
        (
            "SELECT max(v), min(v) FROM cpu",
            &cpu(r#""time","max","min""#, "[0,7,1]"),
        ),
        (
            "SELECT max(v) + min(v) FROM cpu",
            &cpu(r#""time","max_min""#, "[0,8]"),
        ),
        (
            "SELECT top(v, host, 2) FROM cpu",
            &cpu(r#""time","top","host""#, r#"[30,5,"b"],[40,7,"c"]"#),
        ),
        (
            "SELECT top(v, 2), host FROM cpu",
            &cpu(r#""time","top","host""#, r#"[30,5,"b"],[40,7,"c"]"#),
        ),
        (
            "SELECT bottom(i, 3) FROM cpu GROUP BY time(20s)",
            &cpu(r#""time","bottom""#, "[0,1],[10,3],[10,5],[30,8]"),
        ),
        (
            "SELECT distinct(v) FROM cpu GROUP BY time(20s)",
            &cpu(r#""time","distinct""#, "[0,1],[0,2],[0,3],[20,5],[40,7]"),
        ),
        (
            "SELECT distinct(v) FROM cpu GROUP BY time(20s) ORDER BY time DESC",
            &cpu(r#""time","distinct""#, "[40,7],[20,5],[0,2],[0,3],[0,1]"),
        ),
        (
            "SELECT count_hll(sum_hll(v)) FROM cpu GROUP BY time(20s) fill(none)",
            &cpu(r#""time","count_hll""#, "[0,3],[20,1],[40,1]"),
        ),
        (
            "SELECT sum_hll(v) FROM cpu",
            r#""error":"sum_hll() can only be used as count_hll(sum_hll(field))""#,
        ),
        (
            "SELECT stddev(w) FROM cpu",
            &cpu(r#""time","stddev""#, "[0,null]"),
        ),
        ("SELECT percentile(v, 0) FROM cpu", ""),
        (
            "SELECT count(distinct(v)) FROM cpu GROUP BY time(20s)",
            &cpu(r#""time","count""#, "[0,3],[20,1],[40,1],[60,0]"),
        ),
    ]);
}

#[test]
fn fill_modes_match_influxdb() {
    let range = "FROM cpu WHERE time >= 0 AND time < 50s GROUP BY time(10s)";
    for (fill, values) in [
        ("", "[0,1],[10,2.5],[20,null],[30,5],[40,7]"),
        ("fill(none)", "[0,1],[10,2.5],[30,5],[40,7]"),
        ("fill(7)", "[0,1],[10,2.5],[20,7],[30,5],[40,7]"),
        ("fill(previous)", "[0,1],[10,2.5],[20,2.5],[30,5],[40,7]"),
        ("fill(linear)", "[0,1],[10,2.5],[20,3.75],[30,5],[40,7]"),
    ] {
        let query = format!("SELECT mean(v) {range} {fill}");
        check(&[(&query, &cpu(r#""time","mean""#, values))]);
    }
    check(&[(
        "SELECT mean(v) FROM cpu WHERE time >= 0 AND time < 50s GROUP BY time(10s) fill(previous) ORDER BY time DESC",
        &cpu(r#""time","mean""#, "[40,7],[30,5],[20,5],[10,2.5],[0,1]"),
    )]);
}

#[test]
fn transformations_match_influxdb() {
    let range = "WHERE time >= 10s AND time < 50s GROUP BY time(10s)";
    for (call, name, values) in [
        (
            "derivative(mean(v), 1s)",
            "derivative",
            "[10,0.15],[30,0.125],[40,0.2]",
        ),
        (
            "difference(count(v))",
            "difference",
            "[10,1],[20,-2],[30,1],[40,0]",
        ),
        ("cumulative_sum(sum(i))", "cumulative_sum", "[10,8],[30,16]"),
        (
            "moving_average(max(v), 2)",
            "moving_average",
            "[10,2],[30,4],[40,6]",
        ),
        ("elapsed(max(v), 1s)", "elapsed", "[10,10],[30,20],[40,10]"),
    ] {
        let query = format!("SELECT {call} FROM cpu {range}");
        check(&[(&query, &cpu(&format!(r#""time","{name}""#), values))]);
    }
    check(&[
        (
            "SELECT holt_winters(mean(v), 2, 0) FROM cpu WHERE time >= 0 AND time < 60s GROUP BY time(10s)",
            &cpu(
                r#""time","holt_winters""#,
                "[50,9.831494344219033],[60,13.959547616578739]",
            ),
        ),
        (
            "SELECT integral(v) FROM cpu WHERE host = 'b'",
            &cpu(r#""time","integral""#, "[0,80]"),
        ),
    ]);
}

#[test]
fn huge_numbers_in_calls_allocate_nothing_of_their_size() {
    let database = super::sample_database();
    let run = |call: &str| {
        let range = "WHERE time >= 0 AND time < 60s GROUP BY time(10s)";
        super::run(&database, &format!("SELECT {call} FROM cpu {range}"))
    };
    for huge in [10_000_000_000, i64::MAX] {
        let refusal = run(&format!("holt_winters(mean(v), {huge}, 0)"));
        assert!(refusal.contains("memory"), "{refusal}");

        for name in [
            "kaufmans_efficiency_ratio",
            "kaufmans_adaptive_moving_average",
            "chande_momentum_oscillator",
        ] {
            let expected = run(&format!("{name}(mean(v), 5, 0)"));
            assert!(expected.contains("values"), "{expected}");
            assert_eq!(run(&format!("{name}(mean(v), {huge}, 0)")), expected);
        }
        for call in [
            "triple_exponential_derivative(mean(v), N, -1, 'simple')",
            "relative_strength_index(mean(v), N)",
            "moving_average(mean(v), N)",
            "holt_winters(mean(v), 1, N)",
            "sample(v, N)",
            "top(v, N)",
        ] {
            let result = run(&call.replace('N', &huge.to_string()));
            assert!(!result.contains("error"), "{call}: {result}");
        }
    }
}

#[test]
fn subqueries_match_influxdb() {
    check(&[
        (
            "SELECT max FROM (SELECT max(v) FROM cpu GROUP BY host)",
            &cpu(r#""time","max""#, "[10,2],[30,5],[40,7]"),
        ),
        (
            "SELECT mean FROM (SELECT mean(v) FROM cpu GROUP BY host, time(20s)) WHERE time >= 0 AND time < 60s",
            &cpu(r#""time","mean""#, "[0,1.5],[0,3],[20,5],[40,7]"),
        ),
        (
            "SELECT host, v FROM (SELECT v FROM cpu GROUP BY host)",
            &cpu(
                r#""time","host","v""#,
                r#"[0,"a",1],[10,"a",2],[10,"b",3],[30,"b",5],[40,"c",7]"#,
            ),
        ),
        (
            "SELECT x FROM (SELECT i / v AS x, i FROM cpu)",
            &cpu(r#""time","x""#, "[0,1],[10,2.5],[10,1],[30,1.6],[40,null]"),
        ),
    ]);
}

#[test]
fn wildcards_are_expanded() {
    check(&[(
        "SELECT count(*) FROM cpu GROUP BY host SLIMIT 1",
        r#""series":[{"name":"cpu","tags":{"host":"a"},"columns":["time","count_b","count_i","count_s","count_v","count_w"],"values":[[0,2,2,2,2,null]]}]"#,
    )]);
}

/// InfluxDB 1.6 rejects a timestamp here. Later versions use it as the offset.
#[test]
fn group_by_time_accepts_timestamp_as_offset() {
    let db = sample_database();
    let buckets = |offset: &str| {
        let range = "FROM cpu WHERE time >= 0 AND time < 50s";
        run(
            &db,
            &format!("SELECT sum(v) {range} GROUP BY time(20s, {offset})"),
        )
    };
    let by_duration = buckets("5s");
    assert_eq!(
        by_duration,
        cpu(r#""time","sum""#, "[-15,1],[5,5],[25,12],[45,null]")
    );
    for offset in [
        "'2000-01-01T00:00:05Z'",
        "'2000-01-01 00:00:25'",
        "'1969-12-31T23:59:45Z'",
    ] {
        assert_eq!(buckets(offset), by_duration, "{offset}");
    }
}

/// InfluxDB's grammar supports neither months nor `AS *`.
#[test]
fn month_buckets_and_wildcard_alias_are_supported() {
    let db = sample_database();
    let bounds = "time >= 0 AND time < 6000000s";
    for (query, expected) in [
        (
            format!("SELECT sum(v) AS * FROM cpu WHERE {bounds} GROUP BY time(1mo)"),
            cpu(r#""time","v""#, "[0,18],[2678400,null],[5097600,null]"),
        ),
        (
            format!("SELECT count(*) AS * FROM mem WHERE {bounds} GROUP BY time(1y) fill(none)"),
            r#""series":[{"name":"mem","columns":["time","v"],"values":[[0,2]]}]"#.to_owned(),
        ),
        (
            format!("SELECT sum(v) FROM cpu WHERE {bounds} GROUP BY time(1mo, 1d)"),
            r#""error":"months and years begin on the first day and have no offset""#.to_owned(),
        ),
        (
            "SELECT sum(v) FROM cpu WHERE time > now() - 1mo".to_owned(),
            String::new(),
        ),
    ] {
        if expected.is_empty() {
            assert!(influxql::parse_statement(&query).is_err(), "{query}");
            continue;
        }
        assert_eq!(run(&db, &query), expected, "{query}");
    }
}
