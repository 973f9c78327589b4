//! What a node says when a retention policy is shortened.

use std::time::SystemTime;

use process_tests::{Client, Node, Sandbox, advice};
use serde_json::json;

const DAY_SECONDS: u64 = 86_400;

/// Starts a node whose database `d` has points of these ages in days, each in a series of its own.
fn start_with_ages(sandbox: &Sandbox, ages: &[u64]) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    for age in ages {
        let seconds = now - age * DAY_SECONDS;
        node.client()
            .write("d", &format!("m,age={age} v=1 {seconds}000000000"));
    }
    node
}

/// Returns the statement's warning, if it has one.
fn set_duration(client: &Client, duration: &str) -> Option<String> {
    let response = client.query(
        "",
        &format!("ALTER RETENTION POLICY autogen ON d DURATION {duration}"),
    );
    let text = response["results"][0]["messages"][0]["text"].as_str();
    text.map(str::to_string)
}

#[test]
fn shortening_says_how_long_it_waits_and_its_advice_brings_the_points_back() {
    let sandbox = Sandbox::new().with("storage", "disk_min_free_mb", "1");
    let node = start_with_ages(&sandbox, &[1, 30]);
    let client = node.client();
    client.flush();

    let warning = set_duration(client, "14d").unwrap();
    for part in ["stay on disk until 2", "set the duration to INF again"] {
        assert!(warning.contains(part), "{warning}");
        assert!(sandbox.log().contains(part), "{}", sandbox.log());
    }
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);

    assert_eq!(set_duration(client, "INF"), None);
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 2);
}

#[test]
fn shortening_that_hides_no_point_is_logged_but_adds_no_message() {
    let sandbox = Sandbox::new();
    let node = start_with_ages(&sandbox, &[1, 30, 60]);
    let client = node.client();
    assert_eq!(set_duration(client, "90d"), None);
    assert!(set_duration(client, "50d").is_some());

    // The oldest point is hidden already, and the next one is deleted.
    assert_eq!(set_duration(client, "40d"), None);
    let _deleted = client.query("d", "DELETE FROM m WHERE age = '30'");
    assert_eq!(set_duration(client, "20d"), None);
    assert_eq!(sandbox.log().matches("now hides points").count(), 4);
}

#[test]
fn shortening_promises_no_wait_if_a_disk_is_short_or_nothing_is_removed() {
    let sandbox = Sandbox::new().with("retention", "enabled", "false");
    let node = start_with_ages(&sandbox, &[30]);
    let warning = set_duration(node.client(), "20d").unwrap();
    assert!(warning.contains("retention.enabled is false"), "{warning}");
    assert_eq!(set_duration(node.client(), "INF"), None);
    node.stop();

    let sandbox = sandbox.with("retention", "enabled", "true").with(
        "storage",
        "disk_min_free_mb",
        "1000000000",
    );
    let node = sandbox.start_unready();
    let warning = set_duration(node.client(), "20d").unwrap();
    assert!(warning.contains("cannot be taken back"), "{warning}");
}

#[test]
fn shortening_below_the_interval_of_a_query_is_refused_until_its_advice_is_followed() {
    let sandbox = Sandbox::new();
    let node = start_with_ages(&sandbox, &[1]);
    let client = node.client();
    client.run(
        "CREATE DATABASE e; \
         CREATE CONTINUOUS QUERY daily ON d BEGIN SELECT sum(v) INTO e..days FROM m GROUP BY time(1d) END; \
         CREATE CONTINUOUS QUERY own ON e BEGIN SELECT sum(v) INTO years FROM days GROUP BY time(1y) END; \
         CREATE CONTINUOUS QUERY \"per month\" ON e BEGIN \
         SELECT sum(v) INTO months FROM (SELECT v FROM d..m) GROUP BY time(1mo) END",
    );
    let token = [("Authorization", "Token any")];
    let buckets = client
        .send("GET", "/api/v2/buckets?name=d", &token, ())
        .unwrap()
        .json();
    let by_id = buckets["buckets"][0]["links"]["self"].as_str().unwrap();
    let patch = |path: &str, headers: &[(&str, &str)], days: u64| {
        let body = json!({"retentionRules": [{"everySeconds": days * DAY_SECONDS}]});
        client
            .send("PATCH", path, headers, body.to_string())
            .unwrap()
    };

    assert_eq!(set_duration(client, "30d"), None);
    assert_eq!(patch(by_id, &token, 29).status, 200);
    let refusal = client.query_error("", "ALTER RETENTION POLICY autogen ON d DURATION 28d");
    for reply in [
        patch(by_id, &token, 28),
        patch("/api/v2/buckets/d%2Fautogen", &[], 28),
    ] {
        assert!((400..500).contains(&reply.status), "{}", reply.text());
        assert!(
            reply.text().contains("DROP CONTINUOUS QUERY"),
            "{}",
            reply.text()
        );
    }
    assert_eq!(
        client.rows("d", "SHOW RETENTION POLICIES")[0][1],
        "696h0m0s"
    );

    client.run(advice::find(&refusal, "DROP CONTINUOUS QUERY"));
    assert_eq!(set_duration(client, "7d"), None);
}
