use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn reply(status: u16, body: &Value) -> Response {
    let headers = [
        ("Content-Type", "application/json"),
        ("X-Influxdb-Version", "1.6.7~rc0"),
    ];
    let headers = headers.map(|(name, value)| (name.to_string(), value.to_string()));
    Response {
        status,
        headers: headers.to_vec(),
        body: body.to_string().into_bytes(),
        ..Response::default()
    }
}

fn series_reply(series: Value) -> Response {
    reply(
        200,
        &json!({ "results": [{ "statement_id": 0, "series": series }] }),
    )
}

fn points_reply(columns: &[&str], values: Value) -> Response {
    series_reply(
        json!([{ "name": "m", "tags": { "h": "a" }, "columns": columns, "values": values }]),
    )
}

fn compare_query(statement: &str, old: &Response, new: &Response) -> Verdict {
    compare(&Request::query("d", "", statement), old, new)
}

/// The kinds and paths of the differences.
fn differences(statement: &str, old: &Response, new: &Response) -> Vec<(DifferenceKind, String)> {
    match compare_query(statement, old, new) {
        Verdict::Differs(differences) => differences
            .into_iter()
            .map(|difference| (difference.kind, difference.path))
            .collect(),
        Verdict::Same => Vec::new(),
        other => panic!("{other:?}"),
    }
}

fn matching_rule(statement: &str, old: &Response, new: &Response) -> Option<&'static str> {
    match compare_query(statement, old, new) {
        Verdict::Harmless(rules) => rules.first().map(|rule| rule.id),
        _ => None,
    }
}

#[test]
fn each_difference_has_kind_and_path() {
    let old = points_reply(&["time", "v"], json!([[1, 1.5], [2, 2.5]]));
    let single_difference = |new: &Response| {
        let mut actual = differences("SELECT v FROM m", &old, new);
        assert_eq!(actual.len(), 1, "{actual:?}");
        actual.remove(0)
    };
    let path = |suffix: &str| format!("results[0].series[\"m\",h=a]{suffix}");
    let changed_value = points_reply(&["time", "v"], json!([[1, 1.5], [2, 2.500_002_5]]));
    assert_eq!(
        single_difference(&changed_value),
        (DifferenceKind::Value, path(".values[1][1]"))
    );
    let missing_row = points_reply(&["time", "v"], json!([[2, 2.5]]));
    assert_eq!(
        single_difference(&missing_row),
        (DifferenceKind::MissingRow, path(".values[0]"))
    );
    let swapped_columns = points_reply(&["v", "time"], json!([[1.5, 1], [2.5, 2]]));
    assert_eq!(
        single_difference(&swapped_columns),
        (DifferenceKind::ColumnOrder, path(".columns"))
    );
    let reversed = points_reply(&["time", "v"], json!([[2, 2.5], [1, 1.5]]));
    assert_eq!(
        single_difference(&reversed),
        (DifferenceKind::RowOrder, path(""))
    );
    assert_eq!(
        single_difference(&series_reply(json!([]))),
        (DifferenceKind::MissingSeries, path(""))
    );
    let failed = reply(
        200,
        &json!({ "results": [{ "statement_id": 0, "error": "no" }] }),
    );
    assert_eq!(
        single_difference(&failed),
        (DifferenceKind::Error, "results[0].error".to_string())
    );
    assert_eq!(
        single_difference(&reply(503, &json!({}))),
        (DifferenceKind::Status, "status".to_string())
    );
    let mut changed_headers = old.clone();
    changed_headers.headers[0].1 = "text/plain".to_string();
    assert_eq!(
        differences("SELECT v FROM m", &old, &changed_headers)[0].0,
        DifferenceKind::ContentType
    );
    changed_headers = old.clone();
    changed_headers.headers[1].1 = "HyperbyteDB-0.8".to_string();
    assert_eq!(
        single_difference(&changed_headers),
        (DifferenceKind::Version, "X-Influxdb-Version".to_string())
    );
}

#[test]
fn order_of_rows_with_equal_timestamps_matters_only_within_a_series() {
    let old = points_reply(&["time", "v"], json!([[1, 1], [1, 2], [2, 3]]));
    let new = points_reply(&["time", "v"], json!([[1, 2], [1, 1], [2, 3]]));
    assert_eq!(compare_query("SELECT v FROM m", &old, &new), Verdict::Same);
    let changed = points_reply(&["time", "v"], json!([[1, 2], [1, 4], [2, 3]]));
    assert_eq!(differences("SELECT v FROM m", &old, &changed).len(), 1);
    let old = points_reply(&["time", "h", "v"], json!([[1, "a", 1], [1, "b", 2]]));
    let new = points_reply(&["time", "h", "v"], json!([[1, "b", 2], [1, "a", 1]]));
    assert!(matches!(
        compare_query("SELECT h, v FROM m", &old, &new),
        Verdict::Harmless(_)
    ));
    assert_eq!(
        differences("SELECT h, v FROM m GROUP BY *", &old, &new)[0].0,
        DifferenceKind::RowOrder
    );
    // The row order of SHOW results matters.
    let old = points_reply(&["name"], json!([["a"], ["b"]]));
    let new = points_reply(&["name"], json!([["b"], ["a"]]));
    assert_eq!(
        differences("SHOW MEASUREMENTS", &old, &new)[0].0,
        DifferenceKind::RowOrder
    );
    assert!(matches!(
        compare_query("SHOW RETENTION POLICIES", &old, &new),
        Verdict::Harmless(_)
    ));
}

#[test]
fn errors_are_compared_without_ids_and_addresses() {
    let error_reply = |text: &str| reply(400, &json!({ "error": text }));
    let verdict =
        |old: &str, new: &str| compare_query("SELECT", &error_reply(old), &error_reply(new));
    assert_eq!(
        verdict("dial 10.0.0.1:8086: no", "dial 127.0.0.1:80: no"),
        Verdict::Same
    );
    assert!(matches!(
        verdict("found EOF", "found eof"),
        Verdict::Differs(_)
    ));
    let overloaded_reply = |text: &str| reply(503, &json!({ "error": text }));
    let verdict = compare_query(
        "SELECT",
        &overloaded_reply("busy"),
        &overloaded_reply("full"),
    );
    assert_eq!(verdict, Verdict::BothFailed);
}

#[test]
fn rules_for_the_bugs_of_influxdb_match_only_their_forms() {
    let rows = |values: Value| points_reply(&["time", "v"], values);
    let (short, whole) = (rows(json!([[1, 1]])), rows(json!([[1, 1], [2, 2]])));
    let hours = "(SELECT mean(v) AS v FROM m GROUP BY time(1h))";

    for (statement, rule) in [
        (
            "SELECT percentile(v, 10) FROM m GROUP BY time(1h), *",
            Some("percentile-of-few-points"),
        ),
        (
            &format!("SELECT top(v, 2) FROM {hours} WHERE time > 5 GROUP BY *"),
            Some("first-bucket-of-a-subquery"),
        ),
        (&format!("SELECT top(v, 2) FROM {hours} GROUP BY *"), None),
        (&format!("SELECT v FROM {hours} WHERE time > 5"), None),
        (
            "SELECT v FROM m WHERE time = 1 OR time = 2",
            Some("or-of-time-ranges"),
        ),
        (
            "SELECT v FROM m WHERE a = 'x' OR b = 'y' AND time > 0",
            None,
        ),
    ] {
        assert_eq!(
            matching_rule(statement, &short, &whole),
            rule,
            "{statement}"
        );
    }
    assert_eq!(
        matching_rule("SELECT percentile(v, 10) FROM m", &whole, &short),
        None
    );
}

#[test]
fn rules_match_only_documented_differences() {
    let rows = |values: Value| points_reply(&["time", "v"], values);
    let (first, second) = (rows(json!([[1, -5]])), rows(json!([[1, 5]])));
    assert_eq!(
        matching_rule("SELECT abs(v) FROM m", &first, &second),
        Some("abs-of-integers")
    );
    assert_eq!(matching_rule("SELECT v FROM m", &first, &second), None);
    assert_eq!(
        matching_rule("SELECT last(v) FROM m", &first, &second),
        Some("first-last-of-one-time")
    );
    assert_eq!(
        matching_rule("SELECT last(v) FROM m", &second, &first),
        None
    );
    let (first, second) = (
        rows(json!([[1, 1], [2, 2], [2, 3]])),
        rows(json!([[1, 1], [2, 4], [2, 3]])),
    );
    assert_eq!(
        matching_rule("SELECT v FROM m LIMIT 3", &first, &second),
        Some("points-of-one-time")
    );
    assert_eq!(matching_rule("SELECT v FROM m", &first, &second), None);
    // The values differ by 2^64 / 4.
    let (first, second) = (
        rows(json!([[1, -4.611_686_018_427_388e18]])),
        rows(json!([[1, 0.0]])),
    );
    assert_eq!(
        matching_rule("SELECT mean(v) FROM m", &first, &second),
        Some("mean-overflow")
    );
    let (first, second) = (rows(json!([[1, 1e10]])), rows(json!([[1, 1.5e10]])));
    assert_eq!(
        matching_rule("SELECT mean(v) FROM m", &first, &second),
        None
    );
    let wrapped = rows(json!([[1, u64::MAX - 499]]));
    for (value, expected) in [(-500, Some("integer-overflow")), (-501, None)] {
        let signed = rows(json!([[1, value]]));
        assert_eq!(
            matching_rule("SELECT rx - tx FROM m", &wrapped, &signed),
            expected
        );
    }
    let policy_reply = |columns: &[&str], row: Value| {
        series_reply(json!([{ "columns": columns, "values": [row] }]))
    };
    let old = policy_reply(&["name", "default"], json!(["autogen", true]));
    let new = policy_reply(
        &["name", "default", "futureWriteLimit"],
        json!(["autogen", true, "0s"]),
    );
    assert_eq!(
        matching_rule("SHOW RETENTION POLICIES", &old, &new),
        Some("retention-policy-columns")
    );
    assert_eq!(matching_rule("SHOW RETENTION POLICIES", &new, &old), None);
}

#[test]
fn time_buckets_may_differ_only_at_dst_transition() {
    let statement = "SELECT count(v) FROM m WHERE time > 0 GROUP BY time(1h) tz('Europe/Berlin')";
    let rule_at = |time: &str| {
        let (old, new) = (
            points_reply(&["time", "count"], json!([[time, 1]])),
            points_reply(&["time", "count"], json!([[time, 2]])),
        );
        matching_rule(statement, &old, &new)
    };
    assert_eq!(rule_at("2026-10-25T02:00:00+01:00"), Some("clock-change"));
    assert_eq!(rule_at("2026-10-26T02:00:00+01:00"), None);
}

#[test]
fn server_specific_state_is_not_compared() {
    let (old, new) = (
        points_reply(&["qid"], json!([[1]])),
        points_reply(&["qid"], json!([[2], [3]])),
    );
    assert_eq!(compare_query("SHOW QUERIES", &old, &new), Verdict::Same);
    let health_reply = |version: &str| reply(200, &json!({ "status": "pass", "version": version }));
    let verdict = compare(
        &Request::get("/health"),
        &health_reply("1.8.10"),
        &health_reply("1.12.4-x"),
    );
    assert_eq!(verdict, Verdict::Same);
    let verdict = compare(
        &Request::get("/health"),
        &health_reply("1.8.10"),
        &health_reply("2.0"),
    );
    assert!(matches!(verdict, Verdict::Differs(_)));
}

const CONTENT_TYPES: [&str; 4] = [
    "application/json",
    "application/csv",
    "application/x-msgpack",
    "text/plain",
];

fn any_cell() -> impl Strategy<Value = Value> {
    prop_oneof![
        Just(Value::Null),
        any::<f64>().prop_map(Value::from),
        (0..4_i64).prop_map(Value::from),
        "[a-c]{0,2}".prop_map(Value::from),
        any::<bool>().prop_map(Value::from),
    ]
}

/// Generates series with rows of any length, many of which share their first cell.
fn any_series() -> impl Strategy<Value = Value> {
    let rows = prop::collection::vec(prop::collection::vec(any_cell(), 0..4), 0..8);
    let columns = prop::collection::vec(prop_oneof!["time", "[a-c]"], 0..4);
    let series = (columns, rows, "[a-b]").prop_map(
        |(columns, values, name)| json!({ "name": name, "columns": columns, "values": values }),
    );
    prop::collection::vec(series, 0..4).prop_map(Value::from)
}

proptest! {
    #[test]
    fn compare_is_reflexive_and_symmetric(first in any_series(), second in any_series()) {
        let (first, second) = (series_reply(first), series_reply(second));
        prop_assert_eq!(compare_query("SELECT v FROM m", &first, &first), Verdict::Same);
        let (forward, backward) = (compare_query("SELECT v FROM m", &first, &second), compare_query("SELECT v FROM m", &second, &first));
        prop_assert_eq!(forward == Verdict::Same, backward == Verdict::Same);
    }

    #[test]
    fn arbitrary_bodies_do_not_panic(old: Vec<u8>, new: Vec<u8>, type_index in 0..CONTENT_TYPES.len()) {
        let reply = |body: Vec<u8>| {
            let headers = vec![("content-type".to_string(), CONTENT_TYPES[type_index].to_string())];
            Response { status: 200, headers, body, ..Response::default() }
        };
        let (old, new) = (reply(old), reply(new));
        prop_assert_eq!(compare_query("SELECT v FROM m", &old, &old), Verdict::Same);
        let _verdict = compare_query("SELECT v FROM m", &old, &new);
    }
}

#[test]
fn points_or_counts_that_are_empty_only_on_the_new_server_are_never_excused() {
    let old = points_reply(&["time", "v"], json!([[1, 1.5]]));
    let without_series = reply(200, &json!({ "results": [{ "statement_id": 0 }] }));
    let without_rows = points_reply(&["time", "v"], json!([]));

    for statement in [
        "SELECT integral(v) FROM m GROUP BY *",
        "SELECT v FROM m GROUP BY * SLIMIT 1",
        "SELECT v FROM m GROUP BY * OFFSET 1",
        "SELECT v FROM m GROUP BY h, h LIMIT 1 OFFSET 1",
        "SELECT v FROM m LIMIT 1",
        "SELECT distinct(v) FROM m ORDER BY time DESC",
        "SELECT count_hll(sum_hll(v)) FROM m",
        "SELECT sum(v) FROM (SELECT last(v) AS v FROM m GROUP BY time(1m), h fill(0))",
        "SHOW SERIES CARDINALITY FROM m",
    ] {
        for new in [&without_series, &without_rows] {
            assert!(!differences(statement, &old, new).is_empty(), "{statement}");
        }
    }
}

#[test]
fn names_of_a_quiet_time_or_of_an_unused_policy_may_be_empty_only_on_the_new_server() {
    let old = points_reply(&["key", "value"], json!([["h", "a"]]));
    let new = reply(200, &json!({ "results": [{ "statement_id": 0 }] }));

    for (statement, rule) in [
        (
            "SHOW TAG VALUES WITH KEY = h WHERE time > 0",
            "names-of-a-time",
        ),
        (
            "SHOW TAG VALUES FROM year.m WITH KEY = h",
            "names-of-a-policy",
        ),
    ] {
        assert_eq!(matching_rule(statement, &old, &new), Some(rule));
    }
}

#[test]
fn cardinality_of_zero_only_on_the_new_server_is_not_excused() {
    let count = |count: u64| points_reply(&["count"], json!([[count]]));

    for statement in ["SHOW SERIES CARDINALITY", "SHOW SERIES EXACT CARDINALITY"] {
        assert!(
            matching_rule(statement, &count(4), &count(2)).is_some(),
            "{statement}"
        );
        assert_eq!(
            differences(statement, &count(4), &count(0)).len(),
            1,
            "{statement}"
        );
    }
}

#[test]
fn missing_series_of_an_integral_is_excused_only_if_influxdb_has_repeated_its_tags() {
    let statement = "SELECT integral(v) FROM m GROUP BY time(1m), *";
    let series = |host: &str, values: Value| json!({ "name": "m", "tags": { "h": host }, "columns": ["time", "integral"], "values": values });
    let old_with_second = |host| {
        series_reply(json!([
            series("a", json!([[1, 1.5]])),
            series(host, json!([[2, 2.5]]))
        ]))
    };
    let new = series_reply(json!([series("a", json!([[1, 1.5], [2, 2.5]]))]));

    assert_eq!(
        matching_rule(statement, &old_with_second("a"), &new),
        Some("integral-in-two-series")
    );
    assert_eq!(
        differences(statement, &old_with_second("b"), &new)[0].0,
        DifferenceKind::MissingSeries
    );
}
