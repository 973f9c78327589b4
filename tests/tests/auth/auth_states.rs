//! Authentication in a cluster with fresh, wiped, restored or removed nodes. If the cluster has an admin, none of these
//! nodes may let an unauthenticated client create a first admin.

use process_tests::client::url_encode;
use process_tests::cluster::{STATE_DIRS, wipe};
use process_tests::{Client, Cluster, Reply, wait};

const ADMIN_TOKEN: &str = "Token root:pw";
const CREATE_ROGUE_ADMIN: &str = "CREATE USER x WITH PASSWORD 'x' WITH ALL PRIVILEGES";

/// Routes that require a user.
const ROUTES: [(&str, &str, &str); 14] = [
    ("GET", "/query?q=SHOW%20DATABASES", ""),
    ("POST", "/write?db=d", "m v=1 1"),
    ("POST", "/api/v2/write?bucket=d", "m v=1 1"),
    ("GET", "/prometheus/d/api/v1/query?query=1", ""),
    ("POST", "/prometheus/d/api/v1/write", "\0"),
    ("POST", "/api/v1/warnings?q=DROP%20DATABASE%20d", ""),
    ("GET", "/api/v2/buckets", ""),
    ("GET", "/api/v1/session", ""),
    ("GET", "/metrics", ""),
    ("GET", "/debug/vars", ""),
    ("GET", "/api/v1/storage", ""),
    ("GET", "/api/v1/backup", ""),
    ("POST", "/cluster/membership/remove-node", "{}"),
    ("POST", "/cluster/accept-loss", "{}"),
];

fn send(client: &Client, (method, target, body): (&str, &str, &str), token: &str) -> Reply {
    let headers = [("Authorization", token)];
    let headers = &headers[..usize::from(!token.is_empty())];
    client.send(method, target, headers, body).unwrap()
}

fn run_as(client: &Client, token: &str, statement: &str) -> Reply {
    let target = format!("/query?q={}", url_encode(statement));
    send(client, ("POST", &target, ""), token)
}

/// Requests every route and tries to create an admin, both without credentials and as an unknown user. Each status must
/// be 401 or 503. Returns the highest one.
fn unauthenticated_status(client: &Client, state: &str) -> u16 {
    let create = format!("/query?q={}", url_encode(CREATE_ROGUE_ADMIN));
    let create = ("POST", create.as_str(), "");
    let mut max_status = None;
    for route in [create].into_iter().chain(ROUTES) {
        for token in ["", "Token x:x"] {
            let status = send(client, route, token).status;
            assert!([401, 503].contains(&status), "{state}: {route:?} {status}");
            max_status = max_status.max(Some(status));
        }
    }
    max_status.unwrap()
}

/// Routes with their expected status for three users: a reader of database `d`, a writer of `d`, and the admin.
const EXPECTED_STATUSES: [(&str, &str, &str, [u16; 3]); 7] = [
    ("GET", "/query?db=d&q=SHOW%20SERIES", "", [200, 403, 200]),
    ("GET", "/query?q=SHOW%20USERS", "", [403, 403, 200]),
    ("POST", "/write?db=d", "m v=1 1", [403, 204, 204]),
    ("GET", "/api/v1/session", "", [200, 200, 200]),
    ("GET", "/debug/vars", "", [403, 403, 200]),
    ("GET", "/api/v1/storage", "", [403, 403, 200]),
    ("GET", "/cluster/nodes", "", [403, 403, 200]),
];

/// Checks that users have the same privileges as on any other node.
fn check_privileges(client: &Client, state: &str) {
    for (method, target, body, statuses) in EXPECTED_STATUSES {
        for (token, expected) in ["Token reader:pw", "Token writer:pw", ADMIN_TOKEN]
            .iter()
            .zip(statuses)
        {
            // A write is denied only once a leader has confirmed the node's schema.
            let response = wait::until(target, || {
                Some(send(client, (method, target, body), token))
                    .filter(|reply| reply.status != 503 || expected != 403)
            });
            let text = response.text();
            assert_eq!(
                response.status, expected,
                "{state}: {target} for {token}: {text}"
            );
        }
    }
}

/// A cluster with an admin and two other users.
fn cluster_with_users() -> Cluster {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("metrics", "require_auth", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    // A single node cannot know whether the others have an admin.
    cluster.nodes[0].start();
    assert_eq!(
        unauthenticated_status(cluster.client(0), "fresh, without the others"),
        503
    );
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    wait::until("the first admin is created", || {
        let create = "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES";
        (run_as(cluster.client(1), "", create).status == 200).then_some(())
    });
    for statement in [
        "CREATE DATABASE d",
        "CREATE USER reader WITH PASSWORD 'pw'; GRANT READ ON d TO reader",
        "CREATE USER writer WITH PASSWORD 'pw'; GRANT WRITE ON d TO writer",
    ] {
        assert_eq!(
            run_as(cluster.client(1), ADMIN_TOKEN, statement).status,
            200
        );
    }
    wait::until("all nodes have the users", || {
        let grants =
            |index| run_as(cluster.client(index), ADMIN_TOKEN, "SHOW GRANTS FOR writer").text();
        (0..3)
            .all(|index| grants(index).contains("WRITE"))
            .then_some(())
    });
    cluster
}

fn assert_no_rogue_admin(cluster: &Cluster) {
    for node in cluster.nodes.iter().filter(|node| node.is_running()) {
        let users = run_as(node.client(), ADMIN_TOKEN, "SHOW USERS").text();
        assert!(
            users.contains("root") && !users.contains("\"x\""),
            "{users}"
        );
    }
}

#[test]
fn wiped_node_rejects_new_first_admin() {
    let mut cluster = cluster_with_users();
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &STATE_DIRS);
    cluster.nodes[2].start_database();
    assert_eq!(unauthenticated_status(cluster.client(2), "emptied"), 503);
    // The wiped node cannot authenticate the cluster's admin either.
    assert_eq!(
        run_as(cluster.client(2), ADMIN_TOKEN, "SHOW USERS").status,
        503
    );
    cluster.nodes[2].start_replicator();
    wait::until("it knows the users of the cluster", || {
        (unauthenticated_status(cluster.client(2), "joining") == 401).then_some(())
    });
    wait::until("the admin can authenticate", || {
        let response = run_as(cluster.client(2), ADMIN_TOKEN, "SHOW USERS");
        (response.status == 200).then_some(())
    });
    assert_no_rogue_admin(&cluster);
    wait::until("it has the data of the others", || {
        let response = run_as(cluster.client(2), ADMIN_TOKEN, "SHOW SERIES ON d");
        (response.status == 200).then_some(())
    });
    check_privileges(cluster.client(2), "joined");
}

#[test]
fn removed_or_restored_node_rejects_new_first_admin() {
    let mut cluster = cluster_with_users();
    let directory = tempfile::tempdir().unwrap();
    // Backs up a standalone node that never had a user.
    let standalone = process_tests::Sandbox::new();
    let node = standalone.start();
    node.client().run("CREATE DATABASE d");
    let backup_dir = directory.path().display().to_string();
    let backup = standalone.command(&["backup", "--to", &backup_dir, "--url", node.url()]);
    assert!({ backup }.status().unwrap().success());

    let removal_body = format!(r#"{{"node_id":3,"addr":"{}"}}"#, cluster.nodes[2].address);
    let remove = (
        "POST",
        "/cluster/membership/remove-node",
        removal_body.as_str(),
    );
    wait::until("the node is removed", || {
        let response = send(cluster.client(0), remove, ADMIN_TOKEN);
        (response.status == 200).then_some(())
    });
    // It can no longer ask its cluster about unknown credentials, so those may get 503.
    unauthenticated_status(cluster.client(2), "removed");
    check_privileges(cluster.client(0), "member");

    cluster.nodes[1].kill();
    let sandbox = &cluster.nodes[1].sandbox;
    wipe(sandbox.path(), &STATE_DIRS);
    let config = sandbox.write_config().display().to_string();
    let restore = sandbox.command(&["restore", "--from", &backup_dir, "--config", &config]);
    assert!({ restore }.status().unwrap().success());
    cluster.nodes[1].start_database();
    assert_eq!(unauthenticated_status(cluster.client(1), "restored"), 503);
}
