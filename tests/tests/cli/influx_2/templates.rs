//! `influx apply`, `export` and `dashboards`.

use std::fs;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{Node, Sandbox, advice, tools};
use serde_json::{Value, json};

use super::{run, script, secured, start, start_open, values};
use crate::influx::{assert_failure, link};

const NAMES: &str = "influx dashboards --hide-headers | tr -s '\t' | cut -f 3";

const MILL: &str = r#"
apiVersion: influxdata.com/v2alpha1
kind: Label
metadata: {name: blue}
---
apiVersion: influxdata.com/v2alpha1
kind: Bucket
metadata: {name: existing}
spec: {name: flour, retentionRules: [{type: expire, everySeconds: 3600}]}
---
apiVersion: influxdata.com/v2alpha1
kind: Bucket
metadata: {name: new}
spec:
    name: {envRef: {key: store}}
    retentionRules: [{type: expire, everySeconds: 2.592e+06}]
---
apiVersion: influxdata.com/v2alpha1
kind: Task
metadata: {name: sift}
spec:
    every: 8760h0m0s
    offset: 5m0s
    status: inactive
    query: |-
        import "math"
        from(bucket: "flour") |> range(start: -1h) |> to(bucket: "bran")
---
apiVersion: influxdata.com/v2alpha1
kind: Telegraf
metadata: {name: agent}
spec: {config: "[[inputs.cpu]]"}
---
apiVersion: influxdata.com/v2alpha1
kind: Dashboard
metadata: {name: mill}
spec:
    name: Mill
    charts: [{kind: Xy, width: 6, height: 3, queries: [{query: 'from(bucket: "flour")'}]}]
"#;

fn resource(kind: &str, name: &str, mut spec: Value) -> Value {
    spec["name"] = json!(name);
    json!({"apiVersion": "influxdata.com/v2alpha1", "kind": kind, "metadata": {"name": "key"}, "spec": spec})
}

fn dashboard(name: &str, query: Value) -> Value {
    resource(
        "Dashboard",
        name,
        json!({"charts": [{"kind": "Heatmap", "name": "heat", "binSize": 7, "queries": [query]}]}),
    )
}

fn write_file(sandbox: &Sandbox, name: &str, content: &impl ToString) {
    let path = sandbox.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content.to_string()).unwrap();
}

/// Runs a script that must succeed, and returns both of its outputs.
fn run_loudly(sandbox: &Sandbox, node: &Node, text: &str) -> String {
    tools::run(&mut script(sandbox, node, text))
}

#[test]
fn apply_adds_what_is_missing_once_and_changes_nothing_that_exists() {
    let sandbox = secured();
    let node = start(&sandbox);
    write_file(&sandbox, "mill.yml", &MILL);
    let apply = "influx apply -f mill.yml --force yes --env-ref store=bran";
    let state = format!(
        "{NAMES}
        influx bucket list --hide-headers | tr -s '\t' | cut -f 2,3 | sort
        influx task list --hide-headers | tr -s '\t' | cut -f 2,5,6"
    );
    let expected = "Mill\nbran\t720h0m0s\nflour\t48h0m0s\nsift\tinactive\t8760h0m0s";

    let output = run_loudly(&sandbox, &node, apply);
    for part in [
        "Telegraf \"agent\" is left out",
        "keeps its points for 30 days",
        "keeps its retention",
    ] {
        assert!(output.contains(part), "{output}");
    }
    assert_eq!(run(&sandbox, &node, &state), expected);

    let output = run_loudly(&sandbox, &node, apply);
    assert!(!output.contains("created"), "{output}");
    assert_eq!(run(&sandbox, &node, &state), expected);

    write_file(
        &sandbox,
        "mill.yml",
        &MILL.replace("width: 6", "width: 7").replace("-1h", "-2h"),
    );
    let output = run_loudly(&sandbox, &node, apply);
    assert_eq!(output.matches("was created beside").count(), 2, "{output}");
    run(
        &sandbox,
        &node,
        advice::find(&output, "hyperbytedb influx task delete"),
    );
    assert_eq!(run(&sandbox, &node, &state), format!("Mill\n{expected}"));
}

#[test]
fn apply_with_a_password_finds_a_database_of_1x_under_its_plain_name() {
    let sandbox = secured();
    let node = start(&sandbox);
    let buckets = json!([
        resource("Bucket", "farm", json!({})),
        resource("Bucket", "new", json!({}))
    ]);
    write_file(&sandbox, "buckets.json", &buckets);

    let text = "
        curl -sf -u ida:long-enough $URL/query -d 'q=CREATE DATABASE farm WITH DURATION 7d NAME week' >/dev/null
        influx apply -q -t ida:long-enough <buckets.json
        influx bucket list --hide-headers | cut -f 2 | sort";
    assert_eq!(run(&sandbox, &node, text), "farm/week\nflour\nnew");
}

#[test]
fn template_with_alerts_changes_nothing_until_the_advised_filters_are_added() {
    let sandbox = secured();
    let node = start(&sandbox);
    let template = json!([
        dashboard("Plant", json!({"query": "a"})),
        resource("CheckThreshold", "warm", json!({})),
        resource("NotificationEndpointHTTP", "hook", json!({})),
    ]);
    write_file(&sandbox, "plant.json", &template);

    let apply = "influx apply -f plant.json --force yes";
    let refusal = assert_failure(
        &mut script(&sandbox, &node, apply),
        1,
        "CheckThreshold \"warm\"",
    );
    assert_eq!(run(&sandbox, &node, NAMES), "");

    let filtered = format!("{apply} {}", advice::find(&refusal, "--filter"));
    let output = run_loudly(&sandbox, &node, &filtered);
    assert!(
        output.contains("CheckThreshold \"warm\" is left out"),
        "{output}"
    );
    assert_eq!(run(&sandbox, &node, NAMES), "Plant");
}

#[test]
fn fault_in_any_file_or_flag_is_named_before_the_first_change() {
    let sandbox = secured();
    let node = start(&sandbox);
    write_file(
        &sandbox,
        "sound.json",
        &dashboard("Plant", json!({"query": "a"})),
    );
    write_file(&sandbox, "grafana.json", &json!({"panels": []}));
    write_file(
        &sandbox,
        "bucket.json",
        &resource(
            "Bucket",
            "b",
            json!({"retentionRules": [{"everySeconds": "7d"}]}),
        ),
    );
    write_file(
        &sandbox,
        "task.json",
        &resource("Task", "t", json!({"params": [{"key": "bucket"}]})),
    );
    write_file(&sandbox, "nested/deeper/notes.txt", &"");

    for (flags, message) in [
        (
            "-f grafana.json",
            "grafana.json: it is a dashboard of Grafana",
        ),
        ("-f bucket.json", "everySeconds"),
        ("-f task.json", "option params"),
        ("-f missing.yml", "missing.yml"),
        ("-f nested", "--recurse"),
        ("-u a.yml", "https://HOST/PATH"),
        ("--env-ref mistyped=a", "\"mistyped\""),
        ("--filter Task", "kind=KIND"),
    ] {
        let apply = format!("influx apply -f sound.json --force yes {flags}");
        assert_failure(&mut script(&sandbox, &node, &apply), 1, message);
    }
    assert_eq!(run(&sandbox, &node, NAMES), "");
}

#[test]
fn task_that_the_node_refuses_fails_the_command_but_costs_nothing_else() {
    let sandbox = secured();
    let node = start(&sandbox);
    let task =
        |name, query: &str| resource("Task", name, json!({"cron": "0 0 1 1 *", "query": query}));
    let template = json!([
        task("broken", "nowhere()"),
        task("sound", "from(bucket: \"flour\") |> range(start: -1h)"),
        dashboard("Plant", json!({"query": "a"})),
    ]);
    write_file(&sandbox, "plant.json", &template);

    let mut apply = script(&sandbox, &node, "influx apply -f plant.json --force yes");
    assert_failure(&mut apply, 1, "Task \"broken\" was not created");

    let names = format!("{NAMES}; influx task list --hide-headers | cut -f 2");
    assert_eq!(run(&sandbox, &node, &names), "Plant\nsound");
}

#[test]
fn export_in_yaml_and_json_gives_back_dashboards_whose_variables_share_a_name() {
    let sandbox = secured();
    let node = start(&sandbox);
    let site = |value: &str| {
        resource(
            "Variable",
            "site",
            json!({"type": "constant", "values": [value]}),
        )
    };
    let sql = json!({"query": "SELECT 'ü\\'\n  -- v.site", "language": "sql", "database": "flour"});
    write_file(
        &sandbox,
        "all/a.json",
        &json!([dashboard("Own", sql), site("north")]),
    );
    write_file(
        &sandbox,
        "all/b/c.json",
        &json!([
            dashboard("Other, too", json!({"query": "v.site"})),
            site("south")
        ]),
    );
    run(&sandbox, &node, "influx apply -f all --recurse --force yes");

    let export = "
        ids=$(influx dashboards --hide-headers | cut -f 1 | paste -s -d ,)
        influx export --dashboards $ids >both.yml
        influx export --dashboard-names 'Other, too' -f one.json";
    let warnings = run_loudly(&sandbox, &node, export);
    assert_eq!(
        warnings
            .matches("InfluxDB cannot run the cell \"heat\"")
            .count(),
        1,
        "{warnings}"
    );
    let one: Value =
        serde_json::from_slice(&fs::read(sandbox.path().join("one.json")).unwrap()).unwrap();
    assert_eq!(one[0]["spec"], site("south")["spec"]);

    let output = run(
        &sandbox,
        &node,
        "influx apply -f both.yml -f one.json --force yes",
    );
    assert_eq!(output.matches("exists already").count(), 3, "{output}");
    let list: Value =
        serde_json::from_str(&run(&sandbox, &node, "influx dashboards --json")).unwrap();
    let [other, own] = list["dashboards"].as_array().unwrap().as_slice() else {
        panic!("{list}");
    };
    assert_eq!([&other["name"], &own["name"]], ["Other, too", "Own"]);
    assert_eq!(own["cells"].as_array().unwrap().len(), 1);
}

#[test]
fn template_is_fetched_from_its_url_without_credentials_and_a_failed_download_changes_nothing() {
    let sandbox = secured();
    let node = start(&sandbox);
    let serve = |head: &str, _: &[u8]| {
        Some(match head.split(' ').nth(1) {
            _ if head.to_lowercase().contains("authorization") => ("403 Forbidden", ""),
            Some("/moved") => ("302 Found\r\nLocation: mill.yml?v=2", ""),
            Some("/mill.yml?v=2") => ("200 OK", MILL),
            Some("/circle") => ("302 Found\r\nLocation: circle", ""),
            Some("/page") => ("200 OK", "<html>"),
            _ => ("404 Not Found", ""),
        })
    };
    let server = HttpFaultProxy::with_interceptor(
        node.url().trim_start_matches("http://"),
        0,
        Box::new(serve),
    );
    let apply = format!("influx apply --force yes -u {}/moved", server.url());

    for (path, message) in [
        ("gone", "404"),
        ("circle", "redirects"),
        ("page", "raw file"),
    ] {
        let failing = format!("{apply} -f {}/{path}", server.url());
        assert_failure(&mut script(&sandbox, &node, &failing), 1, message);
    }
    assert_eq!(run(&sandbox, &node, NAMES), "");

    run(&sandbox, &node, &apply);
    assert_eq!(run(&sandbox, &node, NAMES), "Mill");
}

#[test]
fn dashboard_gets_the_latest_variables_of_earlier_commands_and_an_undefined_one_is_named() {
    let sandbox = secured();
    let node = start(&sandbox);
    let variables = |site: &str| {
        json!([
            resource(
                "Variable",
                "site",
                json!({"type": "constant", "values": [site]})
            ),
            resource(
                "Variable",
                "pump",
                json!({"type": "query", "query": "v.site"})
            ),
        ])
    };
    write_file(&sandbox, "north.json", &variables("north"));
    write_file(&sandbox, "south.json", &variables("south"));
    let query = json!({"query": "// v.old\nf(a: v.pump, b: v.windowPeriod)"});
    write_file(&sandbox, "plant.json", &dashboard("Plant", query));

    let output = run_loudly(&sandbox, &node, "influx apply -f plant.json");
    assert!(
        output.contains("variable \"pump\", which is not defined"),
        "{output}"
    );
    assert_eq!(output.matches("warning").count(), 1, "{output}");

    let apply = "for file in north south plant; do influx apply -f $file.json; done";
    let output = run_loudly(&sandbox, &node, apply);
    assert!(!output.contains("warning"), "{output}");
    assert_eq!(output.matches("has replaced").count(), 1, "{output}");

    let export = run(&sandbox, &node, "influx export --dashboard-names Plant");
    assert!(
        export.contains("south") && !export.contains("north"),
        "{export}"
    );

    // Other values in the store do not make the same file another dashboard.
    let output = run(
        &sandbox,
        &node,
        "influx apply -f north.json -q; influx apply -f plant.json",
    );
    assert!(output.contains("exists already"), "{output}");
}

#[test]
fn token_for_buckets_applies_them_beside_an_unused_variable_and_an_empty_export_replaces_no_file() {
    let sandbox = secured();
    let node = start(&sandbox);
    let site = resource(
        "Variable",
        "site",
        json!({"type": "constant", "values": ["north"]}),
    );
    write_file(&sandbox, "site.json", &site);
    write_file(
        &sandbox,
        "bran.json",
        &resource("Bucket", "bran", json!({})),
    );
    write_file(&sandbox, "all.yml", &"yesterday");
    let created = run(
        &sandbox,
        &node,
        "influx auth create --read-buckets --write-buckets --read-orgs --json",
    );
    let created: Value = serde_json::from_str(&created).unwrap();
    let with_token = |command: &str| format!("influx {command} --token {}", created["token"]);

    let output = run_loudly(
        &sandbox,
        &node,
        &with_token("apply -f site.json -f bran.json"),
    );
    assert!(
        output.contains("is left out") && output.contains("was created"),
        "{output}"
    );
    assert_failure(
        &mut script(&sandbox, &node, &with_token("apply -f site.json")),
        1,
        "write:dashboards",
    );

    let export = with_token("export all --filter kind=Dashboard -f all.yml");
    assert_failure(
        &mut script(&sandbox, &node, &export),
        1,
        "nothing was written",
    );
    assert_eq!(run(&sandbox, &node, "cat all.yml"), "yesterday");
}

#[test]
fn export_of_all_adds_nothing_to_its_own_node_and_everything_to_another() {
    let sandbox = secured();
    let node = start(&sandbox);
    write_file(&sandbox, "mill.yml", &MILL);
    let site = resource(
        "Variable",
        "site",
        json!({"type": "constant", "values": ["north"]}),
    );
    write_file(&sandbox, "site.json", &site);
    let late_option = "days = 2\noption task = {name: \"late\", cron: \"0 0 1 1 *\"}\nbuckets() |> limit(n: days)";
    write_file(&sandbox, "late.flux", &late_option);
    let fill = "
        influx apply -f mill.yml -f site.json --env-ref store=bran
        influx task create -f late.flux
        influx export all -f all.yml";
    run(&sandbox, &node, fill);

    let output = run(&sandbox, &node, "influx apply -f all.yml");
    assert_eq!(output.matches("exists already").count(), 6, "{output}");
    let tasks = run(&sandbox, &node, "influx export all --filter kind=Task");
    assert!(
        !tasks.contains("option task") && !tasks.contains("Bucket"),
        "{tasks}"
    );
    let mut by_label = script(&sandbox, &node, "influx export all --filter labelName=blue");
    assert_failure(&mut by_label, 1, "no labels");

    let other = secured();
    let target = start(&other);
    fs::copy(sandbox.path().join("all.yml"), other.path().join("all.yml")).unwrap();
    run(&other, &target, "influx apply -f all.yml");
    let lines = "influx export all | grep -v '^ *name: task-' | grep . | sort";
    assert_eq!(run(&other, &target, lines), run(&sandbox, &node, lines));
}

#[test]
fn export_of_a_task_with_further_options_keeps_them_and_warns_that_influxdb_refuses_it() {
    let sandbox = secured();
    let node = start(&sandbox);
    let plain = "option task = {name: \"plain\", cron: \"0 0 1 1 *\"}\nbuckets()";
    let patient = "option task = {name: \"patient\", cron: \"0 0 1 1 *\", retry: 3}\nbuckets()";
    write_file(&sandbox, "plain.flux", &plain);
    write_file(&sandbox, "patient.flux", &patient);
    let create = "
        influx task create -f plain.flux
        influx task create -f patient.flux";
    run(&sandbox, &node, create);

    let output = run(&sandbox, &node, "influx export all --filter kind=Task 2>&1");

    assert_eq!(output.matches("InfluxDB refuses").count(), 1, "{output}");
    assert!(output.contains("of the task \"patient\""), "{output}");
    assert!(output.contains("retry: 3"), "{output}");
}

#[test]
fn backup_brings_the_dashboards_to_a_restored_node() {
    let sandbox = secured();
    let node = start(&sandbox);
    write_file(
        &sandbox,
        "plant.json",
        &dashboard("Plant", json!({"query": "a"})),
    );
    run(
        &sandbox,
        &node,
        "influx apply -f plant.json --force yes; influx backup backups",
    );

    // The set-up has secured the node of the backup.
    let other = Sandbox::new().with("auth", "enabled", "false");
    let backups = sandbox.path().join("backups");
    let (is_restored, output) =
        other.run_with_config(&["restore", "--from", backups.to_str().unwrap()]);
    assert!(is_restored, "{output}");

    let list = other.start().client().get("/api/v2/dashboards").json();
    assert_eq!(list["dashboards"][0]["name"], "Plant");
}

#[test]
fn restore_to_a_running_node_is_not_stopped_by_dashboards_and_says_how_to_add_them() {
    let sandbox = secured();
    let node = start(&sandbox);
    write_file(
        &sandbox,
        "plant.json",
        &dashboard("Plant", json!({"query": "a"})),
    );
    run(
        &sandbox,
        &node,
        "influx apply -f plant.json --force yes; influx write -b flour 'm v=1'; influx backup backups",
    );
    let backups = sandbox.path().join("backups");

    for (restore, expected) in [
        ("influx restore --host $URL", "Plant"),
        (
            "influx apply --host $URL -f own.json; hyperbytedb influxd restore -portable -host ${URL#http://}",
            "Own\nPlant",
        ),
    ] {
        let other = Sandbox::new();
        let target = start_open(&other);
        link(&other, "hyperbytedb");
        write_file(&other, "own.json", &dashboard("Own", json!({"query": "b"})));

        let output = run_loudly(&other, &target, &format!("{restore} {}", backups.display()));
        assert_eq!(values(&target, "flour"), [1]);

        advice::follow_against(&output, "hyperbytedb restore --merge", target.url());
        assert_eq!(
            run(
                &other,
                &target,
                &format!("export INFLUX_HOST=$URL; {NAMES}")
            ),
            expected
        );
    }
}
