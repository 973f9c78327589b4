//! What the corrections of numbers cost, and how quotients of decimals are rounded.

use crate::node::Node;
use crate::tables::{START, regular_rows};

/// Returns the statement's result, and how often it has caused one of ClickHouse's events.
fn count_events(node: &mut Node, event: &str, text: &str) -> (String, u64) {
    let counter = format!("SELECT sum(value * (event = '{event}')) FROM system.events");

    let before: u64 = node.query(&counter).text().parse().unwrap();
    let result = node.query(text).text().to_owned();
    let after: u64 = node.query(&counter).text().parse().unwrap();
    (result, after - before)
}

#[test]
fn pivot_of_mixed_numbers_takes_no_more_queries_for_more_columns() {
    let mut node = Node::with_rows(regular_rows(12));
    for column in [
        "sum(CASE WHEN n = $N THEN n ELSE 0.0 END)",
        "sum(CASE WHEN n = $N THEN n::numeric(10, 2) ELSE 0.0 END)",
        "max(least(if(n = $N, n, v * 0), n + $N, $N))",
    ] {
        let [narrow, wide] = [2, 12].map(|width| {
            let numbers: Vec<_> = (0..width).map(|n| n.to_string()).collect();
            let columns: Vec<_> = numbers.iter().map(|n| column.replace("$N", n)).collect();
            let key = "coalesce(n * 0, v)";
            let text = format!(
                "SELECT {key}, {} FROM cpu GROUP BY {key}",
                columns.join(", ")
            );

            let (result, queries) = count_events(&mut node, "Query", &text);
            assert_eq!(result, format!("0\t{}", numbers.join("\t")));
            queries
        });
        assert!(wide <= narrow, "{column}: {wide} queries, against {narrow}");
    }
}

/// `SelectedRows` includes the lines of the query trees that the rules read.
#[test]
fn chain_of_aliases_needs_no_tree_for_floats_and_no_copies_for_integers() {
    let mut node = Node::with_rows(regular_rows(2));
    let mut tree_lines = |first: &str, length: u32| {
        let steps: Vec<_> = (0..length)
            .map(|n| format!("if(n > 0, p{n} * 2.0, p{n}) AS p{}", n + 1))
            .collect();
        let text = format!(
            "SELECT p{length} FROM (SELECT {first} AS p0, {} FROM cpu WHERE n = 1)",
            steps.join(", ")
        );

        let (result, lines) = count_events(&mut node, "SelectedRows", &text);
        assert_eq!(result, 2_u32.pow(length).to_string());
        lines
    };

    // Each step uses the previous one twice, and so doubles the tree. Copies would double it once more.
    assert!(tree_lines("n", 6) < 3 * tree_lines("n", 5));
    assert!(tree_lines("v * 2", 7) < 2 * tree_lines("v * 2", 4));
}

/// A way to round, and its result for a fraction of integers with a positive denominator.
type Rounding = (&'static str, fn(i64, i64) -> i64);

#[test]
fn rounded_quotient_of_decimals_equals_that_of_integer_arithmetic() {
    let nearest = |a: i64, b: i64| (2 * a + a.signum() * b) / (2 * b);
    let roundings: [Rounding; 6] = [
        ("round(q)", nearest),
        ("round(round(q / 100, 2) * 100)", nearest),
        ("q::numeric(18, 0)", nearest),
        ("q::int", |a, b| a / b),
        ("floor(q)", i64::div_euclid),
        ("ceil(q)", |a, b| -(-a).div_euclid(b)),
    ];
    let columns = roundings.map(|(text, _)| text).join(", ");

    let mut node = Node::with_rows(regular_rows(2000));
    for (quotient, numerator, denominator, first) in [
        ("d * 19 / 100", 19, 100, -1000),
        ("d / 100 * 50", 1, 2, -1000),
        ("d / 100 * 50", 1, 2, 98_765_432_100),
        ("d / 1000000000000", 1, 1_000_000_000_000, -1000),
        ("d / 1000000000000", 1, 1_000_000_000_000, 999_999_999_000),
        ("d / 1200 * 7 * 3 * 100", 7, 4, 0),
        ("d / 100 * 100 - d / 1.2", 1, 6, 12_345_678),
        ("(d / 100 + 500) * 50 - 25000", 1, 2, -1000),
    ] {
        let answer = node.query(&format!(
            "WITH c AS (SELECT n, (n + {first})::numeric(18, 2) AS d, {quotient} AS q FROM cpu) \
             SELECT {columns} FROM c ORDER BY n"
        ));

        assert_eq!(answer.text().lines().count(), 2000);
        for (line, d) in answer.text().lines().zip(first..) {
            let actual: Vec<i64> = line.split('\t').map(|it| it.parse().unwrap()).collect();
            let expected = roundings.map(|(_, exact)| exact(d * numerator, denominator));
            assert_eq!(actual, expected, "{quotient} for {d}");
        }
    }
}

#[test]
fn rounded_quotient_may_be_null_infinite_large_or_constant() {
    let mut node = Node::with_rows(regular_rows(10));
    for (value, expected) in [
        ("round(350::numeric(18, 6) * 19 / 100)", "67"),
        (
            "round(d / v), round(d / 0), round(0 * d / 0)",
            "\\N\tinf\tnan",
        ),
        (
            "floor((1800000000999994 + n)::numeric(20, 0) / 1000000 + 3600)",
            "1800003600",
        ),
        ("round(d / 1e-200) = 5 / 1e-200", "1"),
        ("(d / 5 * 9007199254740991)::int", "9007199254740991"),
        ("round(d / 2), round(n / 2)", "3\t2"),
        ("toTypeName(round(d / 2))", "Nullable(Float64)"),
    ] {
        let text = format!("WITH n::numeric(18, 6) AS d SELECT {value} FROM cpu WHERE n = 5");
        assert_eq!(node.query(&text).text(), expected, "{value}");
    }

    let answer = node.query(&format!(
        "SELECT n FROM cpu WHERE time < fromUnixTimestamp64Nano({START}) \
         + toIntervalSecond(round(5::numeric(9, 2) / 2)::int) ORDER BY n"
    ));
    assert_eq!(answer.text(), "0\n1\n2");
    assert!(node.rows_asked(&answer) < 10);
}

#[test]
fn rounded_quotient_can_be_interpolated() {
    let mut node = Node::with_rows(regular_rows(10));
    for (columns, expected) in [("", "5\t3\n6\t3"), ("(half AS half + 1)", "5\t3\n6\t4")] {
        let answer = node.query(&format!(
            "SELECT n, round(sum(n)::numeric(9, 2) / 2) AS half FROM cpu WHERE n = 5 \
             GROUP BY n ORDER BY n WITH FILL TO 7 INTERPOLATE {columns}"
        ));
        assert_eq!(answer.text(), expected, "{columns}");
    }
}

#[test]
fn number_that_is_never_null_becomes_a_float_before_a_float_default() {
    let mut node = Node::with_rows(regular_rows(4));
    for (value, expected) in [
        ("ifNull(count(), 0.0) * 5000000000000000000 = 2e19", "1"),
        ("coalesce(toDecimal64(count(), 0), 0.0) / 8", "0.5"),
        ("greatest(coalesce(count(), 0.0), max(n))", "4"),
        ("sum(if(n > 1, coalesce(n, 0, 0.0), n))", "6"),
    ] {
        let answer = node.query(&format!("SELECT {value} FROM cpu"));
        assert_eq!(answer.text(), expected, "{value}");
    }
}
