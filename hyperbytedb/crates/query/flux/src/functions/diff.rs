//! `testing.diff`, which compares two streams. It holds both in memory, pairs their tables by group key, and compares
//! the rows of each pair by position.

use std::collections::BTreeMap;

use super::Function;
use super::declare::declare;
use crate::error::Result;
use crate::memory::Reservation;
use crate::stream::{Input, KeyShape, Operation, RunContext, Stream, Tables, concat_with_nulls};
use crate::table::{Column, GroupKey, Table};
use crate::value::Value;
use crate::vector::{Cell, Row, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Returns the rows that differ at the same place of tables with the same key. `_diff` is `-` for `want` and `+` for `got`.
    got: Stream |> "testing.diff"(
        want: Stream, verbose: bool = false, epsilon: f64 = 0.000001, nansEqual: bool = false
    ) => call.combine(vec![want, got], Diff { epsilon, nans_equal: nansEqual }).map(Value::Stream);
};

/// The first input is `want`, and the second `got`. An empty table equals a missing one, and so does a column of nulls.
struct Diff {
    epsilon: f64,
    nans_equal: bool,
}

impl Diff {
    fn is_same(&self, want: Cell<'_>, got: Cell<'_>) -> bool {
        match (want, got) {
            (Cell::Float(want), Cell::Float(got)) if want.is_nan() || got.is_nan() => {
                self.nans_equal && want.is_nan() == got.is_nan()
            }
            (Cell::Float(want), Cell::Float(got)) => {
                want == got || (want - got).abs() <= self.epsilon
            }
            _ => want.kind() == got.kind() && want == got,
        }
    }

    /// The rows that differ, with the column `_diff`; `None` if there are none.
    fn compare(&self, [want, got]: [Table; 2], run: RunContext<'_>) -> Result<Option<Table>> {
        let mut columns = BTreeMap::<_, [Option<&Vector>; 2]>::new();
        for (side, table) in [&want, &got].into_iter().enumerate() {
            for column in &table.columns {
                columns.entry(&column.name).or_default()[side] = Some(&column.values);
            }
        }
        let mut differs = vec![false; want.rows.min(got.rows)];
        for [wanted, found] in columns.into_values() {
            run.check()?;
            for (row, differs) in differs.iter_mut().enumerate() {
                let cells = [wanted, found]
                    .map(|values| values.map_or(Cell::Null, |values| values.cell(row)));
                *differs |= !self.is_same(cells[0], cells[1]);
            }
        }
        let mut parts = Vec::new();
        let mut source_rows = Vec::new();
        for (table, sign) in [(&want, "-"), (&got, "+")] {
            let rows: Vec<_> = (0..table.rows as Row)
                .filter(|&row| differs.get(row as usize) != Some(&false))
                .collect();
            if !rows.is_empty() {
                let mut part = table.take(&rows)?;
                part.put(Column::new("_diff", Vector::Constant(sign.into())));
                parts.push(part);
                source_rows.extend(rows);
            }
        }
        // A wanted row stands before the one that was found in its place.
        let mut order: Vec<_> = (0..source_rows.len() as Row).collect();
        order.sort_by_key(|&row| source_rows[row as usize]);
        (!parts.is_empty())
            .then(|| concat_with_nulls(parts, run)?.take(&order))
            .transpose()
    }
}

impl Operation for Diff {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        // Only the cache of a pattern is mutable, and no comparison reads it.
        #[allow(clippy::mutable_key_type)]
        let mut pairs = BTreeMap::<_, [Table; 2]>::new();
        let mut reservation = Reservation::new();
        for (side, tables) in [input.tables].into_iter().chain(input.others).enumerate() {
            for table in tables {
                let table = table?;
                reservation.add(2 * table.overhead_bytes())?;
                let key = GroupKey::from_table(&table);
                pairs.entry(key).or_default()[side] = table;
            }
        }
        Ok(Box::new(pairs.into_values().filter_map(move |pair| {
            reservation.release(
                2 * pair
                    .iter()
                    .filter(|table| !table.columns.is_empty())
                    .map(Table::overhead_bytes)
                    .sum::<usize>(),
            );
            self.compare(pair, input.run).transpose()
        })))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Any
    }
}
