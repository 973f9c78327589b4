//! Tokens and users in a cluster.

use process_tests::client::url_encode;
use process_tests::cluster::ClusterNode;
use process_tests::{Client, Cluster, Reply, wait};

use serde_json::{Value, json};

use super::{Caller, OPERATOR, on_bucket, setup_body};

fn wait_for_status(description: &str, expected: u16, status: impl Fn() -> u16) {
    wait::until(description, || (status() == expected).then_some(()));
}

#[test]
fn revoked_token_is_dead_on_every_node_also_one_that_was_down_or_wiped() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-all-three-share\"");
    let operator = |cluster: &Cluster, index| Caller::new(cluster.client(index), OPERATOR);
    let set_up = |caller: Caller| caller.api("POST", "setup", &setup_body()).status;
    cluster.nodes[0].start();
    assert_eq!(set_up(operator(&cluster, 0)), 503);
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    // An attempt whose outcome was unknown may have succeeded.
    wait::until("the set-up is done", || {
        [201, 422]
            .contains(&set_up(operator(&cluster, 1)))
            .then_some(())
    });
    wait_for_status("every node votes", 204, || {
        let statuses = (0..3).map(|index| operator(&cluster, index).write("first", "m v=1").status);
        statuses.max().unwrap()
    });
    let bucket = operator(&cluster, 0).create_bucket("shared");
    let [(kept, _), (revoked, path)] =
        [(); 2].map(|()| operator(&cluster, 1).create_token(&[on_bucket("write", &bucket)]));
    let write = |cluster: &Cluster, index, token: &Caller| {
        let caller = Caller::new(cluster.client(index), &token.token);
        caller.write(&bucket, "m v=1").status
    };
    for index in 0..3 {
        wait_for_status("the token works", 204, || write(&cluster, index, &revoked));
    }

    cluster.nodes[2].kill();
    wait::until("the token is revoked", || {
        let reply = operator(&cluster, 0).api("DELETE", &path, &Value::Null);
        [204, 404].contains(&reply.status).then_some(())
    });
    cluster.nodes[2].start();
    for index in 0..3 {
        wait_for_status("the token is dead", 401, || {
            write(&cluster, index, &revoked)
        });
    }

    cluster.nodes[2].kill();
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    assert!([422, 503].contains(&set_up(operator(&cluster, 2))));
    wait_for_status("the other token is back", 204, || write(&cluster, 2, &kept));
    assert_eq!(write(&cluster, 2, &revoked), 401);
}

/// Starts a cluster with authentication, and returns it with the operator's caller for each node.
fn start_and_set_up(count: usize) -> (Cluster, Vec<Caller>) {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-all-nodes-share\"");
    cluster.nodes.iter_mut().for_each(ClusterNode::start);
    let operators: Vec<Caller> = (0..count)
        .map(|index| Caller::new(cluster.client(index), OPERATOR))
        .collect();
    wait::until("the set-up is done", || {
        let reply = operators[0].api("POST", "setup", &setup_body());
        [201, 422].contains(&reply.status).then_some(())
    });
    for operator in &operators {
        wait_for_status("the node is ready", 200, || {
            operator.client.get("/ready?max_lag=0s").status
        });
    }
    (cluster, operators)
}

#[test]
fn new_token_bucket_and_task_are_found_on_another_node_at_once() {
    let (_cluster, operators) = start_and_set_up(3);
    for round in 0..18 {
        let (creator, user) = (&operators[round % 3], &operators[(round + 1) % 3]);
        let name = format!("bucket{round}");
        let script = format!("from(bucket: \"{name}\") |> range(start: -1h)");
        let bucket = creator.create_bucket(&name);
        user.expect(200, "POST", "query", &json!({ "query": script }));

        let flux = format!("option task = {{name: \"t\", every: 1d}}\n{script}");
        let task = creator.expect(201, "POST", "tasks", &json!({ "flux": flux }));
        user.get(&format!("tasks/{}", task["id"].as_str().unwrap()));

        let (token, _) = creator.create_token(&[on_bucket("write", &bucket)]);
        assert_eq!(user.with(&token.token).write(&bucket, "m v=1").status, 204);
    }
}

#[test]
fn node_that_is_cut_off_answers_an_unknown_token_with_503() {
    let (mut cluster, operators) = start_and_set_up(2);
    let stranger = operators[0].with("unknown");
    assert_eq!(stranger.write("first", "m v=1").status, 401);

    cluster.nodes[1].kill();
    let reply = stranger.write("first", "m v=1");
    assert_eq!(reply.status, 503, "{}", reply.text());
    assert_eq!(operators[0].write("first", "m v=1").status, 204);
    let wrong_password = cluster
        .client(0)
        .get("/query?q=SHOW+DATABASES&u=root&p=wrong");
    assert_eq!(wrong_password.status, 401);
    let target = format!(
        "/query?q=DROP+DATABASE+first&u=any&p={}",
        url_encode(OPERATOR)
    );
    let refusal = cluster
        .client(0)
        .send("POST", &target, &[], ())
        .unwrap()
        .text();
    assert!(refusal.contains("the change was not made"), "{refusal}");

    cluster.nodes[1].start();
    wait_for_status("the token is refused", 401, || {
        stranger.write("first", "m v=1").status
    });
}

/// The routes that take line protocol, up to the name of the database.
const LINE_ROUTES: [&str; 3] = [
    "/write?db=",
    "/api/v2/write?bucket=",
    "/api/v3/write_lp?db=",
];

/// Executes statements as the operator, and retries while there is no leader.
fn execute(client: &Client, statements: &[&str]) {
    for statement in statements {
        let target = format!(
            "/query?u=any&p={}&q={}",
            url_encode(OPERATOR),
            url_encode(statement)
        );
        wait::eventually(|| {
            let text = client.send("POST", &target, &[], ()).unwrap().text();
            assert!(!text.contains("error"), "{statement}: {text}");
        });
    }
}

fn write_point(client: &Client, route: &str, database_and_login: &str) -> Reply {
    let target = format!("{route}{database_and_login}");
    client.send("POST", &target, &[], "m v=1").unwrap()
}

#[test]
fn lagging_node_answers_a_write_with_503_where_a_newer_schema_could_allow_it() {
    const NEWLY_ALLOWED: [&str; 4] = [
        "first&u=newcomer&p=secret",
        "first&u=rotated&p=second",
        "old&u=agent&p=secret",
        "new&u=agent&p=secret",
    ];
    let (mut cluster, operators) = start_and_set_up(3);
    let current = &operators[0].client;
    let lagging = &operators[2].client;
    let write = |database_and_login| write_point(lagging, LINE_ROUTES[0], database_and_login);
    execute(
        lagging,
        &[
            "CREATE DATABASE old",
            "CREATE USER agent WITH PASSWORD 'secret'",
            "CREATE USER rotated WITH PASSWORD 'secret' WITH ALL PRIVILEGES",
            "GRANT WRITE ON first TO agent",
        ],
    );
    wait::eventually(|| {
        let nodes = current.get(&format!("/cluster/nodes?u=any&p={}", url_encode(OPERATOR)));
        assert_eq!(nodes.text().matches("\"voter\"").count(), 3);
    });

    cluster.nodes[2].kill_replicator();
    execute(
        current,
        &[
            "CREATE DATABASE new",
            "CREATE USER newcomer WITH PASSWORD 'secret' WITH ALL PRIVILEGES",
            "SET PASSWORD FOR rotated = 'second'",
            "GRANT WRITE ON old TO agent",
            "GRANT WRITE ON new TO agent",
        ],
    );
    for route in LINE_ROUTES
        .into_iter()
        .chain(["/api/v1/prom/write?db=", "/api/v1/import?db="])
    {
        let replies = NEWLY_ALLOWED.map(|target| write_point(lagging, route, target));
        assert_eq!(
            replies.each_ref().map(|reply| reply.status),
            [503; 4],
            "{route}"
        );
        assert_eq!(
            replies[0].text(),
            replies[1].text(),
            "it reveals who exists"
        );
        assert_eq!(write_point(lagging, route, "first").status, 401, "{route}");
    }
    assert_eq!(write("first&u=agent&p=secret").status, 204);
    let broken_line = lagging.send("POST", "/write?db=first&u=agent&p=secret", &[], "m");
    assert_eq!(broken_line.unwrap().status, 400);

    cluster.nodes[2].start_replicator();
    for target in NEWLY_ALLOWED.into_iter().rev() {
        let status = wait::until(target, || {
            Some(write(target).status).filter(|status| *status != 503)
        });
        assert_eq!(status, 204, "{target}");
    }
    for (target, status) in [
        ("first&u=nobody&p=secret", 401),
        ("first&u=rotated&p=secret", 401),
        ("missing&u=agent&p=secret", 403),
        ("missing&u=newcomer&p=secret", 404),
    ] {
        wait_for_status(target, status, || write(target).status);
    }
}

#[test]
fn new_grant_is_not_denied_by_another_node_right_after_it() {
    let (_cluster, operators) = start_and_set_up(3);
    execute(
        &operators[0].client,
        &["CREATE USER agent WITH PASSWORD 'secret'"],
    );

    for round in 0..9 {
        let create = format!("CREATE DATABASE d{round}");
        let grant = format!("GRANT WRITE ON d{round} TO agent");
        execute(&operators[round % 3].client, &[&create, &grant]);

        let other = &operators[(round + 1) % 3].client;
        let target = format!("d{round}&u=agent&p=secret");
        let reply = wait::until(&target, || {
            Some(write_point(other, LINE_ROUTES[round / 3], &target))
                .filter(|reply| reply.status != 503)
        });
        assert_eq!(reply.status, 204, "{}", reply.text());
    }
}
