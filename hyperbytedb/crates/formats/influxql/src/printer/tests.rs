//! Tests that printed statements parse back to the same tree.

use proptest::collection::vec;
use proptest::prelude::*;

use super::statement_strategy::statement;
use super::strategy::{ARITHMETIC_OPS, condition};
use crate::ast::{CreateUser, Expr, Query, Statement};
use crate::{parse_expr, parse_query, parse_statement};

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, ..ProptestConfig::default() })]

    #[test]
    fn printed_statements_round_trip(statements in vec(statement(), 1..3)) {
        let query = Query { statements };
        let text = query.to_string();
        prop_assert_eq!(parse_query(&text), Ok(query), "{}", text);
    }

    #[test]
    fn printed_expressions_round_trip(expr in condition()) {
        let text = expr.to_string();
        prop_assert_eq!(parse_expr(&text), Ok(expr), "{}", text);
    }

    #[test]
    fn printer_adds_required_parentheses(
        ops in vec(prop::sample::select(ARITHMETIC_OPS), 3),
        shape in 0..3,
    ) {
        let leaf = |n| Box::new(Expr::Integer(n));
        let join = |op, lhs, rhs| Box::new(Expr::Binary { op, lhs, rhs });
        let (a, b, c) = (ops[0], ops[1], ops[2]);
        let tree = match shape {
            0 => join(a, join(b, leaf(7), leaf(3)), join(c, leaf(5), leaf(2))),
            1 => join(a, leaf(7), join(b, leaf(3), join(c, leaf(5), leaf(2)))),
            _ => join(a, join(b, join(c, leaf(7), leaf(3)), leaf(5)), leaf(2)),
        };
        let reparsed = parse_expr(&tree.to_string()).expect("printed");
        prop_assert_eq!(crate::reduce(&reparsed, 0).to_string(), crate::reduce(&tree, 0).to_string());
    }
}

#[test]
fn passwords_are_never_printed() {
    let create = Statement::CreateUser(CreateUser {
        name: "u".to_string(),
        password: "geheim".to_string(),
        is_hash: false,
        admin: true,
    });
    assert_eq!(
        create.to_string(),
        "CREATE USER u WITH PASSWORD [REDACTED] WITH ALL PRIVILEGES"
    );
    for invalid_statement in [
        "CREATE USER u WITH PASSWORD \"geheim\"",
        "CREATE USER u WITH PASSWORD geheim",
        "SET PASSWORD FOR u = 'geheim",
    ] {
        let error = parse_statement(invalid_statement).unwrap_err().to_string();
        assert!(error.contains("[REDACTED], expected string"), "{error}");
    }
    let set = parse_statement("SET PASSWORD FOR u = 'geheim'").expect("statement");
    assert_eq!(set.to_string(), "SET PASSWORD FOR u = [REDACTED]");
}

#[test]
fn floats_are_printed_with_at_least_three_decimals() {
    for (value, text) in [
        (1.5, "1.500"),
        (1.2345, "1.2345"),
        (2.0, "2.000"),
        (0.0001, "0.0001"),
        (-1.0, "-1.000"),
        (1e21, "1000000000000000000000.000"),
        (0.1 + 0.2, "0.30000000000000004"),
    ] {
        assert_eq!(Expr::Number(value).to_string(), text);
    }
}
