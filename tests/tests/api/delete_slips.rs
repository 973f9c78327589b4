//! A delete that is evidently not what was meant is refused, and the advised statement does what probably was.

use process_tests::{Client, Node, Sandbox, advice};
use serde_json::json;

/// 2020-09-13T12:26:40Z.
const START_S: u64 = 1_600_000_000;

/// Has ten points of `m`, one each second, alternately of the hosts `h0` and `h1`.
fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d; CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    write_points(node.client());
    node
}

fn write_points(client: &Client) {
    let line = |index: u64| format!("m,host=h{} v=1 {}000000000\n", index % 2, START_S + index);
    client.write("d", &(0..10).map(line).collect::<String>());
}

fn write_to_archive(client: &Client, series: &str) {
    let line = format!("{series} v=1 {START_S}000000000");
    let reply = client.send("POST", "/write?db=d&rp=archive", &[], line);
    assert_eq!(reply.unwrap().status, 204);
}

/// Runs statements that must succeed.
fn delete(client: &Client, statements: &str) {
    let response = client.query("d", statements).to_string();
    assert!(!response.contains("error"), "{statements}: {response}");
}

fn count(client: &Client, source: &str) -> usize {
    client.rows("d", &format!("SELECT v FROM {source}")).len()
}

#[test]
fn slip_in_a_time_deletes_nothing_is_logged_and_names_the_spelling_that_was_meant() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();

    for (comparison, slip, meant, remaining) in [
        ("time >=", "1600000008", "1600000008s", 8),
        ("time >=", "1600000008000", "1600000008000ms", 8),
        ("time >=", "1600000008ms", "'1970-01-19T12:26:40.008Z'", 0),
        ("time >", "-3600", "now() - 1h", 10),
        ("time >", "-1d - 1h", "now() - 1h", 10),
        ("time >", "30m", "now() - 1h", 10),
        ("time >", "20260922120000", "now() - 1h", 10),
        ("time < now() -", "30 * 86400", "2592000s", 0),
        ("time < now() -", "2592000000", "2592000000ms", 0),
        ("time >", "-1h", "now() - 1h", 10),
        ("time >", "2026-09-22", "'2026-09-22'", 10),
        ("time < now() -", "9000", "9000d", 10),
        ("host = 'h0' AND time >=", "(1600000008)", "1600000008s", 9),
    ] {
        write_points(client);
        for sources in ["FROM m", "FROM autogen./m/", ""] {
            let error =
                client.query_error("d", &format!("DELETE {sources} WHERE {comparison} {slip}"));
            assert!(error.contains(meant), "{error}");
            assert_eq!(count(client, "m"), 10, "{error}");
        }

        delete(client, &format!("DELETE FROM m WHERE {comparison} {meant}"));
        assert_eq!(count(client, "m"), remaining, "{meant}");
        client.flush();
    }
    let log = sandbox.log();
    let is_logged =
        |line: &str| line.contains("time >= 1600000008 db=d") && line.contains("refused");
    assert!(log.lines().any(is_logged), "{log}");
}

#[test]
fn small_times_are_accepted_where_they_are_no_slip_or_reach_only_1970() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.write("d", "tiny v=1 1000000000\ntiny v=2 2000000000");

    delete(client, "DELETE FROM tiny WHERE time >= 2000000000");
    delete(
        client,
        "DELETE WHERE time >= 1600000000 AND time < 1600000008",
    );
    assert_eq!((count(client, "tiny"), count(client, "m")), (1, 10));

    for condition in [
        "time > 1",
        "time < now() - 86400000000000",
        "time < now() - 60000000000",
        "time > '1970-01-02'",
        "1 = 1",
        "'1' = '1'",
    ] {
        delete(client, &format!("DELETE FROM m WHERE {condition}"));
        assert_eq!(count(client, "m"), 0, "{condition}");
        write_points(client);
    }

    let all = json!({"start": "1970-01-01T00:00:01Z", "stop": "2100-01-01T00:00:00Z"});
    let reply = client.send("POST", "/api/v2/delete?bucket=d", &[], all.to_string());
    assert_eq!(reply.unwrap().status, 200);
    assert_eq!((count(client, "tiny"), count(client, "m")), (0, 0));
}

#[test]
fn key_in_single_quotes_deletes_nothing_and_its_advice_spares_the_named_host() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();

    for (verb, condition) in [
        ("DELETE", "'host' != 'h1'"),
        ("DELETE", "time < now() AND ('host' <> 'h1')"),
        ("DROP SERIES", "'host' != 'h1'"),
        ("DROP SERIES", "host = 'h0' OR 'host' != 'h1'"),
    ] {
        write_points(client);
        let error = client.query_error("d", &format!("{verb} FROM m WHERE {condition}"));
        assert_eq!(count(client, "m"), 10, "{error}");

        delete(client, advice::find(&error, verb));
        assert_eq!(count(client, "m WHERE host = 'h1'"), 5, "{error}");
        assert_eq!(count(client, "m"), 5, "{error}");
    }
}

#[test]
fn delete_of_all_hosts_but_one_spares_measurements_and_roll_ups_without_hosts() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.write("d", "weather,city=Oslo v=1 1");
    write_to_archive(client, "m");
    let counts = || ["m", "archive.m", "weather"].map(|source| count(client, source));

    for (verb, rest) in [
        ("DROP SERIES", "WHERE host != 'h1'"),
        ("DELETE", "FROM m WHERE host !~ /h1/ OR host = 'gone'"),
    ] {
        let error = client.query_error("d", &format!("{verb} {rest}"));
        assert!(error.contains("has no tag \"host\""), "{error}");
        assert_eq!(counts(), [10, 1, 1]);

        delete(client, advice::find(&error, verb));
        assert_eq!(counts(), [5, 1, 1], "{error}");
        write_points(client);
    }

    delete(client, "DELETE FROM autogen.m WHERE host != 'h1'");
    assert_eq!(counts(), [5, 1, 1]);

    // The advice keeps the meaning of the other comparisons, and of a search for series without the tag.
    client.write("d", "m v=1 1");
    for (statement, expected) in [
        ("DELETE FROM m WHERE host = ''", [5, 1, 1]),
        ("DELETE WHERE host != 'h1' OR city = 'Oslo'", [5, 1, 0]),
    ] {
        let error = client.query_error("d", statement);
        delete(client, advice::find(&error, "DELETE"));
        assert_eq!(counts(), expected, "{error}");
    }
}

#[test]
fn series_that_a_delete_has_emptied_cause_no_refusal_of_the_next_one() {
    let sandbox = Sandbox::new().with_variable("HYPERBYTEDB_TEST_WORKER_DELAY_MS", "500");
    let node = start(&sandbox);
    let client = node.client();
    client.write("d", "weather,city=Oslo v=1 1\ngone v=1 1");

    delete(
        client,
        "DELETE FROM gone WHERE time < 2; DELETE FROM gone WHERE v > 1",
    );
    delete(
        client,
        "DELETE FROM weather WHERE city = 'Oslo'; DROP SERIES WHERE host != 'h1'",
    );

    assert_eq!(count(client, "m"), 5);
}

const OLD: &str = "WHERE time < now() - 30d";

fn assert_roll_up_is_deleted_only_if_it_is_named(client: &Client) {
    let counts = || ["m", "archive.m"].map(|source| count(client, source));

    for (sources, lower_bound) in [("FROM m", ""), ("FROM /m/", "AND time > 0"), ("", "")] {
        write_points(client);
        write_to_archive(client, "m,host=h0");
        let error = client.query_error("d", &format!("DELETE {sources} {OLD} {lower_bound}"));
        assert_eq!(counts(), [10, 1], "{error}");

        let (for_raw_points, for_all) = error.split_once(", or ").expect(&error);
        delete(client, advice::find(for_raw_points, "DELETE"));
        assert_eq!(counts(), [0, 1], "{error}");

        write_points(client);
        delete(client, advice::find(for_all, "DELETE"));
        assert_eq!(counts(), [0, 0], "{error}");
    }
}

#[test]
fn delete_of_old_raw_points_spares_the_roll_up_of_a_continuous_query() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();

    // Without a job, the other policy is no roll-up.
    write_to_archive(client, "m,host=h0");
    delete(client, &format!("DELETE FROM m {OLD}"));
    assert_eq!(count(client, "archive.m"), 0);

    client.run(
        "CREATE CONTINUOUS QUERY hourly ON d BEGIN SELECT mean(v) AS v INTO archive.:MEASUREMENT FROM /.*/ \
         GROUP BY time(1h), * END",
    );
    assert_roll_up_is_deleted_only_if_it_is_named(client);

    // A wrong reading or a whole series is wrong in the roll-up too.
    for statement in [
        format!("DELETE FROM m WHERE time >= {START_S}s AND time < now()"),
        "DELETE FROM m WHERE host = 'h0'".to_string(),
        format!("DELETE FROM only_there {OLD}; DELETE FROM m"),
    ] {
        write_points(client);
        write_to_archive(client, "m,host=h0");
        write_to_archive(client, "only_there");
        delete(client, &statement);
        assert_eq!(count(client, "archive.m"), 0, "{statement}");
    }
    assert_eq!(count(client, "archive.only_there"), 0);
}

#[test]
fn delete_of_old_raw_points_spares_the_roll_up_of_a_task() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let flux = r#"option task = {name: "hourly", every: 1h}
        from(bucket: "d/autogen") |> range(start: -1h) |> aggregateWindow(every: 1h, fn: mean) |> to(bucket: "d/archive")"#;
    let task = json!({ "flux": flux }).to_string();
    let reply = node
        .client()
        .send("POST", "/api/v2/tasks", &[], task)
        .unwrap();
    assert_eq!(reply.status, 201, "{}", reply.text());

    assert_roll_up_is_deleted_only_if_it_is_named(node.client());
}

#[test]
fn roll_up_that_is_the_source_of_another_one_is_not_advised_as_raw_points() {
    for daily in ["a_daily", "z_daily"] {
        let sandbox = Sandbox::new();
        let node = start(&sandbox);
        let client = node.client();
        client.run("CREATE RETENTION POLICY ages ON d DURATION INF REPLICATION 1");
        for (name, source, target) in [(daily, "archive", "ages"), ("hourly", "autogen", "archive")]
        {
            client.run(&format!(
                "CREATE CONTINUOUS QUERY {name} ON d BEGIN SELECT mean(v) AS v INTO {target}.m FROM {source}.m GROUP BY time(1h) END"
            ));
        }
        let line = format!("m v=1 {START_S}000000000");
        client
            .send("POST", "/write?db=d&rp=ages", &[], line)
            .unwrap();

        assert_roll_up_is_deleted_only_if_it_is_named(client);
    }
}

#[test]
fn archive_that_no_job_fills_is_not_advised_as_raw_points() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("CREATE RETENTION POLICY imported ON d DURATION INF REPLICATION 1");
    client.run("CREATE CONTINUOUS QUERY hourly ON d BEGIN SELECT mean(v) AS v INTO archive.m FROM m GROUP BY time(1h) END");
    write_to_archive(client, "m");
    let line = format!("m v=1 {START_S}000000000");
    client
        .send("POST", "/write?db=d&rp=imported", &[], line)
        .unwrap();

    let error = client.query_error("d", &format!("DELETE FROM m {OLD}"));
    delete(client, advice::find(&error, "DELETE"));

    assert_eq!(
        ["m", "archive.m", "imported.m"].map(|source| count(client, source)),
        [0, 1, 1]
    );
}

#[test]
fn roll_up_in_a_mapped_bucket_is_spared_too() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("DROP RETENTION POLICY archive ON d");
    let post = |path: &str, body: serde_json::Value| {
        let reply = client
            .send(
                "POST",
                path,
                &[("Authorization", "Token any")],
                body.to_string(),
            )
            .unwrap();
        assert_eq!(reply.status, 201, "{}", reply.text());
        reply.json()
    };
    let organization = client.get("/api/v2/orgs").json()["orgs"][0]["id"].take();
    let bucket = post(
        "/api/v2/buckets",
        json!({"name": "longterm", "orgID": organization}),
    );
    post(
        "/api/v2/dbrps",
        json!({"bucketID": bucket["id"], "orgID": bucket["orgID"], "database": "d", "retention_policy": "archive", "default": false}),
    );
    let flux = r#"option task = {name: "hourly", every: 1h}
        from(bucket: "d/autogen") |> range(start: -1h) |> to(bucket: "longterm")"#;
    post("/api/v2/tasks", json!({ "flux": flux }));

    assert_roll_up_is_deleted_only_if_it_is_named(client);
}
