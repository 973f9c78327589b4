//! Recognizes timestamps that a client cannot have meant.

use points::calendar::{HOUR_NS, SECOND_NS};
use points::{Batch, Precision};

use super::Problem;

/// A time is near the present from this long before it until a day after it.
const NEAR_PAST_NS: i64 = 30 * 24 * HOUR_NS;
const NEAR_FUTURE_NS: i64 = 24 * HOUR_NS;
/// The advised correction moves points back to 2001.
const EARLIEST_HISTORY_NS: i64 = 1_000_000_000 * SECOND_NS;
/// The units that all routes for line protocol accept.
const UNITS: [Precision; 4] = [
    Precision::Nanosecond,
    Precision::Microsecond,
    Precision::Millisecond,
    Precision::Second,
];

/// The unit in which a timestamp lies between `earliest_ns` and tomorrow.
fn precision_since(timestamp: i64, earliest_ns: i64, now_ns: i64) -> Option<Precision> {
    let plausible = earliest_ns..now_ns.saturating_add(NEAR_FUTURE_NS);

    UNITS.into_iter().find(|unit| {
        timestamp
            .checked_mul(unit.nanoseconds())
            .is_some_and(|time| plausible.contains(&time))
    })
}

/// The unit in which a timestamp is near the present.
pub(super) fn fitting_precision(timestamp: i64, now_ns: i64) -> Option<Precision> {
    precision_since(timestamp, now_ns.saturating_sub(NEAR_PAST_NS), now_ns)
}

/// The unit that was meant, if `times` have landed in 1970 because they were read as `given`.
///
/// Only the newest of the old times can show a wrong unit. Real history that begins in 1970 passes through times that
/// would be near the present in another unit, but does not end there. Much of that January would be an earlier year in
/// another unit, so those times count only if they look like a data frame.
fn meant_precision(
    times: &[i64],
    newest_old_ns: i64,
    given: Precision,
    now_ns: i64,
) -> Option<Precision> {
    let timestamp = newest_old_ns / given.nanoseconds();

    fitting_precision(timestamp, now_ns)
        .or_else(|| {
            precision_since(timestamp, EARLIEST_HISTORY_NS, now_ns)
                .filter(|_| is_like_data_frame(times, newest_old_ns, given))
        })
        .filter(|fitting| fitting.nanoseconds() > given.nanoseconds())
}

/// History of 1970 has no fractions of seconds. A board that counts from its start has them, but it names its unit, or sends
/// one time with each write.
fn is_like_data_frame(times: &[i64], newest_old_ns: i64, given: Precision) -> bool {
    let is_earlier_fraction = |time: &i64| *time < newest_old_ns && time % SECOND_NS != 0;
    given == Precision::Nanosecond && times.iter().any(is_earlier_fraction)
}

/// What the timestamps of one write say about its client.
#[derive(Debug, Clone, Default)]
pub struct TimeCheck {
    pub(super) newest_ns: Option<i64>,
    /// A wrong unit comes before times that are ahead.
    pub(super) problem: Option<Problem>,
}

impl TimeCheck {
    /// Checks a batch, which a client has sent with the precision `given`.
    #[must_use]
    pub fn for_batch(batch: &Batch, given: Precision, now_ns: i64) -> Self {
        let mut check = Self::default();
        for table in &batch.tables {
            check.add(&table.measurement, &table.times, given, now_ns);
        }
        check
    }

    /// Checks the times of one more measurement.
    pub fn add(&mut self, measurement: &str, times: &[i64], given: Precision, now_ns: i64) {
        let old_before_ns = now_ns / 2;
        let mut newest = i64::MIN;
        let mut newest_old = 0;
        for &time in times {
            newest = newest.max(time);
            if time < old_before_ns {
                newest_old = newest_old.max(time);
            }
        }
        self.newest_ns = self.newest_ns.max((!times.is_empty()).then_some(newest));

        if newest_old > 0
            && let Some(fitting) = meant_precision(times, newest_old, given, now_ns)
        {
            self.add_wrong_unit(Problem::wrong_unit(given, fitting, measurement));
        }

        let lead_ns = newest.saturating_sub(now_ns);
        if lead_ns > HOUR_NS && !matches!(self.problem, Some(Problem::WrongUnit { .. })) {
            self.problem = Some(Problem::TimesAhead { lead_ns });
        }
    }

    fn add_wrong_unit(&mut self, found: Problem) {
        match &mut self.problem {
            Some(known) if known.is_same_sort(&found) => known.add_measurements(&found),
            Some(Problem::WrongUnit { .. }) => {}
            _ => self.problem = Some(found),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_NS: i64 = 1_800_000_000_000_000_000;

    fn find(times: &[i64], given: Precision) -> Option<Problem> {
        let mut check = TimeCheck::default();
        check.add("m", times, given, NOW_NS);
        check.problem
    }

    #[test]
    fn present_in_each_coarser_unit_is_recognized_also_beside_right_times() {
        for (index, given) in UNITS.into_iter().enumerate() {
            for &sent in &UNITS[index..] {
                let stored = NOW_NS / sent.nanoseconds() * given.nanoseconds();

                let expected = (sent != given).then(|| Problem::wrong_unit(given, sent, "m"));
                assert_eq!(find(&[stored / 2, stored, NOW_NS], given), expected);
            }
        }
    }

    #[test]
    fn hourly_history_that_begins_in_1970_is_not_flagged_in_batches_of_any_usual_size() {
        let hours: Vec<i64> = (0..NOW_NS / HOUR_NS).map(|hour| hour * HOUR_NS).collect();

        for batch_size in [24, 1000, 5000] {
            for times in hours.chunks(batch_size) {
                assert_eq!(find(times, Precision::Nanosecond), None);
            }
        }
    }

    #[test]
    fn times_are_ahead_only_after_an_hour_and_extreme_times_do_not_overflow() {
        let lead_ns = HOUR_NS + 1;

        assert_eq!(find(&[i64::MIN, NOW_NS + HOUR_NS], Precision::Second), None);
        assert_eq!(
            find(&[NOW_NS + lead_ns], Precision::Second),
            Some(Problem::TimesAhead { lead_ns })
        );

        let mut check = TimeCheck::default();
        check.add("m", &[i64::MAX], Precision::Hour, -1);
        assert!(check.problem.is_some());
    }

    #[test]
    fn board_that_counts_from_its_start_is_not_taken_for_history_in_another_unit() {
        let count = 1_209_600_123;
        assert_eq!(find(&[count, count], Precision::Nanosecond), None);

        for given in [Precision::Microsecond, Precision::Millisecond] {
            let times = [count - 1000, count].map(|count| count * given.nanoseconds());
            assert_eq!(find(&times, given), None);
        }
    }

    #[test]
    fn data_frame_of_earlier_months_in_a_coarser_unit_is_recognized() {
        let given = Precision::Nanosecond;

        for sent in &UNITS[1..] {
            let days: Vec<i64> = (90..97)
                .map(|age| (NOW_NS - age * 24 * HOUR_NS) / sent.nanoseconds())
                .collect();
            let expected = Problem::wrong_unit(given, *sent, "m");
            assert_eq!(find(&days, given), Some(expected));
        }
    }
}
