//! The functions that run a stream at once and return values from it.

use super::{Call, Function, TABLES, required};
use crate::error::{Error, Result};
use crate::machine::{RowFunction, expected};
use crate::plan::NeedsStorage;
use crate::planner;
use crate::stream::{Executor, upstream_first};
use crate::table::Table;
use crate::value::{Array, Record, Value};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "findRecord",
        &[TABLES, required("fn"), required("idx")],
        "Returns a row of the first table for whose key `fn` is true, or an empty record.",
        |call| {
            let row = usize::try_from(call.int("idx")?).unwrap_or(usize::MAX);
            let table = Some(find(call)?)
                .filter(|table| row < table.rows)
                .unwrap_or_default();
            call.reserve(
                table.take(&[])?.overhead_bytes()
                    + table
                        .columns
                        .iter()
                        .filter_map(|column| column.values.string(row))
                        .map(str::len)
                        .sum::<usize>(),
            )?;
            Ok(Value::Record(Record::from_pairs(table.columns.iter().map(
                |column| (column.name.clone(), column.values.value(row)),
            ))))
        },
    ),
    Function::tables(
        "findColumn",
        &[TABLES, required("fn"), required("column")],
        "Returns a column of the first table for whose key `fn` is true, or an empty array.",
        |call| {
            let table = find(call)?;
            let mut values = Vec::new();
            if let Some(column) = table.find(call.string("column")?) {
                for row in 0..table.rows {
                    call.reserve(
                        size_of::<Value>() + column.values.string(row).map_or(0, str::len),
                    )?;
                    values.push(column.values.value(row));
                }
            }
            Ok(Value::Array(Array::new(values)))
        },
    ),
];

/// What reading a stream costs an evaluation, which bounds how often it can do so.
const READ_STEPS: usize = 1000;

/// The table that `fn` picks, or an empty one.
fn find(call: &Call<'_>) -> Result<Table> {
    let (roots, condition) = ([call.stream("tables")?], call.closure("fn", &["key"])?);
    let settings = call.machine.settings();
    let upstream: foldhash::HashSet<_> = upstream_first(&roots)
        .into_iter()
        .map(|stream| stream.id())
        .collect();
    call.work(READ_STEPS + 10 * upstream.len() + call.machine.effects.borrow().len())?;
    let planned = planner::plan(&roots, &settings)?;
    let Some(run) = call.machine.run(&settings) else {
        // The plan names the buckets of what is known so far.
        call.machine.effects.borrow_mut().extend(roots);
        return Err(Error::node(NeedsStorage));
    };
    // What is written now is not written again at the end.
    let is_written = |stream: &crate::stream::Stream| {
        upstream.contains(&stream.id()) && stream.operation::<super::to::To>().is_some()
    };
    call.machine
        .effects
        .borrow_mut()
        .retain(|stream| !is_written(stream));
    let (condition, mut found) = (RowFunction::new(&condition, run), None);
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
    Ok(found.unwrap_or_default())
}
