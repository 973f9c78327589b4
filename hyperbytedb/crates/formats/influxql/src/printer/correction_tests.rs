//! Tests the parser of corrections with statements that are printed from random parts.

use proptest::collection::vec;
use proptest::option::of;
use proptest::prelude::*;

use super::strategy::{condition, data_type, field_expr, measurement, name};
use crate::ast::{Expr, Measurement, Source};
use crate::{Assignment, CorrectionStatement, parse_correction, parse_query, quote_ident};

fn assignment() -> impl Strategy<Value = Assignment> {
    let value = field_expr().prop_filter(
        "a key that is printed as NULL",
        |value| !matches!(value, Expr::VarRef { name, .. } if name.eq_ignore_ascii_case("null")),
    );
    (name(), of(data_type()), of(value)).prop_map(|(name, cast, value)| Assignment {
        name,
        cast,
        value,
    })
}

fn correction() -> impl Strategy<Value = CorrectionStatement> {
    let source = measurement().prop_map(|measurement| {
        Source::Measurement(Measurement {
            database: None,
            ..measurement
        })
    });
    (vec(source, 1..3), vec(assignment(), 0..4), of(condition())).prop_map(
        |(sources, assignments, condition)| CorrectionStatement {
            sources,
            assignments,
            condition,
            timezone: None,
        },
    )
}

fn print_assignment(assignment: &Assignment) -> String {
    let cast = assignment.cast.map(|cast| format!("::{}", cast.name()));
    let value = assignment.value.as_ref().map(Expr::to_string);
    format!(
        "{}{} = {}",
        quote_ident(&assignment.name),
        cast.unwrap_or_default(),
        value.as_deref().unwrap_or("NULL")
    )
}

fn print(statement: &CorrectionStatement) -> String {
    let sources: Vec<String> = statement.sources.iter().map(Source::to_string).collect();
    let assignments: Vec<String> = statement.assignments.iter().map(print_assignment).collect();

    let mut text = if assignments.is_empty() {
        format!("DELETE FROM {}", sources.join(", "))
    } else {
        format!(
            "UPDATE {} SET {}",
            sources.join(", "),
            assignments.join(", ")
        )
    };
    if let Some(condition) = &statement.condition {
        text.push_str(&format!(" WHERE {condition}"));
    }
    text
}

proptest! {
    #[test]
    fn printed_correction_parses_back_and_its_update_stays_no_query(statement in correction()) {
        let text = print(&statement);
        prop_assert_eq!(parse_query(&text).is_ok(), statement.assignments.is_empty(), "{}", text);
        prop_assert_eq!(parse_correction(&text), Ok(statement), "{}", text);
    }

    #[test]
    fn correction_with_a_piece_cut_out_is_parsed_or_refused_without_a_panic(
        statement in correction(),
        start in any::<prop::sample::Index>(),
        length in 1_usize..12,
    ) {
        let mut characters: Vec<char> = print(&statement).chars().collect();
        let start = start.index(characters.len());
        characters.drain(start..characters.len().min(start + length));

        if let Err(error) = parse_correction(&String::from_iter(characters)) {
            prop_assert!(!error.to_string().is_empty());
        }
    }
}

#[test]
fn null_removes_a_value_only_without_quotes_and_without_a_cast() {
    let text = "update m set a = null, b = /* none */ NULL, c = \"null\", d = null::field;";
    let assignments = parse_correction(text).unwrap().assignments;
    let removes: Vec<bool> = assignments.iter().map(|one| one.value.is_none()).collect();
    assert_eq!(removes, [true, true, false, false]);
}

#[test]
fn anything_but_one_whole_delete_or_update_is_refused() {
    for (text, message) in [
        ("SELECT v FROM m", "expected DELETE, UPDATE"),
        ("DELETE FROM m; DELETE FROM n", "expected the end"),
        ("DELETE FROM m WHERE v = 1 LIMIT 1", "expected the end"),
        ("UPDATE m SET v = 1 WHER v = 2", "expected the end"),
        ("UPDATE m WHERE v = 1", "expected SET"),
        ("UPDATE m SET v = 1 tz('Local')", "name the zone"),
        ("DELETE FROM m tz('Mars/Base')", "unable to find time zone"),
    ] {
        let error = parse_correction(text).unwrap_err().to_string();
        assert!(error.contains(message), "{text}: {error}");
    }
}
