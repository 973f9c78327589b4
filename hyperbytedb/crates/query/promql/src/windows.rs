//! Turns the samples of a series into a value for each step. One pass moves both ends of the window forward.

use std::ops::{Range, RangeInclusive};

use crate::Result;
use crate::accumulators::{Accumulator, Compensated, Reduction, with_accumulator};
use crate::series::{STALE, Steps, Values, is_present};
use crate::storage::{Samples, Storage};

/// After windows with this many samples, the query is asked whether it must stop.
const SAMPLES_PER_CHECK: usize = 1 << 18;
/// A gap of more than this many usual intervals means that the series begins or ends within the window.
const MAX_GAP_INTERVALS: f64 = 1.1;

pub(crate) fn seconds(milliseconds: i64) -> f64 {
    milliseconds as f64 / 1000.0
}

/// A function of the samples in a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowFunction {
    Reduce(Reduction),
    First,
    Last,
    /// The time of the last sample.
    Timestamp,
    Rate,
    Increase,
    Delta,
    InstantRate,
    InstantDelta,
    Derivative,
    Prediction,
    Changes,
    Resets,
}

impl WindowFunction {
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "first_over_time" => Self::First,
            "last_over_time" => Self::Last,
            "rate" => Self::Rate,
            "increase" => Self::Increase,
            "delta" => Self::Delta,
            "irate" => Self::InstantRate,
            "idelta" => Self::InstantDelta,
            "deriv" => Self::Derivative,
            "predict_linear" => Self::Prediction,
            "changes" => Self::Changes,
            "resets" => Self::Resets,
            _ => Self::Reduce(Reduction::from_name(name.strip_suffix("_over_time")?)?),
        })
    }

    pub fn keeps_name(self) -> bool {
        matches!(self, Self::First | Self::Last)
    }
}

/// The windows of all steps. Each includes its end, but not its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Windows {
    /// The ends, which `offset` and `@` have moved.
    pub ends: Steps,
    pub length: i64,
}

impl Windows {
    /// The times that any window contains.
    pub fn span(self) -> RangeInclusive<i64> {
        self.ends.start - self.length + 1..=self.ends.end()
    }
}

/// One window function, ready for the samples of any series.
pub(crate) struct WindowPass<'a> {
    pub storage: &'a dyn Storage,
    pub windows: Windows,
    /// The times of the steps themselves.
    pub steps: Steps,
    /// A value for each step, or none if the function has no parameter.
    pub parameters: &'a [f64],
}

impl WindowPass<'_> {
    pub fn apply(&self, function: WindowFunction, samples: Samples<'_>) -> Result<Values> {
        let Samples { times, values } = samples;
        let last_two = |window: &Range<usize>| (window.len() > 1).then(|| window.end - 2);

        match function {
            WindowFunction::Reduce(reduction) => {
                with_accumulator!(reduction, reduce(self, samples))
            }
            WindowFunction::First => self.slide(times, |_, window| Some(values[window.start])),
            WindowFunction::Last => self.slide(times, |_, window| Some(values[window.end - 1])),
            WindowFunction::Timestamp => self.slide(times, |_, window| {
                let last = window.end - 1;
                is_present(values[last]).then(|| seconds(times[last]))
            }),
            WindowFunction::Rate | WindowFunction::Increase | WindowFunction::Delta => {
                self.extrapolate(function, samples)
            }
            WindowFunction::InstantDelta => self.slide(times, |_, window| {
                last_two(&window).map(|index| values[index + 1] - values[index])
            }),
            WindowFunction::InstantRate => self.slide(times, |_, window| {
                let index = last_two(&window)?;
                let (previous, last) = (values[index], values[index + 1]);
                let rise = if last < previous {
                    last
                } else {
                    last - previous
                };
                Some(rise / seconds(times[index + 1] - times[index]))
            }),
            WindowFunction::Derivative => self.slide(times, |_, window| {
                let origin = times[window.start];
                fit_line(samples, window, origin).map(|line| line.slope)
            }),
            WindowFunction::Prediction => self.slide(times, |step, window| {
                let line = fit_line(samples, window, self.steps.time(step))?;
                Some(line.slope * self.parameters[step] + line.intercept)
            }),
            WindowFunction::Changes => self.count_pairs(samples, |previous, next| {
                next != previous && !(next.is_nan() && previous.is_nan())
            }),
            WindowFunction::Resets => self.count_pairs(samples, is_reset),
        }
    }

    /// Calls `compute` with each step whose window has samples, and with their indices.
    fn slide(
        &self,
        times: &[i64],
        mut compute: impl FnMut(usize, Range<usize>) -> Option<f64>,
    ) -> Result<Values> {
        let Windows { ends, length } = self.windows;
        let (Some(&first), Some(&last)) = (times.first(), times.last()) else {
            return Ok(Values::default());
        };

        let steps = ends.within(first..last + length);
        let mut values = Values {
            first: steps.start,
            items: Vec::with_capacity(steps.len()),
        };
        let mut window = 0..0;
        let mut unchecked_samples = 0;
        for step in steps {
            let end = ends.time(step);
            window.end = advance(times, window.end, end);
            window.start = advance(times, window.start, end - length);

            let value = (!window.is_empty()).then(|| compute(step, window.clone()));
            values.items.push(value.flatten().unwrap_or(STALE));

            unchecked_samples += window.len() + 1;
            if unchecked_samples > SAMPLES_PER_CHECK {
                unchecked_samples = 0;
                self.storage.check()?;
            }
        }
        Ok(values)
    }

    fn count_pairs(
        &self,
        samples: Samples<'_>,
        is_counted: impl Fn(f64, f64) -> bool,
    ) -> Result<Values> {
        let pairs = find_pairs(samples.values, is_counted);
        self.slide(samples.times, |_, window| {
            Some(pairs_within(&pairs, &window).len() as f64)
        })
    }

    /// `rate`, `increase` and `delta`.
    fn extrapolate(&self, function: WindowFunction, samples: Samples<'_>) -> Result<Values> {
        let Samples { times, values } = samples;
        let Windows { ends, length } = self.windows;
        let is_counter = function != WindowFunction::Delta;
        let resets = if is_counter {
            find_pairs(values, is_reset)
        } else {
            Vec::new()
        };
        let unit_seconds = match function {
            WindowFunction::Rate => seconds(length),
            _ => 1.0,
        };

        self.slide(times, |step, window| {
            let (first, last) = (window.start, window.end - 1);
            if first == last {
                return None;
            }

            let change = pairs_within(&resets, &window)
                .iter()
                .fold(values[last] - values[first], |sum, &index| {
                    sum + values[index]
                });
            let sampled = seconds(times[last] - times[first]);
            let usual_interval = sampled / (last - first) as f64;
            let margin = |gap: i64| match seconds(gap) {
                gap if gap >= usual_interval * MAX_GAP_INTERVALS => usual_interval / 2.0,
                gap => gap,
            };

            let end = ends.time(step);
            let mut before = margin(times[first] - (end - length));
            if is_counter && change > 0.0 && values[first] >= 0.0 {
                // A counter was never negative.
                before = before.min(sampled * (values[first] / change));
            }
            let covered = sampled + before + margin(end - times[last]);
            Some(change * (covered / sampled / unit_seconds))
        })
    }
}

fn reduce<A: Accumulator>(pass: &WindowPass<'_>, samples: Samples<'_>) -> Result<Values> {
    pass.slide(samples.times, |step, window| {
        let parameter = pass.parameters.get(step).copied().unwrap_or(f64::NAN);
        A::reduce(&samples.values[window], parameter)
    })
}

/// The index of the first time after `limit`, which is not before `from`.
fn advance(times: &[i64], from: usize, limit: i64) -> usize {
    const STRIDE: usize = 8;

    let mut index = from;
    while times.get(index + STRIDE).is_some_and(|time| *time <= limit) {
        index += STRIDE;
    }
    while times.get(index).is_some_and(|time| *time <= limit) {
        index += 1;
    }
    index
}

fn is_reset(previous: f64, next: f64) -> bool {
    next < previous
}

/// The indices of the values that satisfy a condition with their successors. With these, a long window costs no more than
/// a short one.
fn find_pairs(values: &[f64], is_found: impl Fn(f64, f64) -> bool) -> Vec<usize> {
    values
        .array_windows()
        .enumerate()
        .filter(|(_, [previous, next])| is_found(*previous, *next))
        .map(|(index, _)| index)
        .collect()
}

fn pairs_within<'a>(pairs: &'a [usize], window: &Range<usize>) -> &'a [usize] {
    let start = pairs.partition_point(|index| *index < window.start);
    let end = pairs.partition_point(|index| index + 1 < window.end);
    &pairs[start..end.max(start)]
}

struct Line {
    /// For each second.
    slope: f64,
    intercept: f64,
}

/// The line of least squares, with its intercept at the time `origin`. It needs two samples.
fn fit_line(samples: Samples<'_>, window: Range<usize>, origin: i64) -> Option<Line> {
    let times = &samples.times[window.clone()];
    let values = &samples.values[window];
    let [first, _, ..] = *values else {
        return None;
    };
    if first.is_finite() && values.iter().all(|value| *value == first) {
        return Some(Line {
            slope: 0.0,
            intercept: first,
        });
    }

    let mut sums = [Compensated::default(); 4];
    for (&time, &y) in times.iter().zip(values) {
        let x = seconds(time - origin);
        for (sum, term) in sums.iter_mut().zip([x, y, x * y, x * x]) {
            *sum = sum.plus(term);
        }
    }

    let count = values.len() as f64;
    let [x, y, xy, xx] = sums.map(Compensated::total);
    let slope = (xy - x * y / count) / (xx - x * x / count);
    Some(Line {
        slope,
        intercept: y / count - slope * x / count,
    })
}
