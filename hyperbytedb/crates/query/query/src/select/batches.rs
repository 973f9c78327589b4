//! Turns the batches of a scan into blocks.
//!
//! A block is created only when it is needed. Its key and the headers of its columns take far more memory than a row,
//! and each row of a batch may be a group of its own.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{RecordBatch, StringArray};
use arrow_buffer::ScalarBuffer;

use crate::blocks::{Block, BlockStream, GroupKey};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::Reservation;
use crate::scan::{BatchStream, Scan};

/// Splits batches where their group changes. A descending scan also returns its groups in descending order.
pub(super) fn into_blocks<'a>(
    batches: BatchStream,
    scan: &Scan,
    context: &'a QueryContext,
) -> BlockStream<'a> {
    let measurement = scan.table.measurement.clone();
    let dimension_count = scan.dimensions.len();
    let batches = batches.map(move |batch| {
        context.check()?;
        GroupedBatch::new(&batch?, &measurement, dimension_count)
    });
    if scan.descending && dimension_count > 0 {
        let blocks = std::iter::once_with(move || reverse_groups(batches, context));
        return Box::new(blocks.flat_map(blocks_or_error));
    }
    Box::new(batches.flat_map(|batch| blocks_or_error(batch.map(GroupedBatch::into_blocks))))
}

fn blocks_or_error(
    blocks: Result<impl Iterator<Item = Block>, QueryError>,
) -> impl Iterator<Item = Result<Block, QueryError>> {
    let (blocks, error) = match blocks {
        Ok(blocks) => (Some(blocks), None),
        Err(error) => (None, Some(Err(error))),
    };
    blocks.into_iter().flatten().map(Ok).chain(error)
}

/// Returns the groups in reverse and keeps the order of rows within each. Buffers all batches, because readers return
/// groups in ascending order.
fn reverse_groups(
    batches: impl Iterator<Item = Result<GroupedBatch, QueryError>>,
    context: &QueryContext,
) -> Result<impl Iterator<Item = Block>, QueryError> {
    let mut buffered = Vec::new();
    for batch in batches {
        let batch = batch?;
        let mut memory = Reservation::new(context);
        memory.grow(batch.bytes())?;
        buffered.push(memory.attach(batch.into_blocks().rev()));
    }
    let mut backwards = buffered.into_iter().rev().flatten().peekable();
    // The remaining blocks of the current group, last first.
    let mut group: Vec<Block> = Vec::new();
    Ok(std::iter::from_fn(move || {
        if group.is_empty() {
            group.push(backwards.next()?);
            while let Some(block) = backwards.next_if(|block| block.key == group[0].key) {
                group.push(block);
            }
        }
        group.pop()
    }))
}

/// A batch with the key of each group stored once.
struct GroupedBatch {
    measurement: String,
    /// For each dimension, the value of each group.
    keys: Vec<StringArray>,
    /// The first row of each group.
    starts: Vec<usize>,
    times: ScalarBuffer<i64>,
    columns: Vec<Column>,
}

impl GroupedBatch {
    fn new(
        batch: &RecordBatch,
        measurement: &str,
        dimension_count: usize,
    ) -> Result<GroupedBatch, QueryError> {
        let malformed =
            |problem: &str| QueryError::Internal(format!("scan reader returned {problem}"));
        if batch.num_columns() <= dimension_count {
            return Err(malformed("too few columns"));
        }

        let keys: Vec<&StringArray> = batch.columns()[..dimension_count]
            .iter()
            .map(|column| column.as_string_opt::<i32>())
            .collect::<Option<_>>()
            .ok_or_else(|| malformed("a non-string dimension column"))?;
        let times = batch
            .column(dimension_count)
            .as_primitive_opt::<Int64Type>()
            .ok_or_else(|| malformed("a non-integer time column"))?
            .values()
            .clone();
        let columns: Vec<Column> = batch.columns()[dimension_count + 1..]
            .iter()
            .map(Column::from_array)
            .collect::<Result<_, _>>()?;

        let is_same_group =
            |a: usize, b: usize| keys.iter().all(|key| key.value(a) == key.value(b));
        let mut starts = Vec::new();
        let mut start = 0;
        while start < times.len() {
            starts.push(start);
            start = end_of_run(start, times.len(), &is_same_group);
        }

        let group_values = |key: &&StringArray| {
            StringArray::from_iter_values(starts.iter().map(|start| key.value(*start)))
        };
        Ok(GroupedBatch {
            measurement: measurement.to_owned(),
            keys: keys.iter().map(group_values).collect(),
            starts,
            times,
            columns,
        })
    }

    /// The memory that the rows and the keys occupy, in bytes.
    fn bytes(&self) -> usize {
        let key_bytes =
            |key: &StringArray| key.value_data().len() + size_of_val(key.value_offsets());
        self.keys.iter().map(key_bytes).sum::<usize>()
            + self.columns.iter().map(Column::bytes).sum::<usize>()
            + size_of_val(&*self.starts)
            + size_of_val(&*self.times)
    }

    fn into_blocks(self) -> impl DoubleEndedIterator<Item = Block> {
        (0..self.starts.len()).map(move |group| self.block(group))
    }

    fn block(&self, group: usize) -> Block {
        let start = self.starts[group];
        let end = self.starts.get(group + 1).copied();
        let len = end.unwrap_or(self.times.len()) - start;
        let values = self.keys.iter().map(|key| key.value(group).to_owned());
        Block {
            key: Arc::new(GroupKey {
                name: self.measurement.clone(),
                values: values.collect(),
            }),
            times: self.times.slice(start, len),
            columns: self.columns.iter().map(|c| c.slice(start, len)).collect(),
        }
    }
}

/// Finds the end of the group that begins at `start`. Its rows are adjacent, so an exponential search works.
fn end_of_run(start: usize, rows: usize, is_same_group: &impl Fn(usize, usize) -> bool) -> usize {
    let mut low = start;
    let mut step = 1;
    while low + step < rows && is_same_group(start, low + step) {
        low += step;
        step *= 2;
    }
    let mut high = (low + step).min(rows);
    while low + 1 < high {
        let middle = low + (high - low) / 2;
        if is_same_group(start, middle) {
            low = middle;
        } else {
            high = middle;
        }
    }
    low + 1
}
