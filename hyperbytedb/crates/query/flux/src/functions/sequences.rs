//! The functions that compute each row from the rows before it, such as `derivative` and `movingAverage`.
//!
//! They take the rows in the table's order and never sort. `derivative` and `interpolate.linear` fail if time goes
//! back.

use std::ops::Sub;

use super::Function;
use super::arguments::{ColumnNames, PositiveCount, PositiveDuration};
use super::declare::declare;
use super::reducers::{IntegerSum, widen};
use crate::error::{Error, Result};
use crate::stream::Stream;
use crate::stream::{Input, Operation, Tables, each_table};
use crate::table::{Column, TIME, Table, VALUE};
use crate::time::Duration;
use crate::value::Name;
use crate::vector::{Cell, Row, Type, Vector};
use crate::windows::WindowCounter;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Computes the change from the previous value per `unit`.
    tables: Stream |> "derivative"(
        unit: Duration = 1s, nonNegative: bool = false, columns: ColumnNames = ["_value"], timeColumn: Name = "_time",
        initialZero: bool = false
    ) => call.then(tables, Derivative {
        unit,
        non_negative: nonNegative,
        initial_zero: initialZero,
        columns,
        times: timeColumn
    });
    /// Subtracts the previous value.
    tables: Stream |> "difference"(
        nonNegative: bool = false, columns: ColumnNames = ["_value"], keepFirst: bool = false, initialZero: bool = false
    ) => {
        let rule = Difference { non_negative: nonNegative, keeps_first: keepFirst, initial_zero: initialZero };
        call.then(tables, each_table(move |table, _| rule.apply(table, &columns)))
    };
    /// Adds up the values so far.
    tables: Stream |> "cumulativeSum"(columns: ColumnNames = ["_value"]) =>
        call.then(tables, each_table(move |table, _| cumulative_sum(table, &columns)));
    /// Averages the values of the last `n` rows.
    tables: Stream |> "movingAverage"(n: PositiveCount) => call.then(tables, MovingAverage(n));
    /// Adds the time since the previous row, in whole units.
    tables: Stream |> "elapsed"(
        unit: PositiveDuration = 1s, timeColumn: Name = "_time", columnName: Name = "elapsed"
    ) =>
        call.then(tables, each_table(move |table, _| {
            let times = table.times(&timeColumn)?;
            let gaps = times.windows(2).map(|pair| pair[1].saturating_sub(pair[0]) / unit);
            let mut result = table.slice(table.rows.min(1)..table.rows)?;
            result.set(&columnName, Vector::new(Type::Int, gaps.collect(), None)?);
            Ok(result)
        }));
    /// Inserts rows at each step of `every`.
    tables: Stream |> "interpolate.linear"(every: PositiveDuration) => call.then(tables, Interpolate(every));
};

/// The named columns that the table has. They must be numbers outside the key.
pub(super) fn numeric_columns<'a>(table: &'a Table, names: &[Name]) -> Result<Vec<&'a Column>> {
    let columns: Vec<_> = names.iter().filter_map(|name| table.find(name)).collect();
    match columns
        .iter()
        .find(|column| column.in_key || !column.values.kind().is_number())
    {
        Some(column) => Err(column.unsupported()),
        None => Ok(columns),
    }
}

/// The time and the value of each row that has a time. Fails unless they are in the order of time.
pub(super) fn timed_values(
    table: &Table,
    times: &Name,
    values: &Name,
) -> Result<Vec<(i64, Option<f64>)>> {
    table.column(values)?;
    let clock = table.typed_column(times, Type::Time)?;
    let values = &numeric_columns(table, std::slice::from_ref(values))?[0].values;
    let instants = clock.ints(table.rows);
    let floats = values.floats(table.rows);

    let rows: Vec<_> = (0..table.rows)
        .filter(|&row| clock.is_valid(row))
        .map(|row| (instants[row], values.is_valid(row).then(|| floats[row])))
        .collect();
    if !rows.is_sorted_by_key(|(time, _)| *time) {
        return Err(crate::table::out_of_order(times));
    }
    Ok(rows)
}

/// For each of `rows`: the row, and the last one before it that has a value. `None` if it has none itself.
fn with_previous(
    values: &Vector,
    rows: impl Iterator<Item = usize>,
) -> impl Iterator<Item = Option<(usize, Option<usize>)>> {
    let mut previous = None;
    rows.map(move |row| values.is_valid(row).then(|| (row, previous.replace(row))))
}

/// `row` minus `previous` for integers, which floats would round.
fn exact_change(values: &Vector, row: usize, previous: usize) -> Option<i128> {
    match (values.cell(row), values.cell(previous)) {
        (Cell::Int(value), Cell::Int(before)) => Some(i128::from(value) - i128::from(before)),
        (Cell::UInt(value), Cell::UInt(before)) => Some(i128::from(value) - i128::from(before)),
        _ => None,
    }
}

pub(crate) struct Derivative {
    unit: Duration,
    non_negative: bool,
    initial_zero: bool,
    columns: Vec<Name>,
    times: Name,
}

impl Derivative {
    fn apply(&self, table: &Table) -> Result<Table> {
        let times = table.ascending_times(&self.times)?;
        // Of rows with the same time, the first one counts.
        let rows: Vec<Row> = (0..table.rows)
            .filter(|&row| row == 0 || times[row] != times[row - 1])
            .map(|row| row as Row)
            .collect();
        let mut result = table.take(rows.get(1..).unwrap_or_default())?;
        let unit = self.unit.approximate_ns() as f64;
        for Column { name, values, .. } in numeric_columns(table, &self.columns)? {
            let floats = values.floats(table.rows);
            let rate = |pair: Option<(usize, Option<usize>)>| {
                let (row, previous) = pair?;
                let previous = previous?;
                let change = exact_change(values, row, previous)
                    .map_or(floats[row] - floats[previous], |change| change as f64);
                if self.non_negative && change < 0.0 {
                    return self.initial_zero.then_some(0.0);
                }
                Some(change / (times[row].abs_diff(times[previous]) as f64 / unit))
            };
            let rates = with_previous(values, rows.iter().map(|&row| row as usize))
                .map(rate)
                .skip(1);
            result.set(name, Vector::from_options(Type::Float, rates)?);
        }
        Ok(result)
    }
}

impl Operation for Derivative {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| self.apply(&table).map(Some)))
    }
}

#[derive(Clone, Copy)]
struct Difference {
    non_negative: bool,
    keeps_first: bool,
    /// The first value, and one after a decrease, follow a zero.
    initial_zero: bool,
}

impl Difference {
    /// The result of each row. `value` returns the number in a row that is not null.
    fn differences<T: Copy + Default + PartialOrd + Sub<Output = T>>(
        self,
        column: &Vector,
        rows: usize,
        value: impl Fn(usize) -> T,
    ) -> impl Iterator<Item = Option<T>> {
        let zero = T::default();
        let difference = move |pair: Option<(usize, Option<usize>)>| match pair? {
            (_, None) => (self.keeps_first && self.initial_zero).then_some(zero),
            (row, Some(previous)) => match value(row) - value(previous) {
                change if change >= zero || !self.non_negative => Some(change),
                // A change of NaN counts as a decrease.
                _ => Some(value(row)).filter(|&value| self.initial_zero && value >= zero),
            },
        };
        with_previous(column, 0..rows)
            .map(difference)
            .skip(usize::from(!self.keeps_first))
    }

    /// The differences of both kinds of integers are signed.
    fn integer_differences(self, column: &Vector, rows: usize) -> Result<Vector> {
        let bits = column.ints(rows);
        let is_unsigned = column.kind() == Type::UInt;
        let changes: Vec<_> = self
            .differences(column, rows, |row| widen(bits[row], is_unsigned))
            .map(|change| change.map(i64::try_from).transpose())
            .collect::<Result<_, _>>()
            .map_err(|_| Error::integer_overflow("difference()", Type::Int))?;
        Vector::from_options(Type::Int, changes)
    }

    fn apply(self, table: Table, names: &[Name]) -> Result<Table> {
        let mut result = table.slice(usize::from(!self.keeps_first).min(table.rows)..table.rows)?;
        for Column { name, values, .. } in numeric_columns(&table, names)? {
            let changes = if values.kind() == Type::Float {
                let floats = values.floats(table.rows);
                let changes = self.differences(values, table.rows, |row| floats[row]);
                Vector::from_options(Type::Float, changes)
            } else {
                self.integer_differences(values, table.rows)
            };
            result.set(name, changes?);
        }
        Ok(result)
    }
}

/// The sum up to each row. A null adds nothing.
fn running_float_sums(column: &Vector, rows: usize) -> Vec<f64> {
    let mut sum = 0.0;
    let mut sums = column.floats(rows).into_owned();
    for (row, value) in sums.iter_mut().enumerate() {
        if column.is_valid(row) {
            sum += *value;
        }
        *value = sum;
    }
    sums
}

fn running_integer_sums(column: &Vector, rows: usize) -> Result<Vec<i64>> {
    let mut sum = IntegerSum::new(column.kind());
    let mut sums = column.ints(rows).into_owned();
    for (row, value) in sums.iter_mut().enumerate() {
        if column.is_valid(row) {
            sum.add(*value);
        }
        *value = sum.bits().ok_or_else(Error::sum_overflow)?;
    }
    Ok(sums)
}

/// Columns that are not numeric stay as they are.
fn cumulative_sum(mut table: Table, names: &[Name]) -> Result<Table> {
    for Column { values, .. } in table
        .columns
        .iter_mut()
        .filter(|column| names.contains(&column.name))
    {
        *values = match values.kind() {
            Type::Float => Vector::new(Type::Float, running_float_sums(values, table.rows), None)?,
            kind @ (Type::Int | Type::UInt) => {
                Vector::new(kind, running_integer_sums(values, table.rows)?, None)?
            }
            _ => continue,
        };
    }
    Ok(table)
}

/// The sum of the last few values, in constant time for each.
///
/// It never subtracts the value that leaves, which would keep the damage of a huge value or a NaN for ever. Instead it
/// adds the beginning of the current block of values to the end of the previous block.
pub(super) struct MovingSum {
    length: usize,
    block: Vec<f64>,
    block_sum: f64,
    /// The sums of the previous block from each index to its end.
    previous_sums: Vec<f64>,
}

impl MovingSum {
    pub fn new(length: usize) -> Self {
        Self {
            length,
            block: Vec::new(),
            block_sum: 0.0,
            previous_sums: Vec::new(),
        }
    }

    /// Adds a value, and returns the sum that ends with it.
    pub fn push(&mut self, value: f64) -> f64 {
        if self.block.len() == self.length {
            for index in (1..self.length).rev() {
                self.block[index - 1] += self.block[index];
            }
            std::mem::swap(&mut self.block, &mut self.previous_sums);
            self.block.clear();
            self.block_sum = 0.0;
        }
        self.block.push(value);
        self.block_sum += value;
        self.block_sum + self.previous_sums.get(self.block.len()).unwrap_or(&0.0)
    }
}

/// `movingAverage` over this many rows.
struct MovingAverage(usize);

impl MovingAverage {
    /// A table with fewer rows gives the mean of all. InfluxDB precedes that with an empty table.
    fn apply(&self, table: &Table) -> Result<Vec<Table>> {
        table.column(VALUE)?;
        let column = &numeric_columns(table, &[VALUE.into()])?[0].values;
        let values = column.floats(table.rows);
        let mut sum = MovingSum::new(self.0);
        let mut count = 0;
        let means = (0..table.rows).map(|row| {
            count += i32::from(column.is_valid(row));
            count -= i32::from(
                row.checked_sub(self.0)
                    .is_some_and(|old| column.is_valid(old)),
            );
            let sum = sum.push(if column.is_valid(row) {
                values[row]
            } else {
                0.0
            });
            (count > 0).then(|| sum / f64::from(count))
        });
        let first = self.0.min(table.rows).saturating_sub(1);
        let mut result = table.slice(first..table.rows)?;
        result.set(
            &VALUE.into(),
            Vector::from_options(Type::Float, means.skip(first))?,
        );
        let empty = (1..self.0)
            .contains(&table.rows)
            .then(|| result.take(&[]))
            .transpose()?;
        Ok(empty.into_iter().chain([result]).collect())
    }
}

impl Operation for MovingAverage {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(Box::new(input.tables.flat_map(
            |table| match table.and_then(|table| self.apply(&table)) {
                Ok(tables) => tables.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            },
        )))
    }
}

/// `interpolate.linear` with a step in nanoseconds. New rows lie at multiples of the step since the epoch, and count
/// against the limit on windows.
struct Interpolate(i64);

impl Interpolate {
    fn apply(&self, table: Table, counter: &mut WindowCounter<'_>) -> Result<Table> {
        if let Some(column) = table
            .columns
            .iter()
            .find(|column| column.in_key == crate::table::is_time_or_value(&column.name))
        {
            return Err(Error::script(format!(
                "the group key must have all columns but _time and _value; {:?} is misplaced",
                column.name
            )));
        }

        let column = table.typed_column(VALUE, Type::Float)?;
        let times = table.ascending_times(TIME)?;
        if column.nulls(table.rows).is_some() {
            return Err(Error::script(
                "_value has a null; filter such rows out first",
            ));
        }
        let values = column.floats(table.rows);

        let span = times
            .first()
            .zip(times.last())
            .map_or(0, |(first, last)| first.abs_diff(*last));
        counter.check_additional((span / self.0.unsigned_abs()).into())?;

        let mut new_times = Vec::new();
        let mut new_values = Vec::new();
        for (row, (&time, &value)) in times.iter().zip(&*values).enumerate() {
            new_times.push(time);
            new_values.push(value);
            let Some(&next) = times.get(row + 1) else {
                break;
            };
            let slope = (values[row + 1] - value) / next.abs_diff(time) as f64;
            let mut step = time.saturating_add(self.0 - time.rem_euclid(self.0));
            while step < next {
                new_times.push(step);
                new_values.push(value + slope * step.abs_diff(time) as f64);
                step = step.saturating_add(self.0);
            }
        }

        let rows = new_times.len();
        counter.add(rows - table.rows);

        let mut interpolated = table;
        interpolated.add_absent_key();
        interpolated.put_all([
            Column::new(TIME, Vector::new(Type::Time, new_times, None)?),
            Column::new(VALUE, Vector::new(Type::Float, new_values, None)?),
        ]);
        Ok(Table::new(interpolated.columns, rows))
    }
}

impl Operation for Interpolate {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let mut counter = WindowCounter::new(input.run);
        Ok(input.map(move |table| self.apply(table, &mut counter).map(Some)))
    }
}
