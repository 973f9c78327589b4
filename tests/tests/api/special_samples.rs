//! Prometheus' stale markers, NaN and infinity, which the hidden field `__special__` stores.

mod corrections;

use process_tests::protobuf::{decompress, fields, take_varint};
use process_tests::{Client, Node, Sandbox, tools};
use serde_json::json;

use crate::remote_read::read;
use crate::remote_write::{STALE_MARKER, sample, v1_body};

/// The samples of the metric `up`, one millisecond apart. The finite ones are at neither end.
const SAMPLES: [f64; 7] = [
    f64::NAN,
    1.5,
    f64::INFINITY,
    2.5,
    f64::NEG_INFINITY,
    4.0,
    STALE_MARKER,
];

fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node
}

/// Sends those of [`SAMPLES`] that satisfy `is_sent` in one remote write.
fn send(client: &Client, is_sent: fn(f64) -> bool) {
    let samples: Vec<u8> = SAMPLES
        .into_iter()
        .zip(1..)
        .filter(|(value, _)| is_sent(*value))
        .flat_map(|(value, time_ms)| sample(value, time_ms))
        .collect();
    let reply = client.send("POST", "/api/v1/prom/write?db=db", &[], &*v1_body(&samples));
    assert_eq!(reply.unwrap().status, 204);
}

/// The bits and the times of the samples that a remote read returns for `up`.
fn read_samples(client: &Client) -> Vec<(u64, usize)> {
    let reply = read(client, &[(0, "__name__", "up")]);
    assert_eq!(reply.status, 200, "{}", reply.text());
    let response = decompress(&reply.body);

    // The value has a key and eight bytes, and the time follows its own key.
    let decode = |sample: &[u8]| {
        let bits = u64::from_le_bytes(sample[1..9].try_into().unwrap());
        (bits, take_varint(&mut &sample[10..]))
    };
    fields(fields(&response, 1)[0], 1)
        .into_iter()
        .flat_map(|series| fields(series, 2))
        .map(decode)
        .collect()
}

fn all_samples() -> Vec<(u64, usize)> {
    SAMPLES.map(f64::to_bits).into_iter().zip(1..).collect()
}

#[test]
fn remote_read_returns_special_samples_from_memory_and_after_a_kill_and_from_files() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    send(node.client(), |_| true);
    assert_eq!(read_samples(node.client()), all_samples());

    node.kill();
    let node = sandbox.start();
    assert_eq!(read_samples(node.client()), all_samples());

    node.client().flush();
    assert_eq!(read_samples(node.client()), all_samples());
}

#[test]
fn metric_with_only_special_samples_is_listed_and_read() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, f64::is_nan);

    assert_eq!(
        client.rows("db", "SHOW SERIES"),
        [[json!("up,__name__=up")]]
    );
    assert!(client.rows("db", "SELECT * FROM up").is_empty());
    assert_eq!(read_samples(client), [all_samples()[0], all_samples()[6]]);
}

#[test]
fn value_wins_over_a_special_sample_of_the_same_time_in_either_order() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    for line in [
        "value=1 1000000",
        "__special__=0i 1000000",
        "__special__=1i 2000000",
        "value=2 2000000",
    ] {
        node.client().write("db", &format!("up {line}"));
    }

    assert_eq!(
        read_samples(node.client()),
        [(1_f64.to_bits(), 1), (2_f64.to_bits(), 2)]
    );
}

/// The responses to statements and scripts that would show another field, or another row.
fn responses_of_other_languages(client: &Client) -> Vec<String> {
    let statements = [
        "SELECT * FROM up",
        "SELECT *::field FROM up GROUP BY * ORDER BY time DESC LIMIT 1",
        "SELECT /./ FROM up LIMIT 1",
        "SELECT count(*), last(*), sum(/./) FROM /./",
        "SELECT last(value), * FROM up",
        "SELECT * FROM (SELECT * FROM up)",
        "SELECT mean(*) FROM up WHERE time >= 0 AND time < 9ms GROUP BY time(1ms) fill(previous)",
        "SELECT count(value) FROM up WHERE time = 7ms GROUP BY time(1ms), * fill(0)",
        "SELECT increase(*) FROM up WHERE time >= 0 AND time < 9ms GROUP BY time(3ms)",
        "SELECT * INTO other..plain FROM up",
        "SELECT * INTO other..first FROM up GROUP BY * LIMIT 1",
        "SELECT * FROM other.././",
        "SHOW FIELD KEYS",
        "SHOW FIELD KEY CARDINALITY",
    ];
    let points = r#"from(bucket: "db") |> range(start: 0, stop: 1)"#;
    let scripts = [
        points.to_string(),
        format!("{points} |> group() |> sum()"),
        format!("{points} |> filter(fn: (r) => r._field =~ /./) |> last()"),
        format!("{points} |> filter(fn: (r) => r._field != \"value\") |> count()"),
        format!("{points} |> schema.fieldsAsCols() |> last(column: \"value\")"),
        r#"schema.fieldKeys(bucket: "db", start: 0)"#.to_string(),
    ];

    let run_script = |script: String| {
        let script = format!("import \"influxdata/influxdb/schema\"\n{script}");
        let headers = [("Content-Type", "application/vnd.flux")];
        let reply = client
            .send("POST", "/api/v2/query", &headers, script)
            .unwrap();
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.text()
    };
    statements
        .map(|statement| client.query("db", statement).to_string())
        .into_iter()
        .chain(scripts.map(run_script))
        .collect()
}

#[test]
fn special_samples_change_no_result_of_influxql_or_flux() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("CREATE DATABASE other");
    send(client, f64::is_finite);
    let expected = responses_of_other_languages(client);

    send(client, |value| !value.is_finite());
    assert_eq!(responses_of_other_languages(client), expected);

    client.flush();
    assert_eq!(responses_of_other_languages(client), expected);
}

#[test]
fn copy_of_whole_points_has_their_special_samples() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, |_| true);
    let samples = |source: &str| {
        client.rows(
            "db",
            &format!("SELECT __name__, value, __special__ FROM {source}"),
        )
    };

    for source in ["db..up", "db.././", "(SELECT * FROM db..up GROUP BY *)"] {
        client.run("DROP DATABASE copy; CREATE DATABASE copy");
        client.run(&format!(
            "SELECT * INTO copy..:MEASUREMENT FROM {source} GROUP BY *"
        ));

        assert_eq!(samples("copy..up"), samples("up"), "{source}");
        assert_eq!(
            client.rows("copy", "SELECT * FROM up"),
            client.rows("db", "SELECT * FROM up")
        );
    }
}

#[test]
fn statement_that_names_the_special_field_reads_it_also_beside_a_wildcard() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, |_| true);

    let codes = client.rows("db", "SELECT __special__ FROM up");
    let codes: Vec<_> = codes.iter().map(|row| &row[1]).collect();
    assert_eq!(codes, [1, 2, 3, 0]);

    let markers = client.rows("db", "SELECT * FROM up WHERE __special__ = 0");
    assert_eq!(json!(markers), json!([[7_000_000, "up", 0, null]]));
}

#[test]
fn special_field_takes_only_its_four_integers() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    let lines = ["4i", "-1i", "0", "true", "\"0\"", "0i", "3i"]
        .into_iter()
        .zip(1..)
        .map(|(value, time)| format!("up,id={time} __special__={value} {time}\n"))
        .collect::<String>();

    let reply = client.try_write("db", &lines).unwrap();

    assert_eq!(reply.status, 400);
    let text = reply.text();
    assert!(
        text.contains("give the field another name dropped=5"),
        "{text}"
    );
    let stored = client.rows("db", "SELECT __special__ FROM up");
    assert_eq!(json!(stored), json!([[6, 0], [7, 3]]));
    assert_eq!(client.rows("db", "SHOW SERIES").len(), 2);
}

#[test]
fn dropping_the_field_value_drops_the_special_samples_too() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, |_| true);
    client.write("db", "up,__name__=up other=1 1");

    client.run("ALTER MEASUREMENT up ON db DROP FIELD other");
    assert_eq!(read_samples(client), all_samples());

    client.run("ALTER MEASUREMENT up ON db DROP FIELD value");
    assert_eq!(read_samples(client), []);
    assert!(client.rows("db", "SHOW SERIES").is_empty());
}

#[test]
fn dropping_the_field_value_drops_a_metric_with_only_special_samples() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, f64::is_nan);

    let error = client.query_error("db", "ALTER MEASUREMENT up DROP FIELD value, misspelt");
    assert!(error.contains("field not found: \"misspelt\""), "{error}");

    client.run("ALTER MEASUREMENT up ON db DROP FIELD value");
    assert_eq!(read_samples(client), []);
    assert!(client.rows("db", "SHOW SERIES").is_empty());
}

#[test]
fn special_field_can_be_dropped_but_not_altered() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, |_| true);

    let error = client.query_error(
        "db",
        "ALTER MEASUREMENT up ALTER FIELD __special__ TYPE float",
    );
    assert!(error.contains("DROP FIELD removes them"), "{error}");

    client.run("ALTER MEASUREMENT up ON db DROP FIELD __special__");
    assert_eq!(read_samples(client).len(), 3);
}

#[test]
fn special_samples_follow_a_delete_and_return_with_the_import_of_an_export() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    send(client, |_| true);
    let run =
        |arguments: &[&str]| tools::run(sandbox.command(arguments).args(["--url", node.url()]));

    for (options, name) in [
        (&["--out"][..], "db.lp"),
        (&["--parquet", "--to"], "parquet"),
    ] {
        let path = sandbox.path().join(name);
        let path = path.to_str().unwrap();
        run(&[&["export", "--db", "db"], options, &[path]].concat());

        assert!(
            client
                .rows("db", "DELETE FROM up WHERE time > 1ms")
                .is_empty()
        );
        assert_eq!(read_samples(client), all_samples()[..1]);

        run(&["import", path]);
        assert_eq!(read_samples(client), all_samples(), "{name}");
    }
}

#[test]
fn prometheus_at_a_limit_is_not_advised_to_make_a_label_a_field() {
    for setting in ["max_tag_values_per_measurement", "max_series_per_database"] {
        let sandbox = Sandbox::new().with("cardinality", setting, "1");
        let node = start(&sandbox);
        let client = node.client();
        client.write("db", "up,__name__=other value=1 1");

        let body = v1_body(&sample(1.0, 1));
        let reply = client.send("POST", "/api/v1/prom/write?db=db", &[], &*body);
        assert_eq!(reply.unwrap().status, 400);

        let report = tools::run(&mut sandbox.command(&["clients", "--url", node.url()]));
        assert!(report.contains("Shorten the retention"), "{report}");
        assert!(report.contains(setting), "{report}");
        assert!(!report.contains("make it a field"), "{report}");
    }
}
