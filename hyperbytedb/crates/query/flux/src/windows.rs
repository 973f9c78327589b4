//! Divides rows into windows of time.
//!
//! Window `n` begins when the clocks of the location show `offset + n * every` since the epoch, and lasts for `period`
//! on those clocks.
//!
//! `window` and `aggregateWindow` both use this. Windows overlap if the period is longer than `every`, and leave gaps
//! if it is shorter. Months and time zones make their lengths vary, so a window is always computed from its number, and
//! the number for a time is found by searching around an estimate.
//!
//! The times are sorted first, which makes each window a range of rows. Unless empty windows are wanted, the search
//! jumps over them, so sparse points in a long range stay cheap.

mod assignment;

use std::ops::Range;

use crate::error::{Error, Result};
use crate::memory::check_memory;
use crate::storage::FixedWindow;
use crate::stream::Bounds;

use crate::time::{Duration, Location, month_number, month_start, saturate};
use crate::vector::{Row, Vector};

pub(crate) use assignment::{WindowAssignment, WindowBatch, WindowCounter, WindowRules};

/// The length `inf`: one window for all time.
pub(crate) const INFINITE: Duration = Duration::from_ns(i64::MAX);
/// The most calendar windows that are listed to find the step that storage can aggregate by.
const MAX_LISTED_WINDOWS: i128 = 50_000;

/// The endless sequence of windows that the arguments of `window` describe.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WindowGrid {
    every: Duration,
    period: Duration,
    offset: Duration,
    location: Location,
}

/// A window, cut to the range of the stream.
#[derive(Debug, Clone)]
pub(crate) struct Window {
    pub start: i64,
    pub stop: i64,
    /// The window's rows, in the order that its [`WindowBatch`] gives.
    pub rows: Range<usize>,
}

/// Fixed windows whose boundaries include those of a [`WindowGrid`], so that storage can aggregate by them.
pub(crate) struct CommonStep {
    /// `None` is one window over the whole range.
    pub window: Option<FixedWindow>,
    /// Whether these are the grid's windows themselves, not just parts of them.
    pub is_exact: bool,
}

/// The first index from `from` on whose time is not before `time`. It gallops, since that index is usually near.
fn lower_bound(times: &[i64], from: usize, time: i64) -> usize {
    let rest = &times[from..];
    let mut reach = 2;
    while reach < rest.len() && rest[reach - 1] < time {
        reach *= 2;
    }
    from + rest[..reach.min(rest.len())].partition_point(|&other| other < time)
}

fn gcd(one: u64, other: u64) -> u64 {
    if other == 0 {
        one
    } else {
        gcd(other, one % other)
    }
}

impl WindowGrid {
    /// If `every` or `period` is 0, it defaults to the other. Fails unless `every` is then positive and does not mix
    /// months with shorter units.
    pub fn new(
        every: Duration,
        period: Duration,
        offset: Duration,
        location: Location,
    ) -> Result<Self> {
        let or = |length: Duration, other| {
            if length == Duration::ZERO {
                other
            } else {
                length
            }
        };
        let every = or(every, period);
        let period = or(period, every);
        if every == Duration::ZERO || every.is_negative() {
            return Err(Error::script(
                "the argument every, or else period, must be longer than 0s",
            ));
        }
        if every.months != 0 && every.nanoseconds != 0 {
            return Err(Error::script(
                "the argument every cannot mix months with shorter units",
            ));
        }
        Ok(Self {
            every,
            period,
            offset,
            location,
        })
    }

    pub fn infinite() -> Self {
        Self {
            every: INFINITE,
            period: INFINITE,
            offset: Duration::ZERO,
            location: Location::default(),
        }
    }

    pub fn is_infinite(&self) -> bool {
        self.every == INFINITE
    }

    /// The range of the window with this number.
    fn at(&self, index: i128) -> Bounds {
        let Self {
            every,
            period,
            offset,
            location,
        } = *self;
        let (start, stop) = if every.months == 0 {
            let zero = offset.saturating_add_to(0);
            let start = index
                .saturating_mul(every.nanoseconds.into())
                .saturating_add(zero.into());
            let stop = i64::try_from(start)
                .ok()
                .and_then(|start| period.checked_add_to(start));
            (
                start,
                stop.map_or(
                    start.saturating_add(period.approximate_ns().into()),
                    i128::from,
                ),
            )
        } else {
            let month =
                saturate(index.saturating_mul(every.months.into())).saturating_add(offset.months);
            let shift = i128::from(offset.nanoseconds);
            let stop =
                month_start(month.saturating_add(period.months)) + i128::from(period.nanoseconds);
            (month_start(month) + shift, stop + shift)
        };
        let time = |clock: i128| {
            i64::try_from(clock).map_or(saturate(clock), |clock| location.time_at(clock))
        };
        Bounds {
            start: time(start.min(stop)),
            stop: time(start.max(stop)),
        }
    }

    /// The first window that ends after `time`.
    fn first_ending_after(&self, time: i64) -> i128 {
        let ends_after = |index: i128| self.at(index).stop > time.min(i64::MAX - 1);
        let lead = i128::from(self.offset.approximate_ns())
            + i128::from(self.period.approximate_ns().max(0));
        let clock = i128::from(self.location.clock_at(time)) - lead;
        let guess = match self.every.months {
            0 => clock.div_euclid(self.every.nanoseconds.into()),
            months => month_number(saturate(clock)).div_euclid(months).into(),
        };
        let mut before = guess;
        let mut after = guess + 1;
        for step in (0..100).map(|power| 1_i128 << power) {
            if ends_after(before) {
                after = before;
                before -= step;
            } else if ends_after(after) {
                break;
            } else {
                before = after;
                after += step;
            }
        }
        while after - before > 1 {
            let middle = before + (after - before) / 2;
            if ends_after(middle) {
                after = middle
            } else {
                before = middle
            }
        }
        after
    }

    /// Returns true if the windows follow each other without gaps or overlaps, and have no location.
    pub fn is_consecutive_in_utc(&self) -> bool {
        self.every == self.period && self.location == Location::default()
    }

    pub fn has_negative_offset(&self) -> bool {
        self.offset.is_negative()
    }

    /// The longest fixed windows that no boundary within `bounds` cuts through. `None` if more than
    /// [`MAX_LISTED_WINDOWS`] would have to be examined, or on overflow.
    pub fn common_step(&self, bounds: Bounds) -> Option<CommonStep> {
        if self.is_infinite() {
            return Some(CommonStep {
                window: None,
                is_exact: true,
            });
        }

        let fixed = |step: u64, boundary: i64| {
            let every_ns = i64::try_from(step).ok()?;
            Some(FixedWindow {
                every_ns,
                offset_ns: boundary.rem_euclid(every_ns),
            })
        };

        if let (Some(ahead), 0, 0) = (
            self.location.fixed_offset_ns(),
            self.every.months,
            self.period.months,
        ) {
            let step = gcd(
                self.every.nanoseconds.unsigned_abs(),
                self.period.nanoseconds.unsigned_abs(),
            );
            let boundary = self.offset.checked_add_to(0)?.checked_sub(ahead)?;
            return Some(CommonStep {
                window: Some(fixed(step, boundary)?),
                is_exact: self.every == self.period,
            });
        }

        let first = self.first_ending_after(bounds.start);
        let mut anchor = None;
        let mut step = 0;
        for index in first..first + MAX_LISTED_WINDOWS {
            let Bounds { start, stop } = self.at(index);
            for boundary in [start, stop]
                .into_iter()
                .filter(|&time| bounds.start < time && time < bounds.stop)
            {
                step = gcd(boundary.abs_diff(*anchor.get_or_insert(boundary)), step);
            }
            if start >= bounds.stop {
                let step = if step == 0 {
                    bounds.stop.abs_diff(bounds.start)
                } else {
                    step
                };
                return Some(CommonStep {
                    window: Some(fixed(step, anchor.unwrap_or(bounds.start))?),
                    is_exact: false,
                });
            }
        }
        None
    }

    /// The windows that overlap the bounds, for ascending times.
    fn overlapping(
        &self,
        times: &[i64],
        bounds: Bounds,
        rules: WindowRules,
        counter: &mut WindowCounter<'_>,
    ) -> Result<Vec<Window>> {
        // Windows that have points and do not overlap cannot outnumber the points.
        let overlaps = self.period.approximate_ns().unsigned_abs()
            > self.every.approximate_ns().unsigned_abs();
        let counts_all = overlaps || counter.run.settings.limits.counts_all_windows;
        let exempt_with = |rows: usize| if counts_all { 0 } else { rows };
        let mut exempt = 0;
        let mut index = self.first_ending_after(bounds.start);
        if rules.keeps_empty {
            counter.check_additional_except(
                self.first_ending_after(bounds.stop) - index,
                exempt_with(times.len()),
            )?;
        } else if !times.is_empty() {
            counter.check_additional(
                (self.period.approximate_ns() / self.every.approximate_ns()).into(),
            )?;
        }

        // A row outside the bounds makes its window exist, even where it does not count.
        let counted_rows = if rules.as_tables {
            0..times.len()
        } else {
            let first = lower_bound(times, 0, bounds.start);
            first..lower_bound(times, first, bounds.stop)
        };
        let clamp = |row: usize| row.clamp(counted_rows.start, counted_rows.end);

        let mut windows: Vec<Window> = Vec::new();
        let mut previous_start = i64::MIN;
        let mut first = 0;
        for iteration in 1_usize.. {
            if iteration % 4096 == 0 {
                counter.run.check()?;
                counter.check_additional_except(windows.len() as i128, exempt)?;
            }

            let Bounds { start, stop } = self.at(index);
            if start >= bounds.stop {
                break;
            }
            first = lower_bound(
                times,
                if start >= previous_start { first } else { 0 },
                start,
            );
            previous_start = start;
            let rows = first..lower_bound(times, first, stop);

            index += 1;
            if start == stop {
                // The clocks skipped this window.
                index = index.max(self.first_ending_after(stop));
            } else if rules.keeps_empty || !rows.is_empty() {
                exempt += exempt_with(rows.len().min(1));
                windows.push(Window {
                    start: start.max(bounds.start),
                    stop: stop.min(bounds.stop),
                    rows: clamp(rows.start)..clamp(rows.end),
                });
            } else if let Some(&next) = times.get(first) {
                index = index.max(self.first_ending_after(next));
            } else {
                break;
            }
        }

        counter.check_additional_except(windows.len() as i128, exempt)?;
        counter.add(windows.len() - exempt);
        Ok(windows)
    }

    /// The rows that fall into windows outside the bounds. InfluxDB gives them a window as long as the bounds.
    fn outside(&self, times: &[i64], bounds: Bounds) -> Vec<Window> {
        let is_in_window = |time: i64| self.at(self.first_ending_after(time)).start <= time;
        let mut ranges = Vec::new();
        if times.first().is_some_and(|&first| first < bounds.start) {
            ranges.push(
                0..lower_bound(
                    times,
                    0,
                    self.at(self.first_ending_after(bounds.start) - 1).stop,
                ),
            );
        }
        if times.last().is_some_and(|&last| last >= bounds.stop) {
            let reach = saturate(
                i128::from(bounds.stop) + i128::from(self.period.approximate_ns()).abs() - 1,
            );
            let near = self.first_ending_after(reach);
            let starts = (near - 2..near + 3).map(|index| self.at(index).start);
            let beyond = starts
                .into_iter()
                .find(|&start| start >= bounds.stop)
                .unwrap_or(i64::MAX);
            ranges.push(lower_bound(times, 0, beyond)..times.len());
        }
        ranges.retain(|rows| times[rows.clone()].iter().any(|&time| is_in_window(time)));
        ranges
            .into_iter()
            .map(|rows| Window {
                start: bounds.start,
                stop: bounds.stop,
                rows,
            })
            .collect()
    }

    /// Assigns the rows that have a time to windows.
    pub fn assign(
        &self,
        column: &Vector,
        rows: usize,
        bounds: Bounds,
        rules: WindowRules,
        counter: &mut WindowCounter<'_>,
    ) -> Result<WindowAssignment> {
        let times = column.ints(rows);
        let has_nulls = column.nulls(rows).is_some();
        let with_time = || (0..rows as Row).filter(|&row| column.is_valid(row as usize));
        if self.is_infinite() {
            let order: Option<Vec<Row>> = has_nulls.then(|| with_time().collect());
            let rows = 0..order.as_ref().map_or(rows, Vec::len);
            let window = (rules.keeps_empty || !rows.is_empty()).then_some(Window {
                start: bounds.start,
                stop: bounds.stop,
                rows,
            });
            return WindowAssignment::new(order, window.into_iter().collect(), false);
        }
        let mut by_time = None;
        let mut times = times;
        if has_nulls || !times.is_sorted() {
            check_memory(32 * rows)?;
            let mut pairs: Vec<_> = with_time().map(|row| (times[row as usize], row)).collect();
            pairs.sort();
            let (sorted, order): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
            by_time = Some(order);
            times = sorted.into();
        }
        let mut windows = self.overlapping(&times, bounds, rules, counter)?;
        if rules.as_tables {
            windows.extend(self.outside(&times, bounds));
            windows.sort_by_key(|window| (window.start, window.stop));
        }
        WindowAssignment::new(by_time, windows, rules.as_tables)
    }
}
