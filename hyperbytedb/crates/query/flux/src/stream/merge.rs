//! Collects tables and merges those with the same group key.
//!
//! A group can consist of very many small tables, whose overhead exceeds their values. The merger therefore
//! concatenates, and if possible condenses, the tables of a key while they arrive. It does so only when that could free
//! at least half of the group's memory, which keeps the total copying linear.
//!
//! The merged tables come out sorted by key, and their rows in the order of arrival.
//!
//! Tables with different [earlier keys](Merger::push_after) stay apart until the end, since another may yet arrive that
//! belongs between them. Whenever their memory has doubled, they are *pruned* to the rows that could still be chosen.

use foldhash::{HashMap, HashMapExt};

use super::prune::prune_tables;
use super::{Condenser, RunContext, Tables};
use crate::error::Result;
use crate::memory::Reservation;
use crate::table::{GroupKey, Table, concat};
use crate::vector::Cell;

/// Merging tables early is not worth it unless it frees this much.
const MIN_FOLD_BYTES: usize = 4096;
/// The estimated memory of a group apart from its key values and tables.
const GROUP_BYTES: usize = 192;
/// Pruning is not worth it before this much has arrived.
const MIN_PRUNE_BYTES: usize = 256 << 10;

/// Makes one table of several with the same key. It must not matter whether it gets them all at once.
pub(crate) type Concat = fn(Vec<Table>, RunContext<'_>) -> Result<Table>;

/// The usual [`Concat`]: the rows of a table that lacks a column are null in it.
pub(crate) fn concat_with_nulls(tables: Vec<Table>, run: RunContext<'_>) -> Result<Table> {
    concat(tables, Cell::Null, run)
}

/// The tables of one key, in the order of their arrival.
#[derive(Default)]
struct KeyGroup {
    tables: Vec<Table>,
    /// What the merger has reserved for them.
    reserved_bytes: usize,
    /// The most memory that merging them now could free.
    reclaimable_bytes: usize,
    /// The memory that would remain.
    retained_bytes: usize,
}

/// Groups tables by their keys, and counts the memory of those that it holds.
pub(crate) struct Merger<'a> {
    run: RunContext<'a>,
    reservation: Reservation,
    /// By the key, and then by the keys that the tables had before, last first.
    groups: HashMap<(GroupKey, Vec<GroupKey>), KeyGroup>,
    /// The memory of the tables that have begun a group with earlier keys, and at how much of it to prune them.
    prunable_bytes: usize,
    prune_at_bytes: usize,
    /// `None` keeps the tables apart until the end.
    concat: Option<Concat>,
    condenser: Option<&'a Condenser>,
}

impl<'a> Merger<'a> {
    pub fn new(run: RunContext<'a>) -> Self {
        Self::with_concat(run, concat_with_nulls, None)
    }

    /// With `condenser`, only what the next operation needs of the rows is kept.
    pub fn with_concat(
        run: RunContext<'a>,
        concat: Concat,
        condenser: Option<&'a Condenser>,
    ) -> Self {
        Self {
            concat: Some(concat),
            condenser,
            ..Self::without_concat(run)
        }
    }

    /// A merger for [`Merger::finish_with`].
    pub fn without_concat(run: RunContext<'a>) -> Self {
        Self {
            run,
            reservation: Reservation::new(),
            groups: HashMap::new(),
            prunable_bytes: 0,
            prune_at_bytes: MIN_PRUNE_BYTES,
            concat: None,
            condenser: None,
        }
    }

    /// Adds a table whose key columns need not be constant, by splitting it first.
    pub fn add(&mut self, table: Table) -> Result<()> {
        let budget = self.run.budget;
        table.split(budget, |part| self.push(part))
    }

    /// Adds a table whose key columns are constant.
    pub fn push(&mut self, table: Table) -> Result<()> {
        self.push_after(table, Vec::new())
    }

    /// Adds a table whose rows are ordered among those of its key by `earlier_keys`, and only then by their arrival.
    pub fn push_after(&mut self, table: Table, earlier_keys: Vec<GroupKey>) -> Result<()> {
        self.run.check()?;
        let Some(condenser) = self.condenser else {
            return self.insert(table, earlier_keys);
        };

        self.insert(condenser.apply(table, self.run)?, earlier_keys)?;
        if self.prunable_bytes >= self.prune_at_bytes {
            self.prune(condenser)?;
        }
        Ok(())
    }

    fn insert(&mut self, table: Table, earlier_keys: Vec<GroupKey>) -> Result<()> {
        let has_earlier_keys = !earlier_keys.is_empty();
        let key = GroupKey::from_table(&table);
        let group_bytes = group_bytes(&key, &earlier_keys);
        let group = self.groups.entry((key, earlier_keys)).or_default();
        if group.tables.is_empty() {
            self.reservation.add(group_bytes)?;
            group.tables.reserve_exact(1);
            if has_earlier_keys {
                self.prunable_bytes += table.overhead_bytes() + value_bytes(&table);
            }
        }
        group.push(table, self.condenser.is_some(), &mut self.reservation)?;

        // Waiting until half of the memory can be freed keeps the copying linear.
        let is_due = group.tables.len() > 1
            && group.reclaimable_bytes >= group.retained_bytes.max(MIN_FOLD_BYTES);
        if is_due && let Some(concat) = self.concat {
            let KeyGroup {
                tables,
                reserved_bytes,
                ..
            } = std::mem::take(group);
            let mut folded = concat(tables, self.run)?;
            if let Some(condenser) = self.condenser {
                folded = condenser.apply(folded, self.run)?;
            }
            self.reservation.release(reserved_bytes);
            group.push(folded, false, &mut self.reservation)?;
        }
        Ok(())
    }

    /// Drops the rows that cannot be chosen, whichever tables may yet arrive.
    fn prune(&mut self, condenser: &Condenser) -> Result<()> {
        // Only regular expressions and functions have interior state, and no key holds one.
        #[allow(clippy::mutable_key_type)]
        let mut by_key: HashMap<GroupKey, Vec<_>> = HashMap::new();
        for ((key, earlier_keys), group) in self.groups.drain() {
            by_key.entry(key).or_default().push((earlier_keys, group));
        }

        self.prunable_bytes = 0;
        for (key, mut groups) in by_key {
            self.run.check()?;
            groups.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
            let tables = groups
                .iter_mut()
                .map(|(_, group)| concat_with_nulls(std::mem::take(&mut group.tables), self.run))
                .collect::<Result<_>>()?;

            let pruned = prune_tables(tables, condenser, self.run)?;
            for ((earlier_keys, group), table) in groups.into_iter().zip(pruned) {
                self.reservation
                    .release(group.reserved_bytes + group_bytes(&key, &earlier_keys));
                if let Some(table) = table {
                    self.insert(table, earlier_keys)?;
                }
            }
        }

        self.prune_at_bytes = MIN_PRUNE_BYTES.max(2 * self.prunable_bytes);
        Ok(())
    }

    /// The merged tables, sorted by key.
    pub fn finish(self) -> Tables<'a> {
        let run = self.run;
        let concat = self.concat.unwrap_or(concat_with_nulls);
        self.finish_with(move |tables| concat(tables, run))
    }

    /// Like [`Merger::finish`], with another way to make one table of those with the same key.
    pub fn finish_with(
        self,
        mut merge: impl FnMut(Vec<Table>) -> Result<Table> + 'a,
    ) -> Tables<'a> {
        let Self {
            mut reservation,
            groups,
            ..
        } = self;
        let mut groups: Vec<_> = groups.into_iter().collect();
        groups.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let mut groups = groups.into_iter().peekable();
        Box::new(std::iter::from_fn(move || {
            let ((key, _), mut group) = groups.next()?;
            while let Some((_, next)) = groups.next_if(|((other, _), _)| *other == key) {
                group.tables.extend(next.tables);
                group.reserved_bytes += next.reserved_bytes;
            }
            let merged = merge(group.tables);
            reservation.release(group.reserved_bytes);
            Some(merged)
        }))
    }
}

/// The memory of a group without its tables.
fn group_bytes(key: &GroupKey, earlier_keys: &[GroupKey]) -> usize {
    GROUP_BYTES + key.bytes() + earlier_keys.iter().map(GroupKey::bytes).sum::<usize>()
}

/// The memory of the columns that are not constant.
fn value_bytes(table: &Table) -> usize {
    table
        .columns
        .iter()
        .filter(|column| column.values.constant().is_none())
        .map(|column| column.values.bytes())
        .sum()
}

impl KeyGroup {
    /// `may_free_columns` tells whether merging may also free the table's columns.
    fn push(
        &mut self,
        table: Table,
        may_free_columns: bool,
        reservation: &mut Reservation,
    ) -> Result<()> {
        let overhead = table.overhead_bytes();
        reservation.add(overhead)?;
        self.reserved_bytes += overhead;
        let values = value_bytes(&table);
        // The first table's overhead remains, and so do the rows of constant columns.
        let reclaimable = if self.tables.is_empty() {
            0
        } else if may_free_columns {
            overhead + values
        } else {
            overhead.saturating_sub(8 * table.rows)
        };
        self.reclaimable_bytes += reclaimable;
        self.retained_bytes += overhead + values - reclaimable;
        self.tables.push(table);
        Ok(())
    }
}
