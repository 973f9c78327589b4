//! `ALTER MEASUREMENT … ALTER FIELD … TYPE`.

use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

/// Changes the type of field `v`. Returns the counts of cast, rounded, changed and hidden values.
fn alter(client: &Client, new_type: &str) -> Value {
    json!(
        client.rows(
            "d",
            &format!("ALTER MEASUREMENT m ALTER FIELD v TYPE {new_type}")
        )[0]
    )
}

#[test]
fn old_values_of_altered_field_are_cast_reversibly() {
    let sandbox = Sandbox::new();
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write(
        "d",
        "m,h=a v=\"1.5\",w=1 1\nm,h=a v=\"2\" 2\nm,h=a v=\"n/a\" 3",
    );
    node.stop();
    node = sandbox.start();
    let error = node
        .client()
        .query_error("d", "ALTER MEASUREMENT m ALTER FIELD v TYPE float");
    assert!(
        error.contains("\"n/a\" (1970-01-01T00:00:00.000000003Z h=a)"),
        "{error}"
    );
    assert_eq!(alter(node.client(), "float FORCE"), json!([3, 0, 0, 1]));
    assert_eq!(
        json!(node.client().rows("d", "SELECT count(v) FROM m")),
        json!([[0, 2]])
    );
    node.client().write("d", "m,h=a v=7.5 2");
    for compact in [false, true] {
        node.kill();
        node = sandbox.start();
        let command = |arguments: &[&str]| {
            let output = sandbox
                .command(arguments)
                .args(["--db", "d", "--url", node.url()])
                .output()
                .unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        if compact {
            command(&["compact", "--wait"]);
        }
        for (statement, expected) in [
            (
                "SELECT * FROM m",
                json!([[1, "a", 1.5, 1], [2, "a", 7.5, null]]),
            ),
            ("SELECT count(v), mean(v) FROM m", json!([[0, 2, 4.5]])),
            ("SELECT last(v) FROM m", json!([[2, 7.5]])),
            ("SELECT w FROM m WHERE v < 2", json!([[1, 1]])),
            ("SELECT v::integer FROM m", json!([[1, 1], [2, 7]])),
            ("SHOW FIELD KEYS", json!([["v", "float"], ["w", "float"]])),
        ] {
            assert_eq!(
                json!(node.client().rows("d", statement)),
                expected,
                "{statement}"
            );
        }
        let lines = command(&["export"]);
        assert!(
            lines.ends_with("m,h=a v=7.5 2\n") && lines.contains("v=1.5"),
            "{lines}"
        );
    }
    alter(node.client(), "string");
    let strings = json!([[1, "1.5"], [2, "7.5"], [3, "n/a"]]);
    assert_eq!(json!(node.client().rows("d", "SELECT v FROM m")), strings);
}

/// As in InfluxDB, a number outside the range of the requested type wraps around.
#[test]
fn select_can_cast_between_integer_and_unsigned() {
    let sandbox = Sandbox::new().with("write", "unsigned_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m i=5i,u=7u 1\nm i=-1i,u=18446744073709551615u 2");
    for (statement, expected) in [
        ("SELECT i::unsigned FROM m", json!([[1, 5], [2, u64::MAX]])),
        ("SELECT u::integer FROM m", json!([[1, 7], [2, -1]])),
        (
            "SELECT max(i::unsigned), count(i::unsigned) FROM m",
            json!([[0, u64::MAX, 2]]),
        ),
        ("SELECT min(u::integer) FROM m", json!([[2, -1]])),
    ] {
        assert_eq!(json!(client.rows("d", statement)), expected, "{statement}");
    }
}

#[test]
fn declared_type_is_enforced_until_field_is_dropped() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1i 1\nm v=9007199254740993i 2");
    assert_eq!(alter(client, "float"), json!([2, 1, 0, 0]));
    for delete in ["DELETE FROM m WHERE time = 1", "DELETE FROM m"] {
        let _response = client.query("d", delete);
        // The declared type also applies in other shard groups.
        let error = client.try_write("d", "m v=3i").unwrap().text();
        assert!(error.contains("already exists as type float"), "{error}");
    }
    client.run("ALTER MEASUREMENT m ON d DROP FIELD v");
    client.write("d", "m v=3i");
}
