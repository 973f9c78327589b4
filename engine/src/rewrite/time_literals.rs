//! Literal times that ClickHouse would read in another zone, or not at all.

use std::ops::Range;

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime};
use sql_syntax::{TokenKind, quote_string};

use super::Rewriter;
use super::casts::Cast;
use super::corrections::Rule;
use super::grid::instant;
use super::operands::{value_ending_at, value_starting_at};
use super::outline::Span;

/// A `DateTime`, which more functions accept than a `DateTime64`, holds these years in any zone.
const DATE_TIME_YEARS: Range<&str> = "1971".."2106";

/// The text in `TIMESTAMP '…'`, or in a cast of a literal to `timestamp`.
fn timestamp_text(rewriter: &Rewriter<'_>, span: Span) -> Option<String> {
    let outline = rewriter.outline;
    let span = outline.without_brackets(span);
    if outline.is_keyword(span.start, "timestamp") {
        return rewriter.literal_text(span.start + 1..span.end);
    }

    let cast = outline
        .level(span.clone())
        .find_map(|index| Cast::at(outline, index))?;
    if cast.span(outline) != span || !outline.is_keyword(cast.data_type, "timestamp") {
        return None;
    }
    rewriter.literal_text(cast.value(outline))
}

/// ClickHouse reads the literal in `TIMESTAMP '…' AT TIME ZONE zone` as UTC, and only prints it in the zone.
pub(super) fn read_in_zones(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    for at in 1..outline.tokens.len() {
        let is_operator = (at..)
            .zip(["at", "time", "zone"])
            .all(|(index, word)| outline.is_keyword(index, word));
        if !is_operator {
            continue;
        }

        let value = if outline.is_kind(at - 1, TokenKind::String) {
            at.saturating_sub(2)..at
        } else {
            value_ending_at(outline, at - 1)
        };
        let Some(text) = timestamp_text(rewriter, value.clone()).filter(|text| is_local(text))
        else {
            continue;
        };

        let zone = rewriter.text(value_starting_at(outline, at + 3));
        let time = if text.contains('.') {
            format!("toDateTime64({}, 9, {zone})", quote_string(&text))
        } else if DATE_TIME_YEARS.contains(&text.as_str()) {
            format!("toDateTime({}, {zone})", quote_string(&text))
        } else {
            format!("toDateTime64({}, 0, {zone})", quote_string(&text))
        };
        rewriter.edits.replace_all(value, &time);
    }
}

/// Returns true for a date, with or without a time of day, that has no offset.
fn is_local(text: &str) -> bool {
    NaiveDate::parse_and_remainder(text, "%Y-%m-%d").is_ok_and(|(_, clock)| {
        clock
            .chars()
            .all(|c| c.is_ascii_digit() || " T:.".contains(c))
    })
}

/// A time such as `'9999-12-31'` overflows in a comparison with the column. It becomes the first or the last nanosecond
/// that can be counted, at which no point may lie.
pub(super) fn limit_to_range(rewriter: &mut Rewriter<'_>, mut subject: Span, operand: Span) {
    let outline = rewriter.outline;
    // These types reach further than the column.
    let wider_types = ["toDateTime64", "DateTime64", "toDate32", "Date32"];
    if subject.any(|index| outline.is_any_keyword(index, &wider_types)) {
        return;
    }

    let operand = outline.without_brackets(operand);
    let text = rewriter
        .literal_text(operand.clone())
        .or_else(|| timestamp_text(rewriter, operand.clone()));
    let Some(time) = text.as_deref().and_then(parse) else {
        return;
    };

    let time = time.and_utc();
    if time.timestamp_nanos_opt().is_none()
        && rewriter.corrects(Rule::TimeConstant, operand.clone())
    {
        let end = if time.timestamp() < 0 {
            i64::MIN
        } else {
            i64::MAX
        };
        rewriter.edits.replace_all(operand, &instant(end));
    }
}

/// A time of day in an unusual form is left out.
fn parse(text: &str) -> Option<NaiveDateTime> {
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Some(time.naive_utc());
    }

    // chrono also accepts a short year, which ClickHouse reads in another way.
    text.split_once('-').filter(|(year, _)| year.len() == 4)?;
    let (date, rest) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
    let clock = rest.trim_start_matches([' ', 'T']).parse();
    Some(date.and_time(clock.unwrap_or(NaiveTime::MIN)))
}
