//! Sorts the tables of a stream by their group keys.
//!
//! The tables are mostly windows of a row or two, whose overhead is many times their values. Consecutive windows of one
//! series are therefore held as one table, and taken out of it again when it is their turn.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use super::{Input, KeyShape, Operation, RunContext, Tables, concat_with_nulls};
use crate::error::Result;
use crate::memory::Reservation;
use crate::table::{Column, GroupKey, START, STOP, Table, is_bound};
use crate::value::Value;
use crate::vector::Vector;

/// The most windows that are held as one table.
const MAX_PACKED_WINDOWS: usize = 256;

/// Passes its tables on in the order of their keys. Only the planner creates it.
pub(crate) struct SortTables;

/// Tables whose keys ascend, and differ only in `_start` and `_stop`.
struct PackedWindows {
    /// The rows of all, under the key of the next one.
    table: Table,
    /// The range and the rows of each that is still to come, last first.
    windows: Vec<(Option<[i64; 2]>, Range<usize>)>,
    memory: Reservation,
}

impl Operation for SortTables {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut packs = Vec::new();
        let mut pending: Vec<Table> = Vec::new();
        for table in input.tables {
            let table = table?;
            let fits = pending
                .last()
                .is_none_or(|last| is_later_window(last, &table));
            if !fits || pending.len() == MAX_PACKED_WINDOWS {
                packs.push(PackedWindows::new(std::mem::take(&mut pending), input.run)?);
            }
            pending.push(table);
        }
        packs.push(PackedWindows::new(pending, input.run)?);

        let mut next_keys: BinaryHeap<_> = packs
            .iter_mut()
            .enumerate()
            .filter_map(|(index, pack)| Some(Reverse((pack.advance()?, index))))
            .collect();
        Ok(Box::new(std::iter::from_fn(move || {
            let Reverse((_, index)) = next_keys.pop()?;
            let pack = &mut packs[index];
            let (_, rows) = pack.windows.pop()?;
            let table = pack.table.slice(rows);
            next_keys.extend(pack.advance().map(|key| Reverse((key, index))));
            Some(table)
        })))
    }

    /// The tables are no longer in the order of storage.
    fn key(&self, input: KeyShape) -> KeyShape {
        input.max(KeyShape::Tags)
    }
}

impl PackedWindows {
    fn new(mut tables: Vec<Table>, run: RunContext<'_>) -> Result<Self> {
        let first_range = tables.first().and_then(key_range);
        let mut windows = Vec::with_capacity(tables.len());
        let mut first_row = 0;
        for table in &mut tables {
            windows.push((key_range(table), first_row..first_row + table.rows));
            first_row += table.rows;
            set_key_range(table, first_range);
        }
        windows.reverse();

        let table = concat_with_nulls(tables, run)?;
        let key_bytes = GroupKey::from_table(&table).bytes();
        let bytes = table.overhead_bytes() + key_bytes + size_of_val(&windows[..]);
        Ok(Self {
            table,
            windows,
            memory: Reservation::with_bytes(bytes)?,
        })
    }

    /// Moves on to the key of the next window, and returns it. After the last one, it frees the rows.
    fn advance(&mut self) -> Option<GroupKey> {
        let Some(&(range, _)) = self.windows.last() else {
            self.table = Table::default();
            self.windows = Vec::new();
            self.memory.release(self.memory.bytes());
            return None;
        };

        set_key_range(&mut self.table, range);
        Some(GroupKey::from_table(&self.table))
    }
}

/// `_start` and `_stop`, if the key has both.
fn key_range(table: &Table) -> Option<[i64; 2]> {
    Some([table.key_time(START)?, table.key_time(STOP)?])
}

fn set_key_range(table: &mut Table, range: Option<[i64; 2]>) {
    for (name, time) in [START, STOP].into_iter().zip(range.into_iter().flatten()) {
        if let Some(index) = table.position(name) {
            table.columns[index].values = Vector::Constant(Value::Time(time));
        }
    }
}

/// Returns true if `table` has a later range than `previous`, and otherwise the same key and columns.
fn is_later_window(previous: &Table, table: &Table) -> bool {
    let is_alike = |(one, other): (&Column, &Column)| {
        one.name == other.name
            && one.in_key == other.in_key
            && one.values.kind() == other.values.kind()
            && (!one.in_key || is_bound(&one.name) || one.values.cell(0) == other.values.cell(0))
    };

    key_range(previous).is_some_and(|range| Some(range) < key_range(table))
        && previous.columns.len() == table.columns.len()
        && previous.columns.iter().zip(&table.columns).all(is_alike)
        && can_pack(previous)
        && can_pack(table)
}

/// An empty table would lose the constants outside its key, by which a later step may group it.
fn can_pack(table: &Table) -> bool {
    table.rows > 0
        || table
            .columns
            .iter()
            .all(|column| column.in_key || column.values.constant().is_none())
}
