//! Neither an answer nor the log grows with bad input.

use process_tests::Sandbox;
use process_tests::client::url_encode;

const LONG: usize = 200_000;
/// As much as a replication stream reads of an answer.
const MAX_ANSWER_BYTES: usize = 64 << 10;

#[test]
fn long_bad_line_is_quoted_in_part_between_the_words_that_clients_parse() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");

    let digits = "9".repeat(LONG);
    for line in [
        "\u{1}".repeat(LONG),
        format!("m v={digits}i"),
        format!("m v={digits}u"),
        format!("m v=1 {digits}"),
    ] {
        let body = format!("m s=\"a\nb\"\n{line}\n\nbad");

        let reply = client.try_write("db", &body).unwrap();
        assert!(reply.body.len() < MAX_ANSWER_BYTES, "{}", reply.body.len());
        let answer = reply.json();
        let message = answer["error"].as_str().unwrap();
        assert!(message.starts_with("partial write: unable to parse '"));
        assert!(message.ends_with("\nunable to parse 'bad': missing fields dropped=0"));
        assert_eq!(message.matches("': ").count(), 2);

        let reply = client
            .send("POST", "/api/v3/write_lp?db=db", &[], &body)
            .unwrap();
        assert!(reply.body.len() < MAX_ANSWER_BYTES, "{}", reply.body.len());
        assert_eq!(reply.json()["data"][0]["line_number"], 3);
        assert_eq!(reply.json()["data"][1]["line_number"], 5);
    }
}

#[test]
fn many_bad_lines_are_all_counted_but_listed_in_part() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let body = format!("{}\n", "x".repeat(2_000)).repeat(500);

    let reply = node.client().try_write("db", &body).unwrap();

    assert!(reply.body.len() < 300_000, "{}", reply.body.len());
    assert_eq!(reply.header("x-hyperbytedb-refused"), "500");
}

#[test]
fn long_name_in_messagepack_is_quoted_in_part() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");

    // `{NAME: []}`, with a name of 128 KiB.
    let map = [&b"\x81\xdb\0\x02\0\0"[..], &vec![b'x'; 128 << 10], b"\x90"].concat();
    let rows = [&b"\x91\x81\xa6fields"[..], &map].concat();
    for (media_type, body) in [
        ("application/x-msgpack", map),
        ("application/msgpack", rows),
    ] {
        let headers = [("Content-Type", media_type)];
        let reply = node
            .client()
            .send("POST", "/write?db=db", &headers, &body)
            .unwrap();

        assert!(reply.body.len() < MAX_ANSWER_BYTES, "{}", reply.body.len());
        assert!(reply.text().contains("x…x"), "{}", reply.text());
    }
}

#[test]
fn error_of_a_query_with_a_long_name_keeps_its_end() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");

    let name = "x".repeat(LONG);
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    for (statement, end) in [
        (format!("SHOW {name}"), "at line 1, char 6"),
        (format!("SELECT {name}(v) FROM m"), "x()"),
    ] {
        let body = format!("q={}", url_encode(&statement));
        let reply = node
            .client()
            .send("POST", "/query?db=db", &form, &body)
            .unwrap();

        assert!(reply.body.len() < MAX_ANSWER_BYTES, "{}", reply.body.len());
        assert!(reply.text().contains(end), "{}", reply.text());
    }
}

#[test]
fn repeated_server_errors_give_one_warning_for_each_route() {
    let sandbox = Sandbox::new().with("rate_limit", "enabled", "true").with(
        "rate_limit",
        "max_requests_per_second",
        "1",
    );
    let node = sandbox.start();

    let paths = ["/query", "/write"];
    for path in paths {
        let refusals = (0..20)
            .filter(|_| node.client().send("POST", path, &[], ()).unwrap().status == 503)
            .count();
        assert!(refusals > 1, "{path}");
    }
    node.stop();

    let log = sandbox.log();
    for path in paths {
        let warnings = log
            .lines()
            .filter(|line| line.contains("request completed") && line.contains(path));
        assert_eq!(warnings.count(), 1, "{log}");
    }
}
