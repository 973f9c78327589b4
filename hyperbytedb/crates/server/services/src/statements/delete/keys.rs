//! Checks the keys in the condition of a delete. A key that is no tag counts as an absent one, so that `key != 'value'`
//! would select every series.

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{BinaryOp, DataType, Expr};
use query::error::QueryError;
use query::system_names::MEASUREMENT_KEY;
use replication::{Duty, check_duty};
use storage::{Engine, MeasurementScope, SeriesPredicate, Table};

use super::{DeleteScope, tables_in_scopes};

/// A key whose comparison is true for all series of `tables`, merely because none of them has that tag.
pub(super) fn find_unknown_key<'a>(
    predicate: &'a SeriesPredicate,
    tables: &[Arc<Table>],
) -> Result<Option<&'a str>, QueryError> {
    let is_tag = |key: &str| tables.iter().any(|table| table.tag_value_count(key) > 0);
    let keys = keys_matching_absent_tag(predicate)?;
    Ok(keys.into_iter().find(|key| !is_tag(key)))
}

pub(super) fn no_tag_error(key: &str) -> QueryError {
    QueryError::Invalid(format!(
        "{key:?} is no tag of the selected measurements, so its comparison is true for every series, and nothing was \
         deleted: correct the key, or leave the comparison out. SHOW TAG KEYS lists the tags"
    ))
}

/// The keys of the comparisons that are true for a series without that tag.
fn keys_matching_absent_tag(predicate: &SeriesPredicate) -> Result<BTreeSet<&str>, QueryError> {
    use SeriesPredicate::{All, And, Equal, Match, NotEqual, NotMatch, Or};

    let mut keys = BTreeSet::new();
    let mut pending = vec![predicate];
    while let Some(part) = pending.pop() {
        match part {
            All => {}
            And(parts) | Or(parts) => pending.extend(parts),
            Equal(key, _) | NotEqual(key, _) | Match(key, _) | NotMatch(key, _) => {
                if key != MEASUREMENT_KEY && part.filter()?.matches(&|_| "") {
                    keys.insert(key.as_str());
                }
            }
        }
    }
    Ok(keys)
}

/// Refuses a condition whose meaning depends on points that this node lacks. It would take an unknown field for an absent
/// tag, so that `status != 'ok'` would select every series on all nodes. `_name` would miss the unknown measurements.
pub(super) fn check_keys_are_known(
    condition: &Expr,
    scopes: &[DeleteScope],
    engine: &Engine,
    database: &str,
) -> Result<(), QueryError> {
    let keys = keys_that_depend_on_points(condition);
    let Some(first) = keys.first() else {
        return Ok(());
    };

    // Unlike the cluster's method, this ignores `cluster.read_while_syncing`.
    check_duty(engine, Duty::ReadPoints).map_err(|cause| unknown_key_error(first, &cause))?;
    let Err(gap) = engine.check_no_gap() else {
        return Ok(());
    };

    let may_match_absent_tag = may_match_absent_tag(condition);
    for (policy, measurements) in scopes {
        // The tag of one measurement may be a field of another that lies in the gap.
        if may_match_absent_tag && !matches!(measurements, MeasurementScope::One(_)) {
            return Err(unknown_key_error(first, &gap));
        }

        // It may also be a field in another policy. That is harmless if the condition matches no absent tag.
        let policy = policy.clone().filter(|_| may_match_absent_tag);
        let tables = tables_in_scopes(&[(policy, measurements.clone())], engine, database)?;
        let is_tag = |key: &str| {
            key != MEASUREMENT_KEY && tables.iter().any(|table| table.tag_value_count(key) > 0)
        };
        if let Some(key) = keys.iter().find(|key| !is_tag(key)) {
            return Err(unknown_key_error(key, &gap));
        }
    }
    Ok(())
}

fn may_match_absent_tag(condition: &Expr) -> bool {
    condition.any(|part| match part {
        Expr::Binary { op, .. } => !matches!(op, BinaryOp::And | BinaryOp::Or | BinaryOp::Eq),
        Expr::String(value) => value.is_empty(),
        _ => false,
    })
}

/// The keys without a cast, and `_name`.
fn keys_that_depend_on_points(condition: &Expr) -> BTreeSet<&str> {
    let mut keys = BTreeSet::new();
    condition.walk(&mut |part| {
        if let Expr::VarRef { name, cast } = part
            && (cast.is_none() || name == MEASUREMENT_KEY)
        {
            keys.insert(name.as_str());
        }
    });
    keys
}

fn unknown_key_error(key: &str, cause: &dyn std::error::Error) -> QueryError {
    let (question, remedy) = match key {
        MEASUREMENT_KEY => ("which measurements exist".to_string(), "name them in FROM"),
        _ => (format!("whether {key:?} is a tag"), "add ::tag if it is"),
    };
    QueryError::Unavailable(format!(
        "only a complete node can tell {question}: use one, or {remedy} ({cause})"
    ))
}

pub(super) fn refers_to_field(condition: &Expr, table: &Table) -> bool {
    let fields = table.fields();
    condition.any(|part| match part {
        Expr::VarRef { name, cast: None } => {
            name != MEASUREMENT_KEY && fields.iter().any(|(field, _)| field == name)
        }
        Expr::VarRef { cast, .. } => *cast != Some(DataType::Tag),
        _ => false,
    })
}
