//! Aggregates that need only constant state.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use super::element::Element;
use super::{Reducer, ReducerInput, SeriesBuilder};
use crate::error::QueryError;
use crate::exact_sum::{self, Integer};
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::scan_budget::ScanBudget;

#[derive(Default)]
pub(super) struct CountReducer {
    row_count: usize,
}

impl Reducer for CountReducer {
    fn push(&mut self, _rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        self.row_count += range.len();
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let rows = i64::try_from(std::mem::take(&mut self.row_count)).unwrap_or(i64::MAX);
        out.push(start, &Value::Integer(rows), &[]);
        Ok(())
    }
}

/// The sum of a bucket's values. Integers may leave their 64 bits on the way.
pub(super) struct SumReducer {
    sum: Sum,
    budget: Arc<ScanBudget>,
}

impl SumReducer {
    pub fn new(budget: Arc<ScanBudget>) -> Self {
        Self {
            sum: Sum::Empty,
            budget,
        }
    }
}

#[derive(Default)]
enum Sum {
    #[default]
    Empty,
    Float(f64),
    Integer(i128),
    Unsigned(i128),
}

impl Reducer for SumReducer {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let (float_sum, integer_sum) = match self.sum {
            Sum::Empty => (0.0, 0),
            Sum::Float(sum) => (sum, 0),
            Sum::Integer(sum) | Sum::Unsigned(sum) => (0.0, sum),
        };

        self.sum = match rows.values {
            Column::Float(array) => {
                Sum::Float(array.values()[range].iter().fold(float_sum, |a, b| a + b))
            }
            Column::Integer(array) => {
                Sum::Integer(integer_sum + i64::exact_sum(&array.values()[range]))
            }
            Column::Unsigned(array) => {
                Sum::Unsigned(integer_sum + u64::exact_sum(&array.values()[range]))
            }
            _ => Sum::Empty,
        };
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let sum = match std::mem::take(&mut self.sum) {
            Sum::Empty => return Ok(()),
            Sum::Float(sum) => Ok(Value::Float(sum)),
            Sum::Integer(sum) => i64::try_from(sum).map(Value::Integer),
            Sum::Unsigned(sum) => u64::try_from(sum).map(Value::Unsigned),
        };
        match sum {
            Ok(sum) => out.push(start, &sum, &[]),
            Err(_) => self
                .budget
                .report_overflow(QueryError::SumOverflow { field: None })?,
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct MeanReducer {
    /// A column has one type, so only one of the sums is used.
    float_sum: f64,
    integer_sum: i128,
    value_count: usize,
}

impl Reducer for MeanReducer {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let count = range.len();
        match rows.values {
            Column::Float(array) => {
                let values = array.values()[range].iter();
                self.float_sum = values.fold(self.float_sum, |a, b| a + b);
            }
            Column::Integer(array) => self.integer_sum += i64::exact_sum(&array.values()[range]),
            Column::Unsigned(array) => self.integer_sum += u64::exact_sum(&array.values()[range]),
            _ => return Ok(()),
        }
        self.value_count += count;
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let state = std::mem::take(self);
        if state.value_count > 0 {
            let sum = state.float_sum + exact_sum::to_float(state.integer_sum);
            out.push(start, &Value::Float(sum / state.value_count as f64), &[]);
        }
        Ok(())
    }
}

/// The difference between the largest and the smallest value.
pub(super) struct SpreadReducer<E: Element> {
    min_max: Option<(E::Item, E::Item)>,
    budget: Arc<ScanBudget>,
}

impl<E: Element> SpreadReducer<E> {
    pub fn new(budget: Arc<ScanBudget>) -> Self {
        Self {
            min_max: None,
            budget,
        }
    }
}

impl<E: Element> Reducer for SpreadReducer<E> {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let Some(array) = E::array(rows.values) else {
            return Ok(());
        };
        for row in range {
            match &mut self.min_max {
                None => self.min_max = Some((E::item(array, row), E::item(array, row))),
                Some((min, max)) => {
                    if E::compare(array, row, min) == Ordering::Less {
                        *min = E::item(array, row);
                    } else if E::compare(array, row, max) == Ordering::Greater {
                        *max = E::item(array, row);
                    }
                }
            }
        }
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        if let Some((min, max)) = self.min_max.take() {
            let spread = spread(&E::value(&min), &E::value(&max), &self.budget)?;
            if spread != Value::Null {
                out.push(start, &spread, &[]);
            }
        }
        Ok(())
    }
}

/// Computes `max - min` in their common type; null if they are no numbers, or if a continuous query leaves it out.
pub(crate) fn spread(min: &Value, max: &Value, budget: &ScanBudget) -> Result<Value, QueryError> {
    Ok(match (min, max) {
        (Value::Float(min), Value::Float(max)) => Value::Float(max - min),
        (Value::Unsigned(min), Value::Unsigned(max)) => Value::Unsigned(max.abs_diff(*min)),
        (Value::Integer(min), Value::Integer(max)) => {
            let spread = max.checked_sub(*min);
            if spread.is_none() {
                budget.report_overflow(QueryError::IntegerOverflow("spread()"))?;
            }
            spread.map_or(Value::Null, Value::Integer)
        }
        _ => Value::Null,
    })
}
