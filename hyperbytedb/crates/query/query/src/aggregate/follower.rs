//! Walks through the series of a group, one after another, and adds their values and changes to the group's buckets.
//!
//! It keeps the latest point of the current series and one total for each bucket, so its memory does not grow with the
//! number of points. Of the values that a merged series has at one time, only the largest counts.

use std::collections::BTreeMap;

use arrow_array::BooleanArray;
use influxql::ast::DataType;

use super::SeriesBuilder;
use super::followed::{BucketTotal, FollowedFunction, SeriesPoint};
use super::meter::{Meter, ReadingHistory};
use crate::blocks::GroupSeries;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::plan::followed::READING_DELAY_NS;
use crate::scan_budget::RepeatedTimes;
use crate::window::TimeBuckets;

/// The memory of one bucket in a tree whose nodes are half full.
const BUCKET_BYTES: usize = 2 * size_of::<(i64, BucketTotal)>();
/// One value may hold in any number of buckets, so the deadline is checked after this many.
const CHECK_INTERVAL_BUCKETS: usize = 1 << 10;

/// How long values last under `fill(hold, …)`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HoldRule {
    pub limit_ns: i64,
    /// No value holds at or after this time.
    pub now_ns: i64,
}

/// What the condition says about a series under `fill(hold, …)`, until its next row.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConditionState {
    /// A point that fails the condition is not counted, but it has ended the value before it.
    pub is_met: bool,
    /// The time from which one of the condition's fields has no value, so that nothing holds.
    pub end: i64,
}

impl ConditionState {
    /// The state after a point that is tested by itself. It lasts as long as the value of that point.
    pub fn after_point(is_met: bool) -> Self {
        Self {
            is_met,
            end: i64::MAX,
        }
    }
}

/// Computes one function for one group.
pub(crate) struct SeriesFollower {
    /// `None` for `increase()` without `fill(hold, …)`.
    hold: Option<HoldRule>,
    /// Under `fill(hold, …)`, the latest point of the function's field.
    held: Option<SeriesPoint>,
    condition: ConditionState,
    /// The time up to which `held` has been added to the buckets.
    counted_until: i64,
    /// For `increase()`, the latest reading that has met the condition. It is counted once no larger one can follow at
    /// the same time.
    uncounted_reading: Option<SeriesPoint>,
    /// Has the readings before that one.
    meter: Meter,
    repeated_times: RepeatedTimes,
    totals: BucketTotals,
}

impl SeriesFollower {
    /// `input` is the type of the values.
    pub fn new(
        function: FollowedFunction,
        input: Option<DataType>,
        buckets: TimeBuckets,
        hold: Option<HoldRule>,
        repeated_times: RepeatedTimes,
        budget: &MemoryBudget,
    ) -> Self {
        Self {
            hold,
            held: None,
            condition: ConditionState::after_point(true),
            counted_until: i64::MIN,
            uncounted_reading: None,
            meter: Meter::new(input),
            repeated_times,
            totals: BucketTotals {
                function,
                input,
                buckets,
                open: None,
                closed: BTreeMap::new(),
                opened_count: 0,
                memory: budget.reservation(),
                budget: budget.clone(),
            },
        }
    }

    /// Begins a series with its last point before the range.
    pub fn set_earlier_point(&mut self, point: SeriesPoint, condition: ConditionState) {
        self.held = Some(point);
        self.condition = condition;
    }

    /// Begins a series with the last reading before the range that meets the condition.
    pub fn set_earlier_reading(&mut self, value: &Value) -> Result<(), QueryError> {
        self.meter.set_earlier_reading(value)
    }

    /// Adds the next rows of the series. `mask` tells which of them meet the condition, if there is one. Rows without a
    /// value belong to other fields.
    pub fn push(
        &mut self,
        times: &[i64],
        values: &Column,
        mask: Option<&BooleanArray>,
        history: &dyn ReadingHistory,
    ) -> Result<(), QueryError> {
        for (row, &time) in times.iter().enumerate() {
            let value = values.value(row);
            if matches!(value, Value::Null) {
                continue;
            }

            let point = SeriesPoint { time, value };
            let meets_condition = mask.is_none_or(|mask| mask.value(row));
            if self.totals.function == FollowedFunction::Increase && meets_condition {
                self.add_reading(point.clone(), history)?;
            }
            if self.hold.is_some() {
                self.count_held_value(time)?;
                if self.offer_point(point) {
                    self.condition = ConditionState::after_point(meets_condition);
                }
            }
        }
        Ok(())
    }

    /// Like [`SeriesFollower::push`], for a condition on fields whose values hold too. `conditions` has its state from
    /// each row on. A row without a value changes that state, but does not renew the value that holds.
    pub fn push_with_held_condition(
        &mut self,
        times: &[i64],
        values: &Column,
        conditions: &[ConditionState],
    ) -> Result<(), QueryError> {
        for (row, (&time, condition)) in times.iter().zip(conditions).enumerate() {
            self.count_held_value(time)?;

            self.condition = *condition;
            let value = values.value(row);
            if !matches!(value, Value::Null) {
                self.offer_point(SeriesPoint { time, value });
            }
        }
        Ok(())
    }

    /// Lets the last value of the series hold as long as it may. The next rows belong to another series.
    pub fn end_series(&mut self, history: &dyn ReadingHistory) -> Result<(), QueryError> {
        if let Some(reading) = self.uncounted_reading.take() {
            self.count_reading(&reading, history)?;
        }
        self.meter = Meter::new(self.totals.input);

        self.count_held_value(i64::MAX)?;
        self.held = None;
        self.counted_until = i64::MIN;
        Ok(())
    }

    /// The buckets that have a result, with the times at which they start.
    pub fn finish(self) -> Result<GroupSeries, QueryError> {
        self.totals.finish()
    }

    fn add_reading(
        &mut self,
        reading: SeriesPoint,
        history: &dyn ReadingHistory,
    ) -> Result<(), QueryError> {
        let time = reading.time;
        if let Some(earlier) = self.uncounted_reading.take_if(|other| other.time < time) {
            self.count_reading(&earlier, history)?;
        }

        if self
            .uncounted_reading
            .as_ref()
            .is_none_or(|other| reading.supersedes(other))
        {
            self.uncounted_reading = Some(reading);
        }
        Ok(())
    }

    fn count_reading(
        &mut self,
        reading: &SeriesPoint,
        history: &dyn ReadingHistory,
    ) -> Result<(), QueryError> {
        let counted = self.meter.count(reading, history)?;
        let change_time = reading.time.saturating_sub(READING_DELAY_NS);
        if !self.totals.buckets.time.contains(change_time) {
            return Ok(());
        }

        if counted.is_in_doubt && self.repeated_times.contains(change_time) {
            // The stored total may rest on readings that have expired since.
            self.totals.bucket_at(change_time)?.total = BucketTotal::Unknown;
        } else if let Some(change) = counted.change {
            self.totals
                .bucket_at(change_time)?
                .total
                .add_change(change)?;
        }
        Ok(())
    }

    /// Lets a point hold, unless a larger one has the same time. Returns true if it holds.
    fn offer_point(&mut self, point: SeriesPoint) -> bool {
        let is_latest = self.held.as_ref().is_none_or(|held| point.supersedes(held));
        if is_latest {
            self.held = Some(point);
        }
        is_latest
    }

    /// Adds the latest value to each bucket of the range in which it holds, from the previous row to the one at
    /// `next_time`.
    fn count_held_value(&mut self, next_time: i64) -> Result<(), QueryError> {
        let previous_time = std::mem::replace(&mut self.counted_until, next_time);
        let (Some(hold), Some(held)) = (self.hold, &self.held) else {
            return Ok(());
        };
        let function = self.totals.function;
        let range = self.totals.buckets.time;
        let end = next_time
            .min(held.time.saturating_add(hold.limit_ns))
            .min(self.condition.end)
            .min(hold.now_ns)
            .min(range.last.saturating_add(1));

        let mut from = previous_time.max(range.first);
        while from < end {
            // The bucket gets a total even if the value fails the condition. That tells a result of 0 from none.
            let bucket = self.totals.bucket_at(from)?;
            let until = bucket.end.min(end);
            if self.condition.is_met {
                bucket.total.add_held(function, held, until.abs_diff(from));
            }
            from = until;
        }
        Ok(())
    }
}

/// The bucket that is being added to.
struct OpenBucket {
    start: i64,
    /// The first time after the bucket.
    end: i64,
    total: BucketTotal,
}

/// The buckets of a group in which anything has happened. Each series visits them again, in ascending order.
struct BucketTotals {
    function: FollowedFunction,
    input: Option<DataType>,
    buckets: TimeBuckets,
    /// Kept apart, so that most points need neither a search nor the calendar.
    open: Option<OpenBucket>,
    /// The other buckets, by their start.
    closed: BTreeMap<i64, BucketTotal>,
    opened_count: usize,
    /// The memory of `closed`.
    memory: Reservation,
    budget: MemoryBudget,
}

impl BucketTotals {
    /// The bucket that contains a time.
    fn bucket_at(&mut self, time: i64) -> Result<&mut OpenBucket, QueryError> {
        let contains_time = |bucket: &OpenBucket| (bucket.start..bucket.end).contains(&time);
        if !self.open.as_ref().is_some_and(contains_time) {
            self.close_bucket()?;
            self.open_bucket(time)?;
        }
        Ok(self.open.as_mut().expect("a bucket has just been opened"))
    }

    fn open_bucket(&mut self, time: i64) -> Result<(), QueryError> {
        self.opened_count += 1;
        if self.opened_count.is_multiple_of(CHECK_INTERVAL_BUCKETS) {
            self.budget.check()?;
        }

        let (start, end) = self.buckets.window(time);
        let total = match self.closed.remove(&start) {
            Some(total) => {
                self.memory.shrink(BUCKET_BYTES + total.heap_bytes());
                total
            }
            None => BucketTotal::new(self.function, self.input),
        };
        self.open = Some(OpenBucket {
            start,
            // The end of a bucket that reaches beyond the latest possible time is cut off, and may lie before `time`.
            end: if end > time { end } else { i64::MAX },
            total,
        });
        Ok(())
    }

    fn close_bucket(&mut self) -> Result<(), QueryError> {
        if let Some(bucket) = self.open.take() {
            self.memory.grow(BUCKET_BYTES + bucket.total.heap_bytes())?;
            self.closed.insert(bucket.start, bucket.total);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<GroupSeries, QueryError> {
        self.close_bucket()?;

        // The totals are freed as the smaller results are written, so their reservation covers both.
        let mut out = SeriesBuilder::new(self.function.result_type(self.input), 0);
        for (start, total) in self.closed {
            let value = total.into_value(self.function)?;
            if !matches!(value, Value::Null) {
                out.push(start, &value, &[]);
            }
        }
        Ok(out.finish())
    }
}
