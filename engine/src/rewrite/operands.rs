//! The operands of a comparison, and the parts of a `CASE`.

use sql_syntax::TokenKind;

use super::outline::{Outline, Span};

/// An operand of a comparison does not extend over these keywords.
const OPENERS: [&str; 9] = [
    "not", "case", "when", "select", "distinct", "prewhere", "where", "having", "with",
];
/// Nor over these, which are names where an operand begins.
#[rustfmt::skip]
const BOUNDARIES: [&str; 27] = [
    "and", "or", "between", "in", "global", "is", "as", "then", "else", "end", "from", "join", "left", "right", "inner",
    "full", "on", "group", "by", "window", "qualify", "order", "limit", "settings", "union", "except", "intersect",
];

/// A value follows these keywords, although the outline takes them for aliases.
#[rustfmt::skip]
const BEFORE_VALUE: [&str; 9] = ["limit", "offset", "to", "step", "staleness", "rows", "range", "for", "placing"];

/// The symbols of the comparison that begins at `index`.
pub(super) fn operator_at(outline: &Outline<'_>, index: usize) -> Option<(Span, String)> {
    if !is_comparison(outline, index) || is_comparison(outline, index.wrapping_sub(1)) {
        return None;
    }

    let symbols = (index..outline.tokens.len()).take_while(|&i| is_comparison(outline, i));
    let symbols: String = symbols.map(|i| outline.tokens[i].text).collect();
    Some((index..index + symbols.len(), symbols))
}

fn is_comparison(outline: &Outline<'_>, index: usize) -> bool {
    let is_arrow = outline.is_symbol(index.wrapping_sub(1), '-');
    !is_arrow && "<>=!".chars().any(|c| outline.is_symbol(index, c))
}

fn is_boundary(outline: &Outline<'_>, index: usize) -> bool {
    let is_colon = |index: usize| outline.is_symbol(index, ':');
    let is_single_colon =
        is_colon(index) && !is_colon(index + 1) && !is_colon(index.wrapping_sub(1));

    is_single_colon
        || ",?<>=!".chars().any(|c| outline.is_symbol(index, c))
        || outline.is_any_keyword(index, &OPENERS)
        || (outline.is_any_keyword(index, &BOUNDARIES) && !outline.is_operand(index))
}

fn starts_case(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_keyword(index, "case") && !outline.is_symbol(index.wrapping_sub(1), '.')
}

fn ends_case(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_keyword(index, "end") && !outline.is_operand(index)
}

pub(super) fn operand_before(outline: &Outline<'_>, end: usize) -> Span {
    let mut start = end;
    let mut open_cases = 0;
    while start > 0 && outline.partner(start - 1) < start {
        if ends_case(outline, start - 1) {
            open_cases += 1;
        } else if open_cases > 0 {
            open_cases -= usize::from(starts_case(outline, start - 1));
        } else if is_boundary(outline, start - 1) {
            break;
        }
        start = outline.partner(start - 1);
    }
    start..end
}

/// The name, call, bracket or `CASE` whose last token is at `last`, with the casts and members that follow it.
pub(super) fn value_ending_at(outline: &Outline<'_>, last: usize) -> Span {
    let mut start = outline.partner(last).min(last);
    let mut open_cases = 0;
    while start > 0 && outline.partner(start - 1) < start {
        if ends_case(outline, start) {
            open_cases += 1;
        } else if open_cases > 0 && starts_case(outline, start) {
            open_cases -= 1;
        }

        if open_cases == 0 && begins_value(outline, start) {
            break;
        }
        start = outline.partner(start - 1);
    }
    start..last + 1
}

fn begins_value(outline: &Outline<'_>, index: usize) -> bool {
    let is_colon = |index: usize| outline.is_symbol(index, ':');
    let before = index.wrapping_sub(1);
    let continues_value = outline.is_symbol(before, '.')
        || is_colon(index)
        || (is_colon(before) && is_colon(index.wrapping_sub(2)))
        || outline.is_any_keyword(before, &["over", "filter"]);

    let follows_keyword = outline.is_keyword(before, "interval")
        || (outline.is_any_keyword(before, &BEFORE_VALUE) && !outline.is_operand(before));

    (outline.is_operand(index) || follows_keyword) && !continues_value
}

/// The value that begins at `start`, with its signs and with the casts and members that follow it.
pub(super) fn value_starting_at(outline: &Outline<'_>, start: usize) -> Span {
    let mut first = start;
    while outline.is_symbol(first, '-') || outline.is_symbol(first, '+') {
        first += 1;
    }

    let last_of_case = case_parts(outline, first).and_then(|parts| Some(parts.last()?.end));
    let mut end = last_of_case.unwrap_or(outline.partner(first)) + 1;
    if outline.is_any_keyword(first, &["date", "timestamp"])
        && outline.is_kind(end, TokenKind::String)
    {
        end += 1;
    }
    loop {
        end = if outline.is_symbol(end, '(') || outline.is_symbol(end, '[') {
            outline.partner(end) + 1
        } else if outline.is_symbol(end, ':') && outline.is_symbol(end + 1, ':') {
            type_end(outline, end + 2)
        } else if outline.is_symbol(end, '.')
            || outline.is_any_keyword(end, &["over", "filter", "respect", "ignore"])
        {
            outline.partner(end + 1) + 1
        } else {
            return start..end.min(outline.tokens.len());
        };
    }
}

/// The value that ends before `end`, with its signs.
pub(super) fn factor_before(outline: &Outline<'_>, end: usize) -> Span {
    let mut start = value_ending_at(outline, end.saturating_sub(1)).start;
    while start > 0 && outline.is_symbol(start - 1, '-') && outline.is_operand(start - 1) {
        start -= 1;
    }
    start..end
}

/// The left operand of the `*` or `/` at `index`.
pub(super) fn product_before(outline: &Outline<'_>, index: usize) -> Span {
    let mut operator = index;
    loop {
        let start = factor_before(outline, operator).start;
        operator = start.wrapping_sub(1);
        let is_product = "*/%".chars().any(|c| outline.is_symbol(operator, c))
            || outline.is_any_keyword(operator, &["div", "mod"]);
        if !is_product || operator == 0 {
            return start..index;
        }
    }
}

/// The product or quotient that begins at `start`.
pub(super) fn product_after(outline: &Outline<'_>, start: usize) -> Span {
    let mut end = value_starting_at(outline, start).end;
    while "*/%".chars().any(|c| outline.is_symbol(end, c)) {
        end = value_starting_at(outline, end + 1).end;
    }
    start..end
}

/// The token after the type that begins at `start`.
pub(super) fn type_end(outline: &Outline<'_>, start: usize) -> usize {
    let mut end = start + 1;
    while outline.is_symbol(end, '(')
        || outline.is_any_keyword(end, &["precision", "signed", "unsigned"])
    {
        end = outline.partner(end) + 1;
    }
    end
}

pub(super) fn operand_after(outline: &Outline<'_>, start: usize) -> Span {
    let mut end = start;
    while end < outline.tokens.len() && outline.partner(end) >= end && !is_boundary(outline, end) {
        end = outline.partner(end) + 1;
    }
    start..end
}

/// The terms that `AND` joins in a condition. A part with `OR` or a choice in it has none.
pub(super) fn conjuncts(outline: &Outline<'_>, condition: Span) -> Vec<Span> {
    let condition = outline.without_brackets(condition);
    let mut terms = Vec::new();
    let mut start = condition.start;
    let mut is_in_between = false;
    for index in outline.level(condition.clone()) {
        if outline.is_any_keyword(index, &["or", "case", "select"]) || outline.is_symbol(index, '?')
        {
            return Vec::new();
        } else if outline.is_keyword(index, "between") {
            is_in_between = true;
        } else if outline.is_keyword(index, "and") && !std::mem::take(&mut is_in_between) {
            terms.push(start..index);
            start = index + 1;
        }
    }
    if terms.is_empty() {
        return vec![condition];
    }

    terms.push(start..condition.end);
    (terms.into_iter())
        .flat_map(|term| conjuncts(outline, term))
        .collect()
}

/// The subject and the values of `CASE subject WHEN value THEN …`, whose first keyword is at `index`.
pub(super) fn simple_case(outline: &Outline<'_>, index: usize) -> Option<(Span, Vec<Span>)> {
    let parts = case_parts(outline, index)?;
    let subject = parts.first().filter(|subject| !subject.is_empty())?.clone();
    let is_value = |part: &Span| outline.is_keyword(part.start - 1, "when");
    Some((subject, parts.into_iter().filter(is_value).collect()))
}

/// What lies between the keywords of the `CASE` at `index`, beginning with its subject, which may be empty.
pub(super) fn case_parts(outline: &Outline<'_>, index: usize) -> Option<Vec<Span>> {
    if !starts_case(outline, index) {
        return None;
    }

    let mut parts = Vec::new();
    let mut start = index + 1;
    let mut inner_cases = 0;
    for token in outline.level(index + 1..outline.tokens.len()) {
        let is_separator = outline.is_keyword(token, "when")
            || (outline.is_any_keyword(token, &["then", "else"]) && !outline.is_operand(token));
        if outline.partner(token) < token {
            break;
        } else if starts_case(outline, token) {
            inner_cases += 1;
        } else if inner_cases > 0 {
            inner_cases -= usize::from(ends_case(outline, token));
        } else if is_separator {
            parts.push(start..token);
            start = token + 1;
        } else if ends_case(outline, token) {
            parts.push(start..token);
            return (parts.len() > 1).then_some(parts);
        }
    }
    None
}

/// The values of which one is the result of the `CASE`, the `?` or the function such as `coalesce` at `index`.
pub(super) fn alternatives(outline: &Outline<'_>, index: usize) -> Vec<Span> {
    if let Some(mut parts) = case_parts(outline, index) {
        parts.retain(|part| outline.is_any_keyword(part.start - 1, &["then", "else"]));
        return parts;
    }
    if outline.is_symbol(index, '?') {
        let first = operand_after(outline, index + 1);
        let second = operand_after(outline, first.end + 1);
        let goes_on = outline.is_symbol(second.end, '?')
            || is_comparison(outline, second.end)
            || outline.is_any_keyword(second.end, &["and", "or", "between", "in", "is"]);
        let is_whole = outline.is_symbol(first.end, ':') && !goes_on;
        return if is_whole {
            vec![first, second]
        } else {
            Vec::new()
        };
    }

    match outline.call(index).as_deref() {
        Some("coalesce" | "ifnull") => outline.arguments(index),
        Some("if" | "multiif") => {
            let arguments = outline.arguments(index);
            let results = arguments.chunks(2).filter_map(<[Span]>::last);
            results.cloned().collect()
        }
        _ => Vec::new(),
    }
}
