//! Dates and times outside the range of `Date` and `DateTime`, which wrap around before 1970 and after 2105.
//!
//! The wide types do not suit all functions, and clients expect the narrow ones. So the conversions of a point's time
//! become wide only in a statement that reads such a distant point.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{Datelike, NaiveDate};
use sql_syntax::{TokenKind, tokenize};

use super::Rewriter;
use super::casts::Cast;
use super::comparisons::is_clock;
use super::corrections::Rule;
use super::interval::DAY;
use super::operands::{operand_after, operand_before, product_after};
use super::outline::{Outline, Span};
use super::times::{Times, is_interval};
use super::types::{self, base_type};
use crate::statement::Statement;

/// Both narrow types hold these years.
const NARROW_YEARS: Range<i32> = 1970..2106;

/// A time in other years is only a bound for all points, and would overflow in a comparison with them.
const YEARS_OF_POINTS: Range<i32> = 1678..2262;
/// A `Date32` can hold earlier years, but ClickHouse does not parse them as one.
const FIRST_PARSED_YEAR: i32 = 1900;

/// The beginnings of the names, in lower case, that can convert or round a time to a narrow type.
#[rustfmt::skip]
const NARROWING_PREFIXES: [&str; 7] = ["date", "todate", "tostartof", "tomonday", "tolastdayof", "time_bucket", "timeslot"];

/// The time before which a point is distant for this statement, in nanoseconds; `None` if it narrows no time.
#[must_use]
pub fn first_narrow_time(
    statement: &Statement<'_>,
    parameters: &BTreeMap<String, String>,
) -> Option<i64> {
    let words: Vec<_> = tokenize(statement.body)
        .map(|token| token.value().to_ascii_lowercase())
        .collect();
    let narrows = |word: &String| NARROWING_PREFIXES.iter().any(|it| word.starts_with(it));
    if !words.iter().any(narrows) {
        return None;
    }

    // A sensor without a clock writes in the first days of 1970, whose week or local day can begin in 1969.
    let rounds_back = |word: &str| {
        (word.contains('/') && word.len() > 1)
            || ["week", "monday", "timezone"]
                .iter()
                .any(|it| word.contains(it))
    };
    let mut texts = (words.iter().chain(parameters.values()))
        .map(String::as_str)
        .chain(statement.setting_names());
    Some(if texts.any(rounds_back) { 8 * DAY } else { 0 })
}

/// Returns true if the statement may now have a `Date32`.
pub(super) fn rewrite(
    rewriter: &mut Rewriter<'_>,
    times: &Times<'_>,
    has_distant_points: bool,
) -> bool {
    let outline = rewriter.outline;
    let mut has_wide_dates = has_distant_points;
    for index in outline.outside_apply() {
        let Some(conversion) = Conversion::at(outline, index) else {
            continue;
        };

        let value = conversion.value.clone();
        let text = rewriter.literal_text(value.clone());
        let year = text.as_deref().and_then(year_of);
        let is_distant = match text {
            Some(_) => {
                year.is_some_and(|it| YEARS_OF_POINTS.contains(&it) && !NARROW_YEARS.contains(&it))
            }
            None => has_distant_points,
        };
        let may_be_distant = conversion.is_standard_date
            && ((text.is_none() && !is_recent(rewriter, times, value.clone()))
                || is_far_shift(outline, conversion.following(outline)));
        let is_wide = is_distant || (may_be_distant && rewriter.corrects(Rule::WideDate, value));
        if is_wide {
            if conversion.is_date && year.is_some_and(|year| year < FIRST_PARSED_YEAR) {
                (rewriter.edits).wrap(conversion.value.clone(), "toDateTime64(", ", 0)");
            }
            conversion.widen(rewriter);
            has_wide_dates |= conversion.is_date;
        }
    }
    has_wide_dates
}

/// ClickHouse subtracts only narrow dates from each other. The others become their numbers of days.
pub(super) fn subtract_wide_dates(rewriter: &mut Rewriter<'_>) {
    let outline = rewriter.outline;
    let is_difference = |&index: &usize| {
        outline.is_symbol(index, '-')
            && !outline.is_operand(index)
            && !outline.is_symbol(index + 1, '>')
            && !outline.is_kind(index + 1, TokenKind::Number)
            && !is_interval(outline, index + 1)
    };
    let probes: Vec<_> = (outline.outside_apply().into_iter())
        .filter(is_difference)
        .map(|index| {
            vec![
                operand_before(outline, index),
                product_after(outline, index + 1),
            ]
        })
        .collect();

    types::inspect(rewriter, &probes, "Date32", |rewriter, number, types| {
        let names: Vec<_> = types.iter().map(|name| base_type(name)).collect();
        if matches!(
            names[..],
            ["Date32", "Date" | "Date32"] | ["Date", "Date32"]
        ) {
            for operand in &probes[number] {
                rewriter.edits.wrap(operand.clone(), "toInt32(", ")");
            }
        }
    });
}

fn year_of(text: &str) -> Option<i32> {
    let (date, _) = NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()?;
    // chrono also accepts a short year, which ClickHouse reads in another way.
    (text.find('-') == Some(4)).then(|| date.year())
}

/// Returns true if the value is the present, or the time of a point with at most a rounding.
fn is_recent(rewriter: &Rewriter<'_>, times: &Times<'_>, value: Span) -> bool {
    let outline = rewriter.outline;
    let value = outline.without_brackets(value);
    let is_shifted = value.clone().any(|index| is_far_shift(outline, index));
    !is_shifted && (is_clock(outline, value.start) || times.is_time(value, &rewriter.edits))
}

/// Returns true if the operator or function at `index` may move a time by decades.
fn is_far_shift(outline: &Outline<'_>, index: usize) -> bool {
    let name = outline.tokens.get(index).map_or("", |token| token.text);
    let mut length = if matches!(name, "+" | "-") {
        operand_after(outline, index + 1)
    } else if name.starts_with("add") || name.starts_with("subtract") {
        index..outline.call_end(index)
    } else {
        return false;
    };

    length.any(|index| {
        let token = &outline.tokens[index];
        token.text.to_ascii_lowercase().contains("year")
            || (token.kind == TokenKind::Number && token.text.len() > 2)
    })
}

enum Form {
    /// With the token of its type.
    Cast(usize),
    /// `DATE '…'` or `TIMESTAMP '…'`, with the token of its keyword.
    Literal(usize),
    /// With the token of its name.
    Call(usize),
}

/// A conversion to a narrow type.
struct Conversion {
    form: Form,
    value: Span,
    is_date: bool,
    /// Whether it is a cast or a literal of `date` in the standard's spelling.
    is_standard_date: bool,
}

impl Conversion {
    fn at(outline: &Outline<'_>, index: usize) -> Option<Self> {
        let (form, name, value) = if let Some(cast) = Cast::at(outline, index) {
            let name = outline.tokens.get(cast.data_type)?.value();
            (Form::Cast(cast.data_type), name, cast.value(outline))
        } else if outline.call(index).is_some() && !outline.is_symbol(index.wrapping_sub(1), ':') {
            let value = outline.arguments(index).into_iter().next()?;
            (Form::Call(index), outline.name(index)?, value)
        } else if outline.is_kind(index + 1, TokenKind::String) {
            (
                Form::Literal(index),
                outline.name(index)?,
                index + 1..index + 2,
            )
        } else {
            return None;
        };

        let is_date = match (name.to_ascii_lowercase().as_str(), &form) {
            ("date", _) | ("todate", Form::Call(_)) => true,
            ("datetime", Form::Cast(_)) | ("todatetime", Form::Call(_)) => false,
            // A rule for casts has already widened those with a fraction, and all others but literals.
            ("timestamp", Form::Cast(_) | Form::Literal(_)) => false,
            _ => return None,
        };
        Some(Self {
            is_standard_date: is_date && !matches!(form, Form::Call(_)) && name != "Date",
            form,
            value,
            is_date,
        })
    }

    /// The token after it.
    fn following(&self, outline: &Outline<'_>) -> usize {
        match self.form {
            // The bracket of `CAST` follows the type.
            Form::Cast(name) => name + 1 + usize::from(self.value.end + 1 == name),
            Form::Literal(name) => name + 2,
            Form::Call(name) => outline.call_end(name),
        }
    }

    fn widen(&self, rewriter: &mut Rewriter<'_>) {
        let outline = rewriter.outline;
        let (Form::Cast(name) | Form::Literal(name) | Form::Call(name)) = self.form;
        // Another rule has chosen a type, or `DateTime` has a precision.
        let has_precision = matches!(self.form, Form::Cast(_))
            && outline.is_symbol(name + 1, '(')
            && outline.is_kind(name + 2, TokenKind::Number);
        if rewriter.edits.is_replaced(name) || has_precision {
            return;
        }

        let (wide_type, precision) = if self.is_date {
            ("Date32", "")
        } else {
            ("DateTime64", ", 0")
        };
        match self.form {
            Form::Literal(_) => {
                let text = rewriter.text(self.value.clone());
                let call = format!("to{wide_type}({text}{precision})");
                rewriter.edits.replace_all(name..name + 2, &call);
            }
            Form::Call(_) if outline.is_kind(self.value.end + 1, TokenKind::Number) => {}
            Form::Call(_) => {
                rewriter.edits.replace(name, &format!("to{wide_type}"));
                let end = outline.tokens[self.value.end].text;
                (rewriter.edits).replace(self.value.end, &format!("{precision}{end}"));
            }
            Form::Cast(_) if outline.is_symbol(name + 1, '(') => {
                rewriter.edits.replace_all(name..name + 2, "DateTime64(0,");
            }
            Form::Cast(_) => {
                let wide_type = if self.is_date {
                    "Date32"
                } else {
                    "DateTime64(0)"
                };
                if outline.is_kind(name, TokenKind::String) {
                    rewriter.edits.replace(name, &format!("'{wide_type}'"));
                } else {
                    rewriter.edits.replace(name, wide_type);
                }
            }
        }
    }
}
