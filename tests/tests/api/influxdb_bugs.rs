//! The statements for which InfluxDB's answer is a bug on which no client relies. Arithmetic is the oracle.

use process_tests::client::url_encode;
use process_tests::random::{self, SeededRng};
use process_tests::{Client, Node, Sandbox};
use serde_json::{Value, json};

fn start_with(sandbox: &Sandbox, lines: &[String]) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", &lines.join("\n"));
    node
}

/// The second column of each row of each series.
fn values(client: &Client, statement: &str) -> Vec<Vec<Value>> {
    let result = client.query("d", statement);
    let series = result["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten();
    let column = |series: &Value| {
        let rows = series["values"].as_array().unwrap();
        rows.iter().map(|row| row[1].clone()).collect()
    };
    series.map(column).collect()
}

/// Runs `check` on the points in memory, and then on those in files.
fn before_and_after_a_flush(client: &Client, mut check: impl FnMut()) {
    check();
    client.flush();
    check();
}

#[test]
fn aggregate_over_the_buckets_of_a_subquery_includes_the_partial_first_one_of_every_series() {
    let point = |(host, time): (i64, i64)| format!("m,host={host} v={} {time}", 100 * host + time);
    let points = (1..=3).flat_map(|host| (0..30).map(move |time| (host, time)));
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &points.map(point).collect::<Vec<_>>());

    let source =
        "(SELECT min(v) AS v FROM m GROUP BY time(10ns), host) WHERE time >= 5 AND time < 30";
    for (select, rest, expected) in [
        ("min(v)", "", json!([[105]])),
        ("count(v)", "", json!([[9]])),
        ("count(v)", "ORDER BY time DESC", json!([[9]])),
        ("sum(v)", "GROUP BY host", json!([[335], [635], [935]])),
    ] {
        let statement = format!("SELECT {select} FROM {source} {rest}");
        assert_eq!(
            json!(values(node.client(), &statement)),
            expected,
            "{statement}"
        );
    }
}

#[test]
fn percentile_of_too_few_points_leaves_out_only_its_own_group_or_bucket() {
    let few = [
        "m,host=a v=1 0",
        "m,host=b v=1 0",
        "m,host=c v=1 0",
        "m,host=c v=1 10",
        "m,host=c v=1 30",
    ];
    let many = [20, 40].into_iter().flat_map(|start| start..start + 10);
    let many = many.map(|time| format!("m,host=c v={time} {time}"));
    let sandbox = Sandbox::new();
    let node = start_with(
        &sandbox,
        &few.map(String::from)
            .into_iter()
            .chain(many)
            .collect::<Vec<_>>(),
    );

    let buckets = "WHERE time >= 0 AND time < 50 GROUP BY time(10ns), host";
    before_and_after_a_flush(node.client(), || {
        for source in ["m", "(SELECT v FROM m GROUP BY *)"] {
            for (rest, expected) in [
                ("GROUP BY host".to_string(), json!([[21]])),
                (format!("{buckets} fill(none)"), json!([[21, 41]])),
                (
                    format!("{buckets} fill(linear)"),
                    json!([[null, null, 21, 31, 41]]),
                ),
            ] {
                let statement = format!("SELECT percentile(v, 20) FROM {source} {rest}");
                assert_eq!(
                    json!(values(node.client(), &statement)),
                    expected,
                    "{statement}"
                );
            }
        }
    });
}

/// A condition with a range of its own, and the points that it selects.
fn random_alternative(rng: &mut SeededRng, index: usize) -> (String, Vec<bool>) {
    // The starts differ, so that no two ranges are equal.
    let start = 4 * rng.below(10) + index;
    let end = start + rng.below(12);
    let (host, min_value) = (rng.below(2), rng.below(40));
    let (extra, test): (String, &dyn Fn(usize) -> bool) = match rng.below(3) {
        0 => (String::new(), &|_| true),
        1 => (format!(" AND host = '{host}'"), &|time| time % 2 == host),
        _ => (format!(" AND (v > {min_value} OR host = '0')"), &|time| {
            time > min_value || time % 2 == 0
        }),
    };

    let selected = (0..40).map(|time| (start..=end).contains(&time) && test(time));
    (
        format!("time >= {start} AND time <= {end}{extra}"),
        selected.collect(),
    )
}

#[test]
fn or_of_time_ranges_selects_the_points_of_each_like_a_model() {
    let point = |time| format!("m,host={} v={time}i {time}", time % 2);
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &(0..40).map(point).collect::<Vec<_>>());
    let mut rng = SeededRng::new(random::seed());

    before_and_after_a_flush(node.client(), || {
        for _ in 0..20 {
            let count = 2 + rng.below(3);
            let (texts, selections): (Vec<_>, Vec<_>) = (0..count)
                .map(|index| random_alternative(&mut rng, index))
                .unzip();
            let end = 20 + rng.below(20);
            let condition = format!("({}) AND time < {end}", texts.join(" OR "));
            let times: Vec<usize> = (0..end)
                .filter(|time| selections.iter().any(|selected| selected[*time]))
                .collect();

            let one = |value: Option<usize>| Vec::from_iter(value);
            for (statement, expected) in [
                (format!("SELECT v FROM m WHERE {condition}"), times.clone()),
                (
                    format!("SELECT v FROM m WHERE {condition} ORDER BY time DESC LIMIT 1"),
                    one(times.last().copied()),
                ),
                (
                    format!("SELECT first(v) FROM m WHERE {condition}"),
                    one(times.first().copied()),
                ),
                (
                    format!("SELECT count(v) FROM m WHERE {condition}"),
                    one(Some(times.len()).filter(|count| *count > 0)),
                ),
                (
                    format!("SELECT max(v) FROM (SELECT v FROM m WHERE {condition})"),
                    one(times.last().copied()),
                ),
            ] {
                assert_eq!(
                    values(node.client(), &statement).concat(),
                    expected,
                    "{statement}"
                );
            }
        }
    });
}

#[test]
fn or_keeps_its_meaning_for_one_range_and_is_refused_where_several_would_mislead() {
    let point = |time| format!("m,host={} v={time} {time}", time % 3);
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &(0..9).map(point).collect::<Vec<_>>());
    let client = node.client();

    for (condition, expected) in [
        ("host = '0' OR host = '1' AND time > 3", vec![4, 6, 7]),
        (
            "time > 3 AND host = '0' OR time > 3 AND host = '1'",
            vec![4, 6, 7],
        ),
        (
            "time > 3 AND host = '0' OR host = '1' AND time < 7",
            vec![4, 6],
        ),
        ("time < 1 OR time > 7", vec![0, 8]),
        ("time = 1 OR time = 5", vec![1, 5]),
    ] {
        let statement = format!("SELECT v FROM m WHERE {condition}");
        assert_eq!(values(client, &statement).concat(), expected, "{statement}");
    }

    let both = "WHERE time = 1 OR time = 5";
    for statement in [
        format!("DELETE FROM m {both}"),
        format!("SHOW SERIES {both}"),
        format!("SELECT v INTO copy FROM m {both}"),
        format!("SELECT sum(v) FROM m {both} GROUP BY time(1ns)"),
        format!("SELECT increase(v) FROM m {both}"),
        format!("SELECT sum(v) FROM (SELECT v FROM m {both}) WHERE time < 9 GROUP BY time(1ns)"),
        format!("SELECT v FROM (SELECT mean(v) AS v FROM m) {both}"),
        format!("SELECT v FROM m {both} OR host = '0'"),
        "SELECT v FROM m WHERE host = '0' OR time = 1 OR time = 5".to_string(),
    ] {
        let error = client.query_error("d", &statement);
        assert!(
            error.contains("different time ranges"),
            "{statement}: {error}"
        );
    }
    assert_eq!(values(client, "SELECT count(v) FROM m"), [[9]]);
}

#[test]
fn wrong_statement_in_csv_gets_400_with_its_error() {
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &["m v=1 1".to_string()]);
    let as_csv = |statement| {
        let target = format!("/query?db=d&q={}", url_encode(statement));
        let headers = [("Accept", "application/csv")];
        node.client().send("POST", &target, &headers, ()).unwrap()
    };

    let failed = as_csv("SELECT v FROM autogenn.m");
    assert_eq!(failed.status, 400);
    assert!(failed.text().contains("retention policy not found"));

    let empty = as_csv("SELECT v FROM absent");
    assert_eq!((empty.status, empty.text()), (200, String::new()));
}

#[test]
fn sum_of_integers_fails_exactly_if_the_final_sum_does_not_fit() {
    let lines =
        [(1, i64::MAX), (2, i64::MAX), (3, -i64::MAX)].map(|(time, v)| format!("m v={v}i {time}"));
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &lines);
    let client = node.client();

    before_and_after_a_flush(client, || {
        for source in ["m", "(SELECT v FROM m)"] {
            assert_eq!(
                values(client, &format!("SELECT sum(v) FROM {source}")),
                [[i64::MAX]]
            );

            let error =
                client.query_error("d", &format!("SELECT sum(v) FROM {source} WHERE time < 3"));
            assert!(error.contains("add ::float"), "{error}");
            let advised = format!("SELECT sum(v::float) FROM {source} WHERE time < 3");
            assert_eq!(
                values(client, &advised)[0][0].as_f64(),
                Some(2_f64.powi(64))
            );
        }
    });
}

#[test]
fn sum_of_all_fields_names_the_one_that_does_not_fit() {
    let lines = [1, 2].map(|time| format!("m a=1i,rx\\ bytes={}i {time}", i64::MAX));
    let sandbox = Sandbox::new();
    let node = start_with(&sandbox, &lines);

    let error = node.client().query_error("d", "SELECT sum(*) FROM m");
    assert!(error.contains(r#"sum("rx bytes"::float)"#), "{error}");
}

#[test]
fn cumulative_sum_of_integers_fails_if_a_sum_does_not_fit() {
    let lines = [1, 2, 3].map(|time| format!("m i={0}i,u={0}u {time}", i64::MAX));
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = start_with(&sandbox, &lines);
    let client = node.client();

    let fitting = values(client, "SELECT cumulative_sum(u) FROM m WHERE time < 3");
    assert_eq!(fitting, [[u64::MAX / 2, u64::MAX - 1]]);
    for field in ["i", "u"] {
        let error = client.query_error("d", &format!("SELECT cumulative_sum({field}) FROM m"));
        assert!(error.contains("add ::float"), "{error}");

        let advised = values(
            client,
            &format!("SELECT cumulative_sum({field}::float) FROM m"),
        );
        assert_eq!(advised[0][1].as_f64(), Some(2_f64.powi(64)));
    }
}
