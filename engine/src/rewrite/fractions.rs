//! Intervals with a fraction, which ClickHouse cuts off.
//!
//! A literal one becomes a whole number of a smaller unit, or is refused. A computed one fails where it has a fraction.

use std::collections::BTreeMap;

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_string, tokenize};

use super::comparisons::is_clock;
use super::interval::{Decimal, Interval, Unit};
use super::operands::{product_after, product_before, value_ending_at};
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::types::{self, base_type};
use super::{Rewriter, integers, refusal};

/// Functions that take a unit, a number and a time.
#[rustfmt::skip]
const SHIFTS: [&str; 8] = [
    "dateadd", "date_add", "timestampadd", "timestamp_add", "datesub", "date_sub", "timestampsub", "timestamp_sub",
];

/// Functions with a unit in their name: what precedes and follows the unit, and the position of the number.
const NAMED_UNITS: [(&str, &str, usize); 3] =
    [("toInterval", "", 0), ("add", "s", 1), ("subtract", "s", 1)];

/// Where a length is written.
struct Length {
    count: Span,
    unit: &'static Unit,
    /// The token that names the unit.
    unit_index: usize,
    /// What that token has before and after the name.
    affixes: (&'static str, &'static str),
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for index in outline.all() {
        if starts_interval(outline, index) && has_unit_m(outline, index) {
            return Err(refusal(
                "the unit m of an interval would be read as months; write INTERVAL 30 MINUTE or INTERVAL 30 MONTH",
            ));
        }
        if starts_interval(outline, index)
            && outline.is_kind(index + 1, TokenKind::String)
            && let Some(text) = convert_string(&outline.tokens[index + 1].value())?
        {
            rewriter.edits.replace(index + 1, &quote_string(&text));
            continue;
        }

        let Some(length) = length_at(outline, index) else {
            continue;
        };
        let count = (rewriter.literal_text(length.count.clone()))
            .unwrap_or_else(|| literal(outline, length.count.clone()));
        if let Some(exact) = convert(&count, length.unit)? {
            let (before, after) = length.affixes;
            let unit = format!("{before}{}{after}", exact.unit.name);
            rewriter.edits.replace(length.unit_index, &unit);
            (rewriter.edits).replace_all(length.count, &exact.count.to_string());
        }
    }
    Ok(())
}

/// The computed numbers of units that can have a fraction, by their first token, with whether they can be null.
pub(super) fn computed_counts(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
) -> BTreeMap<usize, (Span, bool)> {
    let outline = rewriter.outline;
    let is_whole = |index: usize| {
        let text = outline.tokens[index].text;
        text.bytes()
            .all(|byte| byte.is_ascii_digit() || b"()+-*".contains(&byte))
    };
    let of_interval = |index: usize| {
        let count = length_at(outline, index)?.count;
        let is_literal = rewriter.literal_text(count.clone()).is_some()
            || Decimal::parse(&literal(outline, count.clone())).is_some();
        (!is_literal).then_some(count)
    };
    let counts: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| of_interval(index).or_else(|| shift_of_time(rewriter, times, index)))
        .filter(|count| !count.clone().all(is_whole))
        .collect();

    let found = types::of_values(rewriter, &counts, "Float|Decimal");
    let with_fraction = |(count, data_type): (Span, Option<String>)| {
        let data_type = data_type?;
        let name = base_type(&data_type);
        (name.starts_with("Float") || name.starts_with("Decimal"))
            .then(|| (count.start, (count, name != data_type)))
    };
    counts
        .into_iter()
        .zip(found)
        .filter_map(with_fraction)
        .collect()
}

/// Makes a count fail where it has a fraction. The error of a float, as in `1.1 * 3600`, is none.
pub(super) fn require_whole(
    rewriter: &mut Rewriter<'_>,
    count: Span,
    is_nullable: bool,
) -> Result<(), EngineError> {
    // A cast of a decimal would cut off the fraction.
    (rewriter.edits).wrap(count.clone(), "round(toFloat64(", "), 6)");
    integers::convert(rewriter, count, is_nullable)
}

/// The number in `time + number`, whose operator is at `index`.
fn shift_of_time(rewriter: &Rewriter<'_>, times: &Times<'_>, index: usize) -> Option<Span> {
    let outline = rewriter.outline;
    let is_operator = matches!(outline.tokens[index].text, "+" | "-")
        && !outline.is_operand(index)
        && !outline.is_symbol(index + 1, '>');
    if !is_operator || is_interval(outline, index + 1) {
        return None;
    }

    let is_time = |span: Span| {
        let is_now = is_clock(outline, span.start) && outline.call_end(span.start) == span.end;
        is_now || times.is_time(span, &rewriter.edits)
    };
    let time = product_before(outline, index);
    let number = product_after(outline, index + 1);
    // In `a - time + 0.5`, the number is added to a difference.
    let is_first = !outline.is_symbol(time.start.wrapping_sub(1), '-');
    let is_single = value_ending_at(outline, index - 1) == time;
    (is_first && is_single && is_time(time) && !is_time(number.clone())).then_some(number)
}

fn starts_interval(outline: &Outline<'_>, index: usize) -> bool {
    outline.is_keyword(index, "interval") && !outline.is_symbol(index.wrapping_sub(1), '.')
}

fn length_at(outline: &Outline<'_>, index: usize) -> Option<Length> {
    if starts_interval(outline, index) {
        after_keyword(outline, index)
    } else {
        in_call(outline, index)
    }
}

/// Returns true for `INTERVAL '30 m'` and `INTERVAL 30 m`, which mean minutes everywhere else.
fn has_unit_m(outline: &Outline<'_>, index: usize) -> bool {
    if outline.is_kind(index + 1, TokenKind::String) {
        let text = outline.tokens[index + 1].value();
        if text.contains(char::is_alphabetic) {
            return tokenize(&text).any(|token| token.is_keyword("m"));
        }
    }
    after_keyword(outline, index).is_some_and(|length| outline.is_keyword(length.unit_index, "m"))
}

/// The length in a smaller unit, if `count` is a number with a fraction.
fn convert(count: &str, unit: &Unit) -> Result<Option<Interval>, EngineError> {
    let Some(count) = Decimal::parse(count).filter(|count| !count.is_whole()) else {
        return Ok(None);
    };
    let exact = Interval::exact(&count, unit).ok_or_else(|| {
        refusal(&format!(
            "an interval of {}s has a fraction that is no whole number of a smaller unit; write a whole number",
            unit.name.to_ascii_lowercase()
        ))
    })?;
    Ok(Some(exact))
}

/// Converts the pairs of a number and a unit in `INTERVAL '1 day 1.5 hours'`. `None` if none has a fraction.
fn convert_string(text: &str) -> Result<Option<String>, EngineError> {
    let outline = Outline::new(text);
    let mut pairs = Vec::new();
    let mut has_fraction = false;
    let mut start = 0;
    for index in outline.all() {
        let Some(unit) = Unit::from_keyword(outline.tokens[index].text) else {
            continue;
        };
        let written = literal(&outline, start..index);
        let exact = convert(&written, unit)?;
        has_fraction |= exact.is_some();
        pairs.push(match exact {
            Some(exact) => format!("{} {}", exact.count, exact.unit.name),
            None => format!("{written} {}", unit.name),
        });
        start = index + 1;
    }
    Ok((has_fraction && start == outline.tokens.len()).then(|| pairs.join(" ")))
}

/// Reads `INTERVAL 1.5 HOUR`, whose keyword is at `index`.
fn after_keyword(outline: &Outline<'_>, index: usize) -> Option<Length> {
    // A column can be called `interval`.
    let is_column = outline.is_any_keyword(index + 1, &["as", "from", "and", "or"])
        || ",)*/=<>".chars().any(|c| outline.is_symbol(index + 1, c));
    if is_column {
        return None;
    }

    let mut unit_index = product_after(outline, index + 1).end;
    while outline.is_symbol(unit_index, '+') || outline.is_symbol(unit_index, '-') {
        unit_index = product_after(outline, unit_index + 1).end;
    }
    Some(Length {
        count: index + 1..unit_index,
        unit: Unit::from_keyword(outline.tokens.get(unit_index)?.text)?,
        unit_index,
        affixes: ("", ""),
    })
}

/// Reads a call such as `toIntervalHour(1.5)`, `addHours(time, 1.5)` or `dateAdd(hour, 1.5, time)`.
fn in_call(outline: &Outline<'_>, index: usize) -> Option<Length> {
    let function = outline.function(index)?;
    for (before, after, position) in NAMED_UNITS {
        let name = function.strip_prefix(&before.to_ascii_lowercase());
        if let Some(unit) = name.and_then(Unit::from_name) {
            return Some(Length {
                count: outline.arguments(index).get(position)?.clone(),
                unit,
                unit_index: index,
                affixes: (before, after),
            });
        }
    }

    let (unit_position, count_position, quote) = match function.as_str() {
        "tointerval" => (1, 0, "'"),
        name if SHIFTS.contains(&name) => (0, 1, ""),
        _ => return None,
    };
    let arguments = outline.arguments(index);
    let unit = arguments
        .get(unit_position)
        .filter(|unit| unit.len() == 1)?;
    Some(Length {
        count: arguments.get(count_position)?.clone(),
        unit: Unit::from_keyword(&outline.tokens[unit.start].value())?,
        unit_index: unit.start,
        affixes: (quote, quote),
    })
}

/// The text of the tokens without spaces, quotes and enclosing brackets. It is a number only if they are a literal.
fn literal(outline: &Outline<'_>, span: Span) -> String {
    let mut span = outline.without_brackets(span);
    let mut text = String::new();
    if span.len() > 1 && outline.is_symbol(span.start, '-') {
        text.push('-');
        span = outline.without_brackets(span.start + 1..span.end);
    }
    for token in &outline.tokens[span] {
        match token.kind {
            TokenKind::String => text.push_str(&token.value()),
            _ => text.push_str(token.text),
        }
    }
    text
}
