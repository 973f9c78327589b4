//! Describes the times of rows by a few spans.

use std::collections::BTreeMap;

use points::TimeSpan;
use points::calendar::DAY_NS;

use crate::rows::Rows;

/// For each day that has rows, the times of its first and its last one. The rows must be sorted.
#[must_use]
pub fn daily_spans(rows: &Rows) -> Vec<TimeSpan> {
    let mut days: BTreeMap<i64, TimeSpan> = BTreeMap::new();
    for (_, range) in rows.by_series() {
        let mut rest = &rows.times[range];
        while let [first, ..] = rest {
            let day = first.div_euclid(DAY_NS);
            let count = rest.partition_point(|time| time.div_euclid(DAY_NS) == day);
            let span = TimeSpan::new(*first, rest[count - 1]);

            let known = days.entry(day).or_insert(span);
            *known = known.hull(span);
            rest = &rest[count..];
        }
    }
    days.into_values().collect()
}

/// Covers the spans with at most `max_count` sorted, disjoint ones, by joining those that are closest.
#[must_use]
pub fn join(mut spans: Vec<TimeSpan>, max_count: usize) -> Vec<TimeSpan> {
    spans.sort_unstable();
    let mut joined: Vec<TimeSpan> = Vec::new();
    for span in spans {
        match joined.last_mut() {
            Some(previous) if span.first <= previous.last.saturating_add(1) => {
                previous.last = previous.last.max(span.last);
            }
            _ => joined.push(span),
        }
    }
    if joined.len() <= max_count {
        return joined;
    }

    // The spans after the widest gaps begin the results. Of equal gaps, the later ones stay.
    let mut starts: Vec<usize> = (1..joined.len()).collect();
    starts.sort_by_key(|index| joined[*index].first.abs_diff(joined[index - 1].last));
    let mut starts = starts.split_off(joined.len() - max_count);
    starts.extend([0, joined.len()]);
    starts.sort_unstable();

    let cover = |pair: &[usize]| TimeSpan::new(joined[pair[0]].first, joined[pair[1] - 1].last);
    starts.windows(2).map(cover).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Version;
    use crate::rows::Versions;

    #[test]
    fn excess_spans_are_joined_without_losing_coverage() {
        let spans: Vec<TimeSpan> = (0..100)
            .map(|i| TimeSpan::new(i * 10, i * 10 + i % 3))
            .collect();
        let joined = join(spans.clone(), 16);
        assert_eq!(joined.len(), 16);
        for span in spans {
            assert!(joined.iter().any(|cover| cover.covers(span)));
        }
    }

    #[test]
    fn rows_of_several_series_get_one_span_for_each_day() {
        let rows = Rows {
            series: vec![1, 1, 1, 1, 2, 2, 2],
            times: vec![i64::MIN, -1, 5, 9 * DAY_NS, 0, 7, i64::MAX],
            versions: Versions::Uniform(Version(1)),
            columns: Vec::new(),
        };
        let expected = [
            (i64::MIN, i64::MIN),
            (-1, -1),
            (0, 7),
            (9 * DAY_NS, 9 * DAY_NS),
            (i64::MAX, i64::MAX),
        ];
        assert_eq!(daily_spans(&rows), expected.map(TimeSpan::from));
    }
}
