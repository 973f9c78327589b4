//! Aliases with the names of columns, and missing tags.

use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use super::{Databases, NEW_YEAR, Points};
use crate::random::MINUTE;
use crate::request::cost;

#[test]
fn names_mean_what_they_do_in_standard_sql() {
    let mut points = Points::random(&mut SeededRng::new(seed_or(1)));
    for (id, tags) in [
        (60, &[("host", "a")][..]),
        (61, &[("city", "plain")]),
        (62, &[]),
    ] {
        let fields = [("id", format!("{id}i")), ("free", "1".to_owned())];
        points.add("m", NEW_YEAR - id * MINUTE, tags, &fields);
    }

    Databases::with_points(&points).check(&[
        alias_hides_no_column,
        alias_with_a_new_name_or_as_a_key_still_counts,
        missing_tag_is_null_where_a_statement_asks_about_null,
        missing_tag_is_empty_and_differs_from_the_null_of_a_join_or_a_total,
        corrected_names_are_still_pushed_down,
    ]);
}

fn alias_hides_no_column(databases: &Databases) {
    databases.assert_same(&[
        "SELECT v / 1000 AS v FROM m WHERE v > 50 ORDER BY id",
        "SELECT v * 2 AS v, v AS raw, v + 1 AS next FROM m ORDER BY id",
        "SELECT depth AS target, target AS depth FROM m WHERE depth > target ORDER BY id",
        "SELECT host, avg(v) AS v, max(v) AS peak, sum(id) AS id FROM m WHERE v > 9 AND id < 50 GROUP BY host ORDER BY host",
        "SELECT avg(v) AS v, count(v), count(v) FILTER (WHERE id > 9) FROM m",
        "SELECT depth + 1 AS depth, (depth + 1) * 2 AS twice FROM m GROUP BY depth + 1 ORDER BY 1",
        "SELECT id * 2 AS id FROM m ORDER BY abs(id - 20), time",
        "SELECT depth * 9 AS depth FROM m WHERE EXISTS (SELECT 1 FROM alarm WHERE level < depth) ORDER BY id",
        "SELECT coalesce(host, 'all') AS host, count(*) FROM alarm GROUP BY ROLLUP (host) ORDER BY host",
        "SELECT id * 2 AS id, extract(epoch FROM time + INTERVAL (id) HOUR) FROM burst WHERE 1 IS DISTINCT FROM id ORDER BY 1",
        "SELECT upper(host) AS host FROM m WHERE host = 'a' ORDER BY id",
        "SELECT 0 AS depth, id FROM m WHERE depth > 5 ORDER BY id",
        "SELECT -id AS id, sum(id) OVER (ORDER BY time) AS total FROM m ORDER BY time",
        "SELECT x + 1 AS x, 0 AS y FROM (SELECT id AS x, depth AS y FROM m) WHERE x < 9 AND y > 1 ORDER BY x",
        "WITH c AS (SELECT * FROM m) SELECT id AS depth FROM c WHERE depth = target OR depth < 3 ORDER BY id",
        "SELECT level * 10 AS level FROM m JOIN alarm ON m.id = alarm.id AND level < 9 ORDER BY m.id",
        "SELECT id + 100 AS id FROM m JOIN alarm USING (id) WHERE id < 5 ORDER BY 1",
        r#"SELECT "a.b(" + 1 AS "a.b(" FROM (SELECT id AS "a.b(" FROM m) WHERE "a.b(" < 2 ORDER BY 1"#,
        "SELECT hour + 1 AS hour FROM (SELECT time, id AS hour FROM m) WHERE extract(hour FROM time) < 3 AND hour < 9 ORDER BY 1",
    ]);

    databases.assert_refused(
        "GROUP BY",
        &["SELECT id * 2 AS id, id AS raw FROM m GROUP BY id"],
    );

    let twice = databases.sql.with("format", "csv");
    let reply = twice.send("SELECT id * 2 AS id, id FROM burst WHERE id = 3");
    assert_eq!(reply.text().lines().last(), Some("6,3"));
}

fn alias_with_a_new_name_or_as_a_key_still_counts(databases: &Databases) {
    databases.assert_same(&[
        "SELECT v / 10 AS tens FROM m WHERE tens > 5 ORDER BY id",
        "SELECT -id AS id FROM m ORDER BY id",
        "SELECT extract(hour FROM time) AS hour, CAST(time AS date)::text AS date FROM m WHERE hour > 3 AND date > '2026-01-01' ORDER BY id",
        "SELECT extract(day FROM time + INTERVAL 1 day) AS day FROM (SELECT * FROM m) WHERE day > 2 ORDER BY id",
    ]);
    databases.assert_equivalent(&[
        (
            "SELECT arrayJoin(a) AS a FROM (SELECT [1, 2] AS a) WHERE a = 1",
            "SELECT 1",
        ),
        (
            "SELECT id % 3 AS id, max(v) AS v FROM m GROUP BY id HAVING v > 1 ORDER BY id",
            "SELECT id % 3, max(v) FROM m GROUP BY 1 HAVING max(v) > 1 ORDER BY 1",
        ),
        (
            "SELECT id + 1 AS id, arrayMap((id, v) -> id + v, [7], [1])[1] FROM burst ORDER BY 1",
            "SELECT id + 1, 8 FROM burst ORDER BY 1",
        ),
        (
            "WITH 5 AS id SELECT id FROM burst WHERE id = 5",
            "SELECT 5 FROM burst",
        ),
    ]);
}

fn missing_tag_is_null_where_a_statement_asks_about_null(databases: &Databases) {
    databases.assert_same(&[
        "SELECT id FROM m WHERE city IS NULL ORDER BY id",
        "SELECT id FROM m WHERE m.host IS NOT NULL AND city IS NOT DISTINCT FROM NULL",
        "SELECT count(city), count(DISTINCT host), count(*), count(host) FILTER (WHERE id > 50) FROM m",
        "SELECT coalesce(city, host, 'none'), count(*) FROM m GROUP BY coalesce(city, host, 'none') ORDER BY 1",
        "SELECT ifNull(host, 'none') AS host, count(*) FROM m WHERE host IS NULL GROUP BY 1",
        "SELECT count(place) FROM (SELECT city AS place FROM m UNION ALL SELECT host FROM alarm)",
        "WITH c AS (SELECT * FROM m) SELECT c.id FROM c, burst WHERE c.city IS NULL AND burst.id = 0 ORDER BY 1",
        "SELECT host IS NULL, count(*) FROM m GROUP BY host ORDER BY 1, 2",
        "SELECT count(city) FROM m WHERE host IS NOT NULL GROUP BY ROLLUP (host) ORDER BY 1",
        "SELECT count(DISTINCT CASE WHEN id > 0 THEN host END) FROM m",
        "SELECT count(host) FROM (SELECT '' AS host FROM m)",
    ]);
    databases.assert_names_stay(&[
        "SELECT count(city), COUNT(DISTINCT m.host), isNull(any(city)) FROM m",
    ]);
}

fn missing_tag_is_empty_and_differs_from_the_null_of_a_join_or_a_total(databases: &Databases) {
    databases.assert_equivalent(&[
        (
            "SELECT id FROM m WHERE city = '' ORDER BY id",
            "SELECT id FROM m WHERE city IS NULL ORDER BY id",
        ),
        (
            "SELECT b.id FROM burst b LEFT JOIN m ON m.id = b.id + 60 WHERE m.city IS NULL",
            "SELECT 3",
        ),
        (
            "SELECT count(*) FROM m GROUP BY ROLLUP (city) HAVING city IS NULL",
            "SELECT count(*) FROM m",
        ),
    ]);
    let placeholders = databases.sql.with("param_t", "m").with("param_c", "city");
    let statement = "SELECT count(*) FROM {t:Identifier} WHERE {c:Identifier} IS NULL";
    assert_eq!(placeholders.value(statement), 2);

    let comparison = "SELECT count(*) FROM m WHERE host = city IS NULL";
    assert_eq!(databases.sql.rows(comparison), json!([[0]]));
}

fn corrected_names_are_still_pushed_down(databases: &Databases) {
    let series = |statement: &str| cost(&databases.sql.send(statement), "series");
    assert_eq!(series("SELECT id FROM m WHERE host IS NULL"), 2);

    let reply =
        (databases.sql).send("SELECT avg(v) AS v, max(v) AS peak FROM m WHERE v IS NOT NULL");
    let timing = reply.header("server-timing");
    assert!(timing.contains("aggregates"), "{timing}");
}
