//! A length of time as a whole number of one unit, and the ways to write it.

use std::fmt;

pub(super) const SECOND: i64 = 1_000_000_000;
pub(super) const HOUR: i64 = 3600 * SECOND;
pub(super) const DAY: i64 = 24 * HOUR;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Size {
    Nanoseconds(i64),
    Months(i64),
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unit {
    /// As in the names of ClickHouse's functions.
    pub name: &'static str,
    /// Its abbreviations after `INTERVAL`, where `m` is a month.
    keywords: &'static [&'static str],
    /// Its abbreviations in the string of a bucket, where `m` is a minute.
    abbreviations: &'static [&'static str],
    size: Size,
}

#[rustfmt::skip]
static UNITS: [Unit; 11] = [
    Unit { name: "Nanosecond", keywords: &["ns"], abbreviations: &["ns"], size: Size::Nanoseconds(1) },
    Unit { name: "Microsecond", keywords: &["mcs"], abbreviations: &["us"], size: Size::Nanoseconds(1_000) },
    Unit { name: "Millisecond", keywords: &["ms"], abbreviations: &["ms"], size: Size::Nanoseconds(1_000_000) },
    Unit { name: "Second", keywords: &["s", "ss"], abbreviations: &["s", "sec", "secs"], size: Size::Nanoseconds(SECOND) },
    Unit { name: "Minute", keywords: &["mi", "n"], abbreviations: &["m", "min", "mins"], size: Size::Nanoseconds(60 * SECOND) },
    Unit { name: "Hour", keywords: &["h", "hh"], abbreviations: &["h", "hr", "hrs"], size: Size::Nanoseconds(HOUR) },
    Unit { name: "Day", keywords: &["d", "dd"], abbreviations: &["d"], size: Size::Nanoseconds(DAY) },
    Unit { name: "Week", keywords: &["wk", "ww"], abbreviations: &["w"], size: Size::Nanoseconds(7 * DAY) },
    Unit { name: "Month", keywords: &["m", "mm"], abbreviations: &["mon", "mons"], size: Size::Months(1) },
    Unit { name: "Quarter", keywords: &["q", "qq"], abbreviations: &[], size: Size::Months(3) },
    Unit { name: "Year", keywords: &["yy", "yyyy"], abbreviations: &["y"], size: Size::Months(12) },
];

impl Unit {
    pub const NANOSECOND: &'static Self = &UNITS[0];
    pub const SECOND: &'static Self = &UNITS[3];
    pub const MINUTE: &'static Self = &UNITS[4];
    pub const HOUR: &'static Self = &UNITS[5];
    pub const DAY: &'static Self = &UNITS[6];
    pub const WEEK: &'static Self = &UNITS[7];

    /// Reads the singular or the plural, in any case.
    pub fn from_name(name: &str) -> Option<&'static Self> {
        let singular = name.strip_suffix(['s', 'S']).unwrap_or(name);
        (UNITS.iter()).find(|unit| unit.name.eq_ignore_ascii_case(singular))
    }

    /// Reads any spelling that ClickHouse accepts after `INTERVAL`.
    pub fn from_keyword(keyword: &str) -> Option<&'static Self> {
        let keyword = keyword.to_ascii_lowercase();
        let abbreviated = UNITS.iter().find(|unit| unit.keywords.contains(&&*keyword));
        abbreviated.or_else(|| Self::from_name(keyword.trim_start_matches("sql_tsi_")))
    }

    /// How many of `smaller` make this unit, if that is always the same whole number.
    fn ratio(&self, smaller: &Self) -> Option<i64> {
        match (self.size, smaller.size) {
            (Size::Nanoseconds(whole), Size::Nanoseconds(part))
            | (Size::Months(whole), Size::Months(part))
                if whole % part == 0 =>
            {
                Some(whole / part)
            }
            _ => None,
        }
    }
}

/// A decimal number: `digits` times ten to the power of `exponent`. A float would not hold 0.1 exactly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Decimal {
    /// With the sign, and without final zeros.
    digits: String,
    exponent: i64,
}

impl Decimal {
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().replace('_', "");
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let magnitude = whole.strip_prefix(['+', '-']).unwrap_or(whole);
        let digits = format!("{magnitude}{fraction}");
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }

        let significant = digits.trim_end_matches('0');
        if significant.is_empty() {
            return Some(Self {
                digits: "0".to_owned(),
                exponent: 0,
            });
        }
        let shift = significant.len().abs_diff(digits.len());
        let shift = i64::try_from(shift).ok()? - i64::try_from(fraction.len()).ok()?;
        let sign = if whole.starts_with('-') { "-" } else { "" };
        Some(Self {
            digits: format!("{sign}{significant}"),
            exponent: exponent.parse::<i64>().ok()?.checked_add(shift)?,
        })
    }

    pub fn is_whole(&self) -> bool {
        self.exponent >= 0
    }

    /// The product, if it is whole and fits.
    fn times(&self, factor: i64) -> Option<i64> {
        let product = self
            .digits
            .parse::<i128>()
            .ok()?
            .checked_mul(factor.into())?;
        let power = 10_i128.checked_pow(self.exponent.unsigned_abs().try_into().ok()?)?;
        if self.is_whole() {
            product.checked_mul(power)?.try_into().ok()
        } else if product % power == 0 {
            (product / power).try_into().ok()
        } else {
            None
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Interval {
    pub count: i64,
    pub unit: &'static Unit,
}

impl Interval {
    /// The length in the largest unit, up to `unit`, of which it is a whole number.
    pub fn exact(count: &Decimal, unit: &Unit) -> Option<Self> {
        UNITS.iter().rev().find_map(|smaller| {
            Some(Self {
                count: count.times(unit.ratio(smaller)?)?,
                unit: smaller,
            })
        })
    }

    /// Reads the string of a bucket, such as `5 minutes` or `1.5h`.
    pub fn parse(text: &str) -> Option<Self> {
        let (count, name) = text.split_at(text.find(char::is_alphabetic)?);
        let name = name.trim();
        let abbreviated = UNITS.iter().find(|unit| unit.abbreviations.contains(&name));
        let unit = abbreviated.or_else(|| Unit::from_name(name))?;
        Self::exact(&Decimal::parse(count)?, unit)
    }

    /// In seconds, if they are whole.
    pub fn from_nanoseconds(length: i64) -> Self {
        match length % SECOND {
            0 => Self {
                count: length / SECOND,
                unit: Unit::SECOND,
            },
            _ => Self {
                count: length,
                unit: Unit::NANOSECOND,
            },
        }
    }

    /// `None` unless the length is fixed.
    pub fn nanoseconds(self) -> Option<i64> {
        self.count.checked_mul(self.unit.ratio(Unit::NANOSECOND)?)
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "INTERVAL {} {}", self.count, self.unit.name)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn thousandths_of_a_fixed_unit_keep_their_length(thousandths in -9_000_000..9_000_000_i64, unit in 1..8_usize) {
            let unit = &UNITS[unit];
            let sign = if thousandths < 0 { "-" } else { "" };
            let text = format!("{sign}{}.{:03} {}s", thousandths.abs() / 1000, thousandths.abs() % 1000, unit.name);
            let expected = unit.ratio(Unit::NANOSECOND).unwrap() / 1000 * thousandths;
            prop_assert_eq!(Interval::parse(&text).and_then(Interval::nanoseconds), Some(expected));
        }
    }
}
