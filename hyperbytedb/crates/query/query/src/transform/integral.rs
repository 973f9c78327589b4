//! The area under the curve of a group's values.

use crate::window::TimeBuckets;

/// Sums trapezoids. Where a bucket ends between two values, the curve is interpolated linearly.
///
/// As in InfluxDB, integers are treated differently from floats (`is_float`). For integers, the first trapezoid of a
/// bucket runs from the last value of the previous bucket to the value interpolated at the boundary. Without buckets,
/// the timestamp of the result is the lower bound of the range for integers, and 0 for floats.
pub(super) fn integral(
    points: &[(i64, f64)],
    is_float: bool,
    unit: i64,
    buckets: &TimeBuckets,
) -> Vec<(i64, f64)> {
    let Some((first, rest)) = points.split_first() else {
        return Vec::new();
    };

    let windowed = buckets.every != 0;
    let bucket = |time: i64| -> (i64, i64) {
        let (start, end) = buckets.window(time);
        match (windowed, buckets.ascending) {
            (false, _) if is_float => (0, 0),
            (false, _) => (buckets.label(time), end),
            (true, true) => (start, end),
            (true, false) => (end, start),
        }
    };
    let area = |from: (i64, f64), to: (i64, f64)| {
        0.5 * (to.1 + from.1) * (to.0.wrapping_sub(from.0) as f64 / unit as f64)
    };

    let mut out = Vec::new();
    let (mut start, mut end) = bucket(first.0);
    let mut previous = *first;
    let mut sum = 0.0;
    for point in rest {
        if previous.0 == point.0 {
            previous = *point;
            continue;
        }

        let is_past_end = if buckets.ascending {
            point.0 >= end
        } else {
            point.0 <= end
        };
        let mut to = *point;
        if windowed && is_past_end {
            if previous.0 != end {
                let slope = (point.1 - previous.1) / (point.0 - previous.0) as f64;
                let edge = (end, slope * (end - previous.0) as f64 + previous.1);
                sum += area(previous, edge);
                if is_float {
                    previous = edge;
                } else {
                    previous.0 = end;
                    to.1 = edge.1;
                }
            }
            out.push((start, sum));
            (start, end) = bucket(point.0);
            sum = 0.0;
        }

        sum += area(previous, to);
        previous = *point;
    }

    if previous.0 != start {
        out.push((start, sum));
    }
    out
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
        let points = [(5, 0.0), (15, 10.0)];
        let integrate = |is_float, every| integral(&points, is_float, 1, &buckets(every));
        assert_eq!(integrate(true, 10), vec![(0, 12.5), (10, 37.5)]);
        assert_eq!(integrate(false, 10), vec![(0, 12.5), (10, 12.5)]);
        assert_eq!(integrate(true, 0), vec![(0, 50.0)]);
        assert_eq!(integrate(false, 0), vec![(5, 50.0)]);
    }
}
