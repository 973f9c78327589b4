//! Finds the measurements that a condition leaves out because they have never had a tag.
//!
//! A query takes such a tag for empty, so `WHERE item = ''` selects all their points. A correction does not, because
//! `DELETE WHERE host != 'a'` would otherwise empty every measurement that has no hosts.

use std::collections::BTreeSet;

use correction_protocol::DatabaseDescription;
use influxql::CorrectionStatement;
use influxql::ast::{BinaryOp, DataType, Expr};

use super::condition::compile_regex;
use super::schema::Schema;
use super::term::is_measurement_key;
use super::{is_selected, source_patterns};
use crate::error::StatementError;

/// What a condition does with the points of one measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Selection {
    Nothing,
    /// It depends on the points, in the same way as in a query.
    AsInQuery,
    MoreInQuery,
}

/// The measurements in which a query would select more than the statement does. Call it only for a statement that
/// [`super::bind`] has accepted, since that limits the depth of its condition.
pub fn measurements_without_tag(
    statement: &CorrectionStatement,
    description: &DatabaseDescription,
) -> Result<Vec<String>, StatementError> {
    let Some(condition) = &statement.condition else {
        return Ok(Vec::new());
    };

    let patterns = source_patterns(statement, description)?;
    let mut measurements = BTreeSet::new();
    let mut tag_keys = BTreeSet::new();
    for policy in &description.policies {
        for table in &policy.tables {
            if is_selected(&patterns, &policy.name, &table.measurement) {
                measurements.insert(table.measurement.as_str());
                tag_keys.extend(table.tag_keys.iter().map(String::as_str));
            }
        }
    }

    let judge = Judge {
        schema: Schema::new(description),
        tag_keys,
    };
    Ok(measurements
        .into_iter()
        .filter(|name| judge.selection(condition, name) == Selection::MoreInQuery)
        .map(str::to_string)
        .collect())
}

struct Judge<'a> {
    schema: Schema,
    /// Those of all measurements of the statement.
    tag_keys: BTreeSet<&'a str>,
}

impl Judge<'_> {
    fn selection(&self, condition: &Expr, measurement: &str) -> Selection {
        let Expr::Binary { op, lhs, rhs } = condition.without_parentheses() else {
            return Selection::AsInQuery;
        };

        if matches!(op, BinaryOp::And | BinaryOp::Or) {
            let left = self.selection(lhs, measurement);
            let right = self.selection(rhs, measurement);
            let is_excluded = *op == BinaryOp::And && left.min(right) == Selection::Nothing;
            return if is_excluded {
                Selection::Nothing
            } else {
                left.max(right)
            };
        }

        let (name, cast, operand) = match (lhs.without_parentheses(), rhs.without_parentheses()) {
            (key @ Expr::VarRef { name, cast }, operand)
            | (operand, key @ Expr::VarRef { name, cast })
                if !key.is_time() =>
            {
                (name, *cast, operand)
            }
            _ => return Selection::AsInQuery,
        };

        let is_tag = cast != Some(DataType::AnyField) && self.tag_keys.contains(name.as_str());
        if is_measurement_key(name, cast) {
            match compare_text(measurement, *op, operand) {
                Some(false) => Selection::Nothing,
                _ => Selection::AsInQuery,
            }
        } else if self.schema.has_key(measurement, name, cast) {
            Selection::AsInQuery
        } else if is_tag && compare_text("", *op, operand) == Some(true) {
            Selection::MoreInQuery
        } else {
            Selection::Nothing
        }
    }
}

/// `None` unless the operand is a string or a regular expression.
fn compare_text(text: &str, op: BinaryOp, operand: &Expr) -> Option<bool> {
    let matches = match operand {
        Expr::String(other) => text == other,
        Expr::Regex(pattern) => compile_regex(pattern).ok()?.is_match(text),
        _ => return None,
    };
    Some(matches == matches!(op, BinaryOp::Eq | BinaryOp::EqRegex))
}
