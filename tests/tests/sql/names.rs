//! Databases, measurements, tags and fields have the same names in SQL, from the moment that they change.

use process_tests::Sandbox;
use serde_json::json;

use crate::request::{SqlClient, escape_key, identifier, literal, start_with_database};

const ODD_NAMES: [&str; 18] = [
    "a b",
    "a.b",
    "a,b",
    "it's",
    "\"q\"",
    "`tick`",
    "back\\slash",
    "Größe 東京",
    "select",
    "Time",
    "1",
    "a; -- b",
    "{x:String}",
    "100%",
    "t1_0",
    "tables",
    "_version",
    "__tag__a",
];

#[test]
fn databases_with_names_of_the_engine_are_reachable() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let sql = SqlClient::new(&node, "");
    let reachable_as = [
        ("default", "default"),
        ("system", "system/autogen"),
        ("information_schema", "information_schema/autogen"),
        ("_hyperbytedb", "_hyperbytedb/autogen"),
        ("SYSTEM", "SYSTEM"),
        (
            "_temporary_and_external_tables",
            "_temporary_and_external_tables/autogen",
        ),
        ("it's `a.b` é", "it's `a.b` é"),
    ];
    for (database, name) in reachable_as {
        sql.influxql(&format!("CREATE DATABASE {}", identifier(database)));
        sql.with("db", database)
            .write(&format!("m v=\"{database}\" 1"));
        let long_name = format!("{database}/autogen");
        for name in [name, &long_name] {
            assert_eq!(
                sql.value(&format!("SELECT v FROM {}.m", identifier(name))),
                database
            );
            assert_eq!(sql.with("db", name).value("SELECT v FROM m"), database);
        }
    }
    let listed = sql.names("SELECT database FROM system.tables WHERE name = 'm' ORDER BY database");
    let mut expected = reachable_as.map(|(_, name)| name);
    expected.sort_unstable();
    assert_eq!(listed, expected);

    // No database can take the name that a policy has in SQL.
    assert_eq!(
        node.client().query_error("", "CREATE DATABASE \"a/b\""),
        "invalid name"
    );
    sql.influxql("DROP DATABASE \"default\"");
    sql.error("SELECT v FROM default.m", 400);
    assert_eq!(sql.with("db", "default").value("SELECT 1"), 1);
}

#[test]
fn short_name_follows_the_default_policy() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.influxql("CREATE RETENTION POLICY other ON db DURATION INF REPLICATION 1");
    sql.write("m v=1 1");
    sql.with("rp", "other").write("m v=2 1");
    let all = "SELECT a.v, b.v, c.v FROM m AS a, \"db/autogen\".m AS b, \"db/other\".m AS c";
    let listed = "SELECT database FROM system.tables WHERE name = 'm' ORDER BY database";
    assert_eq!(sql.rows(all), json!([[1, 1, 2]]));
    assert_eq!(sql.names(listed), ["db", "db/other"]);
    sql.influxql("ALTER RETENTION POLICY other ON db DEFAULT");
    assert_eq!(sql.rows(all), json!([[2, 1, 2]]));
    assert_eq!(sql.names(listed), ["db", "db/autogen"]);
    // Both points are from 1970, and expire at once.
    sql.influxql("ALTER RETENTION POLICY other ON db DURATION 30d");
    sql.write("m v=3");
    assert_eq!(sql.value("SELECT v FROM m"), 3);
    sql.influxql("DROP RETENTION POLICY autogen ON db");
    sql.error(all, 400);
}

#[test]
fn odd_names_of_measurements_tags_and_fields_work_when_quoted() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let long_name = "é".repeat(150);
    let mut names = [&ODD_NAMES[..], &[&long_name]].concat();
    for (index, name) in names.iter().enumerate() {
        let tag = names[(index + 1) % names.len()];
        let (key, tag_key) = (escape_key(name), escape_key(tag));
        sql.write(&format!(
            "{key},{tag_key}={key} {key}=1 1\n{key},{tag_key}=other {key}=2 1"
        ));
        let (table, tag_column, value) = (identifier(name), identifier(tag), literal(name));
        let rows = sql.objects(&format!(
            "SELECT * FROM {table} AS t WHERE t.{tag_column} = {value}"
        ));
        assert_eq!(
            rows,
            [json!({"time": "1970-01-01T00:00:00.000000001Z", tag: name, *name: 1})]
        );
        assert_eq!(sql.names(&format!("DESCRIBE {table}")), ["time", tag, name]);
    }
    names.sort_unstable();
    assert_eq!(sql.names("SHOW TABLES"), names);
}

#[test]
fn columns_with_similar_names_stay_apart() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("m,v=tag,w=x v=1,V=2,v.null=3,w.size0=4,tag_w=5 1\nm,v=other v=6 2");
    let row =
        json!({"tag_v": "tag", "w": "x", "V": 2, "tag_w": 5, "v": 1, "v.null": 3, "w.size0": 4});
    assert_eq!(
        sql.objects("SELECT * EXCEPT time FROM m WHERE tag_v = 'tag'"),
        [row]
    );
    assert_eq!(
        sql.value("SELECT count() FROM m WHERE v IS NOT NULL AND length(w) < 2"),
        2
    );
    let types = sql.rows(
        "SELECT type FROM system.columns WHERE table = 'm' AND name IN ('time', 'tag_v', 'v')",
    );
    let expected = json!([
        ["DateTime64(9, 'UTC')"],
        ["LowCardinality(String)"],
        ["Nullable(Float64)"]
    ]);
    assert_eq!(types, expected);
}

#[test]
fn schema_changes_show_in_the_next_statement() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let rows = |table: &str| {
        json!(sql.objects(&format!("SELECT * EXCEPT time FROM {table} ORDER BY time")))
    };
    let assert_tables = |expected: &[&str]| {
        for gone in ["m", "n"].iter().filter(|name| !expected.contains(name)) {
            let error = sql.error(&format!("SELECT * FROM {gone}"), 400);
            assert!(error.contains("nknown table"), "{error}");
        }
        assert_eq!(sql.names("SHOW TABLES"), expected);
        let listed = "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema = 'db' ORDER BY 1";
        assert_eq!(sql.names(listed), expected);
    };
    assert_tables(&[]);
    sql.write("m v=1 1");
    assert_eq!(rows("m"), json!([{"v": 1}]));
    sql.write("m,host=a a=true 2");
    let both = json!([{"host": "", "a": null, "v": 1}, {"host": "a", "a": true, "v": null}]);
    assert_eq!(rows("m"), both);
    assert_tables(&["m"]);
    sql.influxql("ALTER MEASUREMENT m RENAME TO n");
    assert_tables(&["n"]);
    assert_eq!(rows("n"), both);
    sql.influxql("ALTER MEASUREMENT n DROP FIELD v");
    assert_eq!(rows("n"), json!([{"host": "a", "a": true}]));
    sql.write("n v=\"text\" 3");
    assert_eq!(sql.value("SELECT max(v) FROM n"), "text");
    sql.influxql("DROP MEASUREMENT n");
    assert_tables(&[]);
    sql.write("n w=2i 1");
    assert_eq!(rows("n"), json!([{"w": 2}]));
    sql.influxql("DROP DATABASE db");
    sql.error("SELECT * FROM n", 404);
    sql.influxql("CREATE DATABASE db");
    assert_tables(&[]);
}
