//! Applies a function of the script to the rows of tables.
//!
//! The rows are taken in chunks. Each chunk is first evaluated in one vectorized call, in which `r` is a record of
//! columns. If that fails for any reason but an error of the node, the function is called again for each row, which
//! gives either the result or the error that the user sees.

use std::sync::Arc;

use super::{Machine, Usage, expected, operators};
use crate::error::{Error, ErrorKind, Result};
use crate::memory::Reservation;
use crate::stream::RunContext;
use crate::table::{Column, Table, concat};
use crate::value::{Closure, Name, Record, Value};
use crate::vector::{Cell, Row, Type, Vector, VectorBuilder};

/// The rows that are evaluated together. Their intermediate results fit into the processor's cache.
const CHUNK_ROWS: usize = 8192;

/// A table whose rows are passed to one parameter of a function. The tables of one call have the same number of rows.
#[derive(Clone, Copy)]
pub(crate) struct RowSource<'a> {
    pub parameter: &'a str,
    pub table: &'a Table,
}

impl<'a> RowSource<'a> {
    pub fn new(parameter: &'a str, table: &'a Table) -> Self {
        Self { parameter, table }
    }
}

/// A closure with its own [`Machine`], for an operation that calls it many times.
pub(crate) struct RowFunction<'a> {
    machine: Machine<'a>,
    closure: &'a Closure,
    run: RunContext<'a>,
}

impl<'a> RowFunction<'a> {
    pub fn new(closure: &'a Closure, run: RunContext<'a>) -> Self {
        Self {
            machine: Machine::new(*run.settings, Some(run)),
            closure,
            run,
        }
    }

    /// The function of `map`. InfluxDB vectorizes the [simple](crate::program::Lambda::is_simple) ones, and its vectorized logic is
    /// three-valued.
    pub fn for_map(closure: &'a Closure, run: RunContext<'a>) -> Self {
        let mut function = Self::new(closure, run);
        function.machine.has_three_valued_logic = closure.lambda.is_simple;
        function
    }

    /// Calls the function once. Steps and bytes are counted from zero for each call.
    pub fn call(&self, arguments: &mut [(&str, Value)]) -> Result<Value> {
        self.machine.usage.set(Usage::default());
        self.machine.effects.borrow_mut().clear();
        self.machine.call_closure(self.closure, arguments, None)
    }

    /// Evaluates all rows in one call. `None` means that they must be evaluated one by one.
    fn call_vectorized(&self, sources: &[RowSource<'_>], rows: usize) -> Result<Option<Value>> {
        let record = |table: &Table| {
            let members = table
                .columns
                .iter()
                .map(|column| (column.name.clone(), column.values.clone().into()));
            Value::Record(Record::from_pairs(members))
        };
        let mut arguments: Vec<_> = sources
            .iter()
            .map(|source| (source.parameter, record(source.table)))
            .collect();
        self.machine.rows.set(Some(rows));
        let result = self.call(&mut arguments);
        self.machine.rows.set(None);
        match result {
            Err(error) if error.kind() == ErrorKind::Node => Err(error),
            result => Ok(result.ok()),
        }
    }

    fn call_row_by_row(
        &self,
        sources: &[RowSource<'_>],
        rows: usize,
        mut accept: impl FnMut(usize, Value) -> Result<()>,
    ) -> Result<()> {
        let names: Vec<_> = sources
            .iter()
            .map(|source| column_names(source.table))
            .collect();
        let mut arguments: Vec<_> = sources
            .iter()
            .map(|source| (source.parameter, Value::Null))
            .collect();
        for row in 0..rows {
            for ((argument, source), names) in arguments.iter_mut().zip(sources).zip(&names) {
                argument.1 = row_record(source.table, names, row);
            }
            accept(row, self.call(&mut arguments)?)?;
        }
        Ok(())
    }

    /// Calls `visit` with the first row, the number of rows and the sources of each chunk.
    fn for_each_chunk(
        sources: &[RowSource<'_>],
        mut visit: impl FnMut(usize, usize, &[RowSource<'_>]) -> Result<()>,
    ) -> Result<()> {
        let rows = sources.first().map_or(0, |source| source.table.rows);
        if (1..=CHUNK_ROWS).contains(&rows) {
            return visit(0, rows, sources);
        }
        for start in (0..rows).step_by(CHUNK_ROWS) {
            let chunk = start..rows.min(start + CHUNK_ROWS);
            let tables: Vec<_> = sources
                .iter()
                .map(|source| source.table.view(chunk.clone()))
                .collect::<Result<_>>()?;
            let sources: Vec<_> = sources
                .iter()
                .zip(&tables)
                .map(|(source, table)| RowSource::new(source.parameter, table))
                .collect();
            visit(start, chunk.len(), &sources)?;
        }
        Ok(())
    }

    /// The rows for which `(r) => …` is true.
    pub fn matching_rows(&self, table: &Table) -> Result<Vec<Row>> {
        let mut matching = Vec::new();
        Self::for_each_chunk(&[RowSource::new("r", table)], |start, rows, sources| {
            let numbered = |row: usize| (start + row) as Row;
            match self.call_vectorized(sources, rows)? {
                Some(Value::Vector(truths)) if truths.kind() == Type::Bool => {
                    let values = truths.ints(rows);
                    matching.extend(
                        (0..rows)
                            .filter(|&row| values[row] != 0 && truths.is_valid(row))
                            .map(numbered),
                    );
                }
                Some(truth) => {
                    if operators::truth(&truth)? == Some(true) {
                        matching.extend((0..rows).map(numbered));
                    }
                }
                None => self.call_row_by_row(sources, rows, |row, truth| {
                    matching.extend(
                        operators::truth(&truth)?
                            .filter(|&truth| truth)
                            .map(|_| numbered(row)),
                    );
                    Ok(())
                })?,
            }
            Ok(())
        })?;
        Ok(matching)
    }

    /// What `(r) => …` returns for one row; `None` for a null.
    pub fn truth(&self, table: &Table, row: usize) -> Result<Option<bool>> {
        let record = row_record(table, &column_names(table), row);
        operators::truth(&self.call(&mut [("r", record)])?)
    }

    /// The table of the records that the function returns. It has no key, and no column for a member without a type.
    pub fn records(&self, sources: &[RowSource<'_>]) -> Result<Table> {
        let mut chunks = Vec::new();
        let mut reservation = Reservation::new();
        Self::for_each_chunk(sources, |_, rows, sources| {
            let chunk = match self.call_vectorized(sources, rows)? {
                Some(record) => Table::new(Self::columns(&record)?, rows),
                None => {
                    let mut builder = RecordsBuilder::default();
                    self.call_row_by_row(sources, rows, |row, record| builder.push(row, &record))?;
                    builder.finish(rows)?
                }
            };
            reservation.add(chunk.overhead_bytes())?;
            chunks.push(chunk);
            Ok(())
        })?;
        concat(chunks, Cell::Null, self.run)
    }

    /// The members of a record as columns.
    pub fn columns(record: &Value) -> Result<Vec<Column>> {
        let mut columns = Vec::new();
        for (name, value) in as_record(record)?.iter() {
            match (member_type(name, value)?, value) {
                (None, _) => {}
                (_, Value::Vector(vector)) => {
                    columns.push(Column::new(name.clone(), Vector::clone(vector)))
                }
                (_, constant) => columns.push(Column::new(
                    name.clone(),
                    Vector::Constant(constant.clone()),
                )),
            }
        }
        Ok(columns)
    }

    /// Folds the rows with `(r, accumulator) => …`.
    pub fn fold(&self, table: &Table, identity: Value) -> Result<Value> {
        let names = column_names(table);
        (0..table.rows).try_fold(identity, |accumulator, row| {
            let next = self.call(&mut [
                ("r", row_record(table, &names, row)),
                ("accumulator", accumulator),
            ])?;
            // Only columns may be carried from row to row, so that the accumulator cannot outgrow the limits.
            let mut bytes = 0;
            for (name, value) in as_record(&next)?.iter() {
                member_type(name, value)?;
                bytes += if let Value::String(text) = value {
                    text.len()
                } else {
                    0
                };
            }
            self.machine.reserve(bytes)?;
            Ok(next)
        })
    }
}

fn column_names(table: &Table) -> Arc<[Name]> {
    table
        .columns
        .iter()
        .map(|column| column.name.clone())
        .collect()
}

fn row_record(table: &Table, names: &Arc<[Name]>, row: usize) -> Value {
    Value::Record(Record::new(
        names.clone(),
        table
            .columns
            .iter()
            .map(|column| column.values.value(row))
            .collect(),
    ))
}

fn as_record(value: &Value) -> Result<&Record> {
    match value {
        Value::Record(record) => Ok(record),
        other => Err(expected("the function to return a record", other)),
    }
}

/// The type of the column for a member; `None` for a null without a type.
fn member_type(name: &str, value: &Value) -> Result<Option<Type>> {
    match value.column_type() {
        None if !value.is_null() => Err(Error::script(format!(
            "the column {name:?} cannot hold a value of type {}",
            value.type_name()
        ))),
        kind => Ok(kind),
    }
}

/// Collects records as the rows of a table. A member that a record lacks is null in its row.
#[derive(Default)]
struct RecordsBuilder {
    /// A column has no builder until one of its values has a type.
    columns: Vec<(Name, Option<VectorBuilder>)>,
    indexes: foldhash::HashMap<Name, usize>,
}

impl RecordsBuilder {
    fn push(&mut self, row: usize, record: &Value) -> Result<()> {
        for (index, (name, value)) in as_record(record)?.iter().enumerate() {
            let column_index = match self.columns.get(index) {
                Some((expected_name, _)) if expected_name == name => index,
                _ => *self
                    .indexes
                    .entry(name.clone())
                    .or_insert(self.columns.len()),
            };
            if column_index == self.columns.len() {
                self.columns.push((name.clone(), None));
            }
            let Some(kind) = member_type(name, value)? else {
                continue;
            };
            let builder = match &mut self.columns[column_index].1 {
                Some(builder) => builder,
                unset => unset.insert(VectorBuilder::new(kind, 0)?),
            };
            if builder.kind() != kind {
                let one = builder.kind().name();
                let other = kind.name();
                return Err(Error::script(format!(
                    "the column {name:?} would be both of type {one} and {other}"
                )));
            }
            builder.repeat(Cell::Null, row - builder.rows())?;
            builder.push(value.cell().unwrap_or(Cell::Null))?;
        }
        Ok(())
    }

    fn finish(self, rows: usize) -> Result<Table> {
        let mut columns = Vec::new();
        for (name, builder) in self.columns {
            if let Some(mut builder) = builder {
                builder.repeat(Cell::Null, rows - builder.rows())?;
                columns.push(Column::new(name, builder.finish()));
            }
        }
        Ok(Table::new(columns, rows))
    }
}

/// Builds a table from records, as `array.from` does.
pub(crate) fn table_from_records(records: &[Value]) -> Result<Table> {
    let mut builder = RecordsBuilder::default();
    for (row, record) in records.iter().enumerate() {
        builder.push(row, record)?;
    }
    match builder
        .columns
        .iter()
        .find(|(_, builder)| builder.is_none())
    {
        Some((name, _)) => Err(Error::script(format!(
            "the column {name:?} has only nulls, so its type is unknown"
        ))),
        None => builder.finish(records.len()),
    }
}
