//! Responses recorded from InfluxDB 1.6.7 for the points of [`super::sample_database`].

use super::{run, sample_database};
use crate::expression::value::Value;

#[test]
fn show_statements_match_influxdb() {
    let db = sample_database();
    for (query, expected) in [
        (
            "SHOW SERIES LIMIT 2",
            r#""series":[{"columns":["key"],"values":[["cpu,host=a,region=x"],["cpu,host=a,region=y"]]}]"#,
        ),
        (
            "SHOW SERIES WHERE host = 'a' AND region = ''",
            r#""series":[{"columns":["key"],"values":[["mem,host=a"]]}]"#,
        ),
        (
            "SHOW MEASUREMENTS",
            r#""series":[{"name":"measurements","columns":["name"],"values":[["cpu"],["mem"]]}]"#,
        ),
        ("SHOW MEASUREMENTS ON nodb", ""),
        (
            "SHOW FIELD KEYS FROM mem",
            r#""series":[{"name":"mem","columns":["fieldKey","fieldType"],"values":[["v","float"]]}]"#,
        ),
        (
            "SHOW TAG KEYS LIMIT 1 OFFSET 1",
            r#""series":[{"name":"cpu","columns":["tagKey"],"values":[["region"]]}]"#,
        ),
        (
            "SHOW TAG VALUES WITH KEY = host WHERE region = 'x' LIMIT 1",
            r#""series":[{"name":"cpu","columns":["key","value"],"values":[["host","a"]]}]"#,
        ),
        (
            "SHOW SERIES CARDINALITY",
            r#""series":[{"columns":["cardinality estimation"],"values":[[7]]}]"#,
        ),
        (
            "SHOW SERIES EXACT CARDINALITY",
            r#""series":[{"name":"cpu","columns":["count"],"values":[[5]]},{"name":"mem","columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW MEASUREMENT EXACT CARDINALITY",
            r#""series":[{"columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW TAG VALUES CARDINALITY WITH KEY = host",
            r#""series":[{"name":"cpu","columns":["count"],"values":[[3]]},{"name":"mem","columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW DATABASES",
            r#""series":[{"name":"databases","columns":["name"],"values":[["db"]]}]"#,
        ),
        (
            "SHOW RETENTION POLICIES",
            r#""series":[{"columns":["name","duration","shardGroupDuration","replicaN","default","futureWriteLimit","pastWriteLimit"],"values":[["autogen","0s","168h0m0s",1,true,"0s","0s"]]}]"#,
        ),
        (
            "SHOW SERIES ON nodb",
            r#""error":"database not found: nodb""#,
        ),
        (
            "SHOW SERIES WHERE _tagKey = 'nosuch' LIMIT 1",
            r#""series":[{"columns":["key"],"values":[["cpu,host=a,region=x"]]}]"#,
        ),
        // Both tags must exist; their values are not compared.
        (
            "SHOW SERIES WHERE host = region LIMIT 1",
            r#""series":[{"columns":["key"],"values":[["cpu,host=a,region=x"]]}]"#,
        ),
        (
            "SHOW TAG VALUES WITH KEY = host WHERE _name = 'mem' OR region = 'x'",
            "",
        ),
        (
            "SHOW TAG VALUES FROM cpu WITH KEY =~ /.*/ WHERE _tagKey = 'region' LIMIT 1",
            r#""series":[{"name":"cpu","columns":["key","value"],"values":[["region","x"]]}]"#,
        ),
        (
            "SHOW TAG VALUES CARDINALITY WITH KEY IN (host, region) WHERE _tagKey = 'host'",
            r#""series":[{"name":"cpu","columns":["count"],"values":[[3]]},{"name":"mem","columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW SERIES WHERE v > 2",
            r#""error":"invalid tag comparison operator""#,
        ),
    ] {
        assert_eq!(run(&db, query), expected, "{query}");
    }
}

/// Responses of InfluxDB 1.12. Version 1.6.7 does not support these statements, or returns other results.
#[test]
fn show_is_restricted_to_named_policy() {
    let db = sample_database();
    for (query, expected) in [
        (
            "SHOW MEASUREMENTS ON *.* LIMIT 1",
            r#""series":[{"name":"measurements","columns":["name","database","retention policy"],"values":[["cpu","db","autogen"]]}]"#,
        ),
        (
            "SHOW MEASUREMENTS ON db.autogen WITH MEASUREMENT = mem",
            r#""series":[{"name":"measurements","columns":["name","database","retention policy"],"values":[["mem","db","autogen"]]}]"#,
        ),
        (
            "SHOW MEASUREMENTS ON nodb.*",
            r#""error":"unknown database nodb""#,
        ),
        (
            "SHOW TAG VALUES FROM nope.cpu WITH KEY = host",
            r#""error":"retention policy not found: nope""#,
        ),
        (
            "SHOW SERIES CARDINALITY FROM mem",
            r#""series":[{"name":"mem","columns":["cardinality estimation"],"values":[[2]]}]"#,
        ),
    ] {
        assert_eq!(run(&db, query), expected, "{query}");
    }
}

#[test]
fn exact_cardinality_uses_default_policy() {
    let mut db = sample_database();
    let tags = vec![("host".to_owned(), "a".to_owned())];
    let fields = [("v".to_owned(), Value::Float(1.0))];
    db.write("db", "year", "hourly", &tags, &fields, 1);
    for (query, expected) in [
        (
            "SHOW MEASUREMENT EXACT CARDINALITY",
            r#""series":[{"columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW SERIES EXACT CARDINALITY",
            r#""series":[{"name":"cpu","columns":["count"],"values":[[5]]},{"name":"mem","columns":["count"],"values":[[2]]}]"#,
        ),
        (
            "SHOW TAG VALUES CARDINALITY WITH KEY = host",
            r#""series":[{"name":"cpu","columns":["count"],"values":[[3]]},{"name":"mem","columns":["count"],"values":[[2]]}]"#,
        ),
    ] {
        assert_eq!(run(&db, query), expected, "{query}");
    }
}
