//! The rows that operators exchange: blocks of columns that belong to one group.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use arrow_array::{BooleanArray, UInt64Array};
use arrow_buffer::ScalarBuffer;
use influxql::ast::DataType;

use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::MemoryBudget;

/// Identifies a group: the measurement and the values of the dimensions, ordered by dimension key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct GroupKey {
    pub name: String,
    pub values: Vec<String>,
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

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.len() * 8 + self.columns.iter().map(Column::bytes).sum::<usize>()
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
            Some(order) => self.take(&order),
        }
    }

    fn take(&self, rows: &[u64]) -> Result<Block, QueryError> {
        let indices = UInt64Array::from(rows.to_vec());
        let times: Vec<i64> = rows
            .iter()
            .filter_map(|row| self.times.get(usize::try_from(*row).ok()?).copied())
            .collect();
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
    let mut blocks = Vec::new();
    for index in input_indices {
        while let Some(block) = inputs[*index].next_in_group(key)? {
            budget.reserve(block.bytes())?;
            blocks.push(block);
        }
    }
    let reserved_bytes = blocks.iter().map(Block::bytes).sum();
    let joined = concat(&blocks)?;
    budget.release(reserved_bytes);
    let Some(joined) = joined else {
        return Err(QueryError::Internal(
            "cannot merge a group that has no rows".to_owned(),
        ));
    };
    joined.sort_by_time(ascending)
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
    Some(rows.into_iter().map(|(_, row)| row).collect())
}

impl Iterator for BlockMerger<'_> {
    type Item = Result<Block, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_block().transpose()
    }
}

/// Returns the groups of a stream in reverse and keeps the order of rows within each. Descending scans need this
/// because readers return groups in ascending order. Buffers the whole stream.
pub fn reverse_groups<'a>(blocks: BlockStream<'a>, budget: &MemoryBudget) -> BlockStream<'a> {
    let budget = budget.clone();
    let mut source = Some(blocks);
    let mut groups: Vec<Vec<Block>> = Vec::new();
    Box::new(std::iter::from_fn(move || {
        if let Some(blocks) = source.take() {
            for block in blocks {
                let block = match block.and_then(|b| budget.reserve(b.bytes()).map(|()| b)) {
                    Ok(block) => block,
                    Err(error) => return Some(Err(error)),
                };
                match groups.last_mut() {
                    Some(group) if group[0].key == block.key => group.push(block),
                    _ => groups.push(vec![block]),
                }
            }
            for group in &mut groups {
                group.reverse();
            }
        }
        let group = groups.last_mut()?;
        let block = group.pop();
        if group.is_empty() {
            groups.pop();
        }
        let block = block?;
        budget.release(block.bytes());
        Some(Ok(block))
    }))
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

    #[must_use]
    pub fn slice(&self, offset: usize, len: usize) -> GroupSeries {
        let offset = offset.min(self.times.len());
        let len = len.min(self.times.len() - offset);
        GroupSeries {
            times: self.times[offset..offset + len].to_vec(),
            values: self.values.slice(offset, len),
            aux: self.aux.iter().map(|c| c.slice(offset, len)).collect(),
        }
    }

    /// Sorts the rows by time. The sort is stable.
    pub fn sorted(self, ascending: bool) -> Result<GroupSeries, QueryError> {
        let Some(order) = time_sort_order(&self.times, ascending) else {
            return Ok(self);
        };
        let times = order.iter().map(|row| self.times[*row as usize]).collect();
        let rows = UInt64Array::from(order);
        let aux = self.aux.iter().map(|column| column.take(&rows));
        Ok(GroupSeries {
            times,
            values: self.values.take(&rows)?,
            aux: aux.collect::<Result<_, _>>()?,
        })
    }
}
