//! The library influxdb-java, which openHAB and many Spring applications use.

use process_tests::{InfluxDb, Sandbox};
use serde_json::json;

use crate::replay::{
    FORM_CONTENT_TYPE, assert_empty_result, assert_error, assert_written, results, rows, send,
};

/// The library uses MessagePack only if the server reports version 1.4 or later.
#[test]
fn library_can_ping_write_and_query() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let agent = ("User-Agent", "okhttp/4.12.0");
    let ping = send(client, "GET", "/ping", &[agent], ());
    assert_eq!(ping.status, 204);
    let version = ping.header("X-Influxdb-Version");
    let numbers: Vec<u32> = version
        .split('.')
        .take(2)
        .map(|n| n.parse().unwrap_or(0))
        .collect();
    assert!(numbers[0] == 1 && numbers[1] >= 4, "{version}");

    let create = "q=CREATE%20DATABASE%20%22java%22";
    assert_empty_result(&send(
        client,
        "POST",
        "/query",
        &[FORM_CONTENT_TYPE, agent],
        create,
    ));
    let content_type = ("Content-Type", "text/plain; charset=utf-8");
    let target = "/write?db=java&rp=autogen&precision=n&consistency=one";
    let lines = "cpu,atag=test1 idle=90i,system=5.0 1600000000000000000\n";
    assert_written(&send(client, "POST", target, &[content_type, agent], lines));

    let select = "/query?db=java&epoch=ns&q=SELECT%20%2A%20FROM%20cpu";
    let response = send(client, "GET", select, &[agent], ());
    assert_eq!(
        rows(&response),
        [json!([1_600_000_000_000_000_000_i64, "test1", 90, 5])]
    );
    let msgpack = send(
        client,
        "GET",
        select,
        &[("Accept", "application/x-msgpack")],
        (),
    );
    assert_eq!(msgpack.header("Content-Type"), "application/x-msgpack");
    assert!(
        msgpack.body.starts_with(b"\x81\xa7results"),
        "{:?}",
        msgpack.text()
    );
    let parameterized_form = "q=SELECT%20idle%20FROM%20cpu%20WHERE%20atag%20%3D%20%24t&params=%7B%22t%22%3A%22test1%22%7D";
    let response = send(
        client,
        "POST",
        "/query?db=java&epoch=ms",
        &[FORM_CONTENT_TYPE],
        parameterized_form,
    );
    assert_eq!(rows(&response), [json!([1_600_000_000_000_i64, 90])]);
    let drop_reply = send(
        client,
        "POST",
        "/query",
        &[FORM_CONTENT_TYPE],
        "q=DROP%20DATABASE%20%22java%22",
    );
    assert_eq!(results(&drop_reply).len(), 1);
}

/// The library matches on the error message to decide whether to retry a batch.
#[test]
fn errors_contain_the_text_that_the_library_checks_before_retrying() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(
        "CREATE DATABASE java; CREATE RETENTION POLICY hour ON java DURATION 1h REPLICATION 1",
    );
    client.write("java", "m v=1 1");
    for (target, body, status, message) in [
        ("/write?db=nodb", "m v=1", 404, "database not found"),
        ("/write?db=java", "m v=1i 2", 400, "field type conflict"),
        ("/write?db=java", "nonsense", 400, "unable to parse"),
        (
            "/write?db=java&rp=hour",
            "m v=1 1",
            400,
            "points beyond retention policy",
        ),
    ] {
        let reply = send(client, "POST", target, &[], body);
        let error = reply.json()["error"]
            .as_str()
            .unwrap_or_default()
            .to_string();
        assert!(error.contains(message), "{error}");
        assert_error(&reply, status, &error);
    }
}

/// The library makes an `Integer` of the signed forms of up to 32 bits, and programs cast to that.
#[test]
fn messagepack_integers_and_epoch_times_have_the_bytes_of_influxdb() {
    let node = Sandbox::new().start();
    let influxdb = InfluxDb::start();
    let servers = [node.client(), influxdb.client()];
    for server in servers {
        server.run("CREATE DATABASE java");
    }

    let limits = [5, 7, 8, 15, 16, 31, 32].map(|bits| 1_i64 << bits);
    for number in limits
        .into_iter()
        .flat_map(|limit| [-limit - 1, -limit, limit - 1, limit])
    {
        let [ours, theirs] = servers.map(|server| {
            server.write("java", &format!("m v={number}i {number}"));
            let target = format!("/query?db=java&epoch=ns&q=SELECT+v+FROM+m+WHERE+time%3D{number}");
            let accept = [("Accept", "application/x-msgpack")];
            server.send("GET", &target, &accept, ()).unwrap().body
        });

        // The only row is an array of two, whose header differs in length.
        let row_start = theirs.iter().rposition(|byte| *byte == 0x92).unwrap() + 1;
        let wanted = [&[0xdd, 0, 0, 0, 2], &theirs[row_start..]].concat();
        assert!(ours.ends_with(&wanted), "{number}: {ours:x?} {theirs:x?}");
    }
}
