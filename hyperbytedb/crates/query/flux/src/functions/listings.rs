//! The functions that list the values or the columns of each table, such as `distinct` and `keys`.
//!
//! Each result has the table's group key and the listing; all other columns are dropped.

use super::Function;
use super::arguments::ColumnNames;
use super::declare::declare;
use crate::error::{Error, Result};
use crate::stream::Stream;
use crate::stream::{Input, KeyShape, Operation, RunContext, Tables, each_table};
use crate::table::{Column, Table, VALUE, is_time_or_value};
use crate::value::{Name, Value};
use crate::vector::{Cell, NO_ROW, Row, RowClasses, Vector};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Lists the values of a column in `_value`.
    tables: Stream |> "distinct"(column: Name = "_value") => call.then(tables, Distinct(column));
    /// Lists the most frequent values; null if all are equally frequent.
    tables: Stream |> "mode"(column: Name = "_value") =>
        call.then(tables, each_table(move |table, run| list(table, &column, run, most_frequent)));
    /// Lists the columns of the group key.
    tables: Stream |> "keys"(column: Name = "_value") => call.then(tables, ListColumns { column, key_only: true });
    /// Lists the columns.
    tables: Stream |> "columns"(column: Name = "_value") => call.then(tables, ListColumns { column, key_only: false });
    /// Lists the values of some columns in `_key` and `_value`.
    tables: Stream |> "keyValues"(keyColumns: ColumnNames) =>
        call.then(tables, each_table(move |table, run| key_values(table, &keyColumns, run)));
};

/// Lists the rows that `choose` picks. A key column lists its value, and a missing one an empty string.
fn list(
    table: Table,
    column: &str,
    run: RunContext<'_>,
    choose: fn(&Vector, RowClasses) -> Vec<Row>,
) -> Result<Table> {
    let (values, rows) = match table.find(column) {
        None => (Vector::Constant(Value::from("")), 1),
        Some(column) if column.in_key => (column.values.clone(), 1),
        Some(Column { values, .. }) => {
            let rows = choose(
                values,
                RowClasses::for_distinct(values, table.rows, run.budget)?,
            );
            (values.take(&rows)?, rows.len())
        }
    };
    Ok(table.into_aggregate(vec![Column::new(VALUE, values)], rows))
}

/// A row for each of the most frequent values, sorted by value; one null if all values are equally frequent.
fn most_frequent(values: &Vector, classes: RowClasses) -> Vec<Row> {
    let mut counts = vec![0_usize; classes.first_rows.len()];
    classes
        .class_ids
        .iter()
        .for_each(|&class| counts[class as usize] += 1);
    let counted: Vec<_> = classes
        .first_rows
        .into_iter()
        .zip(counts)
        .filter(|&(row, _)| values.is_valid(row as usize))
        .collect();
    let most = counted.iter().map(|&(_, count)| count).max();
    let mut rows: Vec<_> = counted
        .iter()
        .filter(|&&(_, count)| Some(count) == most)
        .map(|&(row, _)| row)
        .collect();
    rows.sort_by_key(|&row| values.cell(row as usize));
    if rows.len() == counted.len() {
        vec![NO_ROW]
    } else {
        rows
    }
}

/// `distinct` of a column. The planner recognizes it to answer from the index.
pub(crate) struct Distinct(pub Name);

impl Operation for Distinct {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        input.rewrite(true, move |table| {
            list(table, &self.0, run, |_, classes| classes.first_rows).map(Some)
        })
    }
}

/// `keys` or `columns`.
pub(crate) struct ListColumns {
    /// The column that receives the names.
    pub column: Name,
    pub key_only: bool,
}

impl Operation for ListColumns {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        input.rewrite(is_time_or_value(&self.column), |table| {
            let names: Vec<_> = table
                .columns
                .iter()
                .filter(|column| column.in_key || !self.key_only)
                .map(|column| &*column.name)
                .collect();
            let rows = names.len();
            let names = Vector::from_strings(names)?;
            Ok(Some(table.into_aggregate(
                vec![Column::new(self.column.clone(), names)],
                rows,
            )))
        })
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        if is_time_or_value(&self.column) {
            input
        } else {
            input.max(KeyShape::Tags)
        }
    }
}

fn key_values(table: Table, names: &[Name], run: RunContext<'_>) -> Result<Table> {
    let columns: Vec<_> = names.iter().filter_map(|name| table.find(name)).collect();
    let Some(kind) = columns.first().map(|column| column.values.kind()) else {
        return Err(Error::script(format!(
            "the table has none of the columns {names:?}"
        )));
    };
    let mut first_occurrences = Vec::new();
    for (index, column) in columns.iter().enumerate() {
        if column.values.kind() != kind {
            return Err(Error::script("all of keyColumns must have the same type"));
        }
        first_occurrences.extend(
            RowClasses::for_distinct(&column.values, table.rows, run.budget)?
                .first_rows
                .into_iter()
                .map(|row| (row as usize, index)),
        );
    }
    first_occurrences.sort_unstable();
    let keys = Vector::from_strings(
        first_occurrences
            .iter()
            .map(|&(_, index)| &*columns[index].name),
    );
    let cells = first_occurrences
        .iter()
        .map(|&(row, index)| -> Cell<'_> { columns[index].values.cell(row) });
    let listing = vec![
        Column::new("_key", keys?),
        Column::new(VALUE, Vector::from_cells(kind, cells)?),
    ];
    Ok(table.into_aggregate(listing, first_occurrences.len()))
}
