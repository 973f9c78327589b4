//! Refuses the conditions that are valid InfluxQL, but evidently select more than their author meant. No check reads a
//! point, because a delete must work on a full disk.

use influxql::ast::{Expr, Statement};
use influxql::{YEAR_1971_NS, find_bound_near_1970, find_time_slip, split_condition};
use points::TimeSpan;
use query::error::QueryError;
use storage::{Engine, Table};

use super::PlannedDelete;

/// Refuses a bound such as `time >= 1789948808`, which means 1970 and so selects the whole history. Tests use such times on
/// purpose, so the delete is accepted if it can remove nothing after 1970. `is_complete` is false if this node may lack
/// points that another member has.
pub(super) fn check_times(
    condition: &Expr,
    deletes: &[PlannedDelete],
    is_complete: bool,
    now_ns: i64,
    engine: &Engine,
) -> Result<(), QueryError> {
    let slip =
        find_time_slip(condition, now_ns).or_else(|| find_bound_near_1970(condition, now_ns));
    let Some(slip) = slip else {
        return Ok(());
    };

    for delete in deletes {
        let after_1970 = delete.time.intersect(TimeSpan::new(YEAR_1971_NS, i64::MAX));
        if after_1970.is_empty() {
            continue;
        }

        let has_such_times = |table: &Table| {
            let next_time = table.next_time(after_1970.first);
            next_time.is_some_and(|time| time <= after_1970.last)
        };
        if !is_complete
            || delete
                .tables(engine)?
                .iter()
                .any(|table| has_such_times(table))
        {
            return Err(QueryError::Invalid(format!("nothing was deleted: {slip}")));
        }
    }
    Ok(())
}

/// Refuses a comparison such as `'host' != 'a'`, in which single quotes have made a text of the key.
pub(super) fn check_quoted_keys(
    condition: &Expr,
    statement: &Statement,
    now_ns: i64,
) -> Result<(), QueryError> {
    let mut parts = Vec::new();
    condition.walk(&mut |part| parts.push(part));
    let is_always_true = |comparison: &Expr| {
        split_condition(Some(comparison), now_ns, None).is_ok_and(|(rest, _)| rest.is_none())
    };

    for comparison in parts {
        if let Some(meant) = with_unquoted_key(comparison)
            && is_always_true(comparison)
        {
            let advice =
                statement
                    .to_string()
                    .replacen(&comparison.to_string(), &meant.to_string(), 1);
            return Err(QueryError::Invalid(format!(
                "nothing was deleted: {comparison} is true for every series, because single quotes make a text, and not \
                 a key; you may have meant `{advice}`"
            )));
        }
    }
    Ok(())
}

/// A comparison that begins with a text and has no key, with that text as its key. Query builders write `'1' = '1'` on
/// purpose, so equal sides do not count.
fn with_unquoted_key(comparison: &Expr) -> Option<Expr> {
    let Expr::Binary { op, lhs, rhs } = comparison else {
        return None;
    };
    let Expr::String(name) = lhs.without_parentheses() else {
        return None;
    };

    let has_key = rhs.any(|part| matches!(part, Expr::VarRef { .. }));
    (op.is_condition() && !has_key && lhs != rhs).then(|| Expr::Binary {
        op: *op,
        lhs: Box::new(Expr::VarRef {
            name: name.clone(),
            cast: None,
        }),
        rhs: rhs.clone(),
    })
}
