//! Comparisons in which ClickHouse would drop or mistake a unit.
//!
//! It compares a number with the bare count of an interval, and reads `'08:00'` as minutes and seconds. The usual forms
//! are corrected by their tokens. The others show only in the types of the analyzed query, and [are refused](super::check).

use std::collections::BTreeSet;

use sql_syntax::quote_string;

use super::casts::Cast;
use super::comparisons::{comparisons_at, is_clock};
use super::operands::{operand_before, operator_at};
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::{Rewriter, types};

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

pub(super) fn is_hours_and_minutes(text: &str) -> bool {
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

/// Gives the seconds to the texts in columns that are converted to a time of day.
pub(super) fn add_seconds_to_texts(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let converted = |index: usize| {
        if calls_to_time(outline, index) {
            return outline.arguments(index).into_iter().next();
        }
        let cast = Cast::at(outline, index)?;
        names_time_of_day(outline, cast.data_type).then(|| cast.value(outline))
    };
    let values: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(converted)
        .filter(|value| rewriter.literal_text(value.clone()).is_none())
        .collect();

    let found = types::of_values(rewriter, &values, "String");
    for (value, data_type) in values.into_iter().zip(found) {
        if data_type.is_some_and(|name| types::base_type(&name) == "String") {
            let pattern = r"'^(\\d\\d?:\\d\\d?)$', '\\1:00'";
            (rewriter.edits).wrap(value, "replaceRegexpOne(", &format!(", {pattern})"));
        }
    }
}

/// Most intervals shift a time or make a bucket. Statements that have only those are spared the question.
pub(super) fn may_compare_interval(rewriter: &Rewriter<'_>) -> bool {
    let outline = rewriter.outline;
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
