//! The functions that measure how long a condition has held.

use super::{Call, Function, Literal, TABLES, TIME_COLUMN, UNIT, optional, required};
use crate::error::Result;
use crate::machine::RowFunction;
use crate::stream::each_table;
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "stateCount",
        &[
            TABLES,
            required("fn"),
            optional("column", Literal::String("stateCount")),
        ],
        "Counts the consecutive rows for which `fn` is true; -1 where it is not.",
        |call| track(call, None),
    ),
    Function::tables(
        "stateDuration",
        &[
            TABLES,
            required("fn"),
            optional("column", Literal::String("stateDuration")),
            TIME_COLUMN,
            UNIT,
        ],
        "Measures for how many units `fn` has been true; -1 where it is not.",
        |call| {
            track(
                call,
                Some((call.name("timeColumn")?, call.positive_ns("unit")?)),
            )
        },
    ),
];

/// `clock` is the time column and the unit, if time is measured instead of rows.
fn track(call: &Call<'_>, clock: Option<(Name, i64)>) -> Result<Value> {
    let (condition, name) = (call.closure("fn", &["r"])?, call.name("column")?);
    call.then(each_table(move |mut table, run| {
        let clock = clock
            .as_ref()
            .map(|(times, unit)| table.ascending_times(times).map(|times| (times, unit)))
            .transpose()?;
        let mut lengths = vec![-1; table.rows];
        let rows = RowFunction::new(&condition, run).matching_rows(&table)?;
        for state in rows.chunk_by(|one, next| one + 1 == *next) {
            let first = state[0] as usize;
            for row in state.iter().map(|&row| row as usize) {
                lengths[row] = match &clock {
                    Some((times, unit)) => times[row].saturating_sub(times[first]) / *unit,
                    None => (row - first + 1) as i64,
                };
            }
        }
        table.set(&name, Vector::new(Type::Int, lengths, None)?);
        Ok(table)
    }))
}
