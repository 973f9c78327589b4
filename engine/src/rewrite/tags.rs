//! A missing tag is `''`, as in InfluxQL. It counts as null where a statement asks about null.
//!
//! An outer join or a total makes the type of a tag nullable. There, only that null counts, or an anti-join would also
//! return the rows that match and lack the tag.

use super::operands::{alternatives, operand_before, operator_at, value_starting_at};
use super::origins::origins;
use super::outline::{Outline, Span};
use super::{Rewriter, types};

/// The names that are tested for null, and may stand for a tag.
pub(super) fn find(rewriter: &Rewriter<'_>) -> Vec<Span> {
    let outline = rewriter.outline;
    let mut values: Vec<_> = (outline.outside_apply().into_iter())
        .flat_map(|index| tested_for_null(outline, index))
        .collect();

    let mut names = Vec::new();
    while let Some(value) = values.pop() {
        let value = outline.without_brackets(value);
        if outline.column(value.clone()).is_some() {
            names.extend(Some(value).filter(|name| may_be_tag(rewriter, name)));
        } else if outline.is_keyword(value.start + 3, "identifier") {
            let name = rewriter.literal_text(value.clone());
            names.extend(name.filter(|it| rewriter.is_tag_name(it)).map(|_| value));
        } else if outline.is_any_keyword(value.start, &["case", "if", "multiif"])
            && value_starting_at(outline, value.start) == value
        {
            values.extend(alternatives(outline, value.start));
        }
    }
    names
}

/// Returns the names whose types are unknown, because the statement is not valid yet.
pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, names: Vec<Span>) -> Vec<Span> {
    let found = types::of_values(rewriter, &names, "String");
    let mut untyped = Vec::new();
    for (name, data_type) in names.into_iter().zip(found) {
        match data_type.as_deref() {
            Some("String") => rewriter.edits.wrap(name, "nullIf(", ", '')"),
            Some(_) => {}
            None => untyped.push(name),
        }
    }
    untyped
}

/// The values of which the operator or function at `index` asks whether they are null.
fn tested_for_null(outline: &Outline<'_>, index: usize) -> Vec<Span> {
    if outline.is_keyword(index, "is") && !outline.is_operand(index) {
        return Vec::from_iter(operand_of_null_test(outline, index));
    }

    let mut arguments = match outline.call(index).as_deref() {
        Some("coalesce" | "ifnull" | "isnull" | "isnotnull") => return outline.arguments(index),
        Some("count" | "countdistinct") => outline.arguments(index),
        Some("countif") => outline.arguments(index).into_iter().rev().skip(1).collect(),
        _ => return Vec::new(),
    };
    let [value] = &mut arguments[..] else {
        return Vec::new();
    };
    *value = outline.without_quantifier(value.clone());
    arguments
}

/// The operand of `IS NULL`, `IS DISTINCT FROM NULL` or their opposites, whose first keyword is at `index`.
fn operand_of_null_test(outline: &Outline<'_>, index: usize) -> Option<Span> {
    let last = (index + 1..outline.tokens.len())
        .find(|&token| !outline.is_any_keyword(token, &["not", "distinct", "from"]))?;
    let operand = operand_before(outline, index);

    // `a = b IS NULL` tests the comparison.
    let is_compared = (operand.start.saturating_sub(3)..operand.start)
        .filter_map(|token| operator_at(outline, token))
        .any(|(operator, _)| operator.end == operand.start);
    (outline.is_keyword(last, "null") && !is_compared).then_some(operand)
}

/// Returns true if the name may stand for a tag, also through aliases and subqueries.
fn may_be_tag(rewriter: &Rewriter<'_>, name: &Span) -> bool {
    let outline = rewriter.outline;
    let is_tag = |span: Span| {
        outline
            .column(span)
            .is_some_and(|it| rewriter.is_tag_name(&it))
    };
    // The rule for aliases has replaced the names that mean a column although an alias has that name.
    let is_hidden_tag = |span: Span| rewriter.edits.is_replaced(span.start) && is_tag(span);

    let found = origins(outline, name.clone(), |_| Vec::new(), is_hidden_tag);
    found.into_iter().any(is_tag)
}
