//! The dialects of CSV.

use flux::{Dialect, Options};
use serde_json::json;

use crate::memory::{MemoryStorage, NOW_NS};

const TWO_TABLES: &str = r#"import "array"
    array.from(rows: [{k: "a;b", v: 1.5}, {k: "c", v: 2.0}]) |> group(columns: ["k"])"#;

fn csv(script: &str, dialect: &serde_json::Value) -> String {
    let chunks = MemoryStorage::default().chunks(
        script,
        &Options::new(NOW_NS),
        &Dialect::from_json(dialect).unwrap(),
    );
    chunks.unwrap().concat()
}

#[test]
fn dialect_decides_header_delimiter_and_annotations() {
    for (dialect, wanted) in [
        (
            json!(null),
            ",result,table,k,v\n,_result,0,a;b,1.5\n,_result,1,c,2\n\n",
        ),
        (
            json!({"header": false, "delimiter": ";"}),
            ";_result;0;\"a;b\";1.5\n;_result;1;c;2\n\n",
        ),
        (
            json!({"header": false, "delimiter": "."}),
            "._result.0.a;b.\"1.5\"\n._result.1.c.2\n\n",
        ),
        (
            json!({"annotations": ["default", "group"], "commentPrefix": "#", "dateTimeFormat": "RFC3339"}),
            "#default,_result,,,\n#group,false,false,true,false\n,result,table,k,v\n,,0,a;b,1.5\n,,1,c,2\n\n",
        ),
    ] {
        assert_eq!(csv(TWO_TABLES, &dialect), wanted.replace('\n', "\r\n"));
    }
}

#[test]
fn result_without_tables_is_one_empty_line() {
    assert_eq!(
        csv(
            &format!("{TWO_TABLES} |> filter(fn: (r) => false)"),
            &json!(null)
        ),
        "\r\n"
    );
}

#[test]
fn invalid_dialect_is_refused() {
    for dialect in [
        json!(1),
        json!({"delimiter": ";;"}),
        json!({"delimiter": "\""}),
        json!({"annotations": ["x"]}),
        json!({"header": "no"}),
    ] {
        assert!(Dialect::from_json(&dialect).is_err(), "{dialect}");
    }
}

#[test]
fn error_table_has_only_error_and_reference() {
    assert_eq!(
        Dialect::default().error_table("a, b"),
        b"\r\n,error,reference\r\n,\"a, b\",\r\n\r\n"
    );
}

#[test]
fn large_result_is_sent_in_chunks_that_end_with_a_row() {
    let script =
        r#"from(bucket: "corpus") |> range(start: -1h) |> aggregateWindow(every: 1m, fn: count)"#;
    let chunks = MemoryStorage::with_corpus()
        .chunks(script, &Options::new(NOW_NS), &Dialect::default())
        .unwrap();
    assert!(chunks.len() > 2);
    assert!(
        chunks
            .iter()
            .all(|chunk| chunk.len() < 66 << 10 && chunk.ends_with("\r\n"))
    );
}
