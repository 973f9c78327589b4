//! Recognizes timestamps that a client cannot have meant.

use points::{Batch, Precision};

use super::Problem;

const HOUR_NS: i64 = 3_600_000_000_000;
/// A time is near the present from this long before it until a day after it. A longer time would make more of January
/// 1970 look like microseconds.
const NEAR_PAST_NS: i64 = 30 * 24 * HOUR_NS;
const NEAR_FUTURE_NS: i64 = 24 * HOUR_NS;
/// The units that all routes for line protocol accept.
const UNITS: [Precision; 4] = [
    Precision::Nanosecond,
    Precision::Microsecond,
    Precision::Millisecond,
    Precision::Second,
];

/// The unit in which a timestamp is near the present.
pub(super) fn fitting_precision(timestamp: i64, now_ns: i64) -> Option<Precision> {
    let near = now_ns.saturating_sub(NEAR_PAST_NS)..now_ns.saturating_add(NEAR_FUTURE_NS);

    UNITS.into_iter().find(|unit| {
        timestamp
            .checked_mul(unit.nanoseconds())
            .is_some_and(|time| near.contains(&time))
    })
}

/// Checks the times of one measurement, which a client has sent with the precision `given`.
///
/// Only the newest of the old times can show a wrong unit. Real history that begins in 1970 passes through times that
/// would be near the present in another unit, but does not end there.
#[must_use]
pub fn find_wrong_times(
    measurement: &str,
    times: &[i64],
    given: Precision,
    now_ns: i64,
) -> Option<Problem> {
    let old_before_ns = now_ns / 2;
    let mut newest = i64::MIN;
    let mut newest_old = 0;
    for &time in times {
        newest = newest.max(time);
        if time < old_before_ns {
            newest_old = newest_old.max(time);
        }
    }

    if newest_old > 0
        && let Some(fitting) = fitting_precision(newest_old / given.nanoseconds(), now_ns)
        && fitting.nanoseconds() > given.nanoseconds()
    {
        return Some(Problem::wrong_unit(given, fitting, measurement));
    }

    let lead_ns = newest.saturating_sub(now_ns);
    (lead_ns > HOUR_NS).then_some(Problem::TimesAhead { lead_ns })
}

/// Like [`find_wrong_times`], for a whole batch. A wrong unit comes before times that are ahead.
#[must_use]
pub fn find_wrong_times_in(batch: &Batch, given: Precision, now_ns: i64) -> Option<Problem> {
    let mut ahead = None;
    for table in &batch.tables {
        match find_wrong_times(&table.measurement, &table.times, given, now_ns) {
            Some(problem @ Problem::WrongUnit { .. }) => return Some(problem),
            Some(problem) => ahead = Some(problem),
            None => {}
        }
    }
    ahead
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_NS: i64 = 1_800_000_000_000_000_000;

    fn find(times: &[i64], given: Precision) -> Option<Problem> {
        find_wrong_times("m", times, given, NOW_NS)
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
        assert!(find_wrong_times("m", &[i64::MAX], Precision::Hour, -1).is_some());
    }
}
