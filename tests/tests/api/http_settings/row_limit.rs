//! `query.max_row_limit`.

use process_tests::client::url_encode;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, InfluxDb, Reply, Sandbox, tools};
use serde_json::{Value, json};

const ALL_ROWS: (&str, &str) = ("X-Hyperbytedb-All-Rows", "1");

fn query(client: &Client, statements: &str, headers: &[(&str, &str)]) -> Reply {
    let target = format!("/query?db=db&epoch=s&q={}", url_encode(statements));
    client.send("POST", &target, headers, ()).unwrap()
}

/// Removes the `partial` members of a response. Returns the rest, and whether its last series was partial.
fn split_partial(reply: &Reply) -> (Value, bool) {
    let (mut document, mut is_partial) = (reply.json(), false);
    for result in document["results"].as_array_mut().unwrap() {
        // InfluxDB leaves this mark of a chunk on some results by accident.
        result.as_object_mut().unwrap().remove("partial");
        let series = result.get_mut("series").and_then(Value::as_array_mut);
        for series in series.into_iter().flatten() {
            assert!(!is_partial, "a series follows a partial one: {reply:?}");
            is_partial = series.as_object_mut().unwrap().remove("partial") == Some(json!(true));
        }
    }
    (document, is_partial)
}

fn random_statement(rng: &mut SeededRng) -> String {
    let (count, from) = (rng.between(1, 9), rng.below(10));
    match rng.below(9) {
        0 => format!("SELECT v FROM m WHERE host = 'h0' AND time >= {from}s"),
        1 => format!("SELECT v FROM m WHERE time >= {from}s GROUP BY host"),
        2 => format!("SELECT v FROM m, n GROUP BY host LIMIT {count}"),
        3 => {
            format!("SELECT count(v) FROM m WHERE time >= 0 AND time < {count}s GROUP BY time(1s)")
        }
        4 => "SELECT max(v) FROM m GROUP BY host".to_string(),
        5 => "SELECT v FROM missing".to_string(),
        6 => "SHOW TAG VALUES WITH KEY = host".to_string(),
        7 => "SHOW SERIES".to_string(),
        _ => "SHOW MEASUREMENTS".to_string(),
    }
}

#[test]
fn random_queries_end_where_influxdb_ends_them() {
    let mut rng = SeededRng::new(seed_or(1));
    let limit = rng.between(3, 12).to_string();
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_HTTP_MAX_ROW_LIMIT", &limit)]);
    let sandbox = Sandbox::new().with("query", "max_row_limit", &limit);
    let node = sandbox.start();
    let mut lines = String::new();
    for (measurement, host) in [("m", 0), ("m", 1), ("m", 2), ("n", 0), ("n", 3)] {
        for time in 0..rng.between(1, 14) {
            lines += &format!("{measurement},host=h{host} v={time}i {time}000000000\n");
        }
    }
    for client in [node.client(), influxdb.client()] {
        client.run("CREATE DATABASE db");
        client.write("db", &lines);
    }
    let mut shortened = 0;
    for _ in 0..200 {
        let statements = (0..rng.between(1, 3)).map(|_| random_statement(&mut rng));
        let statements = statements.collect::<Vec<_>>().join("; ");
        let (ours, is_partial) = split_partial(&query(node.client(), &statements, &[]));
        let (theirs, is_marked) = split_partial(&query(influxdb.client(), &statements, &[]));
        assert_eq!(ours, theirs, "{statements}");
        let complete = query(node.client(), &statements, &[ALL_ROWS]).json();
        assert_eq!(is_partial, ours != complete, "{statements}");
        assert!(is_partial || !is_marked, "{statements}");
        shortened += usize::from(is_partial);
    }
    assert!((1..200).contains(&shortened), "{shortened}");
}

#[test]
fn large_result_is_limited_in_every_format_but_not_in_chunks_or_for_own_tools() {
    // More rows than a request may read before it restarts on a thread of its own.
    let (limit, rows) = (55_000, 60_000);
    let sandbox = Sandbox::new().with("query", "max_row_limit", &limit.to_string());
    let node = sandbox.start();
    let (client, select) = (node.client(), "SELECT v FROM m");
    client.run("CREATE DATABASE db");
    let lines: String = (0..rows).map(|time| format!("m v=777i {time}\n")).collect();
    client.write("db", &lines);
    let json_rows = |reply: &Reply| reply.text().matches(",777]").count();

    let limited = query(client, select, &[]);
    assert_eq!(json_rows(&limited), limit);
    assert!(split_partial(&limited).1);
    let csv = query(client, select, &[("Accept", "application/csv")]);
    assert_eq!(csv.text().matches(",777\n").count(), limit);
    let msgpack = query(client, select, &[("Accept", "application/x-msgpack")]);
    assert!(msgpack.body.ends_with(b"\xa7partial\xc3"));

    let chunked = client.get("/query?db=db&chunked=true&q=SELECT+v+FROM+m");
    assert_eq!(json_rows(&chunked), rows);
    let console = query(client, select, &[("X-Hyperbytedb-Console", "1")]);
    assert_eq!(json_rows(&console), rows);
    let arguments = ["query", "--url", node.url(), "SELECT v FROM db..m"];
    let output = tools::run(&mut sandbox.command(&arguments));
    let printed = output.lines().filter(|line| line.ends_with("777"));
    assert_eq!(printed.count(), rows);

    query(client, "SELECT v INTO copy FROM m", &[]);
    assert_eq!(client.rows("db", "SELECT count(v) FROM copy")[0][1], rows);
}
