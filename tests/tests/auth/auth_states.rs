//! Authentication in a cluster with fresh, wiped, restored or expelled nodes. If the cluster has an admin, none of
//! these nodes may let a stranger become the first one.

use process_tests::client::encode;
use process_tests::cluster::{DISK, HEAL, wipe};
use process_tests::{Client, Cluster, Reply, wait};

const ADMIN: &str = "Token root:pw";
const INTRUDER: &str = "CREATE USER x WITH PASSWORD 'x' WITH ALL PRIVILEGES";

/// Routes that require a user.
const ROUTES: [(&str, &str, &str); 9] = [
    ("GET", "/query?q=SHOW%20DATABASES", ""),
    ("POST", "/write?db=d", "m v=1 1"),
    ("POST", "/api/v2/write?bucket=d", "m v=1 1"),
    ("GET", "/api/v2/buckets", ""),
    ("GET", "/metrics", ""),
    ("GET", "/debug/vars", ""),
    ("GET", "/api/v1/storage", ""),
    ("GET", "/api/v1/backup", ""),
    ("POST", "/cluster/membership/remove-node", "{}"),
];

fn send(client: &Client, (method, target, body): (&str, &str, &str), user: &str) -> Reply {
    let headers = [("Authorization", user)];
    let headers = &headers[..usize::from(!user.is_empty())];
    client.send(method, target, headers, body).unwrap()
}

fn run_as(client: &Client, user: &str, statement: &str) -> Reply {
    let target = format!("/query?q={}", encode(statement));
    send(client, ("POST", &target, ""), user)
}

/// Tries every route and tries to create an admin, both without credentials and with those of an unknown user. Returns
/// the status, which must be the same for all.
fn intrude(client: &Client, state: &str) -> u16 {
    let create = format!("/query?q={}", encode(INTRUDER));
    let create = ("POST", create.as_str(), "");
    let mut seen = None;
    for route in [create].into_iter().chain(ROUTES) {
        for user in ["", "Token x:x"] {
            let status = send(client, route, user).status;
            assert!([401, 503].contains(&status), "{state}: {route:?} {status}");
            seen = seen.max(Some(status));
        }
    }
    seen.unwrap()
}

/// The status of each route for a user who may read the database `d`, for one who may write to it, and for the admin.
const RIGHTS: [(&str, &str, &str, [u16; 3]); 6] = [
    ("GET", "/query?db=d&q=SHOW%20SERIES", "", [200, 403, 200]),
    ("GET", "/query?q=SHOW%20USERS", "", [403, 403, 200]),
    ("POST", "/write?db=d", "m v=1 1", [403, 204, 204]),
    ("GET", "/debug/vars", "", [403, 403, 200]),
    ("GET", "/api/v1/storage", "", [403, 403, 200]),
    ("GET", "/cluster/nodes", "", [403, 403, 200]),
];

/// Checks that users have the same privileges as on any other node.
fn check_rights(client: &Client, state: &str) {
    for (method, target, body, statuses) in RIGHTS {
        for (user, expected) in ["Token reader:pw", "Token writer:pw", ADMIN]
            .iter()
            .zip(statuses)
        {
            let answer = send(client, (method, target, body), user);
            let text = answer.text();
            assert_eq!(
                answer.status, expected,
                "{state}: {target} for {user}: {text}"
            );
        }
    }
}

/// A cluster with an admin and two other users.
fn guarded() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.set("auth", "enabled", "true");
    cluster.set("metrics", "require_auth", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    // A single node cannot know whether the others have an admin.
    cluster.nodes[0].start();
    assert_eq!(intrude(cluster.client(0), "fresh, without the others"), 503);
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    wait::until("the first administrator is made", HEAL, || {
        let create = "CREATE USER root WITH PASSWORD 'pw' WITH ALL PRIVILEGES";
        (run_as(cluster.client(1), "", create).status == 200).then_some(())
    });
    for statement in [
        "CREATE DATABASE d",
        "CREATE USER reader WITH PASSWORD 'pw'; GRANT READ ON d TO reader",
        "CREATE USER writer WITH PASSWORD 'pw'; GRANT WRITE ON d TO writer",
    ] {
        assert_eq!(run_as(cluster.client(1), ADMIN, statement).status, 200);
    }
    wait::until("all nodes know them", HEAL, || {
        let rights = |at| run_as(cluster.client(at), ADMIN, "SHOW GRANTS FOR writer").text();
        (0..3).all(|at| rights(at).contains("WRITE")).then_some(())
    });
    cluster
}

fn assert_no_intruder(cluster: &Cluster) {
    for node in cluster.nodes.iter().filter(|node| node.runs()) {
        let users = run_as(node.client(), ADMIN, "SHOW USERS").text();
        assert!(
            users.contains("root") && !users.contains("\"x\""),
            "{users}"
        );
    }
}

#[test]
fn an_emptied_node_takes_no_stranger_for_the_first_administrator() {
    let mut cluster = guarded();
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &DISK);
    cluster.nodes[2].start_database();
    assert_eq!(intrude(cluster.client(2), "emptied"), 503);
    // The cluster's admin cannot be authenticated there either.
    assert_eq!(run_as(cluster.client(2), ADMIN, "SHOW USERS").status, 503);
    cluster.nodes[2].start_replicator();
    wait::until("it knows the users of the cluster", HEAL, || {
        (intrude(cluster.client(2), "joining") == 401).then_some(())
    });
    wait::until("its administrator may come in", HEAL, || {
        let answer = run_as(cluster.client(2), ADMIN, "SHOW USERS");
        (answer.status == 200).then_some(())
    });
    assert_no_intruder(&cluster);
    wait::until("it has the data of the others", HEAL, || {
        let answer = run_as(cluster.client(2), ADMIN, "SHOW SERIES ON d");
        (answer.status == 200).then_some(())
    });
    check_rights(cluster.client(2), "joined");
}

#[test]
fn a_node_that_was_put_out_or_restored_takes_none_either() {
    let mut cluster = guarded();
    let place = tempfile::tempdir().unwrap();
    // A standalone node that never had a user, and its copy.
    let alone = process_tests::Sandbox::new();
    let node = alone.start();
    node.client().run("CREATE DATABASE d");
    let to = place.path().display().to_string();
    let copied = alone.command(&["backup", "--to", &to, "--url", node.url()]);
    assert!({ copied }.status().unwrap().success());

    let put_out = format!(r#"{{"node_id":3,"addr":"{}"}}"#, cluster.nodes[2].address);
    let remove = ("POST", "/cluster/membership/remove-node", put_out.as_str());
    wait::until("the node is put out", HEAL, || {
        let answer = send(cluster.client(0), remove, ADMIN);
        (answer.status == 200).then_some(())
    });
    assert_eq!(intrude(cluster.client(2), "put out"), 401);
    check_rights(cluster.client(0), "member");

    cluster.nodes[1].kill();
    let sandbox = &cluster.nodes[1].sandbox;
    wipe(sandbox.path(), &DISK);
    let config = sandbox.write_config().display().to_string();
    let restored = sandbox.command(&["restore", "--from", &to, "--config", &config]);
    assert!({ restored }.status().unwrap().success());
    cluster.nodes[1].start_database();
    assert_eq!(intrude(cluster.client(1), "restored"), 503);
}
