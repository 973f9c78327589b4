//! Follows names through aliases and subqueries to the expressions that define them.

use std::collections::BTreeSet;

use super::names::is_matcher;
use super::operands::operand_before;
use super::outline::{Clause, Outline, Select, Span};
use super::sources::{query_bracket, sources};

/// The expressions that this one leads to, and that lead no further or for which `is_origin` holds. A name leads to its
/// definitions, and any other expression to its `parts`.
pub(super) fn origins(
    outline: &Outline<'_>,
    expression: Span,
    parts: impl Fn(Span) -> Vec<Span>,
    is_origin: impl Fn(Span) -> bool,
) -> Vec<Span> {
    let mut found = Vec::new();
    // Aliases can refer to each other in circles.
    let mut seen = BTreeSet::new();
    let mut pending = vec![expression];
    while let Some(span) = pending.pop() {
        let span = outline.without_brackets(span);
        if span.is_empty() || !seen.insert((span.start, span.end)) {
            continue;
        }
        if is_origin(span.clone()) {
            found.push(span);
            continue;
        }

        let next = match outline.column(span.clone()) {
            Some(name) => definitions(outline, span.clone(), &name),
            None if outline.is_any_keyword(span.start, &["select", "with"]) => {
                selected(outline, span.clone(), None)
            }
            None => parts(span.clone()),
        };
        if next.is_empty() {
            found.push(span);
        }
        pending.extend(next);
    }
    found
}

/// Returns true if one of the tokens is in the expression, or in the definition of a name that it uses.
pub(super) fn depends_on(outline: &Outline<'_>, expression: Span, tokens: &[usize]) -> bool {
    let has_token = |span: Span| tokens.iter().any(|token| span.contains(token));
    let found = origins(
        outline,
        expression,
        |span| names_in(outline, span),
        has_token,
    );
    found.into_iter().any(has_token)
}

/// The names in an expression, with their qualifiers.
pub(super) fn names_in(outline: &Outline<'_>, span: Span) -> Vec<Span> {
    span.filter(|&index| {
        outline.is_operand(index) && !outline.is_symbol(index.wrapping_sub(1), '.')
    })
    .filter(|&index| outline.name(index).is_some() && outline.function(index).is_none())
    .map(|start| {
        let dots = (start + 1..)
            .step_by(2)
            .take_while(|&dot| outline.is_symbol(dot, '.'));
        start..start + 2 * dots.count() + 1
    })
    .collect()
}

/// There are several if the name is that of a column of a set operation, and none for a column of a table.
pub(super) fn definitions(outline: &Outline<'_>, reference: Span, name: &str) -> Vec<Span> {
    let qualifier = (reference.len() > 1)
        .then(|| outline.name(reference.end - 3))
        .flatten();
    let alias_in = |span: Span| {
        let definition = aliased(outline, span, name)?;
        (qualifier.is_none() && !definition.contains(&reference.start)).then_some(definition)
    };

    let mut around =
        (outline.selects.iter()).filter(|select| select.span().contains(&reference.start));
    let Some(select) = around.next() else {
        return Vec::new();
    };
    if let Some(definition) = alias_in(select.span()) {
        return vec![definition];
    }

    let mut found = input_columns(
        outline,
        select,
        qualifier.as_deref(),
        name,
        &mut BTreeSet::new(),
    );
    if found.is_empty() {
        let outer = (outline.selects.iter()).filter(|outer| outer.scope.contains(&reference.start));
        found.extend(
            outer
                .filter_map(|outer| outer.clause(Clause::With))
                .find_map(alias_in),
        );
    }
    found
}

/// The expression among the tokens that has this alias.
fn aliased(outline: &Outline<'_>, span: Span, name: &str) -> Option<Span> {
    let select = (outline.selects.iter()).find(|select| select.span() == span);
    let mut items = select
        .into_iter()
        .flat_map(|select| outline.items(select, Clause::Select));
    if let Some(item) = items.find(|item| item.alias.as_deref() == Some(name)) {
        return Some(item.expression);
    }

    let keyword = outline.own_tokens(span).find(|&index| {
        outline.is_keyword(index, "as") && outline.name(index + 1).as_deref() == Some(name)
    })?;
    Some(operand_before(outline, keyword))
}

/// `seen` holds the brackets of the subqueries that have been searched.
fn input_columns(
    outline: &Outline<'_>,
    select: &Select,
    qualifier: Option<&str>,
    name: &str,
    seen: &mut BTreeSet<usize>,
) -> Vec<Span> {
    let brackets: Vec<_> = (sources(outline, select).iter())
        .filter(|source| qualifier.is_none() || source.qualifier() == qualifier)
        .filter_map(|source| query_bracket(outline, source))
        .filter(|&open| seen.insert(open))
        .collect();

    let mut found = Vec::new();
    for open in brackets {
        let query = open + 1..outline.partner(open);
        let columns = selected(outline, query.clone(), Some(name));
        if !columns.is_empty() {
            found.extend(columns);
            continue;
        }

        for side in sides(outline, query) {
            let items = outline.items(side, Clause::Select).into_iter();
            for matcher in items.filter(|item| is_matcher(outline, item.expression.clone())) {
                // `* REPLACE (… AS name)` defines the column anew.
                match aliased(outline, matcher.expression, name) {
                    Some(replacement) => found.push(replacement),
                    None => found.extend(input_columns(outline, side, None, name, seen)),
                }
            }
        }
    }
    found
}

/// What each side of a query selects for the column of this name, or for its first column.
fn selected(outline: &Outline<'_>, query: Span, name: Option<&str>) -> Vec<Span> {
    let lists: Vec<_> = sides(outline, query)
        .map(|side| outline.items(side, Clause::Select))
        .collect();
    let position = lists.first().into_iter().flatten().position(|item| {
        let own_name = item
            .alias
            .clone()
            .or_else(|| outline.column(item.expression.clone()));
        name.is_none() || own_name.as_deref() == name
    });

    (lists.iter())
        .filter_map(|items| Some(items.get(position?)?.expression.clone()))
        .collect()
}

/// The `SELECT`s of a query that are not in a clause of another one.
pub(super) fn sides<'a>(outline: &'a Outline<'a>, query: Span) -> impl Iterator<Item = &'a Select> {
    let mut inside: Vec<_> = (outline.selects.iter())
        .filter(|select| query.contains(&select.span().start))
        .collect();
    inside.sort_by_key(|select| select.span().start);
    inside.dedup_by(|later, earlier| earlier.span().contains(&later.span().start));
    inside.into_iter()
}
