//! Buckets of calendar months, whose lengths differ.

use points::calendar::DAY_NS;
use points::calendar::{first_day_of_month, month_from_days};
use time_zones::ZoneOffsets;

use super::{MAX_TIME, MIN_TIME};

/// Buckets of a number of months, counted from January 1970 in a time zone.
pub struct MonthBuckets {
    pub length: i64,
    pub zone: Option<&'static ZoneOffsets>,
}

impl MonthBuckets {
    /// The index of the bucket that contains a time.
    pub fn index(&self, time: i64) -> i64 {
        let local = i128::from(time) + i128::from(self.zone.map_or(0, |zone| zone.offset(time)));
        // An i64 of nanoseconds always converts to a number of days that fits in an i64.
        let day = local.div_euclid(i128::from(DAY_NS)) as i64;
        let mut index = month_from_days(day).div_euclid(self.length);
        // If clocks are set back across midnight, the last day of the month occurs again.
        while time >= self.start(index + 1) && self.start(index + 1) < MAX_TIME {
            index += 1;
        }
        index
    }

    /// The start and the end (excluded) of the bucket that contains a time.
    pub fn window(&self, time: i64) -> (i64, i64) {
        let index = self.index(time);
        (self.start(index), self.start(index.saturating_add(1)))
    }

    /// The first instant of a bucket's first day in local time.
    pub fn start(&self, index: i64) -> i64 {
        /// January of the years 1500 and 2500, outside the range of timestamps.
        const MONTHS: std::ops::RangeInclusive<i64> = -5_640..=6_360;
        let month = index.saturating_mul(self.length);
        let month = month.clamp(*MONTHS.start(), *MONTHS.end());
        let local = i128::from(first_day_of_month(month)) * i128::from(DAY_NS);
        let clamped = |time: i128| {
            let time = time.clamp(MIN_TIME.into(), MAX_TIME.into());
            i64::try_from(time).unwrap_or(MAX_TIME)
        };
        let Some(zone) = self.zone else {
            return clamped(local);
        };
        let offset = |time: i128| i128::from(zone.offset(clamped(time)));
        let day = i128::from(DAY_NS);
        let before = offset(local - day);
        let after = offset(local + day);
        // If midnight occurs twice, the first one is used.
        let mut midnights = [local - before.max(after), local - before.min(after)].into_iter();
        match midnights.find(|time| time + offset(*time) == local) {
            Some(midnight) => clamped(midnight),
            // Midnight is skipped, so the month begins at the clock change.
            None => {
                let latest = clamped(local - before.min(after));
                zone.last_change_at(latest)
                    .map_or(latest, |change| change.time)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use time_zones::Zone;

    use super::*;

    fn months(length: i64, zone: Option<Zone>) -> MonthBuckets {
        MonthBuckets {
            length,
            zone: zone.map(Zone::offsets),
        }
    }

    fn parse_time(text: &str) -> i64 {
        let time = chrono::DateTime::parse_from_rfc3339(text).unwrap();
        time.timestamp_nanos_opt().unwrap()
    }

    #[test]
    fn month_buckets_start_on_first_day() {
        let utc = months(1, None);
        let leap = utc.window(parse_time("2024-02-29T23:59:59Z"));
        assert_eq!(
            leap,
            (
                parse_time("2024-02-01T00:00:00Z"),
                parse_time("2024-03-01T00:00:00Z")
            )
        );
        let quarter =
            months(3, Zone::find("Europe/Berlin")).window(parse_time("2026-03-31T21:59:59Z"));
        assert_eq!(
            quarter,
            (
                parse_time("2026-01-01T00:00:00+01:00"),
                parse_time("2026-04-01T00:00:00+02:00")
            )
        );
        let year = months(12, None).window(-1);
        assert_eq!(year, (parse_time("1969-01-01T00:00:00Z"), 0));
    }

    proptest! {
        /// Each time belongs to one bucket, which ends where the next one begins.
        #[test]
        fn buckets_cover_all_times(
            time in MIN_TIME..MAX_TIME,
            length in 1_i64..30,
            zone in proptest::sample::select(vec![
                None,
                Zone::find("America/St_Johns"),
                Zone::find("America/Sao_Paulo"),
                Zone::find("Pacific/Apia"),
                Zone::find("Asia/Beirut"),
            ]),
        ) {
            let months = months(length, zone);
            let (start, end) = months.window(time);
            prop_assert!(start <= time && time < end);
            prop_assert_eq!(months.window(start), (start, end));
            if end < MAX_TIME {
                prop_assert_eq!(months.window(end).0, end);
            }
        }
    }
}
