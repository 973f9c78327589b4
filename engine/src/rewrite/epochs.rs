//! `extract(epoch FROM …)`, which in ClickHouse drops the fraction of a time and the unit of an interval.

use sql_protocol::EngineError;

use super::corrections::Rule;
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::{Rewriter, refusal};

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, times: &Times<'_>) -> Result<(), EngineError> {
    const ORIGIN: &str = "toDateTime64(0, 9, 'UTC')";

    let outline = rewriter.outline;
    for index in outline.outside_apply() {
        let Some(value) = argument(outline, index) else {
            continue;
        };
        let is_time = times.is_time(value.clone(), &rewriter.edits)
            || outline.column(value.clone()).as_deref() == Some("time");

        let (before, after) = if !is_time && is_fixed_interval(rewriter, value.clone())? {
            (format!("toFloat64({ORIGIN} + ("), format!(") - {ORIGIN})"))
        } else if rewriter.corrects(Rule::Epoch, value.clone()) {
            // A float cannot hold more digits of a time, and ClickHouse would round twice if it were given them.
            let digits = if is_time { 6 } else { 9 };
            (
                "toFloat64(toDateTime64(".to_owned(),
                format!(", {digits}))"),
            )
        } else {
            continue;
        };
        rewriter.edits.replace_all(index..value.start, &before);
        rewriter.edits.replace(value.end, &after);
    }
    Ok(())
}

/// The value in `extract(epoch FROM value)` or `date_part('epoch', value)`, whose name is at `index`.
fn argument(outline: &Outline<'_>, index: usize) -> Option<Span> {
    let has_separator = match outline.call(index)?.as_str() {
        "extract" => outline.is_keyword(index + 3, "from"),
        "date_part" | "datepart" => outline.is_symbol(index + 3, ','),
        _ => false,
    };
    let is_epoch =
        has_separator && (outline.tokens[index + 2].value()).eq_ignore_ascii_case("epoch");
    is_epoch.then(|| index + 4..outline.partner(index + 1))
}

/// Refuses months, to which each database gives another length.
fn is_fixed_interval(rewriter: &mut Rewriter<'_>, value: Span) -> Result<bool, EngineError> {
    let outline = rewriter.outline;
    let data_type = match rewriter.evaluate(value.clone())? {
        Some((data_type, _)) => data_type,
        // A function such as `toIntervalMinute` names its type.
        None if is_interval(outline, value.start) => outline.tokens[value.start].text.to_owned(),
        None => return Ok(false),
    };

    let calendar_units = ["IntervalMonth", "IntervalQuarter", "IntervalYear"];
    if calendar_units.iter().any(|unit| data_type.contains(unit)) {
        return Err(refusal(
            "an interval of months or years has no fixed number of seconds; write it in days",
        ));
    }
    Ok(data_type.contains("Interval"))
}
