//! Leaves out the points that cannot be among the first of their series in some order.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array};
use storage::Rows;

use super::field_values;
use crate::error::QueryError;
use crate::read::direct::top_n::candidate_rows;
use crate::read::direct::units::ScanUnits;
use crate::scan::{FieldRef, TopN};

/// The first `count` points of each series, and those that tie with the last of them. Points without a value come last.
#[derive(Debug, Clone)]
pub struct TopPoints {
    /// The field to sort by, which must be among the scan's columns. `None` is the time.
    pub field: Option<FieldRef>,
    pub count: usize,
    pub is_ascending: bool,
}

impl TopPoints {
    /// The rows of a batch that may be among these points; `None` if all may.
    pub(super) fn candidates(
        &self,
        rows: &Rows,
        units: &ScanUnits,
    ) -> Result<Option<Rows>, QueryError> {
        let values: ArrayRef = match &self.field {
            Some(field) => field_values(rows, field, units)?,
            None => Arc::new(Int64Array::from(rows.times.clone())),
        };
        let top_n = TopN {
            field: 0,
            count: self.count,
            bottom: self.is_ascending,
            window: None,
        };
        let Some(best) = candidate_rows(&rows.series, &rows.times, &values, top_n) else {
            return Ok(None);
        };
        let (mut positions, mut rest) = (Vec::new(), best.as_slice());
        for (_, series) in rows.by_series() {
            let (own, others) =
                rest.split_at(rest.partition_point(|row| (*row as usize) < series.end));
            rest = others;
            if own.len() < self.count {
                // There is room for the points without a value.
                positions.extend(series.map(|row| row as u32));
            } else {
                positions.extend(own);
            }
        }
        Ok((positions.len() < rows.len()).then(|| rows.take(&positions, None)))
    }
}
