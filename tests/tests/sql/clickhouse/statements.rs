//! The ways to send a statement, and what becomes of its result.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::raw::RawConnection;
use process_tests::wait;
use serde_json::Value;

use super::{ClickHouseNode, READER, assert_exception, assert_result, sandbox};
use crate::timestamps::read_columns;

const LOGIN: &str = "user=reader&password=reader-secret";
/// Fails after several MiB of output.
const FAILS_LATE: &str =
    "SELECT number, throwIf(number = 900000, 'late failure') FROM numbers(1000000)";

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn time_bucket_of_a_point_before_1970_does_not_wrap_around() {
    let node = ClickHouseNode::with_users(sandbox());
    node.write("rain mm=3 -34516800");

    let statement =
        "SELECT toStartOfMonth(time), toStartOfInterval(time, INTERVAL 1 DAY) FROM shop.rain";
    assert_result(
        &node.post("/", &READER, statement),
        "1968-11-01\t1968-11-27 00:00:00\n",
    );
}

#[test]
fn statement_takes_its_text_database_parameters_settings_and_format_from_the_request() {
    let node = ClickHouseNode::with_users(sandbox());
    let post = |target: &str, body: &str| node.post(target, &READER, body);
    let in_url = format!("/?{LOGIN}&query=SELECT+count()+FROM+shop.cpu");
    assert_result(&node.clickhouse.get(&in_url), "4\n");
    assert_result(
        &post("/?database=shop&query=SELECT+count()", "FROM mem"),
        "3\n",
    );
    assert_result(
        &post(
            "/?database=default&param_a=it%27s",
            "SELECT length({a:String})",
        ),
        "4\n",
    );
    let limited = post(
        "/?limit=1&default_format=CSV",
        "SELECT host FROM shop.cpu ORDER BY host",
    );
    assert_result(&limited, "\"a\"\n");
    let long_url = format!("/?query=SELECT+length(%27{}%27)", "x".repeat(70_000));
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let reply = connection.request("GET", &format!("{long_url}&{LOGIN}"), "");
    assert_eq!(reply.unwrap().body, "70000\n");
    let gzipped = [READER[0], READER[1], ("Content-Encoding", "gzip")];
    assert_result(
        &node
            .clickhouse
            .send("POST", "/", &gzipped, &gzip(b"SELECT 5"))
            .unwrap(),
        "5\n",
    );
    let bomb = node
        .clickhouse
        .send("POST", "/", &gzipped, &gzip(&vec![b' '; 2 << 20]));
    assert_exception(&bomb.unwrap(), 413, 290, "Too Large");

    let reply = post(
        "/?query_id=mine&session_timezone=Asia/Tokyo",
        "SELECT sum(usage) AS s, timezone() AS z FROM shop.cpu FORMAT JSONEachRow",
    );
    assert_eq!(
        reply.json(),
        serde_json::json!({ "s": 102, "z": "Asia/Tokyo" })
    );
    assert_eq!(
        reply.header("Content-Type"),
        "application/x-ndjson; charset=UTF-8"
    );
    assert_eq!(reply.header("X-ClickHouse-Format"), "JSONEachRow");
    assert_eq!(reply.header("X-ClickHouse-Timezone"), "Asia/Tokyo");
    assert_eq!(
        reply.header("X-ClickHouse-Server-Display-Name"),
        "hyperbytedb"
    );
    assert_eq!(reply.header("X-ClickHouse-Query-Id"), "mine");
    assert_eq!(reply.header("X-Request-Id"), "mine");
    let summary: Value = serde_json::from_str(reply.header("X-ClickHouse-Summary")).unwrap();
    assert_eq!(summary["read_rows"], "4");
    for unsafe_id in ["a%0D%0Ab:c", "%C3%A9"] {
        let reply = post(&format!("/?query_id={unsafe_id}"), "SELECT 1");
        assert_eq!(
            reply.header("X-ClickHouse-Query-Id").len(),
            36,
            "a UUID replaces it"
        );
    }

    assert_exception(&post("/", "SELECT * FROM shop.absent"), 400, 60, "absent");
    assert_exception(&post("/", "SELECT 1 +"), 400, 62, "");
    assert_exception(
        &post("/?no_such_setting=1", "SELECT 1"),
        400,
        115,
        "no_such_setting",
    );
    assert_exception(&post("/", "SELECT 1 FORMAT Absent"), 400, 73, "Absent");
    assert_exception(&post("/?database=private", "SELECT 1"), 403, 497, "private");
    assert_exception(
        &post("/", "INSERT INTO shop.cpu VALUES (1)"),
        400,
        164,
        "INSERT is not supported",
    );
    assert_exception(
        &post("/?session_id=s", "SET limit = 1"),
        400,
        48,
        "SET is not supported",
    );
    assert_exception(&post("/", "DROP TABLE shop.cpu"), 400, 164, "");
}

#[test]
fn metabase_resets_its_role_and_superset_opens_an_encoded_policy() {
    let node = ClickHouseNode::with_users(sandbox());
    let post = |target: &str, body: &str| node.post(target, &READER, body);
    for statement in ["SET ROLE NONE;", "set role default"] {
        assert_result(&post("/", statement), "");
        assert_result(&post("/?compress=1", statement), "");
        assert_eq!(node.post("/", &[], statement).status, 401);
    }
    for statement in ["SET ROLE admin", "SET ROLE NONE; SELECT 1"] {
        assert_exception(&post("/", statement), 400, 48, "SET is not supported");
    }
    let tables = |database: &str| post(&format!("/?database={database}"), "SHOW TABLES");
    assert_result(&tables("shop%252Fautogen"), "cpu\nmem\n");
    assert_exception(&tables("private%252Fautogen"), 403, 497, "private");
}

#[test]
fn result_that_fails_late_breaks_the_connection_in_every_encoding() {
    let node = ClickHouseNode::start(sandbox());
    for target in [
        "/",
        "/?wait_end_of_query=1",
        "/?compress=1&wait_end_of_query=1",
    ] {
        for encoding in ["identity", "gzip", "zstd"] {
            let reply =
                node.clickhouse
                    .send("POST", target, &[("Accept-Encoding", encoding)], FAILS_LATE);
            let status = reply.map(|reply| (reply.status, reply.body.len()));
            assert!(status.is_err(), "{target} in {encoding}: {status:?}");
        }
    }
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.send_request("POST", "/", FAILS_LATE).unwrap();
    let response = connection.read_to_end().unwrap();
    let end = &response[response.len().saturating_sub(1000)..];
    assert!(
        end.contains("Code: 395. DB::Exception: ") && end.contains("late failure"),
        "{end}"
    );
}

#[test]
fn shutdown_closes_the_port_but_finishes_its_running_statement() {
    let node = ClickHouseNode::start(sandbox());
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let head = "POST / HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 8\r\n\r\n";
    connection.send(head.as_bytes()).unwrap();
    assert_eq!(connection.read_reply().unwrap().status, 100);
    node.node.signal("TERM");
    wait::until("the port closes", || {
        RawConnection::connect(node.address()).err()
    });
    connection.send(b"SELECT 7").unwrap();
    assert_eq!(connection.read_reply().unwrap().body, "7\n");
    node.node.wait_stopped();
}

#[test]
fn arrow_has_the_types_of_clickhouse() {
    let node = ClickHouseNode::start(sandbox());
    let reply = node.post("/", &[], "SELECT toDateTime(7) AS t FORMAT ArrowStream");
    assert_eq!(
        read_columns(&node.sandbox, "arrow", &reply.body),
        serde_json::json!([["t", "uint32", [7]]])
    );
}
