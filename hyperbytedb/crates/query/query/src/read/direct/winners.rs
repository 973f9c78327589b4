//! Finds the series that a selector picks, for Flux, which returns the picked point with all tags of its series.
//!
//! The selector runs over whole groups, and remembers only the series of each winner. The caller then reads these few
//! series as it would have read all, so the rules for the result's rows and columns stay in one place.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt32Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType, PrimitiveArray, UInt32Array};
use arrow_schema::DataType;
use storage::{ReadView, SeriesId, SeriesIndex, SeriesSet, Table};

use super::accumulate::{Accumulator, slot_mut};
use super::aggregates::{aggregate_with, count_windows};
use super::entries::Entries;
use super::merging::Merge;
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{AggregateCall, AggregateFunction, Scan, ScanOutput};

/// The winners are read a second time, so there must be at least this many series for each of them.
const MIN_SERIES_PER_WINNER: u64 = 8;
/// Each set of tag keys takes a scan. The series of a set that is rarer than one in this many all count as winners.
const MAX_KEY_SETS: u64 = 32;

/// How the `Min`, `Max`, `First` or `Last` calls of a scan choose among series, in each bucket.
///
/// Of equal points, `Last` takes that of the series with the highest key, and the others that of the lowest. Only series
/// with the same tag keys compete, so the winners have all the tags that any series with a value has.
#[derive(Debug, Clone)]
pub struct Contest {
    /// The series that agree in these tags compete.
    pub tags: Vec<String>,
    /// Whether `First` and `Last` ignore the times, so that only the order of the series counts.
    pub by_position: bool,
}

impl Contest {
    /// Returns true if few of the series can win.
    pub(super) fn is_worthwhile(&self, view: &ReadView, series: &SeriesSet, scan: &Scan) -> bool {
        let ScanOutput::Aggregates { window, calls } = &scan.output else {
            return false;
        };
        let max_groups = view.table.with_series(|index| {
            let values = self
                .tags
                .iter()
                .filter_map(|tag| index.tag_index().values(tag));
            values.fold(1, |count: u64, values| {
                count.saturating_mul(values.len() as u64 + 1)
            })
        });

        let cells = max_groups.saturating_mul(count_windows(*window, view));
        cells.saturating_mul(calls.len() as u64) <= series.len() / MIN_SERIES_PER_WINNER
    }

    /// The series of the view that win in some group and bucket, and possibly more.
    pub(super) fn winners(
        &self,
        view: &ReadView,
        scan: &Scan,
        fully_filtered: bool,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<SeriesSet, QueryError> {
        let all = view.series();
        let ScanOutput::Aggregates { window, calls } = &scan.output else {
            return Ok(all);
        };
        let without_time = |call: &AggregateCall| AggregateCall {
            with_time: false,
            ..call.clone()
        };
        let calls: Vec<AggregateCall> = calls.iter().map(without_time).collect();
        let scan = Scan {
            dimensions: self.tags.clone(),
            output: ScanOutput::Aggregates {
                window: *window,
                calls: calls.clone(),
            },
            ..scan.clone()
        };
        let new_accumulator = |call: &AggregateCall| -> Box<dyn Accumulator> {
            Box::new(WinnerAccumulator {
                table: view.table.clone(),
                function: call.function,
                by_position: self.by_position,
                series: 0,
                leaders: Vec::new(),
            })
        };

        let key_sets = view.table.with_series(|index| common_key_sets(index, &all));
        let mut winners = key_sets.iter().fold(all, |rest, set| rest - set);
        for series in key_sets {
            let mut view = view.clone();
            view.select(series.clone());
            let units =
                ScanUnits::with_summaries(view, &scan, fully_filtered, max_threads, context)?;
            if self.by_position && units.limit_scan().is_some() {
                // That read would skip series because of their times.
                winners |= series;
                continue;
            }
            context.scan_budget.check(units.cost(&scan.output))?;

            let batches =
                match aggregate_with(&scan, *window, &calls, &new_accumulator, &units, context) {
                    // The caller can read any number of series, in slices.
                    Err(QueryError::MemoryLimit { .. }) => {
                        winners |= series;
                        continue;
                    }
                    batches => batches?,
                };
            for batch in batches {
                for column in &batch?.columns()[self.tags.len() + 1..] {
                    winners.extend(column.as_primitive::<UInt32Type>().iter().flatten());
                }
            }
        }
        Ok(winners)
    }
}

/// Divides the series by the tag keys that they have, and leaves out the small sets. It also leaves out the dropped
/// series, which the tag index lacks.
fn common_key_sets(index: &SeriesIndex, series: &SeriesSet) -> Vec<SeriesSet> {
    let min_count = series.len().div_ceil(MAX_KEY_SETS).max(1);
    let mut sets = vec![series & index.live()];
    for (_, values) in index.tag_index().keys() {
        let split = |set: SeriesSet| [&set & values.series(), set - values.series()];
        let parts = sets.into_iter().flat_map(split);
        sets = parts.filter(|set| set.len() >= min_count).collect();
    }
    sets
}

/// The best point of a slot so far.
#[derive(Clone, Copy)]
struct Leader {
    /// The higher the better.
    score: u64,
    series: SeriesId,
}

/// Its result for each slot is the id of the winning series.
struct WinnerAccumulator {
    table: Arc<Table>,
    function: AggregateFunction,
    by_position: bool,
    /// The series of the current rows.
    series: SeriesId,
    leaders: Vec<Option<Leader>>,
}

impl WinnerAccumulator {
    /// The score of the best entry in `range`; `None` if none has a value.
    fn best_score(&self, entries: &Entries<'_>, range: Range<usize>) -> Option<u64> {
        let time_score = |entry: usize| {
            if self.by_position {
                0
            } else {
                integer_score(entries.time(entry))
            }
        };
        let flip = match self.function {
            AggregateFunction::First => return entries.first(range).map(|it| !time_score(it)),
            AggregateFunction::Last => return entries.last(range).map(time_score),
            AggregateFunction::Min => u64::MAX,
            _ => 0,
        };

        match entries.values.data_type() {
            DataType::Float64 => {
                highest::<Float64Type>(entries, range, |it| float_score(it) ^ flip)
            }
            DataType::Int64 => highest::<Int64Type>(entries, range, |it| integer_score(it) ^ flip),
            DataType::UInt64 => highest::<UInt64Type>(entries, range, |it| it ^ flip),
            _ => None,
        }
    }

    fn offer(&mut self, slot: usize, new: Leader) {
        let wins_tie = |old: SeriesId| {
            let order = (self.table).with_series(|index| index.key(new.series).cmp(index.key(old)));
            order.is_gt() == (self.function == AggregateFunction::Last)
        };
        let is_better = |old: Leader| match new.score.cmp(&old.score) {
            Ordering::Equal => wins_tie(old.series),
            order => order.is_gt(),
        };

        let current = self.leaders.get(slot).copied().flatten();
        if current.is_none_or(is_better) {
            *slot_mut(&mut self.leaders, slot) = Some(new);
        }
    }
}

impl Accumulator for WinnerAccumulator {
    fn begin_series(&mut self, series: SeriesId) {
        self.series = series;
    }

    fn update(&mut self, slot: usize, entries: &Entries<'_>, range: Range<usize>) {
        if let Some(score) = self.best_score(entries, range) {
            let series = self.series;
            self.offer(slot, Leader { score, series });
        }
    }

    fn finish(&mut self, order: &[usize], _with_time: bool) -> Vec<ArrayRef> {
        let leader = |slot: &usize| self.leaders.get(*slot).copied().flatten();
        let series = order.iter().map(|slot| leader(slot).map(|it| it.series));
        vec![Arc::new(series.collect::<UInt32Array>())]
    }
}

impl Merge for WinnerAccumulator {
    fn merge_same(&mut self, other: &Self, slots: &[usize]) {
        for (leader, slot) in other.leaders.iter().zip(slots) {
            if let Some(leader) = leader {
                self.offer(*slot, *leader);
            }
        }
    }
}

fn highest<T: ArrowPrimitiveType>(
    entries: &Entries<'_>,
    range: Range<usize>,
    score: impl Fn(T::Native) -> u64,
) -> Option<u64> {
    let array: &PrimitiveArray<T> = entries.values.as_primitive_opt()?;
    if !entries.has_nulls() {
        return array.values()[range].iter().copied().map(score).max();
    }

    let mut highest = None;
    entries.visit(range, |entry| {
        highest = highest.max(Some(score(array.value(entry))));
    });
    highest
}

/// Keeps the order of the integers.
pub(super) fn integer_score(value: i64) -> u64 {
    value.abs_diff(i64::MIN)
}

/// Keeps the order of the floats, and gives both zeros the same score. No stored value is NaN.
pub(super) fn float_score(value: f64) -> u64 {
    let magnitude = value.abs().to_bits().cast_signed();
    integer_score(if value < 0.0 { -magnitude } else { magnitude })
}
