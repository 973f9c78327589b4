//! Quantiles, sums, zeros and unsigned integers, for which ClickHouse's own value is wrong.

use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use super::{Databases, NEW_YEAR, Points};

#[test]
fn aggregates_and_keys_have_the_standard_values() {
    let mut points = Points::random(&mut SeededRng::new(seed_or(1)));
    for (id, v) in (60..).zip(["-0.0", "0.0", "-0.3", "0.2", "-5.0"]) {
        let fields = [("id", format!("{id}i")), ("v", v.to_owned())];
        points.add("m", NEW_YEAR + id, &[("host", "cold")], &fields);
    }

    Databases::with_points(&points).check(&[
        quantile_uses_all_rows,
        quantile_that_cannot_be_corrected_is_refused,
        negative_zero_is_the_same_key_as_zero,
        count_equals_an_integer_field,
        sum_beyond_64_bits_is_refused_and_its_advice_works,
        correction_applies_beside_a_subquery_that_fails_on_empty_tables,
    ]);
}

/// The numbers from 0 to 20,001 in another order.
const MANY: &str = "(SELECT toInt64(number * 7919 % 20002) AS n FROM numbers(20002))";

fn quantile_uses_all_rows(databases: &Databases) {
    let statement = format!(
        "SELECT median(n), quantile(0.25)(n * 2), quantiles(0, 0.5)(n), medianIf(n, n > 0), median(n) FILTER (WHERE n < 20001), \
         median(DISTINCT n), medianArray([n]), toInt64(median(toDateTime(n * 2))), median(toDecimal64(n, 1)) FROM {MANY}"
    );
    assert_eq!(
        databases.sql.rows(&statement),
        json!([[
            10000.5,
            10000.5,
            [0, 10000.5],
            10001,
            10000,
            10000.5,
            10000.5,
            20001,
            10000.5
        ]])
    );

    let window = format!("SELECT median(n) OVER () FROM {MANY} LIMIT 1");
    assert_eq!(databases.sql.value(&window), 10000.5);
    databases
        .assert_same(&["SELECT median(v), median(depth), extract(epoch FROM median(time)), median(depth::numeric(10, 2)) FROM m"]);
    databases.assert_names_stay(&["SELECT median(v), median(time), quantile(0.9)(v + 1) FROM m"]);
}

fn quantile_that_cannot_be_corrected_is_refused(databases: &Databases) {
    databases.assert_refused(
        "quantileExactInclusive",
        &[
            "SELECT COLUMNS('^v$') APPLY median FROM m",
            "SELECT COLUMNS('^v$') APPLY (quantile(0.9)) FROM m",
            "SELECT arrayReduce('median', groupArray(v)) FROM m",
        ],
    );
    databases.assert_equivalent(&[(
        "SELECT COLUMNS('^v$') APPLY quantileExactInclusive FROM m",
        "SELECT median(v) FROM m",
    )]);

    let large = "FROM numbers(30000000) SETTINGS max_memory_usage = 30000000";
    databases.assert_refused(
        "quantileTDigest",
        &[&format!("SELECT median(number) {large}")],
    );
    let estimate = format!(
        "SELECT quantileTDigest(0.5)(number % 1) {}",
        large.replacen("0000", "", 1)
    );
    assert_eq!(databases.sql.value(&estimate), 0);
}

fn negative_zero_is_the_same_key_as_zero(databases: &Databases) {
    let cold = "(SELECT id, v FROM m WHERE host = 'cold')";
    databases.assert_same(&[
        &format!("SELECT round(v), count(*) FROM {cold} GROUP BY round(v) ORDER BY 1"),
        &format!("SELECT round(v / 5) * 5 AS bin, count(*) FROM {cold} GROUP BY bin ORDER BY 1"),
        &format!("SELECT v, count(*) FROM {cold} GROUP BY v ORDER BY 1"),
        &format!("SELECT DISTINCT ceil(v) FROM {cold} ORDER BY 1"),
        &format!("SELECT count(DISTINCT v), count(DISTINCT v * 0), count(DISTINCT v % 5) FROM {cold}"),
        &format!("SELECT id FROM {cold} WHERE trunc(v) IN (0, 7) AND -v IN (SELECT v FROM {cold}) ORDER BY 1"),
        &format!("SELECT count(*) FROM {cold} a JOIN {cold} b ON round(a.v) = b.v"),
        &format!("SELECT CASE round(v) WHEN 0 THEN 1 WHEN 1 THEN 2 END FROM {cold} ORDER BY id"),
        &format!("SELECT count(*) OVER (PARTITION BY round(v)) FROM {cold} ORDER BY id"),
        &format!("SELECT count(*) FROM {cold} WHERE round(v) = ANY (SELECT 0.0::float)"),
        &format!("SELECT round(v) FROM {cold} EXCEPT SELECT 0.0"),
        "SELECT round(depth), -id * id, count(*) FROM m WHERE v IN (0, 1) GROUP BY 1, 2 ORDER BY 2",
    ]);
    databases.assert_names_stay(&["SELECT round(v), count(*) FROM m GROUP BY round(v)"]);
}

fn count_equals_an_integer_field(databases: &Databases) {
    let counts = "SELECT count(*) AS id FROM burst";
    databases.assert_same(&[
        &format!("SELECT id FROM alarm INTERSECT {counts}"),
        &format!("SELECT id FROM alarm EXCEPT {counts} ORDER BY 1"),
        &format!("{counts} UNION SELECT level FROM alarm ORDER BY 1 NULLS LAST"),
        &format!(
            "SELECT sum(id), count(DISTINCT id) FROM ({counts} UNION ALL SELECT id FROM alarm)"
        ),
        &format!("SELECT id FROM alarm JOIN ({counts}) c USING (id)"),
        &format!("SELECT alarm.id FROM alarm JOIN ({counts}) c ON alarm.id = c.id"),
        "SELECT DISTINCT coalesce(level, (SELECT count(*) FROM burst)) FROM alarm ORDER BY 1",
    ]);
    let type_name = format!("SELECT toTypeName(id) FROM (SELECT id FROM alarm INTERSECT {counts})");
    assert_eq!(databases.sql.value(&type_name), "Nullable(Int64)");

    let huge = "SELECT bitNot(number) FROM numbers(1)";
    let listed = format!("{huge} UNION ALL SELECT id FROM burst WHERE id < 0");
    assert_eq!(databases.sql.value(&listed), u64::MAX);
    databases.assert_refused("Int128", &[&format!("{huge} UNION SELECT id FROM burst")]);
    let advised = "SELECT count(*) FROM (SELECT bitNot(number)::Int128 FROM numbers(1) UNION SELECT id::Int128 FROM burst)";
    assert_eq!(databases.sql.value(advised), 5);

    databases.assert_refused(
        "cast them to one type",
        &["SELECT DISTINCT if(up, (id, 1), (v, 1)) FROM m"],
    );
}

fn sum_beyond_64_bits_is_refused_and_its_advice_works(databases: &Databases) {
    let large = "bytes * 1000000000";
    databases.assert_refused(
        "sum(toInt128(n))",
        &[
            &format!("SELECT sum({large}) FROM m"),
            &format!("SELECT host FROM m GROUP BY host HAVING sumIf(-{large}, id > 0) < 0"),
            &format!("SELECT sum(n) OVER (ORDER BY time) FROM (SELECT time, {large} AS n FROM m)"),
            &format!("SELECT sumArray([{large}]) FROM m"),
            "SELECT sum(DISTINCT bitNot(number)) FROM numbers(2)",
        ],
    );
    databases.assert_equivalent(&[(
        format!("SELECT toString(sum(toInt128({large}))) FROM m"),
        format!("SELECT sum({large})::text FROM m"),
    )]);

    databases.assert_same(&[
        "SELECT sum(bytes), sum(id + 1), sum(id) FILTER (WHERE id < 0), sum(v) FROM m",
    ]);
    databases.assert_names_stay(&[
        "SELECT sum(bytes), SUM(id), sum(id), sum(id + 1), sum(m.depth) FROM m",
    ]);
    let types =
        "SELECT toTypeName(sum(id)), toTypeName(sum(toUInt64(id))), sum(id) FROM m WHERE v > -9";
    assert_eq!(databases.sql.rows(types)[0][0], "Nullable(Int64)");
    assert_eq!(databases.sql.rows(types)[0][1], "Nullable(UInt64)");
    let checksum = "SELECT sum(cityHash64(id)) = sumWithOverflow(cityHash64(id)) FROM m";
    assert_eq!(databases.sql.value(checksum), 1);
    let wrapping = "SELECT sumWithOverflow(bitNot(number)) FROM numbers(2)";
    assert_eq!(databases.sql.value(wrapping), u64::MAX - 2);
}

fn correction_applies_beside_a_subquery_that_fails_on_empty_tables(databases: &Databases) {
    let quotient = "(SELECT intDiv(8, count()) FROM alarm)";
    databases.assert_equivalent(&[
        (
            format!("SELECT avg(bytes * 1000000000) / 1e18, count(coalesce(depth, v)), {quotient} FROM m"),
            "SELECT avg(bytes * 1000000000) / 1e18, count(coalesce(depth, v)), 1 FROM m",
        ),
        (
            "SELECT length(city) FROM m ORDER BY id LIMIT (SELECT max(id) FROM alarm)".to_owned(),
            "SELECT length(city) FROM m ORDER BY id LIMIT 7",
        ),
    ]);
    databases.assert_refused(
        "interval",
        &[&format!(
            "SELECT {quotient} FROM m WHERE depth > INTERVAL 1 HOUR"
        )],
    );
}
