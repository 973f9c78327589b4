//! Correlated subqueries that use an outer column which is null.
//!
//! ClickHouse joins a subquery's results to the outer rows by those columns, so a row with a null gets no result. That
//! is right if the subquery's condition rejects the null anyway. Any other subquery fails when it meets such a row.

use std::collections::BTreeMap;

use sql_protocol::{ColumnType, EngineError};
use sql_syntax::quote_string;

use super::Rewriter;
use super::columns::query_at;
use super::correlated::{BEFORE_TABLE, absorbs_null, outer_queries};
use super::operands::conjuncts;
use super::origins::{definitions, names_in};
use super::outline::{Clause, Outline, Select, Span};
use super::sources::{Source, sources};

/// `open` is the bracket of the subquery.
pub(super) fn guard(rewriter: &mut Rewriter<'_>, open: usize) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let Some((outer, expression)) = subquery_at(outline, open) else {
        return Ok(());
    };
    let inside = open + 1..outline.partner(open);
    let mut tokens = inside.clone();
    if !tokens.any(|index| tolerates_null(outline, index)) {
        return Ok(());
    }

    let mut columns: BTreeMap<_, Vec<Span>> = BTreeMap::new();
    for name in names_in(outline, inside.clone()) {
        let is_never_null = matches!(
            rewriter.column_type_in(outer, name.clone()),
            Some(ColumnType::Time | ColumnType::Tag)
        );
        if !is_never_null && is_outer(rewriter, outer, &inside, &name)? {
            columns
                .entry(outline.column(name.clone()))
                .or_default()
                .push(name);
        }
    }

    for (column, uses) in columns {
        let is_rejected = |name: &Span| is_rejected_in(outline, &inside, name);
        let stays_null =
            |name: &Span| is_rejected(name) || is_plainly_selected(outline, &inside, name);
        if uses.iter().any(is_rejected) || uses.iter().all(stays_null) {
            continue;
        }

        let column = column.unwrap_or_default();
        let message = format!(
            "a correlated subquery uses {column}, which is null in an outer row, and would then match nothing; replace the \
             null in the outer FROM, as in FROM (SELECT * REPLACE (coalesce({column}, 0) AS {column}) FROM …), or leave \
             such rows out there"
        );
        let name = rewriter.copy(uses[0].clone())?;
        let check = format!("][1 + throwIf(isNull({name}), {})]", quote_string(&message));
        rewriter.edits.wrap(expression.clone(), "[", &check);
    }
    Ok(())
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

/// Returns true if the token can make a condition true although a column in it is null.
fn tolerates_null(outline: &Outline<'_>, index: usize) -> bool {
    let is_null_safe_equality = (index..)
        .zip("<=>".chars())
        .all(|(i, c)| outline.is_symbol(i, c));
    let is_harmless = outline.is_any_keyword(index, &["and", "count", "order"]);
    (absorbs_null(outline, index) && !is_harmless)
        || is_null_safe_equality
        || outline.is_symbol(index, '?')
        || outline.is_any_keyword(
            index,
            &["not", "exists", "assumenotnull", "union", "left", "full"],
        )
}

/// Returns true if the name is that of a column of `outer`.
fn is_outer(
    rewriter: &mut Rewriter<'_>,
    outer: &Select,
    inside: &Span,
    name: &Span,
) -> Result<bool, EngineError> {
    let outline = rewriter.outline;
    let inner_sources: Vec<_> = (outline.selects.iter())
        .filter(|select| {
            inside.contains(&select.span().start) && select.span().contains(&name.start)
        })
        .flat_map(|select| sources(outline, select))
        .collect();
    let outer_sources = sources(outline, outer);
    let is_table = inner_sources
        .iter()
        .any(|source| source.table.is_some() && source.span.contains(&name.start));
    let Some(column) = outline.column(name.clone()).filter(|_| !is_table) else {
        return Ok(false);
    };

    if name.len() > 1 {
        let qualifier = outline.name(name.end - 3);
        let is_named = |source: &Source<'_>| source.qualifier() == qualifier.as_deref();
        return Ok(!inner_sources.iter().any(is_named) && outer_sources.iter().any(is_named));
    }

    let is_alias = outline.is_keyword(name.start - 1, "as")
        || !definitions(outline, name.clone(), &column).is_empty();
    if is_alias {
        return Ok(false);
    }
    for source in inner_sources
        .iter()
        .filter(|it| !it.span.contains(&name.start))
    {
        if rewriter.has_column(source, &column)? != Some(false) {
            return Ok(false);
        }
    }
    for source in &outer_sources {
        if rewriter.has_column(source, &column)? == Some(true) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The query in which the name stands, if all rows of the subquery come from it.
fn feeding_query<'a>(outline: &'a Outline<'a>, inside: &Span, name: &Span) -> Option<&'a Select> {
    let select = query_at(outline, name.start)?;
    let is_nested = outer_queries(outline, select).any(|it| inside.contains(&it.span().start));
    let has_other_rows = (inside.clone())
        .any(|index| outline.is_any_keyword(index, &["union", "except"]))
        || (select.scope != *inside
            && (inside.clone())
                .any(|index| outline.is_any_keyword(index, &["left", "right", "full"])));
    (!is_nested && !has_other_rows).then_some(select)
}

/// Returns true if the name stands in a term of `WHERE` that a null makes false.
fn is_rejected_in(outline: &Outline<'_>, inside: &Span, name: &Span) -> bool {
    let select = feeding_query(outline, inside, name);
    let condition = select.and_then(|select| select.clause(Clause::Where));
    let terms = condition.map_or_else(Vec::new, |condition| conjuncts(outline, condition));

    let Some(mut term) = terms.into_iter().find(|term| term.contains(&name.start)) else {
        return false;
    };
    let is_not_null = term.len() == name.len() + 3 && outline.is_keyword(name.end + 1, "not");
    is_not_null || !term.any(|index| tolerates_null(outline, index))
}

/// Returns true if the name stands in a selected value that a null makes null.
fn is_plainly_selected(outline: &Outline<'_>, inside: &Span, name: &Span) -> bool {
    let select = feeding_query(outline, inside, name).filter(|select| select.scope == *inside);
    let list = select.and_then(|select| select.clause(Clause::Select));
    list.is_some_and(|mut list| {
        list.contains(&name.start) && !list.any(|index| tolerates_null(outline, index))
    })
}
