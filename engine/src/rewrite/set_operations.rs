//! `ORDER BY` and `LIMIT` after the last `SELECT` of a `UNION`, `EXCEPT` or `INTERSECT`.
//!
//! They belong to the whole in standard SQL, and to that `SELECT` in ClickHouse. Either may be meant, so they are refused
//! unless the statement can only be ClickHouse's.

use std::collections::BTreeSet;

use sql_protocol::EngineError;

use super::outline::{Clause, Outline, Select};
use super::refusal;

pub(super) fn check(outline: &Outline<'_>) -> Result<(), EngineError> {
    // The sides of one operation share the end of their scope. Standard SQL allows these clauses on no side but the last.
    let mut limited_side_by_side = BTreeSet::new();

    for select in &outline.selects {
        if !is_sorted_or_limited(outline, select) {
            continue;
        }
        if !select.is_last() {
            limited_side_by_side.insert(select.scope.end);
            continue;
        }

        let follows_operator =
            outline.is_any_keyword(select.scope.start, &["union", "except", "intersect"]);
        let mut limits = outline.level(select.clause(Clause::Rest).unwrap_or_default());
        let has_limit_by = limits.any(|index| outline.is_keyword(index, "by"));
        if follows_operator && !has_limit_by && !limited_side_by_side.contains(&select.scope.end) {
            return Err(refusal(
                "ORDER BY, LIMIT or OFFSET after a UNION, EXCEPT or INTERSECT would apply only to its last SELECT; write \
                 SELECT * FROM (… UNION SELECT …) ORDER BY … LIMIT … for all rows, or … UNION (SELECT … ORDER BY … LIMIT …) \
                 for those of the last SELECT",
            ));
        }
    }
    Ok(())
}

fn is_sorted_or_limited(outline: &Outline<'_>, select: &Select) -> bool {
    let rest = select.clause(Clause::Rest);
    select.clause(Clause::OrderBy).is_some()
        || rest.is_some_and(|rest| !outline.is_keyword(rest.start - 1, "settings"))
}
