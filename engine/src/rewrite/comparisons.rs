//! Rewrites what a time is compared with.
//!
//! ClickHouse's `now()` has whole seconds. It becomes a constant with nanoseconds rather than `now64`, so that the plan
//! and the run see the same instant and pushdown can use both ends of a range.
//!
//! A string with an offset, which is how results print times, is accepted in `=`, but not in the set that ClickHouse
//! makes of an `IN` or a chain of `OR`. It becomes a typed constant.

use chrono::DateTime;
use sql_syntax::quote_string;

use super::Rewriter;
use super::corrections::Rule;
use super::operands::{operand_after, operand_before, operator_at};
use super::outline::{Outline, Span};
use super::time_literals::limit_to_range;
use super::times::Times;

const CLOCKS: [&str; 3] = ["now", "current_timestamp", "localtimestamp"];

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, times: &Times<'_>, now: i64) {
    let outline = rewriter.outline;
    for index in outline.all() {
        for (operator, subject, other) in comparisons_at(outline, index) {
            if !times.is_time(subject.clone(), &rewriter.edits) {
                continue;
            }
            match operator {
                Operator::Order => fix_clock(rewriter, other.clone(), now),
                Operator::Equality => type_printed_time(rewriter, other.clone()),
            }
            limit_to_range(rewriter, subject, other);
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Operator {
    Order,
    Equality,
}

/// The pairs of operands that the operator at `index` compares, each in both directions.
pub(super) fn comparisons_at(outline: &Outline<'_>, index: usize) -> Vec<(Operator, Span, Span)> {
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
    } else if let Some((span, symbols)) = operator_at(outline, index) {
        let operator = match symbols.as_str() {
            "<" | "<=" | ">" | ">=" => Operator::Order,
            _ => Operator::Equality,
        };
        let right = operand_after(outline, span.end);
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

pub(super) fn is_clock(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_any_keyword(index, &CLOCKS)
}

fn fix_clock(rewriter: &mut Rewriter<'_>, operand: Span, now: i64) {
    let outline = rewriter.outline;
    let operand = outline.without_brackets(operand);
    let clock = operand.start;
    let is_clock = |index: usize| is_clock(outline, index);
    let is_call = outline.is_symbol(clock + 1, '(');
    if operand.is_empty() || !is_clock(clock) || (!is_call && outline.is_keyword(clock, "now")) {
        return;
    }
    // An expression such as `now() - now() % 60` relies on whole seconds.
    if (clock + 1..operand.end).any(|index| is_clock(index) || outline.is_symbol(index, '%')) {
        return;
    }
    if !rewriter.corrects(Rule::TimeConstant, operand) {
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

fn type_printed_time(rewriter: &mut Rewriter<'_>, operand: Span) {
    let outline = rewriter.outline;
    let operand = outline.without_brackets(operand);
    let is_text = operand.len() == 1 || outline.is_keyword(operand.start + 3, "String");
    let Some(text) = rewriter.literal_text(operand.clone()).filter(|_| is_text) else {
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
    if rewriter.corrects(Rule::TimeConstant, operand.clone()) {
        rewriter.edits.replace_all(operand, &constant);
    }
}
