//! Comparisons in which ClickHouse would drop or mistake a unit.
//!
//! It compares a number with the bare count of an interval, and reads `'08:00'` as minutes and seconds. The usual forms
//! are corrected by their tokens. The others show only in the types of the analyzed query, and are refused.

use std::collections::BTreeSet;

use sql_protocol::EngineError;
use sql_syntax::quote_string;

use super::casts::Cast;
use super::comparisons::{comparisons_at, is_clock};
use super::operands::{operand_before, operator_at};
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::types::tree::{element_type, first_arguments};
use super::{Rewriter, refusal};

#[rustfmt::skip]
const COMPARISONS: [&str; 10] = [
    "equals", "notEquals", "less", "lessOrEquals", "greater", "greaterOrEquals", "in", "notIn", "isDistinctFrom",
    "isNotDistinctFrom",
];

/// What `extract(epoch …)` becomes unless its value is known to be an interval.
const EPOCHS: [&str; 2] = ["toUnixTimestamp", "toDateTime64"];

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, times: &Times<'_>) {
    let outline = rewriter.outline;
    for index in outline.all() {
        move_subtrahend(rewriter, times, index);

        for (_, subject, other) in comparisons_at(outline, index) {
            if is_time_of_day(outline, subject) {
                add_seconds(rewriter, other);
            }
        }
        if let Some(literal) = converted_to_time_of_day(outline, index) {
            add_seconds(rewriter, literal);
        }
    }
}

/// Turns `a - b > INTERVAL …`, whose comparison is at `index`, into `a > b + INTERVAL …`. The difference would be a
/// number of seconds or of days, depending on the types.
fn move_subtrahend(rewriter: &mut Rewriter<'_>, times: &Times<'_>, index: usize) {
    let outline = rewriter.outline;
    let Some((operator, symbols)) = operator_at(outline, index) else {
        return;
    };
    if !is_interval(outline, operator.end) {
        return;
    }

    let left = operand_before(outline, index);
    let difference = outline.without_brackets(left.clone());
    let is_operator = |&token: &usize| {
        outline.is_keyword(token, "as") || "+-".chars().any(|c| outline.is_symbol(token, c))
    };
    let operators: Vec<_> = (outline.level(difference.clone()).filter(is_operator)).collect();
    let [minus] = operators[..] else {
        return;
    };

    let is_time =
        |span: Span| is_clock(outline, span.start) || times.is_time(span, &rewriter.edits);
    if outline.is_symbol(minus, '-')
        && is_time(difference.start..minus)
        && is_time(minus + 1..difference.end)
    {
        rewriter.edits.replace_all(left.start..difference.start, "");
        rewriter.edits.replace(minus, &symbols);
        (rewriter.edits).replace_all(difference.end..operator.end, "+");
    }
}

fn names_time_of_day(outline: &Outline<'_>, index: usize) -> bool {
    outline.tokens.get(index).is_some_and(|token| {
        let name = token.value().to_ascii_lowercase();
        name == "time" || name.starts_with("time64")
    })
}

fn calls_to_time(outline: &Outline<'_>, index: usize) -> bool {
    matches!(outline.call(index).as_deref(), Some("totime" | "totime64"))
}

/// Returns true if the expression is a conversion to a time of day.
fn is_time_of_day(outline: &Outline<'_>, span: Span) -> bool {
    let span = outline.without_brackets(span);
    let is_call = outline.partner(span.start + 1) + 1 == span.end;
    let casts = outline.level(span.clone());
    let last_cast = casts.filter_map(|index| Cast::at(outline, index)).last();

    (is_call && calls_to_time(outline, span.start))
        || last_cast.is_some_and(|cast| {
            (is_call || cast.data_type + 1 == span.end)
                && names_time_of_day(outline, cast.data_type)
        })
}

/// The value that the cast, call or placeholder at `index` converts to a time of day.
fn converted_to_time_of_day(outline: &Outline<'_>, index: usize) -> Option<Span> {
    if calls_to_time(outline, index) {
        return outline.arguments(index).into_iter().next();
    }
    if outline.is_symbol(index, '{') && names_time_of_day(outline, index + 3) {
        return Some(index..outline.partner(index) + 1);
    }

    let cast = Cast::at(outline, index)?;
    (cast.is_literal && names_time_of_day(outline, cast.data_type))
        .then(|| outline.partner(cast.value_end)..cast.value_end + 1)
}

fn is_hours_and_minutes(text: &str) -> bool {
    let is_number = |part: &str| {
        (1..=2).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit())
    };
    (text.split_once(':')).is_some_and(|(hours, minutes)| is_number(hours) && is_number(minutes))
}

fn add_seconds(rewriter: &mut Rewriter<'_>, literal: Span) {
    let outline = rewriter.outline;
    let literal = outline.without_brackets(literal);
    let text = rewriter.literal_text(literal.clone());
    let Some(text) = text.filter(|text| is_hours_and_minutes(text)) else {
        return;
    };

    let mut time = quote_string(&format!("{text:0>5}:00"));
    if literal.len() > 1 {
        // A placeholder keeps its type.
        let data_type = rewriter.text(literal.start + 3..literal.end - 1);
        time = format!("CAST({time} AS {data_type})");
    }
    rewriter.edits.replace_all(literal, &time);
}

/// Refuses the comparisons that [`rewrite`] has left, and the epoch of an interval that was not recognized as one.
pub(super) fn check(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    if !may_compare_interval(rewriter.outline) && !has_hours_and_minutes(rewriter) {
        return Ok(());
    }
    let explain = format!("EXPLAIN QUERY TREE {}", rewriter.query(&rewriter.edits));
    let tree = rewriter.ask_without_rows(explain)?.unwrap_or_default();

    let mut epochs = first_arguments(&tree, &EPOCHS).into_iter();
    if epochs.any(|[value, _]| is_interval_node(value) == Some(true)) {
        return Err(refusal(
            "the epoch of this interval would lose its unit; take it where the interval is made, as in \
             extract(epoch FROM INTERVAL 5 MINUTE) or extract(epoch FROM toIntervalMinute(n))",
        ));
    }

    for [a, b] in first_arguments(&tree, &COMPARISONS) {
        for (node, other) in [(a, b), (b, a)] {
            if is_interval_node(node) == Some(true) && is_interval_node(other) == Some(false) {
                return Err(refusal(
                    "an interval can be compared only with another one, and a difference of times is a number; write \
                     time > previous + INTERVAL 30 MINUTE, or dateDiff('second', previous, time) > 1800",
                ));
            }

            let is_time = element_type(node).is_some_and(|name| name.starts_with("Time"));
            if is_time && other.split('\'').any(is_hours_and_minutes) {
                return Err(refusal(
                    "a time of day without seconds would be read as minutes and seconds; write it as in '08:00:00'",
                ));
            }
        }
    }
    Ok(())
}

/// Most intervals shift a time or make a bucket. Statements that have only those are spared the question.
fn may_compare_interval(outline: &Outline<'_>) -> bool {
    let makes_bucket = |&index: &usize| {
        let function = outline.call(index).unwrap_or_default();
        ["tostartofinterval", "date_bin", "time_bucket"].contains(&function.as_str())
    };
    let buckets = outline.all().filter(makes_bucket);
    let arguments = buckets.flat_map(|index| outline.arguments(index));
    let bucket_lengths: BTreeSet<_> = arguments.map(|argument| argument.start).collect();

    outline.all().any(|index| {
        let name = outline.tokens[index].value().to_ascii_lowercase();
        let before = index.wrapping_sub(1);
        let is_shift =
            "+-".chars().any(|c| outline.is_symbol(before, c)) && !outline.is_operand(before);

        (name.starts_with("interval") || name.starts_with("tointerval"))
            && !is_shift
            && !outline.is_keyword(before, "step")
            && !bucket_lengths.contains(&index)
    })
}

fn has_hours_and_minutes(rewriter: &Rewriter<'_>) -> bool {
    let outline = rewriter.outline;
    let is_left = |index: usize| {
        !rewriter.edits.is_replaced(index) && is_hours_and_minutes(&outline.tokens[index].value())
    };
    outline.all().any(is_left) || (rewriter.parameters.values()).any(|v| is_hours_and_minutes(v))
}

fn is_interval_node(node: &str) -> Option<bool> {
    element_type(node).map(|name| name.starts_with("Interval"))
}
