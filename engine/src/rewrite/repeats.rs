//! Aggregates of correlated subqueries that would see a row more than once.
//!
//! Unless a subquery only equates its columns with the outer ones, ClickHouse joins its rows with all outer rows and
//! groups by the outer columns. Outer rows that agree in those then multiply each count and sum. So each inner row gets
//! an identity: `count` counts the identities, and other aggregates fail if they meet one twice.

use sql_protocol::EngineError;
use sql_syntax::quote_string;

use super::correlated::{is_correlated, is_in_expression};
use super::outline::{Clause, Outline, Select};
use super::sources::{Source, query_bracket, sources};
use super::{Rewriter, refusal};

/// The step of a plan that reads the outer rows for such a join.
const OUTER_ROWS: &str = "ReadFromCommonBuffer";

/// These give the same result if each row is repeated equally often. So do those that begin with `uniq`.
#[rustfmt::skip]
const UNAFFECTED: [&str; 10] = [
    "min", "max", "avg", "any", "anylast", "any_value", "argmin", "argmax", "countdistinct", "groupuniqarray",
];

const REPEATED: &str = "a correlated subquery would aggregate its rows once for each outer row with the same values; \
                        use a window function such as sum(v) OVER (ORDER BY time), or JOIN and GROUP BY";

/// `query` is the whole statement.
pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, query: &str) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for select in &outline.selects {
        if !is_in_expression(outline, select) {
            continue;
        }
        let calls = affected_calls(rewriter, select)?;
        if calls.is_empty() {
            continue;
        }

        let plan = rewriter.ask_without_rows(format!("EXPLAIN {query}"))?;
        let has_join = plan.is_some_and(|plan| plan.contains(OUTER_ROWS));
        let tokens = select.span().start - 1..select.span().end;
        if !has_join || !is_correlated(rewriter, tokens)? {
            continue;
        }

        let identity = identify_rows(rewriter, select)?;
        for call in calls {
            protect(rewriter, call, &identity);
        }
    }
    Ok(())
}

/// The names of the aggregates that repeated rows would change.
fn affected_calls(rewriter: &Rewriter<'_>, select: &Select) -> Result<Vec<usize>, EngineError> {
    let outline = rewriter.outline;
    let clauses = select.clauses(&[Clause::Select, Clause::Having]);
    let mut calls = Vec::new();
    for index in clauses.flat_map(|span| outline.own_tokens(span)) {
        let Some(name) = outline.call(index) else {
            continue;
        };
        let stem = name.strip_suffix("if").unwrap_or(&name);
        let is_unaffected = UNAFFECTED.contains(&stem)
            || stem.starts_with("uniq")
            || outline.is_keyword(index + 2, "distinct")
            || outline.is_keyword(outline.call_end(index), "over");
        if !is_unaffected && rewriter.is_aggregate(index)? {
            calls.push(index);
        }
    }
    Ok(calls)
}

/// Adds a column to each source, and returns an expression of those that differs for any two rows of their join.
fn identify_rows(rewriter: &mut Rewriter<'_>, select: &Select) -> Result<String, EngineError> {
    let outline = rewriter.outline;
    let mut columns = Vec::new();
    for source in sources(outline, select) {
        // Such a source has its repeats before they could be told apart.
        if is_query_without_groups(outline, &source)
            && is_correlated(rewriter, source.span.clone())?
        {
            return Err(refusal(REPEATED));
        }

        let column = source.identity_column();
        let before = format!(
            "(SELECT *, {} AS {column} FROM ",
            identity(outline, &source)
        );
        source.enclose(rewriter, select, &before);
        columns.push(column);
    }

    Ok(match columns.as_slice() {
        [column] => column.clone(),
        // An outer join makes some of them null.
        _ => format!("toString(tuple({}))", columns.join(", ")),
    })
}

fn is_query_without_groups(outline: &Outline<'_>, source: &Source<'_>) -> bool {
    let mut selects = outline.selects.iter();
    outline.starts_subquery(source.span.start)
        && selects.any(|select| {
            source.span.contains(&select.scope.start) && select.clause(Clause::GroupBy).is_none()
        })
}

/// The rows of a table all differ. A random value serves for any rows, but prevents pushdown.
fn identity(outline: &Outline<'_>, source: &Source<'_>) -> &'static str {
    if source.table.is_some() && query_bracket(outline, source).is_none() {
        "sipHash128(toString(tuple(*)))"
    } else {
        "generateUUIDv4()"
    }
}

fn protect(rewriter: &mut Rewriter<'_>, call: usize, identity: &str) {
    let outline = rewriter.outline;
    if outline.call(call).as_deref() != Some("count") {
        let check = format!(
            "][1 + throwIf(count() != uniqExact({identity}), {})]",
            quote_string(REPEATED)
        );
        (rewriter.edits).wrap(call..outline.call_end(call), "[", &check);
        return;
    }

    let close = outline.partner(call + 1);
    if close == call + 2 || outline.is_symbol(call + 2, '*') {
        (rewriter.edits).replace_all(call..close, &format!("uniqExact({identity}"));
    } else {
        (rewriter.edits).replace_all(call..call + 2, &format!("uniqExact({identity},"));
    }
}
