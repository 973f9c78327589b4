//! The routes of dashboards, and how a node keeps them.

mod rights;

use std::thread;

use process_tests::clock::FakeClock;
use process_tests::{Client, Cluster, Reply, Sandbox, tools, wait};
use serde_json::{Value, json};

const DASHBOARDS: &str = "/api/v2/dashboards";
const IMPORT: &str = "/api/v2/dashboards/import";

/// A client with the value of its header `Authorization`. An empty one is not sent.
#[derive(Clone, Copy)]
struct Api<'a>(&'a Client, &'a str);

impl Api<'_> {
    fn send(self, method: &str, target: &str, body: &Value) -> Reply {
        let headers = [("Authorization", self.1)];
        let headers = &headers[..usize::from(!self.1.is_empty())];
        let reply = match body {
            Value::Null => self.0.send(method, target, headers, ()),
            Value::String(text) => self.0.send(method, target, headers, text),
            body => self.0.send(method, target, headers, body.to_string()),
        };
        reply.unwrap()
    }

    #[track_caller]
    fn expect(self, status: u16, method: &str, target: &str, body: &Value) -> Value {
        let reply = self.send(method, target, body);
        assert_eq!(reply.status, status, "{method} {target}: {}", reply.text());
        serde_json::from_slice(&reply.body).unwrap_or_default()
    }

    #[track_caller]
    fn get(self, target: &str) -> Value {
        self.expect(200, "GET", target, &Value::Null)
    }

    #[track_caller]
    fn create(self, name: &str) -> Value {
        let body =
            json!({"name": name, "charts": [{"kind": "Xy", "xPos": 4, "width": 8, "height": 2}]});
        self.expect(201, "POST", DASHBOARDS, &body)
    }

    /// Saves a dashboard under another name.
    fn rename(self, dashboard: &Value, name: &str) -> Reply {
        let mut renamed = dashboard.clone();
        renamed["name"] = json!(name);
        self.send("PUT", &path(dashboard), &renamed)
    }

    #[track_caller]
    fn list(self, parameters: &str) -> Vec<Value> {
        let list = self.get(&format!("{DASHBOARDS}?{parameters}"));
        list["dashboards"].as_array().unwrap().clone()
    }

    #[track_caller]
    fn names(self) -> Vec<String> {
        let list = self.list("");
        let mut names: Vec<String> = list
            .iter()
            .map(|it| text(&it["name"]).to_string())
            .collect();
        names.sort();
        names
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value}"))
}

fn path(dashboard: &Value) -> String {
    format!("{DASHBOARDS}/{}", text(&dashboard["id"]))
}

fn resource(kind: &str, spec: Value) -> Value {
    json!({"apiVersion": "influxdata.com/v2alpha1", "kind": kind, "metadata": {"name": "key"}, "spec": spec})
}

#[test]
fn dashboard_is_replaced_only_with_its_current_revision_and_until_it_is_deleted() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    assert_eq!(api.list(""), Vec::<Value>::new());

    let first = api.create("first");
    assert_eq!(api.get(&path(&first)), first);
    assert_eq!(
        first["cells"],
        json!([{"id": "0000000000000001", "x": 4, "y": 0, "w": 8, "h": 2}])
    );

    let second = api.rename(&first, "second").json();
    assert_eq!(second["meta"]["createdAt"], first["meta"]["createdAt"]);
    let stale = api.rename(&first, "third");
    assert_eq!(
        (stale.status, &stale.json()["code"]),
        (409, &json!("conflict"))
    );
    assert_eq!(api.get(&path(&first)), second);

    api.expect(204, "DELETE", &path(&first), &Value::Null);
    assert_eq!(api.rename(&second, "third").status, 404);
    api.expect(404, "DELETE", &path(&first), &Value::Null);
    assert_eq!(api.list(""), Vec::<Value>::new());
}

#[test]
fn save_that_is_repeated_after_a_lost_response_is_no_conflict() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let dashboard = api.create("first");

    let saved = api.rename(&dashboard, "second").json();
    let repeated = api.rename(&dashboard, "second");

    assert_eq!((repeated.status, repeated.json()), (200, saved));
}

#[test]
fn opening_range_survives_a_save_without_it_and_an_export() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let opening = json!({"range": "this-month", "refresh": "60"});
    let created = api.expect(
        201,
        "POST",
        DASHBOARDS,
        &json!({"name": "home", "opensWith": opening}),
    );

    let renaming = json!({"name": "house", "revision": created["revision"]});
    api.expect(200, "PUT", &path(&created), &renaming);
    let template = api.get(&format!("{}/template", path(&created)));
    api.expect(204, "DELETE", &path(&created), &Value::Null);
    let reply = api.send("POST", &format!("{DASHBOARDS}/import"), &template);
    let report: Value = serde_json::from_slice(&reply.body).unwrap();

    let imported = api.get(&path(&report["dashboards"][0]));
    assert_eq!(imported["opensWith"], opening);
}

#[test]
fn merge_of_a_backup_brings_a_deleted_dashboard_back_and_keeps_the_edits_of_others() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let [deleted, edited] = ["deleted", "old"].map(|name| api.create(name));
    let place = sandbox.path().join("backups");
    tools::run(
        sandbox
            .command(&["backup", "--url", node.url(), "--to"])
            .arg(&place),
    );

    api.expect(204, "DELETE", &path(&deleted), &Value::Null);
    api.rename(&edited, "edited");
    assert_eq!(api.names(), ["edited"]);

    let merge = [
        "restore",
        "--merge",
        "--db",
        "_dashboards",
        "--apply",
        "--url",
        node.url(),
        "--from",
    ];
    tools::run(sandbox.command(&merge).arg(&place));

    assert_eq!(api.names(), ["deleted", "edited"]);
    assert_eq!(api.get(&path(&deleted)), deleted);
}

#[test]
fn one_of_several_simultaneous_saves_wins_and_the_others_get_409() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let dashboard = &api.create("original");

    let mut replies: Vec<Reply> = thread::scope(|scope| {
        let save = |number: u8| scope.spawn(move || api.rename(dashboard, &number.to_string()));
        let saves: Vec<_> = (0..6).map(save).collect();
        saves.into_iter().map(|save| save.join().unwrap()).collect()
    });

    replies.sort_by_key(|reply| reply.status);
    let statuses: Vec<u16> = replies.iter().map(|reply| reply.status).collect();
    assert_eq!(statuses, [200, 409, 409, 409, 409, 409]);
    assert_eq!(api.get(&path(dashboard)), replies[0].json());
}

#[test]
fn later_save_wins_after_a_kill_although_the_clock_has_stepped_back() {
    let mut sandbox = Sandbox::new();
    let clock = FakeClock::install(&mut sandbox);
    let node = sandbox.start();
    let first = Api(node.client(), "").create("first");
    node.client().flush();
    node.kill();

    clock.set(-7200);
    let node = sandbox.start();
    let second = Api(node.client(), "").rename(&first, "second").json();
    node.kill();

    let node = sandbox.start();
    assert_eq!(Api(node.client(), "").get(&path(&first)), second);
    let time = |dashboard: &Value| {
        text(&dashboard["meta"]["updatedAt"])
            .parse::<jiff::Timestamp>()
            .unwrap()
    };
    assert!(time(&second) > time(&first));
}

#[test]
fn limits_and_retention_that_are_meant_for_measurements_cost_no_dashboard() {
    let sandbox = Sandbox::new().with("write", "max_string_bytes", "10");
    let node = sandbox.start();
    let api = Api(node.client(), "");
    api.create("before");

    node.client()
        .run("ALTER RETENTION POLICY autogen ON _dashboards DURATION 1d SHARD DURATION 1h");
    let _result = node
        .client()
        .query("_dashboards", "DELETE WHERE time < now()");
    api.create("after");

    assert_eq!(api.names(), ["after", "before"]);
}

#[test]
fn dashboard_past_the_size_limit_is_refused_and_one_below_it_is_kept() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let with_note = |bytes| json!({"name": "long", "charts": [{"kind": "Markdown", "note": "x".repeat(bytes)}]});

    let refusal = api.expect(413, "POST", DASHBOARDS, &with_note(1_000_000));
    assert!(
        text(&refusal["message"]).contains("may have 1000000"),
        "{refusal}"
    );

    let stored = api.expect(201, "POST", DASHBOARDS, &with_note(999_900));
    node.client().flush();
    assert!(api.get(&path(&stored)) == stored);
    assert_eq!(api.names(), ["long"]);
}

#[test]
fn points_that_are_no_dashboards_are_listed_as_damaged_and_can_be_deleted() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let sound = api.create("sound");
    let id = text(&sound["id"]);
    let lines = format!(
        "dashboard,id=00000000000000aa json=\"{{\" 4102444800000000000\n\
         dashboard,id=00000000000000bb other=1 4102444800000000000\n\
         dashboard,id={id} json=\"at another time\"\n\
         dashboard json=\"without a tag\""
    );
    node.client().write("_dashboards", &lines);

    let mut damaged = api.list("");
    damaged.retain(|entry| entry["damaged"].is_string());
    assert_eq!(damaged.len(), 4, "{damaged:?}");
    for entry in &damaged {
        api.expect(422, "GET", &path(entry), &Value::Null);
        api.expect(204, "DELETE", &path(entry), &Value::Null);
    }

    assert_eq!(api.names(), ["sound"]);
    assert_eq!(api.get(&path(&sound)), sound);
}

#[test]
fn list_has_pages_and_a_filter_for_several_ids() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let mut ids = ["a", "b", "c"].map(|name| text(&api.create(name)["id"]).to_string());
    ids.sort();
    let listed = |parameters: &str| -> Vec<String> {
        let list = api.list(parameters);
        list.iter().map(|it| text(&it["id"]).to_string()).collect()
    };

    assert_eq!(listed("limit=2"), ids[..2]);
    assert_eq!(listed("limit=2&offset=2&org=any"), ids[2..]);
    assert_eq!(listed(&format!("id={}&id={}", ids[1], ids[2])), ids[1..]);
}

#[test]
fn list_is_sorted_as_asked_across_its_pages() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let [first, ..] = ["b", "C", "a"].map(|name| api.create(name));
    api.rename(&first, "B");

    for (order, expected) in [
        ("Name", "aBC"),
        ("CreatedAt", "BCa"),
        ("UpdatedAt&descending=true", "BaC"),
    ] {
        let page = api.get(&format!("{DASHBOARDS}?limit=2&sortBy={order}"));
        let rest = api.get(text(&page["links"]["next"]));
        let names: String = [&page, &rest]
            .into_iter()
            .flat_map(|page| page["dashboards"].as_array().unwrap())
            .map(|dashboard| text(&dashboard["name"]))
            .collect();
        assert_eq!(names, expected, "{order}");
    }
}

#[test]
fn request_that_would_have_no_effect_is_refused_and_its_advice_works() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let mut dashboard = api.create("first");
    let path = path(&dashboard);

    for target in [
        format!("{path}?include=properties"),
        format!("{DASHBOARDS}?sortBy=size"),
        format!("{DASHBOARDS}?owner=0000000000000001"),
    ] {
        api.expect(400, "GET", &target, &Value::Null);
    }

    dashboard["cells"][0]["w"] = json!(3);
    api.expect(400, "PUT", &path, &dashboard);
    api.expect(400, "PUT", &path, &json!({"cells": dashboard["cells"]}));

    dashboard["charts"][0]["width"] = json!(3);
    assert_eq!(
        api.expect(200, "PUT", &path, &dashboard)["cells"],
        dashboard["cells"]
    );
}

#[test]
fn import_stores_only_dashboards_adds_a_changed_one_beside_and_reads_the_nodes_own_template() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let query = json!({"query": "SELECT v.site", "language": "sql", "database": "d"});
    let file = json!([
        resource(
            "Dashboard",
            json!({"name": "Plant", "theme": "dark", "charts": [{"kind": "Xy", "queries": [query]}]})
        ),
        resource(
            "Variable",
            json!({"name": "site", "type": "constant", "values": ["north"]})
        ),
        resource("Label", json!({"name": "blue"})),
        resource("Bucket", json!({"name": "cellar"})),
        resource("CheckDeadman", json!({"name": "silent"})),
    ]);
    let import = |file: &Value| api.expect(200, "POST", IMPORT, file);

    let first = import(&file);
    let left_out =
        json!([{"kind": "Bucket", "name": "cellar"}, {"kind": "CheckDeadman", "name": "silent"}]);
    assert_eq!(first["leftOut"], left_out);
    assert_eq!(first["dashboards"][0]["outcome"], "created");
    assert_eq!(node.client().rows("", "SHOW DATABASES"), [["_dashboards"]]);

    let path = path(&first["dashboards"][0]);
    let mut edited = api.get(&path);
    edited["charts"][0]["width"] = json!(12);
    api.expect(200, "PUT", &path, &edited);
    let template = api.get(&format!("{path}/template"));
    assert_eq!(template[1]["spec"]["theme"], "dark");
    assert_eq!(template[1]["spec"]["charts"][0]["queries"], json!([query]));

    assert_eq!(import(&template)["dashboards"][0]["outcome"], "unchanged");
    assert_eq!(import(&file)["dashboards"][0]["outcome"], "beside");
    assert_eq!(api.names(), ["Plant", "Plant"]);
}

#[test]
fn import_of_a_file_with_any_fault_stores_nothing() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let api = Api(node.client(), "");
    let sound = resource("Dashboard", json!({}));

    for (file, reason) in [
        (json!("just: words"), "not a template"),
        (json!([resource("Bucket", json!({}))]), "has no dashboard"),
        (
            json!([sound, resource("Dashboard", json!({"charts": [{}]}))]),
            "cell 1 needs",
        ),
    ] {
        let refusal = api.expect(400, "POST", IMPORT, &file);
        assert!(text(&refusal["message"]).contains(reason), "{refusal}");
    }
    assert_eq!(api.list(""), Vec::<Value>::new());
}

#[test]
fn iceberg_export_of_all_databases_leaves_out_the_dashboards() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    Api(node.client(), "").create("private");

    tools::run(&mut sandbox.command(&[
        "export",
        "--iceberg",
        "--to",
        "tables",
        "--url",
        node.url(),
    ]));

    let is_exported = |database: &str| sandbox.path().join("tables").join(database).exists();
    assert_eq!(["d", "_dashboards"].map(is_exported), [true, false]);
}

#[test]
fn member_that_was_down_gets_what_was_saved_and_deleted_meanwhile() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    let leader = cluster.leader();
    let absent = (leader + 1) % 3;
    let api = Api(cluster.client(absent), "");
    let [edited, deleted] = ["old", "deleted"].map(|name| api.create(name));
    wait::eventually(|| assert_eq!(Api(cluster.client(leader), "").names(), ["deleted", "old"]));

    cluster.nodes[absent].kill();
    let api = Api(cluster.client(leader), "");
    assert_eq!(api.rename(&edited, "new").status, 200);
    api.expect(204, "DELETE", &path(&deleted), &Value::Null);
    api.create("added");

    cluster.nodes[absent].start();
    for index in 0..3 {
        wait::eventually(|| assert_eq!(Api(cluster.client(index), "").names(), ["added", "new"]));
    }
}
