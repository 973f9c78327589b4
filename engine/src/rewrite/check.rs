//! Refuses the wrong values that the rules have left.
//!
//! The query tree has all names and types resolved, in whichever way they were written. Asking for it costs as much as
//! planning, so each row of [`FAULTS`] first looks for a sign in the tokens.

use chrono::NaiveDate;
use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::quantiles::sampling_function;
use super::types::tree::{TreeCall, calls, element_type};
use super::units::{is_hours_and_minutes, may_compare_interval};
use super::{Rewriter, refusal};

#[rustfmt::skip]
const COMPARISONS: [&str; 10] = [
    "equals", "notEquals", "less", "lessOrEquals", "greater", "greaterOrEquals", "in", "notIn", "isDistinctFrom",
    "isNotDistinctFrom",
];

/// What `extract(epoch …)` becomes unless its value is known to be an interval.
const EPOCHS: [&str; 2] = ["toUnixTimestamp", "toDateTime64"];

/// These parse a text by guessing its format. Functions such as `parseDateTimeBestEffort` say so in their names.
#[rustfmt::skip]
const CONVERSIONS: [&str; 7] = ["CAST", "toDate", "toDate32", "toDateTime", "toDateTime32", "toDateTime64", "timestamp"];

struct Fault {
    /// Returns false if the tokens show that the statement cannot have the fault.
    is_possible: fn(&Rewriter<'_>) -> bool,
    is_in: fn(&TreeCall<'_>) -> bool,
    reason: &'static str,
}

const FAULTS: [Fault; 6] = [
    Fault {
        is_possible: may_compare_interval,
        is_in: |call| {
            EPOCHS.contains(&call.function) && is_interval(call.arguments[0]) == Some(true)
        },
        reason: "the epoch of this interval would lose its unit; take it where the interval is made, as in \
                 extract(epoch FROM INTERVAL 5 MINUTE) or extract(epoch FROM toIntervalMinute(n))",
    },
    Fault {
        is_possible: may_compare_interval,
        is_in: |call| {
            compares(call, |a, b| {
                is_interval(a) == Some(true) && is_interval(b) == Some(false)
            })
        },
        reason: "an interval can be compared only with another one, and a difference of times is a number; write \
                 time > previous + INTERVAL 30 MINUTE, or dateDiff('second', previous, time) > 1800",
    },
    Fault {
        is_possible: |rewriter| has_text(rewriter, is_hours_and_minutes),
        is_in: |call| {
            compares(call, |a, b| {
                has_type(a, "Time") && has_constant(b, is_hours_and_minutes)
            })
        },
        reason: "a time of day without seconds would be read as minutes and seconds; write it as in '08:00:00'",
    },
    Fault {
        is_possible: |rewriter| has_text(rewriter, is_impossible_date),
        is_in: |call| reads_as_date(call, is_impossible_date),
        reason: "a date has a day that its month lacks, and would be read as one of the next month; write a day that \
                 exists, or use toLastDayOfMonth",
    },
    Fault {
        is_possible: |rewriter| has_text(rewriter, is_ambiguous_date),
        is_in: |call| reads_as_date(call, is_ambiguous_date),
        reason: "a date could begin with its day or with its month; begin it with the year, as in '2026-10-09', or give \
                 its format, as in parseDateTime('09/10/2026', '%d/%m/%Y')",
    },
    Fault {
        is_possible: may_sample,
        is_in: |call| {
            let is_reduced = call.function.starts_with("arrayReduce")
                && has_constant(call.arguments[0], is_sampling_call);
            is_reduced || sampling_function(call.function).is_some()
        },
        reason: "this quantile would be taken from a sample; write quantileExactInclusive, which uses all values",
    },
];

pub(super) fn refuse_faults(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let possible: Vec<_> = (FAULTS.iter())
        .filter(|fault| (fault.is_possible)(rewriter))
        .collect();
    if possible.is_empty() {
        return Ok(());
    }

    // An invalid statement has no tree, and its own error says more.
    let explain = format!("EXPLAIN QUERY TREE {}", rewriter.query(&rewriter.edits));
    let tree = rewriter.ask_without_rows(explain)?.unwrap_or_default();
    let calls = calls(&tree);
    match (possible.iter()).find(|fault| calls.iter().any(fault.is_in)) {
        Some(fault) => Err(refusal(fault.reason)),
        None => Ok(()),
    }
}

/// Returns true if a string that no rule has replaced, or a parameter, passes the test.
fn has_text(rewriter: &Rewriter<'_>, test: fn(&str) -> bool) -> bool {
    let outline = rewriter.outline;
    let in_token = |index: usize| {
        outline.is_kind(index, TokenKind::String)
            && !rewriter.edits.is_replaced(index)
            && test(&outline.tokens[index].value())
    };
    outline.all().any(in_token) || (rewriter.parameters.values()).any(|it| has_constant(it, test))
}

fn may_sample(rewriter: &Rewriter<'_>) -> bool {
    let outline = rewriter.outline;
    let is_applied = |index: usize| {
        let name = outline.tokens[index].value();
        name.eq_ignore_ascii_case("apply") || name.starts_with("arrayReduce")
    };
    outline.all().any(is_applied)
        && (outline.tokens.iter()).any(|token| is_sampling_call(&token.value()))
}

/// Returns true for `median` or `quantile(0.9)`.
fn is_sampling_call(text: &str) -> bool {
    sampling_function(text.split('(').next().unwrap_or(text)).is_some()
}

/// Returns true if the call is a comparison whose sides pass the test in either order.
fn compares(call: &TreeCall<'_>, test: impl Fn(&str, &str) -> bool) -> bool {
    let [a, b] = call.arguments;
    COMPARISONS.contains(&call.function) && (test(a, b) || test(b, a))
}

fn reads_as_date(call: &TreeCall<'_>, test: fn(&str) -> bool) -> bool {
    let is_converted = CONVERSIONS.contains(&call.function)
        && has_type(call.line, "Date")
        && has_constant(call.arguments[0], test);
    is_converted || compares(call, |a, b| has_type(a, "Date") && has_constant(b, test))
}

fn has_type(node: &str, start: &str) -> bool {
    element_type(node).is_some_and(|name| name.starts_with(start))
}

fn has_constant(node: &str, test: fn(&str) -> bool) -> bool {
    node.split('\'').any(test)
}

fn is_interval(node: &str) -> Option<bool> {
    element_type(node).map(|name| name.starts_with("Interval"))
}

/// The digits of the three numbers with which a date begins.
fn date_parts(text: &str) -> Option<[&str; 3]> {
    let date = text.trim_start().split([' ', 'T']).next()?;
    let parts: [&str; 3] = Vec::from_iter(date.split(['-', '/', '.']))
        .try_into()
        .ok()?;
    let is_number = |part: &&str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    parts.iter().all(is_number).then_some(parts)
}

/// ClickHouse reads `0000-00-00` as 1970, which is how its users write "no date".
fn is_impossible_date(text: &str) -> bool {
    let Some([year, month, day]) = date_parts(text).filter(|[year, ..]| year.len() == 4) else {
        return false;
    };
    let date = NaiveDate::parse_from_str(&format!("{year}-{month}-{day}"), "%Y-%m-%d");
    date.is_err() && year != "0000"
}

fn is_ambiguous_date(text: &str) -> bool {
    let month = |part: &str| part.parse::<u8>().ok().filter(|it| (1..=12).contains(it));
    date_parts(text).is_some_and(|[first, second, _]| {
        (month(first).zip(month(second))).is_some_and(|(first, second)| first != second)
    })
}
