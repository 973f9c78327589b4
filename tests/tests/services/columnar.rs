//! Columnar writes in MessagePack. The examples in the documentation must work, and invalid bodies must be harmless.

use std::fs;

use process_tests::{Client, Sandbox, environment, tools};

/// The example program for a language in the documentation.
fn example_program(language: &str) -> String {
    let text = fs::read_to_string(process_tests::tests_path(
        "../docs/reference/columnar-msgpack.md",
    ))
    .unwrap();
    let (_, rest) = text.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("\n```").unwrap().0.to_string()
}

fn count_points(client: &Client, host: &str) -> u64 {
    let query = format!("SELECT count(usage) FROM cpu WHERE host = '{host}'");
    let rows = client.rows("demo", &query);
    rows.first().and_then(|row| row[1].as_u64()).unwrap_or(0)
}

#[test]
fn documented_examples_write_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE demo");

    let python = tools::python("clients");
    let path = sandbox.path().join("example.py");
    fs::write(&path, example_program("python")).unwrap();
    let mut command = environment::command(python);
    let output = tools::run(command.arg(path).env("HYPERBYTEDB_URL", node.url()));
    assert_eq!(output.trim(), "204");
    assert_eq!(
        (count_points(client, "a"), count_points(client, "b")),
        (50_000, 50_000)
    );

    let install_dir = tools::npm_packages();
    // Node.js looks for modules in the directories above the file.
    let path = install_dir.join(format!("example-{}.mjs", std::process::id()));
    fs::write(&path, example_program("javascript")).unwrap();
    let mut command = tools::with_node_js("node");
    let output = tools::run(command.arg(&path).env("HYPERBYTEDB_URL", node.url()));
    fs::remove_file(path).unwrap();
    assert_eq!(output.trim(), "204");
    assert_eq!(count_points(client, "c"), 1000);
}

#[test]
fn malformed_bodies_return_json_errors() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE demo");
    let headers = [("Content-Type", "application/x-msgpack")];
    let unequal_lengths =
        b"\x83\xabmeasurement\xa1m\xa6fields\x81\xa1v\x92\x01\x02\xaatimestamps\x91\x01";
    let no_field = b"\x82\xabmeasurement\xa1m\xa6fields\x80";
    for body in [
        &b""[..],
        b"\xc1",
        b"\xdd\xff\xff\xff\xff",
        b"\xdf\xff\xff\xff\xff",
        &[0x91; 5000],
        unequal_lengths,
        &unequal_lengths[..20],
        no_field,
        b"cpu v=1",
    ] {
        let reply = client
            .send("POST", "/write?db=demo", &headers, body)
            .unwrap();
        assert_eq!(reply.status, 400, "{body:x?}: {}", reply.text());
        let error = reply.json()["error"].as_str().unwrap().to_string();
        assert!(
            error.starts_with("unable to parse columnar msgpack: "),
            "{error}"
        );
    }
    let valid_body = b"\x82\xabmeasurement\xa1m\xa6fields\x81\xa1v\x91\x07";
    let reply = client
        .send("POST", "/write?db=demo", &headers, &valid_body[..])
        .unwrap();
    assert_eq!(reply.status, 204, "{}", reply.text());
    assert_eq!(client.rows("demo", "SELECT v FROM m")[0][1], 7);
}
