//! The functions that round a time down to a bucket.
//!
//! ClickHouse counts buckets of hours from each midnight, so all have their length only if it divides a day. It also
//! knows `date_bin` and `time_bucket`, but only as other names of `toStartOfInterval`, with the time first.

use std::fmt;

use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::outline::Span;
use super::times::{Times, is_interval};
use super::{Rewriter, refusal};

const SECOND: i64 = 1_000_000_000;
/// Weeks are counted from this time, in nanoseconds since 1970.
const FIRST_MONDAY: i64 = 4 * 86_400 * SECOND;

/// Each unit with its abbreviations in a string, and its length in nanoseconds if that is fixed.
const UNITS: [(&str, &[&str], Option<i64>); 11] = [
    ("nanosecond", &["ns"], Some(1)),
    ("microsecond", &["us"], Some(1_000)),
    ("millisecond", &["ms"], Some(1_000_000)),
    ("second", &["s", "sec", "secs"], Some(SECOND)),
    ("minute", &["m", "min", "mins"], Some(60 * SECOND)),
    ("hour", &["h", "hr", "hrs"], Some(3600 * SECOND)),
    ("day", &["d"], Some(86_400 * SECOND)),
    ("week", &["w"], Some(604_800 * SECOND)),
    ("month", &["mon", "mons"], None),
    ("quarter", &[], None),
    ("year", &["y"], None),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Interval {
    count: i64,
    unit: &'static str,
}

impl Interval {
    fn new(count: &str, unit: &str) -> Option<Self> {
        let unit = unit.to_ascii_lowercase();
        let singular = unit.strip_suffix('s').unwrap_or(&unit);
        Some(Self {
            count: count.trim().parse().ok()?,
            unit: UNITS.iter().find(|(name, ..)| *name == singular)?.0,
        })
    }

    /// Reads text such as `5 minutes` or `5m`.
    fn parse(text: &str) -> Option<Self> {
        let (count, unit) = text.split_at(text.find(char::is_alphabetic)?);
        let unit = unit.trim();
        let abbreviated = UNITS.iter().find(|(_, short, _)| short.contains(&unit));
        Self::new(count, abbreviated.map_or(unit, |(name, ..)| *name))
    }

    fn nanoseconds(self) -> Option<i64> {
        let (.., length) = UNITS.iter().find(|(name, ..)| *name == self.unit)?;
        self.count.checked_mul((*length)?)
    }

    /// The same length in a unit whose buckets are counted from 1970.
    fn evenly_counted(self) -> Self {
        let (count, unit) = match self.count {
            hours if self.unit != "hour" || hours <= 0 || 24 % hours == 0 => return self,
            hours if hours % 24 == 0 => (hours / 24, "day"),
            hours => (hours.saturating_mul(60), "minute"),
        };
        Self { count, unit }
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "INTERVAL {} {}", self.count, self.unit)
    }
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    let times = Times::new(outline);
    for index in outline.all() {
        let may_start_with_length = match outline.function(index).as_deref() {
            Some("tostartofinterval") => false,
            Some("date_bin" | "time_bucket") => true,
            _ => continue,
        };
        let arguments = outline.arguments(index);
        let [first, second, rest @ ..] = arguments.as_slice() else {
            continue;
        };
        if may_start_with_length && !times.is_time(first.clone(), &rewriter.edits) {
            if let Some(length) = read_interval(rewriter, first.clone())? {
                put_time_first(rewriter, index, length, second.clone(), rest)?;
                continue;
            }
            if is_interval(outline, first.start) || outline.is_kind(first.start, TokenKind::String)
            {
                return Err(refusal(
                    "the length of a bucket must be one whole number and one unit, such as INTERVAL 90 MINUTE",
                ));
            }
        }
        if let Some(length) = read_interval(rewriter, second.clone())?
            && length.evenly_counted() != length
        {
            let length = length.evenly_counted().to_string();
            rewriter.edits.replace_all(second.clone(), &length);
        }
    }
    Ok(())
}

/// The type of a constant and its value as text.
fn evaluate(
    rewriter: &mut Rewriter<'_>,
    span: Span,
) -> Result<Option<(String, String)>, EngineError> {
    let value = rewriter.text(span.clone());
    let query = rewriter.query_at(
        span.start,
        &format!("toTypeName({value}), toString({value})"),
    );
    Ok(rewriter.ask(query)?.and_then(|row| {
        let (data_type, text) = row.trim_end().split_once('\t')?;
        Some((data_type.to_owned(), text.to_owned()))
    }))
}

fn read_interval(rewriter: &mut Rewriter<'_>, span: Span) -> Result<Option<Interval>, EngineError> {
    let written = match &rewriter.outline.tokens[span.clone()] {
        [keyword, count, unit] if keyword.is_keyword("interval") => {
            Interval::new(count.text, unit.text)
        }
        [text] if text.kind == TokenKind::String => return Ok(Interval::parse(&text.value())),
        // PostgreSQL's `'5 minutes'::interval`.
        [text, colon, _, keyword] if colon.is_symbol(':') && keyword.is_keyword("interval") => {
            Interval::parse(&text.value())
        }
        _ => None,
    };
    if written.is_some() {
        return Ok(written);
    }
    let value = evaluate(rewriter, span)?;
    Ok(value.and_then(
        |(data_type, text)| match data_type.strip_prefix("Interval") {
            Some(unit) => Interval::new(&text, unit),
            None => Interval::parse(&text).filter(|_| data_type == "String"),
        },
    ))
}

/// Turns `function(length, time, rest)`, whose name is at `index`, into a call of `toStartOfInterval`.
fn put_time_first(
    rewriter: &mut Rewriter<'_>,
    index: usize,
    length: Interval,
    time: Span,
    rest: &[Span],
) -> Result<(), EngineError> {
    let unsupported = || {
        refusal(
            "date_bin and time_bucket take a positive length, a time, and at most one constant: a time zone, an origin, \
             or an offset if the length is fixed",
        )
    };
    let plain = |arguments: &str| {
        let length = length.evenly_counted();
        ("toStartOfInterval(", format!(", {length}{arguments})"))
    };
    let (before, after) = match rest {
        _ if length.count <= 0 => return Err(unsupported()),
        [] => plain(""),
        [third] => match (
            read_alignment(rewriter, third.clone())?,
            length.nanoseconds(),
        ) {
            (Some(Alignment::Zone), _) => plain(&format!(", {}", rewriter.text(third.clone()))),
            (Some(Alignment::Offset(offset)), Some(nanoseconds)) if length.unit == "week" => {
                shifted(nanoseconds, offset.saturating_add(FIRST_MONDAY))
            }
            (Some(Alignment::Origin(shift) | Alignment::Offset(shift)), Some(nanoseconds)) => {
                shifted(nanoseconds, shift)
            }
            (Some(Alignment::Origin(origin)), None) => plain(&format!(
                ", fromUnixTimestamp64Nano(toInt64({origin}), 'UTC')"
            )),
            _ => return Err(unsupported()),
        },
        _ => return Err(unsupported()),
    };
    let end = rewriter.outline.partner(index + 1) + 1;
    rewriter.edits.replace_all(index..time.start, before);
    rewriter.edits.replace_all(time.end..end, &after);
    Ok(())
}

/// Where buckets start. The numbers are nanoseconds.
enum Alignment {
    Zone,
    Origin(i64),
    Offset(i64),
}

fn read_alignment(
    rewriter: &mut Rewriter<'_>,
    span: Span,
) -> Result<Option<Alignment>, EngineError> {
    if let Some(offset) = read_interval(rewriter, span.clone())? {
        return Ok(offset.nanoseconds().map(Alignment::Offset));
    }
    match evaluate(rewriter, span.clone())? {
        Some((data_type, text))
            if data_type == "String" && text.starts_with(char::is_alphabetic) =>
        {
            return Ok(Some(Alignment::Zone));
        }
        Some((data_type, _)) if data_type == "String" || data_type.starts_with("Date") => {}
        _ => return Ok(None),
    }
    let origin = rewriter.text(span.clone());
    let nanoseconds = format!("toUnixTimestamp64Nano(toDateTime64({origin}, 9, 'UTC'))");
    let answer = rewriter.ask(rewriter.query_at(span.start, &nanoseconds))?;
    Ok(answer.and_then(|row| row.trim().parse().ok().map(Alignment::Origin)))
}

/// The text around a time for buckets of `length` nanoseconds, of which one starts `shift` after 1970. ClickHouse's own
/// argument for an origin refuses the times before it.
fn shifted(length: i64, shift: i64) -> (&'static str, String) {
    let (count, unit) = match length % SECOND {
        0 => (length / SECOND, "second"),
        _ => (length, "nanosecond"),
    };
    let interval = Interval { count, unit };
    match shift.rem_euclid(length) {
        0 => ("toStartOfInterval(", format!(", {interval})")),
        shift => (
            "addNanoseconds(toStartOfInterval(subtractNanoseconds(",
            format!(", {shift}), {interval}), {shift})"),
        ),
    }
}
