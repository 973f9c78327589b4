//! The parameters, responses and errors of the HTTP API.

use process_tests::{Sandbox, wait};
use serde_json::json;

use super::{Api, READS, assert_error, data, form, lines, start};

const THREE_SERIES: &str = "m,id=a value=1 1\nm,id=b value=2 1\nm,id=c,room.name=hall value=3 1";

#[test]
fn parameters_work_in_the_url_in_a_form_and_beside_an_empty_json_body() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);
    let parameters = [
        ("query", "1+1"),
        ("time", "1970-01-01T01:00:04.125+01:00"),
        ("unknown", "x"),
    ];
    let route = format!("query?{}", form(&parameters));

    for reply in [
        api.get("query", &parameters),
        api.post("query", &parameters),
        api.send("POST", &route, &[("Content-Type", "application/json")], &[]),
    ] {
        // Older versions of Grafana need the type before the result.
        let expected =
            r#"{"status":"success","data":{"resultType":"scalar","result":[4.125,"2"]}}"#;
        assert_eq!(reply.text(), expected);
        assert_eq!(reply.header("Content-Type"), "application/json");
    }
    let text = api.query("'a\"b'", "1");
    assert_eq!(
        data(&text),
        json!({"resultType": "string", "result": [1, "a\"b"]})
    );
}

#[test]
fn routes_that_grafana_probes_describe_a_plain_prometheus_3() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);

    let build = data(&api.get("status/buildinfo", &[]));

    assert!(build["version"].as_str().unwrap().starts_with("3."));
    assert_eq!(build.get("features"), None);
    assert_eq!(data(&api.get("metadata", &[])), json!({}));
    assert_eq!(data(&api.get("rules", &[])), json!({"groups": []}));
    assert_error(
        &api.get("query_exemplars", &[]),
        404,
        "not_found",
        "no such route",
    );
}

#[test]
fn wrong_parameter_is_bad_data_that_names_it() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);

    for (route, part) in [
        ("query", "\"query\""),
        ("query?query=1&time=noon", "\"time\""),
        ("query?query=1&time=NaN", "\"time\""),
        ("query?query=1&time=1e300", "300 years"),
        ("query?query=1&limit=-1", "\"limit\""),
        ("query?query=1&timeout=soon", "\"timeout\""),
        ("query?query=1&lookback_delta=-1", "\"lookback_delta\""),
        ("query_range?query=1&end=1&step=1", "\"start\""),
        ("query_range?query=1&start=2&end=1&step=1", "\"end\""),
        ("query_range?query=1&start=1&end=2", "\"step\""),
        ("query_range?query=1&start=1&end=2&step=0", "\"step\""),
        (
            "query_range?query=1&start=0&end=11001&step=1",
            "11,000 points",
        ),
        ("series", "\"match[]\""),
        ("series?match[]=rate(m[1m])", "expected a selector"),
        ("labels?start=yesterday", "\"start\""),
    ] {
        assert_error(&api.send("GET", route, &[], &[]), 400, "bad_data", part);
    }
    let most_steps = api.send(
        "GET",
        "query_range?query=1&start=0&end=11000&step=1",
        &[],
        &[],
    );
    assert_eq!(
        data(&most_steps)["result"][0]["values"]
            .as_array()
            .unwrap()
            .len(),
        11_001
    );
}

#[test]
fn missing_database_or_policy_is_not_found_on_every_route() {
    let sandbox = Sandbox::new();
    let (node, _api) = start(&sandbox);

    for base in ["/prometheus/nowhere", "/prometheus/db/nowhere"] {
        let api = Api::new(node.client(), base);
        for route in READS {
            assert_error(
                &api.send("GET", route, &[], &[]),
                404,
                "not_found",
                "nowhere",
            );
        }
    }
}

#[test]
fn experimental_features_are_refused_by_name() {
    let sandbox = Sandbox::new();
    let (_node, api) = start(&sandbox);

    for (expression, name) in [
        ("limitk(1, m)", "limitk"),
        ("limit_ratio(0.5, m)", "limit_ratio"),
        ("info(m)", "info"),
        ("mad_over_time(m[1m])", "mad_over_time"),
        ("ts_of_max_over_time(m[1m])", "ts_of_max_over_time"),
        ("sort_by_label(m, 'id')", "sort_by_label"),
        ("sort_by_label_desc(m, 'id')", "sort_by_label_desc"),
        (
            "double_exponential_smoothing(m[1m], 0.5, 0.5)",
            "double_exponential_smoothing",
        ),
        ("step()", "step"),
        ("m + fill(0) m", "fill"),
        ("rate(m[1m] anchored)", "anchored"),
        ("m smoothed", "smoothed"),
        ("m{id='a' or id='b'}", "`or` between matchers"),
    ] {
        assert_error(
            &api.query(expression, "1"),
            400,
            "bad_data",
            &format!("{name} is not supported"),
        );
    }
    assert_error(
        &api.query("holt_winters(m[1m], 0.5, 0.5)", "1"),
        400,
        "bad_data",
        "holt_winters",
    );
}

/// If the parser learns one of these, remove it from `docs/reference/promql.md`.
#[test]
fn known_gaps_of_the_parser_are_parse_errors_and_their_replacements_work() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m,id=a.b value=1 1");

    for (refused, replacement) in [
        ("m offset 0s", "m offset 0"),
        ("m < 1_000", "m < 1000"),
        ("m[1m+30s]", "m[1m30s]"),
    ] {
        assert_error(&api.query(refused, "1"), 400, "bad_data", "parse error");
        assert_eq!(
            lines(&api.query(replacement, "1")).len(),
            1,
            "{replacement}"
        );
    }
}

#[test]
fn limit_cuts_each_kind_of_answer_and_warns_only_if_it_has() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", THREE_SERIES);

    for route in [
        "query?query=m&time=1",
        "query_range?query=m&start=1&end=2&step=1",
        "series?match[]=m",
        "labels?match[]=m",
        "label/id/values?match[]=m",
    ] {
        for (limit, count) in [(2, 2), (3, 3), (0, 3)] {
            let reply = api.send("GET", &format!("{route}&limit={limit}"), &[], &[]);
            let data = data(&reply);
            let items = data.get("result").unwrap_or(&data).as_array().unwrap();
            let warnings = (count < 3).then(|| json!(["results truncated due to limit"]));
            assert_eq!(items.len(), count, "{route}, {limit}");
            assert_eq!(
                reply.json().get("warnings"),
                warnings.as_ref(),
                "{route}, {limit}"
            );
        }
    }
}

#[test]
fn lookback_delta_sets_how_long_a_sample_lasts() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m value=1 0");

    for (lookback, time, count) in [
        ("1h", "3599", 1),
        ("1h", "3600", 0),
        ("10", "10", 0),
        ("0", "299", 1),
    ] {
        let parameters = [("query", "m"), ("time", time), ("lookback_delta", lookback)];
        assert_eq!(
            lines(&api.get("query", &parameters)).len(),
            count,
            "{parameters:?}"
        );
    }
}

#[test]
fn label_in_a_path_may_be_escaped_as_by_prometheus_or_percent_encoded() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", THREE_SERIES);

    for label in ["U__room_2e_name", "room%2Ename", "room.name"] {
        let reply = api.get(&format!("label/{label}/values"), &[]);
        assert_eq!(data(&reply), json!(["hall"]), "{label}");
    }
}

#[test]
fn lists_with_a_time_range_leave_out_the_series_of_other_months() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write(
        "db",
        "m,pod=old value=1 1\nm,pod=new value=1 9000000000000000",
    );
    let range = [("match[]", "m"), ("start", "8999000"), ("end", "9001000")];

    assert_eq!(data(&api.get("label/pod/values", &range)), json!(["new"]));
    assert_eq!(
        data(&api.get("series", &range)),
        json!([{"__name__": "m", "pod": "new"}])
    );
    assert_eq!(
        data(&api.get("labels", &[("start", "20000000")])),
        json!([])
    );
}

#[test]
fn statement_summary_groups_expressions_that_differ_only_in_their_literals() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", THREE_SERIES);

    assert_eq!(lines(&api.query("m{id='a'} > 0", "1")).len(), 1);
    assert_eq!(lines(&api.query("m{id=\"b\"}  > 1.5 # why", "1")).len(), 1);

    wait::eventually(|| {
        let summary = node.client().get("/api/v1/statements?sort_by=count").json();
        let entry = &summary["statements"][0];
        let members = [
            "stmt_type",
            "db",
            "normalized_query",
            "exec_count",
            "rows_returned",
        ];
        let values = members.map(|member| &entry[member]);
        assert_eq!(json!(values), json!(["promql", "db", "m{id=?} > ?", 2, 2]));
    });
}
