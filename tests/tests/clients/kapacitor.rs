//! Kapacitor, which subscribes to writes.

use process_tests::client::url_encode;
use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

use crate::replay::{results, rows, send};

fn query(client: &Client, statement: &str) -> process_tests::Reply {
    let target = format!("/query?db=&q={}&params=null", url_encode(statement));
    send(
        client,
        "POST",
        &target,
        &[
            ("User-Agent", "KapacitorInfluxDBClient"),
            ("Content-Type", ""),
        ],
        "",
    )
}

#[test]
fn subscription_is_created_listed_and_dropped() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let ping = send(client, "GET", "/ping?wait_for_leader=10s", &[], ());
    assert_eq!(ping.status, 204);
    client.run("CREATE DATABASE telegraf");
    assert_eq!(
        rows(&query(client, "SHOW DATABASES")),
        [json!(["telegraf"])]
    );
    let policies = rows(&query(client, "SHOW RETENTION POLICIES ON \"telegraf\""));
    assert_eq!(policies[0][0], json!("autogen"));
    assert_eq!(results(&query(client, "SHOW SUBSCRIPTIONS")).len(), 1);
    let name = "kapacitor-3a5f1ee2-8b38-4c26-a2a7-c0b1d3e4f5a6";
    let create = format!(
        "CREATE SUBSCRIPTION \"{name}\" ON \"telegraf\".\"autogen\" DESTINATIONS ANY 'http://127.0.0.1:9092', 'udp://127.0.0.1:9100'"
    );
    assert_eq!(
        results(&query(client, &create)),
        [json!({"statement_id": 0})]
    );
    // Kapacitor expects a list of destinations and refuses a string.
    let reply = query(client, "SHOW SUBSCRIPTIONS");
    let series: Value = results(&reply)[0]["series"].clone();
    assert_eq!(
        series,
        json!([{
            "name": "telegraf",
            "columns": ["retention_policy", "name", "mode", "destinations"],
            "values": [["autogen", name, "ANY", ["http://127.0.0.1:9092", "udp://127.0.0.1:9100"]]],
        }])
    );
    let drop_statement = format!("DROP SUBSCRIPTION \"{name}\" ON \"telegraf\".\"autogen\"");
    assert_eq!(
        results(&query(client, &drop_statement)),
        [json!({"statement_id": 0})]
    );
    assert!(
        results(&query(client, "SHOW SUBSCRIPTIONS"))[0]
            .get("series")
            .is_none()
    );
}

/// The list of destinations is an array in MessagePack, and a single comma-separated cell in CSV.
#[test]
fn destinations_are_listed_in_every_format() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db; CREATE SUBSCRIPTION s ON db.autogen DESTINATIONS ALL 'http://h1:1', 'udp://h2:2'");
    let show = |accept: &str| {
        let target = "/query?q=SHOW%20SUBSCRIPTIONS";
        send(client, "GET", target, &[("Accept", accept)], ())
    };
    assert_eq!(
        show("application/csv").text(),
        "name,tags,retention_policy,name,mode,destinations\ndb,,autogen,s,ALL,\"http://h1:1,udp://h2:2\"\n"
    );
    let msgpack = show("application/x-msgpack").body;
    let list = b"\x00\x00\x00\x02\xabhttp://h1:1\xaaudp://h2:2";
    assert!(
        msgpack.windows(list.len()).any(|part| part == list),
        "{msgpack:?}"
    );
    let pretty = client
        .get("/query?pretty=true&q=SHOW%20SUBSCRIPTIONS")
        .text();
    let indented = "[\n                                \"http://h1:1\",\n                                \"udp://h2:2\"\n                            ]";
    assert!(pretty.contains(indented), "{pretty}");
}
