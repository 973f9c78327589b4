//! The functions that round a time down to a bucket.
//!
//! ClickHouse counts buckets of hours from each midnight, so all have their length only if it divides a day. It also
//! knows `date_bin` and `time_bucket`, but only as other names of `toStartOfInterval`, with the time first. Buckets of
//! minutes and shorter units ignore their time zone there.

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_string};

use super::interval::{DAY, Decimal, HOUR, Interval, SECOND, Unit};
use super::outline::Span;
use super::times::{Times, is_interval};
use super::{Rewriter, refusal};

/// Weeks are counted from this time, in nanoseconds since 1970.
const FIRST_MONDAY: i64 = 4 * DAY;
/// Since 1980, every time zone has been a multiple of this away from UTC.
const ZONE_STEP: i64 = HOUR / 4;

/// The text before and after a time that makes it its bucket.
type Rounding = (String, String);

/// The same length in a unit whose buckets are counted from 1970.
fn evenly_counted(length: Interval) -> Interval {
    let (count, unit) = match length.count {
        hours if length.unit != Unit::HOUR || hours <= 0 || 24 % hours == 0 => return length,
        hours if hours % 24 == 0 => (hours / 24, Unit::DAY),
        hours => (hours.saturating_mul(60), Unit::MINUTE),
    };
    Interval { count, unit }
}

/// Returns true if `toStartOfInterval` would count these buckets in UTC, although they can begin at other times in a zone.
fn is_misaligned_in_zones(length: Interval) -> bool {
    let one_unit = Interval { count: 1, ..length };
    let is_short_unit = one_unit.nanoseconds().is_some_and(|unit| unit < HOUR);
    let follows_clocks =
        |ns: i64| ns > 0 && (DAY % ns == 0 || ns % HOUR == 0) && ZONE_STEP % ns != 0;
    is_short_unit && length.nanoseconds().is_some_and(follows_clocks)
}

pub(super) fn rewrite(rewriter: &mut Rewriter<'_>, times: &Times<'_>) -> Result<(), EngineError> {
    let outline = rewriter.outline;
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
                    "the length of a bucket must be one number and one unit, such as INTERVAL 90 MINUTE, and a fraction \
                     must be a whole number of a smaller unit",
                ));
            }
        }

        let Some(length) = read_interval(rewriter, second.clone())? else {
            continue;
        };
        if (may_start_with_length || is_misaligned_in_zones(length))
            && let [third] = rest
            && let Some(Alignment::Zone(_)) = read_alignment(rewriter, third.clone())?
        {
            put_time_first(rewriter, index, length, first.clone(), rest)?;
        } else if evenly_counted(length) != length {
            let length = evenly_counted(length).to_string();
            rewriter.edits.replace_all(second.clone(), &length);
        }
    }
    Ok(())
}

pub(super) fn read_interval(
    rewriter: &mut Rewriter<'_>,
    span: Span,
) -> Result<Option<Interval>, EngineError> {
    let exact =
        |count: &str, unit: &str| Interval::exact(&Decimal::parse(count)?, Unit::from_name(unit)?);
    let written = match &rewriter.outline.tokens[span.clone()] {
        [keyword, count, unit] if keyword.is_keyword("interval") => exact(count.text, unit.text),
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
    let value = rewriter.evaluate(span)?;
    Ok(value.and_then(
        |(data_type, text)| match data_type.strip_prefix("Interval") {
            Some(unit) => exact(&text, unit),
            None if data_type == "String" => Interval::parse(&text),
            None => None,
        },
    ))
}

/// Turns `function(length, time, rest)` or `function(time, length, rest)`, whose name is at `index`, into a call of
/// `toStartOfInterval`.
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
    let (mut before, mut after) = match rest {
        _ if length.count <= 0 => return Err(unsupported()),
        [] => plain(length, ""),
        [third] => match (
            read_alignment(rewriter, third.clone())?,
            length.nanoseconds(),
        ) {
            (Some(Alignment::Zone(zone)), _) if is_unaffected_by_zone(rewriter, length, &zone)? => {
                plain(length, &format!(", {}", quote_string(&zone)))
            }
            (Some(Alignment::Zone(zone)), _) => in_zone(length, &zone),
            (Some(Alignment::Offset(offset)), Some(nanoseconds)) if length.unit == Unit::WEEK => {
                shifted(nanoseconds, offset.saturating_add(FIRST_MONDAY))
            }
            (Some(Alignment::Origin(shift) | Alignment::Offset(shift)), Some(nanoseconds)) => {
                shifted(nanoseconds, shift)
            }
            (Some(Alignment::Origin(origin)), None) => plain(
                length,
                &format!(", fromUnixTimestamp64Nano(toInt64({origin}), 'UTC')"),
            ),
            _ => return Err(unsupported()),
        },
        _ => return Err(unsupported()),
    };

    // The other arguments are replaced by their values, but an alias that they define may be used elsewhere.
    let outline = rewriter.outline;
    for argument in outline.arguments(index) {
        let defines_alias = outline
            .level(argument.clone())
            .any(|it| outline.is_keyword(it, "as"));
        if defines_alias && argument != time {
            before = format!("tupleElement(tuple({before}");
            after = format!("{after}, {}), 1)", rewriter.text(argument));
        }
    }

    let end = outline.partner(index + 1) + 1;
    rewriter.edits.replace_all(index..time.start, &before);
    rewriter.edits.replace_all(time.end..end, &after);
    Ok(())
}

/// Where buckets start. The numbers are nanoseconds.
enum Alignment {
    Zone(String),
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
    let value = match &rewriter.outline.tokens[span.clone()] {
        // A question would make planning slower.
        [text] if text.kind == TokenKind::String => {
            Some(("String".to_owned(), text.value().into_owned()))
        }
        _ => rewriter.evaluate(span.clone())?,
    };
    match value {
        Some((data_type, text))
            if data_type == "String" && text.starts_with(char::is_alphabetic) =>
        {
            return Ok(Some(Alignment::Zone(text)));
        }
        Some((data_type, _)) if data_type == "String" || data_type.starts_with("Date") => {}
        _ => return Ok(None),
    }
    let origin = rewriter.text(span.clone());
    let nanoseconds = format!("toUnixTimestamp64Nano(toDateTime64({origin}, 9, 'UTC'))");
    let answer = rewriter.ask(rewriter.query_at(span.start, &nanoseconds))?;
    Ok(answer.and_then(|row| row.trim().parse().ok().map(Alignment::Origin)))
}

/// `arguments` follow the length in the call of `toStartOfInterval`.
fn plain(length: Interval, arguments: &str) -> Rounding {
    let after = format!(", {}{arguments})", evenly_counted(length));
    ("toStartOfInterval(".to_owned(), after)
}

/// Returns true if buckets shorter than an hour are the same in a zone as in UTC, because the zone's offsets since 1980
/// are multiples of their length. The plain form then serves, and conditions on it limit the rows that are read.
fn is_unaffected_by_zone(
    rewriter: &mut Rewriter<'_>,
    length: Interval,
    zone: &str,
) -> Result<bool, EngineError> {
    let may_be = |ns: &i64| *ns < HOUR && HOUR % ns == 0 && ns % SECOND == 0 && ZONE_STEP % ns != 0;
    let Some(nanoseconds) = length
        .nanoseconds()
        .filter(may_be)
        .filter(|_| zone != "UTC")
    else {
        return Ok(false);
    };

    let offset = format!(
        "timeZoneOffset(toDateTime(toUInt32(week * 604800), {}))",
        quote_string(zone)
    );
    let seconds = nanoseconds / SECOND;
    let answer = rewriter.ask(format!(
        "SELECT arrayAll(week -> {offset} % {seconds} = 0, range(522, 3600))"
    ))?;
    Ok(answer.is_some_and(|row| row.trim() == "1"))
}

/// Buckets that start at the zone's midnight if they divide a day or are whole days, whatever their unit.
fn in_zone(length: Interval, zone: &str) -> Rounding {
    let zone_argument = format!(", {}", quote_string(zone));
    let is_calendar = length.unit == Unit::DAY || length.unit == Unit::WEEK;
    let nanoseconds = match length.nanoseconds() {
        Some(nanoseconds) if !is_calendar && zone != "UTC" => nanoseconds,
        _ => return plain(length, &zone_argument),
    };
    let hours = |count| Interval {
        count,
        unit: Unit::HOUR,
    };
    if nanoseconds % HOUR == 0 {
        return plain(hours(nanoseconds / HOUR), &zone_argument);
    }
    if DAY % nanoseconds != 0 || ZONE_STEP % nanoseconds == 0 {
        return plain(length, &zone_argument);
    }

    // These subdivide the shortest buckets of hours that they fit into, which follow the zone's clocks.
    let outer = (1..24).find(|count| count * HOUR % nanoseconds == 0);
    let outer = hours(outer.unwrap_or(24));
    let Interval { count, unit } = Interval::from_nanoseconds(nanoseconds);
    let unit = unit.name;
    let start = format!("toStartOfInterval(t, {outer}{zone_argument})");
    // Below seconds, `dateDiff` counts the difference of two zones.
    let since_1970 = |time: &str| format!("toUnixTimestamp64Nano(toDateTime64({time}, 9))");
    let elapsed = format!("{} - {}", since_1970("t"), since_1970(&start));
    // The time may define an alias, and so cannot be repeated.
    let before =
        format!("arrayMap(t -> add{unit}s({start}, intDiv({elapsed}, {nanoseconds}) * {count}), [");
    (before, "])[1]".to_owned())
}

/// Buckets of `length` nanoseconds, of which one starts `shift` after 1970. ClickHouse's own argument for an origin
/// refuses the times before it.
fn shifted(length: i64, shift: i64) -> Rounding {
    let interval = Interval::from_nanoseconds(length);
    match shift.rem_euclid(length) {
        0 => plain(interval, ""),
        shift => (
            "addNanoseconds(toStartOfInterval(subtractNanoseconds(".to_owned(),
            format!(", {shift}), {interval}), {shift})"),
        ),
    }
}
