//! The functions that run a stream during the evaluation and return values from it, such as `findRecord`.
//!
//! They are the only way for data to decide what a script does next. Each call plans and runs its stream separately
//! from the script's results. While the script is compiled there is no storage, so the call ends that evaluation with
//! [`NeedsStorage`].

use super::arguments::{KeyFn, Text};
use super::declare::declare;
use super::sources::ConstantTables;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::machine::{RowFunction, expected};
use crate::plan::NeedsStorage;
use crate::planner;
use crate::stream::Stream;
use crate::stream::{Executor, topological_order};
use crate::table::{Column, Table};
use crate::value::{Array, Closure, Record, Value};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Returns a row of the first table for whose key `fn` is true, or an empty record.
    tables: Stream |> "findRecord"(r#fn: KeyFn, idx: i64) => {
        let found = find(call, tables, &r#fn)?.zip(usize::try_from(idx).ok()).filter(|(table, row)| *row < table.rows);
        let (table, row) = found.unwrap_or_default();
        record(call, &table, row)
    };
    /// Returns a column of the first table for whose key `fn` is true, or an empty array.
    tables: Stream |> "findColumn"(r#fn: KeyFn, column: Text) => {
        let table = find(call, tables, &r#fn)?.unwrap_or_default();
        table.find(column).map_or(call.new_array([]), |column| array(call, column, table.rows))
    };
    /// Returns the first table for whose key `fn` is true, and fails without one.
    tables: Stream |> "tableFind"(r#fn: KeyFn) => {
        let table = find(call, tables, &r#fn)?.ok_or_else(|| Error::script("no table was found"))?;
        call.reserve(table.overhead_bytes())?;
        call.source(ConstantTables(vec![table]))
    };
    /// Returns a row of the table from `tableFind`.
    table: Stream |> "getRecord"(idx: i64) => {
        let table = found_table(&table)?;
        let row = usize::try_from(idx).ok().filter(|row| *row < table.rows);
        record(call, table, row.ok_or_else(|| Error::script(format!("the table has no row {idx}")))?)
    };
    /// Returns a column of the table from `tableFind`.
    table: Stream |> "getColumn"(column: Text) => {
        let table = found_table(&table)?;
        array(call, table.column(column)?, table.rows)
    };
};

/// What reading a stream costs an evaluation, which bounds how often it can do so.
const READ_STEPS: usize = 1000;

/// The table of a stream that `tableFind` returned.
fn found_table(stream: &Stream) -> Result<&Table> {
    match stream.operation().map(|ConstantTables(tables)| &tables[..]) {
        Some([table]) => Ok(table),
        _ => Err(Error::script(
            "the argument table must be the result of tableFind",
        )),
    }
}

fn record(call: &Call<'_>, table: &Table, row: usize) -> Result<Value> {
    let bytes =
        |column: &Column| 2 * size_of::<Value>() + column.values.string(row).map_or(0, str::len);
    call.reserve(table.columns.iter().map(bytes).sum())?;
    let members = table
        .columns
        .iter()
        .map(|column| (column.name.clone(), column.values.value(row)));
    Ok(Value::Record(Record::from_pairs(members)))
}

fn array(call: &Call<'_>, Column { values, .. }: &Column, rows: usize) -> Result<Value> {
    let element = |row| {
        call.reserve(size_of::<Value>() + values.string(row).map_or(0, str::len))
            .map(|()| values.value(row))
    };
    Ok(Value::Array(Array::new(
        (0..rows).map(element).collect::<Result<_>>()?,
    )))
}

/// Runs a stream to its end, and returns the first table for whose key the condition is true.
fn find(call: &Call<'_>, stream: Stream, condition: &Closure) -> Result<Option<Table>> {
    let roots = [stream];
    let settings = call.machine.settings();
    let upstream: foldhash::HashSet<_> = topological_order(&roots)
        .into_iter()
        .map(|stream| stream.id())
        .collect();
    call.charge_steps(READ_STEPS + 10 * upstream.len() + call.machine.effects.borrow().len())?;
    let planned = planner::plan(&roots, &settings)?;
    let Some(run) = call.machine.run(&settings) else {
        // The plan names the buckets of what is known so far.
        call.machine.effects.borrow_mut().extend(roots);
        return Err(Error::node(NeedsStorage));
    };
    // What is written now is not written again at the end.
    let is_written =
        |stream: &Stream| upstream.contains(&stream.id()) && super::to::is_write(stream);
    call.machine
        .effects
        .borrow_mut()
        .retain(|stream| !is_written(stream));
    let condition = RowFunction::new(condition, run);
    let mut found = None;
    for table in Executor::new(&planned, run).tables(&planned[0]) {
        let table = table?;
        if found.is_none() {
            match condition.call(&mut [("key", Value::Record(table.key_record()))])? {
                Value::Bool(true) => found = Some(table),
                Value::Bool(false) | Value::Null | Value::TypedNull(_) => {}
                other => return Err(expected("fn to return a bool", &other)),
            }
        }
    }
    Ok(found)
}
