//! Finds equal rows, and orders rows.

use std::cmp::Ordering;
use std::hash::{BuildHasher, Hash, Hasher};

use hashbrown::HashTable;

use super::{Cell, Row, Vector};
use crate::error::Result;
use crate::storage::Budget;

/// The rows between two checks of the budget, unless their strings are long.
const CHECK_ROWS: usize = 1 << 14;

/// The rows of a table, divided into classes that agree in some columns. Nulls are equal to each other.
pub(crate) struct Classes {
    /// The class of each row. Classes are numbered by their first appearance.
    pub of_row: Vec<Row>,
    /// The first row of each class.
    pub firsts: Vec<Row>,
}

impl Classes {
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
        let mut known: HashTable<Row> = HashTable::new();
        let mut of_row: Vec<Row> = Vec::with_capacity(rows);
        let mut firsts: Vec<Row> = Vec::new();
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
            let class = match of_row.last() {
                Some(&previous) if same(row - 1, row) => previous,
                _ => {
                    let first = |class: &Row| firsts[*class as usize] as usize;
                    let entry = known.entry(
                        hash(row),
                        |class| same(first(class), row),
                        |class| hash(first(class)),
                    );
                    *entry.or_insert(firsts.len() as Row).get()
                }
            };
            if class as usize == firsts.len() {
                firsts.push(row as Row);
            }
            of_row.push(class);
        }
        Ok(Self { of_row, firsts })
    }

    /// The rows of each class, ascending.
    pub fn members(&self) -> Vec<Vec<Row>> {
        let mut members = vec![Vec::new(); self.firsts.len()];
        for (row, &class) in self.of_row.iter().enumerate() {
            members[class as usize].push(row as Row);
        }
        members
    }
}

/// Compares two rows. Nulls come first in both directions.
pub(crate) fn compare_rows(
    columns: &[&Vector],
    left: Row,
    right: Row,
    descending: bool,
) -> Ordering {
    let orders = columns.iter().map(|column| {
        match (column.cell(left as usize), column.cell(right as usize)) {
            (left @ Cell::Null, right) | (left, right @ Cell::Null) => left.cmp(&right),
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
pub(crate) fn sorted_rows(columns: &[&Vector], rows: usize, descending: bool) -> Vec<Row> {
    let columns: Vec<_> = columns
        .iter()
        .filter(|column| column.constant().is_none())
        .map(|column| column.without_strings())
        .collect();
    let columns: Vec<_> = columns.iter().collect();
    let mut order: Vec<Row> = (0..rows as Row).collect();
    match columns[..] {
        [] => {}
        [column] => {
            let flip = if descending { u64::MAX } else { 0 };
            let ranked = column
                .ranks(rows)
                .into_iter()
                .zip(0..)
                .map(|(rank, row): (u64, Row)| {
                    let is_valid = column.is_valid(row as usize);
                    (is_valid, if is_valid { rank ^ flip } else { 0 }, row)
                });
            let mut ranked: Vec<_> = ranked.collect();
            // The stable sort merges the sorted runs that a table of several series consists of.
            ranked.sort();
            order
                .iter_mut()
                .zip(ranked)
                .for_each(|(place, (_, _, row))| *place = row);
        }
        _ => order.sort_by(|&left, &right| compare_rows(&columns, left, right, descending)),
    }
    order
}
