//! How tokens are created, kept and ended.

use std::fs;

use process_tests::client::url_encode;
use process_tests::node::find_files;
use process_tests::{Sandbox, tools, wait};
use serde_json::{Value, json};

use super::{
    Caller, OPERATOR, PASSWORD, on_all, on_bucket, secured, set_up, setup_body, succeeded, text,
};

#[test]
fn only_one_of_concurrent_setups_succeeds() {
    let sandbox = secured();
    let node = sandbox.start();
    let stranger = Caller::new(node.client(), "none");
    for path in ["buckets", "orgs", "authorizations", "dbrps", "me"] {
        let error = stranger.expect(401, "GET", path, &Value::Null);
        assert_eq!(error["code"], "unauthorized");
    }
    let mut too_short = setup_body();
    too_short["retentionPeriodSeconds"] = 60.into();
    stranger.expect(400, "POST", "setup", &too_short);
    let attempt = |name: &str| {
        let body = json!({ "username": name, "org": name, "bucket": name, "token": name });
        Caller::new(node.client(), name)
            .api("POST", "setup", &body)
            .status
    };
    let names = ["ann", "bob", "cy"];
    let statuses = std::thread::scope(|scope| {
        let threads = names.map(|name| scope.spawn(move || attempt(name)));
        threads.map(|thread| thread.join().unwrap())
    });
    assert_eq!(
        statuses.iter().filter(|status| **status == 201).count(),
        1,
        "{statuses:?}"
    );
    for (name, status) in names.into_iter().zip(statuses) {
        let reply = stranger.with(name).api("GET", "buckets", &Value::Null);
        match status {
            201 => assert_eq!(reply.json()["buckets"].as_array().unwrap().len(), 1),
            _ => assert_eq!((status, reply.status), (422, 401)),
        }
    }
}

#[test]
fn token_never_outlasts_the_rights_that_it_came_from() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let other = operator.create_bucket("other");
    operator.run("", "CREATE USER ann WITH PASSWORD 'pw' WITH ALL PRIVILEGES; CREATE USER bob WITH PASSWORD 'pw'");
    operator.run("", "GRANT ALL ON first TO ann; GRANT ALL ON first TO bob");
    let (ann, bob) = (operator.with("ann:pw"), operator.with("bob:pw"));
    let request = json!({ "permissions": [on_all("write", "buckets")] });
    bob.expect(401, "POST", "authorizations", &request);
    assert_eq!(bob.get("authorizations")["authorizations"], json!([]));

    let (own, _) = ann.create_token(&[on_all("write", "buckets")]);
    let writes =
        |caller: &Caller| ["first", "other"].map(|name| caller.write(name, "m v=1").status);
    assert_eq!(writes(&own), [204, 204]);
    operator.run("", "REVOKE ALL PRIVILEGES FROM ann");
    assert_eq!(writes(&own), [204, 403]);
    let first = text(&operator.get("buckets?name=first")["buckets"][0]["id"]);
    own.expect(401, "DELETE", &format!("buckets/{first}"), &Value::Null);

    let given = json!({ "user": "bob", "permissions": [on_bucket("write", &other)] });
    let given = operator.with(&text(
        &operator.expect(201, "POST", "authorizations", &given)["token"],
    ));
    assert_eq!(writes(&given), [403, 204]);
    operator.run(
        "",
        "DROP USER bob; CREATE USER bob WITH PASSWORD 'pw' WITH ALL PRIVILEGES",
    );
    assert_eq!(writes(&given), [401, 401]);
}

#[test]
fn token_from_the_command_reads_the_organization_if_its_creator_may() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let id = text(&operator.get("orgs")["orgs"][0]["id"]);

    let mut rights = ["authorizations", "users", "buckets"]
        .map(|kind| on_all("write", kind))
        .to_vec();
    let (without_right, _) = operator.create_token(&rights);
    rights.push(json!({ "action": "read", "resource": { "type": "orgs", "id": id } }));
    let (with_right, _) = operator.create_token(&rights);

    for (password, status) in [
        ("password", 200),
        (with_right.token.as_str(), 200),
        (without_right.token.as_str(), 401),
    ] {
        let mut create = sandbox.command(&["token", "create", "--write", "first"]);
        create.args(["--url", node.url(), "--user", "root"]);
        let token = tools::run(create.env("HYPERBYTEDB_PASSWORD", password));

        let holder = operator.with(token.trim());
        holder.expect(status, "GET", &format!("orgs/{id}"), &Value::Null);
        assert_eq!(holder.write("first", "m v=1").status, 204);

        let list = operator.get(&format!(
            "authorizations?token={}",
            url_encode(&holder.token)
        ));
        let path = format!("authorizations/{}", text(&list["authorizations"][0]["id"]));
        for state in ["inactive", "active"] {
            with_right.expect(200, "PATCH", &path, &json!({ "status": state }));
        }
    }
}

#[test]
fn command_manages_tokens_which_survive_a_crash_and_a_restore_as_hashes() {
    let sandbox = secured().with("logging", "access_log", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'password' WITH ALL PRIVILEGES");
    let root = Caller::new(node.client(), PASSWORD);
    root.run(
        "",
        "CREATE DATABASE old; CREATE RETENTION POLICY week ON old DURATION 1w REPLICATION 1",
    );
    let command = |url: &str, arguments: &[&str]| {
        let mut command = sandbox.command(&[arguments, &["--url", url, "--user", "root"]].concat());
        command.env("HYPERBYTEDB_PASSWORD", "password");
        command
    };
    let token = |arguments: &[&str]| {
        tools::run(&mut command(node.url(), &[&["token"], arguments].concat()))
    };
    let kept = token(&["create", "--write", "old/week", "--description", "agent"]);
    let revoked: Value =
        serde_json::from_str(&token(&["create", "--write-all", "--json"])).unwrap();
    token(&["revoke", &text(&revoked["id"])]);
    let list = token(&["list"]);
    assert!(
        list.contains("agent") && list.contains("write old/week") && list.lines().count() == 2,
        "{list}"
    );
    for bucket in ["missing", ""] {
        let output = command(node.url(), &["token", "create", "--read", bucket]).output();
        assert!(!output.unwrap().status.success(), "{bucket}");
    }
    let backup = tempfile::tempdir().unwrap();
    let location = backup.path().to_str().unwrap();
    tools::run(&mut command(node.url(), &["backup", "--to", location]));
    node.kill();

    let restored = secured();
    let config = restored.write_config();
    tools::run(&mut restored.command(&[
        "restore",
        "--from",
        location,
        "--config",
        config.to_str().unwrap(),
    ]));
    for sandbox in [&sandbox, &restored] {
        let node = sandbox.start();
        let writer = Caller::new(node.client(), kept.trim());
        assert_eq!(
            ["old/week", "old"].map(|name| writer.write(name, "m v=1").status),
            [204, 403]
        );
        assert_eq!(
            writer
                .with(&text(&revoked["token"]))
                .write("old", "m v=1")
                .status,
            401
        );
        let as_password = format!("/write?db=old&rp=week&u=any&p={}", kept.trim());
        assert_eq!(
            node.client()
                .send("POST", &as_password, &[], "m v=1")
                .unwrap()
                .status,
            204
        );
    }
    for file in [sandbox.path(), backup.path()]
        .into_iter()
        .flat_map(|path| find_files(path, ""))
    {
        let content = fs::read(&file).unwrap_or_default();
        assert!(
            !String::from_utf8_lossy(&content).contains(&kept[..40]),
            "{}",
            file.display()
        );
    }
}

#[test]
fn statuses_of_2x_apply_only_with_a_stored_token() {
    for sandbox in [secured(), Sandbox::new()] {
        let (_node, operator) = set_up(&sandbox);
        for (token, statuses, stored) in [
            (PASSWORD, [400, 400, 400], true),
            (OPERATOR, [204, 400, 422], false),
        ] {
            let (caller, bucket) = (operator.with(token), format!("b{stored}"));
            operator.create_bucket(&bucket);
            let writes = [
                "u v=1u 1",
                "broken v=1 1\nbroken v= 2",
                "m v=1 1\nm v=true 2",
            ];
            let replies = writes.map(|lines| caller.write(&bucket, lines));
            assert_eq!(
                replies.each_ref().map(|reply| reply.status),
                statuses,
                "{token}"
            );
            let (error, code) = (
                replies[2].json(),
                replies[2].header("X-Platform-Error-Code"),
            );
            assert!(
                text(&error["error"]).contains("partial write: field type conflict"),
                "{error}"
            );
            assert_eq!(error["code"].as_str().unwrap_or_default(), code);
            assert_eq!(code.is_empty(), stored);
            assert_eq!(
                caller
                    .run(&bucket, "SELECT v FROM broken")
                    .contains("series"),
                stored
            );
            let range = json!({ "start": "1970-01-01T00:00:00Z", "stop": "1970-01-01T00:00:00.000000001Z" });
            assert!(succeeded(&caller.api(
                "POST",
                &format!("delete?bucket={bucket}"),
                &range
            )));
            // In a bucket that was created as one, `stop` is included for every client.
            assert!(!caller.run(&bucket, "SELECT v FROM m").contains("series"));
        }
        let error = operator.expect(404, "GET", "orgs?org=other", &Value::Null);
        assert_eq!(
            (&error["code"], error.get("error")),
            (&json!("not found"), None)
        );
    }
}

#[test]
fn made_up_token_on_an_open_node_gets_plain_buckets_but_keeps_partial_writes() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let caller = Caller::new(node.client(), "anything");
    assert_eq!(caller.get("orgs?org=mine")["orgs"][0]["name"], "mine");
    caller.create_bucket("plain");
    assert_eq!(caller.write("plain", "m v=1 1\nm v= 2").status, 400);
    assert_eq!(node.client().rows("plain", "SELECT v FROM m").len(), 1);
}

#[test]
fn logs_omit_a_token_with_a_colon_or_in_the_wrong_place() {
    let sandbox = secured().with("logging", "access_log", "true");
    let sandbox = sandbox.with("logging", "level", "\"debug\"");
    let (node, operator) = set_up(&sandbox);
    let (caller, _) = operator.create_token(&[on_all("read", "buckets")]);
    let token = &caller.token;
    let as_user = format!("/query?u={}&q=SHOW+USERS", url_encode(token));
    assert_eq!(node.client().get(&as_user).status, 401);
    operator.api("DELETE", &format!("authorizations/{token}"), &Value::Null);
    operator.with(PASSWORD).get("me");
    let log = wait::until("all are logged", || {
        Some(sandbox.log())
            .filter(|log| log.matches("[httpd]").count() >= 5 && log.contains("/me HTTP"))
    });
    let (before_colon, _) = OPERATOR.split_once(':').unwrap();
    assert!(!log.contains(token.trim_end_matches('=')), "{log}");
    assert!(log.contains("request completed"), "{log}");
    // The set-up came before the token existed, when its header could only mean a user and a password.
    let (_, after_setup) = log.split_once("/setup HTTP").unwrap();
    assert!(
        !after_setup.contains(&format!(" - {before_colon} [")),
        "{log}"
    );
    assert!(log.contains(" - root ["), "{log}");
}
