//! No result holds a memory address of the SQL engine.

use super::{ClickHouseNode, READER, assert_result, sandbox};

#[test]
fn state_of_an_aggregate_is_refused_in_the_formats_that_would_write_its_address() {
    let node = ClickHouseNode::with_users(sandbox());
    let post = |statement: &str| node.post("/?database=shop", &READER, statement);

    for format in ["Arrow", "ArrowStream", "RawBLOB", "rawblob"] {
        for state in [
            "sumState(usage)",
            "[uniqState(host)]",
            "(1, maxState(time))",
        ] {
            for settings in [
                "max_threads = 1",
                "standard_sql = 0",
                "compatibility = '22.1'",
            ] {
                let statement =
                    format!("SELECT {state} FROM cpu SETTINGS {settings} FORMAT {format}");
                let reply = post(&statement);
                let text = reply.text();
                assert!(
                    reply.status == 400 && text.contains("finalizeAggregation"),
                    "{statement}: {text}"
                );
            }
        }
    }

    let hosts = "SELECT host FROM cpu ORDER BY usage DESC FORMAT RawBLOB";
    assert_result(&post(hosts), "caba");
    assert_result(&post("SELECT maxSimpleState('a') FORMAT RawBLOB"), "a");
    assert_eq!(
        post("SELECT sumState(usage) FROM cpu FORMAT Native").status,
        200
    );
}

#[test]
fn neither_a_setting_nor_a_function_nor_a_system_table_shows_an_address() {
    let node = ClickHouseNode::with_users(sandbox());
    let post = |statement: &str| node.post("/?database=shop&param_f=formatRow", &READER, statement);

    for (statement, cause) in [
        (
            "SELECT sumState(1) SETTINGS output_format_arrow_unsupported_types_as_binary = 1 FORMAT Arrow",
            "should not be changed",
        ),
        (
            "SELECT formatRow('RawBLOB', sumState(1)) SETTINGS standard_sql = 0",
            "string literal",
        ),
        (
            "SELECT formatRowNoNewline('Raw' || 'BLOB', sumState(1))",
            "string literal",
        ),
        ("SELECT {f:Identifier}('RawBLOB', sumState(1))", ""),
        (
            "SELECT sumState(1) AS s SETTINGS additional_result_filter = 'formatRow(''RawBLOB'', s) > ''a'''",
            "string literal",
        ),
        (
            "SELECT last_error_trace FROM system.errors",
            "Unknown table",
        ),
        ("SELECT trace FROM system.stack_trace", "Unknown table"),
    ] {
        let reply = post(statement);
        let text = reply.text();
        assert!(
            reply.status >= 400 && text.contains(cause),
            "{statement}: {text}"
        );
    }

    assert_result(&post("SELECT formatRowNoNewline('CSV', 1, 2)"), "1,2\n");
}
