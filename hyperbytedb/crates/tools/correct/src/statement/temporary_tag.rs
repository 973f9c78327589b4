//! The way round the refusal of a move in time whose targets move too.

use correction_protocol::DatabaseDescription;
use influxql::ast::Expr;
use influxql::{CorrectionStatement, quote_ident};

use super::term::is_measurement_key;
use crate::error::{CorrectError, PointError};

/// Adds the advice to that refusal, and returns any other error as it is.
pub fn advise_temporary_tag(
    error: CorrectError,
    statement: &CorrectionStatement,
    description: &DatabaseDescription,
) -> CorrectError {
    match error {
        CorrectError::Point {
            cause: PointError::MovingTarget,
            ..
        } => CorrectError::NeedsTemporaryTag {
            refusal: error.to_string(),
            key: unused_key(statement, description),
            measurements: target_measurements(statement),
        },
        _ => error,
    }
}

/// No table has this key, so its removal touches only the points that have moved.
fn unused_key(statement: &CorrectionStatement, description: &DatabaseDescription) -> String {
    let is_used = |key: &String| {
        let mut tables = description
            .policies
            .iter()
            .flat_map(|policy| &policy.tables);
        statement.assignments.iter().any(|one| one.name == *key)
            || tables.any(|table| {
                table.tag_keys.contains(key) || table.fields.iter().any(|field| field.name == *key)
            })
    };

    let mut key = "moving".to_string();
    let mut number = 1;
    while is_used(&key) {
        number += 1;
        key = format!("moving_{number}");
    }
    key
}

/// The measurements that have the points after the statement.
fn target_measurements(statement: &CorrectionStatement) -> String {
    let new_name = statement
        .assignments
        .iter()
        .find(|one| is_measurement_key(&one.name, one.cast))
        .and_then(|one| one.value.as_ref());

    match new_name.map(Expr::without_parentheses) {
        Some(Expr::String(name)) => quote_ident(name),
        // Each point may get another name.
        Some(_) => "/.*/".to_string(),
        None => {
            let sources: Vec<String> = statement.sources.iter().map(ToString::to_string).collect();
            sources.join(", ")
        }
    }
}
