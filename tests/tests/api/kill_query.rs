//! `KILL QUERY` stops a query, whatever it is waiting for.

use std::io::{Read, Write};
use std::net::TcpStream;

use process_tests::{Client, Sandbox, wait};

/// More rows than the buffers between node and client can hold.
const ROWS: usize = 600_000;

/// The ids of the running queries that contain `substring`.
fn running_query_ids(client: &Client, substring: &str) -> Vec<u64> {
    let rows = client.rows("", "SHOW QUERIES");
    let is_match =
        |row: &&Vec<serde_json::Value>| row[1].as_str().is_some_and(|q| q.contains(substring));
    rows.iter()
        .filter(is_match)
        .filter_map(|row| row[0].as_u64())
        .collect()
}

#[test]
fn query_with_stalled_client_can_be_killed() {
    // The node would otherwise end the query by itself, once its client has stalled for this long.
    let sandbox = Sandbox::new().with("server", "body_timeout_secs", "3600");
    let node = sandbox.start();
    let client = node.client();
    let _response = client.query("", "CREATE DATABASE db");
    let lines: Vec<String> = (0..ROWS)
        .map(|row| format!("m,t=a v={row} {row}"))
        .collect();
    for lines in lines.chunks(ROWS / 10) {
        client.write("db", &lines.join("\n"));
    }
    let address = client.url().trim_start_matches("http://").to_string();
    let mut stalled = TcpStream::connect(&address).expect("a connection");
    let request =
        "GET /query?db=db&q=SELECT%20*%20FROM%20m HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    stalled
        .write_all(request.as_bytes())
        .expect("the request is sent");
    let id = wait::until("the query runs", || {
        running_query_ids(client, "SELECT * FROM m")
            .first()
            .copied()
    });
    // The query is blocked on its client, which does not read, so it would run until it is killed.
    assert_eq!(running_query_ids(client, "SELECT * FROM m"), [id]);
    let _response = client.query("", &format!("KILL QUERY {id}"));
    wait::until("the query has ended", || {
        running_query_ids(client, "SELECT * FROM m")
            .is_empty()
            .then_some(())
    });
    // Its connection closes before all rows are sent.
    let mut rest = Vec::new();
    let _result = stalled.read_to_end(&mut rest);
    let last_row = format!("{}]", ROWS - 1);
    assert!(
        !String::from_utf8_lossy(&rest).contains(&last_row),
        "all rows came"
    );
    let second_kill = client
        .try_query("", &format!("KILL QUERY {id}"))
        .expect("a response");
    assert!(
        second_kill.text().contains("no such query id"),
        "{}",
        second_kill.text()
    );
    // The query's permit has been released.
    assert_eq!(client.rows("db", "SELECT count(v) FROM m")[0][1], ROWS);
}
