//! Tells from its tokens what an expression becomes if one of its columns is null. In doubt, it may become anything.

use super::correlated::absorbs_null;
use super::operands::case_parts;
use super::origins::names_in;
use super::outline::{Outline, Span};

/// Returns true for the names of the column that is null.
pub(super) type IsNull<'a> = &'a dyn Fn(Span) -> bool;

/// Returns true if the condition cannot be true.
pub(super) fn rejects(outline: &Outline<'_>, condition: Span, is_null: IsNull<'_>) -> bool {
    let condition = outline.without_brackets(condition);
    let alternatives = split(outline, condition.clone(), "or");
    if alternatives.len() > 1 {
        return (alternatives.into_iter()).all(|it| rejects(outline, it, is_null));
    }
    let terms = split(outline, condition.clone(), "and");
    if terms.len() > 1 {
        return terms.into_iter().any(|it| rejects(outline, it, is_null));
    }

    let subject = condition.start..condition.end.saturating_sub(3);
    let is_tested = (subject.end..)
        .zip(["is", "not", "null"])
        .all(|(index, word)| outline.is_keyword(index, word));
    if is_tested {
        return stays_null(outline, subject, is_null);
    }

    // A null bound makes `BETWEEN` null or false.
    let is_negated = (condition.clone()).any(|index| outline.is_keyword(index, "not"));
    let between =
        own_level(outline, condition.clone()).find(|&it| outline.is_keyword(it, "between"));
    let in_bound = between.filter(|_| !is_negated).is_some_and(|keyword| {
        let mut bounds = split(outline, keyword + 1..condition.end, "and").into_iter();
        bounds.any(|bound| stays_null(outline, bound, is_null))
    });
    in_bound || stays_null(outline, condition, is_null)
}

/// Returns true if the expression is null.
pub(super) fn stays_null(outline: &Outline<'_>, expression: Span, is_null: IsNull<'_>) -> bool {
    let names = names_in(outline, expression.clone()).into_iter();
    let mut uses = names.filter(|name| is_null(name.clone()));
    uses.any(|name| passes_null(outline, expression.clone(), name.start))
}

/// Returns true if the expression is null where the name at `index` is.
fn passes_null(outline: &Outline<'_>, expression: Span, index: usize) -> bool {
    let level: Vec<_> = own_level(outline, expression.clone()).collect();
    let Some(&own) = level.iter().rfind(|&&token| token <= index) else {
        return false;
    };

    let between = level.iter().find(|&&it| outline.is_keyword(it, "between"));
    let is_choice = |&token: &usize| {
        let is_null_safe_equality = (token..)
            .zip("<=>".chars())
            .all(|(i, c)| outline.is_symbol(i, c));
        is_null_safe_equality
            || outline.is_symbol(token, '?')
            || outline.is_any_keyword(token, &["is", "or", "all", "any", "some"])
    };
    let has_conjunction = split(outline, expression, "and").len() > 1;
    if has_conjunction || level.iter().any(is_choice) || between.is_some_and(|&it| it < own) {
        return false;
    }
    if own == index {
        return true;
    }

    let before = own.wrapping_sub(1);
    let is_call = outline.function(before).is_some() && !outline.is_keyword(before, "not");
    let is_absorbed = !outline.is_symbol(own, '(')
        || outline.starts_subquery(own)
        || outline.is_any_keyword(before, &["in", "assumenotnull", "tuple", "array"])
        || (is_call && absorbs_null(outline, before));
    let elements = outline.split(own + 1..outline.partner(own));
    let element = elements.iter().find(|element| element.contains(&index));
    !is_absorbed
        && (is_call || elements.len() == 1)
        && element.is_some_and(|element| passes_null(outline, element.clone(), index))
}

/// As [`Outline::level`], but a `CASE` stands for all its tokens.
fn own_level<'a>(outline: &'a Outline<'a>, span: Span) -> impl Iterator<Item = usize> + 'a {
    let next = move |&index: &usize| {
        let end_of_case = case_parts(outline, index).and_then(|parts| Some(parts.last()?.end));
        Some(end_of_case.unwrap_or(outline.partner(index).max(index)) + 1)
    };
    std::iter::successors(Some(span.start), next).take_while(move |&index| index < span.end)
}

/// The parts between the uses of `AND` or `OR`, apart from the `AND` of a `BETWEEN`.
fn split(outline: &Outline<'_>, span: Span, keyword: &str) -> Vec<Span> {
    let mut parts = Vec::new();
    let mut start = span.start;
    let mut is_in_between = false;
    for index in own_level(outline, span.clone()) {
        if outline.is_keyword(index, "between") {
            is_in_between = true;
        } else if outline.is_keyword(index, "and") && is_in_between {
            is_in_between = false;
        } else if outline.is_keyword(index, keyword) && !outline.is_operand(index) {
            parts.push(start..index);
            start = index + 1;
        }
    }
    parts.push(start..span.end);
    parts
}
