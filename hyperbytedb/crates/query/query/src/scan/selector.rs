//! Decides which point a selector returns, for the reader and for the operators above it.

use std::cmp::Ordering;

/// Determines which point is selected. Ties are broken as in InfluxDB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SelectorRule {
    /// The smallest value; the earliest of equal values.
    Min,
    /// The largest value; the earliest of equal values.
    Max,
    /// The earliest point. Ties go to the largest value, except that `false` wins for booleans.
    First,
    /// The latest point. Ties go to the largest value.
    Last,
}

impl SelectorRule {
    /// Returns true if a point beats another, given how its time and value compare to the other's.
    #[inline]
    pub(crate) fn wins(self, time: Ordering, value: Ordering, is_boolean: bool) -> bool {
        match self {
            SelectorRule::Min => value.is_lt() || (value.is_eq() && time.is_lt()),
            SelectorRule::Max => value.is_gt() || (value.is_eq() && time.is_lt()),
            SelectorRule::First if is_boolean => time.is_lt() || (time.is_eq() && value.is_lt()),
            SelectorRule::First => time.is_lt() || (time.is_eq() && value.is_gt()),
            SelectorRule::Last => time.is_gt() || (time.is_eq() && value.is_gt()),
        }
    }
}
