//! Shrinks a table to what the next operation needs of it.
//!
//! That operation gives the same result for condensed tables as for the whole ones, also if several are appended to each
//! other and condensed again. Rows keep their order and columns their types, so ties and errors stay the same.
//!
//! For a selector, `limit` or `distinct`, condensing keeps the rows that could still be chosen. For a count, a sum or a
//! mean, it replaces the rows of each span by one partial aggregate.

use std::ops::Range;

use super::{Bounds, RunContext};
use crate::error::{ErrorKind, Result};
use crate::functions::reducers::{Reduce, Reducer};
use crate::storage::FixedWindow;
use crate::table::{TIME, Table};
use crate::value::Name;
use crate::vector::{Cell, NO_ROW, Row, RowClasses, Type, Vector, first_sorted_rows, sorted_rows};

/// What the next operation does with each table, which decides the rows that it needs.
#[derive(Debug, Clone)]
pub(crate) enum Condenser {
    /// It reduces rows that lie in the same span, or all rows, together.
    Reduce(Reduce, Option<Spans>),
    /// It keeps the first rows in the order of some columns, or by position if there are none.
    First {
        count: usize,
        columns: Vec<Name>,
        descending: bool,
    },
    /// It sorts the rows, and applies `first` or `last`.
    SortedEnd {
        selector: Reduce,
        columns: Vec<Name>,
        descending: bool,
    },
    /// It keeps the last rows.
    Last(usize),
    /// It lists the values of a column.
    Distinct(Name),
    /// It keeps the first row with each value of a column.
    Unique(Name),
    /// It looks only at the columns.
    Columns,
}

/// Spans of `_time` that no window boundary of the next operation cuts through, so that the rows of a span can be
/// reduced together. Rows outside the bounds are never combined.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spans {
    /// `None` is one span.
    pub window: Option<FixedWindow>,
    pub bounds: Bounds,
}

/// The rows of a table, divided among spans.
struct SpanRows {
    /// The rows in an order in which those of a span are adjacent. `None` if they already are.
    order: Option<Vec<Row>>,
    /// Where each span lies in that order.
    ranges: Vec<Range<usize>>,
}

impl Spans {
    /// A span for each time.
    pub const INSTANTS: Self = Self {
        window: Some(FixedWindow {
            every_ns: 1,
            offset_ns: 0,
        }),
        bounds: Bounds {
            start: i64::MIN,
            stop: i64::MAX,
        },
    };

    /// The last time of the span that has `time`.
    fn last_time(self, time: i64) -> i64 {
        self.window.map_or(
            i64::MAX,
            |FixedWindow {
                 every_ns,
                 offset_ns,
             }| {
                let elapsed = (time.rem_euclid(every_ns) - offset_ns).rem_euclid(every_ns);
                time.saturating_add(every_ns - 1 - elapsed)
            },
        )
    }

    /// Divides the rows among the spans. A row with a null time, or one outside the bounds, is a span of its own.
    fn divide(self, table: &Table, run: RunContext<'_>) -> Result<SpanRows> {
        let column = table.typed_column(TIME, Type::Time)?;
        let times = column.ints(table.rows);
        let is_inside = |row: usize| {
            column.is_valid(row) && (self.bounds.start..self.bounds.stop).contains(&times[row])
        };
        let are_inside = (0..table.rows).all(is_inside);
        if are_inside && times.is_sorted() {
            let mut ranges = Vec::new();
            let mut start = 0;
            while let Some(last) = times.get(start).map(|&time| self.last_time(time)) {
                let length = times[start..]
                    .iter()
                    .take_while(|&&time| time <= last)
                    .count();
                ranges.push(start..start + length);
                start += length;
            }
            return Ok(SpanRows {
                order: None,
                ranges,
            });
        }
        let mut key = vec![Vector::new(
            Type::Time,
            times.iter().map(|&time| self.last_time(time)).collect(),
            None,
        )?];
        if !are_inside {
            let marks = (0..table.rows).map(|row| (!is_inside(row)).then_some(row as u64));
            key.push(Vector::from_options(Type::UInt, marks)?);
        }
        let members =
            RowClasses::new(&key.iter().collect::<Vec<_>>(), table.rows, run.budget)?.members()?;
        let ranges = members.ranges().collect();
        Ok(SpanRows {
            order: Some(members.rows),
            ranges,
        })
    }
}

impl Condenser {
    /// Returns true if the order of the rows does not matter.
    pub fn ignores_order(&self) -> bool {
        matches!(self, Self::Reduce(reduce, _) if reduce.reducer.is_additive())
    }

    /// Condenses a table. One that the next operation would reject stays as it is, since the tables that it is merged
    /// with may yet add what it lacks.
    pub fn apply(&self, table: Table, run: RunContext<'_>) -> Result<Table> {
        if table.rows <= 1 {
            return Ok(table);
        }
        match self.condensed(&table, run) {
            Err(error) if error.kind() == ErrorKind::Script => Ok(table),
            outcome => outcome,
        }
    }

    fn condensed(&self, table: &Table, run: RunContext<'_>) -> Result<Table> {
        let mut rows = match self {
            Self::Reduce(reduce, spans) => return reduced(reduce, *spans, table, run),
            Self::First {
                count,
                columns,
                descending,
            } => first_sorted_rows(&sort_keys(table, columns), table.rows, *descending, *count)?,
            Self::SortedEnd {
                selector,
                columns,
                descending,
            } => {
                let values = &table.column(&selector.column)?.values;
                let order = sorted_rows(&sort_keys(table, columns), table.rows, *descending)?;
                let mut rows = order
                    .into_iter()
                    .filter(|&row| values.is_valid(row as usize));
                let selected = if selector.reducer == Reducer::First {
                    rows.next()
                } else {
                    rows.next_back()
                };
                vec![selected.unwrap_or(0)]
            }
            Self::Last(count) => return table.slice(table.rows.saturating_sub(*count)..table.rows),
            Self::Distinct(name) | Self::Unique(name) => match table
                .find(name)
                .filter(|column| column.values.constant().is_none())
            {
                Some(column) => {
                    RowClasses::for_distinct(&column.values, table.rows, run.budget)?.first_rows
                }
                // Of constants, only NaN is listed more than once.
                None if table
                    .find(name)
                    .is_some_and(|column| is_nan(column.values.cell(0))) =>
                {
                    return Ok(table.clone());
                }
                None => vec![0],
            },
            Self::Columns => vec![0],
        };

        rows.sort_unstable();
        table.clone().select(&rows)
    }
}

/// A table is sorted by those of the columns that it has.
fn sort_keys<'t>(table: &'t Table, columns: &[Name]) -> Vec<&'t Vector> {
    let found = columns.iter().filter_map(|name| table.find(name));
    found.map(|column| &column.values).collect()
}

fn is_nan(cell: Cell<'_>) -> bool {
    matches!(cell, Cell::Float(number) if number.is_nan())
}

/// Keeps one partial aggregate, or the candidates of a selector, for each span.
fn reduced(
    reduce: &Reduce,
    spans: Option<Spans>,
    table: &Table,
    run: RunContext<'_>,
) -> Result<Table> {
    let SpanRows { order, ranges } = match spans {
        Some(spans) => spans.divide(table, run)?,
        None => SpanRows {
            order: None,
            ranges: std::iter::once(0..table.rows).collect(),
        },
    };
    if ranges.len() == table.rows {
        return Ok(table.clone());
    }

    let needed = reduce.operands(table, order.as_deref())?;
    let original = |row: Row| order.as_ref().map_or(row, |order| order[row as usize]);
    if reduce.reducer.is_additive() {
        let first_rows: Vec<Row> = ranges
            .iter()
            .map(|range| original(range.start as Row))
            .collect();
        let mut condensed = table.take(&first_rows)?;
        reduce
            .partials(&needed, &ranges, run)?
            .into_iter()
            .for_each(|column| condensed.put(column));
        return Ok(condensed);
    }

    let mut rows = Vec::new();
    let reducers = match reduce.reducer {
        Reducer::Spread => vec![Reducer::Min, Reducer::Max],
        selector => vec![selector],
    };
    for reducer in reducers {
        let selector = Reduce::new(reducer, reduce.column.clone());
        rows.extend(
            candidates(&selector, &needed, &ranges, run)?
                .into_iter()
                .map(original),
        );
    }

    rows.sort_unstable();
    rows.dedup();
    table.take(&rows)
}

/// The rows that a selector may pick once other rows are put before or behind these; at least one of each range.
fn candidates(
    selector: &Reduce,
    table: &Table,
    ranges: &[Range<usize>],
    run: RunContext<'_>,
) -> Result<Vec<Row>> {
    let values = &table.column(&selector.column)?.values;
    let mut rows = selector.select(table, ranges, run)?;
    let mut behind_nan = Vec::new();
    for (row, range) in rows.iter_mut().zip(ranges) {
        if *row == NO_ROW {
            *row = range.start as Row;
        } else if matches!(selector.reducer, Reducer::Min | Reducer::Max)
            && is_nan(values.cell(*row as usize))
        {
            // A NaN wins only for as long as it leads.
            let number = range
                .clone()
                .find(|&row| values.is_valid(row) && !is_nan(values.cell(row)));
            behind_nan.extend(number.map(|first| first..range.end));
        }
    }
    if !behind_nan.is_empty() {
        rows.extend(selector.select(table, &behind_nan, run)?);
    }
    Ok(rows)
}
