//! Reduces a series while it is read, so that a query keeps only the samples that a later window still needs.

use crate::Result;
use crate::series::{STALE, Values};
use crate::storage::Samples;
use crate::windows::{WindowFunction, WindowPass, Windows};

/// What becomes of the samples of each series. Without a window function, they are the result themselves.
#[derive(Clone, Copy)]
pub struct Reducer<'a>(pub(crate) Option<&'a WindowPass<'a>>);

/// What is left of the samples of one series.
#[derive(Debug, Default)]
pub struct Reduced {
    pub(crate) values: Values,
    /// The first step that has not been computed.
    next_step: usize,
    /// The samples that this step and later ones may need.
    kept_times: Vec<i64>,
    kept_values: Vec<f64>,
    has_samples: bool,
}

impl Reducer<'_> {
    /// The most values that remain of a series, or `None` if all its samples do.
    #[must_use]
    pub fn step_count(self) -> Option<usize> {
        self.0.map(|pass| pass.steps.count)
    }

    /// In about how many windows a sample is looked at. Most functions need only the ends of a window.
    #[must_use]
    pub fn visits_per_sample(self) -> u64 {
        let Some(pass) = self.0.filter(|pass| pass.function.scans_window()) else {
            return 0;
        };
        let Windows { ends, length } = pass.windows;
        let overlap = length.checked_div(ends.interval).unwrap_or(i64::MAX);
        overlap.unsigned_abs().min(ends.count as u64)
    }

    /// Adds samples that follow all earlier ones of the series. The result is complete after those with `is_last`.
    ///
    /// # Errors
    /// When the query must stop.
    pub fn add(self, series: &mut Reduced, samples: Samples<'_>, is_last: bool) -> Result<()> {
        let is_whole = is_last && !series.has_samples;
        series.has_samples |= !samples.times.is_empty();

        match self.0 {
            Some(pass) if is_whole => series.values = pass.apply(samples, 0..pass.steps.count)?,
            Some(pass) => {
                series.keep(samples);
                series.compute_ready_steps(pass, is_last)?;
            }
            None => series.keep(samples),
        }
        Ok(())
    }
}

impl Reduced {
    /// Returns false if it has not been given any sample.
    #[must_use]
    pub fn has_samples(&self) -> bool {
        self.has_samples
    }

    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let numbers = self.values.items.capacity() + 2 * self.kept_times.capacity();
        size_of::<Self>() + numbers * size_of::<f64>()
    }

    /// The samples, if no window function has reduced them.
    pub(crate) fn into_points(self) -> Vec<(i64, f64)> {
        self.kept_times.into_iter().zip(self.kept_values).collect()
    }

    fn keep(&mut self, Samples { times, values }: Samples<'_>) {
        self.kept_times.reserve_exact(times.len());
        self.kept_values.reserve_exact(times.len());
        self.kept_times.extend_from_slice(times);
        self.kept_values.extend_from_slice(values);
    }

    /// Computes the steps whose windows cannot get further samples, and forgets the samples that lie before all others.
    fn compute_ready_steps(&mut self, pass: &WindowPass<'_>, is_last: bool) -> Result<()> {
        let ends = pass.windows.ends;
        let ready = match self.kept_times.last() {
            _ if is_last => self.next_step..ends.count,
            Some(last) => self.next_step..ends.count_before(last + 1),
            None => return Ok(()),
        };

        if !ready.is_empty() {
            let samples = Samples {
                times: &self.kept_times,
                values: &self.kept_values,
            };
            self.next_step = ready.end;
            let added = pass.apply(samples, ready)?;
            self.append(added);
        }

        if self.next_step == ends.count {
            self.kept_times = Vec::new();
            self.kept_values = Vec::new();
        } else {
            let start = ends.time(self.next_step) - pass.windows.length;
            let unneeded = match pass.function {
                WindowFunction::Last => self.kept_times.len().saturating_sub(1),
                _ => self.kept_times.partition_point(|time| *time <= start),
            };
            self.kept_times.drain(..unneeded);
            self.kept_values.drain(..unneeded);
        }
        Ok(())
    }

    fn append(&mut self, added: Values) {
        if self.values.items.is_empty() {
            self.values = added;
        } else if !added.items.is_empty() {
            let items = &mut self.values.items;
            items.resize(added.first - self.values.first, STALE);
            items.extend(added.items);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::series::Steps;
    use crate::{SeriesVisitor, Storage};

    /// A window function asks its storage only whether it must stop.
    struct Unlimited;

    impl Storage for Unlimited {
        fn select(&self, _: usize, _: Reducer<'_>, _: &mut SeriesVisitor<'_>) -> Result<()> {
            Ok(())
        }

        fn check(&self) -> Result<()> {
            Ok(())
        }

        fn reserve(&self, _: usize) -> Result<()> {
            Ok(())
        }

        fn release(&self, _: usize) {}
    }

    proptest! {
        #[test]
        fn series_in_random_slices_gives_the_values_of_each_step_on_its_own(
            gaps_and_values in prop::collection::vec((prop_oneof![9 => Just(10), 2 => 1..30_i64, 1 => 100..300_i64], 0..50), 0..80),
            slice_lengths in prop::collection::vec(0..20_usize, 0..12),
            name in prop::sample::select(&["rate", "delta", "irate", "last_over_time", "sum_over_time", "resets"]),
            (start, interval, count) in (-50..400_i64, prop_oneof![Just(0), Just(20), 1..70_i64], 1..60_usize),
            length in 1..200_i64,
        ) {
            let times: Vec<i64> = gaps_and_values.iter().scan(0, |time, (gap, _)| { *time += gap; Some(*time) }).collect();
            let values: Vec<f64> = gaps_and_values.iter().map(|(_, value)| f64::from(*value)).collect();
            let samples = |range: std::ops::Range<usize>| Samples { times: &times[range.clone()], values: &values[range] };
            let pass_at = |steps| WindowPass {
                storage: &Unlimited,
                function: WindowFunction::from_name(name).unwrap(),
                windows: Windows { ends: steps, length },
                steps,
                parameters: &[],
            };
            let steps = Steps { start, interval, count };

            let mut reduced = Reduced::default();
            let mut first = 0;
            for slice_length in slice_lengths {
                let end = times.len().min(first + slice_length);
                Reducer(Some(&pass_at(steps))).add(&mut reduced, samples(first..end), false).unwrap();
                first = end;
                let needed = times[..end].iter().filter(|time| **time > times[end - 1] - length).count();
                prop_assert!(reduced.kept_times.len() <= needed);
            }
            Reducer(Some(&pass_at(steps))).add(&mut reduced, samples(first..times.len()), true).unwrap();

            for step in 0..count {
                let alone = pass_at(Steps { start: steps.time(step), interval: 0, count: 1 });
                let expected = alone.apply(samples(0..times.len()), 0..1).unwrap();
                prop_assert_eq!(reduced.values.at(step), expected.at(0), "at step {}", step);
            }
        }
    }
}
