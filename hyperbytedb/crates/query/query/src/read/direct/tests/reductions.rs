//! What each aggregate makes of the values of one field in one bucket, computed in the plainest way.

use std::collections::BTreeMap;

use crate::scan::AggregateFunction;

/// A time and a value.
pub type Point = (i64, i64);

pub fn is_selector(function: AggregateFunction) -> bool {
    use AggregateFunction::{First, Last, Max, Min, Percentile};
    matches!(function, Min | Max | First | Last | Percentile(_))
}

/// The point that a selector picks.
pub fn select(function: AggregateFunction, points: &[Point]) -> Option<Point> {
    let all = points.iter().copied();
    match function {
        // Of equal values, both take the earliest.
        AggregateFunction::Min => all.min_by_key(|(time, value)| (*value, *time)),
        AggregateFunction::Max => all.max_by_key(|(time, value)| (*value, -time)),
        // Of the values at one time, both take the largest.
        AggregateFunction::First => all.max_by_key(|(time, value)| (-time, *value)),
        AggregateFunction::Last => all.max(),
        AggregateFunction::Percentile(percent) => {
            let mut sorted = points.to_vec();
            sorted.sort_by_key(|(time, value)| (*value, *time));
            Some(sorted[percent.rank(sorted.len())?])
        }
        _ => panic!("{function:?} is no selector"),
    }
}

/// The values and their sums are small enough for floats to hold them exactly.
pub fn reduce(function: AggregateFunction, points: &[Point]) -> Option<f64> {
    if points.is_empty() {
        return None;
    }

    let values = points.iter().map(|(_, value)| *value as f64);
    let count = points.len() as f64;
    let sum: f64 = values.clone().sum();
    Some(match function {
        AggregateFunction::Count => count,
        AggregateFunction::Sum => sum,
        AggregateFunction::Mean => sum / count,
        AggregateFunction::Stddev => {
            let squares: f64 = values.map(|value| (value - sum / count).powi(2)).sum();
            (squares / (count - 1.0)).sqrt()
        }
        AggregateFunction::Median => {
            let mut sorted: Vec<f64> = values.collect();
            sorted.sort_by(f64::total_cmp);
            f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
        }
        AggregateFunction::CountDistinct => frequencies(points).len() as f64,
        AggregateFunction::Mode => {
            let mut modes = frequencies(points);
            let highest = *modes.values().max()?;
            modes.retain(|_, frequency| *frequency == highest);
            // The reader leaves a tie to its caller.
            *modes.keys().next().filter(|_| modes.len() == 1)? as f64
        }
        _ => select(function, points)?.1 as f64,
    })
}

fn frequencies(points: &[Point]) -> BTreeMap<i64, usize> {
    let mut frequencies = BTreeMap::new();
    for (_, value) in points {
        *frequencies.entry(*value).or_default() += 1;
    }
    frequencies
}
