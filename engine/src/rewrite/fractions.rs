//! Literal intervals with a fraction, which ClickHouse cuts off.
//!
//! Each becomes a whole number of a smaller unit, or is refused. Whole and computed lengths stay as they are.

use sql_protocol::EngineError;
use sql_syntax::{Token, TokenKind, quote_string};

use super::interval::{Decimal, Interval, Unit};
use super::outline::{Outline, Span};
use super::{Rewriter, refusal};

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
        let is_interval =
            outline.is_keyword(index, "interval") && !outline.is_symbol(index.wrapping_sub(1), '.');
        if is_interval
            && outline.is_kind(index + 1, TokenKind::String)
            && let Some(text) = convert_string(&outline.tokens[index + 1].value())?
        {
            rewriter.edits.replace(index + 1, &quote_string(&text));
            continue;
        }

        let length = if is_interval {
            after_keyword(outline, index)
        } else {
            in_call(outline, index)
        };
        if let Some(length) = length
            && let Some(exact) = convert(&literal(outline, length.count.clone()), length.unit)?
        {
            let (before, after) = length.affixes;
            let unit = format!("{before}{}{after}", exact.unit.name);
            rewriter.edits.replace(length.unit_index, &unit);
            (rewriter.edits).replace_all(length.count, &exact.count.to_string());
        }
    }
    Ok(())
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
    let is_in_literal = |token: &Token<'_>| {
        token.kind == TokenKind::String
            || (token.text).starts_with(|c: char| c.is_ascii_digit() || "()+-.".contains(c))
    };
    let unit_index = (index + 1..outline.tokens.len())
        .find(|&following| !is_in_literal(&outline.tokens[following]))?;
    Some(Length {
        count: index + 1..unit_index,
        unit: Unit::from_keyword(outline.tokens[unit_index].text)?,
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
