//! Checks the keys in the condition of a delete. A key that is no tag counts as an absent one, so that `key != 'value'`
//! would select every series.

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{BinaryOp, DataType, Expr, Statement};
use influxql::{ensure_stack, quote_ident};
use query::error::QueryError;
use query::system_names::MEASUREMENT_KEY;
use replication::{Duty, ReplicationError, check_duty};
use storage::{Engine, MeasurementScope, SeriesPredicate, Table};

use super::predicate::{MAX_CONDITION_DEPTH, to_predicate};
use super::{DeleteScope, PlannedDelete, tables_in_scopes};

/// An example of a statement names at most this many measurements.
const MAX_ADVISED_SOURCES: usize = 10;

/// Refuses the deletes that select series merely because their measurement lacks a key of the condition. Each measurement of
/// each policy is judged by itself, since a roll-up often lacks the tags of its source. `completeness` is that of the node
/// before the deletes were planned.
///
/// If this node has no series for them, they are accepted, so that a clean-up can be repeated. Another member may have
/// some, and there they reach only the series that have the tag.
pub(super) fn guard_absent_tags(
    statement: &Statement,
    deletes: &mut [PlannedDelete],
    completeness: &Result<(), ReplicationError>,
    engine: &Engine,
) -> Result<(), QueryError> {
    // A condition on `_name` may have left each group of measurements with a condition of its own.
    for group in deletes.chunk_by_mut(|first, second| first.series == second.series) {
        let series = group[0].series.clone();
        let guarded = require_tags(&series, MAX_CONDITION_DEPTH)?;
        if guarded == series {
            continue;
        }

        let mut tables = Vec::new();
        for delete in &*group {
            tables.extend(delete.tables(engine)?);
        }
        if tables.is_empty() {
            for delete in group {
                delete.series = guarded.clone();
            }
            continue;
        }

        let is_tag = |key: &str| tables.iter().any(|table| table.tag_value_count(key) > 0);
        if let AbsentKey::Selects(key) = find_absent_key(&series, &is_tag)? {
            require_completeness(key, completeness)?;
            return Err(QueryError::Invalid(format!(
                "{key:?} is no tag of the selected measurements, so its comparison is true for every series, and nothing \
                 was deleted: check the key with SHOW TAG KEYS"
            )));
        }

        let filter = series.filter()?;
        for table in tables
            .iter()
            .filter(|table| engine.may_have_series(table, &filter))
        {
            let is_tag = |key: &str| table.tag_value_count(key) > 0;
            if let AbsentKey::Selects(key) = find_absent_key(&series, &is_tag)? {
                require_completeness(key, completeness)?;
                return Err(untagged_measurement_error(key, table, &tables, statement));
            }
        }
    }
    Ok(())
}

fn require_completeness(
    key: &str,
    completeness: &Result<(), ReplicationError>,
) -> Result<(), QueryError> {
    match completeness {
        Ok(()) => Ok(()),
        Err(cause) => Err(QueryError::Unavailable(format!(
            "only a complete node can tell whether {key:?} is a tag: use one ({cause})"
        ))),
    }
}

/// `table` lacks the tag, and some of the `selected` ones have it.
fn untagged_measurement_error(
    key: &str,
    table: &Table,
    selected: &[Arc<Table>],
    statement: &Statement,
) -> QueryError {
    let source = |table: &Table| {
        let name = table.name();
        format!(
            "{}.{}",
            quote_ident(&name.policy),
            quote_ident(&name.measurement)
        )
    };
    let mut advice = statement.clone();
    let (Statement::Delete(delete) | Statement::DropSeries(delete)) = &mut advice else {
        return QueryError::wrong_executor(statement);
    };
    let condition = delete.condition.take().unwrap_or(Expr::Boolean(true));

    let asks_for_absent_tag = condition.any(|part| {
        to_comparison(part).is_some_and(|comparison| {
            comparison == SeriesPredicate::Equal(key.to_string(), String::new())
        })
    });
    let remedy = if asks_for_absent_tag {
        let tagged = selected
            .iter()
            .filter(|table| table.tag_value_count(key) > 0);
        let sources: Vec<String> = tagged
            .take(MAX_ADVISED_SOURCES)
            .map(|table| source(table))
            .collect();
        format!(
            "name the measurements that have the tag, as in `DELETE FROM {} WHERE {condition}`",
            sources.join(", ")
        )
    } else {
        delete.condition = Some(spare_untagged_series(&condition, key));
        format!("run `{advice}` to spare the series without that tag")
    };

    QueryError::Invalid(format!(
        "nothing was deleted: {} has no tag {key:?}, so its comparison is true for every series there; {remedy}",
        source(table)
    ))
}

/// `None` unless the expression compares a tag with a value or a pattern.
fn to_comparison(expr: &Expr) -> Option<SeriesPredicate> {
    match expr {
        Expr::Binary { op, .. } if !matches!(op, BinaryOp::And | BinaryOp::Or) => {
            to_predicate(expr).ok()
        }
        _ => None,
    }
}

/// The condition in which `AND key != ''` follows each comparison that is true for a series without the tag `key`.
fn spare_untagged_series(condition: &Expr, key: &str) -> Expr {
    let binary = |op, lhs, rhs| Expr::Binary {
        op,
        lhs: Box::new(lhs),
        rhs: Box::new(rhs),
    };
    let spare = |part: &Expr| ensure_stack(|| spare_untagged_series(part, key));
    let selects_untagged = to_comparison(condition).is_some_and(|comparison| {
        find_absent_key(&comparison, &|_| false)
            .is_ok_and(|effect| effect == AbsentKey::Selects(key))
    });

    match condition {
        _ if selects_untagged => {
            let tag = Expr::VarRef {
                name: key.to_string(),
                cast: None,
            };
            let has_tag = binary(BinaryOp::NotEq, tag, Expr::String(String::new()));
            binary(BinaryOp::And, condition.clone(), has_tag)
        }
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => binary(*op, spare(lhs), spare(rhs)),
        Expr::Paren(inner) => Expr::Paren(Box::new(spare(inner))),
        other => other.clone(),
    }
}

/// What the keys that are no tags do to a condition.
#[derive(PartialEq, Eq)]
enum AbsentKey<'a> {
    /// None of them selects a series.
    None,
    /// The comparison of this key is true for every series.
    Selects(&'a str),
    /// They make the whole condition false.
    Excludes,
}

fn find_absent_key<'a>(
    predicate: &'a SeriesPredicate,
    is_tag: &dyn Fn(&str) -> bool,
) -> Result<AbsentKey<'a>, QueryError> {
    use SeriesPredicate::{All, And, Equal, Match, NotEqual, NotMatch, Or};

    Ok(match predicate {
        All => AbsentKey::None,
        Equal(key, _) | NotEqual(key, _) | Match(key, _) | NotMatch(key, _) => {
            if is_tag(key) {
                AbsentKey::None
            } else if matches_absent_tag(predicate)? {
                AbsentKey::Selects(key)
            } else {
                AbsentKey::Excludes
            }
        }
        And(parts) | Or(parts) => {
            let effects: Vec<AbsentKey<'a>> = parts
                .iter()
                .map(|part| find_absent_key(part, is_tag))
                .collect::<Result<_, _>>()?;
            let is_excluded = match predicate {
                And(_) => effects.contains(&AbsentKey::Excludes),
                _ => effects.iter().all(|effect| *effect == AbsentKey::Excludes),
            };
            if is_excluded {
                return Ok(AbsentKey::Excludes);
            }
            let selects = |effect: &AbsentKey<'_>| matches!(effect, AbsentKey::Selects(_));
            effects.into_iter().find(selects).unwrap_or(AbsentKey::None)
        }
    })
}

fn matches_absent_tag(comparison: &SeriesPredicate) -> Result<bool, QueryError> {
    Ok(comparison.filter()?.matches(&|_| ""))
}

/// The condition in which no comparison is true for an absent tag.
fn require_tags(
    predicate: &SeriesPredicate,
    depth_left: usize,
) -> Result<SeriesPredicate, QueryError> {
    use SeriesPredicate::{And, Equal, Match, NotEqual, NotMatch, Or};

    let require_in = |parts: &[SeriesPredicate]| -> Result<Vec<_>, QueryError> {
        let depth_left = depth_left.saturating_sub(1);
        parts
            .iter()
            .map(|part| require_tags(part, depth_left))
            .collect()
    };
    Ok(match predicate {
        And(parts) => And(require_in(parts)?),
        Or(parts) => Or(require_in(parts)?),
        Equal(key, _) | NotEqual(key, _) | Match(key, _) | NotMatch(key, _)
            if matches_absent_tag(predicate)? =>
        {
            match depth_left {
                // There is no room for another level. Every value matches the empty pattern, so this selects nothing.
                0 => NotMatch(key.clone(), String::new()),
                _ => And(vec![
                    predicate.clone(),
                    NotEqual(key.clone(), String::new()),
                ]),
            }
        }
        other => other.clone(),
    })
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

/// Returns true if [`guard_absent_tags`] may have to know which measurements have a tag.
pub(super) fn depends_on_known_tags(condition: &Expr) -> bool {
    condition.any(|part| {
        to_comparison(part)
            .is_some_and(|comparison| matches_absent_tag(&comparison).unwrap_or(true))
    })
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
