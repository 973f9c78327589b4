//! Decides which results of continuous queries and tasks a restored node forwards.
//!
//! The node lacks the points that were written after its backup. Its result for an interval that began before the restore
//! may therefore be too low, and would overwrite the right one, which the original node has sent.

use points::Table;
use points::calendar::DAY_NS;

/// A task that reads all points ever written would otherwise never be forwarded again.
const MAX_TASK_INTERVAL_NS: i64 = 31 * DAY_NS;

/// The job that has computed the points of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScheduledResult {
    /// Each point has the time at which its interval begins.
    ContinuousQuery,
    /// A script can give its points any time, and usually takes the end of their interval.
    Task {
        /// The earliest time that the run has asked for, in nanoseconds since 1970.
        read_from_ns: i64,
    },
}

/// Withholds the results of intervals that began before a restore.
#[derive(Debug, Clone, Copy)]
pub struct RestoreFilter {
    pub result: ScheduledResult,
    /// In nanoseconds since 1970.
    pub restored_ns: i64,
}

impl RestoreFilter {
    /// Says for each row whether it is forwarded.
    pub(crate) fn forwarded_rows(self, table: &Table) -> Vec<bool> {
        match self.result {
            ScheduledResult::ContinuousQuery => {
                let times = table.times.iter();
                times.map(|time| *time >= self.restored_ns).collect()
            }
            ScheduledResult::Task { read_from_ns } if read_from_ns >= self.restored_ns => {
                vec![true; table.times.len()]
            }
            ScheduledResult::Task { .. } => self.rows_after_a_later_row(table),
        }
    }

    /// An interval begins no earlier than the previous point of its series, whichever end gives the points their times.
    fn rows_after_a_later_row(self, table: &Table) -> Vec<bool> {
        let rows = || table.series_indexes.iter().zip(&table.times);

        let latest_end_ns = self.restored_ns.saturating_add(MAX_TASK_INTERVAL_NS);
        let mut withheld_through = vec![latest_end_ns; table.series.len()];
        for (series, time) in rows().filter(|(_, time)| **time >= self.restored_ns) {
            let through = &mut withheld_through[*series as usize];
            *through = (*through).min(*time);
        }

        rows()
            .map(|(series, time)| *time > withheld_through[*series as usize])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use points::TagSet;

    use super::*;

    /// The days of the points of one series that are forwarded after a restore on day 100.
    fn forwarded_days(result: ScheduledResult, days: &[i64]) -> Vec<i64> {
        let table = Table {
            measurement: "m".into(),
            series: vec![TagSet::default()],
            series_indexes: vec![0; days.len()],
            times: days.iter().map(|day| day * DAY_NS).collect(),
            fields: Vec::new(),
        };
        let filter = RestoreFilter {
            result,
            restored_ns: 100 * DAY_NS,
        };
        let rows = days.iter().zip(filter.forwarded_rows(&table));
        rows.filter_map(|(day, is_forwarded)| is_forwarded.then_some(*day))
            .collect()
    }

    #[test]
    fn continuous_query_forwards_the_intervals_from_the_restore_on() {
        let forwarded = forwarded_days(ScheduledResult::ContinuousQuery, &[99, 100, 101]);
        assert_eq!(forwarded, [100, 101]);
    }

    #[test]
    fn task_forwards_a_point_only_if_its_reads_or_an_earlier_point_or_a_month_lie_after_the_restore()
     {
        let task = |day: i64| ScheduledResult::Task {
            read_from_ns: day * DAY_NS,
        };

        assert_eq!(forwarded_days(task(100), &[101]), [101]);
        assert!(forwarded_days(task(99), &[101]).is_empty());
        assert_eq!(forwarded_days(task(70), &[99, 101, 103]), [103]);
        assert_eq!(forwarded_days(task(0), &[132]), [132]);
    }
}
