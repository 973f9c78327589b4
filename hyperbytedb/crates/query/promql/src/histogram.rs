//! Quantiles and fractions of classic histograms, whose buckets are series with the label `le`.

use crate::Result;
use crate::accumulators::invalid_quantile;
use crate::evaluate::Evaluator;
use crate::plan::Vector;
use crate::series::{Groups, Sink, Values, emit};

const BOUND_LABEL: &str = "le";
/// Counts that differ by less than this share are equal, apart from rounding.
const ROUNDING_SHARE: f64 = 1e-12;

/// The number of observations up to a bound.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bucket {
    bound: f64,
    count: f64,
}

/// Calls `compute` with each step of each histogram, and with its buckets. Those are sorted, and no two have the same bound.
pub(crate) fn evaluate(
    evaluator: &Evaluator<'_>,
    input: &Vector,
    compute: impl Fn(usize, &mut [Bucket]) -> f64,
    sink: &mut Sink<'_>,
) -> Result<()> {
    let mut histograms: Groups<'_, Vec<(f64, Values)>> = Groups::new(evaluator.storage);
    evaluator.vector(input, &mut |series| {
        let text = series.labels.get(BOUND_LABEL);
        let Ok(bound) = text.parse() else {
            evaluator.warn(format!(
                "PromQL warning: bucket label \"le\" is missing or has a malformed value of {text:?}"
            ));
            return Ok(());
        };

        let (rows, memory) = histograms.entry(series.labels.with(BOUND_LABEL, ""))?;
        memory.grow(series.memory_bytes())?;
        rows.push((bound, series.values));
        Ok(())
    })?;

    let mut buckets = Vec::new();
    for (labels, mut rows) in histograms.entries {
        evaluator.storage.check()?;
        rows.sort_by(|a, b| a.0.total_cmp(&b.0));
        let ranges = rows.iter().map(|(_, values)| values.range());
        let steps = ranges.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));

        let values = Values::from_fn(steps.unwrap_or_default(), |step| {
            collect_buckets(&rows, step, &mut buckets);
            (!buckets.is_empty()).then(|| compute(step, &mut buckets))
        });
        emit(sink, labels, values)?;
    }
    Ok(())
}

/// Bounds such as `1` and `1.0` become one bucket.
fn collect_buckets(rows: &[(f64, Values)], step: usize, buckets: &mut Vec<Bucket>) {
    buckets.clear();
    for &(bound, ref values) in rows {
        match (values.at(step), buckets.last_mut()) {
            (Some(count), Some(last)) if last.bound == bound => last.count += count,
            (Some(count), _) => buckets.push(Bucket { bound, count }),
            (None, _) => {}
        }
    }
}

/// The number of all observations, if there are any and the last bucket has no bound.
fn total(buckets: &[Bucket]) -> Option<f64> {
    let last = buckets.last()?;
    (last.bound == f64::INFINITY && last.count != 0.0).then_some(last.count)
}

/// Buckets are not scraped at one moment, and rates are rounded, so a count may be lower than the one before it.
fn make_monotonic(buckets: &mut [Bucket]) {
    for index in 1..buckets.len() {
        let previous = buckets[index - 1].count;
        let count = &mut buckets[index].count;
        let is_rounding =
            (*count - previous).abs() < ROUNDING_SHARE * (count.abs() + previous.abs());
        if is_rounding || *count < previous {
            *count = previous;
        }
    }
}

pub(crate) fn quantile(quantile: f64, buckets: &mut [Bucket]) -> f64 {
    if let Some(result) = invalid_quantile(quantile) {
        return result;
    }

    make_monotonic(buckets);
    let (Some(total), [bounded @ .., _]) = (total(buckets), &*buckets) else {
        return f64::NAN;
    };
    let Some(highest) = bounded.last() else {
        return f64::NAN;
    };

    let rank = quantile * total;
    let Some(index) = bounded.iter().position(|bucket| bucket.count >= rank) else {
        return highest.bound;
    };
    let bucket = bounded[index];
    let below = match index.checked_sub(1) {
        Some(previous) => bounded[previous],
        None if bucket.bound <= 0.0 => return bucket.bound,
        None => Bucket {
            bound: 0.0,
            count: 0.0,
        },
    };
    below.bound
        + (bucket.bound - below.bound) * ((rank - below.count) / (bucket.count - below.count))
}

/// The share of the observations that lie between two values.
pub(crate) fn fraction(lower: f64, upper: f64, buckets: &[Bucket]) -> f64 {
    let Some(total) = total(buckets).filter(|_| !lower.is_nan() && !upper.is_nan()) else {
        return f64::NAN;
    };
    if lower >= upper {
        return 0.0;
    }

    let [lower_rank, upper_rank] =
        [lower, upper].map(|value| count_below(value, buckets).min(total));
    (upper_rank - lower_rank) / total
}

/// Interpolates within a bucket, unless that is infinitely wide.
fn count_below(value: f64, buckets: &[Bucket]) -> f64 {
    let begins_at_zero = buckets.first().is_some_and(|first| first.bound > 0.0);
    let mut below = Bucket {
        bound: if begins_at_zero {
            0.0
        } else {
            f64::NEG_INFINITY
        },
        count: 0.0,
    };

    for &bucket in buckets {
        if value <= below.bound {
            break;
        }
        if value < bucket.bound {
            if below.bound == f64::NEG_INFINITY {
                return bucket.count;
            }
            let share = (value - below.bound) / (bucket.bound - below.bound);
            return below.count + (bucket.count - below.count) * share;
        }
        below = bucket;
    }
    below.count
}
