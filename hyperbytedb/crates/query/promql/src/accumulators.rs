//! Reduces values to one. An aggregation does that across series, and a function such as `sum_over_time` across a window.

use std::cmp::Ordering;

pub(crate) trait Accumulator: Default + Clone {
    /// The memory that each added value takes.
    const VALUE_BYTES: usize = 0;

    fn add(&mut self, value: f64);

    /// Only a quantile has a `parameter`. Returns `None` if nothing was added.
    fn finish(&mut self, parameter: f64) -> Option<f64>;

    /// What adding these values gives, if there is a quicker way to it.
    fn from_values(_values: &[f64]) -> Option<Self> {
        None
    }

    fn reduce(values: &[f64], parameter: f64) -> Option<f64> {
        let one_by_one = || {
            let mut accumulator = Self::default();
            for &value in values {
                accumulator.add(value);
            }
            accumulator
        };
        Self::from_values(values)
            .unwrap_or_else(one_by_one)
            .finish(parameter)
    }
}

/// A sum that keeps what rounding would lose, by the method of Kahan and Neumaier.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Compensated {
    sum: f64,
    lost: f64,
}

impl Compensated {
    #[must_use]
    pub fn plus(self, value: f64) -> Self {
        let sum = self.sum + value;
        let (larger, smaller) = if self.sum.abs() >= value.abs() {
            (self.sum, value)
        } else {
            (value, self.sum)
        };

        let lost = if sum.is_infinite() {
            0.0
        } else {
            self.lost + ((larger - sum) + smaller)
        };
        Self { sum, lost }
    }

    /// The same as [`Compensated::plus`] for each value, but without a branch, by Knuth's method. `None` unless all is finite.
    fn from_finite(values: &[f64]) -> Option<Self> {
        let mut all = Self::default();
        for &value in values {
            let sum = all.sum + value;
            let added = sum - all.sum;
            all.lost += (all.sum - (sum - added)) + (value - added);
            all.sum = sum;
        }
        all.total().is_finite().then_some(all)
    }

    fn map(self, scale: impl Fn(f64) -> f64) -> Self {
        Self {
            sum: scale(self.sum),
            lost: scale(self.lost),
        }
    }

    pub fn total(self) -> f64 {
        self.sum + self.lost
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Sum {
    sum: Compensated,
    has_values: bool,
}

impl Accumulator for Sum {
    fn from_values(values: &[f64]) -> Option<Self> {
        Some(Self {
            sum: Compensated::from_finite(values)?,
            has_values: !values.is_empty(),
        })
    }

    fn add(&mut self, value: f64) {
        self.sum = self.sum.plus(value);
        self.has_values = true;
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        self.has_values.then(|| self.sum.total())
    }
}

/// Divides a sum, which is the most exact way. Once the sum would overflow, it goes on with a running mean.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mean {
    sum_or_mean: Compensated,
    count: f64,
    is_running: bool,
}

impl Accumulator for Mean {
    fn from_values(values: &[f64]) -> Option<Self> {
        Some(Self {
            sum_or_mean: Compensated::from_finite(values)?,
            count: values.len() as f64,
            is_running: false,
        })
    }

    fn add(&mut self, value: f64) {
        let earlier_count = self.count;
        self.count += 1.0;

        if !self.is_running {
            let sum = self.sum_or_mean.plus(value);
            if !sum.sum.is_infinite() || earlier_count == 0.0 {
                self.sum_or_mean = sum;
                return;
            }
            self.sum_or_mean = self.sum_or_mean.map(|part| part / earlier_count);
            self.is_running = true;
        }

        let weight = earlier_count / self.count;
        self.sum_or_mean = self
            .sum_or_mean
            .map(|part| part * weight)
            .plus(value / self.count);
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        let divisor = if self.is_running { 1.0 } else { self.count };
        (self.count > 0.0).then(|| self.sum_or_mean.map(|part| part / divisor).total())
    }
}

/// The highest or the lowest value. It is NaN only if all are.
#[derive(Debug, Clone, Default)]
pub(crate) struct Extreme<const IS_MAX: bool>(Option<f64>);

impl<const IS_MAX: bool> Accumulator for Extreme<IS_MAX> {
    fn add(&mut self, value: f64) {
        let best = self.0.get_or_insert(value);
        let is_better = if IS_MAX { value > *best } else { value < *best };
        if is_better || best.is_nan() {
            *best = value;
        }
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        self.0
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Count(usize);

impl Accumulator for Count {
    fn add(&mut self, _: f64) {
        self.0 += 1;
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        (self.0 > 0).then_some(self.0 as f64)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Presence(bool);

impl Accumulator for Presence {
    fn add(&mut self, _: f64) {
        self.0 = true;
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        self.0.then_some(1.0)
    }
}

/// The variance of the population by Welford's method, or its root.
#[derive(Debug, Clone, Default)]
pub(crate) struct Variance<const IS_ROOT: bool> {
    count: f64,
    mean: f64,
    squares: f64,
}

impl<const IS_ROOT: bool> Accumulator for Variance<IS_ROOT> {
    fn add(&mut self, value: f64) {
        self.count += 1.0;
        let distance = value - self.mean;
        self.mean += distance / self.count;
        self.squares += distance * (value - self.mean);
    }

    fn finish(&mut self, _: f64) -> Option<f64> {
        let variance = self.squares / self.count;
        (self.count > 0.0).then(|| if IS_ROOT { variance.sqrt() } else { variance })
    }
}

/// The result for a quantile that does not lie between 0 and 1.
pub(crate) fn invalid_quantile(quantile: f64) -> Option<f64> {
    let is_valid = (0.0..=1.0).contains(&quantile);
    (!is_valid).then_some(quantile * f64::INFINITY)
}

/// Orders numbers, with NaN below all others.
pub(crate) fn compare_nan_lowest(a: f64, b: f64) -> Ordering {
    a.partial_cmp(&b)
        .unwrap_or_else(|| b.is_nan().cmp(&a.is_nan()))
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Quantile(Vec<f64>);

impl Accumulator for Quantile {
    /// The vector doubles when it is full.
    const VALUE_BYTES: usize = 2 * size_of::<f64>();

    fn add(&mut self, value: f64) {
        self.0.push(value);
    }

    fn finish(&mut self, quantile: f64) -> Option<f64> {
        let last = self.0.len().checked_sub(1)?;
        if let Some(result) = invalid_quantile(quantile) {
            return Some(result);
        }

        let rank = quantile * last as f64;
        let order = |a: &f64, b: &f64| compare_nan_lowest(*a, *b);
        let (_, &mut lower, higher) = self.0.select_nth_unstable_by(rank as usize, order);
        let upper = higher.iter().copied().min_by(order).unwrap_or(lower);

        let weight = rank.fract();
        Some(lower * (1.0 - weight) + upper * weight)
    }
}

/// The accumulators by name. `with_accumulator!` turns one into its type, so that the loops over values are specialized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reduction {
    Sum,
    Mean,
    Min,
    Max,
    Count,
    Presence,
    Deviation,
    Variance,
    Quantile,
}

impl Reduction {
    /// Takes the name of an aggregation, or of a function without its `_over_time`.
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "sum" => Self::Sum,
            "avg" => Self::Mean,
            "min" => Self::Min,
            "max" => Self::Max,
            "count" => Self::Count,
            "group" | "present" => Self::Presence,
            "stddev" => Self::Deviation,
            "stdvar" => Self::Variance,
            "quantile" => Self::Quantile,
            _ => return None,
        })
    }
}

/// Calls a function that is generic over the accumulator of a [`Reduction`].
macro_rules! with_accumulator {
    ($reduction:expr, $function:ident($($argument:expr),*)) => {{
        use $crate::accumulators as all;
        match $reduction {
            all::Reduction::Sum => $function::<all::Sum>($($argument),*),
            all::Reduction::Mean => $function::<all::Mean>($($argument),*),
            all::Reduction::Min => $function::<all::Extreme<false>>($($argument),*),
            all::Reduction::Max => $function::<all::Extreme<true>>($($argument),*),
            all::Reduction::Count => $function::<all::Count>($($argument),*),
            all::Reduction::Presence => $function::<all::Presence>($($argument),*),
            all::Reduction::Deviation => $function::<all::Variance<true>>($($argument),*),
            all::Reduction::Variance => $function::<all::Variance<false>>($($argument),*),
            all::Reduction::Quantile => $function::<all::Quantile>($($argument),*),
        }
    }};
}
pub(crate) use with_accumulator;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn both_ways<A: Accumulator>(values: &[f64]) -> [String; 2] {
        let mut accumulator = A::default();
        values.iter().for_each(|value| accumulator.add(*value));
        [accumulator.finish(0.0), A::reduce(values, 0.0)].map(|result| format!("{result:?}"))
    }

    proptest! {
        #[test]
        fn sum_and_mean_of_a_window_equal_those_of_values_that_are_added_one_by_one(
            values in prop::collection::vec(
                prop_oneof![20 => -1e3..1e3, 5 => any::<f64>(), 1 => prop::sample::select(&[f64::MAX, f64::MIN, f64::INFINITY, f64::NAN])],
                0..12,
            ),
        ) {
            for [slow, quick] in [both_ways::<Sum>(&values), both_ways::<Mean>(&values)] {
                prop_assert_eq!(slow, quick);
            }
        }
    }
}
