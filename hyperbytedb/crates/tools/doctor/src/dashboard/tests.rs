use serde_json::json;

use super::interval::auto_interval;
use super::*;

/// 2023-11-14T22:13:20Z
const FROM: i64 = 1_700_000_000_000;

fn load_dashboards(documents: &[&str]) -> Dashboards {
    let mut dashboards = Dashboards::default();
    for document in documents {
        dashboards.add("", document.as_bytes()).unwrap();
    }
    dashboards
}

fn panels(documents: &[&str]) -> Vec<Panel> {
    let dashboards = load_dashboards(documents);
    dashboards.panels(&dashboards.dashboards[0])
}

fn queries(text: &str) -> Vec<String> {
    let panels = panels(&[text]).into_iter();
    panels.flat_map(|panel| panel.queries).collect()
}

/// Returns each query of a dashboard after interpolation, or the error if that fails. Every variable query is assumed
/// to return `rows`.
fn interpolated(dashboard: &Value, rows: &[&str]) -> Vec<String> {
    let dashboards = load_dashboards(&[&dashboard.to_string()]);
    let dashboard = &dashboards.dashboards[0];
    let rows: Vec<String> = rows.iter().map(ToString::to_string).collect();
    let mut scope = dashboard.scope(FROM, FROM + 3_600_000);
    for variable in &dashboard.variables {
        variable.bind(&mut scope, &rows);
    }
    let mut texts = Vec::new();
    for panel in dashboards.panels(dashboard) {
        let scope = scope.for_panel(&panel);
        let results = panel.queries.iter().map(|query| scope.interpolate(query));
        texts.extend(results.map(|result| result.unwrap_or_else(|error| error.to_string())));
    }
    texts
}

#[test]
fn editor_model_renders_grafana_statement() {
    let text = r#"{"dashboard": {"title": "Hosts", "panels": [
        {"type": "row", "panels": [{"title": "CPU", "datasource": {"type": "influxdb"}, "targets": [{
            "measurement": "cpu", "policy": "default", "resultFormat": "time_series", "orderByTime": "ASC",
            "select": [[{"type": "field", "params": ["usage_idle"]}, {"type": "mean", "params": []},
                        {"type": "math", "params": ["* -1 + 100"]}, {"type": "alias", "params": ["busy"]}],
                       [{"type": "field", "params": ["usage_user::field"]}, {"type": "percentile", "params": [95]}]],
            "groupBy": [{"type": "time", "params": ["auto"]}, {"type": "tag", "params": ["host::tag"]}, {"type": "fill", "params": ["null"]}],
            "tags": [{"key": "host", "operator": "=~", "value": "/^$host$/"}, {"condition": "OR", "key": "cpu", "value": "it's"}]}]}]},
        {"title": "Old", "targets": [{"measurement": "/^disk/", "policy": "week", "select": [], "limit": 5, "tz": "Europe/Paris", "orderByTime": "DESC"}]}
    ]}, "meta": {}}"#;
    assert_eq!(
        queries(text),
        [
            "SELECT mean(\"usage_idle\") * -1 + 100 AS \"busy\", percentile(\"usage_user\"::field, 95) FROM \"cpu\" WHERE (\"host\" =~ /^$host$/ OR \"cpu\" = 'it\\'s') AND $timeFilter GROUP BY time($__interval), \"host\"::tag fill(null)",
            "SELECT mean(\"value\") FROM \"week\"./^disk/ WHERE $timeFilter ORDER BY time DESC LIMIT 5 tz('Europe/Paris')",
        ]
    );
}

#[test]
fn only_visible_influxql_targets_are_collected() {
    let text = r#"{"rows": [{"panels": [{"datasource": "telegraf", "targets": [
        {"rawQuery": true, "query": "SELECT 1 FROM a"},
        {"rawQuery": true, "query": "SELECT 2 FROM a", "hide": true},
        {"query": "from(bucket: \"a\") |> last()"},
        {"expr": "up", "datasource": {"type": "prometheus"}}]}]}],
        "annotations": {"list": [{"name": "n", "query": "select text from notes where $timeFilter"}]}}"#;
    assert_eq!(
        queries(text),
        [
            "SELECT 1 FROM a",
            "select text from notes where $timeFilter"
        ]
    );
    let panels = panels(&[text]);
    assert_eq!(
        panels
            .iter()
            .map(|panel| panel.unrelated_count)
            .sum::<usize>(),
        1
    );
    let scripts: Vec<_> = panels
        .iter()
        .flat_map(|panel| &panel.flux_scripts)
        .collect();
    assert_eq!(scripts, ["from(bucket: \"a\") |> last()"]);
    let add = |json: &[u8]| Dashboards::default().add("", json);
    assert!(matches!(add(b"{}"), Err(DashboardError::UnknownFormat)));
    assert!(matches!(add(b"[1]"), Err(DashboardError::UnknownFormat)));
    assert!(matches!(add(b"<html>"), Err(DashboardError::Json(_))));
}

#[test]
fn flux_with_variables_is_reported_with_its_missing_functions() {
    let variables = json!([
        { "name": "smooth", "type": "custom", "query": "mean,kurtosis", "current": { "value": "kurtosis" } },
        { "name": "host", "type": "query", "query": "buckets()", "current": { "value": "$__all" } },
        { "name": "ip", "type": "custom", "query": "10.0.0.1,::1", "current": { "value": "$__all" } },
    ]);
    let complete = "HyperbyteDB has all the functions that it uses";
    for (step, expected) in [
        ("aggregateWindow(every: $__interval, fn: mean)", complete),
        (
            "filter(fn: (r) => r.h =~ /^${host:regex}$/ and contains(value: r.h, set: ${host:json}))",
            complete,
        ),
        (
            "filter(fn: (r) => r.ip == \"$ip\" and \"${r.a}\" == \"${__user.login}\")",
            complete,
        ),
        ("${host}()", complete),
        (
            "forecast(n: 1) |> forecast(n: 2) |> wavelet()",
            "lacks forecast, wavelet",
        ),
        (
            "aggregateWindow(every: v.windowPeriod, fn: ${smooth})",
            "lacks kurtosis",
        ),
        (
            "filter(fn: (r) => r.ip == \"$ip\") |> forecast()",
            "lacks forecast",
        ),
        ("mean(", "found the end of the script"),
    ] {
        let script =
            format!("from(bucket: v.defaultBucket) |> range(start: v.timeRangeStart) |> {step}");
        let model = json!({ "templating": { "list": variables }, "panels": [{ "targets": [{ "query": script }] }] });
        let dashboard = &load_dashboards(&[&model.to_string()]).dashboards[0];
        let mut scope = dashboard.scope(FROM, FROM + 3_600_000);
        for variable in &dashboard.variables {
            variable.bind(&mut scope, &[]);
        }
        let reason = review_flux("", &dashboard.panels[0].flux_scripts[0], &scope).reason;
        assert!(reason.ends_with(expected), "{step}: {reason}");
    }
}

#[test]
fn variables_are_interpolated_or_an_error_is_reported() {
    let variables = json!([
        { "name": "later", "type": "custom", "query": "x-$room" },
        { "name": "host", "type": "query", "query": "SHOW TAG VALUES WITH KEY = host", "multi": true,
          "current": { "value": ["$__all"] }, "regex": "/^(A.*)$/i" },
        { "name": "gone", "type": "query", "query": { "query": "SHOW MEASUREMENTS" }, "current": { "value": "lost" } },
        { "name": "any", "type": "custom", "query": "a,b", "allValue": ".*", "current": { "value": "$__all" } },
        { "name": "step", "type": "interval", "query": "1m,10m", "current": { "value": "10m" } },
        { "name": "auto", "type": "interval", "query": "1m", "auto_count": 6, "current": { "value": "$__auto_interval_auto" } },
        { "name": "room", "type": "custom", "query": "Hall : r1, Bed\\, bath : r2", "current": { "value": "r2" } },
        { "name": "typed", "type": "textbox", "query": "default", "current": { "value": "typed" } },
        { "name": "untouched", "type": "textbox", "query": "default", "current": {} },
        { "name": "policy", "type": "constant", "query": "${VAR_POLICY}" },
        { "name": "job", "type": "query", "query": "label_values(job)", "datasource": "${DS_PROM}" },
        { "name": "filter", "type": "adhoc", "filters": [{ "key": "dc", "operator": "=", "value": "x" }] },
    ]);
    let inputs = json!([
        { "name": "VAR_POLICY", "type": "constant", "value": "year" },
        { "name": "DS_PROM", "type": "datasource", "pluginId": "prometheus" },
    ]);
    let undefined = |name: &str| InterpolationError::Undefined(name.to_string()).to_string();
    for (text, expected) in [
        (
            "h =~ /^$host$/ ${host:pipe} ${host:singlequote}",
            r"SELECT h =~ /^(a\.1|a2)$/ a.1|a2 'a.1','a2'",
        ),
        (
            "'$gone' AND h =~ /$gone/ AND h =~ /$any/",
            r"SELECT 'a.1' AND h =~ /a\.1/ AND h =~ /.*/",
        ),
        (
            "[[step]] $auto $__interval $__interval_ms",
            "SELECT 10m 10m 5s 5000",
        ),
        ("$room ${room:text} $later", "SELECT r2 Bed, bath x-r2"),
        (
            "$typed $untouched $policy ${VAR_POLICY} $USD",
            "SELECT typed default year year $USD",
        ),
        (
            "$timeFilter",
            "SELECT time >= 1700000000000ms and time <= 1700003600000ms AND \"dc\" = 'x'",
        ),
        (
            "$__timezone ${__from} ${__to:date:seconds}",
            "SELECT Asia/Tokyo 1700000000000 1700003600",
        ),
        (
            "${__from:date} ${__to:date:iso}",
            "SELECT 2023-11-14T22:13:20.000Z 2023-11-14T23:13:20.000Z",
        ),
        (
            "${__from:date:YYYY-MM-DDTHH:mm:ss.SSSZ [week] Q}",
            "SELECT 2023-11-15T07:13:20.000+09:00 week 4",
        ),
        (
            "${__from:date:wo}",
            "the format in ${__from:date:wo} is not supported",
        ),
        (
            "${host:lucene}",
            "the format in ${host:lucene} is not supported",
        ),
        ("${__user.login}", &undefined("__user.login")),
        ("${VAR_OTHER}", &undefined("VAR_OTHER")),
        (
            "$job",
            &InterpolationError::NoValue("job".to_string()).to_string(),
        ),
    ] {
        let dashboard = json!({ "__inputs": inputs, "timezone": "Asia/Tokyo", "templating": { "list": variables },
            "panels": [{ "targets": [{ "query": format!("SELECT {text}") }] }] });
        assert_eq!(interpolated(&dashboard, &["a.1", "a2", "b"]), [expected]);
    }
}

#[test]
fn library_panel_is_resolved_or_skipped() {
    let dashboard = r#"{"panels": [{"libraryPanel": {"uid": "a"}}, {"libraryPanel": {"uid": "b"}}, {"libraryPanel": {"uid": "c", "name": "Lost"}}],
        "__elements": {"a": {"uid": "a", "model": {"targets": [{"query": "SELECT a"}]}}}}"#;
    let element = r#"{"result": {"uid": "b", "model": {"targets": [{"query": "SELECT b"}]}}}"#;
    let panels = panels(&[dashboard, element]);
    assert_eq!(
        [&panels[0].queries, &panels[1].queries],
        [&["SELECT a"], &["SELECT b"]]
    );
    assert_eq!(panels[2].skipped[0].name, "Lost");
    assert!(
        load_dashboards(&[dashboard, element])
            .missing_library_panels()
            .iter()
            .eq(["c"])
    );
}

#[test]
fn schema_v2_yields_same_queries_as_classic_model() {
    let (panel, event) = (
        "SELECT v FROM m WHERE h = '$h' AND t = '$t'",
        "SELECT text FROM e WHERE h =~ /$h/",
    );
    let classic = json!({
        "panels": [{ "type": "row", "repeat": "h" }, { "targets": [{ "query": panel }] }],
        "annotations": { "list": [{ "target": { "query": event } }] },
        "templating": { "list": [
            { "name": "h", "type": "query", "query": "SHOW MEASUREMENTS", "current": { "value": "$__all" } },
            { "name": "t", "type": "textbox", "query": "x" }] },
    });
    let expected = [
        "SELECT v FROM m WHERE h = 'a' AND t = 'x'",
        "SELECT text FROM e WHERE h =~ /(a|b)/",
    ];
    assert_eq!(interpolated(&classic, &["a", "b"]), expected);
    let alpha = |spec: Value| json!({ "kind": "influxdb", "spec": spec });
    let beta = |spec: Value| json!({ "kind": "DataQuery", "group": "influxdb", "spec": spec });
    for query in [alpha, beta] {
        let queries = json!([
            { "spec": { "query": query(json!({ "query": panel })) } },
            { "spec": { "query": query(json!({ "query": "SELECT hidden" })), "hidden": true } },
        ]);
        let grid = json!({ "spec": { "items": [{ "spec": { "element": { "name": "p" } } }] } });
        let resource = json!({ "kind": "Dashboard", "spec": {
            "elements": { "p": { "kind": "Panel", "spec": { "data": { "spec": { "queries": queries } } } } },
            "layout": { "spec": { "rows": [{ "spec": { "repeat": { "value": "h" }, "layout": grid } }] } },
            "annotations": [{ "spec": { "query": query(json!({ "query": event })) } }],
            "variables": [
                { "kind": "QueryVariable", "spec": { "name": "h", "current": { "value": "$__all" },
                    "query": query(json!({ "__legacyStringValue": "SHOW MEASUREMENTS" })) } },
                { "kind": "TextVariable", "spec": { "name": "t", "query": "x" } }],
        } });
        assert_eq!(interpolated(&resource, &["a", "b"]), expected);
    }
}

#[test]
fn interval_is_rounded_and_respects_minimum() {
    let hour = 3_600_000;
    for (range, min_interval, expected) in [
        (hour, "", "5s"),
        (hour, ">10s", "10s"),
        (24 * hour, "", "1m"),
        (7 * 24 * hour, "", "10m"),
        (i64::MAX, "", "7d"),
        (0, "", "1ms"),
    ] {
        assert_eq!(
            auto_interval(range, 1000, min_interval).0,
            expected,
            "{range}"
        );
    }
}

#[test]
fn target_with_both_languages_follows_its_data_source_and_then_its_dashboard() {
    let flux = "from(bucket: \"a\") |> last()";
    let target = |uid: &str, query: &str, raw: Value| {
        json!({"datasource": {"type": "influxdb", "uid": uid}, "query": query, "rawQuery": raw,
               "measurement": "m", "select": [[{"type": "field", "params": ["v"]}]]})
    };
    let in_flux = |uid| target(uid, flux, Value::Null);
    let in_influxql = |uid| target(uid, "SELECT v FROM m", json!(true));
    for (others, is_flux) in [
        (vec![], true),
        (vec![in_flux("a")], true),
        (vec![in_influxql("a")], false),
        (vec![in_influxql("b")], false),
        (vec![in_flux("a"), in_influxql("b"), in_influxql("b")], true),
        (vec![in_influxql("a"), in_flux("b"), in_flux("b")], false),
    ] {
        let board = json!({"panels": [{"targets": [target("a", flux, json!(false))]},
                                      {"type": "row", "panels": [{"targets": others}]}]});
        let panel = &panels(&[&board.to_string()])[0];
        let counts = (panel.flux_scripts.len(), panel.queries.len());
        assert_eq!(counts, if is_flux { (1, 0) } else { (0, 1) }, "{board}");
    }
}
