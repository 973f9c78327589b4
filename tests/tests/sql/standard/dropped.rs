//! A correction that would cause a type error is dropped, and no other with it.

use serde_json::json;

use super::Databases;

#[test]
fn correction_causes_no_type_error() {
    Databases::with_random_points().check(&[
        timestamp_has_whole_seconds_only_where_no_fraction_is_allowed,
        cast_is_not_nullable_only_where_no_null_is_allowed,
        aggregate_is_not_nullable_where_no_null_is_allowed,
        aggregate_of_no_rows_is_null_or_refused_beside_one_that_must_not_be_null,
        error_in_the_data_or_of_a_wide_number_drops_nothing,
    ]);
}

fn timestamp_has_whole_seconds_only_where_no_fraction_is_allowed(databases: &Databases) {
    let seconds = "floor(epoch(time))";
    databases.assert_equivalent(&[
        (
            "SELECT count(*) OVER (ORDER BY time::timestamp RANGE 3600 PRECEDING), extract(epoch FROM time::timestamp) FROM m ORDER BY id",
            format!("SELECT count(*) OVER (ORDER BY {seconds} RANGE 3600 PRECEDING), epoch(time) FROM m ORDER BY id"),
        ),
        (
            "SELECT toInt64(tumbleStart(m.time::timestamp, INTERVAL 6 HOUR)) AS t, max(toUnixTimestamp64Milli(time::timestamp)) \
             FROM m GROUP BY tumbleStart(CAST(time AS timestamp), INTERVAL 6 HOUR) ORDER BY t",
            "SELECT floor(epoch(time) / 21600) * 21600 AS t, max(epoch_ms(time)) FROM m GROUP BY t ORDER BY t".to_owned(),
        ),
        (
            "SELECT windowFunnel(86400)(time::timestamp, id = 0, id = 1, id = 99), max(length(city)) FROM m",
            "SELECT 2, max(length(city)) FROM m".to_owned(),
        ),
    ]);
}

fn cast_is_not_nullable_only_where_no_null_is_allowed(databases: &Databases) {
    databases.assert_same(&[
        "SELECT id, depth::int FROM m ORDER BY id LIMIT (SELECT max(id) FROM alarm)::int",
    ]);
    databases.assert_equivalent(&[
        (
            "SELECT arraySum([id::int, 1]), depth::int, note::text, depth::text::int FROM m ORDER BY id",
            "SELECT id + 1, depth, note, depth FROM m ORDER BY id",
        ),
        (
            "SELECT arraySum([id::int, (SELECT intDiv(8, count()) FROM alarm)::int]), depth::int FROM m ORDER BY id",
            "SELECT id + 1, depth FROM m ORDER BY id",
        ),
        (
            "SELECT count() FROM (SELECT toDate(time) AS d FROM burst GROUP BY d \
             ORDER BY d WITH FILL FROM (SELECT min(time) FROM m)::Date - 3 TO (SELECT min(time) FROM m)::Date + 2)",
            "SELECT 5",
        ),
    ]);
    databases.assert_names_stay(&["SELECT arraySum([id::int, 1]), id::float FROM m"]);
}

fn aggregate_is_not_nullable_where_no_null_is_allowed(databases: &Databases) {
    databases.assert_equivalent(&[(
        "SELECT arraySum([stddevPop(assumeNotNull(free)), 1]), stddev(free) FROM m GROUP BY host ORDER BY host",
        "SELECT stddev_pop(free) + 1, stddev(free) FROM m GROUP BY host ORDER BY host",
    )]);

    let sum = "SELECT arraySum([sum(number), 1]) FROM numbers(4)";
    assert_eq!(databases.sql.rows(sum), json!([[7]]));
}

fn aggregate_of_no_rows_is_null_or_refused_beside_one_that_must_not_be_null(databases: &Databases) {
    let latest = "(SELECT max(time) FROM m WHERE id < 0)";
    for other in ["arraySum([sum(number), 1])", "anySimpleState(7)"] {
        let statement = format!("SELECT {other}, {latest} FROM numbers(4)");
        assert_eq!(databases.sql.rows(&statement), json!([[7, null]]));
    }

    let without_rows = |value: &str| format!("SELECT arraySum([{value}, 1]) FROM numbers(0)");
    databases.assert_refused("ifNull(maxOrNull(n), 0)", &[&without_rows("max(number)")]);
    let advised = without_rows("ifNull(maxOrNull(number), 0)");
    assert_eq!(databases.sql.value(&advised), 1);
}

fn error_in_the_data_or_of_a_wide_number_drops_nothing(databases: &Databases) {
    databases.assert_refused(
        "Cannot",
        &["SELECT arraySum([id::int, 1]), note::int FROM m"],
    );
    databases.assert_refused("NULL", &["SELECT arraySum([depth::int, 1]) FROM m"]);
    databases.assert_refused("absent", &["SELECT arraySum([id::int, 1]), absent FROM m"]);
    // ClickHouse's own `int` has 32 bits, and would be accepted here.
    databases.assert_refused(
        "supertype",
        &["SELECT arrayPushBack([toFloat32(1)], assumeNotNull(bytes)::int) FROM m SETTINGS use_variant_as_common_type = 0"],
    );
}
