//! Reduces rows that come in any order, with a reducer for each bucket.

use std::collections::hash_map::Entry;

use foldhash::HashMap;
use influxql::ast::DataType;

use super::element::new_reducer;
use super::{ReduceFunction, Reducer, ReducerInput, SeriesBuilder, rows_with_value};
use crate::blocks::{Block, GroupSeries};
use crate::error::QueryError;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::window::TimeBuckets;

/// The approximate memory of a bucket: its reducer, its entry in the table and its result.
const BUCKET_BYTES: usize = 96;

/// Reduces the rows of one group.
pub(crate) struct BucketFolder {
    function: ReduceFunction,
    data_type: Option<DataType>,
    buckets: TimeBuckets,
    value_column: usize,
    /// Keyed by the start of the bucket.
    reducers: HashMap<i64, Box<dyn Reducer>>,
    budget: MemoryBudget,
}

impl BucketFolder {
    /// Returns true if a function has a small state, and depends on the order of its rows only by rounding.
    pub fn supports(function: &ReduceFunction) -> bool {
        matches!(
            function,
            ReduceFunction::Count | ReduceFunction::Sum | ReduceFunction::Mean
        )
    }

    /// `data_type` is the type of the input values.
    pub fn new(
        function: &ReduceFunction,
        data_type: Option<DataType>,
        buckets: TimeBuckets,
        value_column: usize,
        budget: &MemoryBudget,
    ) -> BucketFolder {
        BucketFolder {
            function: function.clone(),
            data_type,
            buckets,
            value_column,
            reducers: HashMap::default(),
            budget: budget.clone(),
        }
    }

    /// Adds a block of the group, and reserves its new buckets in `memory`. Rows without a value are skipped.
    pub fn push(&mut self, block: &Block, memory: &mut Reservation) -> Result<(), QueryError> {
        let Some(column) = block.columns.get(self.value_column) else {
            return Ok(());
        };
        if column.null_count() > 0 {
            return self.push(&rows_with_value(block, column)?, memory);
        }
        let rows = ReducerInput {
            times: &block.times,
            values: column,
            aux: &[],
        };
        let mut from = 0;
        while let Some((first, rest)) = rows.times[from..].split_first() {
            let (start, end) = self.buckets.window(*first);
            let same_bucket = rest.iter().take_while(|time| (start..end).contains(*time));
            let to = from + 1 + same_bucket.count();
            let reducer = match self.reducers.entry(start) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    memory.grow(BUCKET_BYTES)?;
                    let function = &self.function;
                    let ascending = self.buckets.ascending;
                    entry.insert(new_reducer(
                        function,
                        self.data_type,
                        ascending,
                        &self.budget,
                    ))
                }
            };
            reducer.push(&rows, from..to)?;
            from = to;
        }
        Ok(())
    }

    /// Returns the values of all buckets in the statement's order.
    pub fn finish(self) -> Result<GroupSeries, QueryError> {
        let mut out = SeriesBuilder::new(self.function.result_type(self.data_type), 0);
        for (start, mut reducer) in self.reducers {
            reducer.finish(start, &mut out)?;
        }
        out.finish().sorted(self.buckets.ascending)
    }
}
