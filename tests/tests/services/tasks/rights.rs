//! Whose rights the runs of a task have.

use process_tests::{Client, Node, Sandbox};
use serde_json::{Value, json};

use super::{ADMIN, Api, RARELY, TASKS, sandbox, script, text};

fn start(buckets: &[&str]) -> (Sandbox, Node) {
    let sandbox = sandbox().with("auth", "enabled", "true");
    let node = sandbox.start();
    let setup = json!({"username": "root", "password": "long enough", "org": "o", "bucket": "d", "token": ADMIN});
    Api(node.client(), "").expect(201, "POST", "/api/v2/setup", &setup);
    for name in buckets {
        Api(node.client(), ADMIN).expect(201, "POST", "/api/v2/buckets", &json!({"name": name}));
        let written = node.client().send(
            "POST",
            &format!("/write?db={name}&u=root&p={ADMIN}"),
            &[],
            "m v=2",
        );
        assert_eq!(written.unwrap().status, 204);
    }
    (sandbox, node)
}

/// Returns the text and the path of a new token. A right is `ACTION TYPE` or `ACTION buckets NAME`.
pub(super) fn token(client: &Client, rights: &[&str]) -> (String, String) {
    token_of(Api(client, ADMIN), rights)
}

fn token_of(creator: Api<'_>, rights: &[&str]) -> (String, String) {
    let permissions = rights.iter().map(|right| {
        let words: Vec<&str> = right.split(' ').collect();
        json!({"action": words[0], "resource": {"type": words[1], "name": words.get(2)}})
    });
    let body = json!({"permissions": permissions.collect::<Vec<_>>()});
    let token = creator.expect(201, "POST", "/api/v2/authorizations", &body);
    (text(&token["token"]), text(&token["links"]["self"]))
}

/// A task called `source` that copies the bucket with its name to `d`.
fn copy(source: &str) -> String {
    format!(
        "option task = {{name: \"{source}\", {RARELY}}}\n\
         from(bucket: task.name) |> range(start: -1h, stop: 1h) |> to(bucket: \"d\")\n"
    )
}

#[test]
fn tasks_need_their_own_right_and_those_on_the_buckets() {
    let (_sandbox, node) = start(&[]);
    let (client, admin) = (node.client(), Api(node.client(), ADMIN));
    let rights: [&[&str]; 3] = [
        &["write tasks", "write buckets"],
        &["write tasks", "read buckets"],
        &["read tasks"],
    ];
    let tokens = rights.map(|rights| token(client, rights).0);
    let [writer, manager, viewer] = tokens.each_ref().map(|token| Api(client, token));
    let body = json!({"flux": script(RARELY)});
    let path = admin.create(&script(RARELY));
    let runs = format!("{path}/runs");
    assert_eq!(writer.get(TASKS)["tasks"], json!([]));
    writer.expect(401, "GET", &runs, &Value::Null);
    assert_eq!(viewer.get(&path)["name"], "runs");
    for (method, target) in [("POST", TASKS), ("PATCH", &path), ("POST", &runs)] {
        viewer.expect(401, method, target, &body);
        manager.expect(403, method, target, &body);
    }
    viewer.expect(401, "DELETE", &path, &Value::Null);
    assert_eq!(admin.run(&path, &json!({}))["status"], "success");
}

#[test]
fn only_a_new_script_or_an_empty_patch_takes_a_task_over() {
    let (_sandbox, node) = start(&["wages"]);
    let (client, admin) = (node.client(), Api(node.client(), ADMIN));
    let (author, author_path) = token(client, &["write tasks", "write buckets d"]);
    let (editor, _) = token(client, &["write tasks", "read buckets", "write buckets d"]);
    let (author, editor) = (Api(client, &author), Api(client, &editor));
    let path = author.create(&copy("wages"));
    let status = || text(&admin.run(&path, &json!({}))["status"]);
    for author_status in ["inactive", "active"] {
        admin.expect(
            200,
            "PATCH",
            &author_path,
            &json!({"status": author_status}),
        );
        for caller in [editor, admin] {
            let flux = text(&admin.get(&path)["flux"]);
            for change in [
                json!({"status": "inactive"}),
                json!({"status": "active", "flux": flux}),
                json!({"flux": flux.trim_end()}),
                json!({"description": "who needs this?"}),
                json!({"offset": "1m"}),
                json!({"descripton": "misspelled", "flux": ""}),
            ] {
                caller.expect(200, "PATCH", &path, &change);
            }
        }
        assert_eq!(status(), "failed");
        let is_named = admin
            .wait_for_failure(&path)
            .contains("token was deleted or is inactive");
        assert_eq!(is_named, author_status == "inactive");
    }
    editor.expect(200, "PATCH", &path, &json!({}));
    assert_eq!(status(), "success");
    author.expect(404, "PATCH", &path, &json!({}));
    author.expect(
        200,
        "PATCH",
        &path,
        &json!({"flux": copy("wages") + "// mine"}),
    );
    assert_eq!(status(), "failed");
}

#[test]
fn client_without_rights_on_the_buckets_can_pause_a_task_but_not_steer_it() {
    let (_sandbox, node) = start(&["public", "wages"]);
    let (client, admin) = (node.client(), Api(node.client(), ADMIN));
    let (on_call, _) = token(client, &["write tasks"]);
    let (editor, _) = token(
        client,
        &["write tasks", "read buckets public", "write buckets d"],
    );
    let (on_call, editor) = (Api(client, &on_call), Api(client, &editor));
    let path = admin.create(&copy("public"));
    for status in ["inactive", "active"] {
        on_call.expect(
            200,
            "PATCH",
            &path,
            &json!({"status": status, "description": status}),
        );
        on_call.expect(404, "PATCH", &path, &json!({"every": "99y"}));
    }
    assert_eq!(admin.run(&path, &json!({}))["status"], "success");
    editor.expect(200, "PATCH", &path, &json!({"every": "99y"}));
    for name in ["wages", "created later"] {
        editor.expect(404, "PATCH", &path, &json!({"name": name}));
    }
    editor.expect(
        404,
        "PATCH",
        &admin.create(&copy("wages")),
        &json!({"name": "public"}),
    );
    let lookup = r#"x = from(bucket: "public") |> range(start: -1h) |> findRecord(fn: (key) => true, idx: 0)"#;
    let path = admin.create(&format!("{lookup}\n{}", copy("public")));
    editor.expect(403, "PATCH", &path, &json!({"name": "wages"}));
}

#[test]
fn requested_run_has_the_rights_that_its_owner_and_its_requester_share() {
    let (_sandbox, node) = start(&["rates", "raw"]);
    let (client, admin) = (node.client(), Api(node.client(), ADMIN));
    // The other buckets are known only after this has been read.
    let lookup = r#"x = from(bucket: "rates") |> range(start: -1h, stop: 1h) |> findRecord(fn: (key) => true, idx: 0)"#;
    let path = admin.create(&format!("{lookup}\n{}", copy("raw")));
    let rights = [
        "read tasks",
        "write tasks",
        "read buckets rates",
        "read buckets raw",
        "write buckets d",
    ];
    for (count, status) in [(3, "failed"), (4, "failed"), (5, "success")] {
        let (requester, _) = token(client, &rights[..count]);
        assert_eq!(
            Api(client, &requester).run(&path, &json!({}))["status"],
            status
        );
        let copied = client.get(&format!("/query?db=d&q=SELECT+v+FROM+m&u=root&p={ADMIN}"));
        assert_eq!(copied.text().contains("series"), status == "success");
    }
}

#[test]
fn dropping_a_user_names_the_tasks_of_the_user_and_of_the_tokens_which_can_be_taken_over() {
    let (_sandbox, node) = start(&["own", "lent", "other"]);
    let admin = Api(node.client(), ADMIN);
    admin.query("CREATE USER mira WITH PASSWORD 'made-up' WITH ALL PRIVILEGES");
    let mira = Api(node.client(), "mira:made-up");
    let (lent, _) = token_of(mira, &["write tasks", "read buckets", "write buckets"]);
    mira.create(&copy("own"));
    Api(node.client(), &lent).create(&copy("lent"));
    admin.create(&copy("other"));

    let warning = text(&admin.query("DROP USER mira")["messages"][0]["text"]);
    let named = ["\"own\"", "\"lent\"", "\"other\""].map(|name| warning.contains(name));
    assert_eq!(named, [true, true, false], "{warning}");

    for rest in warning.split("(ID ").skip(1) {
        let task = format!("{TASKS}/{}", &rest[..16]);
        assert_eq!(admin.run(&task, &json!({}))["status"], "failed");
        admin.expect(200, "PATCH", &task, &json!({}));
        assert_eq!(admin.run(&task, &json!({}))["status"], "success");
    }
}

#[test]
fn error_of_a_run_is_shown_only_to_the_owner_and_to_readers_of_the_buckets() {
    let (_sandbox, node) = start(&["doors"]);
    let client = node.client();
    let target = format!("/write?db=doors&u=root&p={ADMIN}");
    let written = client.send("POST", &target, &[], r#"m code="open-sesame""#);
    assert_eq!(written.unwrap().status, 204);
    let rights: [&[&str]; 4] = [
        &[
            "read tasks",
            "write tasks",
            "read buckets doors",
            "write buckets d",
        ],
        &["read tasks", "read buckets doors", "read buckets d"],
        &["read tasks", "write tasks", "read buckets d"],
        &["read tasks"],
    ];
    let tokens = rights.map(|rights| token(client, rights).0);
    let [owner, reader, editor, lister] = tokens.each_ref().map(|token| Api(client, token));

    let path = owner.create(&copy("doors").replace("|> to(", "|> toFloat() |> to("));
    let run = text(&owner.run(&path, &json!({}))["links"]["self"]);

    for target in [
        TASKS.to_string(),
        path.clone(),
        format!("{path}/runs"),
        format!("{path}/logs"),
        format!("{run}/logs"),
        run,
    ] {
        for (api, sees_value) in [
            (owner, true),
            (reader, true),
            (editor, false),
            (lister, false),
        ] {
            let seen = api.get(&target).to_string();
            assert!(seen.contains("failed"), "{target}: {seen}");
            assert_eq!(seen.contains("open-sesame"), sees_value, "{target}: {seen}");
        }
    }

    let changed = editor.expect(200, "PATCH", &path, &json!({"description": "mine?"}));
    assert!(!changed.to_string().contains("open-sesame"), "{changed}");

    // A new script makes the editor the owner, but not of the earlier runs.
    let script =
        r#"option task = {name: "mine", every: 1d} from(bucket: "d") |> range(start: -1h)"#;
    editor.expect(200, "PATCH", &path, &json!({ "flux": script }));
    let seen = editor.get(&format!("{path}/runs")).to_string();
    assert!(
        seen.contains("failed") && !seen.contains("open-sesame"),
        "{seen}"
    );
}
