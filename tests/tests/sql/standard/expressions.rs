//! Casts, statistics, strings and nulls.

use serde_json::json;

use super::Databases;
use crate::request::cost;

#[test]
fn expressions_give_the_standard_answers() {
    Databases::with_random_points().check(&[
        cast_to_a_type_without_a_size_keeps_the_digits,
        cast_of_a_missing_field_is_null,
        cast_of_a_text_field_is_null_without_a_value_and_fails_if_it_does_not_parse,
        cast_takes_the_null_out_of_a_type_where_a_function_allows_none,
        conditions_with_casts_are_pushed_down,
        statistics_of_large_values_keep_their_digits_and_those_of_one_point_are_null,
        string_functions_count_characters,
        string_functions_of_other_types_and_those_named_after_bytes_count_bytes,
        decoded_bytes_stay_bytes_under_any_name_and_texts_beside_them_do_not,
        simple_case_does_not_match_null_with_null,
        concat_ws_leaves_out_nulls,
        corrections_and_names_hold_in_a_statement_that_clickhouse_alone_refuses,
    ]);
}

fn cast_to_a_type_without_a_size_keeps_the_digits(databases: &Databases) {
    databases.assert_same(&[
        "SELECT bytes::bigint::numeric, CAST(v AS decimal), v::DEC, CAST(v AS decimal(10, 3)) IS NULL FROM m ORDER BY id",
    ]);
    // As in PostgreSQL, `numeric` has any number of digits and `float` has 64 bits. DuckDB's have less.
    databases.assert_equivalent(&[
        ("SELECT round(avg(v)::numeric, 5) FROM m", "SELECT round(avg(v), 5) FROM m"),
        (
            "SELECT bytes::float, CAST(bytes AS FLOAT(53)), bytes::int, CAST(bytes AS Integer) FROM m ORDER BY id",
            "SELECT bytes, bytes, bytes, bytes FROM m ORDER BY id",
        ),
    ]);

    let own_names = "SELECT toTypeName(1::Decimal), toTypeName(1::Float32), toTypeName(1::real), \
                     toTypeName(CAST(1 AS INT UNSIGNED)), toTypeName(CAST(1 AS int, 'Int8'))";
    assert_eq!(
        databases.sql.rows(own_names),
        json!([["Decimal(10, 0)", "Float32", "Float32", "UInt32", "Int8"]])
    );
    databases
        .assert_names_stay(&["SELECT id::numeric, CAST(id AS int) + 1, time::timestamp FROM m"]);
}

fn cast_of_a_missing_field_is_null(databases: &Databases) {
    databases.assert_same(&[
        "SELECT avg(up::int), count(CAST(note AS varchar)), count(*) FILTER (WHERE CAST(up AS integer) IS NULL) FROM m",
        "SELECT coalesce(depth::bigint, -1), CAST(NULL AS integer) FROM m ORDER BY id",
    ]);
    databases.assert_refused("NULL", &["SELECT up::int FROM m SETTINGS standard_sql = 0"]);
}

fn cast_of_a_text_field_is_null_without_a_value_and_fails_if_it_does_not_parse(
    databases: &Databases,
) {
    let digits = "(SELECT id, v, depth::text AS digits FROM m) AS t";
    databases.assert_same(&[
        &format!("SELECT digits::int, CAST(t.digits AS double), upper(digits)::bigint::text::int, id::int FROM {digits} ORDER BY id"),
        &format!("SELECT digits::int AS number, count(*) FROM {digits} GROUP BY digits::int ORDER BY number NULLS LAST"),
        &format!("SELECT sum(digits::int), max(digits::int), count(digits::int) FROM {digits}"),
        "SELECT CASE WHEN note IS NULL THEN 0 WHEN note = '1' THEN note::int END FROM m ORDER BY id",
        "SELECT count(CASE WHEN note = '1' THEN note::int END) FROM m",
    ]);
    databases.assert_equivalent(&[(
        "SELECT depth::text::int + (SELECT intDiv(0, count()) FROM alarm), id::int FROM m ORDER BY id",
        "SELECT depth, id FROM m ORDER BY id",
    )]);

    databases.assert_refused(
        "Cannot",
        &[
            "SELECT sum(note::int) FROM m",
            "SELECT CAST(m.note AS double precision), v::int FROM m",
            "SELECT count() FROM m WHERE upper(note)::Float64 > 1",
            "SELECT (note || '')::timestamp FROM m",
            "SELECT CASE WHEN id >= 0 THEN note ELSE '1' END::int FROM m",
            "SELECT max(note) OVER ()::int FROM m",
            "SELECT note::text::int FROM m",
            "SELECT avg(x) FROM (SELECT argMax(note, time)::float AS x FROM m GROUP BY host)",
            "SELECT CAST(upper(max(note)) AS int), max(id)::int FROM m",
            "SELECT note::int, (SELECT intDiv(1, count()) FROM alarm) FROM m",
            "SELECT time + INTERVAL note::int SECOND FROM m",
            "SELECT v::float FROM m UNION ALL SELECT v::float FROM (SELECT note AS v FROM m)",
            "SELECT a.v::int, b.v::int FROM m a JOIN (SELECT id, note AS v FROM m) b ON a.id = b.id",
        ],
    );
}

fn cast_takes_the_null_out_of_a_type_where_a_function_allows_none(databases: &Databases) {
    databases.assert_equivalent(&[
        (
            "SELECT JSONExtractKeys(concat('{\"', note, '\": 1}')::String)[1] FROM m WHERE note IS NOT NULL ORDER BY id",
            "SELECT note FROM m WHERE note IS NOT NULL ORDER BY id",
        ),
        (
            "SELECT count() FROM numbers(CAST((SELECT max(id) FROM alarm) AS UInt64))",
            "SELECT max(id) FROM alarm",
        ),
    ]);
    databases.assert_refused(
        "Nullable",
        &["SELECT JSONExtractKeys(note), id::int FROM m"],
    );
}

fn conditions_with_casts_are_pushed_down(databases: &Databases) {
    for condition in [
        "CAST(host AS varchar) = 'lone'",
        "time::timestamp >= (SELECT max(time) FROM m)",
        "time >= CAST((SELECT max(time) FROM m) AS DateTime)",
        "time >= CAST(toNullable('2030-01-01 00:00:00') AS DateTime)",
    ] {
        let reply = databases
            .sql
            .send(&format!("SELECT id FROM m WHERE {condition}"));
        assert!(cost(&reply, "rows") < 10, "{condition}");
    }
}

fn statistics_of_large_values_keep_their_digits_and_those_of_one_point_are_null(
    databases: &Databases,
) {
    databases.assert_same(&[
        "SELECT host, stddev(free), STDDEV_POP(free), sqrt(var_samp(free)), sqrt(var_pop(bytes)) FROM m GROUP BY host ORDER BY host",
        "SELECT host, covar_samp(free, id) / 1e3, covar_pop(free, id) / 1e3 FROM m GROUP BY host ORDER BY host",
        "SELECT corr(free, bytes), stddev(DISTINCT free), stddev(free) FILTER (WHERE id = 3) FROM m",
        "SELECT stddev_samp(free) OVER (PARTITION BY host ORDER BY time ROWS 2 PRECEDING) FROM m ORDER BY id",
        "SELECT lag(stddev(free) + 1) OVER w FROM m GROUP BY host WINDOW w AS (ORDER BY host) ORDER BY host",
        "SELECT avg(spread) FROM (SELECT stddev(free) AS spread FROM m GROUP BY host)",
        "SELECT stddev(free), var_pop(id) FROM m WHERE id < 0",
    ]);
    databases.assert_equivalent(&[
        (
            "SELECT stddevSamp(free), stddevPopIf(free, up), corr(id, 1), corrIf(id, free, id = 1) FROM m",
            "SELECT stddev_samp(free), stddev_pop(free) FILTER (WHERE up), NULL, NULL FROM m",
        ),
    ]);
    databases.assert_names_stay(&["SELECT stddev(v), 2 * varPopIf(v, up), corr(v, id) FROM m"]);
}

fn string_functions_count_characters(databases: &Databases) {
    databases.assert_same(&[
        "SELECT upper(city), lower(note), left(city, 2), right(note, 3), left(city, -1), length(city), reverse(note) FROM m ORDER BY id",
        "SELECT substring(city FROM 2 FOR 2), substr(note, 3), lpad(city, 8, 'é'), rpad(note, 4, '*') FROM m ORDER BY id",
        "SELECT position('r' IN city), position(lower(left(note, 1)) IN lower(city)), substring(city, 1, length(city) - 1) FROM m ORDER BY id",
        "SELECT trim(BOTH 'ü' FROM city), trim(LEADING 'Zä' FROM city), rtrim(note, 'аü]'), ltrim(city, 'p') FROM m ORDER BY id",
        "SELECT lower(city), count(*) FROM m WHERE upper(city) <> 'ZÜRICH' GROUP BY lower(city) ORDER BY min(id)",
        // Arrays beside strings.
        "SELECT length(x), (SELECT max(length(x)) FROM (SELECT [id] AS x FROM m)) FROM (SELECT id, city AS x FROM m) ORDER BY id",
        "SELECT length(city), length([id, 1]), count(*) FROM m GROUP BY length(city), length([id, 1]) ORDER BY 1",
    ]);
    databases.assert_equivalent(&[(
        "SELECT locate('r', city), instr(city, 'R'), initcap('århus'), overlay(city PLACING 'ö' FROM 2 FOR 1) FROM m ORDER BY id",
        "SELECT strpos(city, 'r'), strpos(city, 'r'), 'Århus', left(city, 1) || 'ö' || substr(city, 3) FROM m ORDER BY id",
    )]);
    databases.assert_names_stay(&[
        "SELECT * REPLACE (lower(city) AS city), upper(note), position('r' IN city) FROM m",
        "SELECT * FROM (SELECT left(city, 1), length(note) FROM m)",
        "SELECT COLUMNS('city|note') APPLY (text -> length(text)), upper(city) FROM m",
    ]);
}

fn string_functions_of_other_types_and_those_named_after_bytes_count_bytes(databases: &Databases) {
    let statement = "SELECT length(MD5('a')), hex(substring(MD5('a'), 1, 2)), octet_length('ü'), hex(byteSlice('ü', 1, 1)), \
                     substring(CAST('ab', 'Enum(''ab'' = 1)'), 2), length('ü')";
    assert_eq!(
        databases.sql.rows(statement),
        json!([[16, "0CC1", 2, "C3", "b", 1]])
    );
    let others = "SELECT hex(reverse(unhex('01C3A4'))), length(base64Decode('w6Q=')), reverse([1, 2]), \
                  length([id, 1]::Dynamic), reverse('äb') FROM m LIMIT 1";
    assert_eq!(
        databases.sql.rows(others),
        json!([["A4C301", 2, [2, 1], 2, "bä"]])
    );
    assert_eq!(
        databases
            .sql
            .value("SELECT length('ü') SETTINGS standard_sql = 0"),
        2
    );

    let explained = databases
        .sql
        .send("EXPLAIN SELECT length([id]), lower(city) FROM m");
    assert_eq!(explained.status, 200, "{}", explained.text());
    databases.assert_refused("absent", &["SELECT length([id]), absent FROM m"]);

    let grouped = databases
        .sql
        .send("SELECT upper(city), sum(v) FROM m GROUP BY 1");
    assert!(grouped.header("Server-Timing").contains("aggregates"));
}

fn decoded_bytes_stay_bytes_under_any_name_and_texts_beside_them_do_not(databases: &Databases) {
    // These bytes are also the two characters of the text.
    let decoded = "(SELECT unhex('C3A4C3B6') AS frame, 'äö' AS text)";
    for (statement, length) in [
        (format!("SELECT length(frame) FROM {decoded}"), 4),
        (format!("SELECT length(text) FROM {decoded}"), 2),
        (
            format!(
                "WITH c AS {decoded} SELECT length(b.part) FROM (SELECT substring(frame, 2) part FROM (SELECT * FROM c)) b"
            ),
            3,
        ),
        (
            format!(
                "SELECT length(x) FROM (SELECT '' AS x WHERE 0 UNION ALL SELECT any(coalesce(frame, ''))::String FROM {decoded})"
            ),
            4,
        ),
        (
            format!("SELECT length(frame) FROM (SELECT text AS frame FROM {decoded})"),
            2,
        ),
        (
            format!(
                "SELECT length(x) FROM (SELECT if(length(frame) = 4, text, '') AS x FROM {decoded})"
            ),
            2,
        ),
        (
            format!("SELECT length(x) FROM (SELECT text || char(10) AS x FROM {decoded})"),
            3,
        ),
        (
            "SELECT max(length(x)) FROM (SELECT coalesce(host || 'ü', base64Decode('w6Q=')) AS x FROM alarm)".to_owned(),
            2,
        ),
        (
            "SELECT max(length(x)) FROM (SELECT host || 'ü' AS x FROM alarm UNION ALL SELECT unhex('41'))".to_owned(),
            2,
        ),
        (
            "WITH base64Decode('w6Q=') AS frame SELECT (SELECT length(frame))".to_owned(),
            2,
        ),
    ] {
        assert_eq!(databases.sql.value(&statement), length, "{statement}");
    }
    assert_eq!(
        databases
            .sql
            .value(&format!("SELECT upper(frame) FROM {decoded}")),
        "ÄÖ"
    );
}

fn simple_case_does_not_match_null_with_null(databases: &Databases) {
    databases.assert_same(&[
        "SELECT CASE depth WHEN target THEN 'reached' WHEN target + 1 THEN 'beyond' ELSE 'no' END FROM m ORDER BY id",
        "SELECT CASE depth WHEN NULL THEN 1 WHEN 3 THEN 2 END, CASE note WHEN 'plain' THEN 1 ELSE 0 END FROM m ORDER BY id",
        "SELECT CASE CASE depth WHEN target THEN 1 END WHEN CASE WHEN up THEN 1 END THEN 'both' ELSE 'no' END FROM m ORDER BY id",
        "SELECT CASE upper(note) WHEN upper(city) THEN 1 ELSE 0 END AS same, count(*) FROM m GROUP BY same ORDER BY same",
    ]);
    databases.assert_names_stay(&["SELECT CASE depth WHEN target THEN 1 END FROM m"]);

    let nested = (0..40).fold("id".to_owned(), |subject, _| {
        format!("CASE {subject} WHEN depth THEN 1 WHEN target THEN 2 END")
    });
    databases.assert_refused("subquery", &[&format!("SELECT {nested} FROM m")]);
}

fn concat_ws_leaves_out_nulls(databases: &Databases) {
    databases.assert_same(&[
        "SELECT concat_ws(' → ', note, host, depth, NULL), concat_ws('', note, target), concat_ws(note, host, city) FROM m ORDER BY id",
    ]);
    databases.assert_names_stay(&["SELECT concat_ws('/', host, note) FROM m"]);
    assert_eq!(
        databases
            .sql
            .value("SELECT concat_ws('/', *) FROM (SELECT 1, 2)"),
        "1/2"
    );
}

fn corrections_and_names_hold_in_a_statement_that_clickhouse_alone_refuses(databases: &Databases) {
    let statement = "SELECT time_bucket('1 day', time) AS day, 2*stddev(v), max(length('ü')) FROM m GROUP BY day \
                     ORDER BY day WITH FILL FROM '2026-01-01 00:00:00' STEP INTERVAL 1 DAY";

    let first = &databases.sql.objects(statement)[0];
    assert!(first["multiply(2, stddev(v))"].is_number(), "{first}");
    assert_eq!(first["max(length('ü'))"], 1, "{first}");
}
