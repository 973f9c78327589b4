//! The rows that operators exchange: blocks of columns that belong to one group.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use arrow_array::{BooleanArray, UInt64Array};
use arrow_buffer::ScalarBuffer;
use influxql::ast::DataType;

use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::scan::TimeSpan;
use crate::slices::{SliceLimit, Sliceable, Slices};

/// The size of a block together with the columns that a step adds. Most blocks of a reader stay whole.
const WIDENED_BLOCK_BYTES: usize = 4 << 20;
/// In a block with fewer rows, the key and the headers of the columns take a large part of the memory.
const SMALL_BLOCK_ROWS: usize = 256;
/// The number of successive small blocks that a buffer joins.
const JOINED_BLOCKS: usize = 64;

/// Identifies a group: the measurement and the values of the dimensions, ordered by dimension key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct GroupKey {
    pub name: String,
    pub values: Vec<String>,
}

impl GroupKey {
    /// The memory that the key occupies, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let values = self.values.iter().map(String::len).sum::<usize>();
        size_of::<GroupKey>() + self.name.len() + size_of_val(&*self.values) + values
    }
}

/// Rows of one group.
#[derive(Debug, Clone)]
pub struct Block {
    pub key: Arc<GroupKey>,
    /// In nanoseconds since 1970.
    pub times: ScalarBuffer<i64>,
    pub columns: Vec<Column>,
}

/// Blocks in group order; all blocks of a group are adjacent.
pub type BlockStream<'a> = Box<dyn Iterator<Item = Result<Block, QueryError>> + Send + 'a>;

impl Block {
    #[must_use]
    pub fn len(&self) -> usize {
        self.times.len()
    }

    /// The memory that the block occupies, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let values = self.columns.iter().map(Column::bytes).sum::<usize>();
        let headers = size_of::<Block>() + size_of_val(&*self.columns);
        self.key.bytes() + headers + self.len() * 8 + values
    }

    #[must_use]
    pub fn slice(&self, offset: usize, len: usize) -> Block {
        Block {
            key: Arc::clone(&self.key),
            times: self.times.slice(offset, len),
            columns: self.columns.iter().map(|c| c.slice(offset, len)).collect(),
        }
    }

    pub fn filter(&self, mask: &BooleanArray) -> Result<Block, QueryError> {
        if mask.true_count() == self.len() {
            return Ok(self.clone());
        }
        let times: Vec<i64> = self
            .times
            .iter()
            .zip(mask.values().iter())
            .filter_map(|(time, keep)| keep.then_some(*time))
            .collect();
        Ok(Block {
            key: Arc::clone(&self.key),
            times: times.into(),
            columns: self
                .columns
                .iter()
                .map(|column| column.filter(mask))
                .collect::<Result<_, _>>()?,
        })
    }

    /// Sorts the rows by time. The sort is stable.
    pub fn sort_by_time(self, ascending: bool) -> Result<Block, QueryError> {
        match time_sort_order(&self.times, ascending) {
            None => Ok(self),
            Some(order) => self.take(order),
        }
    }

    fn take(&self, rows: Vec<u64>) -> Result<Block, QueryError> {
        let times: Vec<i64> = rows.iter().map(|row| self.times[*row as usize]).collect();
        let indices = UInt64Array::from(rows);
        Ok(Block {
            key: Arc::clone(&self.key),
            times: times.into(),
            columns: self
                .columns
                .iter()
                .map(|column| column.take(&indices))
                .collect::<Result<_, _>>()?,
        })
    }
}

impl Sliceable for Block {
    fn row_count(&self) -> usize {
        self.len()
    }

    fn value_columns(&self) -> &[Column] {
        &self.columns
    }

    fn slice_rows(&self, offset: usize, len: usize) -> Self {
        self.slice(offset, len)
    }
}

/// Cuts blocks for a step that adds `added_row_bytes` to each of their rows, so that its output stays small.
pub fn slice_blocks<'a>(
    mut blocks: BlockStream<'a>,
    budget: &MemoryBudget,
    mut added_row_bytes: impl FnMut(&Block) -> usize + Send + 'a,
) -> BlockStream<'a> {
    let budget = budget.clone();
    let mut slices: Option<Slices<Block>> = None;
    Box::new(std::iter::from_fn(move || {
        if let Some(slice) = slices.as_mut().and_then(Iterator::next) {
            // One block can have any number of slices, and its reader is not asked for them.
            return Some(budget.check().map(|()| slice));
        }

        let block = match blocks.next()? {
            Ok(block) => block,
            Err(error) => return Some(Err(error)),
        };
        let limit = SliceLimit {
            added_row_bytes: added_row_bytes(&block),
            ..SliceLimit::bytes(WIDENED_BLOCK_BYTES)
        };
        slices.insert(block.into_slices(limit)).next().map(Ok)
    }))
}

/// Concatenates blocks of one group under the key of the first.
pub fn concat(blocks: &[Block]) -> Result<Option<Block>, QueryError> {
    let Some(first) = blocks.first() else {
        return Ok(None);
    };
    if blocks.len() == 1 {
        return Ok(Some(first.clone()));
    }
    let times: Vec<i64> = blocks
        .iter()
        .flat_map(|b| b.times.iter().copied())
        .collect();
    let columns = (0..first.columns.len())
        .map(|index| {
            let parts: Vec<Column> = blocks
                .iter()
                .filter_map(|b| b.columns.get(index).cloned())
                .collect();
            Column::concat(&parts)
        })
        .collect::<Result<_, _>>()?;
    Ok(Some(Block {
        key: Arc::clone(&first.key),
        times: times.into(),
        columns,
    }))
}

/// Collects the blocks of one group within the memory limit.
pub struct BlockBuffer {
    blocks: Vec<Block>,
    /// The number of small blocks at the end.
    small_blocks: usize,
    memory: Reservation,
}

impl BlockBuffer {
    #[must_use]
    pub fn new(budget: &MemoryBudget) -> BlockBuffer {
        BlockBuffer {
            blocks: Vec::with_capacity(1),
            small_blocks: 0,
            memory: budget.reservation(),
        }
    }

    pub fn push(&mut self, block: Block) -> Result<(), QueryError> {
        self.memory.grow(block.bytes())?;
        let is_small = block.len() < SMALL_BLOCK_ROWS;
        self.small_blocks = if is_small { self.small_blocks + 1 } else { 0 };
        self.blocks.push(block);
        if self.small_blocks == JOINED_BLOCKS {
            let small = self.blocks.split_off(self.blocks.len() - JOINED_BLOCKS);
            let joined = concat(&small)?;
            self.memory.shrink(small.iter().map(Block::bytes).sum());
            self.memory.grow(joined.as_ref().map_or(0, Block::bytes))?;
            self.blocks.extend(joined);
            self.small_blocks = 0;
        }
        Ok(())
    }

    /// Concatenates the blocks.
    pub fn join(&mut self) -> Result<Block, QueryError> {
        concat(&std::mem::take(&mut self.blocks))?
            .ok_or_else(|| QueryError::Internal("cannot join a group that has no rows".to_owned()))
    }

    /// Concatenates the blocks and sorts their rows by time. The sort is stable.
    pub fn sort(mut self, ascending: bool) -> Result<Block, QueryError> {
        let joined = self.join()?;
        self.memory.grow(joined.len() * size_of::<u64>())?;
        joined.sort_by_time(ascending)
    }
}

/// Reads all blocks of a stream within the memory limit.
pub fn read_all(
    blocks: BlockStream<'_>,
    budget: &MemoryBudget,
) -> Result<(Vec<Block>, Reservation), QueryError> {
    let mut all = Vec::new();
    let mut memory = budget.reservation();
    for block in blocks {
        let block = block?;
        memory.grow(block.bytes())?;
        all.push(block);
    }
    Ok((all, memory))
}

/// Reverses an ordering for descending statements.
pub fn apply_direction(ordering: Ordering, ascending: bool) -> Ordering {
    if ascending {
        ordering
    } else {
        ordering.reverse()
    }
}

/// A stream whose next group can be inspected without consuming it.
pub struct PeekableBlocks<'a> {
    inner: BlockStream<'a>,
    next: Option<Block>,
    ended: bool,
}

impl<'a> PeekableBlocks<'a> {
    #[must_use]
    pub fn new(inner: BlockStream<'a>) -> PeekableBlocks<'a> {
        PeekableBlocks {
            inner,
            next: None,
            ended: false,
        }
    }

    /// The group of the next block that has rows.
    pub fn peek_key(&mut self) -> Result<Option<Arc<GroupKey>>, QueryError> {
        while self.next.is_none() && !self.ended {
            match self.inner.next() {
                Some(block) => {
                    let block = block?;
                    if block.len() > 0 {
                        self.next = Some(block);
                    }
                }
                None => self.ended = true,
            }
        }
        Ok(self.next.as_ref().map(|block| Arc::clone(&block.key)))
    }

    /// Returns the next block if it belongs to `key`.
    pub fn next_in_group(&mut self, key: &GroupKey) -> Result<Option<Block>, QueryError> {
        match self.peek_key()? {
            Some(next) if *next == *key => Ok(self.next.take()),
            _ => Ok(None),
        }
    }
}

/// Merges streams that are each in group order. Rows of a group that occurs in several streams are sorted by time.
pub struct BlockMerger<'a> {
    inputs: Vec<PeekableBlocks<'a>>,
    ascending: bool,
    budget: MemoryBudget,
    /// The only input with rows of the current group.
    sole_input: Option<(usize, Arc<GroupKey>)>,
}

impl<'a> BlockMerger<'a> {
    #[must_use]
    pub fn new(
        inputs: Vec<BlockStream<'a>>,
        ascending: bool,
        budget: &MemoryBudget,
    ) -> BlockMerger<'a> {
        BlockMerger {
            inputs: inputs.into_iter().map(PeekableBlocks::new).collect(),
            ascending,
            budget: budget.clone(),
            sole_input: None,
        }
    }

    fn next_block(&mut self) -> Result<Option<Block>, QueryError> {
        self.budget.check()?;
        if let Some((input, key)) = self.sole_input.clone() {
            if let Some(block) = self.inputs[input].next_in_group(&key)? {
                return Ok(Some(block));
            }
            self.sole_input = None;
        }

        // Find the inputs whose next group comes first.
        let mut first_key: Option<Arc<GroupKey>> = None;
        let mut input_indices = Vec::new();
        for (index, input) in self.inputs.iter_mut().enumerate() {
            let Some(key) = input.peek_key()? else {
                continue;
            };
            let order = first_key.as_ref().map_or(Ordering::Less, |first_key| {
                apply_direction(key.cmp(first_key), self.ascending)
            });
            match order {
                Ordering::Less => {
                    first_key = Some(key);
                    input_indices = vec![index];
                }
                Ordering::Equal => input_indices.push(index),
                Ordering::Greater => {}
            }
        }

        let Some(key) = first_key else {
            return Ok(None);
        };
        if let [only] = input_indices[..] {
            self.sole_input = Some((only, Arc::clone(&key)));
            return self.inputs[only].next_in_group(&key);
        }
        merge_group(
            &mut self.inputs,
            &input_indices,
            &key,
            self.ascending,
            &self.budget,
        )
        .map(Some)
    }
}

/// Concatenates the rows of one group from the inputs at `input_indices` and sorts them by time.
pub fn merge_group(
    inputs: &mut [PeekableBlocks<'_>],
    input_indices: &[usize],
    key: &GroupKey,
    ascending: bool,
    budget: &MemoryBudget,
) -> Result<Block, QueryError> {
    let mut buffer = BlockBuffer::new(budget);
    for index in input_indices {
        while let Some(block) = inputs[*index].next_in_group(key)? {
            buffer.push(block)?;
        }
    }
    buffer.sort(ascending)
}

/// The order that sorts the rows by time, or `None` if they are sorted already. The sort is stable.
fn time_sort_order(times: &[i64], ascending: bool) -> Option<Vec<u64>> {
    let is_ordered = |pair: &[i64]| apply_direction(pair[0].cmp(&pair[1]), ascending).is_le();
    if times.windows(2).all(is_ordered) {
        return None;
    }
    // Storing each time next to its index keeps the sort's memory accesses local. The stable sort also merges runs that
    // are already sorted.
    let mut rows: Vec<(i64, u64)> = times.iter().copied().zip(0..).collect();
    if ascending {
        rows.sort_by_key(|(time, _)| *time);
    } else {
        rows.sort_by_key(|(time, _)| Reverse(*time));
    }
    // `into_iter` would keep the larger allocation.
    Some(rows.iter().map(|(_, row)| *row).collect())
}

impl Iterator for BlockMerger<'_> {
    type Item = Result<Block, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_block().transpose()
    }
}

/// The values of one function for one group, in the statement's order.
#[derive(Debug, Clone)]
pub struct GroupSeries {
    pub times: Vec<i64>,
    pub values: Column,
    /// The auxiliary columns of the selected rows.
    pub aux: Vec<Column>,
}

impl GroupSeries {
    #[must_use]
    pub fn empty(data_type: Option<DataType>, aux_count: usize) -> GroupSeries {
        GroupSeries {
            times: Vec::new(),
            values: Column::nulls(data_type, 0),
            aux: vec![Column::Null(0); aux_count],
        }
    }

    pub fn without_nulls(&self) -> Result<GroupSeries, QueryError> {
        if self.values.null_count() == 0 {
            return Ok(self.clone());
        }
        let mask: BooleanArray = (0..self.values.len())
            .map(|row| Some(!self.values.is_null(row)))
            .collect();
        let times = self.times.iter().zip(mask.values().iter());
        Ok(GroupSeries {
            times: times
                .filter_map(|(time, keep)| keep.then_some(*time))
                .collect(),
            values: self.values.filter(&mask)?,
            aux: self
                .aux
                .iter()
                .map(|column| column.filter(&mask))
                .collect::<Result<_, _>>()?,
        })
    }

    /// At most `len` rows from `offset` on. They are copied, so that the other rows are freed.
    pub fn page(self, offset: usize, len: usize) -> Result<GroupSeries, QueryError> {
        let end = offset.saturating_add(len).min(self.times.len());
        if offset == 0 && end == self.times.len() {
            return Ok(self);
        }
        self.take((offset as u64..end as u64).collect())
    }

    /// The rows whose times lie in a range.
    pub fn within(self, range: TimeSpan) -> Result<GroupSeries, QueryError> {
        if self.times.iter().all(|time| range.contains(*time)) {
            return Ok(self);
        }

        let rows = (0..)
            .zip(&self.times)
            .filter_map(|(row, time)| range.contains(*time).then_some(row));
        self.take(rows.collect())
    }

    /// Sorts the rows by time. The sort is stable.
    pub fn sorted(self, ascending: bool) -> Result<GroupSeries, QueryError> {
        match time_sort_order(&self.times, ascending) {
            None => Ok(self),
            Some(order) => self.take(order),
        }
    }

    fn take(&self, rows: Vec<u64>) -> Result<GroupSeries, QueryError> {
        let times = rows.iter().map(|row| self.times[*row as usize]).collect();
        let rows = UInt64Array::from(rows);
        let aux = self.aux.iter().map(|column| column.take(&rows));
        Ok(GroupSeries {
            times,
            values: self.values.take(&rows)?,
            aux: aux.collect::<Result<_, _>>()?,
        })
    }
}
