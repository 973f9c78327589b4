//! Rewrites what a time is compared with.
//!
//! ClickHouse's `now()` has whole seconds. It becomes a constant with nanoseconds rather than `now64`, so that the plan
//! and the run see the same instant and pushdown can use both ends of a range.
//!
//! A string with an offset, which is how results print times, is accepted in `=`, but not in the set that ClickHouse
//! makes of an `IN` or a chain of `OR`. It becomes a typed constant.

use std::collections::BTreeMap;

use chrono::DateTime;
use sql_syntax::{TokenKind, quote_string};

use super::Rewriter;
use super::outline::{Outline, Span};
use super::times::Times;

const CLOCKS: [&str; 3] = ["now", "current_timestamp", "localtimestamp"];

/// An operand of a comparison does not extend over these.
#[rustfmt::skip]
const BOUNDARIES: [&str; 36] = [
    "and", "or", "not", "between", "in", "global", "is", "as", "case", "when", "then", "else", "end", "select",
    "distinct", "from", "join", "left", "right", "inner", "full", "on", "prewhere", "where", "group", "by", "having",
    "window", "qualify", "order", "limit", "settings", "union", "except", "intersect", "with",
];

pub(super) fn rewrite(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
    parameters: &BTreeMap<String, String>,
    now: i64,
) {
    let outline = rewriter.outline;
    for index in outline.all() {
        for (operator, subject, other) in comparisons_at(outline, index) {
            if !times.is_time(subject, &rewriter.edits) {
                continue;
            }
            match operator {
                Operator::Order => fix_clock(rewriter, other, now),
                Operator::Equality => type_printed_time(rewriter, other, parameters),
            }
        }
    }
}

#[derive(Clone, Copy)]
enum Operator {
    Order,
    Equality,
}

/// The pairs of operands that the operator at `index` compares, each in both directions.
fn comparisons_at(outline: &Outline<'_>, index: usize) -> Vec<(Operator, Span, Span)> {
    let left = || {
        let modifiers = (0..index).rev();
        let modifiers = modifiers.take_while(|&i| outline.is_any_keyword(i, &["not", "global"]));
        operand_before(outline, index - modifiers.count())
    };
    let (operator, pairs) = if outline.is_keyword(index, "between") {
        let low = operand_after(outline, index + 1);
        let high = operand_after(outline, low.end + 1);
        (Operator::Order, vec![(left(), low), (left(), high)])
    } else if outline.is_keyword(index, "in") {
        let list = operand_after(outline, index + 1);
        (Operator::Equality, members(outline, left(), list))
    } else if is_comparison(outline, index) && !is_comparison(outline, index.wrapping_sub(1)) {
        let symbols = (index..outline.tokens.len()).take_while(|&i| is_comparison(outline, i));
        let symbols: String = symbols.map(|i| outline.tokens[i].text).collect();
        let operator = match symbols.as_str() {
            "<" | "<=" | ">" | ">=" => Operator::Order,
            _ => Operator::Equality,
        };
        let right = operand_after(outline, index + symbols.len());
        (operator, vec![(left(), right)])
    } else {
        return Vec::new();
    };
    let both_ways = |(a, b): (Span, Span)| [(operator, a.clone(), b.clone()), (operator, b, a)];
    pairs.into_iter().flat_map(both_ways).collect()
}

/// Pairs the left side of `IN`, or each element of a tuple there, with the values in the list.
fn members(outline: &Outline<'_>, left: Span, list: Span) -> Vec<(Span, Span)> {
    let values = (outline.elements(list.clone())).unwrap_or_else(|| vec![list.clone()]);
    let Some(columns) = outline.elements(left.clone()).filter(|all| all.len() > 1) else {
        return values
            .into_iter()
            .map(|value| (left.clone(), value))
            .collect();
    };
    // The list may be a single tuple.
    let tuples = values.into_iter().chain([list]);
    let tuples = tuples.filter_map(|tuple| outline.elements(tuple));
    tuples
        .flat_map(|tuple| columns.iter().cloned().zip(tuple))
        .collect()
}

fn is_comparison(outline: &Outline<'_>, index: usize) -> bool {
    let is_arrow = outline.is_symbol(index.wrapping_sub(1), '-');
    !is_arrow && "<>=!".chars().any(|c| outline.is_symbol(index, c))
}

fn is_boundary(outline: &Outline<'_>, index: usize) -> bool {
    ",?<>=!".chars().any(|c| outline.is_symbol(index, c))
        || outline.is_any_keyword(index, &BOUNDARIES)
}

fn operand_before(outline: &Outline<'_>, end: usize) -> Span {
    let mut start = end;
    while start > 0 && outline.partner(start - 1) < start && !is_boundary(outline, start - 1) {
        start = outline.partner(start - 1);
    }
    start..end
}

fn operand_after(outline: &Outline<'_>, start: usize) -> Span {
    let mut end = start;
    while end < outline.tokens.len() && outline.partner(end) >= end && !is_boundary(outline, end) {
        end = outline.partner(end) + 1;
    }
    start..end
}

fn fix_clock(rewriter: &mut Rewriter<'_>, operand: Span, now: i64) {
    let outline = rewriter.outline;
    let operand = outline.without_brackets(operand);
    let clock = operand.start;
    let is_clock = |index: usize| outline.is_any_keyword(index, &CLOCKS);
    let is_call = outline.is_symbol(clock + 1, '(');
    if operand.is_empty() || !is_clock(clock) || (!is_call && outline.is_keyword(clock, "now")) {
        return;
    }
    // An expression such as `now() - now() % 60` relies on whole seconds.
    if (clock + 1..operand.end).any(|index| is_clock(index) || outline.is_symbol(index, '%')) {
        return;
    }
    let start = format!("fromUnixTimestamp64Nano({now}");
    if is_call {
        let has_zone = !outline.is_symbol(clock + 2, ')');
        let start = if has_zone { start + "," } else { start };
        rewriter.edits.replace_all(clock..clock + 2, &start);
    } else {
        rewriter.edits.replace(clock, &(start + ")"));
    }
}

fn type_printed_time(
    rewriter: &mut Rewriter<'_>,
    operand: Span,
    parameters: &BTreeMap<String, String>,
) {
    let outline = rewriter.outline;
    let operand = outline.without_brackets(operand);
    let text = match outline.tokens.get(operand.clone()) {
        Some([literal]) if literal.kind == TokenKind::String => Some(literal.value().into_owned()),
        Some([open, name, _, data_type, _])
            if open.is_symbol('{') && data_type.text == "String" =>
        {
            parameters.get(name.text).cloned()
        }
        _ => None,
    };
    let Some(text) = text else {
        return;
    };
    let Ok(time) = DateTime::parse_from_rfc3339(&text) else {
        return;
    };
    // A set of `DateTime64` cannot be used with a `DateTime`, but the reverse works.
    let constant = match u32::try_from(time.timestamp()) {
        Ok(seconds) if time.timestamp_subsec_nanos() == 0 => format!("toDateTime({seconds})"),
        _ => format!("parseDateTime64BestEffort({}, 9)", quote_string(&text)),
    };
    rewriter.edits.replace_all(operand, &constant);
}
