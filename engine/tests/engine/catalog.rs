//! Databases, views and scans.

use sql_protocol::{ColumnType, Run};
use sql_syntax::quote_identifier;

use crate::node::{Node, statement};
use crate::tables::{column, regular_rows, table};

#[test]
fn columns_have_the_documented_types_and_their_values() {
    let mut node = Node::with_rows(regular_rows(3));
    let described = node.query("DESCRIBE cpu");
    let types: Vec<_> = described
        .text()
        .lines()
        .map(|line| line.split('\t').nth(1).unwrap().replace('\\', ""))
        .collect();
    assert_eq!(
        types.join(" "),
        "DateTime64(9, 'UTC') LowCardinality(String) LowCardinality(String) Nullable(Int64) Nullable(Float64) \
         Nullable(UInt64) Nullable(Bool) Nullable(String)"
    );
    assert_eq!(described.scans, []);
    assert_eq!(
        node.query("SELECT * FROM cpu WHERE n > 0 ORDER BY n")
            .text(),
        "2024-03-30 00:00:01.000000000\tb\twest\t1\t0.5\t18446744073709551614\tfalse\tn1\n\
         2024-03-30 00:00:02.000000000\tc\teast\t2\t\\N\t\\N\t\\N\t\\N"
    );
}

#[test]
fn table_that_is_scanned_twice_gives_its_rows_twice() {
    let mut node = Node::with_rows(regular_rows(1000));
    for (text, expected) in [
        ("SELECT count() FROM cpu a JOIN cpu b ON a.n = b.n", "1000"),
        (
            "WITH c AS (SELECT n FROM cpu) SELECT count() FROM (SELECT * FROM c UNION ALL SELECT * FROM c)",
            "2000",
        ),
        (
            "SELECT count() FROM cpu WHERE n IN (SELECT n + 1 FROM cpu)",
            "999",
        ),
        (
            "SELECT count() FROM cpu WHERE n > (SELECT avg(n) FROM cpu)",
            "500",
        ),
        (
            "WITH RECURSIVE r AS (SELECT n FROM cpu WHERE time < '2024-03-30 00:00:01' UNION ALL \
             SELECT cpu.n FROM r JOIN cpu ON cpu.n = r.n + 250) SELECT sum(n) FROM r",
            "1500",
        ),
        ("SELECT count() FROM ArrowStream('t1')", "1000"),
        (
            "SELECT count() FROM cpu a LEFT JOIN (SELECT n + 1 AS n, time FROM mem) b ON a.n = b.n WHERE b.time IS NULL",
            "1",
        ),
    ] {
        assert_eq!(node.query(text).text(), expected, "{text}");
    }
}

#[test]
fn scan_asks_only_for_what_is_read() {
    let mut node = Node::with_rows(regular_rows(300_000));
    for (text, expected, columns) in [
        ("SELECT count() FROM cpu", "300000", vec![vec![]]),
        (
            "SELECT count() FROM cpu SETTINGS rows_before_aggregation = 1",
            "300000",
            vec![vec![0]],
        ),
        ("SELECT countIf(ok) FROM cpu", "100000", vec![vec![6]]),
        (
            "SELECT 1 FROM cpu WHERE note != host LIMIT 1",
            "1",
            vec![vec![1, 7]],
        ),
        ("SELECT * FROM cpu LIMIT 0", "", vec![]),
        ("SELECT * FROM cpu WHERE 1 = 0", "", vec![]),
    ] {
        let answer = node.query(text);
        assert_eq!(answer.text(), expected, "{text}");
        assert_eq!(
            answer
                .scans
                .into_iter()
                .map(|scan| scan.columns)
                .collect::<Vec<_>>(),
            columns,
            "{text}"
        );
    }
}

#[test]
fn scan_without_its_end_marker_fails_the_statement() {
    let mut node = Node::with_rows(regular_rows(100));
    node.finishes_scans = false;
    let answer = node.query("SELECT count() FROM cpu");
    assert!(
        answer
            .error()
            .message
            .contains("before the end of the table"),
        "{answer:?}"
    );
    node.finishes_scans = true;
    assert_eq!(node.query("SELECT count() FROM cpu").text(), "100");
}

#[test]
fn any_name_works_for_a_database_a_table_and_a_column() {
    let mut node = Node::with_rows(Vec::new());
    let long = "é".repeat(200);
    for (id, name) in (10..).zip([
        "default",
        "a/b.c",
        "q'\"`\\ {x:String}%",
        "日本\n",
        "..",
        "t15_0",
        "x.csv",
        &long,
    ]) {
        let database = if name == long { "long" } else { name };
        let mut table = table(id, database, name);
        table.columns[3].name = name.into();
        node.changes.create_databases.push(database.into());
        node.add_table(table, regular_rows(4));
        let name = quote_identifier(name);
        let run = Run {
            database: database.into(),
            ..statement(&format!(
                "SELECT sum({name}), toYear(max(time)) FROM {name}"
            ))
        };
        assert_eq!(node.run(run).text(), "6\t2024", "{name}");
    }
}

#[test]
fn database_with_an_overlong_name_is_refused_alone() {
    let mut node = Node::with_rows(regular_rows(1));
    let (longest, overlong) = ("x".repeat(247), "x".repeat(248));
    for (id, database) in [(3, &longest), (4, &overlong)] {
        node.changes.create_databases.push(database.clone());
        node.add_table(table(id, database, "cpu"), regular_rows(2));
    }
    let mut count = |database: String| {
        node.run(Run {
            database,
            ..statement("SELECT count() FROM cpu")
        })
    };
    assert_eq!(count(longest).text(), "2");
    assert!(count(overlong).error().message.contains("too long for SQL"));
}

#[test]
fn lists_show_only_the_defined_databases_and_tables() {
    let mut node = Node::with_rows(Vec::new());
    let without_database = |text| Run {
        database: String::new(),
        ..statement(text)
    };
    let answer = node.run(without_database("SELECT * FROM cpu"));
    assert!(
        answer.error().message.contains("No database is selected"),
        "{answer:?}"
    );
    assert_eq!(
        node.run(without_database("SELECT count() FROM db.cpu"))
            .text(),
        "0"
    );
    for run in [
        statement("SHOW DATABASES"),
        without_database("SHOW DATABASES"),
    ] {
        assert_eq!(
            node.run(run).text(),
            "INFORMATION_SCHEMA\ndb\ninformation_schema\nsystem"
        );
    }
    assert_eq!(
        node.query("SELECT * FROM default.`../config.xml`")
            .error()
            .code,
        60
    );

    let mut wide = table(0, "db", "mem");
    wide.columns
        .extend((0..3000).map(|index| column(&format!("f{index}"), ColumnType::Float)));
    node.changes.drop_tables = vec![1, 2];
    node.add_table(wide, regular_rows(2));
    assert_eq!(node.query("SHOW TABLES").text(), "mem");
    assert_eq!(
        node.query("SELECT count() FROM information_schema.columns WHERE table_schema = 'db'")
            .text(),
        "3008"
    );
    assert_eq!(node.query("SELECT sum(f2999) FROM mem").text(), "0.5");
    node.changes.drop_databases = vec!["db".into()];
    assert_eq!(node.query("SHOW TABLES").error().code, 81);
}

#[test]
fn failed_catalog_change_asks_for_a_restart() {
    let mut node = Node::with_rows(Vec::new());
    node.add_table(table(3, "missing", "cpu"), Vec::new());
    let answer = node.query("SELECT 1");
    assert_eq!((answer.error().code, answer.done.must_restart), (81, true));
}
