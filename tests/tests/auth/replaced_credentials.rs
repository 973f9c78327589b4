//! Changes that are requested with a password which has been replaced, or by an administrator who has been dropped.

use std::fs;

use process_tests::client::url_encode;
use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, Node, Sandbox, tools, wait};
use proto::error::NOT_CHANGED;

use crate::late_requests::{PendingRequest, post, run};

/// The bcrypt hash of `secret`, as a migration brings it.
const BCRYPT_HASH: &str = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
const REFUSAL: &str = "the password of this request is no longer valid";
const ACCEPT_LOSS: &str = r#"{"db":"d","measurement":"m"}"#;

fn create_admin(name: &str) -> String {
    format!("CREATE USER {name} WITH PASSWORD 'p' WITH ALL PRIVILEGES")
}

fn form(statements: &str) -> String {
    format!("q={}", url_encode(statements))
}

fn start_node() -> Node {
    let node = Sandbox::new().with("auth", "enabled", "true").start();
    node.client().run(&create_admin("root"));
    node
}

fn database(cluster: &Cluster, index: usize) -> &Node {
    cluster.nodes[index].database.as_ref().unwrap()
}

/// Runs statements as `root`, and repeats them while there is no leader.
fn insist(node: &Node, statements: &str) {
    wait::until(statements, || {
        let target = format!("/query?{}", form(statements));
        (post(node, "root", &target, "").status == 200).then_some(())
    });
}

/// A cluster whose nodes all vote, and know the administrators `root`, `anna` and `bert`, and a point in `d`.
fn start_cluster(count: usize) -> Cluster {
    let mut cluster = Cluster::on_own_addresses(count).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"shared\"");
    cluster.nodes.iter_mut().for_each(ClusterNode::start);

    let node = database(&cluster, 0);
    for name in ["root", "anna", "bert"] {
        insist(node, &create_admin(name));
    }
    insist(node, "CREATE DATABASE d");
    assert_eq!(post(node, "root", "/write?db=d", "m v=1 1").status, 204);
    let mut status = cluster.nodes[0].command("cluster status --wait-equal 60 --user root");
    tools::run(status.env("HYPERBYTEDB_PASSWORD", "p"));
    cluster
}

#[test]
fn late_change_is_refused_if_its_password_was_replaced_but_not_if_it_was_only_rehashed() {
    let node = start_node();
    run(&node, &create_admin("anna"));
    run(&node, &create_admin("bert"));
    let create_migrated =
        format!("CREATE USER cleo WITH PASSWORD HASH '{BCRYPT_HASH}' WITH ALL PRIVILEGES");
    run(&node, &create_migrated);
    let [replaced, set_again, migrated] =
        [("anna", "p"), ("bert", "p"), ("cleo", "secret")].map(|(user, password)| {
            let target = format!("/query?u={user}&p={password}");
            PendingRequest::begin(&node, &target, &form(&format!("CREATE DATABASE by_{user}")))
        });

    run(
        &node,
        "SET PASSWORD FOR anna = 'new'; SET PASSWORD FOR bert = 'p'",
    );
    wait::until("the login has replaced the hash", || {
        let reply = post(
            &node,
            "root",
            &format!("/query?{}", form(&create_migrated)),
            "",
        );
        reply.text().contains("already exists").then_some(())
    });

    assert!(replaced.finish().contains(REFUSAL));
    for response in [set_again.finish(), migrated.finish()] {
        assert!(!response.contains("error"), "{response}");
    }
    let databases = run(&node, "SHOW DATABASES");
    let created = ["by_anna", "by_bert", "by_cleo"].map(|name| databases.contains(name));
    assert_eq!(created, [false, true, true]);
}

#[test]
fn late_change_of_a_session_is_refused_if_its_password_was_replaced() {
    let node = start_node();
    run(&node, &create_admin("anna"));
    // `anna:p`
    let login = [("Authorization", "Basic YW5uYTpw")];
    let reply = node
        .client()
        .send("POST", "/api/v2/signin", &login, ())
        .unwrap();
    let cookie = reply.header("set-cookie").split(';').next().unwrap();
    let headers = format!("Cookie: {cookie}\r\n");
    let pending =
        PendingRequest::begin_with_headers(&node, "/api/v2/users", &headers, r#"{"name":"extra"}"#);

    run(&node, "SET PASSWORD FOR anna = 'new'");

    let response = pending.finish();
    assert!(response.contains(REFUSAL), "{response}");
    assert!(!run(&node, "SHOW USERS").contains("extra"));
}

#[test]
fn request_goes_on_after_it_has_replaced_its_own_password() {
    let node = start_node();

    run(
        &node,
        "SET PASSWORD FOR root = 'new'; CREATE DATABASE d; SET PASSWORD FOR root = 'p'",
    );

    assert!(run(&node, "SHOW DATABASES").contains("\"d\""));
}

#[test]
fn node_that_lags_changes_nothing_for_a_replaced_password_or_a_dropped_administrator() {
    let cluster = start_cluster(3);
    let punctual = database(&cluster, 0);
    let lagging = database(&cluster, 2);
    let addition = format!(r#"{{"node_id":2,"addr":"{}"}}"#, cluster.nodes[1].address);
    let delete = r#"{"start":"1970-01-01T00:00:00Z","stop":"2000-01-01T00:00:00Z"}"#;
    let statement = form(&create_admin("extra"));
    let requests = [
        ("/cluster/membership/add-node?", addition.as_str()),
        ("/cluster/membership/remove-node?", r#"{"node_id":2}"#),
        ("/cluster/accept-loss?", ACCEPT_LOSS),
        ("/api/v1/migration/copy-user?", r#"{"password":"p"}"#),
        ("/api/v2/users?", r#"{"name":"extra"}"#),
        ("/api/v2/delete?bucket=d&", delete),
        ("/query?", statement.as_str()),
    ];

    cluster.nodes[2].signal_replicator("STOP");
    insist(punctual, "SET PASSWORD FOR anna = 'new'");
    insist(punctual, "DROP USER bert");
    let mut pending = Vec::new();
    for user in ["anna", "bert"] {
        for (path, body) in requests {
            let mut request = PendingRequest::begin(lagging, &format!("{path}u={user}&p=p"), body);
            request.send_body();
            pending.push((user, path, request));
        }
    }
    cluster.nodes[2].signal_replicator("CONT");

    for (user, path, request) in pending {
        let response = request.finish();
        let is_refused = match user {
            "anna" => response.contains(REFUSAL),
            _ => ["not an admin", "authorized"]
                .iter()
                .any(|words| response.contains(words)),
        };
        assert!(is_refused, "{user} at {path}: {response}");
    }
    assert!(!run(punctual, "SHOW USERS").contains("extra"));
    assert!(run(punctual, "SELECT v FROM d..m").contains("values"));
}

#[test]
fn removed_node_checks_an_administrator_against_its_own_users() {
    let cluster = start_cluster(2);
    let remove = || {
        let target = "/cluster/membership/remove-node?";
        post(database(&cluster, 1), "root", target, r#"{"node_id":2}"#)
    };

    let reply = remove();
    assert_eq!(reply.status, 200, "{}", reply.text());
    cluster.nodes[1].wait_for_state("removed");

    // The node no longer learns of changes.
    insist(database(&cluster, 0), "CREATE DATABASE later");
    assert_eq!(remove().status, 200);
}

#[test]
fn administrator_repeats_a_finished_removal_without_a_majority_but_begins_no_other() {
    let mut cluster = start_cluster(3);
    let remove = |cluster: &Cluster, node_id: u32| {
        let target = "/cluster/membership/remove-node?";
        let body = format!(r#"{{"node_id":{node_id}}}"#);
        post(database(cluster, 0), "root", target, &body)
    };
    let reply = remove(&cluster, 3);
    assert_eq!(reply.status, 200, "{}", reply.text());

    cluster.nodes[1..].iter_mut().for_each(ClusterNode::kill);

    let repeated = remove(&cluster, 3);
    assert_eq!(repeated.status, 200, "{}", repeated.text());

    let other = remove(&cluster, 2);
    assert_eq!(other.status, 503, "{}", other.text());
    assert!(other.text().contains(NOT_CHANGED), "{}", other.text());
}

#[test]
fn administrator_accepts_a_loss_without_a_leader_while_all_members_respond() {
    let mut cluster = start_cluster(2);
    let node = &mut cluster.nodes[1];
    node.kill_replicator();
    fs::remove_dir_all(node.sandbox.path().join("replicator")).unwrap();
    node.start_replicator();

    wait::eventually(|| {
        let reply = post(
            database(&cluster, 0),
            "root",
            "/cluster/accept-loss?",
            ACCEPT_LOSS,
        );
        assert_eq!(reply.status, 200, "{}", reply.text());
    });
}
