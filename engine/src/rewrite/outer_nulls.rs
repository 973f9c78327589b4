//! Correlated subqueries that use an outer column which is null.
//!
//! ClickHouse joins a subquery's results to the outer rows by those columns, so a row with a null gets no result. That
//! is right if the subquery's condition rejects the null anyway. Any other subquery fails when it meets such a row.

use std::collections::BTreeSet;

use sql_protocol::{ColumnType, EngineError};
use sql_syntax::quote_string;

use super::Rewriter;
use super::columns::query_at;
use super::correlated::{BEFORE_TABLE, outer_queries};
use super::origins::{names_in, sides};
use super::outline::{Clause, Outline, Select, Span};
use super::sources::sources;
use super::strictness::{IsNull, rejects, stays_null};

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for open in outline.outside_apply() {
        if let Some((outer, expression)) = subquery_at(outline, open) {
            for name in tolerated_nulls(rewriter, outer, open + 1..outline.partner(open))? {
                guard(rewriter, expression.clone(), name)?;
            }
        }
    }
    Ok(())
}

fn guard(rewriter: &mut Rewriter<'_>, subquery: Span, name: Span) -> Result<(), EngineError> {
    let column = rewriter.outline.tokens[name.end - 1].text;
    let message = format!(
        "a correlated subquery uses {column}, which is null in an outer row, and would then match nothing; leave such rows \
         out in a subquery of the outer FROM, or replace the null there with a value that means the same, as in \
         FROM (SELECT * REPLACE (coalesce({column}, 0) AS {column}) FROM …)"
    );
    let name = rewriter.copy(name)?;
    let check = format!("][1 + throwIf(isNull({name}), {})]", quote_string(&message));
    rewriter.edits.wrap(subquery, "[", &check);
    Ok(())
}

/// A use of each outer column whose null would not leave the subquery `inside` without a result.
fn tolerated_nulls(
    rewriter: &mut Rewriter<'_>,
    outer: &Select,
    inside: Span,
) -> Result<Vec<Span>, EngineError> {
    let outline = rewriter.outline;
    let spelling = |name: Span| Vec::from_iter(outline.tokens[name].iter().map(|it| it.value()));
    let names = names_in(outline, inside.clone());

    let mut tolerated = Vec::new();
    let mut seen = BTreeSet::new();
    for name in &names {
        let is_never_null = matches!(
            rewriter.column_type_in(outer, name.clone()),
            Some(ColumnType::Time | ColumnType::Tag)
        );
        let own_spelling = spelling(name.clone());
        if is_never_null || seen.contains(&own_spelling) {
            continue;
        }

        let is_null = |other: Span| spelling(other) == own_spelling;
        if has_no_rows(outline, inside.clone(), &is_null)
            || selects_null(outline, &inside, &is_null)
        {
            seen.insert(own_spelling);
        } else if rewriter
            .outer_source(outer, &inside, name.clone())?
            .is_some()
        {
            seen.insert(own_spelling);
            tolerated.push(name.clone());
        }
    }
    Ok(tolerated)
}

/// The query that has a subquery in an expression at this bracket, and the subquery with its `EXISTS`.
fn subquery_at<'a>(outline: &'a Outline<'a>, open: usize) -> Option<(&'a Select, Span)> {
    if !outline.is_symbol(open, '(') || !outline.is_any_keyword(open + 1, &["select", "with"]) {
        return None;
    }

    let outer = query_at(outline, open)?;
    let inner = query_at(outline, outline.partner(open) - 1)?;
    if !outer_queries(outline, inner).any(|select| std::ptr::eq(select, outer)) {
        return None;
    }

    let before = (0..open).rfind(|&index| !outline.is_symbol(index, '('))?;
    if outline.is_keyword(before, "exists") {
        return Some((outer, before..outline.partner(before + 1) + 1));
    }
    let is_value = !outline.is_any_keyword(before, &BEFORE_TABLE);
    is_value.then(|| (outer, open..outline.partner(open) + 1))
}

/// Returns true if no row of the query's tables passes its conditions.
fn has_no_rows(outline: &Outline<'_>, query: Span, is_null: IsNull<'_>) -> bool {
    sides(outline, query).all(|select| {
        let from = select.clause(Clause::From).unwrap_or_default();
        let is_inner = !(outline.level(from.clone()))
            .any(|index| outline.is_any_keyword(index, &["left", "right", "full"]));
        let is_empty_source =
            |span: Span| outline.starts_subquery(span.start) && has_no_rows(outline, span, is_null);

        let mut conditions = select.clauses(&[Clause::Where, Clause::Having]);
        conditions.any(|condition| rejects(outline, condition, is_null))
            || (is_inner
                && (sources(outline, select).into_iter()).any(|it| is_empty_source(it.span)))
    })
}

/// Returns true if the query's only value is null.
fn selects_null(outline: &Outline<'_>, query: &Span, is_null: IsNull<'_>) -> bool {
    let is_tested = outline.is_keyword(query.start.wrapping_sub(2), "exists");
    let selects_it = |select: &Select| match &outline.items(select, Clause::Select)[..] {
        [item] => stays_null(outline, item.expression.clone(), is_null),
        _ => false,
    };
    !is_tested && sides(outline, query.clone()).all(selects_it)
}
