//! The area under the curve of a group's values.

use arrow_array::Array;

use super::{float_series, float_values};
use crate::blocks::GroupSeries;
use crate::error::QueryError;
use crate::exact_sum::float_difference;
use crate::expression::column::Column;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::window::TimeBuckets;

/// The memory of one result. It counts twice, because the results are copied into columns.
const RESULT_BYTES: usize = 2 * size_of::<(i64, f64)>();

/// Sums trapezoids. Where a bucket ends between two values, the curve is interpolated linearly. It keeps only the
/// previous point and the results, so its memory does not grow with the number of points.
///
/// As in InfluxDB, integers are treated differently from floats. For integers, the first trapezoid of a bucket runs
/// from the last value of the previous bucket to the value interpolated at the boundary. Without buckets, the timestamp
/// of the result is the lower bound of the range for integers, and 0 for floats.
pub(crate) struct Integrator {
    unit: i64,
    buckets: TimeBuckets,
    /// `None` before the first point.
    open: Option<OpenBucket>,
    results: Vec<(i64, f64)>,
    /// The memory of `results`.
    memory: Reservation,
}

/// The bucket that is being added to.
#[derive(Clone, Copy)]
struct OpenBucket {
    /// The time of the result. In descending order, it is later than `end`.
    start: i64,
    end: i64,
    previous: (i64, f64),
    sum: f64,
}

impl Integrator {
    /// The results are the area per `unit` nanoseconds.
    pub fn new(unit: i64, buckets: TimeBuckets, budget: &MemoryBudget) -> Self {
        Self {
            unit,
            buckets,
            open: None,
            results: Vec::new(),
            memory: budget.reservation(),
        }
    }

    /// Adds the next rows of the group, in the order of the statement. Rows without a value are skipped.
    pub fn push(&mut self, times: &[i64], values: &Column) -> Result<(), QueryError> {
        let is_float = matches!(values, Column::Float(_));
        for point in points_with_value(times, values) {
            self.open = Some(match self.open {
                Some(open) => self.advance(open, point, is_float),
                None => self.open_bucket(point, is_float),
            });
        }
        self.memory.track(self.results.len() * RESULT_BYTES)
    }

    /// The area in each bucket that has a point.
    pub fn finish(mut self) -> GroupSeries {
        if let Some(open) = self.open
            && open.previous.0 != open.start
        {
            self.results.push((open.start, open.sum));
        }
        float_series(self.results)
    }

    /// Adds the trapezoid that ends at `point`. Returns the bucket of that point.
    fn advance(&mut self, mut open: OpenBucket, point: (i64, f64), is_float: bool) -> OpenBucket {
        let mut from = open.previous;
        let mut to = point;
        open.previous = point;
        if from.0 == point.0 {
            return open;
        }

        let is_past_end = if self.buckets.ascending {
            point.0 >= open.end
        } else {
            point.0 <= open.end
        };
        if self.buckets.every != 0 && is_past_end {
            if from.0 != open.end {
                let slope = (point.1 - from.1) / (point.0 - from.0) as f64;
                let edge = (open.end, slope * (open.end - from.0) as f64 + from.1);
                open.sum += self.area(from, edge);
                if is_float {
                    from = edge;
                } else {
                    from.0 = edge.0;
                    to.1 = edge.1;
                }
            }
            self.results.push((open.start, open.sum));
            open = self.open_bucket(point, is_float);
        }

        open.sum += self.area(from, to);
        open
    }

    fn open_bucket(&self, point: (i64, f64), is_float: bool) -> OpenBucket {
        let (start, end) = self.buckets.window(point.0);
        let (start, end) = match (self.buckets.every != 0, self.buckets.ascending) {
            (false, _) if is_float => (0, 0),
            (false, _) => (self.buckets.label(point.0), end),
            (true, true) => (start, end),
            (true, false) => (end, start),
        };
        OpenBucket {
            start,
            end,
            previous: point,
            sum: 0.0,
        }
    }

    fn area(&self, from: (i64, f64), to: (i64, f64)) -> f64 {
        0.5 * (to.1 + from.1) * (float_difference(from.0, to.0) / self.unit as f64)
    }
}

/// The rows that have a number, as floats with their times.
fn points_with_value(times: &[i64], values: &Column) -> impl Iterator<Item = (i64, f64)> {
    let floats = float_values(values);
    times.iter().enumerate().filter_map(move |(row, time)| {
        if floats.is_null(row) {
            return None;
        }
        Some((*time, floats.value(row)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scan::TimeSpan;

    fn buckets(every: i64) -> TimeBuckets {
        TimeBuckets {
            every,
            offset: 0,
            months: 0,
            timezone: None,
            time: TimeSpan::new(5, 99),
            ascending: true,
        }
    }

    #[test]
    fn integrals_of_integers_and_floats_differ_as_in_influxdb() {
        let integrate = |is_float, every| {
            let values = if is_float {
                Column::Float(vec![0.0, 10.0].into())
            } else {
                Column::Integer(vec![0, 10].into())
            };
            let budget = MemoryBudget::new(&crate::tests::context());
            let mut integrator = Integrator::new(1, buckets(every), &budget);
            integrator.push(&[5], &values.slice(0, 1)).unwrap();
            integrator.push(&[9], &Column::Null(1)).unwrap();
            integrator.push(&[15], &values.slice(1, 1)).unwrap();
            Vec::from_iter(crate::transform::float_points(&integrator.finish()))
        };

        assert_eq!(integrate(true, 10), vec![(0, 12.5), (10, 37.5)]);
        assert_eq!(integrate(false, 10), vec![(0, 12.5), (10, 12.5)]);
        assert_eq!(integrate(true, 0), vec![(0, 50.0)]);
        assert_eq!(integrate(false, 0), vec![(5, 50.0)]);
    }
}
