//! Requests are either run as they were meant, or refused with the cause.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;

use process_tests::Sandbox;
use process_tests::client::url_encode;
use serde_json::json;

use crate::request::start_with_database;

#[test]
fn statement_is_accepted_in_the_url_in_a_form_and_as_the_body() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1");
    let statement = "/* é */ SELECT v + {n:UInt8} AS sum FROM m; -- done";
    let target = "/api/v1/sql?db=db&format=jsonl&param_n=2";
    let in_url = format!("{target}&q={}", url_encode(statement));
    let (_, form) = in_url.split_once('?').unwrap();
    let form_type = [("Content-Type", "application/x-www-form-urlencoded")];
    let client = node.client();
    for reply in [
        client.send("GET", &in_url, &[], ()),
        client.send("POST", "/api/v1/sql", &form_type, form),
        client.send("POST", target, &[], statement),
    ] {
        assert_eq!(reply.unwrap().text(), "{\"sum\":3}\n");
    }
    for (target, body, cause) in [
        (target, &b""[..], "missing required parameter"),
        (&in_url, b"SELECT 2", "not in both"),
        (target, b"SELECT '\xff'", "UTF-8"),
    ] {
        let reply = client.send("POST", target, &[], body).unwrap();
        assert!(
            reply.status == 400 && reply.text().contains(cause),
            "{}",
            reply.text()
        );
    }
    for (name, value) in [
        ("rp", "autogen"),
        ("max_threads", "1"),
        ("format", "xml"),
        ("pushdown", "maybe"),
    ] {
        let error = sql.with(name, value).error("SELECT 1", 400);
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn bound_parameters_stay_data() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m,host=a v=1 1");
    for text in [
        "",
        "a' OR '1' = '1",
        "'; DROP TABLE m; --",
        "a\\",
        "{other:String}",
        "x FORMAT CSV",
        "a\0b",
        "line\nbreak\t東京 &=%",
    ] {
        let escaped = text
            .replace('\\', "\\\\")
            .replace('\n', "\\n")
            .replace('\t', "\\t");
        let sql = sql.with("param_text", &escaped);
        let statement = "SELECT {text:String} AS text, count() FROM m WHERE host = {text:String}";
        assert_eq!(sql.rows(statement), json!([[text, 0]]));
    }
    assert_eq!(
        sql.with("param_t", "m")
            .value("SELECT v FROM {t:Identifier}"),
        1
    );
    sql.with("param_t", "m WHERE 1")
        .error("SELECT v FROM {t:Identifier}", 400);
    for sql in [
        sql.clone(),
        sql.with("param_limit", "1 OR 1"),
        sql.with("param_limit", "-1"),
    ] {
        let error = sql.error("SELECT v FROM m WHERE v > {limit:UInt8}", 400);
        assert!(error.contains("limit"), "{error}");
    }
    // Nothing outlives a statement.
    assert_eq!(
        sql.value("SELECT 1 SETTINGS session_timezone = 'Asia/Tokyo'"),
        1
    );
    assert_eq!(sql.value("SELECT timezone()"), "UTC");
}

#[test]
fn bad_statement_is_refused_with_its_position_or_cause() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1");
    let nested = format!("SELECT {}1{}", "(".repeat(20_000), ")".repeat(20_000));
    for (statement, cause) in [
        ("SELEC 1", "line 1, column 1"),
        (
            "SELECT 'é',\n  v FROM m\n  WHERE v = = 1",
            "line 3, column 13",
        ),
        ("SELECT 'é', v FROM m WHERE )", "line 1, column 28"),
        ("SELECT v\nFROM m WHERE 'open", "line 2, column 14"),
        ("SELECT 1 /* open", "line 1, column 10"),
        ("SELECT v FROM m WHERE", "line 1, column 22"),
        ("SELECT 1;\nSELECT 2", "line 2, column 1"),
        ("EXPLAIN AST SELECT 1; DROP TABLE m", "second statement"),
        (" -- nothing", "empty"),
        ("SELECT 1 FORMAT CSV", "FORMAT CSV"),
        ("SELECT missing FROM m", "missing"),
        ("SELECT v FROM missing", "missing"),
        ("SELECT missing(v) FROM m", "missing"),
        ("SELECT 1 SETTINGS missing = 1", "missing"),
        ("SELECT intDiv(1, toInt8(v - 1)) FROM m", "zero"),
        (&nested, "depth"),
    ] {
        let error = sql.error(statement, 400);
        assert!(error.contains(cause), "{statement:.100}: {error:.500}");
        // The engine wraps a statement in clauses that its user did not write.
        let leaks = ["OUTFILE '", "EXPLAIN json", "Stack trace"];
        assert!(
            !leaks.iter().any(|leak| error.contains(leak)),
            "{statement:.100}: {error:.500}"
        );
    }
    sql.error(&format!("SELECT '{}'", "x".repeat(300_000)), 413);
    assert_eq!(sql.value("SELECT v FROM m"), 1);
}

#[test]
fn statement_that_writes_or_reaches_outside_is_refused() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1");
    let (note, output) = (
        sandbox.path().join("note.txt"),
        sandbox.path().join("output.csv"),
    );
    fs::write(&note, "not-for-sql").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let (note, address) = (note.display(), listener.local_addr().unwrap());
    for statement in [
        "INSERT INTO m (v) VALUES (2)",
        "CREATE TABLE t (v Int8) ENGINE = Memory",
        "CREATE TEMPORARY TABLE t (v Int8)",
        "CREATE FUNCTION f AS (x) -> x",
        "DROP TABLE m",
        "DROP DATABASE db",
        "DELETE FROM m WHERE 1",
        "RENAME TABLE m TO n",
        "SET max_threads = 1",
        "USE system",
        "SYSTEM FLUSH LOGS",
        "SELECT 1 SETTINGS readonly = 0",
        &format!("SELECT v FROM m INTO OUTFILE '{}'", output.display()),
        &format!("SELECT file('{note}')"),
        &format!("SELECT * FROM file('{note}', 'LineAsString')"),
        &format!("SELECT * FROM url('http://{address}/', 'LineAsString')"),
    ] {
        let error = sql.error(statement, 400);
        assert!(!error.contains("not-for-sql"), "{statement}: {error}");
    }
    assert!(!output.exists());
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert_eq!(sql.rows("SELECT v FROM m"), json!([[1]]));
}

#[test]
fn input_that_clickhouse_would_misread_or_ignore_is_refused() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1");
    let csv = sql.with("format", "csv");
    for (client, statement, cause) in [
        (
            &sql.with("param_p", "300"),
            "SELECT {p:UInt8}",
            "not a valid UInt8",
        ),
        (
            &sql.with("param_p", ""),
            "SELECT {p:DateTime64(9)}",
            "not a valid DateTime64",
        ),
        (&sql, "SELECT count() FROM m SAMPLE 0.1", "SAMPLE"),
        (
            &csv,
            "SELECT v, count() FROM m GROUP BY v WITH TOTALS",
            "WITH TOTALS",
        ),
    ] {
        let error = client.error(statement, 400);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn time_in_a_result_can_be_bound_as_a_parameter() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 1767225660000000001\nm v=2 1767225660000000002");
    let time = sql.value("SELECT max(time) FROM m");
    let sql = sql.with("param_t", time.as_str().unwrap());
    assert_eq!(
        sql.rows("SELECT v FROM m WHERE time = {t:DateTime64(9)}"),
        json!([[2]])
    );
}

#[test]
fn buckets_before_1970_do_not_wrap_around() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m v=1 -600000000000");
    let bucket = sql.value("SELECT toStartOfInterval(time, INTERVAL 5 MINUTE) FROM m");
    assert_eq!(bucket, "1969-12-31T23:50:00Z");
}
