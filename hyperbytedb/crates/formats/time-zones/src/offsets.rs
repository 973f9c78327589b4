//! The clock changes of a time zone, as a table that is quick enough to search for every row.

use jiff::tz::{Offset, TimeZone};

use crate::{SECOND_NS, to_timestamp};

/// The UTC offsets of a time zone over all times that InfluxDB supports, in nanoseconds.
#[derive(Debug, PartialEq, Eq)]
pub struct ZoneOffsets {
    /// The offset before the first change.
    initial_offset: i64,
    /// In chronological order.
    changes: Vec<ClockChange>,
}

/// A change of a zone's UTC offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockChange {
    /// The first time with `offset_after`, in nanoseconds since 1970.
    pub time: i64,
    /// In nanoseconds.
    pub offset_before: i64,
    /// In nanoseconds.
    pub offset_after: i64,
}

/// The UTC offset at which a zone's clocks show a certain local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockOffset {
    /// In nanoseconds.
    Single(i64),
    /// The local time occurs both before and after this change.
    Repeated(ClockChange),
    /// This change skips the local time.
    Skipped(ClockChange),
}

impl ZoneOffsets {
    pub(crate) fn new(rules: &TimeZone) -> Self {
        let start = to_timestamp(i64::MIN);
        let end = to_timestamp(i64::MAX);
        let initial_offset = to_nanoseconds(rules.to_offset(start));
        let transitions = rules
            .following(start)
            .take_while(|transition| transition.timestamp() <= end);

        let mut changes = Vec::new();
        let mut offset_before = initial_offset;
        for transition in transitions {
            let offset_after = to_nanoseconds(transition.offset());
            // Some transitions change only the abbreviation.
            if offset_after != offset_before {
                changes.push(ClockChange {
                    time: transition.timestamp().as_second() * SECOND_NS,
                    offset_before,
                    offset_after,
                });
            }
            offset_before = offset_after;
        }

        Self {
            initial_offset,
            changes,
        }
    }

    /// The UTC offset at a time, in nanoseconds.
    #[must_use]
    #[inline]
    pub fn offset(&self, time: i64) -> i64 {
        self.last_change_at(time)
            .map_or(self.initial_offset, |change| change.offset_after)
    }

    /// The last change at or before a time.
    #[must_use]
    #[inline]
    pub fn last_change_at(&self, time: i64) -> Option<&ClockChange> {
        let end = self.changes.partition_point(|change| change.time <= time);
        self.changes.get(end.checked_sub(1)?)
    }

    /// The changes after a time, in chronological order.
    #[must_use]
    #[inline]
    pub fn changes_after(&self, time: i64) -> &[ClockChange] {
        let start = self.changes.partition_point(|change| change.time <= time);
        &self.changes[start..]
    }

    /// The UTC offset of a local time. `clock` is that time in nanoseconds, written as if it were in UTC.
    #[must_use]
    pub fn clock_offset(&self, clock: i64) -> ClockOffset {
        let begun_changes = self.changes.partition_point(|change| {
            let lower_offset = change.offset_before.min(change.offset_after);
            change.time.saturating_add(lower_offset) <= clock
        });
        let Some(&change) = self.changes[..begun_changes].last() else {
            return ClockOffset::Single(self.initial_offset);
        };

        if clock < change.time.saturating_add(change.offset_before) {
            ClockOffset::Repeated(change)
        } else if clock < change.time.saturating_add(change.offset_after) {
            ClockOffset::Skipped(change)
        } else {
            ClockOffset::Single(change.offset_after)
        }
    }
}

fn to_nanoseconds(offset: Offset) -> i64 {
    i64::from(offset.seconds()) * SECOND_NS
}

#[cfg(test)]
mod tests {
    use jiff::tz::AmbiguousOffset;

    use super::*;
    use crate::Zone;

    fn assert_matches_jiff(zone: Zone, time: i64) {
        let rules = zone.0.rules();
        let timestamp = to_timestamp(time);
        let expected = to_nanoseconds(rules.to_offset(timestamp));
        assert_eq!(
            zone.offsets().offset(time),
            expected,
            "{zone:?} at {timestamp}"
        );

        let to_offset = |offset: i64| Offset::from_seconds((offset / SECOND_NS) as i32).unwrap();
        let actual = match zone.offsets().clock_offset(time) {
            ClockOffset::Single(offset) => AmbiguousOffset::Unambiguous {
                offset: to_offset(offset),
            },
            ClockOffset::Repeated(change) => AmbiguousOffset::Fold {
                before: to_offset(change.offset_before),
                after: to_offset(change.offset_after),
            },
            ClockOffset::Skipped(change) => AmbiguousOffset::Gap {
                before: to_offset(change.offset_before),
                after: to_offset(change.offset_after),
            },
        };
        let clock = Offset::UTC.to_datetime(timestamp);
        let expected = rules.to_ambiguous_timestamp(clock).offset();
        assert_eq!(actual, expected, "{zone:?} at {clock}");
    }

    #[test]
    fn tables_of_all_zones_match_jiff_around_each_change() {
        for zone in Zone::all() {
            assert_matches_jiff(zone, i64::MIN);
            assert_matches_jiff(zone, i64::MAX);

            for change in &zone.offsets().changes {
                for offset in [0, change.offset_before, change.offset_after] {
                    assert_matches_jiff(zone, change.time + offset - 1);
                    assert_matches_jiff(zone, change.time + offset);
                }
            }
        }
    }
}
