//! The dashboards of an InfluxDB 2.x.

use serde_json::{Value, json};

use super::{HOME, NEXT_DOOR, RENAME, V2Files, api, id, migrate, start_target};
use crate::migrate::{TargetNode, path_str};

impl V2Files {
    /// Adds a dashboard with one cell, which reads the bucket in the variable `bucket`.
    fn put_dashboard(&mut self, number: u64, organization: u64, name: &str) {
        let cells = json!([{"id": id(1), "x": 6, "y": 0, "w": 6, "h": 4}]);
        self.put_record(
            "dashboardsv2",
            number,
            json!({"name": name, "orgID": id(organization), "cells": cells}),
        );

        let properties =
            json!({"type": "single-stat", "queries": [{"text": "from(bucket: v.bucket)"}]});
        let view = json!({"name": "now", "properties": properties});
        self.put(
            "dashboardcellviewsv1",
            &(id(number) + &id(1)),
            view.to_string().as_bytes(),
        );

        let arguments = json!({"type": "constant", "values": ["sensors", id(organization)]});
        let variable = json!({"name": "bucket", "orgID": id(organization), "arguments": arguments});
        self.put_record("variablesv1", organization, variable);
        self.save();
    }
}

fn get(target: &TargetNode, path: &str, token: &str) -> Value {
    let (status, body) = api(target, "GET", path, token, "");
    assert_eq!(status, 200, "{body}");
    serde_json::from_str(&body).unwrap()
}

fn dashboard_path(number: u64) -> String {
    format!("dashboards/{}", id(number))
}

/// The names of the dashboards that a token sees, in the order of their ids.
fn names(target: &TargetNode, token: &str) -> Vec<Value> {
    let list = get(target, "dashboards", token);
    let dashboards = list["dashboards"].as_array().unwrap();
    dashboards.iter().map(|it| it["name"].clone()).collect()
}

#[test]
fn dashboards_arrive_with_their_ids_and_variables_and_only_for_their_own_organization() {
    let mut files = V2Files::new();
    let permissions =
        [json!({"action": "read", "resource": {"type": "dashboards", "orgID": id(NEXT_DOOR)}})];
    files.put_record(
        "authorizationsv1",
        0xda,
        json!({"token": "viewer", "orgID": id(NEXT_DOOR), "permissions": permissions}),
    );
    files.put("dashboardsv2", &id(0x13), b"no JSON");
    files.put_dashboard(0x11, HOME, "ours");
    files.put_dashboard(0x12, NEXT_DOOR, "theirs");
    files.put_dashboard(0x14, 0xa3, "without buckets");
    let target = start_target();

    let output = migrate(&target, "finish", path_str(files.path()), &[RENAME]);

    output.assert(0, "dashboard \"theirs\" names the bucket \"sensors\"");
    output.assert(0, &format!("dashboard {} cannot be read", id(0x13)));
    output.assert(0, "dashboard \"without buckets\" stays behind");
    let theirs = get(&target, &dashboard_path(0x12), "operator");
    let chart = json!({
        "kind": "Single_Stat", "name": "now", "xPos": 6, "width": 6, "height": 4, "queries": [{"query": "from(bucket: v.bucket)"}],
    });
    assert_eq!(theirs["charts"], json!([chart]));
    assert_eq!(
        theirs["variables"],
        json!([{"name": "bucket", "type": "constant", "values": ["sensors", id(NEXT_DOOR)]}])
    );

    assert_eq!(names(&target, "operator"), ["ours", "theirs"]);
    assert_eq!(names(&target, "viewer"), ["theirs"]);
    assert_eq!(names(&target, "bert:secret"), ["ours"]);
    assert!(names(&target, "home").is_empty());
}

#[test]
fn later_run_updates_a_dashboard_unless_it_was_edited_or_deleted_on_the_node() {
    let mut files = V2Files::new();
    let [untouched, edited, deleted] = [0x11, 0x12, 0x13];
    let target = start_target();
    let mut run = |step, name, options: &[&str]| {
        for number in [untouched, edited, deleted] {
            files.put_dashboard(number, HOME, name);
        }
        migrate(
            &target,
            step,
            path_str(files.path()),
            &[&[RENAME], options].concat(),
        )
    };
    run("run", "skipped", &["--skip", "dashboards"]).assert(0, "");
    assert!(names(&target, "operator").is_empty());
    run("run", "old", &[]).assert(0, "");

    let mut renamed = get(&target, &dashboard_path(edited), "operator");
    renamed["name"] = json!("own");
    assert_eq!(
        api(
            &target,
            "PUT",
            &dashboard_path(edited),
            "operator",
            &renamed.to_string()
        )
        .0,
        200
    );
    assert_eq!(
        api(&target, "DELETE", &dashboard_path(deleted), "operator", "").0,
        204
    );
    let output = run("finish", "new", &[]);

    output.assert(0, "was edited on the node");
    output.assert(0, "was deleted on the node");
    assert_eq!(names(&target, "operator"), ["new", "own"]);
}

#[test]
fn dashboard_of_the_node_stays_and_does_not_narrow_the_rights_of_the_only_organization() {
    let mut files = V2Files::new();
    files.remove("bucketsv1", 0xb4);
    files.remove("authorizationsv1", 0xd3);
    files.put_dashboard(0x11, HOME, "migrated");
    let target = start_target();
    assert_eq!(
        api(
            &target,
            "POST",
            "dashboards",
            "mover:x",
            r#"{"name": "earlier"}"#
        )
        .0,
        201
    );

    migrate(&target, "finish", path_str(files.path()), &[]).assert(0, "migration finished");

    assert_eq!(names(&target, "bert:secret"), ["migrated", "earlier"]);
    assert_eq!(
        api(&target, "POST", "buckets", "home", r#"{"name": "new"}"#).0,
        201
    );
}
