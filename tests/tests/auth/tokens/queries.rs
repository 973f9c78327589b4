//! The running queries of a token.

use std::io::Write;
use std::net::TcpStream;

use process_tests::wait;
use serde_json::Value;

use super::{Caller, on_all, secured, set_up, succeeded};

/// Its answer is larger than the buffers between node and client.
const SCRIPT: &str = r#"from(bucket: "first") |> range(start: 0, stop: 2000000) |> aggregateWindow(every: 1s, fn: count)"#;

/// The row of the script in `SHOW QUERIES`.
fn running_script(caller: &Caller) -> Option<Vec<Value>> {
    let answer: Value = serde_json::from_str(&caller.run("", "SHOW QUERIES")).unwrap();
    let rows = answer["results"][0]["series"][0]["values"]
        .as_array()
        .unwrap();
    rows.iter()
        .find(|row| row[1].as_str().unwrap().contains("aggregateWindow"))?
        .as_array()
        .cloned()
}

#[test]
fn token_lists_and_kills_only_its_own_queries_and_the_operator_sees_whose_they_are() {
    // The node would otherwise end the query by itself, once its client has stalled for this long.
    let sandbox = secured().with("server", "body_timeout_secs", "3600");
    let (node, operator) = set_up(&sandbox);
    assert_eq!(operator.write("first", "m v=1 1").status, 204);
    let (own, path) = operator.create_token(&[on_all("read", "buckets")]);
    let (other, _) = operator.create_token(&[on_all("read", "buckets")]);
    let mut stalled =
        TcpStream::connect(node.client().url().trim_start_matches("http://")).unwrap();
    let head = format!(
        "Host: x\r\nAuthorization: Token {}\r\nContent-Type: application/vnd.flux",
        own.token
    );
    write!(
        stalled,
        "POST /api/v2/query HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{SCRIPT}",
        SCRIPT.len()
    )
    .unwrap();

    let row = wait::until("the script runs", || running_script(&operator));
    assert!(
        row.contains(&path.trim_start_matches("authorizations/").into()),
        "{row:?}"
    );
    let kill = format!("KILL QUERY {}", row[0]);
    assert_eq!(running_script(&other), None);
    assert!(!succeeded(&other.query("", &kill)));
    assert_eq!(running_script(&own).unwrap()[0], row[0]);
    own.run("", &kill);
    wait::until("the script has ended", || {
        running_script(&operator).is_none().then_some(())
    });
}
