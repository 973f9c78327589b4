//! Durations, time zones and the calendar. A time is a number of nanoseconds since 1970 in UTC.
//!
//! Calendar arithmetic in a time zone works on *clock times*: what the local clocks show, written as if it were a time
//! in UTC. [`Location::clock_at`] and [`Location::time_at`] convert between the two. Intermediate results are `i128`,
//! since they may lie outside the range of times.

use std::fmt;

use chrono::{DateTime, Datelike, NaiveDate, NaiveDateTime};
pub(crate) use points::calendar::{DAY_NS, SECOND_NS};
use time_zones::{ClockOffset, Zone};

use crate::error::{Error, Result};
use crate::value::{Record, Value};

/// 30.4375 days, a twelfth of the mean year.
const MONTH_NS: i64 = DAY_NS / 16 * 487;

/// A length of time. Months are kept apart, because their length varies. The two parts never have opposite signs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Duration {
    pub months: i64,
    pub nanoseconds: i64,
}

impl Duration {
    pub const ZERO: Self = Self::from_ns(0);

    pub const fn from_ns(nanoseconds: i64) -> Self {
        Self {
            months: 0,
            nanoseconds,
        }
    }

    /// Reads a duration literal with an optional minus sign.
    pub fn parse(text: &str) -> Option<Self> {
        let magnitude = text.strip_prefix('-');
        let parsed = Self::from(flux_syntax::parse_duration(magnitude.unwrap_or(text))?);
        Some(if magnitude.is_some() {
            parsed.negated()
        } else {
            parsed
        })
    }

    pub fn negated(self) -> Self {
        Self {
            months: self.months.saturating_neg(),
            nanoseconds: self.nanoseconds.saturating_neg(),
        }
    }

    pub fn is_negative(self) -> bool {
        self.months < 0 || self.nanoseconds < 0
    }

    /// The length with months of 30.4375 days. Saturates.
    pub fn approximate_ns(self) -> i64 {
        self.months
            .saturating_mul(MONTH_NS)
            .saturating_add(self.nanoseconds)
    }

    /// Adds the months by the calendar, ending at the last day of a shorter month, and then the rest. `None` on overflow.
    pub fn checked_add_to(self, time: i64) -> Option<i64> {
        i64::try_from(add_months(time, self.months) + i128::from(self.nanoseconds)).ok()
    }

    /// Like [`Duration::checked_add_to`], but stops at the ends of time.
    pub fn saturating_add_to(self, time: i64) -> i64 {
        saturate(add_months(time, self.months) + i128::from(self.nanoseconds))
    }
}

impl From<flux_syntax::Duration> for Duration {
    fn from(literal: flux_syntax::Duration) -> Self {
        Self {
            months: literal.months,
            nanoseconds: literal.nanoseconds,
        }
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MONTHS: &[(&str, i64)] = &[("y", 12), ("mo", 1)];
        const NANOSECONDS: &[(&str, i64)] = &[
            ("w", 7 * DAY_NS),
            ("d", DAY_NS),
            ("h", 3600 * SECOND_NS),
            ("m", 60 * SECOND_NS),
            ("s", SECOND_NS),
            ("ms", 1_000_000),
            ("us", 1000),
            ("ns", 1),
        ];
        if *self == Self::ZERO {
            return out.write_str("0ns");
        }
        if self.is_negative() {
            out.write_str("-")?;
        }
        for (amount, units) in [(self.months, MONTHS), (self.nanoseconds, NANOSECONDS)] {
            let mut left = amount.unsigned_abs();
            for (unit, size) in units {
                let size = size.unsigned_abs();
                if left >= size {
                    write!(out, "{}{unit}", left / size)?;
                    left %= size;
                }
            }
        }
        Ok(())
    }
}

/// Clamps to the range of times.
pub(crate) fn saturate(time: i128) -> i64 {
    i64::try_from(time).unwrap_or(if time < 0 { i64::MIN } else { i64::MAX })
}

/// The date and the time of day in UTC.
pub(crate) fn civil(time: i64) -> NaiveDateTime {
    DateTime::from_timestamp_nanos(time).naive_utc()
}

/// The number of months from January 1970 to the month of a time.
pub(crate) fn month_number(time: i64) -> i64 {
    let date = civil(time);
    i64::from(date.year() - 1970) * 12 + i64::from(date.month0())
}

/// The first moment of a month, counted as by [`month_number`]. Months far outside the range of times are clamped.
pub(crate) fn month_start(number: i64) -> i128 {
    let number = number.clamp(-120_000, 120_000);
    let first = NaiveDate::from_ymd_opt(
        1970 + number.div_euclid(12) as i32,
        number.rem_euclid(12) as u32 + 1,
        1,
    );
    i128::from(first.unwrap_or_default().to_epoch_days()) * i128::from(DAY_NS)
}

/// Keeps the day and the time of day, but ends at the last day of a shorter month.
fn add_months(time: i64, months: i64) -> i128 {
    if months == 0 {
        return time.into();
    }
    let from = month_number(time);
    let to = from.saturating_add(months);
    let elapsed = i128::from(time) - month_start(from);
    let start = month_start(to);
    let day = i128::from(DAY_NS);
    let last_day = (month_start(to.saturating_add(1)) - start) / day - 1;
    start + (elapsed / day).min(last_day) * day + elapsed % day
}

/// A time zone and a further offset. Scripts hold it as the record `{zone, offset}`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Location {
    /// `None` is UTC.
    zone: Option<Zone>,
    offset_ns: i64,
}

impl Location {
    /// Fails for an unknown zone.
    pub fn new(zone: &str, offset: Duration) -> Result<Self> {
        let zone = match zone {
            "" | "UTC" => None,
            name => Some(Zone::find(name).ok_or_else(|| {
                Error::script(format!(
                    "unknown time zone {name:?}; use a name such as \"Europe/Berlin\""
                ))
            })?),
        };
        Ok(Self {
            zone,
            offset_ns: offset.approximate_ns(),
        })
    }

    pub fn from_value(value: &Value) -> Result<Self> {
        if let Value::Record(record) = value
            && let (Some(Value::String(zone)), Some(Value::Duration(offset))) =
                (record.get("zone"), record.get("offset"))
        {
            return Self::new(zone, *offset);
        }
        Err(Error::script(
            "a location must be a record of zone and offset, such as timezone.location() returns",
        ))
    }

    pub fn to_value(self) -> Value {
        Value::Record(Record::from_pairs([
            ("zone", Value::from(self.zone.map_or("UTC", Zone::name))),
            ("offset", Value::Duration(Duration::from_ns(self.offset_ns))),
        ]))
    }

    /// How far the clocks are ahead of UTC, if that never changes.
    pub fn fixed_offset_ns(self) -> Option<i64> {
        self.zone.is_none().then_some(self.offset_ns)
    }

    /// How far the clocks are ahead of UTC at a time.
    pub fn offset_ns_at(self, time: i64) -> i64 {
        let zone_offset = self.zone.map_or(0, |zone| zone.offsets().offset(time));
        self.offset_ns.saturating_add(zone_offset)
    }

    /// What the clocks show at a time, as if that were a time in UTC.
    pub fn clock_at(self, time: i64) -> i64 {
        time.saturating_add(self.offset_ns_at(time))
    }

    /// The first time at which the clocks show `clock` or, if they skip it, something later.
    pub fn time_at(self, clock: i64) -> i64 {
        let clock = clock.saturating_sub(self.offset_ns);
        let Some(zone) = self.zone else { return clock };
        match zone.offsets().clock_offset(clock) {
            ClockOffset::Single(offset) => clock.saturating_sub(offset),
            ClockOffset::Repeated(change) => clock.saturating_sub(change.offset_before),
            ClockOffset::Skipped(change) => change.time,
        }
    }

    /// Moves the clock by a duration, so that `24h` is the same time on the next day.
    pub fn add(self, time: i64, duration: Duration) -> Result<i64> {
        let clock = duration.checked_add_to(self.clock_at(time));
        clock
            .map(|clock| self.time_at(clock))
            .ok_or_else(|| Error::script("the time is outside the years 1678 to 2261"))
    }

    /// The start of the window of length `unit` that contains a time. Weeks begin on Thursday, as the epoch does.
    pub fn truncate(self, time: i64, unit: Duration) -> Result<i64> {
        let clock = self.clock_at(time);
        let start = match (unit.months, unit.nanoseconds) {
            (0, every @ 1..) => clock.saturating_sub(clock.rem_euclid(every)),
            (every @ 1.., 0) => {
                saturate(month_start(month_number(clock).div_euclid(every) * every))
            }
            _ => {
                return Err(Error::script(
                    "the unit must be positive, and must not mix months with shorter units",
                ));
            }
        };
        Ok(self.time_at(start))
    }
}
