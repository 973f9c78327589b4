//! Set operations, subqueries and windows.

use super::Databases;
use crate::request::cost;

#[test]
fn subqueries_set_operations_and_windows_are_right_or_refused() {
    Databases::with_random_points().check(&[
        order_or_limit_after_a_set_operation_applies_to_all_rows,
        subquery_that_names_the_outer_table_sees_the_outer_row,
        correlated_aggregate_that_matches_no_row_has_the_value_of_no_rows,
        correlated_aggregate_sees_each_row_once_although_outer_rows_are_alike,
        correlated_subquery_that_needs_an_outer_null_is_refused_and_its_advice_works,
        correlated_aggregate_whose_row_would_be_lost_is_refused,
        statement_may_have_hundreds_of_subqueries_that_are_not_correlated,
        comparison_with_all_or_any_heeds_nulls_and_no_rows,
        ignore_nulls_in_lag_is_refused_and_the_named_form_skips_them,
        sparse_field_is_counted_over_a_window,
        range_frame_leaves_out_the_rows_whose_key_is_null_or_is_refused,
        equivalents_in_the_manual_give_the_answers_of_the_refused_forms,
        error_for_a_form_of_another_dialect_names_its_equivalent,
    ]);
}

fn order_or_limit_after_a_set_operation_applies_to_all_rows(databases: &Databases) {
    databases.assert_refused(
        "UNION (SELECT … ORDER BY …)",
        &[
            "SELECT id FROM m UNION ALL SELECT id FROM alarm ORDER BY level",
            "SELECT id FROM m UNION ALL SELECT id FROM alarm GROUP BY id ORDER BY count()",
        ],
    );
    databases.assert_refused("line 1, column 31", &["SELECT 1 UNION SELECT 2 LIMIT )"]);
    databases.assert_names_stay(&[
        "SELECT id + 1, upper(city) FROM m UNION ALL SELECT id, host FROM alarm LIMIT 3",
    ]);
    databases.assert_same(&[
        "SELECT id FROM m UNION ALL SELECT id FROM alarm ORDER BY id",
        "SELECT count(*) FROM (SELECT id FROM m EXCEPT SELECT id FROM alarm LIMIT 5)",
        "SELECT count(*) FROM ((SELECT id FROM m ORDER BY id LIMIT 3) INTERSECT SELECT id FROM alarm OFFSET 1)",
        "WITH c AS (SELECT 1 UNION SELECT 2 UNION SELECT 3 ORDER BY 1 DESC LIMIT 1) SELECT * FROM c",
        "WITH c AS (SELECT id FROM alarm) SELECT id FROM c UNION ALL SELECT id + 3 FROM c ORDER BY id LIMIT 9",
        "(SELECT id FROM m) UNION (SELECT id FROM alarm) ORDER BY id DESC",
        "SELECT count(*) FROM (SELECT id FROM m UNION (SELECT id FROM alarm) limit 3)",
        "SELECT 0, 0 UNION ALL SELECT id + 1, id + 2 FROM alarm ORDER BY 2",
        "SELECT * FROM (SELECT id FROM m UNION ALL SELECT id FROM alarm) ORDER BY id LIMIT 5",
        "SELECT sum(id) FROM (SELECT id FROM m UNION ALL (SELECT id FROM alarm ORDER BY id DESC LIMIT 2))",
    ]);

    // Only ClickHouse accepts the first two, so its meaning is the one intended.
    for (union, rows) in [
        (
            "SELECT id FROM m LIMIT 2 UNION ALL SELECT id FROM alarm LIMIT 3)",
            5,
        ),
        (
            "SELECT id FROM m UNION ALL SELECT id FROM alarm ORDER BY id LIMIT 1 BY host)",
            62,
        ),
        (
            "SELECT id FROM m UNION ALL SELECT id FROM alarm SETTINGS max_threads = 1)",
            68,
        ),
        (
            "SELECT id FROM m UNION ALL SELECT id FROM alarm LIMIT 3) SETTINGS standard_sql = 0",
            63,
        ),
    ] {
        assert_eq!(
            databases
                .sql
                .value(&format!("SELECT count() FROM ({union}")),
            rows,
            "{union}"
        );
    }
}

fn subquery_that_names_the_outer_table_sees_the_outer_row(databases: &Databases) {
    databases.assert_same(&[
        "SELECT id FROM m WHERE time = (SELECT max(time) FROM m later WHERE later.host = m.host) ORDER BY id",
        "SELECT id FROM m WHERE NOT EXISTS (SELECT 1 FROM m AS later WHERE later.host = m.host AND later.time > m.time) ORDER BY id",
        "SELECT id FROM m AS m WHERE id = (SELECT min(id) FROM m b WHERE b.host = m.host) ORDER BY id",
        "SELECT id FROM db.m WHERE id = (SELECT min(id) FROM db.m b WHERE b.host = db.m.host) ORDER BY id",
        "WITH c AS (SELECT * FROM m) SELECT id FROM c WHERE id = (SELECT max(id) FROM c b WHERE b.host = c.host) ORDER BY id",
        "SELECT (SELECT max(b.id) FROM alarm a JOIN m b ON a.host = b.host WHERE b.host = m.host) FROM m ORDER BY id",
        "SELECT (SELECT max(b.id) FROM m b WHERE b.host = m.host) FROM alarm m ORDER BY id",
    ]);
    // Without an outer table of that name, ClickHouse lets it stand for the alias.
    databases.assert_equivalent(&[(
        "SELECT (SELECT max(m.id) FROM m b) FROM alarm LIMIT 1",
        "SELECT max(id) FROM m",
    )]);
    databases.assert_names_stay(&[
        "SELECT m.id, a.id, m.host, (SELECT max(b.v) FROM m b WHERE b.host = m.host) FROM m JOIN alarm a ON a.id = m.id",
    ]);

    let last = "(SELECT max(b.id) FROM m b WHERE b.host = m.host)";
    databases.assert_refused(
        "select the outer columns",
        &[&format!("SELECT id, {last} FROM m WHERE v > 1")],
    );
    databases.assert_refused(
        "use it outside",
        &[&format!("SELECT {last} FROM m ORDER BY 1")],
    );
    databases.assert_refused(
        "(host, time) IN",
        &[&format!("SELECT id FROM m WHERE id IN {last}")],
    );
    databases.assert_refused(
        "LIMIT 1 BY host",
        &["SELECT host, (SELECT v FROM m b WHERE b.host = m.host ORDER BY time DESC LIMIT 1) FROM m"],
    );
    databases.assert_same(&[
        "SELECT id FROM m WHERE (host, time) IN (SELECT host, max(time) FROM m GROUP BY host) ORDER BY id",
        &format!("SELECT id, host, {last} FROM m WHERE v > 1 ORDER BY id"),
        &format!("SELECT * FROM (SELECT {last} AS last FROM m) ORDER BY 1"),
    ]);
}

fn correlated_aggregate_that_matches_no_row_has_the_value_of_no_rows(databases: &Databases) {
    let statements = [
        "count(*)",
        "count(DISTINCT level) + 1",
        "coalesce(sum(level), -1)",
        "nullif(count(*), 4)",
        "CASE WHEN count(*) = 0 THEN 'none' END",
        "max(level)",
    ];
    let statements = statements.map(|value| {
        format!("SELECT (SELECT {value} FROM alarm a WHERE a.host = m.host) FROM m ORDER BY id")
    });
    databases.assert_same(&statements.each_ref().map(String::as_str));
    databases.assert_same(&[
        "SELECT DISTINCT host FROM m o WHERE (SELECT count(*) AS n FROM alarm i WHERE i.host = o.host) = 0 ORDER BY host",
        "SELECT (SELECT count(*) FROM alarm a WHERE a.host = m.host HAVING count(*) > 1) FROM m ORDER BY id",
    ]);
    databases.assert_refused(
        "compute the rest outside",
        &[
            "SELECT (SELECT count(*) FROM alarm a WHERE a.host = m.host HAVING count(*) < 9) FROM m",
            "SELECT (SELECT count(*) FROM (SELECT max(level) FROM alarm a WHERE a.host = m.host)) FROM m",
        ],
    );
    databases.assert_refused(
        "absent",
        &["SELECT (SELECT count(absent) FROM alarm) FROM m"],
    );
    databases
        .assert_names_stay(&["SELECT (SELECT count(*) FROM alarm a WHERE a.host = m.host) FROM m"]);
}

fn correlated_aggregate_sees_each_row_once_although_outer_rows_are_alike(databases: &Databases) {
    databases.assert_same(&[
        "SELECT (SELECT count(*) FROM m x WHERE x.depth < m.depth) FROM m ORDER BY id",
        "SELECT (SELECT count(level) + count(1) FROM alarm WHERE alarm.host <> m.host) FROM m ORDER BY id",
        "SELECT (SELECT count(*) FILTER (WHERE up) FROM m x WHERE upper(x.host) = upper(m.host)) FROM m ORDER BY id",
        "SELECT (SELECT count(*) FROM m x LEFT JOIN alarm a ON a.host = x.host WHERE x.depth < m.depth) FROM m ORDER BY id",
        "WITH c AS (SELECT depth FROM m) SELECT (SELECT count(*) FROM c WHERE c.depth < m.depth) FROM m ORDER BY id",
        "SELECT id FROM m WHERE EXISTS (SELECT 1 FROM alarm a WHERE a.level < m.depth GROUP BY a.host HAVING count(*) < 3) ORDER BY id",
        "SELECT (SELECT avg(x.v) + count(DISTINCT x.host) FROM m x WHERE x.depth < m.depth) FROM m ORDER BY id",
        "SELECT (SELECT count(*) FROM db.m WHERE db.m.depth < o.depth) FROM m o ORDER BY id",
        "SELECT (SELECT count(*) FROM (SELECT host FROM m x WHERE x.depth < o.depth GROUP BY host)) FROM m o ORDER BY id",
        // No two outer rows have the same time.
        "SELECT (SELECT sum(x.v) + stddev(x.free) FROM m x WHERE x.time <= m.time) FROM m ORDER BY id",
        "SELECT (SELECT sum(x.v) FROM m x WHERE x.host = m.host) FROM m ORDER BY id",
    ]);
    databases.assert_refused(
        "use a window function",
        &[
            "SELECT (SELECT sum(x.v) FROM m x WHERE x.depth < m.depth) FROM m",
            "SELECT (SELECT count(*) FROM (SELECT * FROM m x WHERE x.depth < o.depth)) FROM m o",
        ],
    );

    let recent = "SELECT v, (SELECT count(*) FROM m x WHERE x.v < m.v AND x.host = 'lone') FROM m WHERE host = 'lone'";
    assert!(cost(&databases.sql.send(recent), "rows") < 10);
}

fn correlated_subquery_that_needs_an_outer_null_is_refused_and_its_advice_works(
    databases: &Databases,
) {
    let needing_null = [
        "(SELECT count(*) FROM alarm WHERE level > p.depth OR p.depth IS NULL)",
        "(SELECT max(level) FROM alarm WHERE level > coalesce(depth, 0))",
        "(SELECT max(level) FROM alarm WHERE level = p.depth OR level < 5)",
        "NOT EXISTS (SELECT 1 FROM alarm WHERE level > ifNull(p.depth, 0))",
        "EXISTS (SELECT 1 FROM alarm WHERE level IS NOT DISTINCT FROM p.depth)",
        "EXISTS (SELECT 1 FROM alarm WHERE level NOT BETWEEN p.depth AND 5)",
    ];
    for subquery in needing_null {
        let from =
            |source: &str| format!("SELECT id, depth, {subquery} FROM {source} AS p ORDER BY id");
        databases.assert_refused("coalesce(depth, 0) AS depth", &[&from("m")]);
        databases.assert_same(&[
            &from("(SELECT * REPLACE (coalesce(depth, 0) AS depth) FROM m)"),
            &from("(SELECT * FROM m WHERE depth IS NOT NULL)"),
        ]);
    }

    for rejecting_null in [
        "coalesce(level, 0) > p.depth",
        "level > p.depth OR id > abs(p.depth)",
        "p.depth NOT BETWEEN id AND level",
        "NOT (p.depth > CASE WHEN host = 'a' THEN 1 ELSE greatest(level, 5) END)",
    ] {
        let subquery = format!("SELECT 1 FROM alarm WHERE {rejecting_null}");
        databases.assert_same(&[&format!(
            "SELECT count(*) FROM m AS p WHERE EXISTS ({subquery})"
        )]);
    }

    databases.assert_same(&[
        "SELECT id, (SELECT count(*) FROM alarm WHERE level > coalesce(p.depth, 0)) FROM m AS p WHERE depth < 9 ORDER BY id",
        "SELECT id, depth, (SELECT count(*) FROM alarm WHERE level > p.depth AND (host = 'a' OR level IS NULL)) FROM m AS p ORDER BY id",
        "SELECT id, depth FROM m WHERE NOT EXISTS (SELECT 1 FROM alarm WHERE level = depth AND coalesce(id, 0) > 1) ORDER BY id",
    ]);
}

fn correlated_aggregate_whose_row_would_be_lost_is_refused(databases: &Databases) {
    let alarms = "FROM alarm WHERE alarm.host = m.host";
    databases.assert_refused(
        "(SELECT count(*) …) = 0",
        &[
            &format!("SELECT host, (SELECT max(n) FROM (SELECT count(*) AS n {alarms})) FROM m"),
            &format!("SELECT host, (SELECT count(*) FROM (SELECT max(level) {alarms})) FROM m"),
            &format!("SELECT host FROM m WHERE EXISTS (SELECT 1 {alarms} HAVING count(*) = 0)"),
        ],
    );
    databases.assert_same(&[
        &format!("SELECT count(*) FROM m WHERE EXISTS (SELECT 1 FROM (SELECT max(level) AS n {alarms}) WHERE n > 2)"),
        &format!("SELECT id, host FROM m WHERE (SELECT count(*) {alarms}) = 0 ORDER BY id"),
        &format!("SELECT id, host FROM m WHERE EXISTS (SELECT 1 {alarms} HAVING count(*) > 1) ORDER BY id"),
        &format!("SELECT id, host, (SELECT min(n) FROM (SELECT max(level) AS n {alarms})) FROM m ORDER BY id"),
    ]);
}

fn statement_may_have_hundreds_of_subqueries_that_are_not_correlated(databases: &Databases) {
    let counts = (0..210).map(|n| format!("(SELECT count(*) FROM numbers({n}))"));
    let statement = format!(
        "SELECT arraySum(arrayMap(n -> assumeNotNull(n), [{}]))",
        counts.collect::<Vec<_>>().join(", ")
    );
    let sum = databases.sql.value(&statement);
    assert_eq!(sum, 209 * 210 / 2);
}

fn comparison_with_all_or_any_heeds_nulls_and_no_rows(databases: &Databases) {
    let mut statements = Vec::new();
    // The alarms of `b` include a null, and `c` has none.
    for host in ["'a'", "'b'", "'c'", "m.host"] {
        let levels = format!("(SELECT level FROM alarm WHERE alarm.host = {host})");
        let comparisons = ["> ALL", "<= ALL", "= ALL", "< ANY", ">= SOME", "<> ANY"];
        let columns = comparisons
            .map(|comparison| format!("depth + 1 {comparison} {levels} AS \"{comparison}\""));
        statements.push(format!("SELECT {} FROM m ORDER BY id", columns.join(", ")));
    }
    databases.assert_same(&statements.iter().map(String::as_str).collect::<Vec<_>>());
    databases.assert_same(&[
        "SELECT id FROM m WHERE NOT CASE WHEN up THEN 99 ELSE -1 END > ALL (SELECT id FROM alarm) AND id < 30 ORDER BY id",
        "SELECT host FROM m GROUP BY host HAVING count(*) >= ALL (SELECT count(*) FROM m GROUP BY host) ORDER BY host",
        "SELECT count(*) FROM m WHERE '2026-01-01 00:00:30' > ANY (SELECT time FROM alarm)",
        "SELECT count(*) FROM m WHERE left(host, 1) > ALL (SELECT host FROM alarm)",
    ]);
}

fn ignore_nulls_in_lag_is_refused_and_the_named_form_skips_them(databases: &Databases) {
    databases.assert_refused(
        "last_value(value) OVER (ORDER BY time ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)",
        &[
            "SELECT lag(v) IGNORE NULLS OVER (ORDER BY time) FROM m",
            "SELECT lead(v, 1, 0) ignore nulls OVER (ORDER BY time) FROM m",
            "SELECT nth_value(v, 2) IGNORE NULLS OVER (ORDER BY time) FROM m",
        ],
    );
    databases.assert_equivalent(&[(
        "SELECT last_value(v) OVER (ORDER BY time ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) FROM m ORDER BY id",
        "SELECT lag(v IGNORE NULLS) OVER (ORDER BY time) FROM m ORDER BY id",
    )]);
}

fn sparse_field_is_counted_over_a_window(databases: &Databases) {
    databases.assert_same(&[
        "SELECT count(depth) OVER (ORDER BY time) FROM m ORDER BY time",
        "SELECT count(note) OVER w FROM m WINDOW w AS (PARTITION BY host ORDER BY time ROWS 3 PRECEDING) ORDER BY time",
    ]);
}

fn range_frame_leaves_out_the_rows_whose_key_is_null_or_is_refused(databases: &Databases) {
    databases.assert_same(&[
        "SELECT sum(id) OVER (ORDER BY depth RANGE BETWEEN 1 PRECEDING AND 1 FOLLOWING) FROM m ORDER BY id",
        "SELECT sum(id) OVER (PARTITION BY host ORDER BY depth + 1 ASC RANGE 2 PRECEDING) FROM m ORDER BY id",
        "SELECT sum(id) OVER (ORDER BY depth DESC RANGE BETWEEN CURRENT ROW AND 3 FOLLOWING) FROM m ORDER BY id",
        "SELECT sum(id) OVER (ORDER BY depth NULLS FIRST RANGE BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING) FROM m ORDER BY id",
        "SELECT sum(id) OVER w FROM m WHERE depth IS NOT NULL WINDOW w AS (ORDER BY depth RANGE 1 PRECEDING) ORDER BY id",
    ]);
    databases.assert_refused(
        "NULLS FIRST",
        &[
            "SELECT sum(id) OVER (ORDER BY depth RANGE BETWEEN UNBOUNDED PRECEDING AND 1 FOLLOWING) FROM m",
            "SELECT sum(id) OVER (ORDER BY depth DESC NULLS FIRST RANGE 1 PRECEDING) FROM m",
            "SELECT sum(id) OVER w FROM m WINDOW w AS (ORDER BY depth RANGE 1 PRECEDING)",
            "SELECT sum(id) OVER (w RANGE 1 PRECEDING) FROM m WINDOW w AS (ORDER BY depth)",
        ],
    );
    databases.assert_names_stay(&["SELECT sum(id) OVER (ORDER BY depth RANGE 1 PRECEDING) FROM m"]);
}

/// A form of PostgreSQL as DuckDB writes it, and its equivalent in the manual.
#[rustfmt::skip]
const EQUIVALENTS: [(&str, &str); 17] = [
    ("percentile_cont(0.9) WITHIN GROUP (ORDER BY v)", "quantileExactInclusive(0.9)(v)"),
    ("string_agg(host, ',' ORDER BY time)", "arrayStringConcat(arrayMap(p -> p.2, arraySort(groupArray((time, host)))), ',')"),
    ("arg_max(v, time)", "argMax(v, time)"),
    ("bool_and(up)", "min(up)"),
    ("bool_or(up)", "max(up)"),
    ("variance(v)", "var_samp(v)"),
    ("regr_slope(v, id)", "covar_pop(v, id) / var_popIf(id, v IS NOT NULL)"),
    ("extract(epoch FROM max(time + depth * INTERVAL '1 hour'))", "extract(epoch FROM max(time + toIntervalHour(depth)))"),
    ("max(strftime(time, '%Y-%m-%d %H:%M'))", "max(formatDateTime(time, '%Y-%m-%d %H:%i'))"),
    ("extract(epoch FROM max(to_timestamp(v)))", "round(extract(epoch FROM max(toDateTime64(v, 6))), 3)"),
    ("max(split_part(city, 'r', 2))", "max(splitByString('r', ifNull(city, ''))[2])"),
    ("sum(strpos(city, 'r'))", "sum(position(city, 'r'))"),
    ("count(*) FILTER (WHERE city ~ 'Z.*')", "count(*) FILTER (WHERE match(city, 'Z.*'))"),
    ("sum(id ^ 2)", "sum(pow(id, 2))"),
    ("count(*) FILTER (WHERE id = ANY (ARRAY[1, 2]))", "count(*) FILTER (WHERE id IN (1, 2))"),
    ("count(*) FILTER (WHERE id IS DISTINCT FROM v)", "count(*) FILTER (WHERE id::float IS DISTINCT FROM v)"),
    ("sum(bytes::float8)", "sum(bytes::double)"),
];

fn equivalents_in_the_manual_give_the_answers_of_the_refused_forms(databases: &Databases) {
    let select = |value: &str| format!("SELECT {value} FROM m");
    let pairs = EQUIVALENTS.map(|(form, equivalent)| (select(equivalent), select(form)));
    databases.assert_equivalent(&pairs);

    databases.assert_equivalent(&[(
        "SELECT sum(id) OVER (ORDER BY toUnixTimestamp64Milli(time) RANGE 3600000 PRECEDING) FROM m ORDER BY id",
        "SELECT sum(id) OVER (ORDER BY time RANGE INTERVAL '1 hour' PRECEDING) FROM m ORDER BY id",
    )]);
}

fn error_for_a_form_of_another_dialect_names_its_equivalent(databases: &Databases) {
    for (rest, equivalent) in [
        ("MEAN(v) FROM m", "write avg(v)"),
        ("first(v) FROM m", "argMin(v, time)"),
        ("last(v, time) OVER () FROM m", "argMax(v, time)"),
        ("top(v, 3) FROM m", "LIMIT 3"),
        ("count() FROM m GROUP BY time(10m)", "time_bucket"),
        (
            "count() FROM m GROUP BY time(10m) fill(0)",
            "WITH FILL STEP",
        ),
        ("v FROM m WHERE time > now() - 7d", "INTERVAL 1 HOUR"),
        ("v FROM m WHERE host =~ /a/", "match("),
        (
            "percentile_cont(0.9) WITHIN GROUP (ORDER BY v) FROM m",
            "quantileExactInclusive",
        ),
        ("string_agg(host, ',' ORDER BY time) FROM m", "arraySort"),
        (
            "sum(v) OVER (ORDER BY time RANGE INTERVAL '1 hour' PRECEDING) FROM m",
            "RANGE 3600000",
        ),
        ("time + id * INTERVAL '1 hour' FROM m", "toIntervalHour(n)"),
        ("id = ANY (ARRAY[1, 2]) FROM m", "IN (1, 2)"),
        ("v::float8 FROM m", "write double"),
        ("id IS DISTINCT FROM v FROM m", "n::float IS DISTINCT"),
        ("id IS NOT DISTINCT FROM v FROM m", "n::float IS DISTINCT"),
    ] {
        let error = databases.sql.error(&format!("SELECT {rest}"), 400);
        assert!(
            error.contains(equivalent) && !error.contains("Maybe"),
            "{error}"
        );
    }

    let unrelated = databases
        .sql
        .error("SELECT avg(v) AS mean, '^', absent(v) FROM m", 400);
    assert!(!unrelated.contains("write"), "{unrelated}");
}
