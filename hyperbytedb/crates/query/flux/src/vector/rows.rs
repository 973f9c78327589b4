//! Groups equal rows by hashing, and sorts rows. Both return row numbers, and leave copying to the caller.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::hash::{BuildHasher, Hash, Hasher};
use std::ops::Range;

use hashbrown::HashTable;

use super::{Cell, Row, Type, Vector};
use crate::error::Result;
use crate::memory::{Reservation, check_memory};
use crate::storage::Budget;

/// The rows between two checks of the budget, unless their strings are long.
const CHECK_ROWS: usize = 1 << 14;

/// The rows of a table, divided into equivalence classes: rows that agree in some columns. Nulls are equal to each
/// other.
pub(crate) struct RowClasses {
    /// The class of each row. Classes are numbered by their first appearance.
    pub class_ids: Vec<Row>,
    /// The first row of each class.
    pub first_rows: Vec<Row>,
    _memory: Reservation,
}

impl RowClasses {
    pub fn new(columns: &[&Vector], rows: usize, budget: &dyn Budget) -> Result<Self> {
        let columns: Vec<_> = columns
            .iter()
            .filter(|column| column.constant().is_none())
            .collect();

        let state = foldhash::fast::RandomState::default();
        let hash = |row: usize| {
            let mut hasher = state.build_hasher();
            columns
                .iter()
                .for_each(|column| column.cell(row).hash(&mut hasher));
            hasher.finish()
        };
        let same = |left: usize, right: usize| {
            columns
                .iter()
                .all(|column| column.cell(left) == column.cell(right))
        };

        let mut memory = Reservation::with_bytes(rows * size_of::<Row>())?;
        let mut seen: HashTable<Row> = HashTable::new();
        let mut class_ids: Vec<Row> = Vec::with_capacity(rows);
        let mut first_rows: Vec<Row> = Vec::new();
        let row_cost: usize = 1 + columns
            .iter()
            .map(|column| column.longest_string() >> 10)
            .sum::<usize>();
        let mut unchecked = 0;

        for row in 0..rows {
            unchecked += row_cost;
            if unchecked >= CHECK_ROWS {
                unchecked = 0;
                budget.check()?;
            }

            let class = match class_ids.last() {
                Some(&previous) if same(row - 1, row) => previous,
                _ => {
                    let first = |class: &Row| first_rows[*class as usize] as usize;
                    let entry = seen.entry(
                        hash(row),
                        |class| same(first(class), row),
                        |class| hash(first(class)),
                    );
                    *entry.or_insert(first_rows.len() as Row).get()
                }
            };

            if class as usize == first_rows.len() {
                if first_rows.len() == first_rows.capacity() {
                    // The list and the hash table double.
                    memory.add(16 * first_rows.len())?;
                }
                first_rows.push(row as Row);
            }
            class_ids.push(class);
        }

        Ok(Self {
            class_ids,
            first_rows,
            _memory: memory,
        })
    }

    /// The classes of one column for `distinct`, `unique` and the like, for which no NaN equals another one.
    pub fn for_distinct(values: &Vector, rows: usize, budget: &dyn Budget) -> Result<Self> {
        let is_nan =
            |row: usize| matches!(values.cell(row), Cell::Float(number) if number.is_nan());
        if values.kind() != Type::Float || !(0..rows).any(is_nan) {
            return Self::new(&[values], rows, budget);
        }
        let marks = (0..rows).map(|row| is_nan(row).then_some(row as u64));
        Self::new(
            &[values, &Vector::from_options(Type::UInt, marks)?],
            rows,
            budget,
        )
    }

    /// The rows of each class, ascending.
    pub fn members(&self) -> Result<ClassRows> {
        let memory = Reservation::with_bytes(
            size_of::<Row>() * (self.class_ids.len() + self.first_rows.len()),
        )?;
        let mut ends = vec![0; self.first_rows.len()];
        self.class_ids
            .iter()
            .for_each(|&class| ends[class as usize] += 1);
        let mut start = 0;
        for end in &mut ends {
            start += std::mem::replace(end, start);
        }
        let mut rows = vec![0; self.class_ids.len()];
        for (row, &class) in (0..).zip(&self.class_ids) {
            rows[ends[class as usize] as usize] = row;
            ends[class as usize] += 1;
        }
        Ok(ClassRows {
            rows,
            ends,
            _memory: memory,
        })
    }
}

/// The rows of a table, ordered by their classes.
pub(crate) struct ClassRows {
    /// Class after class.
    pub rows: Vec<Row>,
    /// Where each class ends in `rows`.
    ends: Vec<Row>,
    _memory: Reservation,
}

impl ClassRows {
    /// Where each class lies in [`ClassRows::rows`].
    pub fn ranges(&self) -> impl Iterator<Item = Range<usize>> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts
            .zip(&self.ends)
            .map(|(&start, &end)| start as usize..end as usize)
    }

    pub fn iter(&self) -> impl Iterator<Item = &[Row]> {
        self.ranges().map(|range| &self.rows[range])
    }
}

/// Compares two rows. In both directions, nulls come first and NaN comes last.
fn compare_rows(columns: &[&Vector], left: Row, right: Row, descending: bool) -> Ordering {
    let orders = columns.iter().map(|column| {
        match (column.cell(left as usize), column.cell(right as usize)) {
            (left @ Cell::Null, right) | (left, right @ Cell::Null) => left.cmp(&right),
            (Cell::Float(left), Cell::Float(right)) if left.is_nan() || right.is_nan() => {
                left.is_nan().cmp(&right.is_nan())
            }
            (left, right) if descending => right.cmp(&left),
            (left, right) => left.cmp(&right),
        }
    });
    orders
        .into_iter()
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// The rows in the order of [`compare_rows`]. Equal rows keep their order.
pub(crate) fn sorted_rows(columns: &[&Vector], rows: usize, descending: bool) -> Result<Vec<Row>> {
    let columns: Vec<_> = columns
        .iter()
        .filter(|column| column.constant().is_none())
        .map(|column| column.without_strings())
        .collect::<Result<_>>()?;
    check_memory(rows * if columns.len() == 1 { 32 } else { 8 })?;
    let columns: Vec<_> = columns.iter().collect();
    let mut order: Vec<Row> = (0..rows as Row).collect();
    match columns[..] {
        [] => {}
        [column] => {
            let mut ranked: Vec<_> = ranked_rows(column, rows, descending).collect();
            // The stable sort merges the sorted runs that a table of several series consists of.
            ranked.sort();
            order
                .iter_mut()
                .zip(ranked)
                .for_each(|(slot, (_, _, row))| *slot = row);
        }
        _ => order.sort_by(|&left, &right| compare_rows(&columns, left, right, descending)),
    }
    Ok(order)
}

/// The first `count` rows of [`sorted_rows`], in any order.
pub(crate) fn first_sorted_rows(
    columns: &[&Vector],
    rows: usize,
    descending: bool,
    count: usize,
) -> Result<Vec<Row>> {
    let varying: Vec<_> = columns
        .iter()
        .copied()
        .filter(|column| column.constant().is_none())
        .collect();
    match varying[..] {
        _ if count == 0 || count >= rows || varying.is_empty() => {
            Ok((0..rows.min(count) as Row).collect())
        }
        [column] if column.kind() != Type::String => {
            check_memory(8 * rows + 32 * count)?;
            let mut ranked = ranked_rows(column, rows, descending);
            let mut best: BinaryHeap<_> = ranked.by_ref().take(count).collect();
            for entry in ranked {
                if let Some(mut worst) = best.peek_mut().filter(|worst| entry < **worst) {
                    *worst = entry;
                }
            }
            Ok(best.into_iter().map(|(_, _, row)| row).collect())
        }
        _ => Ok(sorted_rows(&varying, rows, descending)?[..count].to_vec()),
    }
}

/// A sort key for each row of a column without strings: whether it has a value, its rank, and its number.
fn ranked_rows(
    column: &Vector,
    rows: usize,
    descending: bool,
) -> impl Iterator<Item = (bool, u64, Row)> {
    let flip = if descending { u64::MAX } else { 0 };
    // NaN has the rank 0.
    let shift = u64::from(column.kind() == Type::Float && !descending);
    column
        .ranks(rows)
        .into_iter()
        .zip(0..)
        .map(move |(rank, row): (u64, Row)| {
            let is_valid = column.is_valid(row as usize);
            (
                is_valid,
                if is_valid {
                    rank.wrapping_sub(shift) ^ flip
                } else {
                    0
                },
                row,
            )
        })
}
