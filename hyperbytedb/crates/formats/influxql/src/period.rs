//! Recurring periods: fixed durations and calendar months.

use std::fmt;

use crate::duration::{
    DurationError, format_duration, format_months, parse_duration, parse_months,
};
use crate::interval::MEAN_MONTH_NANOS;

/// The length of `GROUP BY time(…)` intervals, or of the time between two runs of a continuous query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Period {
    /// In nanoseconds.
    Fixed(i64),
    /// Calendar months, whose lengths differ.
    Months(u32),
}

impl Period {
    /// Parses a duration such as `90m`, or months and years such as `3mo` and `1y`.
    pub(crate) fn parse(text: &str) -> Result<Self, DurationError> {
        match parse_months(text) {
            Some(months) => Ok(Period::Months(months)),
            None => parse_duration(text).map(Period::Fixed),
        }
    }

    /// The length in nanoseconds; for months, their mean length.
    #[must_use]
    pub fn mean_nanos(self) -> i64 {
        match self {
            Period::Fixed(nanoseconds) => nanoseconds,
            Period::Months(months) => MEAN_MONTH_NANOS.saturating_mul(i64::from(months)),
        }
    }

    /// The longer of two periods.
    #[must_use]
    pub fn longer(self, other: Self) -> Self {
        if other.mean_nanos() > self.mean_nanos() {
            other
        } else {
            self
        }
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Period::Fixed(nanoseconds) => f.write_str(&format_duration(*nanoseconds)),
            Period::Months(months) => f.write_str(&format_months(*months)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn period_round_trips_through_display() {
        for text in ["90m", "1w", "2mo", "1y"] {
            assert_eq!(
                Period::parse(text).map(|period| period.to_string()),
                Ok(text.into())
            );
        }
        let (month, days) = (Period::Months(1), Period::Fixed(MEAN_MONTH_NANOS / 2));
        assert_eq!((month.longer(days), days.longer(month)), (month, month));
    }
}
