//! Kinds of statement, formats, errors, settings and limits.

use std::io::Cursor;
use std::net::Shutdown;

use arrow_ipc::reader::{FileReader, StreamReader};
use sql_protocol::{Event, Run, Start};
use tempfile::TempDir;

use crate::node::{LIBRARY_DIRECTORY, Node, PROGRAM, command, pairs, start_message, statement};
use crate::tables::regular_rows;

#[test]
fn every_kind_of_read_gives_its_result() {
    let mut node = Node::with_rows(regular_rows(10));
    for (text, expected) in [
        ("SELECT 1 -- note", "1"),
        ("SELECT 1 FORMAT JSON;", "1"),
        ("(SELECT 1) SETTINGS max_threads = 1", "1"),
        ("(SELECT 1) UNION ALL (SELECT 1)", "1\n1"),
        ("WITH 2 AS x SELECT x", "2"),
        ("FROM cpu SELECT count()", "10"),
        (
            "SELECT n FROM cpu ORDER BY n FORMAT CSV SETTINGS limit = 1, offset = 2",
            "2",
        ),
        ("SHOW TABLES FROM db SETTINGS max_threads = 1", "cpu\nmem"),
        ("SHOW COLUMNS FROM cpu LIKE 'n'", "n\tNullable(Int64)"),
        ("SHOW CREATE TABLE cpu", "CREATE VIEW db.cpu"),
        ("DESC TABLE db.cpu", "time\t"),
        ("EXISTS TABLE cpu", "1"),
        ("EXPLAIN AST SELECT 1", "SelectWithUnionQuery (children 1)"),
        ("EXPLAIN SYNTAX SELECT 1", "SELECT 1"),
        ("EXPLAIN PIPELINE SELECT n FROM cpu", "(Expression)"),
        ("SELECT count() > 9 FROM system.functions, system.one", "1"),
        ("SELECT count() > 9 FROM system.data_type_families", "1"),
        (
            "SELECT value FROM system.settings WHERE name = 'readonly'",
            "2",
        ),
        (
            "SELECT table_name FROM information_schema.tables WHERE table_schema = 'db' ORDER BY 1",
            "cpu\nmem",
        ),
        (
            "SELECT count(*) FROM system.tables t JOIN system.databases d ON t.database = d.name WHERE d.name = 'db'",
            "2",
        ),
        (
            "SELECT timezone(), toDateTime(0, 'Asia/Tokyo'), length(displayName()) > 0",
            "UTC\t1970-01-01 09:00:00\t1",
        ),
    ] {
        let answer = node.query(text);
        assert_eq!(answer.done.error, None, "{text}");
        assert!(
            answer.text().starts_with(expected),
            "{text}: {}",
            answer.text()
        );
    }
}

#[test]
fn large_and_empty_results_are_one_valid_document() {
    let mut node = Node::with_rows(regular_rows(210_000));
    for rows in [210_000, 0] {
        let mut output = |format: &str| {
            let text = format!("SELECT time, region, n FROM cpu WHERE n < {rows}");
            let answer = node.run(Run {
                format: format.into(),
                ..statement(&text)
            });
            assert_eq!(
                (answer.done.error, answer.done.rows),
                (None, rows as u64),
                "{format}"
            );
            answer.output
        };
        let lines = |output: Vec<u8>| String::from_utf8(output).unwrap().lines().count();
        assert_eq!(lines(output("CSVWithNames")), rows + 1);
        assert_eq!(lines(output("JSONEachRow")), rows);
        let json: serde_json::Value = serde_json::from_slice(&output("JSONCompact")).unwrap();
        assert_eq!(json["data"].as_array().unwrap().len(), rows);
        let stream = StreamReader::try_new(Cursor::new(output("ArrowStream")), None);
        // The test's reader cannot decompress, so it only reads the schema and the footer.
        assert_eq!(stream.unwrap().schema().fields().len(), 3);
        let file = FileReader::try_new(Cursor::new(output("Arrow")), None).unwrap();
        assert!(rows == 0 || file.num_batches() > 1);
        let parquet = output("Parquet");
        assert!(parquet.starts_with(b"PAR1") && parquet.ends_with(b"PAR1"));
        assert_eq!(
            parquet.windows(4).filter(|bytes| bytes == b"PAR1").count(),
            2
        );
        assert_eq!(output("Protobuf").is_empty(), rows == 0);
        assert_eq!(output("RowBinary").len(), rows * (8 + 5 + 9));
    }
}

#[test]
fn errors_have_a_code_and_only_the_users_text() {
    let mut node = Node::with_rows(regular_rows(10));
    for (text, code, expected) in [
        ("SELECT 'é',\n  'é' 1 2", 62, "line 2, column 7"),
        ("SELECT 1 FROM", 62, "line 1, column 14"),
        ("SELECT (1", 62, "line 1, column 8"),
        ("SELECT 1; SELECT 2", 62, "second statement"),
        ("", 62, "empty"),
        ("1 + 1", 62, "line 1, column 1"),
        ("SELECT nope FROM cpu", 47, "nope"),
        ("SELECT * FROM nope", 60, "nope"),
        ("SELECT {a:Int32}", 456, "`a`"),
        ("SELECT throwIf(n = 9, 'boom') FROM cpu", 395, "boom"),
        ("INSERT INTO cpu VALUES (1)", 164, "read-only"),
        ("DROP TABLE cpu", 164, "read-only"),
        ("CREATE TEMPORARY TABLE t (a Int8)", 164, "read-only"),
        ("SET max_threads = 1", 164, "read-only"),
        ("SYSTEM DROP DNS CACHE", 164, "read-only"),
        ("EXPLAIN AST SELECT 1; DROP TABLE cpu", 164, "read-only"),
        ("SELECT 1 INTO OUTFILE 'x'", 164, "read-only"),
        ("SELECT `file`('config.xml')", 164, "read-only"),
        (
            "SELECT * FROM file('config.xml', LineAsString)",
            164,
            "read-only",
        ),
        (
            "SELECT * FROM executable('program', TSV, 'a String')",
            164,
            "read-only",
        ),
        ("SELECT * FROM filesystem('.')", 164, "read-only"),
    ] {
        let answer = node.query(text);
        let error = answer.error();
        assert!(
            error.code == code && error.message.contains(expected),
            "{text}: {error:?}"
        );
        for noise in [
            "DB::Exception",
            "(version",
            "APPEND",
            "formatQuery",
            "json = 1",
            "/tmp",
        ] {
            assert!(!error.message.contains(noise), "{text}: {error:?}");
        }
    }
    for format in ["Nope", "CSV SETTINGS a = 1", ""] {
        let answer = node.run(Run {
            format: format.into(),
            ..statement("SELECT 1")
        });
        assert_eq!(answer.error().code, 73, "{format}");
    }
    let late_failure = Run {
        format: "JSON".into(),
        settings: pairs(&[("http_write_exception_in_output_format", "1")]),
        ..statement("SELECT throwIf(number = 200000) FROM numbers(300000)")
    };
    assert_eq!(node.run(late_failure).error().code, 395);
}

#[test]
fn settings_and_parameters_take_effect_for_one_statement() {
    let mut node = Node::with_rows(regular_rows(10));
    let answer = node.run(Run {
        settings: pairs(&[("limit", "1"), ("offset", "1")]),
        ..statement("SELECT n FROM cpu WHERE host = 'a' ORDER BY n")
    });
    assert_eq!((answer.text(), node.rows_asked(&answer)), ("5", 2));
    let answer = node.run(Run {
        settings: pairs(&[("log_comment", "', readonly = '0\\"), ("readonly", "1")]),
        parameters: pairs(&[("comment", "', readonly = '0\\\\")]),
        ..statement("SELECT getSetting('log_comment') = {comment:String}")
    });
    assert_eq!(answer.text(), "1");
    for (name, value, expected) in [
        (
            "additional_table_filters",
            "{'cpu': 'region = \\'west\\''}",
            "5",
        ),
        ("enable_analyzer", "0", "0\n5"),
        ("max_result_rows", "2", "0\n5"),
    ] {
        let settings = pairs(&[(name, value)]);
        let answer = node.run(Run {
            settings,
            ..statement("SELECT n FROM cpu WHERE host = 'a' ORDER BY n")
        });
        assert_eq!(answer.text(), expected, "{name}");
    }
    assert_eq!(
        node.query("SELECT getSetting('limit'), getSetting('log_comment') = ''")
            .text(),
        "0\t1"
    );
}

#[test]
fn unknown_fixed_or_raised_setting_is_refused_wherever_it_stands() {
    let mut node = Node::with_rows(Vec::new());
    for (name, value) in [
        ("nope", "1"),
        ("readonly", "0"),
        ("max_memory_usage", "0"),
        ("max_memory_usage", "99000000000"),
        ("max_threads", "64"),
        ("input_format_arrow_allow_missing_columns", "1"),
        ("use_query_cache", "1"),
    ] {
        for run in [
            Run {
                settings: pairs(&[(name, value)]),
                ..statement("SELECT 1")
            },
            statement(&format!("SELECT 1 SETTINGS {name} = {value}")),
            statement(&format!(
                "SELECT * FROM (SELECT 1 SETTINGS {name} = {value})"
            )),
        ] {
            let answer = node.run(run.clone());
            assert!(
                answer
                    .done
                    .error
                    .is_some_and(|error| error.message.contains(name)),
                "{run:?}"
            );
        }
    }
    let reset = node.query("SELECT * FROM (SELECT 1 SETTINGS max_memory_usage = DEFAULT)");
    assert_eq!(reset.error().code, 452);
}

#[test]
fn sort_spills_and_statement_beyond_a_limit_names_the_key() {
    let mut node = Node::start(Start {
        memory_bytes_max: 128 << 20,
        spill_bytes_max: 200 << 20,
        ..start_message()
    });
    let sort = |rows: u32| {
        format!(
            "SELECT count() FROM (SELECT randomFixedString(100) AS key FROM numbers({rows}) ORDER BY key OFFSET 1)"
        )
    };
    let answer = node.query("SELECT groupArray(number) FROM numbers(1000000000)");
    assert!(
        answer.error().message.contains("sql.memory_max_mb") && !answer.done.must_restart,
        "{answer:?}"
    );
    // More than fits in memory.
    assert_eq!(node.query(&sort(1_400_000)).text(), "1399999");
    let answer = node.query(&sort(10_000_000));
    assert!(
        answer.error().message.contains("sql.spill_max_mb") && answer.done.must_restart,
        "{answer:?}"
    );
}

#[test]
fn engine_exits_when_the_socket_closes_during_a_statement() {
    let mut node = Node::with_rows(regular_rows(1));
    node.begin(statement("SELECT count() FROM cpu"));
    assert!(matches!(node.receive(), Event::OpenScan(_)));
    node.socket.shutdown(Shutdown::Both).unwrap();
    assert!(node.child.wait().unwrap().success());
}

#[test]
fn engine_refuses_another_protocol_and_a_start_by_hand() {
    let engine = || command(PROGRAM, LIBRARY_DIRECTORY);
    let start = Start {
        protocol_version: 0,
        ..start_message()
    };
    let (_, done) = Node::spawn(engine(), TempDir::new().unwrap(), start);
    assert!(done.error.unwrap().message.contains("same release"));

    let by_hand = engine().output().unwrap();
    assert!(
        !by_hand.status.success() && String::from_utf8_lossy(&by_hand.stderr).contains("starts it")
    );
    let version = engine().arg("--version").output().unwrap().stdout;
    assert_eq!(
        version,
        format!("hyperbytedb-engine {}\n", env!("CARGO_PKG_VERSION")).as_bytes()
    );
}
