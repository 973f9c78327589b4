//! Finds where the newest points of a table begin, by reading the times in windows that grow back from its end.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use storage::{ReadView, TimeSpan};

use super::ends::{GROWTH_FACTOR, expected_length, nearest_source};
use super::{PointReader, TableRange, select_segments};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::SeriesEnd;

/// The search holds a time for each point. For more points than this, the ranges stay as they are.
const POINTS_MAX: usize = 1 << 20;

/// The newest `count` points in any of `ranges`, and those that are as new as the oldest of them.
#[derive(Debug, Clone)]
pub struct NewestPoints {
    pub ranges: Vec<TableRange>,
    pub count: usize,
}

impl NewestPoints {
    /// Returns the ranges without the times before these points.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the query is cancelled.
    pub fn narrow(
        &self,
        view: &ReadView,
        context: &QueryContext,
    ) -> Result<Vec<TableRange>, QueryError> {
        let mut ranges = self.ranges.clone();
        if self.count <= POINTS_MAX
            && let Some(start) = self.find_start(view, context)?
        {
            for range in &mut ranges {
                range.time.first = range.time.first.max(start);
            }
            ranges.retain(|range| !range.time.is_empty());
        }
        Ok(ranges)
    }

    /// The time of the oldest of the points; `None` if there are fewer.
    fn find_start(
        &self,
        view: &ReadView,
        context: &QueryContext,
    ) -> Result<Option<i64>, QueryError> {
        let reader = PointReader::new(view, Vec::new(), context);
        let mut newest = BinaryHeap::new();
        for segment in select_segments(view, &self.ranges, context)?.iter().rev() {
            let mut rest = segment.view(view, TimeSpan::ALL);
            let mut length = 0_u64;
            while let Some(source) = nearest_source(&rest, SeriesEnd::Last)? {
                context.check()?;
                let expected = expected_length(&rest, source, self.count - newest.len());
                length = length.saturating_mul(GROWTH_FACTOR).max(expected);
                let last = source.last.min(rest.time.last);
                // An older source may be much denser.
                let first = last.saturating_sub_unsigned(length).max(source.first);
                reader.read(rest.within(TimeSpan::new(first, last)), |rows, _| {
                    for time in &rows.times {
                        newest.push(Reverse(*time));
                        if newest.len() > self.count {
                            newest.pop();
                        }
                    }
                    Ok(true)
                })?;
                if newest.len() == self.count {
                    return Ok(newest.peek().map(|oldest| oldest.0));
                }
                if first <= rest.time.first {
                    break;
                }
                rest = rest.within(TimeSpan::new(i64::MIN, first - 1));
            }
        }
        Ok(None)
    }
}
