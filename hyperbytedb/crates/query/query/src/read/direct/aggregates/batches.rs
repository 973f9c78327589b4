//! Returns the results of an aggregate in batches. The values of the dimensions are repeated in every row, and would
//! take more memory than the results if they were built all at once.

use arrow_array::{ArrayRef, RecordBatch};

use super::batch_from_arrays;
use crate::error::QueryError;
use crate::memory_budget::Reservation;
use crate::read::direct::groups::SeriesGroups;

/// The maximum number of rows in a batch.
const BATCH_ROWS: usize = 8_192;

pub struct AggregateBatches {
    groups: SeriesGroups,
    /// The group of each row, ascending.
    row_groups: Vec<u32>,
    /// The times and the results.
    columns: Vec<ArrayRef>,
    next_row: usize,
    _memory: Reservation,
}

impl AggregateBatches {
    /// `memory` is that of the accumulators, which the results replace.
    pub fn new(
        groups: SeriesGroups,
        row_groups: Vec<u32>,
        columns: Vec<ArrayRef>,
        mut memory: Reservation,
    ) -> Result<Self, QueryError> {
        let bytes = columns.iter().map(|column| column.get_buffer_memory_size());
        memory.resize(bytes.sum::<usize>() + size_of_val(&*row_groups))?;
        Ok(Self {
            groups,
            row_groups,
            columns,
            next_row: 0,
            _memory: memory,
        })
    }
}

impl Iterator for AggregateBatches {
    type Item = Result<RecordBatch, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = &self.row_groups[self.next_row..];
        // A batch ends with a group if it can, so that the caller need not join the parts of one.
        let len = match (*rest.first()?, rest.get(BATCH_ROWS)) {
            (_, None) => rest.len(),
            (first, Some(cut)) if first == *cut => BATCH_ROWS,
            (_, Some(cut)) => rest.partition_point(|group| group < cut),
        };
        let mut arrays = self.groups.arrays(rest[..len].iter().copied());
        arrays.extend(self.columns.iter().map(|c| c.slice(self.next_row, len)));
        self.next_row += len;
        Some(batch_from_arrays(arrays))
    }
}
