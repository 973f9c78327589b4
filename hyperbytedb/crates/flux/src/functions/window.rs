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

use crate::stream::{Bounds, Input, KeyShape, Merger, Operation, Stream, Tables};
use crate::table::{Column, START, STOP, TIME, Table, VALUE, is_time_or_value};
use crate::time::Duration;
use crate::value::{Name, Value};
use crate::vector::{NO_ROW, Type};
use crate::windows::{Counter, Grid, WindowRules};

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

pub(super) fn known(bounds: Option<Bounds>) -> Result<Bounds> {
    bounds.ok_or_else(|| Error::script("windows need a range; call range() first"))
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
    ) -> Result<Tables<'a>> {
        let rules = WindowRules {
            keeps_empty: self.creates_empty,
            as_tables: true,
        };
        let times = table.typed_column(&self.time_column, Type::Time)?;
        let mut assignment = self
            .grid
            .assign(times, table.rows, bounds, rules, counter)?;
        table.absent_key.clear();
        let (mut order, mut windows) = (None, Vec::new().into_iter());
        let mut next = move || -> Result<Option<Table>> {
            if windows.len() == 0
                && let Some(batch) = assignment.next_batch()?
            {
                (order, windows) = (batch.order, batch.windows.into_iter());
            }
            let Some(window) = windows.next() else {
                return Ok(None);
            };
            let mut part = match &order {
                Some(order) => table.take(&order[window.rows])?,
                None => table.slice(window.rows)?,
            };
            for (name, time) in self.bounds.iter().zip([window.start, window.stop]) {
                part.put(Column::key(name.clone(), Value::Time(time)));
            }
            Ok(Some(part))
        };
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }
}

impl Operation for Windowing {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let (run, bounds) = (input.run, known(input.bounds)?);
        let mut counter = Counter::new(run);
        let parts = input.tables.flat_map(move |table| {
            let parts = table.and_then(|table| self.tables(table, bounds, &mut counter));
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
                table.take(&[NO_ROW])?
            } else {
                table
            }))
        }))
    }
}
