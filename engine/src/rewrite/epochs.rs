//! `extract(epoch FROM …)`, which in ClickHouse drops the fraction of a time and the unit of an interval.

use sql_protocol::EngineError;

use super::edits::Edits;
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::trials::{self, Trial};
use super::{Rewriter, refusal};

#[derive(Clone)]
struct Epoch {
    /// The token of the function's name.
    index: usize,
    value: Span,
    /// What takes the place of the call's tokens before and after the value.
    before: String,
    after: String,
}

impl Trial for Epoch {
    fn call(&self) -> (&'static str, Span) {
        ("epoch", self.value.clone())
    }

    fn edit(&self, edits: &mut Edits) {
        edits.replace_all(self.index..self.value.start, &self.before);
        edits.replace(self.value.end, &self.after);
    }
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, times: &Times<'_>) -> Result<(), EngineError> {
    const ORIGIN: &str = "toDateTime64(0, 9, 'UTC')";

    let outline = rewriter.outline;
    let mut epochs = Vec::new();
    for index in outline.outside_apply() {
        let Some(value) = argument(outline, index) else {
            continue;
        };
        let is_time = times.is_time(value.clone(), &rewriter.edits)
            || outline.column(value.clone()).as_deref() == Some("time");
        // A float cannot hold more digits of a time, and ClickHouse would round twice if it were given them.
        let digits = if is_time { 6 } else { 9 };
        let mut epoch = Epoch {
            index,
            value: value.clone(),
            before: "toFloat64(toDateTime64(".to_owned(),
            after: format!(", {digits}))"),
        };

        if !is_time && is_fixed_interval(rewriter, value)? {
            epoch.before = format!("toFloat64({ORIGIN} + (");
            epoch.after = format!(") - {ORIGIN})");
            epoch.edit(&mut rewriter.edits);
        } else {
            epochs.push(epoch);
        }
    }

    // Where only an integer will do, as in `fromUnixTimestamp`, ClickHouse's whole seconds are meant.
    for epoch in trials::passing(rewriter, &epochs)?.unwrap_or(epochs) {
        epoch.edit(&mut rewriter.edits);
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
