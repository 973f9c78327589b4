//! Field types. A field has one type per shard group, and no type while it has no points. The expected responses are
//! those of InfluxDB 1.6.7.

use process_tests::{Client, Node, Sandbox};
use serde_json::{Value, json};

const DAY: i64 = 86_400_000_000_000;
/// 2024-01-15. A shard group of 52 weeks also has the weeks around it.
const MONDAY: i64 = 19_737 * DAY;
const CONFLICT: &str = "field type conflict: input field \"v\" on measurement";

/// Writes a line. Returns the status, and the error if there is one.
fn write(client: &Client, line: &str) -> (u16, String) {
    let reply = client.try_write("d", line).expect("a response");
    let error = match reply.status {
        204 => String::new(),
        _ => reply.json()["error"]
            .as_str()
            .unwrap_or_default()
            .to_string(),
    };
    (reply.status, error)
}

fn assert_stored(client: &Client, line: &str) {
    assert_eq!(write(client, line).0, 204, "{line}");
}

fn assert_type_conflict(client: &Client, line: &str, types: &str) {
    let (status, text) = write(client, line);
    assert_eq!(status, 400, "{line}: {text}");
    assert!(text.contains(CONFLICT) && text.contains(types), "{text}");
}

/// Executes a statement and checks that it returns an empty result.
fn execute(client: &Client, statement: &str) {
    let response = client.query("d", statement);
    assert_eq!(
        response,
        json!({"results": [{"statement_id": 0}]}),
        "{statement}"
    );
}

#[test]
fn field_has_one_type_per_shard_group() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "3600");
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    for restart in [false, true] {
        if restart {
            // The first pass reads from memory and the WAL. The restart makes the second pass read from files.
            node.stop();
            node = sandbox.start();
        }
        let client = node.client();
        assert_stored(client, "p v=\"50\" 1600000000000000000");
        assert_stored(client, "p v=43 1610000000000000000");
        assert_type_conflict(
            client,
            "p v=44 1600000000000000001",
            "is type float, already exists as type string",
        );
        assert_stored(client, "p v=1i 1620000000000000000");
        assert_type_conflict(
            client,
            "p v=1i 1610000000000000001",
            "is type integer, already exists as type float",
        );
        let rows = |statement: &str| client.rows("d", statement);
        assert_eq!(
            rows("SHOW FIELD KEYS"),
            [
                [json!("v"), json!("float")],
                [json!("v"), json!("integer")],
                [json!("v"), json!("string")],
            ]
        );
        assert_eq!(rows("SHOW FIELD KEY CARDINALITY"), [[json!(1)]]);
        assert_eq!(
            rows("SELECT v FROM p"),
            [
                [json!(1_610_000_000_000_000_000_u64), json!(43)],
                [json!(1_620_000_000_000_000_000_u64), json!(1)],
            ]
        );
        assert_eq!(
            rows("SELECT v FROM p WHERE time < 1605000000000000000"),
            [[json!(1_600_000_000_000_000_000_u64), json!("50")]]
        );
        assert_eq!(rows("SELECT count(v) FROM p")[0][1], json!(2));
    }
}

#[test]
fn field_has_one_type_per_shard_group_within_request() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    assert_stored(
        client,
        "q v=1 1600000000000000000\nq v=\"x\" 1610000000000000000",
    );
    let lines =
        "r v=1 1600000000000000000\nr v=\"x\" 1600000000000000001\nr v=2 1600000000000000002";
    assert_type_conflict(client, lines, "dropped=1");
    assert_eq!(client.rows("d", "SELECT v FROM r").len(), 2);
}

/// InfluxDB 1.6 keeps field types until their shard is dropped. Later versions forget them once a measurement has no
/// series, and so does this server.
#[test]
fn emptied_measurement_forgets_field_types() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let deletes = [
        "DELETE FROM m",
        "DROP SERIES FROM m",
        "DELETE FROM m WHERE time <= 10",
        "DELETE FROM /m/",
        "DELETE WHERE time < 100",
        "DROP MEASUREMENT m",
    ];
    for statement in deletes {
        assert_stored(client, "m v=1 1");
        assert_type_conflict(client, "m v=\"x\" 2", "already exists as type float");
        let response = client.query("d", statement);
        assert_eq!(
            response,
            json!({"results": [{"statement_id": 0}]}),
            "{statement}"
        );
        assert!(
            client.rows("d", "SHOW FIELD KEYS").is_empty(),
            "{statement}"
        );
        assert_stored(client, "m v=\"x\" 2");
        execute(client, "DROP MEASUREMENT m");
    }
    // Points and types in other policies are unaffected.
    client.run("CREATE RETENTION POLICY two ON d DURATION INF REPLICATION 1");
    assert_stored(client, "m,host=a v=1 1");
    let reply = client.send("POST", "/write?db=d&rp=two", &[], "m,host=b v=1 1");
    assert_eq!(reply.expect("a response").status, 204);
    execute(client, "DELETE FROM m WHERE host = 'a'");
    assert_stored(client, "m,host=a v=\"x\" 1");
    let remaining = client.rows("d", "SELECT v FROM two.m");
    assert_eq!(remaining, [[json!(1), json!(1)]]);
}

#[test]
fn values_of_each_type_in_a_mixed_field_can_be_selected_with_a_cast() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    assert_stored(client, "p,h=a v=1.5 6048005000000000");
    assert_stored(client, "p,h=a v=\"x\" 6652805000000000");
    assert_stored(client, "p,h=b v=\"y\" 6652809000000000");
    assert_stored(client, "p,h=a v=true 7862409000000000");
    for (select, columns, values) in [
        (
            "v::string FROM p",
            json!(["time", "v"]),
            json!([[6652805, "x"], [6652809, "y"]]),
        ),
        (
            "v::boolean FROM p",
            json!(["time", "v"]),
            json!([[7862409, true]]),
        ),
        (
            "v::string, v::float FROM p WHERE h = 'a'",
            json!(["time", "v", "v_1"]),
            json!([[6048005, null, 1.5], [6652805, "x", null]]),
        ),
        (
            "v::string FROM p WHERE v::string = 'x'",
            json!(["time", "v"]),
            json!([[6652805, "x"]]),
        ),
        (
            "last(v::string) FROM p",
            json!(["time", "last"]),
            json!([[6652809, "y"]]),
        ),
        (
            "count(v::string) FROM p",
            json!(["time", "count"]),
            json!([[0, 2]]),
        ),
    ] {
        let response = client.get(&format!(
            "/query?db=d&epoch=s&q={}",
            process_tests::client::url_encode(&format!("SELECT {select}"))
        ));
        let series = &response.json()["results"][0]["series"][0];
        assert_eq!(series["columns"], columns, "{select}");
        assert_eq!(series["values"], values, "{select}");
    }
}

#[test]
fn widen_integers_stores_integers_in_float_fields() {
    let sandbox = Sandbox::new().with("write", "widen_integers", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    assert_stored(client, "m v=1.5 1600000000000000000");
    assert_stored(client, "m v=42i 1600000000000000001");
    // Integers are also widened in other shard groups, and in a request that contains both types.
    assert_stored(client, "m v=7i 1610000000000000000");
    assert_stored(client, "m v=0.5 1610000000000000001");
    assert_stored(client, "n v=1i 1\nn v=2.5 2");
    assert_eq!(
        client.rows("d", "SELECT v FROM m"),
        [
            [json!(1_600_000_000_000_000_000_u64), json!(1.5)],
            [json!(1_600_000_000_000_000_001_u64), json!(42)],
            [json!(1_610_000_000_000_000_000_u64), json!(7)],
            [json!(1_610_000_000_000_000_001_u64), json!(0.5)],
        ]
    );
    for measurement in ["m", "n"] {
        let fields = client.rows("d", &format!("SHOW FIELD KEYS FROM {measurement}"));
        assert_eq!(fields, [[json!("v"), json!("float")]]);
    }
    assert_type_conflict(client, "m v=\"x\" 1600000000000000002", "is type string");
    // An integer field rejects floats, since they would lose their fractions.
    assert_stored(client, "i v=1i 1");
    assert_type_conflict(client, "i v=1.5 2", "is type float");
}

/// A node with the database `d`, which flushes only when it is told to.
fn start() -> Node {
    let node = Sandbox::new()
        .with("flush", "interval_secs", "3600")
        .start();
    node.client().run("CREATE DATABASE d");
    node
}

/// The first value of each row.
fn values(client: &Client, statement: &str) -> Value {
    client
        .rows("d", statement)
        .iter()
        .map(|row| row[1].clone())
        .collect()
}

#[test]
fn type_whose_values_are_removed_refuses_nothing_and_is_not_listed() {
    let node = start();
    let client = node.client();
    assert_stored(client, &format!("m v=20i,retired=1 1\nm v=20.5 {MONDAY}"));
    execute(client, "DELETE FROM m WHERE time = 1");
    client.flush();

    assert_stored(client, &format!("m v=21.5 {}", MONDAY + 7 * DAY));
    assert_eq!(client.rows("d", "SHOW FIELD KEYS"), [["v", "float"]]);
    assert_eq!(client.rows("d", "SHOW FIELD KEY CARDINALITY"), [[1]]);
}

#[test]
fn refused_line_gives_its_other_fields_no_type() {
    let node = start();
    let client = node.client();
    assert_stored(client, "m v=1 1");

    let lines = "m a=true,v=true,z=true 2\nm a=3,v=3,z=3 3\nm a=4,v=4,z=4 4";
    assert_type_conflict(client, lines, "dropped=1");
    assert_eq!(values(client, "SELECT a + z FROM m"), json!([6, 8]));
}

#[test]
fn dropped_shard_frees_its_types_without_a_flush() {
    let node = start();
    let client = node.client();
    assert_stored(client, &format!("m other=1 1\nm v=0.5 {MONDAY}"));
    let shards = client.rows("d", "SHOW SHARDS");
    let shard = shards
        .iter()
        .find(|row| row[4] == "2024-01-15T00:00:00Z")
        .unwrap();
    execute(client, &format!("DROP SHARD {}", shard[0]));

    // So many writes that the dropped row merges with newer ones.
    for count in 1..=40 {
        assert_stored(client, &format!("m v=true {}", MONDAY + count));
        assert_eq!(values(client, "SELECT count(v) FROM m"), json!([count]));
    }
    assert_type_conflict(
        client,
        &format!("m v=1.5 {MONDAY}"),
        "already exists as type boolean",
    );
}

#[test]
fn lengthened_shard_group_takes_reads_and_copies_each_of_its_types() {
    let node = start();
    let client = node.client();
    assert_stored(
        client,
        &format!("m v=0.5 {}\nm v=true {MONDAY}", MONDAY - DAY),
    );
    execute(
        client,
        "ALTER RETENTION POLICY autogen ON d SHARD DURATION 52w",
    );

    for copy in ["from_memory", "from_files"] {
        assert_stored(
            client,
            &format!("m v=false {}\nm v=1.5 {}", MONDAY + DAY, MONDAY - 1),
        );
        assert_type_conflict(client, &format!("m v=1i {MONDAY}"), "is type integer");
        client.run(&format!(
            "CREATE DATABASE {copy}; SELECT * INTO {copy}..:MEASUREMENT FROM d..m"
        ));

        for database in ["d", copy] {
            let read = |operator| {
                values(
                    client,
                    &format!("SELECT v FROM {database}..m WHERE time {operator} {MONDAY}"),
                )
            };
            assert_eq!(read("<"), json!([0.5, 1.5]), "{database}, {copy}");
            assert_eq!(read(">="), json!([true, false]), "{database}, {copy}");
        }
        client.flush();
    }

    client.run("CREATE DATABASE long WITH SHARD DURATION 52w");
    let error = client.query_error("d", "SELECT * INTO long..:MEASUREMENT FROM m");
    assert!(error.contains("field type conflict"), "{error}");
}
