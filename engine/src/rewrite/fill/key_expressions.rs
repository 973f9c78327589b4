//! Refuses to select an expression of a filled key, or of the column `time` that the key rounds.
//!
//! ClickHouse computes the selected expressions before it fills, and gives the added rows the default of each type. So
//! `extract(epoch FROM t)` would be 0 there. That default is right only for an expression that also needs an aggregate
//! or a field, which an added row lacks, and for a test for null, which tells the added rows from the others.

use sql_protocol::{ColumnType, EngineError};
use sql_syntax::TokenKind;

use super::{FilledKey, key_definition, sort_expression};
use crate::rewrite::origins::{names_in, origins};
use crate::rewrite::outline::{Clause, Item, Outline, Select, Span};
use crate::rewrite::{Rewriter, refusal};

pub(super) fn check(
    rewriter: &Rewriter<'_>,
    select: &Select,
    key: &FilledKey,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let items = outline.items(select, Clause::Select);
    let spellings = [
        key.expression.clone(),
        key_definition(outline, select, &key.expression),
    ];
    let is_key = |span: &Span| spellings.iter().any(|key| is_same(outline, key, span));

    let mut aggregates = Vec::new();
    for index in outline.all() {
        if rewriter.is_aggregate(index)? || outline.is_any_keyword(index, &["over", "select"]) {
            aggregates.push(index);
        }
    }
    let needs_rows = |span: &Span| {
        let column_type = rewriter.column_type(span.clone());
        aggregates.iter().any(|index| span.contains(index))
            || column_type.is_some_and(|it| !matches!(it, ColumnType::Tag | ColumnType::Time))
    };

    let is_time = |span: &Span| outline.column(span.clone()).as_deref() == Some("time");
    let key_origins = origins(
        outline,
        spellings[1].clone(),
        |span| names_in(outline, span),
        |_| false,
    );
    let is_key_of_time = key_origins.iter().any(is_time);

    for item in items
        .iter()
        .filter(|item| !is_filled(outline, select, key, item))
        .filter(|item| {
            tested_for_null(outline, item.expression.clone())
                .is_none_or(|operand| !is_key(&operand) && !is_time(&operand))
        })
    {
        let found = origins(
            outline,
            item.expression.clone(),
            |span| parts(outline, span, &spellings),
            |span| is_key(&span) || needs_rows(&span),
        );
        let follows_key = found
            .iter()
            .any(|span| is_key(span) || (is_key_of_time && is_time(span)));
        if follows_key && !found.iter().any(|span| !is_key(span) && needs_rows(span)) {
            return Err(refusal(
                "a selected expression of the key of WITH FILL, or of its time, would be 0 or 1970 in the added rows; \
                 fill in a subquery and compute it outside, as in SELECT t, extract(epoch FROM t) FROM (SELECT … ORDER \
                 BY t WITH FILL) ORDER BY t, or select an aggregate such as min(time)",
            ));
        }
    }
    Ok(())
}

/// Returns true if the added rows get a value for the item: as a filled key, as a sort key before one, or because
/// `INTERPOLATE` covers it.
fn is_filled(outline: &Outline<'_>, select: &Select, filled: &FilledKey, item: &Item<'_>) -> bool {
    let keys = outline.split(select.clause(Clause::OrderBy).unwrap_or_default());
    let last_filled = keys
        .iter()
        .rposition(|key| FilledKey::parse(outline, key.clone()).is_some());
    let position = keys.into_iter().position(|key| {
        let key = sort_expression(outline, key);
        let definition = key_definition(outline, select, &key);
        [key, definition]
            .iter()
            .any(|it| is_same(outline, it, &item.expression))
    });
    if position.is_some() && position <= last_filled {
        return true;
    }

    let Some(list) = select.clause(Clause::Interpolate) else {
        return false;
    };
    if list.is_empty() {
        // This repeats all columns but the sort keys. The rows that `FROM` adds at the start have nothing to repeat.
        return position.is_none() && filled.from.is_none();
    }

    let name = item
        .alias
        .clone()
        .or_else(|| outline.column(item.expression.clone()));
    (outline.elements(list).iter().flatten()).any(|it| outline.name(it.start) == name)
}

/// What precedes the `IS NULL` or `IS NOT NULL` at the end of an expression.
fn tested_for_null(outline: &Outline<'_>, expression: Span) -> Option<Span> {
    let expression = outline.without_brackets(expression);
    [&["is", "null"][..], &["is", "not", "null"]]
        .into_iter()
        .find_map(|words| {
            let end = expression.end.checked_sub(words.len())?;
            let has_words = (end..)
                .zip(words)
                .all(|(index, word)| outline.is_keyword(index, word));
            (has_words && end > expression.start).then_some(expression.start..end)
        })
}

/// The repetitions of the key in an expression, and the names outside them.
fn parts(outline: &Outline<'_>, expression: Span, spellings: &[Span]) -> Vec<Span> {
    let mut parts: Vec<Span> = (spellings.iter())
        .filter(|key| key.len() > 1)
        .flat_map(|key| {
            let candidates = expression.clone().map(|start| start..start + key.len());
            candidates.filter(|it| it.end <= expression.end && is_same(outline, key, it))
        })
        .collect();

    let mut names = names_in(outline, expression);
    names.retain(|name| !parts.iter().any(|key| key.contains(&name.start)));
    parts.append(&mut names);
    parts
}

/// Returns true if both name one column, or have the same tokens. A number among the keys is a position, and equals nothing.
fn is_same(outline: &Outline<'_>, key: &Span, other: &Span) -> bool {
    if let Some(name) = outline.column(key.clone()) {
        return outline.column(other.clone()) == Some(name);
    }

    let texts = |span: &Span| outline.tokens[span.clone()].iter().map(|token| token.text);
    let is_position = key.len() == 1 && outline.is_kind(key.start, TokenKind::Number);
    !is_position && texts(key).eq(texts(other))
}
