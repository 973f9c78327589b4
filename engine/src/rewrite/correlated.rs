//! Subqueries that use columns of the query around them.

use sql_protocol::EngineError;
use sql_syntax::quote_string;

use super::columns::query_at;
use super::outline::{Clause, Outline, Select, Span};
use super::sources::sources;
use super::strictness::rejects;
use super::{Rewriter, refusal};

/// A query in brackets after one of these is no value.
#[rustfmt::skip]
pub(super) const BEFORE_TABLE: [&str; 11] = [
    "exists", "in", "any", "some", "all", "from", "join", "as", "union", "except", "intersect",
];
/// An expression of aggregates can have a value without rows only if it has a name that begins like one of these.
#[rustfmt::skip]
const NULL_ABSORBING_PREFIXES: [&str; 12] = [
    "count", "uniq", "coalesce", "if", "multiif", "case", "is", "greatest", "least", "concat_ws", "or", "and",
];

/// In ClickHouse, a table that has an alias still answers to its own name, and so hides an outer table of that name. A
/// subquery in its place has only the alias.
pub(super) fn uncover_outer_tables(rewriter: &mut Rewriter<'_>, select: &Select) {
    let outline = rewriter.outline;
    for source in sources(outline, select) {
        let Some(table) = source.table.as_deref() else {
            continue;
        };
        let is_qualifier = |index: usize| {
            outline.is_symbol(index + 1, '.') && outline.name(index).as_deref() == Some(table)
        };

        if source.qualifier() != Some(table)
            && select.span().any(is_qualifier)
            && has_outer_source(outline, select, table)
        {
            rewriter.edits.wrap(source.span, "(SELECT * FROM ", ")");
        }
    }
}

/// Returns true if the query is part of an expression of another one, which has a source of that name.
fn has_outer_source(outline: &Outline<'_>, select: &Select, name: &str) -> bool {
    let mut sources = outer_queries(outline, select).flat_map(|outer| sources(outline, outer));
    sources.any(|source| source.qualifier() == Some(name))
}

/// Only such a query can be correlated.
pub(super) fn is_in_expression(outline: &Outline<'_>, select: &Select) -> bool {
    outer_queries(outline, select).next().is_some()
}

/// The queries that have this one in an expression, and not among their tables.
pub(super) fn outer_queries<'a>(
    outline: &'a Outline<'a>,
    select: &Select,
) -> impl Iterator<Item = &'a Select> + use<'a> {
    let start = select.span().start;
    let is_around =
        move |outer: &&Select| outer.span().start < start && outer.span().contains(&start);

    outline
        .selects
        .iter()
        .filter(is_around)
        .filter(move |outer| {
            let definitions = outer.clause(Clause::With).unwrap_or_default();
            !definitions.contains(&start)
                && !sources(outline, outer)
                    .iter()
                    .any(|source| source.span.contains(&start))
        })
}

/// ClickHouse runs a correlated aggregate as a join with its groups, and so gives null where no row matches. The result
/// must be that of no rows, such as 0 for a count. `open` is the bracket of the subquery, and `query` the whole statement.
pub(super) fn supply_result_of_no_rows(
    rewriter: &mut Rewriter<'_>,
    query: &str,
    open: usize,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let Some((select, value)) = single_value(outline, open) else {
        return Ok(());
    };
    if !may_have_value_without_rows(rewriter, value.clone())? {
        return Ok(());
    }

    // Most statements have no such subquery, and need only this question however many others they have.
    let tree = rewriter.ask_without_rows(format!("EXPLAIN QUERY TREE {query}"))?;
    let subquery = open..outline.partner(open) + 1;
    if tree.is_some_and(|tree| !tree.contains("is_correlated: 1"))
        || !is_correlated(rewriter, subquery.clone())?
    {
        return Ok(());
    }

    let list = rewriter.text(select.clause(Clause::Select).unwrap_or_default());
    match result_of_no_rows(rewriter, select, &list)? {
        Some(NoRows::Null) => Ok(()),
        Some(NoRows::Value(constant)) if select.clause(Clause::Having).is_none() => {
            // Unlike null, an empty array cannot be the result of rows that match.
            rewriter.edits.wrap(value, "[", "]");
            (rewriter.edits).wrap(subquery, "arrayPushBack(", &format!(", {constant})[1]"));
            Ok(())
        }
        // The statement's own error says more.
        _ if !rewriter.is_valid(&rewriter.query(&rewriter.edits))? => Ok(()),
        _ => Err(refusal(
            "this correlated subquery would be null where no row matches; select only the aggregate in it, without \
             HAVING, and compute the rest outside, as in (SELECT count(*) …) + outer.column, or use LEFT JOIN and \
             GROUP BY",
        )),
    }
}

/// Returns true if ClickHouse cannot analyze the query by itself.
pub(super) fn is_correlated(rewriter: &mut Rewriter<'_>, query: Span) -> Result<bool, EngineError> {
    let text = rewriter.text(query.clone());
    let alone = rewriter.query_at(query.start, &format!("* FROM ({text})"));
    Ok(!rewriter.is_valid(&alone)?)
}

/// The query in the bracket and its only expression, if it stands for a value and has one group.
fn single_value<'a>(outline: &'a Outline<'a>, open: usize) -> Option<(&'a Select, Span)> {
    if !outline.starts_subquery(open) {
        return None;
    }
    let before = (0..open).rfind(|&index| !outline.is_symbol(index, '('))?;
    if outline.is_any_keyword(before, &BEFORE_TABLE) {
        return None;
    }

    let inside = open + 1..outline.partner(open);
    let fills_bracket = |select: &&Select| select.scope == inside && select.is_last();
    let select = outline.selects.iter().find(fills_bracket)?;
    let has_one_group =
        select.clause(Clause::From).is_some() && select.clause(Clause::GroupBy).is_none();

    match outline.items(select, Clause::Select).as_slice() {
        [item] if has_one_group => Some((select, item.expression.clone())),
        _ => None,
    }
}

/// Returns true if the token can give an expression a value although a column in it is null.
pub(super) fn absorbs_null(outline: &Outline<'_>, index: usize) -> bool {
    let name = outline.tokens[index].text.to_ascii_lowercase();
    let is_column = outline.is_operand(index) && outline.function(index).is_none();
    let has_prefix = (NULL_ABSORBING_PREFIXES.iter()).any(|prefix| name.starts_with(prefix));
    has_prefix && (!is_column || name == "case")
}

fn may_have_value_without_rows(rewriter: &Rewriter<'_>, value: Span) -> Result<bool, EngineError> {
    let outline = rewriter.outline;
    let mut tokens = outline.own_tokens(value.clone());
    Ok(tokens.any(|index| absorbs_null(outline, index)) && rewriter.has_aggregate(value, false)?)
}

/// An aggregate without `GROUP BY` has a row even if its input has none. ClickHouse loses that row in a correlated
/// subquery, where only [`supply_result_of_no_rows`] can make up for it.
pub(super) fn refuse_lost_rows(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for select in &outline.selects {
        let is_one_group = select.clause(Clause::GroupBy).is_none()
            && select.clause(Clause::From).is_some()
            && is_in_expression(outline, select);
        let tokens = select.span().start - 1..select.span().end;
        if is_one_group && needs_row(rewriter, select)? && is_correlated(rewriter, tokens)? {
            // The statement's own error says more.
            if !rewriter.is_valid(&rewriter.query(&rewriter.edits))? {
                return Ok(());
            }
            return Err(refusal(
                "an aggregate in this correlated subquery would have no row where nothing matches; select it in the \
                 subquery itself and compute the rest outside, as in (SELECT count(*) …) = 0, or use LEFT JOIN and \
                 GROUP BY",
            ));
        }
    }
    Ok(())
}

/// Returns true if the query has an aggregate whose row for no input can change the result of the subquery around it.
fn needs_row(rewriter: &mut Rewriter<'_>, select: &Select) -> Result<bool, EngineError> {
    let outline = rewriter.outline;
    let list = select.clause(Clause::Select).unwrap_or_default();
    let open = select.scope.start.saturating_sub(1);
    let having = select.clause(Clause::Having);
    if having.is_none() && !rewriter.has_aggregate(list.clone(), false)? {
        return Ok(false);
    }

    let Some(parent) = query_at(outline, open) else {
        return Ok(false);
    };
    let is_source = (sources(outline, parent).iter()).any(|source| source.span.contains(&open));
    let is_tested = outline.is_keyword(open.wrapping_sub(1), "exists");
    if having.is_some() && (is_source || is_tested) {
        let result = result_of_no_rows(rewriter, select, "1")?;
        return Ok(!matches!(result, Some(NoRows::Null)));
    }

    // A row of nulls is as good as none for a value that stays null.
    let parent_list = parent.clause(Clause::Select).unwrap_or_default();
    let mut tokens = outline
        .own_tokens(list)
        .chain(outline.own_tokens(parent_list));
    let is_value = single_value(outline, parent.scope.start.saturating_sub(1)).is_some();
    let stays_null = is_value && !tokens.any(|index| absorbs_null(outline, index));
    Ok(is_source && !stays_null && !rejects_null_row(outline, parent, select))
}

/// Returns true if the `WHERE` of `parent` removes the row that its source `select` has for no input.
fn rejects_null_row(outline: &Outline<'_>, parent: &Select, select: &Select) -> bool {
    let condition = parent.clause(Clause::Where).unwrap_or_default();
    outline.items(select, Clause::Select).iter().any(|item| {
        let mut tokens = outline.own_tokens(item.expression.clone());
        let is_named = |name: Span| item.alias.is_some() && outline.column(name) == item.alias;
        !tokens.any(|index| absorbs_null(outline, index))
            && rejects(outline, condition.clone(), &is_named)
    })
}

enum NoRows {
    Null,
    /// A constant expression.
    Value(String),
}

/// The result if the query selects `list`; `None` if it depends on the outer row.
fn result_of_no_rows(
    rewriter: &mut Rewriter<'_>,
    select: &Select,
    list: &str,
) -> Result<Option<NoRows>, EngineError> {
    let outline = rewriter.outline;
    let from = select.clause(Clause::From).unwrap_or_default();
    let tables = rewriter.text(from.clone());
    let having = select.clause(Clause::Having);
    let having = having.map_or("1".to_owned(), |condition| rewriter.text(condition));

    let mut ask = |source: &str| {
        let empty = format!("(SELECT {list} FROM {source} WHERE 0 HAVING {having})");
        let columns =
            format!("isNull({empty} AS _result), hex(toString(_result)), toTypeName(_result)");
        rewriter.ask_without_rows(rewriter.query_at(from.start, &columns))
    };
    let mut answer = ask(&tables)?;
    if answer.is_none() && has_only_grouped_queries(outline, &from) {
        // The sources may use the outer row themselves, and `count(*)` needs only the identities of their rows.
        let sources = sources(outline, select);
        let columns = sources
            .iter()
            .map(|source| format!("0 AS {}", source.identity_column()));
        answer = ask(&format!(
            "(SELECT {})",
            columns.collect::<Vec<_>>().join(", ")
        ))?;
    }
    let Some(answer) = answer else {
        return Ok(None);
    };

    let cells: Vec<_> = answer.trim_end().splitn(3, '\t').collect();
    Ok(match cells.as_slice() {
        ["0", digits, data_type] => Some(NoRows::Value(format!(
            "CAST(unhex('{digits}'), {})",
            quote_string(data_type)
        ))),
        ["1", ..] => Some(NoRows::Null),
        _ => None,
    })
}

/// A query with `GROUP BY` has no rows where none match. One with an aggregate alone would still have a row.
fn has_only_grouped_queries(outline: &Outline<'_>, span: &Span) -> bool {
    let mut selects = (outline.selects.iter()).filter(|select| span.contains(&select.scope.start));
    selects.all(|select| select.clause(Clause::GroupBy).is_some())
}
