//! The clock changes of a time zone.

mod local;

use std::sync::{LazyLock, OnceLock};

use chrono::{Offset, TimeZone};
use chrono_tz::{TZ_VARIANTS, Tz};

pub use local::local_zone;

const SECOND: i64 = 1_000_000_000;
/// The interval, in seconds, at which a zone's offset is sampled. No zone changes twice within it.
const SAMPLE_INTERVAL_SECS: i64 = 24 * 3600;

/// Caches the offsets of each zone on first use. Indexed by the zone's position in `TZ_VARIANTS`.
static ZONES: LazyLock<Vec<OnceLock<ZoneOffsets>>> =
    LazyLock::new(|| TZ_VARIANTS.iter().map(|_| OnceLock::new()).collect());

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

impl ZoneOffsets {
    /// The changes of a zone, computed on first use.
    #[must_use]
    pub fn get(zone: Tz) -> &'static ZoneOffsets {
        static UTC: ZoneOffsets = ZoneOffsets {
            initial_offset: 0,
            changes: Vec::new(),
        };
        let index = TZ_VARIANTS.iter().position(|other| *other == zone);
        match index.and_then(|index| ZONES.get(index)) {
            Some(cached) => cached.get_or_init(|| ZoneOffsets::compute(zone)),
            None => &UTC,
        }
    }

    fn compute(zone: Tz) -> ZoneOffsets {
        let from = i64::MIN / SECOND;
        let to = i64::MAX / SECOND;
        let initial_offset = utc_offset_secs(zone, from);
        let mut changes = Vec::new();
        let mut time = from;
        let mut offset = initial_offset;
        while time < to {
            let next = (time + SAMPLE_INTERVAL_SECS).min(to);
            let next_offset = utc_offset_secs(zone, next);
            if next_offset != offset {
                let mut low = time;
                let mut high = next;
                while high - low > 1 {
                    let middle = low + (high - low) / 2;
                    if utc_offset_secs(zone, middle) == offset {
                        low = middle;
                    } else {
                        high = middle;
                    }
                }
                changes.push(ClockChange {
                    time: high * SECOND,
                    offset_before: offset * SECOND,
                    offset_after: next_offset * SECOND,
                });
            }
            time = next;
            offset = next_offset;
        }
        ZoneOffsets {
            initial_offset: initial_offset * SECOND,
            changes,
        }
    }

    /// The UTC offset at a time, in nanoseconds.
    #[must_use]
    pub fn offset(&self, time: i64) -> i64 {
        self.last_change_at(time)
            .map_or(self.initial_offset, |change| change.offset_after)
    }

    /// The last change at or before a time.
    #[must_use]
    pub fn last_change_at(&self, time: i64) -> Option<&ClockChange> {
        let end = self.changes.partition_point(|change| change.time <= time);
        self.changes.get(end.checked_sub(1)?)
    }

    /// The changes after a time, in chronological order.
    #[must_use]
    pub fn changes_after(&self, time: i64) -> &[ClockChange] {
        let start = self.changes.partition_point(|change| change.time <= time);
        &self.changes[start..]
    }
}

fn utc_offset_secs(zone: Tz, seconds: i64) -> i64 {
    match zone.timestamp_opt(seconds, 0) {
        chrono::LocalResult::Single(time) => i64::from(time.offset().fix().local_minus_utc()),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_match_chrono_tz() {
        for zone in [
            chrono_tz::Europe::Rome,
            chrono_tz::America::New_York,
            chrono_tz::Australia::Lord_Howe,
            chrono_tz::Pacific::Apia,
            chrono_tz::Africa::Casablanca,
            chrono_tz::UTC,
        ] {
            let offsets = ZoneOffsets::get(zone);
            for change in &offsets.changes {
                let seconds = change.time / SECOND;
                assert_eq!(utc_offset_secs(zone, seconds) * SECOND, change.offset_after);
                assert_eq!(
                    utc_offset_secs(zone, seconds - 1) * SECOND,
                    change.offset_before
                );
            }
            for hours in 0..24 * 366 {
                let time = 1_583_000_000 + hours * 3600;
                assert_eq!(
                    offsets.offset(time * SECOND),
                    utc_offset_secs(zone, time) * SECOND
                );
            }
        }
    }
}
