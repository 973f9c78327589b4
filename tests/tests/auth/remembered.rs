//! A node that has required credentials, and now runs without `auth.enabled`.

use std::fs;
use std::path::Path;

use process_tests::client::url_encode;
use process_tests::manual::{IsolatedShell, WAIT_UNTIL_READY, assert_output_matches};
use process_tests::{Client, Cluster, Node, Reply, Sandbox, advice, tools, wait};

const CREATE_ROOT: &str = "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES";
const SETUP: &str =
    r#"{"username": "root", "password": "long-enough", "org": "o", "bucket": "b", "token": "t"}"#;

fn send_query(client: &Client, statement: &str, headers: &[(&str, &str)]) -> Reply {
    let target = format!("/query?db=d&q={}", url_encode(statement));
    client.send("POST", &target, headers, "").unwrap()
}

fn anonymous_status(client: &Client) -> u16 {
    send_query(client, "SHOW DATABASES", &[]).status
}

fn set_up(client: &Client) -> Reply {
    client.send("POST", "/api/v2/setup", &[], SETUP).unwrap()
}

fn back_up(sandbox: &Sandbox, node: &Node, target: &Path) {
    let mut command = sandbox.command(&["backup", "--url", node.url(), "--user", "root", "--to"]);
    tools::run(command.arg(target).env("HYPERBYTEDB_PASSWORD", "pw"));
}

fn restore(sandbox: &Sandbox, backup: &Path) -> String {
    let arguments = ["restore", "--force", "--from", backup.to_str().unwrap()];
    let (has_succeeded, output) = sandbox.run_with_config(&arguments);
    assert!(has_succeeded, "{output}");
    output
}

/// A stopped node with a point and an admin. It has the backup `open` from before it required credentials, and the backup
/// `secured` from afterwards. The key is no longer set.
fn secured_sandbox() -> Sandbox {
    let mut sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run(&format!("CREATE DATABASE d; {CREATE_ROOT}"));
    node.client().write("d", "m v=1 1");
    back_up(&sandbox, &node, &sandbox.path().join("open"));
    assert_eq!(
        anonymous_status(node.client()),
        200,
        "a user alone changes nothing"
    );
    node.stop();

    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    back_up(&sandbox, &node, &sandbox.path().join("secured"));
    node.stop();

    sandbox.unset("auth", "enabled");
    sandbox
}

fn status_after_a_start(sandbox: &Sandbox) -> u16 {
    let node = sandbox.start();
    let status = anonymous_status(node.client());
    node.stop();
    status
}

#[test]
fn node_stays_closed_without_its_setting_and_is_open_only_while_its_owner_says_false() {
    let mut sandbox = secured_sandbox();
    assert_eq!(status_after_a_start(&sandbox), 401);

    sandbox.set("auth", "enabled", "false");
    assert_eq!(status_after_a_start(&sandbox), 200);

    sandbox.unset("auth", "enabled");
    assert_eq!(status_after_a_start(&sandbox), 401);
    let log = sandbox.log();
    assert!(log.contains("has required credentials before"), "{log}");
    assert!(!log.contains("not the node's data files"), "{log}");
}

#[test]
fn node_remembers_the_setting_only_from_the_moment_at_which_it_has_an_admin() {
    let mut sandbox = Sandbox::new();
    for (statement, expected) in [("SHOW USERS", 200), (CREATE_ROOT, 401)] {
        sandbox.set("auth", "enabled", "true");
        let node = sandbox.start();
        send_query(node.client(), statement, &[]);
        node.kill();

        sandbox.unset("auth", "enabled");
        assert_eq!(status_after_a_start(&sandbox), expected, "{statement}");
    }
}

#[test]
fn member_with_the_setting_closes_the_others_only_once_there_is_an_admin() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("cluster", "secret", "\"what-both-share\"");
    cluster.nodes[0].sandbox.set("auth", "enabled", "true");
    cluster.nodes.iter_mut().for_each(|node| node.start());
    for node in &cluster.nodes {
        node.wait_for_state("member");
    }

    // A replicator reports what it knows of its peers together with their acknowledgements, one report after another.
    cluster.create_database_via(1, "d");
    for line in ["m v=1 1", "m v=2 2"] {
        wait::until_true("both members have the point", || {
            let reply = cluster
                .client(1)
                .send("POST", "/write?db=d&consistency=all", &[], line);
            let status = reply.unwrap().status;
            assert_ne!(status, 403);
            status == 204
        });
    }
    assert_eq!(anonymous_status(cluster.client(1)), 200);

    cluster.change_schema(1, "", CREATE_ROOT);
    wait::until_true("the second member closes", || {
        anonymous_status(cluster.client(1)) == 401
    });
}

#[test]
fn backup_closes_a_new_node_and_an_older_backup_does_not_open_the_secured_one() {
    let sandbox = secured_sandbox();

    for (backup, expected) in [("open", 200), ("secured", 401)] {
        let new = Sandbox::new();
        let output = restore(&new, &sandbox.path().join(backup));
        assert_eq!(
            output.contains("will require credentials"),
            expected == 401,
            "{output}"
        );
        assert_eq!(status_after_a_start(&new), expected, "{backup}");
    }

    restore(&sandbox, &sandbox.path().join("open"));
    assert_eq!(status_after_a_start(&sandbox), 401);
}

#[test]
fn restored_node_stays_closed_if_it_loses_its_catalog_before_its_first_start() {
    let new = Sandbox::new();
    restore(&new, &secured_sandbox().path().join("secured"));

    fs::remove_dir_all(new.path().join("meta")).unwrap();
    let (has_succeeded, output) = new.run_with_config(&["recover", "--from", "files"]);

    assert!(has_succeeded, "{output}");
    assert_eq!(status_after_a_start(&new), 403);
}

#[test]
fn merge_from_a_secured_backup_leaves_a_running_node_open() {
    let secured = secured_sandbox();
    let sandbox = Sandbox::new();
    let node = sandbox.start();

    for options in [&["--db", "d"][..], &["--merge"]] {
        let mut command = sandbox.command(&["restore", "--url", node.url(), "--from"]);
        tools::run(command.arg(secured.path().join("secured")).args(options));
    }

    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1]]);
    node.stop();
    assert_eq!(status_after_a_start(&sandbox), 200);
}

#[test]
fn node_with_only_its_data_files_left_stays_closed_and_takes_its_first_admin_only_locally() {
    let sandbox = secured_sandbox();
    for name in ["meta", "wal"] {
        fs::remove_dir_all(sandbox.path().join(name)).unwrap();
    }
    let (has_succeeded, output) = sandbox.run_with_config(&["recover", "--from", "files"]);
    assert!(has_succeeded, "{output}");
    let node = sandbox.start();
    let client = node.client();
    assert_eq!(anonymous_status(client), 403);

    let proxied = [("X-Forwarded-For", "192.0.2.7")];
    let setup = client.send("POST", "/api/v2/setup", &proxied, SETUP);
    assert_eq!(setup.unwrap().status, 403);
    let refusal = send_query(client, CREATE_ROOT, &proxied);
    assert_eq!(refusal.status, 403);

    let message = refusal.json()["error"]
        .as_str()
        .unwrap()
        .replace('…', "own");
    advice::follow_against(&message, "hyperbytedb query", node.url());
    let reply = send_query(
        client,
        "SELECT v FROM m",
        &[("Authorization", "Token admin:own")],
    );
    assert!(reply.text().contains("values"), "{}", reply.text());
}

#[test]
fn page_of_another_machine_cannot_create_the_first_admin_through_a_local_browser_in_namespace() {
    let script = format!(
        r#"export HYPERBYTEDB__SERVER__BIND_ADDRESS=0.0.0.0
        HYPERBYTEDB__AUTH__ENABLED=false hyperbytedb serve >node.log 2>&1 &
        {WAIT_UNTIL_READY}
        hyperbytedb influx -execute 'CREATE DATABASE d'
        hyperbytedb influx -database d -execute 'INSERT m v=1'
        kill $! && wait $!

        HYPERBYTEDB__AUTH__ENABLED=true hyperbytedb serve >node.log 2>&1 &
        {WAIT_UNTIL_READY}
        for page in 10.0.0.9 localhost; do
            curl -so /dev/null -w "$page %{{http_code}}\n" -H "Origin: http://$page:8000" \
                --data-urlencode "q={CREATE_ROOT}" 127.0.0.1:8086/query
        done"#
    );

    let output = IsolatedShell::create().run(&script);

    assert_output_matches(&output, "10.0.0.9 403\nlocalhost 200");
}

#[test]
fn empty_node_takes_its_first_admin_through_a_proxy() {
    let node = Sandbox::new().with("auth", "enabled", "true").start();

    let reply = send_query(
        node.client(),
        CREATE_ROOT,
        &[("X-Forwarded-For", "192.0.2.7")],
    );

    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(anonymous_status(node.client()), 401);
}

#[test]
fn setup_turns_authentication_on_at_once_and_for_good_but_an_invalid_one_does_not() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let invalid = SETUP.replace('}', r#", "retentionPeriodSeconds": 1}"#);
    let reply = client
        .send("POST", "/api/v2/setup", &[], &*invalid)
        .unwrap();
    assert!((400..500).contains(&reply.status), "{}", reply.text());
    assert_eq!(anonymous_status(client), 200);

    assert_eq!(set_up(client).status, 201);

    for (token, expected) in [("Token t", 200), ("Token made-up", 401)] {
        let reply = send_query(client, "SHOW DATABASES", &[("Authorization", token)]);
        assert_eq!(reply.status, expected, "{token}");
    }
    node.kill();
    assert_eq!(status_after_a_start(&sandbox), 401);
}

#[test]
fn setup_of_an_open_node_with_points_is_refused_until_its_owner_sets_the_key() {
    for (value, expected) in [("true", 401), ("false", 200)] {
        let mut sandbox = Sandbox::new();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE d");
        node.client().write("d", "m v=1 1");

        let refusal = set_up(node.client());
        assert_eq!(refusal.status, 422);
        let advised = format!("auth.enabled = {value}");
        assert!(refusal.text().contains(&advised), "{}", refusal.text());
        assert_eq!(anonymous_status(node.client()), 200);
        node.stop();

        sandbox.set("auth", "enabled", value);
        let node = sandbox.start();
        assert_eq!(set_up(node.client()).status, 201);
        assert_eq!(anonymous_status(node.client()), expected);
    }
}

#[test]
fn setup_in_a_cluster_needs_a_secret_and_then_closes_every_member() {
    let mut cluster = Cluster::new(2).with_elections().start_all();
    let refusal = set_up(cluster.client(0));
    assert!(
        refusal.text().contains("cluster.secret"),
        "{}",
        refusal.text()
    );
    assert_eq!(anonymous_status(cluster.client(0)), 200);

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.set("cluster", "secret", "\"what-both-share\"");
    let cluster = cluster.start_all();
    wait::until("the set-up succeeds", || {
        (set_up(cluster.client(0)).status == 201).then_some(())
    });

    assert_eq!(
        [0, 1].map(|index| anonymous_status(cluster.client(index))),
        [401; 2]
    );
}

#[test]
fn member_without_the_setting_follows_the_others_even_after_a_wipe_unless_it_says_false() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    cluster.nodes[2].sandbox.set("auth", "enabled", "false");
    let mut cluster = cluster.start_all();
    cluster.change_schema(0, "", CREATE_ROOT);
    let wait_until_closed = |cluster: &Cluster| {
        wait::until("the second member closes", || {
            (anonymous_status(cluster.client(1)) == 401).then_some(())
        });
    };

    cluster.nodes[0].kill();
    cluster.nodes[0].sandbox.set("auth", "enabled", "true");
    cluster.nodes[0].start();
    wait_until_closed(&cluster);
    assert_eq!(anonymous_status(cluster.client(2)), 200);

    cluster.nodes[1].wipe();
    cluster.nodes[1].start();
    wait_until_closed(&cluster);
}

#[test]
fn member_without_the_setting_closes_while_another_member_is_down() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    let mut cluster = cluster.start_all();
    cluster.change_schema(0, "", CREATE_ROOT);

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes[0].sandbox.set("auth", "enabled", "true");
    cluster.nodes[0].start();
    cluster.nodes[1].start();

    wait::until("the second member closes", || {
        (anonymous_status(cluster.client(1)) == 401).then_some(())
    });
}
