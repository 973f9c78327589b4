//! Integers beside floats, and decimals.

use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use super::Databases;
use crate::random::Choose;

#[test]
fn numbers_of_different_types_give_the_standard_answers() {
    Databases::with_random_points().check(&[
        integer_beside_a_float_is_a_float_in_any_expression,
        integer_beside_a_float_is_a_float_in_set_operations_and_joins,
        integers_alone_keep_their_digits_and_a_variant_can_still_be_asked_for,
        integer_in_an_array_after_in_keeps_its_digits_beside_a_float,
        cast_to_a_decimal_rounds_a_half_away_from_zero,
        quotient_of_a_decimal_is_a_float,
        product_of_integers_that_is_divided_does_not_wrap_around,
    ]);
}

fn random_choice(rng: &mut SeededRng, depth: u32) -> String {
    if depth == 0 {
        let values = [
            "v",
            "depth",
            "bytes",
            "id",
            "0.5",
            "7",
            "5000000000",
            "round(v)::int",
        ];
        return rng.pick(&values).to_string();
    }

    let a = random_choice(rng, depth - 1);
    let b = random_choice(rng, depth - 1);
    match rng.below(6) {
        0 => format!("coalesce({a}, {b})"),
        1 => format!("ifNull({a}, {b}) + 1"),
        2 => format!("if(id % 2 = 0, {a}, {b})"),
        3 => format!("CASE host WHEN 'a' THEN {a} WHEN 'b' THEN {b} END"),
        4 => format!("greatest({a}, {b})"),
        _ => format!("[{a}, {b}][id % 2 + 1]"),
    }
}

fn integer_beside_a_float_is_a_float_in_any_expression(databases: &Databases) {
    let mut rng = SeededRng::new(seed_or(1));
    for depth in [1, 2, 3].repeat(6) {
        let value = random_choice(&mut rng, depth);
        databases.assert_same(&[&format!(
            "SELECT count(x), min(x), max(x) FROM (SELECT {value} AS x FROM m)"
        )]);
    }

    databases.assert_same(&[
        "SELECT coalesce(depth, 0.5), count(*) FROM m GROUP BY coalesce(m.depth, 0.5) ORDER BY 1",
        "SELECT least(sum(depth), avg(v)), upper(min(city)) FROM m GROUP BY host ORDER BY host",
        "SELECT avg(coalesce(depth, v)), (SELECT 8 / count(*) FROM alarm) FROM m",
    ]);
    databases.assert_equivalent(&[(
        "SELECT count(id % 2 = 1 ? depth : v), avg(multiIf(id < 9, depth, id < 30, v, 0)) FROM m",
        "SELECT count(if(id % 2, depth, v)), avg(CASE WHEN id < 9 THEN depth WHEN id < 30 THEN v ELSE 0 END) FROM m",
    )]);
    databases.assert_names_stay(&["SELECT coalesce(depth, v), [id, v] FROM m"]);
}

fn integer_beside_a_float_is_a_float_in_set_operations_and_joins(databases: &Databases) {
    let floats = "(SELECT id, floor(v / 10) AS level FROM m)";
    databases.assert_same(&[
        "SELECT count(x), avg(x) FROM (SELECT depth AS x FROM m UNION ALL SELECT v FROM m)",
        "WITH alarm AS (SELECT level FROM alarm UNION ALL SELECT v FROM m) SELECT count(level) FROM alarm",
        "SELECT depth FROM m INTERSECT SELECT floor(v / 10) FROM m ORDER BY 1 NULLS LAST",
        "WITH c AS (SELECT * FROM m) SELECT id, v FROM c UNION (SELECT v, id FROM c) EXCEPT SELECT 0, 0 ORDER BY 1, 2",
        "SELECT max(greatest(x, id)) FROM (SELECT id, coalesce(depth, 0.5) AS x FROM m UNION SELECT id, level FROM alarm)",
        &format!("SELECT a.id, f.id FROM alarm a JOIN {floats} f ON f.level = a.level ORDER BY 1, 2"),
        &format!("SELECT alarm.id, f.id, level FROM alarm LEFT JOIN {floats} f USING (level) ORDER BY 1, 2"),
    ]);
    databases.assert_names_stay(&[
        "SELECT count(), 0, 0 FROM m UNION ALL SELECT 0.5, 1, 2",
        "SELECT id + 1, upper(city), * EXCEPT (id) FROM m UNION ALL SELECT v, city, * EXCEPT (id) FROM m",
    ]);
}

fn integers_alone_keep_their_digits_and_a_variant_can_still_be_asked_for(databases: &Databases) {
    let statement = "SELECT toString(coalesce(big, id)), toTypeName(if(up, big, toUInt64(id))), coalesce(id, 0.5), \
                     variantType(if(id > 0, v, id)) FROM (SELECT *, id + 9007199254740993 AS big FROM m) WHERE id = 0";
    assert_eq!(
        databases.sql.rows(statement),
        json!([["9007199254740993", "Nullable(Int64)", 0, "Int64"]])
    );

    let difference = "SELECT count() FROM (SELECT 9007199254740993 EXCEPT SELECT 9007199254740992 UNION ALL SELECT 0.5)";
    assert_eq!(databases.sql.value(difference), 2);
    let member =
        "SELECT count(x.Int64) FROM (SELECT coalesce(if(id < 3, id, NULL), v) AS x FROM m)";
    assert_eq!(databases.sql.value(member), 3);

    let chosen =
        "SELECT toTypeName(coalesce(id, v)) FROM m LIMIT 1 SETTINGS use_variant_as_common_type = 1";
    assert_eq!(databases.sql.value(chosen), "Variant(Float64, Int64)");
}

fn integer_in_an_array_after_in_keeps_its_digits_beside_a_float(databases: &Databases) {
    let statement = "SELECT big IN [9007199254740993, 1e3], big NOT IN [9007199254740993, 1e3], \
                     big IN ([9007199254740993, 1e3]) AS brackets, big IN array(9007199254740993, 1e3) AS spelled \
                     FROM (SELECT id + 9007199254740992 AS big FROM burst WHERE id < 2) ORDER BY big";
    assert_eq!(
        databases.sql.rows(statement),
        json!([[0, 1, 0, 0], [1, 0, 1, 1]])
    );
}

fn cast_to_a_decimal_rounds_a_half_away_from_zero(databases: &Databases) {
    // DuckDB rounds a text exactly, as PostgreSQL does the printed digits of a float.
    databases.assert_equivalent(&[(
        "SELECT v::numeric(10, 2), CAST(-v AS DECIMAL(30, 1)), v::text::dec(9), v::numeric(9, 3)::numeric(9, 2) FROM m ORDER BY id",
        "SELECT v::text::numeric(10, 2), (-v)::text::DECIMAL(30, 1), v::text::dec(9), v::text::numeric(9, 2) FROM m ORDER BY id",
    )]);
    databases.assert_refused("Cannot", &["SELECT note::numeric(10, 2) FROM m"]);
    databases.assert_names_stay(&["SELECT id::numeric(10, 2) / 3 FROM m"]);

    let exact = "SELECT toString(12345678901234567.895::numeric(20, 2)), CAST(1.005 AS numeric(5, 2)), \
                 sum(CAST(0.1 AS numeric(5, 2))) = 6::numeric(5, 2), toTypeName(1::numeric(10, 2)), \
                 CAST(0.29 AS Decimal(10, 2)), toDecimal64(1, 2) / 300 FROM m";
    assert_eq!(
        databases.sql.rows(exact),
        json!([["12345678901234567.9", 1.01, 1, "Decimal(10, 2)", 0.28, 0]])
    );
}

fn quotient_of_a_decimal_is_a_float(databases: &Databases) {
    databases.assert_same(&[
        "SELECT CAST(1 AS DECIMAL(10, 2)) / 300 * 100, 1 / 300::numeric(10, 2), 2 * -1::numeric(5, 1) / -3 / 7",
        "SELECT sum(depth::numeric(10, 2)) / count(*) FILTER (WHERE up) FROM m",
        "WITH c AS (SELECT id, depth::numeric(10, 2) AS d FROM m) SELECT (c.d + 1) / (id + 1), d / 0.7 FROM c ORDER BY id",
    ]);

    let product = "SELECT q * q * q * q FROM (SELECT 6000::numeric(20, 2) / 2 AS q)";
    assert_eq!(databases.sql.value(product), 81_000_000_000_000_u64);

    let cast_back = "SELECT (0.3::numeric(5, 2) / 3)::numeric(5, 2) = 0.1::numeric(5, 2), \
                     (2.01::numeric(5, 2) / 2)::numeric(5, 2)";
    assert_eq!(databases.sql.rows(cast_back), json!([[1, 1.01]]));

    let beside_others = "SELECT count(coalesce(d / 2, d)), sum(if(id = 1, d / 2, d)), sum(coalesce(d / 2, id)) \
                         FROM (SELECT id, nullIf(id, 3)::numeric(10, 2) AS d FROM burst)";
    assert_eq!(databases.sql.rows(beside_others), json!([[3, 2.5, 4.5]]));
}

fn product_of_integers_that_is_divided_does_not_wrap_around(databases: &Databases) {
    // DuckDB refuses an overflow, so its products have 128 bits.
    let pairs = [
        "SELECT 7500000000# * 8 * 1000000000 / 6e19",
        "SELECT id# * 7500000000 * 1000000000 / 6e19 FROM m ORDER BY id",
        "SELECT 0.5 * -(id# * (7500000000# * 9000000000)) / 7e19 FROM m ORDER BY id",
        "SELECT id / 7e19 * (id# * 9000000000000000000) / 100 FROM m ORDER BY id",
        "SELECT id % 7# * 9000000000000000000 / 1e19, id * 3 % 7 / 2 FROM m ORDER BY id",
        "SELECT 9000000000000000000# * (id - lag(id, 3) OVER w) / 1e19 FROM m WINDOW w AS (ORDER BY id) ORDER BY id",
        "SELECT sum(id)# * 9000000000000000000 / count(*) / 1e19 FROM m GROUP BY host ORDER BY host",
        "SELECT id# * 9000000000000000000 / 1e19, count(*) FROM m GROUP BY id# * 9000000000000000000 / 1e19 ORDER BY 1",
        "SELECT count(*) FROM m WHERE id# * 9000000000000000000 / 2 > 1e19",
        "SELECT id * 3 / 2 FROM m GROUP BY id * 3 ORDER BY 1",
    ]
    .map(|text| (text.replace('#', ""), text.replace('#', "::hugeint")));
    databases.assert_equivalent(&pairs);

    let unchanged = "SELECT toString(id * -8 / 2), toTypeName(id * 8), toTypeName(id * 8 / toDecimal64(2, 1)) FROM m WHERE id = 0";
    assert_eq!(
        databases.sql.rows(unchanged),
        json!([["0", "Nullable(Int64)", "Nullable(Decimal(18, 1))"]])
    );
    databases
        .assert_names_stay(&["SELECT id * 8 / 2, 100 * sum(id) / count(*) FROM m GROUP BY id"]);
}
