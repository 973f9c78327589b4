//! `UNION`, `EXCEPT` and `INTERSECT`, and the `ORDER BY` and `LIMIT` after their last `SELECT`.
//!
//! Those clauses belong to the whole in standard SQL, and to that `SELECT` in ClickHouse. They get the standard's meaning
//! unless the statement can only be ClickHouse's.

use std::collections::BTreeSet;

use sql_protocol::EngineError;
use sql_syntax::quote_identifier;

use super::edits::Edits;
use super::outline::{Clause, Outline, Select, Span};
use super::{Rewriter, types};
use crate::error::{code, engine_error};
use crate::statement::starts_query;

/// The alias of an operation that has become a subquery.
const ALL_ROWS: &str = "_all_rows";

/// The queries that each chain of operators combines. A chain comes before those that contain it.
pub(super) fn operations(outline: &Outline<'_>) -> Vec<Vec<Span>> {
    let mut operations = Vec::new();
    for level in outline.levels() {
        let mut tokens = outline.level(level.clone());
        let Some(mut start) = tokens.find(|&index| starts_query(&outline.tokens[index])) else {
            continue;
        };

        let mut sides = Vec::new();
        for index in tokens {
            if let Some(next) = side_after(outline, index) {
                sides.push(start..index);
                start = next;
            }
        }
        if !sides.is_empty() {
            sides.push(start..level.end);
            operations.push(sides);
        }
    }
    operations
}

/// The first token of the query that follows, if the token is an operator.
fn side_after(outline: &Outline<'_>, index: usize) -> Option<usize> {
    if outline.is_operand(index)
        || !outline.is_any_keyword(index, &["union", "except", "intersect"])
    {
        return None;
    }

    let start = index + 1 + usize::from(outline.is_any_keyword(index + 1, &["all", "distinct"]));
    let first = (start..outline.tokens.len()).find(|&token| !outline.is_symbol(token, '('))?;
    // `* EXCEPT (from, to)` leaves out columns.
    let is_column = ",)".chars().any(|c| outline.is_symbol(first + 1, c));
    (starts_query(&outline.tokens[first]) && !is_column).then_some(start)
}

/// The `SELECT` that a side is, unless it is in brackets.
pub(super) fn bare_select<'a>(outline: &'a Outline<'a>, side: &Span) -> Option<&'a Select> {
    (outline.selects.iter())
        .find(|select| select.span().end == side.end && select.span().start == side.start + 1)
}

/// Turns `a UNION b LIMIT 5` into a `SELECT` from `(a UNION b)`. Returns `None` if the text has no such operation.
///
/// This comes before any other step, since ClickHouse cannot parse `(a) UNION (b) LIMIT 5`.
#[must_use]
pub fn enclose_set_operations(text: &str) -> Option<String> {
    let outline = &Outline::new(text);
    let mut edits = Edits::default();
    for sides in operations(outline) {
        if let Some(end) = start_of_common_clauses(outline, &sides) {
            let after = format!(") AS {ALL_ROWS}");
            edits.wrap(sides[0].start..end, "SELECT * FROM (", &after);
        }
    }
    (!edits.is_empty()).then(|| edits.apply(outline, outline.all()))
}

fn start_of_common_clauses(outline: &Outline<'_>, sides: &[Span]) -> Option<usize> {
    let (last, others) = sides.split_last()?;
    let Some(select) = bare_select(outline, last) else {
        let next = outline.partner(last.start) + 1;
        let has_clause = outline.is_any_keyword(next, &["order", "limit", "offset", "fetch"]);
        return has_clause.then_some(next);
    };

    // Standard SQL has no `LIMIT BY`, and allows these clauses on no side but the last.
    let mut limits = outline.level(select.clause(Clause::Rest).unwrap_or_default());
    let mut others = others.iter().filter_map(|side| bare_select(outline, side));
    if limits.any(|index| outline.is_keyword(index, "by"))
        || others.any(|other| order_or_limit(outline, other).is_some())
    {
        return None;
    }
    order_or_limit(outline, select)
}

/// The first keyword of these clauses.
fn order_or_limit(outline: &Outline<'_>, select: &Select) -> Option<usize> {
    let order = select.clause(Clause::OrderBy).map(|keys| keys.start - 2);
    let limit = select.clause(Clause::Rest).map(|rest| rest.start - 1);
    order.or(limit.filter(|&keyword| !outline.is_keyword(keyword, "settings")))
}

/// `*` would select the first of two columns with one name twice, as in `SELECT 0, 0 UNION SELECT 1, 2`.
pub(super) fn tell_columns_apart(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    for alias in outline
        .all()
        .filter(|&index| outline.is_keyword(index, ALL_ROWS))
    {
        let close = alias.saturating_sub(2);
        let columns = types::source_columns(rewriter, outline.partner(close)..close + 1);
        let names: Vec<_> = columns
            .into_iter()
            .flatten()
            .map(|(name, _)| name)
            .collect();

        if names.iter().collect::<BTreeSet<_>>().len() < names.len() {
            let list = distinct_names(&names).join(", ");
            rewriter
                .edits
                .replace(alias, &format!("{ALL_ROWS}({list})"));
        }
    }
}

/// The names in quotes. A repeated one gets its position as a suffix.
pub(super) fn distinct_names(names: &[String]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let distinct = |(position, name): (usize, &String)| {
        if seen.insert(name.clone()) {
            quote_identifier(name)
        } else {
            quote_identifier(&format!("{name}_{position}"))
        }
    };
    (1..).zip(names).map(distinct).collect()
}

/// Says what to do if the `ORDER BY` of an enclosed operation has failed, and quotes the text that the user wrote.
#[must_use]
pub fn explain_enclosed_error(error: EngineError, written: &str) -> EngineError {
    let is_in_order = [code::UNKNOWN_IDENTIFIER, code::NOT_AN_AGGREGATE].contains(&error.code)
        && error.message.contains(ALL_ROWS);
    let error = crate::error::quote_original(error, written);
    if !is_in_order {
        return error;
    }

    let advice = "an ORDER BY after a UNION, EXCEPT or INTERSECT sorts all rows, and sees only the columns of the result; \
                  to sort the last SELECT, write … UNION (SELECT … ORDER BY …)";
    let message = error.message.replace(&format!("{ALL_ROWS}."), "");
    engine_error(error.code, format!("{message}; {advice}"))
}
