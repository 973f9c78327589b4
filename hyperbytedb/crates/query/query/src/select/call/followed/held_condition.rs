//! Tests a condition on the values that hold. A device may write `mode` and `power` in separate points, so each field of
//! the condition keeps its latest value from row to row.

use super::condition::PointCondition;
use super::{column, last_time};
use crate::aggregate::{ConditionState, SeriesPoint};
use crate::blocks::Block;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;

/// A text is repeated in each row in which it holds. The rows that are tested at once have at most this much of it.
const REPEATED_TEXT_BYTES: usize = 1 << 20;

/// The fields of a condition, with their latest points in the current series.
pub(super) struct HeldCondition {
    fields: Vec<HeldField>,
    limit_ns: i64,
}

struct HeldField {
    /// The index among the fields of the scan.
    index: usize,
    latest: Option<SeriesPoint>,
}

impl HeldCondition {
    /// `fields` are indices among the fields of the scan.
    pub fn new(fields: Vec<usize>, limit_ns: i64) -> Self {
        let without_value = |index| HeldField {
            index,
            latest: None,
        };
        Self {
            fields: fields.into_iter().map(without_value).collect(),
            limit_ns,
        }
    }

    /// Begins a series with its row in the scan of the earlier points, and returns the state at the start of the range.
    pub fn set_earlier_points(
        &mut self,
        block: &Block,
        condition: Option<&PointCondition>,
    ) -> Result<ConditionState, QueryError> {
        for field in &mut self.fields {
            let value = column(block, 2 * field.index)?.value(0);
            let time = last_time(block, field.index)?.filter(|_| value != Value::Null);
            field.latest = time.map(|time| SeriesPoint { time, value });
        }

        let mask = condition
            .map(|condition| condition.evaluate(block, |field| column(block, 2 * field).cloned()))
            .transpose()?;
        Ok(ConditionState {
            is_met: mask.is_none_or(|mask| mask.value(0)),
            end: self
                .fields
                .iter()
                .map(|field| field.end(self.limit_ns))
                .min()
                .unwrap_or(i64::MAX),
        })
    }

    /// Reads the next rows of the series, and returns the state from each of them on. `condition` is `None` if the
    /// table's tags have already decided it.
    pub fn push(
        &mut self,
        block: &Block,
        condition: Option<&PointCondition>,
    ) -> Result<Vec<ConditionState>, QueryError> {
        let slice_rows = (REPEATED_TEXT_BYTES / self.row_text_bytes(block)?.max(1)).max(1);

        let mut states = Vec::with_capacity(block.len());
        for offset in (0..block.len()).step_by(slice_rows) {
            let slice = block.slice(offset, slice_rows.min(block.len() - offset));
            states.extend(self.push_slice(&slice, condition)?);
        }
        Ok(states)
    }

    /// Forgets the values of the series. The next rows belong to another one.
    pub fn end_series(&mut self) {
        for field in &mut self.fields {
            field.latest = None;
        }
    }

    /// The most text that can hold in one row of a block, in bytes.
    fn row_text_bytes(&self, block: &Block) -> Result<usize, QueryError> {
        let longest_text = |field: &HeldField| {
            let values = column(block, field.index)?;
            let latest = field
                .latest
                .as_ref()
                .map_or(0, |point| point.value.heap_bytes());
            let lengths = (0..values.len()).filter_map(|row| values.text(row).map(str::len));
            Ok(lengths.fold(latest, usize::max))
        };
        self.fields.iter().map(longest_text).sum()
    }

    fn push_slice(
        &mut self,
        block: &Block,
        condition: Option<&PointCondition>,
    ) -> Result<Vec<ConditionState>, QueryError> {
        let mut states = vec![ConditionState::after_point(true); block.len()];
        let mut held_columns = Vec::new();
        for field in &mut self.fields {
            held_columns.push((
                field.index,
                field.hold_values(block, self.limit_ns, &mut states)?,
            ));
        }

        if let Some(condition) = condition {
            let mask = condition.evaluate(block, |field| {
                let held = held_columns.iter().find(|(index, _)| *index == field);
                held.map(|(_, values)| values.clone()).ok_or_else(|| {
                    QueryError::Internal(
                        "a field of the condition was not planned to hold".to_owned(),
                    )
                })
            })?;
            for (row, state) in states.iter_mut().enumerate() {
                state.is_met = mask.value(row);
            }
        }
        Ok(states)
    }
}

impl HeldField {
    /// The time from which the field has no value.
    fn end(&self, limit_ns: i64) -> i64 {
        self.latest
            .as_ref()
            .map_or(i64::MIN, |point| point.time.saturating_add(limit_ns))
    }

    /// Returns the field's latest value in each row, and lets the state of that row end with it at the latest.
    fn hold_values(
        &mut self,
        block: &Block,
        limit_ns: i64,
        states: &mut [ConditionState],
    ) -> Result<Column, QueryError> {
        let values = column(block, self.index)?;
        let mut held = ColumnBuilder::new(values.data_type());
        for (row, (&time, state)) in block.times.iter().zip(states).enumerate() {
            let point = SeriesPoint {
                time,
                value: values.value(row),
            };
            if point.value != Value::Null
                && self
                    .latest
                    .as_ref()
                    .is_none_or(|latest| point.supersedes(latest))
            {
                self.latest = Some(point);
            }

            held.push(
                self.latest
                    .as_ref()
                    .map_or(&Value::Null, |point| &point.value),
            );
            state.end = state.end.min(self.end(limit_ns));
        }
        Ok(held.finish())
    }
}
