//! Tests that integers never wrap around.

use std::sync::Arc;

use proptest::prelude::*;

use super::memory::MemoryDatabase;
use super::{SECOND, context, rows, run_with};
use crate::context::QueryContext;
use crate::expression::value::Value::{self, Integer, Null, Unsigned};
use crate::scan_budget::{RepeatedTimes, ScanBudget};

const REFUSAL: &str = "does not fit 64 bits: add ::float to the field";

/// A point with the fields `a` and `b` in each second, from 1 on.
fn database(points: &[[Value; 2]]) -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    for (second, values) in (1..).zip(points) {
        let mut fields =
            Vec::from_iter(["a", "b"].map(String::from).into_iter().zip(values.clone()));
        fields.retain(|(_, value)| *value != Null);
        db.write("db", "autogen", "m", &Vec::new(), &fields, second * SECOND);
    }
    db
}

#[test]
fn differences_of_unsigned_values_are_signed_also_in_subqueries_and_conditions() {
    let db = database(&[
        [Unsigned(1000), Unsigned(1500)],
        [Null, Unsigned(1500)],
        [Unsigned(400), Unsigned(100)],
    ]);
    for (select, expected) in [
        ("a - b", "[[1,-500],[2,null],[3,300]]"),
        ("a - 500", "[[1,500],[3,-100]]"),
        ("-a", "[[1,-1000],[3,-400]]"),
        ("a / -8", "[[1,-125],[3,-50]]"),
        ("(a - b) * 100 / b", "[[1,-33],[2,null],[3,300]]"),
        (
            "a * 18000000000000000",
            "[[1,18000000000000000000],[3,7200000000000000000]]",
        ),
        ("a & -16", "[[1,992],[3,400]]"),
        ("difference(a)", "[[3,-600]]"),
        ("min(a) - max(b)", "[[0,-1100]]"),
    ] {
        let text = format!("SELECT {select} AS x FROM m");
        assert_eq!(rows(&db, &text), expected, "{text}");
        assert_eq!(
            rows(&db, &format!("SELECT x FROM ({text})")),
            expected,
            "{text}"
        );
    }

    assert_eq!(rows(&db, "SELECT a FROM m WHERE a - b < 0"), "[[1,1000]]");
    assert_eq!(
        rows(
            &db,
            "SELECT max(a) FROM m WHERE time >= 1s AND time < 4s GROUP BY time(1s) fill(linear)"
        ),
        "[[1,1000],[2,700],[3,400]]"
    );
}

#[test]
fn quotient_is_an_integer_if_either_side_comes_from_unsigned_values() {
    let db = database(&[
        [Unsigned(8000), Unsigned(3001)],
        [Unsigned(1000), Unsigned(1500)],
    ]);
    let subquery = "(SELECT a - b AS d FROM m)";
    for (select, source, expected) in [
        ("(a - b) / 1024", "m", "[[1,4],[2,0]]"),
        ("abs(a - b) * 2 / 3 / 2", "m", "[[1,1666],[2,166]]"),
        ("10000 / (a - b)", "m", "[[1,2],[2,-20]]"),
        ("(max(a) - max(b)) / 1024", "m", "[[0,4]]"),
        ("difference(a) / 16", "m", "[[2,-437]]"),
        ("d / 1024", subquery, "[[1,4],[2,0]]"),
        ("sum(d) / 1024", subquery, "[[0,4]]"),
        (
            "d / 8",
            &format!("(SELECT * FROM {subquery})"),
            "[[1,624],[2,-62]]",
        ),
        // These are signed in InfluxDB too.
        (
            "(a::integer - b::integer) / 8",
            "m",
            "[[1,624.875],[2,-62.5]]",
        ),
        ("d::integer / 8", subquery, "[[1,624.875],[2,-62.5]]"),
        ("count(d) / 4", subquery, "[[0,0.5]]"),
    ] {
        let text = format!("SELECT {select} FROM {source}");
        assert_eq!(rows(&db, &text), expected, "{text}");
    }
}

#[test]
fn spread_and_non_negative_difference_of_unsigned_values_stay_unsigned() {
    let db = database(&[[Unsigned(0), Null], [Unsigned(u64::MAX), Null]]);
    for call in ["spread(a)", "non_negative_difference(a)"] {
        let result = rows(&db, &format!("SELECT x FROM (SELECT {call} AS x FROM m)"));
        assert!(
            result.ends_with(",18446744073709551615]]"),
            "{call}: {result}"
        );
    }
}

/// The distance between the values of `a` is 2^64 - 2048.
fn extremes() -> MemoryDatabase {
    let large = i64::MAX - 2047;
    database(&[
        [Integer(i64::MIN), Integer(1)],
        [Null, Integer(2)],
        [Integer(large), Integer(3)],
    ])
}

#[test]
fn overflow_fails_and_its_advice_works() {
    let db = extremes();
    for text in [
        "SELECT # * 8 / 16 FROM m",
        "SELECT -# FROM m",
        "SELECT abs(#) FROM m",
        "SELECT max(#) - min(#) FROM m",
        "SELECT difference(#) FROM m",
        "SELECT non_negative_difference(#) FROM m",
        "SELECT spread(#) FROM m",
        "SELECT spread(#) FROM (SELECT a FROM m)",
    ] {
        let error = rows(&db, &text.replace('#', "a"));
        assert!(error.contains(REFUSAL), "{text}: {error}");
        let advised = rows(&db, &text.replace('#', "a::float"));
        assert!(advised.starts_with("[["), "{text}: {advised}");
    }

    let constant = "SELECT b + 4611686018427387904 * 2# FROM m LIMIT 1";
    assert!(rows(&db, &constant.replace('#', "")).contains("add .0 to a number"));
    assert_eq!(
        rows(&db, &constant.replace('#', ".0")),
        "[[1,9223372036854776000]]"
    );
}

#[test]
fn results_between_distant_values_are_right() {
    let db = extremes();
    for (text, expected) in [
        ("SELECT median(a) FROM m", "[[0,-1024]]"),
        ("SELECT median(a) FROM (SELECT a FROM m)", "[[0,-1024]]"),
        ("SELECT derivative(a) FROM m", "[[3,9223372036854775000]]"),
        (
            "SELECT max(a) FROM m WHERE time >= 1s AND time < 4s GROUP BY time(1s) fill(linear) LIMIT 1 OFFSET 1",
            "[[2,-1024]]",
        ),
    ] {
        assert_eq!(rows(&db, text), expected, "{text}");
    }
}

#[test]
fn time_between_distant_points_is_right_or_refused() {
    let mut db = MemoryDatabase::with_database("db");
    for (value, second) in [(0, -5_000_000_000), (10_000_000_000, 5_000_000_000)] {
        let fields = [("a".to_owned(), Integer(value))];
        db.write("db", "autogen", "m", &Vec::new(), &fields, second * SECOND);
    }

    assert!(rows(&db, "SELECT elapsed(a) FROM m").contains("as in elapsed(value, 1s)"));
    assert_eq!(
        rows(&db, "SELECT elapsed(a, 1s), derivative(a) FROM m"),
        "[[5000000000,10000000000,1]]"
    );
}

#[test]
fn condition_tests_only_the_rows_that_overflow_with_floats() {
    let db = database(&[
        [Integer(i64::MAX), Integer(1)],
        [Integer(7), Integer(2)],
        [Integer(i64::MIN), Integer(3)],
    ]);
    for (condition, expected) in [
        ("a * 2 > 100", "[[1,1]]"),
        ("abs(a) > 100", "[[1,1],[3,3]]"),
        ("a * 3 / 2 = 10", "[[2,2]]"),
    ] {
        for source in ["m", "(SELECT a, b FROM m)"] {
            let text = format!("SELECT b FROM {source} WHERE {condition}");
            assert_eq!(rows(&db, &text), expected, "{text}");
        }
    }
}

#[test]
fn null_never_overflows() {
    // The number beneath a null is 0 at first, and would overflow in the second step.
    let db = database(&[[Null, Integer(i64::MAX)], [Integer(-1), Integer(1)]]);

    assert_eq!(rows(&db, "SELECT (a + b) * 2 FROM m"), "[[1,null],[2,0]]");
}

#[test]
fn negative_fill_of_unsigned_values_fails_only_at_a_gap() {
    let db = database(&[[Unsigned(5), Unsigned(1)], [Null, Unsigned(2)]]);
    let select = |field: &str| {
        let text = format!(
            "SELECT max({field}) FROM m WHERE time >= 1s AND time < 3s GROUP BY time(1s) fill(-1)"
        );
        rows(&db, &text)
    };

    assert!(select("a").contains("add ::float to the field"));
    assert_eq!(select("a::float"), "[[1,5],[2,-1]]");
    assert_eq!(select("b"), "[[1,1],[2,2]]");
}

#[test]
fn continuous_query_leaves_out_only_the_results_that_overflow() {
    let budget = Arc::new(ScanBudget::for_continuous_query(RepeatedTimes::default()));
    let continuous = QueryContext {
        scan_budget: Arc::clone(&budget),
        ..context()
    };

    let text = "SELECT max(a) * 2, spread(a), max(b) * 2 FROM m";
    let result = run_with(&extremes(), text, &continuous);
    assert!(result.contains("[[0,null,null,6]]"), "{result}");
    assert!(budget.has_omitted_results());
}

/// A field's value, and the same number in 128 bits.
fn integer() -> impl Strategy<Value = (Value, i128)> {
    let bits = prop_oneof![
        any::<i64>(),
        -3..3_i64,
        (-3..3_i64).prop_map(|n| n.wrapping_add(i64::MAX))
    ];
    (bits, any::<bool>()).prop_map(|(bits, is_signed)| {
        if is_signed {
            (Integer(bits), bits.into())
        } else {
            (Unsigned(bits.cast_unsigned()), bits.cast_unsigned().into())
        }
    })
}

proptest! {
    #[test]
    fn arithmetic_is_exact_or_fails_if_its_type_has_no_room(
        (a, wide_a) in integer(),
        (b, wide_b) in integer(),
        operator in prop::sample::select(&["+", "-", "*", "%"][..]),
    ) {
        let exact = match operator {
            "+" => Some(wide_a + wide_b),
            "-" => Some(wide_a - wide_b),
            "*" => wide_a.checked_mul(wide_b),
            _ => wide_a.checked_rem(wide_b).or(Some(0)),
        };
        let is_unsigned = operator != "-" && matches!((&a, &b), (Unsigned(_), Unsigned(_)));
        let fits = |n: &i128| if is_unsigned { u64::try_from(*n).is_ok() } else { i64::try_from(*n).is_ok() };

        let result = rows(&database(&[[a, b]]), &format!("SELECT x FROM (SELECT a {operator} b AS x FROM m)"));
        match exact.filter(fits) {
            Some(exact) => prop_assert_eq!(result, format!("[[1,{exact}]]")),
            None => prop_assert!(result.contains(REFUSAL), "{result}"),
        }
    }
}
