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

    /// Returns true if it looks at every sample of each window.
    pub fn scans_window(self) -> bool {
        matches!(self, Self::Reduce(_) | Self::Derivative | Self::Prediction)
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
    pub function: WindowFunction,
    pub windows: Windows,
    /// The times of the steps themselves.
    pub steps: Steps,
    /// A value for each step, or none if the function has no parameter.
    pub parameters: &'a [f64],
}

impl WindowPass<'_> {
    /// The values at some steps. `samples` must include all those of their windows.
    pub fn apply(&self, samples: Samples<'_>, steps: Range<usize>) -> Result<Values> {
        let (Some(&first), Some(&last)) = (samples.times.first(), samples.times.last()) else {
            return Ok(Values::default());
        };

        let alive = self.windows.ends.within(first..last + self.windows.length);
        let series = SeriesPass {
            pass: self,
            samples,
            steps: steps.start.max(alive.start)..steps.end.min(alive.end),
        };
        series.apply()
    }
}

/// A window function on the samples of one series.
struct SeriesPass<'a> {
    pass: &'a WindowPass<'a>,
    samples: Samples<'a>,
    steps: Range<usize>,
}

impl SeriesPass<'_> {
    fn apply(&self) -> Result<Values> {
        let Self { pass, samples, .. } = *self;
        let Samples { times, values } = samples;
        let last_two = |window: &Range<usize>| (window.len() > 1).then(|| window.end - 2);

        match pass.function {
            WindowFunction::Reduce(reduction) => {
                with_accumulator!(reduction, reduce(self))
            }
            WindowFunction::First => self.slide(|_, window| Some(values[window.start])),
            WindowFunction::Last => self.slide(|_, window| Some(values[window.end - 1])),
            WindowFunction::Timestamp => self.slide(|_, window| {
                let last = window.end - 1;
                is_present(values[last]).then(|| seconds(times[last]))
            }),
            WindowFunction::Rate | WindowFunction::Increase | WindowFunction::Delta => {
                self.extrapolate()
            }
            WindowFunction::InstantDelta => self.slide(|_, window| {
                last_two(&window).map(|index| values[index + 1] - values[index])
            }),
            WindowFunction::InstantRate => self.slide(|_, window| {
                let index = last_two(&window)?;
                let (previous, last) = (values[index], values[index + 1]);
                let rise = if last < previous {
                    last
                } else {
                    last - previous
                };
                Some(rise / seconds(times[index + 1] - times[index]))
            }),
            WindowFunction::Derivative => self.slide(|_, window| {
                let origin = times[window.start];
                fit_line(samples, window, origin).map(|line| line.slope)
            }),
            WindowFunction::Prediction => self.slide(|step, window| {
                let line = fit_line(samples, window, pass.steps.time(step))?;
                Some(line.slope * pass.parameters[step] + line.intercept)
            }),
            WindowFunction::Changes => self.count_pairs(|previous, next| {
                next != previous && !(next.is_nan() && previous.is_nan())
            }),
            WindowFunction::Resets => self.count_pairs(is_reset),
        }
    }

    /// Calls `compute` with each step whose window has samples, and with their indices.
    fn slide(&self, mut compute: impl FnMut(usize, Range<usize>) -> Option<f64>) -> Result<Values> {
        let Windows { ends, length } = self.pass.windows;
        let times = self.samples.times;
        let mut items = vec![STALE; self.steps.len()];
        let (mut window_start, mut window_end) = (Cursor::default(), Cursor::default());
        let mut unchecked_samples = 0;

        for (step, item) in self.steps.clone().zip(&mut items) {
            let end = ends.time(step);
            let window = window_start.advance(times, end - length)..window_end.advance(times, end);
            unchecked_samples += window.len() + 1;
            if !window.is_empty() {
                *item = compute(step, window).unwrap_or(STALE);
            }

            if unchecked_samples > SAMPLES_PER_CHECK {
                unchecked_samples = 0;
                self.pass.storage.check()?;
            }
        }
        Ok(Values {
            first: self.steps.start,
            items,
        })
    }

    fn count_pairs(&self, is_counted: impl Fn(f64, f64) -> bool) -> Result<Values> {
        let pairs = find_pairs(self.samples.values, is_counted);
        self.slide(|_, window| Some(pairs_within(&pairs, &window).len() as f64))
    }

    /// `rate`, `increase` and `delta`.
    fn extrapolate(&self) -> Result<Values> {
        let Samples { times, values } = self.samples;
        let Windows { ends, length } = self.pass.windows;
        let is_counter = self.pass.function != WindowFunction::Delta;
        let resets = if is_counter {
            find_pairs(values, is_reset)
        } else {
            Vec::new()
        };
        let unit_seconds = match self.pass.function {
            WindowFunction::Rate => seconds(length),
            _ => 1.0,
        };

        // Scrapes are regular, so most windows have the shape of the previous one. That saves its seven divisions.
        let mut known_shape = WindowShape::default();
        let mut known_factor = f64::NAN;
        self.slide(|step, window| {
            let (first, last) = (window.start, window.end - 1);
            if first == last {
                return None;
            }

            let change = pairs_within(&resets, &window)
                .iter()
                .fold(values[last] - values[first], |sum, &index| {
                    sum + values[index]
                });
            let end = ends.time(step);
            let shape = WindowShape {
                before: times[first] - (end - length),
                after: end - times[last],
                intervals: last - first,
            };

            // A counter was never negative. Zero can lie within the margin only if the first value is this small.
            if is_counter && values[first] < 2.0 * change && values[first] >= 0.0 {
                let share_to_zero = values[first] / change;
                return Some(change * (shape.stretch(length, share_to_zero) / unit_seconds));
            }
            if shape != known_shape {
                known_shape = shape;
                known_factor = shape.stretch(length, f64::INFINITY) / unit_seconds;
            }
            Some(change * known_factor)
        })
    }
}

/// Where the samples lie in a window.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct WindowShape {
    /// The time before the first sample.
    before: i64,
    /// The time after the last one.
    after: i64,
    /// The number of intervals between samples.
    intervals: usize,
}

impl WindowShape {
    /// The factor by which the change between the samples is extrapolated. The time that this adds before the first sample
    /// is at most `max_share_before` times that between the samples.
    fn stretch(self, window_length: i64, max_share_before: f64) -> f64 {
        let sampled = seconds(window_length - self.before - self.after);
        let usual_interval = sampled / self.intervals as f64;
        let margin = |gap: i64| match seconds(gap) {
            gap if gap >= usual_interval * MAX_GAP_INTERVALS => usual_interval / 2.0,
            gap => gap,
        };

        let before = margin(self.before).min(sampled * max_share_before);
        (sampled + before + margin(self.after)) / sampled
    }
}

fn reduce<A: Accumulator>(series: &SeriesPass<'_>) -> Result<Values> {
    series.slide(|step, window| {
        let parameter = series.pass.parameters.get(step).copied();
        A::reduce(
            &series.samples.values[window],
            parameter.unwrap_or(f64::NAN),
        )
    })
}

/// One end of the window, as an index into the times.
#[derive(Default)]
struct Cursor {
    index: usize,
    /// How far it has moved last time. With regular samples, it moves as far again.
    stride: usize,
}

impl Cursor {
    /// Moves to the first time after `limit`, which is at least the previous limit.
    #[inline]
    fn advance(&mut self, times: &[i64], limit: i64) -> usize {
        let guess = self.index + self.stride;
        match times.get(guess.wrapping_sub(1)..guess + 1) {
            Some(&[before, after]) if before <= limit && limit < after => self.index = guess,
            _ => self.search(times, limit),
        }
        self.index
    }

    fn search(&mut self, times: &[i64], limit: i64) {
        const LEAP: usize = 8;

        let mut index = self.index;
        while times.get(index + LEAP).is_some_and(|time| *time <= limit) {
            index += LEAP;
        }
        while times.get(index).is_some_and(|time| *time <= limit) {
            index += 1;
        }
        self.stride = index - self.index;
        self.index = index;
    }
}

fn is_reset(previous: f64, next: f64) -> bool {
    next < previous
}

/// The indices of the values that satisfy a condition with their successors. With these, a long window costs no more than
/// a short one.
fn find_pairs(values: &[f64], is_found: impl Fn(f64, f64) -> bool) -> Vec<usize> {
    const BLOCK: usize = 64;

    let successors = values.get(1..).unwrap_or_default();
    let blocks = values.chunks(BLOCK).zip(successors.chunks(BLOCK));
    let mut indices = Vec::new();
    for (start, (block, successors)) in (0..).step_by(BLOCK).zip(blocks) {
        let findings = || block.iter().zip(successors).map(|(a, b)| is_found(*a, *b));
        // Most blocks have no such pair, and a test that never stops early is vectorized.
        if findings().fold(false, |any, is_found| any | is_found) {
            let found = (start..).zip(findings()).filter(|(_, is_found)| *is_found);
            indices.extend(found.map(|(index, _)| index));
        }
    }
    indices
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
