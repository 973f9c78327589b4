//! Windows, and the functions that are made of them.

use super::columns::Duplicate;
use super::group::{Group, Grouping};
use super::reducers::{Reduce, Reducer};
use super::sequences::Derivative;
use super::{
    COLUMN, Call, Function, Literal, Parameter, TABLES, TIME_COLUMN, UNIT, maybe, optional,
    required,
};
use crate::error::{Error, Result};
use crate::machine::expected;
use crate::stream::{Bounds, Input, KeyShape, Merger, Operation, Run, Stream, Tables};
use crate::table::{Column, START, STOP, TIME, Table, VALUE, is_time_or_value};
use crate::time::Duration;
use crate::value::{Name, Value};
use crate::vector::{NO_ROW, Type, Vector};
use crate::windows::{Assignment, Counter, Grid};

const PERIOD: Parameter = optional("period", Literal::Duration(0));
const OFFSET: Parameter = optional("offset", Literal::Duration(0));

pub(super) const FUNCTIONS: &[Function] = &[
    Function::tables(
        "window",
        &[
            TABLES,
            optional("every", Literal::Duration(0)),
            PERIOD,
            OFFSET,
            maybe("location"),
            TIME_COLUMN,
            optional("startColumn", Literal::String(START)),
            optional("stopColumn", Literal::String(STOP)),
            optional("createEmpty", Literal::Bool(false)),
        ],
        "Makes a table of each window of time.",
        |call| {
            let (time_column, bounds) = (
                call.name("timeColumn")?,
                [call.name("startColumn")?, call.name("stopColumn")?],
            );
            call.then(Windowing {
                grid: grid(call)?,
                creates_empty: call.bool("createEmpty")?,
                time_column,
                bounds,
            })
        },
    ),
    Function::tables(
        "aggregateWindow",
        &[
            TABLES,
            required("every"),
            required("fn"),
            PERIOD,
            OFFSET,
            maybe("location"),
            COLUMN,
            optional("timeSrc", Literal::String(STOP)),
            optional("timeDst", Literal::String(TIME)),
            optional("createEmpty", Literal::Bool(true)),
        ],
        "Applies `fn` to each window, and stamps the result with the window's end.",
        |call| {
            let stamp = Duplicate {
                from: call.name("timeSrc")?,
                to: call.name("timeDst")?,
            };
            in_windows(
                call,
                call.stream("tables")?,
                call.bool("createEmpty")?,
                stamp,
                |windows| {
                    let arguments = &mut [("column", Value::String(call.name("column")?))];
                    match call.machine.call(
                        call.value("fn")?,
                        arguments,
                        Some(Value::Stream(windows)),
                        call.span,
                    )? {
                        Value::Stream(reduced) => Ok(reduced),
                        other => Err(expected("fn to return a stream", &other)),
                    }
                },
            )
        },
    ),
    Function::tables(
        "timedMovingAverage",
        &[TABLES, required("every"), required("period"), COLUMN],
        "Averages the last `period` at each step of `every`.",
        |call| {
            let mean = Reduce {
                reducer: Reducer::Mean,
                column: call.name("column")?,
            };
            in_windows(
                call,
                call.stream("tables")?,
                false,
                stamp_stop(),
                |windows| call.behind(windows, mean),
            )
        },
    ),
    Function::tables(
        "aggregate.rate",
        &[
            TABLES,
            required("every"),
            optional("groupColumns", Literal::Strings(&[])),
            UNIT,
        ],
        "Adds up the mean rates of increase of counters, in each window and group.",
        rate,
    ),
];

fn grid(call: &Call<'_>) -> Result<Grid> {
    let length = |name| {
        Ok::<_, Error>(
            call.optional(name, Call::duration)?
                .unwrap_or(Duration::ZERO),
        )
    };
    Grid::new(
        length("every")?,
        length("period")?,
        length("offset")?,
        call.location()?,
    )
}

fn stamp_stop() -> Duplicate {
    Duplicate {
        from: STOP.into(),
        to: TIME.into(),
    }
}

/// Builds `window |> reduce |> duplicate |> window(every: inf)`, which the planner makes one operation of if it can.
fn in_windows(
    call: &Call<'_>,
    input: Stream,
    creates_empty: bool,
    stamp: Duplicate,
    reduce: impl FnOnce(Stream) -> Result<Stream>,
) -> Result<Value> {
    let windowing = |grid, creates_empty, time_column| Windowing {
        grid,
        creates_empty,
        time_column,
        bounds: [START.into(), STOP.into()],
    };
    let mut reduced =
        reduce(call.behind(input, windowing(grid(call)?, creates_empty, TIME.into()))?)?;
    if creates_empty {
        reduced = call.behind(reduced, FillEmpty)?;
    }
    let whole = windowing(Grid::infinite(), false, stamp.to.clone());
    call.behind(call.behind(reduced, stamp)?, whole)
        .map(Value::Stream)
}

fn rate(call: &Call<'_>) -> Result<Value> {
    let rates = call.behind(
        call.stream("tables")?,
        Derivative::of_counters(call.duration("unit")?),
    )?;
    in_windows(call, rates, true, stamp_stop(), |windows| {
        let means = call.behind(
            windows,
            Reduce {
                reducer: Reducer::Mean,
                column: VALUE.into(),
            },
        )?;
        let grouped = call.behind(means, Group(Grouping::By(call.names("groupColumns")?)))?;
        let grouped = call.behind(
            grouped,
            Group(Grouping::Extend(vec![START.into(), STOP.into()])),
        )?;
        call.behind(
            grouped,
            Reduce {
                reducer: Reducer::Sum,
                column: VALUE.into(),
            },
        )
    })
}

fn known(bounds: Option<Bounds>) -> Result<Bounds> {
    bounds.ok_or_else(|| Error::script("windows need a range; call range() first"))
}

/// Assigns the rows of a table to windows; see [`Grid::assign`] for `modes`.
fn assign(
    table: &Table,
    column: &str,
    grid: &Grid,
    bounds: Bounds,
    modes: (bool, bool),
    counter: &mut Counter<'_>,
) -> Result<Assignment> {
    let times = table.typed_column(column, Type::Time)?;
    grid.assign(
        (&times.ints(table.rows), times.nulls(table.rows).as_ref()),
        bounds,
        modes,
        counter,
    )
}

pub(crate) struct Windowing {
    pub grid: Grid,
    pub creates_empty: bool,
    pub time_column: Name,
    /// The columns for the start and the stop.
    bounds: [Name; 2],
}

impl Windowing {
    pub fn has_usual_bounds(&self) -> bool {
        &*self.bounds[0] == START && &*self.bounds[1] == STOP
    }

    pub fn has_usual_columns(&self) -> bool {
        self.has_usual_bounds() && &*self.time_column == TIME
    }

    fn tables<'a>(
        &'a self,
        mut table: Table,
        bounds: Bounds,
        counter: &mut Counter<'_>,
        run: Run<'a>,
    ) -> Result<Tables<'a>> {
        let Assignment { order, windows } = assign(
            &table,
            &self.time_column,
            &self.grid,
            bounds,
            (self.creates_empty, true),
            counter,
        )?;
        table.absent_key.clear();
        let mut held = run.hold();
        held.add(table.bytes() + size_of_val(&windows[..]))?;
        Ok(Box::new(windows.into_iter().map(move |window| {
            let _held = &held;
            let mut part = match &order {
                Some(order) => table.take(&order[window.rows]),
                None => table.slice(window.rows),
            };
            part.put(Column::key(
                self.bounds[0].clone(),
                Value::Time(window.start),
            ));
            part.put(Column::key(
                self.bounds[1].clone(),
                Value::Time(window.stop),
            ));
            Ok(part)
        })))
    }
}

impl Operation for Windowing {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let (run, bounds) = (input.run, known(input.bounds)?);
        let mut counter = Counter::new(run);
        let parts = input.tables.flat_map(move |table| {
            let parts = table.and_then(|table| self.tables(table, bounds, &mut counter, run));
            parts.unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        });
        if input.key == KeyShape::Series && self.has_usual_bounds() {
            return Ok(Box::new(parts));
        }
        let mut merger = Merger::new(run);
        for part in parts {
            merger.push(part?)?;
        }
        Ok(merger.finish())
    }

    fn key(&self, input: KeyShape) -> KeyShape {
        if self.bounds.iter().any(|name| is_time_or_value(name)) {
            KeyShape::Any
        } else {
            input.max(KeyShape::Tags)
        }
    }
}

/// Gives each empty table a row of nulls.
pub(crate) struct FillEmpty;

impl Operation for FillEmpty {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            Ok(Some(if table.rows == 0 {
                table.take(&[NO_ROW])
            } else {
                table
            }))
        }))
    }
}

/// `aggregateWindow` with a built-in function, without a table for each window.
pub(crate) struct AggregateWindow {
    pub grid: Grid,
    pub creates_empty: bool,
    pub reduce: Reduce,
    pub stamps_start: bool,
}

impl AggregateWindow {
    fn apply(
        &self,
        mut table: Table,
        bounds: Bounds,
        counter: &mut Counter<'_>,
        run: Run<'_>,
    ) -> Result<Option<Table>> {
        // InfluxDB has an operation of its own for these three, which treats the edges of the range differently.
        let as_tables = !matches!(
            self.reduce.reducer,
            Reducer::Count | Reducer::Sum | Reducer::Mean
        );
        let Assignment { order, windows } = assign(
            &table,
            TIME,
            &self.grid,
            bounds,
            (self.creates_empty, as_tables),
            counter,
        )?;
        if as_tables {
            table.absent_key.clear();
            if windows.is_empty() {
                return Ok(None);
            }
        }
        if let Some(order) = order {
            run.afford(table.bytes_for(order.len()))?;
            table = table.take(&order);
        }
        run.afford(table.bytes_for(windows.len()))?;
        let mut stamps: Vec<_> = windows
            .iter()
            .map(|window| {
                if self.stamps_start {
                    window.start
                } else {
                    window.stop
                }
            })
            .collect();
        let ranges: Vec<_> = windows.into_iter().map(|window| window.rows).collect();
        if !self.reduce.reducer.is_selector() {
            let values = self.reduce.aggregate(&table, &ranges, run)?;
            let times = Column::new(TIME, Vector::new(Type::Time, stamps, None));
            return Ok(Some(
                table.into_aggregate(vec![values, times], ranges.len()),
            ));
        }
        let mut rows = self.reduce.select(&table, &ranges, run)?;
        if !self.creates_empty && !self.reduce.always_has_row() {
            (rows, stamps) = rows
                .into_iter()
                .zip(stamps)
                .filter(|&(row, _)| row != NO_ROW)
                .unzip();
        }
        let mut table = table.take(&rows);
        table.put(Column::new(TIME, Vector::new(Type::Time, stamps, None)));
        Ok((table.rows > 0).then_some(table))
    }
}

impl Operation for AggregateWindow {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let (run, bounds, key) = (input.run, known(input.bounds)?, input.key);
        let whole = [(START, bounds.start), (STOP, bounds.stop)]
            .map(|(name, time)| Column::key(name, Value::Time(time)));
        // Tables that differ only in their range share their windows.
        let tables = input.rewrite(key == KeyShape::Series, move |mut table| {
            whole.iter().for_each(|column| table.put(column.clone()));
            Ok(Some(table))
        })?;
        let mut counter = Counter::new(run);
        let input = Input {
            run,
            tables,
            others: Vec::new(),
            key,
            bounds: Some(bounds),
        };
        input.rewrite(true, move |table| {
            self.apply(table, bounds, &mut counter, run)
        })
    }
}
