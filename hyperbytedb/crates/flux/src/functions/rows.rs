//! The functions that choose and order rows.

use std::hash::BuildHasher;
use std::sync::Arc;

use super::call::wrong_type;
use super::{COLUMN, COLUMNS, Call, Function, Literal, TABLES, maybe, optional, required};
use crate::error::{Error, Result};
use crate::machine::RowFunction;
use crate::stream::{Bounds, Input, KeyShape, Operation, PointUse, RowWise, Tables, each_table};
use crate::table::{Column, START, STOP, TIME, Table};
use crate::time::SECOND_NS;
use crate::value::{Closure, Name, Value};
use crate::vector::{Classes, Row, Type, Vector, sorted_rows};

const OFFSET: super::Parameter = optional("offset", Literal::Int(0));

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "range",
        &[TABLES, required("start"), maybe("stop")],
        "Keeps the rows from `start` to before `stop`, which defaults to now.",
        |call| call.then(Range(bounds(call)?)),
    ),
    Function::tables(
        "filter",
        &[
            TABLES,
            required("fn"),
            optional("onEmpty", Literal::String("drop")),
        ],
        "Keeps the rows for which `fn` is true.",
        |call| {
            let keeps_empty = call.choice("onEmpty", &["drop", "keep"])? == 1;
            call.then(Filter {
                condition: call.closure("fn", &["r"])?,
                keeps_empty,
            })
        },
    ),
    Function::tables(
        "sort",
        &[TABLES, COLUMNS, optional("desc", Literal::Bool(false))],
        "Sorts the rows of each table. Nulls come first, and NaN last.",
        |call| {
            call.then(Sort {
                columns: call.names("columns")?,
                descending: call.bool("desc")?,
            })
        },
    ),
    Function::tables(
        "limit",
        &[TABLES, required("n"), OFFSET],
        "Keeps the first `n` rows of each table.",
        |call| {
            let (count, offset) = (call.count("n")?, call.count("offset")?);
            let drops_empty = offset == 0 && call.stream("tables")?.operation::<Sort>().is_some();
            call.then(Limit {
                count,
                offset,
                drops_empty,
            })
        },
    ),
    Function::tables(
        "tail",
        &[TABLES, required("n"), OFFSET],
        "Keeps the last `n` rows of each table.",
        |call| {
            call.then(Tail {
                count: call.count("n")?,
                offset: call.count("offset")?,
            })
        },
    ),
    Function::tables(
        "top",
        &[TABLES, required("n"), COLUMNS],
        "Keeps the `n` largest rows of each table.",
        |call| extremes(call, true),
    ),
    Function::tables(
        "bottom",
        &[TABLES, required("n"), COLUMNS],
        "Keeps the `n` smallest rows of each table.",
        |call| extremes(call, false),
    ),
    Function::tables(
        "sample",
        &[
            TABLES,
            required("n"),
            optional("pos", Literal::Int(-1)),
            COLUMN,
        ],
        "Keeps every `n`th row from row `pos` on, or from a random one.",
        sample,
    ),
    Function::tables(
        "unique",
        &[TABLES, COLUMN],
        "Keeps the first row with each value of a column.",
        |call| {
            let column = call.name("column")?;
            call.then(each_table(move |table, run| {
                let classes =
                    Classes::of_values(&table.column(&column)?.values, table.rows, run.budget)?;
                table.select(&classes.firsts)
            }))
        },
    ),
];

/// The arguments `start` and `stop`. A month before now has its mean length here.
pub(super) fn bounds(call: &Call<'_>) -> Result<Bounds> {
    let time = |name: &str| {
        match call.given(name) {
        None => Ok(call.now()),
        Some(Value::Time(time)) => Ok(*time),
        Some(Value::Duration(duration)) => Ok(call.now().saturating_add(duration.approximate_ns())),
        Some(Value::Int(seconds)) => seconds.checked_mul(SECOND_NS).ok_or_else(|| {
            Error::script(format!("the argument {name} counts seconds and is too large; for nanoseconds use time(v: …)"))
        }),
        Some(other) => Err(wrong_type(name, "a time, a duration or an int", other)),
    }
    };
    Ok(Bounds {
        start: time("start")?,
        stop: time("stop")?,
    })
}

pub(crate) struct Range(pub Bounds);

impl Range {
    fn apply(&self, table: Table) -> Result<Table> {
        let Bounds { start, stop } = self.0;
        let column = table.typed_column(TIME, Type::Time)?;
        let times = column.ints(table.rows);
        let rows = (0..table.rows)
            .filter(|&row| column.is_valid(row) && (start..stop).contains(&times[row]));
        let rows: Vec<Row> = rows.map(|row| row as Row).collect();
        let common = (
            table.key_time(START).map_or(start, |old| old.max(start)),
            table.key_time(STOP).map_or(stop, |old| old.min(stop)),
        );
        let (start, stop) = if common.0 < common.1 {
            common
        } else {
            (start, stop)
        };
        let mut table = table.select(&rows)?;
        for (name, time) in [(STOP, stop), (START, start)] {
            let column = Column::key(name, Value::Time(time));
            match table.position(name) {
                Some(place) => table.columns[place] = column,
                None => table.columns.insert(0, column),
            }
        }
        Ok(table)
    }
}

impl Operation for Range {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let keeps_keys_apart = input.key == KeyShape::Series;
        input.rewrite(keeps_keys_apart, |table| self.apply(table).map(Some))
    }

    fn row_wise(&self, input: KeyShape) -> Option<RowWise> {
        Some(RowWise::rewrite(
            input == KeyShape::Series,
            input,
            PointUse::Any,
        ))
    }

    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        let Bounds { start, stop } = self.0;
        Some(input.map_or(self.0, |old| Bounds {
            start: old.start.max(start),
            stop: old.stop.min(stop),
        }))
    }
}

pub(crate) struct Filter {
    pub condition: Arc<Closure>,
    pub keeps_empty: bool,
}

impl Operation for Filter {
    fn row_wise(&self, _: KeyShape) -> Option<RowWise> {
        let uses = self.condition.lambda.row_uses();
        let points = if uses.is_whole || self.keeps_empty {
            PointUse::Any
        } else {
            PointUse::for_columns(&uses.members)
        };
        Some(RowWise {
            merges: false,
            points,
        })
    }

    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let condition = RowFunction::new(&self.condition, input.run);
        Ok(input.map(move |table| {
            let rows = condition.matching_rows(&table)?;
            (self.keeps_empty || !rows.is_empty())
                .then(|| table.select(&rows))
                .transpose()
        }))
    }
}

pub(crate) struct Sort {
    /// A table is sorted by those that it has.
    pub columns: Vec<Name>,
    pub descending: bool,
}

impl Operation for Sort {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(move |table| {
            let columns: Vec<&Vector> = self
                .columns
                .iter()
                .filter_map(|name| Some(&table.find(name)?.values))
                .collect();
            let order = sorted_rows(&columns, table.rows, self.descending)?;
            Ok(Some(if order.is_sorted() {
                table
            } else {
                table.take(&order)?
            }))
        }))
    }
}

pub(crate) struct Limit {
    pub count: usize,
    pub offset: usize,
    /// InfluxDB makes one operation of `sort |> limit`, which returns no empty tables.
    drops_empty: bool,
}

impl Operation for Limit {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            let start = self.offset.min(table.rows);
            let rows = start..start.saturating_add(self.count).min(table.rows);
            let stays_empty = !self.drops_empty && (self.count == 0 || table.rows == 0);
            (stays_empty || !rows.is_empty())
                .then(|| table.slice(rows))
                .transpose()
        }))
    }
}

pub(crate) struct Tail {
    pub count: usize,
    pub offset: usize,
}

impl Operation for Tail {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            let end = table.rows.saturating_sub(self.offset);
            table.slice(end.saturating_sub(self.count)..end).map(Some)
        }))
    }
}

fn extremes(call: &Call<'_>, descending: bool) -> Result<Value> {
    let sorted = call.behind(
        call.stream("tables")?,
        Sort {
            columns: call.names("columns")?,
            descending,
        },
    )?;
    call.behind(
        sorted,
        Limit {
            count: call.count("n")?,
            offset: 0,
            drops_empty: true,
        },
    )
    .map(Value::Stream)
}

fn sample(call: &Call<'_>) -> Result<Value> {
    let (step, column) = (call.positive("n")?, call.name("column")?);
    let first = usize::try_from(call.int("pos")?).ok();
    if first.is_some_and(|first| first >= step) {
        return Err(Error::script("the argument pos must be less than n"));
    }
    call.then(each_table(move |table, _| {
        table.column(&column)?;
        let first =
            first.unwrap_or_else(|| std::hash::RandomState::new().hash_one(0) as usize % step);
        let rows: Vec<Row> = (first..table.rows)
            .step_by(step)
            .map(|row| row as Row)
            .collect();
        table.select(&rows)
    }))
}
