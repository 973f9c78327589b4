//! Telegraf: `outputs.influxdb`, `outputs.influxdb_v2`, `outputs.influxdb_v3`, `inputs.influxdb`.

use std::io::{Cursor, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::{Client, Reply, Sandbox};
use serde_json::{Value, json};
use ureq::SendBody;

use crate::replay::{FORM_CONTENT_TYPE, assert_empty_result, assert_error, assert_written, send};

/// A body as the output plugin sends it: gzip, with unknown length.
fn gzip_body(text: &str) -> SendBody<'static> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).expect("memory");
    SendBody::from_owned_reader(Cursor::new(encoder.finish().expect("memory")))
}

fn write(client: &Client, target: &str, lines: &str) -> Reply {
    let headers = [
        ("User-Agent", "Telegraf/1.30.0 Go/1.22.2"),
        ("Content-Type", "text/plain; charset=utf-8"),
        ("Content-Encoding", "gzip"),
        ("Authorization", "Basic dGVsZWdyYWY6bWV0cmljcw=="),
    ];
    send(client, "POST", target, &headers, gzip_body(lines))
}

#[test]
fn output_plugin_can_create_a_database_and_write_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let create = "q=CREATE+DATABASE+%22telegraf%22";
    for _ in 0..2 {
        assert_empty_result(&send(
            client,
            "POST",
            "/query",
            &[FORM_CONTENT_TYPE],
            create,
        ));
    }
    let lines = "cpu,cpu=cpu0,host=a\\ b usage_idle=98.5,usage_user=1 1700000000000000000\n\
                 mem,host=a\\ b free=123i,total=456i 1700000000000000000\n";
    for target in [
        "/write?db=telegraf",
        "/write?db=telegraf&rp=autogen",
        "/write?consistency=any&db=telegraf",
    ] {
        assert_written(&write(client, target, lines));
    }
    let rows = client.rows("telegraf", "SELECT usage_idle, host FROM cpu");
    assert_eq!(
        rows,
        [[
            json!(1_700_000_000_000_000_000_i64),
            json!(98.5),
            json!("a b")
        ]]
    );
}

/// The plugin uses the error message to decide whether to create the database, drop the batch, or retry it forever.
#[test]
fn errors_match_output_plugin_expectations() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let rejection = write(client, "/write?db=telegraf", "m v=1\n");
    assert_error(&rejection, 404, "database not found: \"telegraf\"");
    client.run("CREATE DATABASE telegraf; CREATE RETENTION POLICY hour ON telegraf DURATION 1h REPLICATION 1");
    assert_written(&write(
        client,
        "/write?db=telegraf",
        "m v=1 1700000000000000000\n",
    ));
    assert_error(
        &write(client, "/write?db=telegraf&rp=nope", "m v=1\n"),
        500,
        "retention policy not found: nope",
    );
    assert_error(
        &write(client, "/write?db=telegraf", "m v=1i 1700000000000000001\n"),
        400,
        "partial write: field type conflict: input field \"v\" on measurement \"m\" is type integer, already exists as type float dropped=1",
    );
    assert_error(
        &write(client, "/write?db=telegraf", "m v=\n"),
        400,
        "unable to parse 'm v=': missing field value",
    );
    let expired = write(client, "/write?db=telegraf&rp=hour", "m v=1 1000000000\n");
    assert_error(
        &expired,
        400,
        "partial write: points beyond retention policy dropped=1",
    );
    // Not gzip, despite the header.
    let headers = [("Content-Encoding", "gzip")];
    let not_gzip = send(client, "POST", "/write?db=telegraf", &headers, "m v=1 1\n");
    assert_error(&not_gzip, 400, "unexpected EOF");
}

#[test]
fn v2_output_plugin_can_write_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE telegraf WITH DURATION 5200w NAME year");
    let headers = [
        ("User-Agent", "Telegraf"),
        ("Content-Type", "text/plain; charset=utf-8"),
        ("Content-Encoding", "gzip"),
        ("Authorization", "Token telegraf:metrics"),
    ];
    for (number, bucket) in ["telegraf", "telegraf%2Fyear"].iter().enumerate() {
        let target = format!("/api/v2/write?bucket={bucket}&org=influxdata");
        let lines = format!("cpu,host=a v={number} 17{number}0000000000000000\n");
        assert_written(&send(client, "POST", &target, &headers, gzip_body(&lines)));
    }
    assert_eq!(client.rows("telegraf", "SELECT v FROM year.cpu").len(), 2);
    let target = "/api/v2/write?bucket=nowhere&org=influxdata";
    let rejection = send(client, "POST", target, &headers, gzip_body("m v=1\n"));
    assert_error(&rejection, 404, "database not found: \"nowhere\"");
}

/// The plugin never creates its database, names no precision, and sends unsigned integers by default.
#[test]
fn v3_output_plugin_can_write_to_a_new_database() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let headers = [
        ("User-Agent", "Telegraf"),
        ("Content-Type", "text/plain; charset=utf-8"),
        ("Content-Encoding", "gzip"),
        ("Authorization", "Bearer telegraf:metrics"),
    ];
    let write = |lines| {
        let target = "/api/v3/write_lp?db=telegraf";
        send(client, "POST", target, &headers, gzip_body(lines))
    };
    assert_written(&write("mem,host=a free=123u 1700000000000000000\n"));
    assert_eq!(
        client.rows("telegraf", "SELECT free FROM mem"),
        [[json!(1_700_000_000_000_000_000_i64), json!(123)]]
    );
    // The plugin decodes these members, with these types.
    let rejection = write("mem,host=a free=true 1700000000000000001\nmem free=\n");
    assert_eq!(rejection.status, 400);
    let body = rejection.json();
    let entries = body["data"].as_array().expect("a list");
    assert!(body["error"].is_string() && entries.len() == 2, "{body}");
    for entry in entries {
        assert!(entry["line_number"].is_u64(), "{body}");
        assert!(entry["original_line"].is_string() && entry["error_message"].is_string());
    }
}

/// The input plugin expects a JSON object whose values are objects. Except for five special keys, each entry must
/// describe a point.
#[test]
fn input_plugin_can_parse_debug_vars() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE telegraf");
    client.write("telegraf", "m v=1");
    let reply = send(
        client,
        "GET",
        "/debug/vars",
        &[("Accept", "application/json")],
        (),
    );
    assert_eq!(reply.status, 200);
    assert_eq!(reply.header("Content-Type"), "application/json");
    let vars = reply.json();
    let mut names = Vec::new();
    for (key, value) in vars.as_object().expect("an object") {
        if ["system", "memstats", "cmdline", "build", "crypto"].contains(&key.as_str()) {
            continue;
        }
        let name = value["name"]
            .as_str()
            .unwrap_or_else(|| panic!("{key}: {value}"));
        assert!(value["tags"].is_object(), "{key}: {value}");
        let values = value["values"]
            .as_object()
            .unwrap_or_else(|| panic!("{key}: {value}"));
        assert!(values.values().all(Value::is_number), "{key}: {value}");
        names.push(name.to_string());
    }
    for name in ["httpd", "write", "database", "queryExecutor"] {
        assert!(
            names.iter().any(|actual| actual == name),
            "{name}: {names:?}"
        );
    }
    assert!(
        vars["memstats"]["Sys"]
            .as_u64()
            .is_some_and(|bytes| bytes > 0)
    );
}
