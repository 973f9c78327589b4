//! Shard groups: the time ranges into which InfluxDB divides a retention policy. A statement sees the schema of the
//! shard groups that its time range overlaps.

use storage::shard_group;

use crate::scan::TimeSpan;

/// The shard group duration if the policy's is unknown.
pub use points::calendar::WEEK_NS;

/// The smallest range that covers every shard group of `duration` nanoseconds that `time` overlaps.
#[must_use]
pub fn shard_range(time: TimeSpan, duration: i64) -> TimeSpan {
    TimeSpan::new(
        shard_group(time.first, duration).first,
        shard_group(time.last, duration).last,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_groups_begin_on_mondays() {
        const DAY: i64 = 86_400_000_000_000;
        let range = |min, max, duration| {
            let time = shard_range(TimeSpan::new(min, max), duration);
            (time.first, time.last)
        };
        // 2024-01-03, a Wednesday.
        let wednesday = 19_725 * DAY;
        assert_eq!(
            range(wednesday, wednesday, WEEK_NS),
            (19_723 * DAY, 19_730 * DAY - 1)
        );
        assert_eq!(range(-1, 0, DAY), (-DAY, DAY - 1));
    }
}
