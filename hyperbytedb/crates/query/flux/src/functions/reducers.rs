//! Reduces ranges of rows to one row each. A whole table is one range.
//!
//! An *aggregate* computes a value and keeps only the key beside it. A *selector* picks a row and keeps all its columns.
//!
//! Working on ranges lets `aggregateWindow` and the condenser use the same code as the plain functions. Counts and
//! means also accept *partial aggregates* among their rows, which storage or a condenser computed from several points;
//! see [`WEIGHT`].

use std::ops::Range;

use crate::error::{Error, Result};
use crate::storage::AggregateFunction;
use crate::stream::{Input, Operation, RunContext, Tables};
use crate::table::{BOUND_COUNT, Column, TIME, Table};
use crate::value::{Name, Value};
use crate::vector::{Cell, NO_ROW, Row, Type, Vector};

/// The hidden column that holds the number of points behind a partial aggregate. A row without a weight is a single
/// point. In the other rows, a count or a mean ignores the aggregated column, which only shows the type. The column
/// exists only on the way to an aggregate, and the NUL in its name keeps it apart from ordinary columns.
pub(crate) const WEIGHT: &str = "\0points";
/// The hidden column that holds the mean of those points.
pub(crate) const PARTIAL_MEAN: &str = "\0mean";

pub(crate) fn is_partial(column: &str) -> bool {
    column == WEIGHT || column == PARTIAL_MEAN
}

/// The rows between two checks of the budget.
const CHECK_ROWS: usize = 1 << 16;

/// A built-in aggregate or selector.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Reducer {
    Count,
    Sum,
    Mean,
    Spread,
    Skew,
    Stddev {
        is_sample: bool,
    },
    /// The method `estimate_tdigest`. InfluxDB estimates it; here it is computed from all values.
    Quantile(f64),
    /// The quantile method `exact_mean`, which interpolates between two values.
    ExactMean(f64),
    /// The quantile method `exact_selector`, which picks a row.
    ExactSelector(f64),
    Min,
    Max,
    /// `First` and `Last` go by position.
    First,
    Last,
    /// `Earliest` and `Latest` go by time. The planner substitutes them after a `group` in storage.
    Earliest,
    Latest,
}

impl Reducer {
    pub fn is_selector(self) -> bool {
        matches!(
            self,
            Self::ExactSelector(_)
                | Self::Min
                | Self::Max
                | Self::First
                | Self::Last
                | Self::Earliest
                | Self::Latest
        )
    }

    /// Returns true if the result can be computed from the results for parts of the rows, in any order.
    pub fn is_additive(self) -> bool {
        matches!(self, Self::Count | Self::Sum | Self::Mean)
    }

    /// Returns true if a row or two of each part of the rows are enough.
    pub fn can_condense(self) -> bool {
        self.in_storage().is_some() || self == Self::Spread
    }

    /// The aggregate of storage that computes this reducer for a series, if there is one.
    pub fn in_storage(self) -> Option<AggregateFunction> {
        Some(match self {
            Self::Count => AggregateFunction::Count,
            Self::Sum => AggregateFunction::Sum,
            Self::Mean => AggregateFunction::Mean,
            Self::Min => AggregateFunction::Min,
            Self::Max => AggregateFunction::Max,
            Self::First | Self::Earliest => AggregateFunction::First,
            Self::Last | Self::Latest => AggregateFunction::Last,
            _ => return None,
        })
    }
}

/// A reducer and the column that it applies to. As an operation, it reduces each whole table.
#[derive(Debug, Clone)]
pub(crate) struct Reduce {
    pub reducer: Reducer,
    pub column: Name,
    /// Whether InfluxDB's storage would compute this aggregate, which puts the result before the tags instead of behind
    /// them. The planner decides that, whether or not our own storage computes it.
    pub has_storage_order: bool,
}

/// The ranges to reduce, and the column that tells which of their rows count.
struct RowRanges<'a> {
    ranges: &'a [Range<usize>],
    values: &'a Vector,
    run: RunContext<'a>,
}

/// The rows of a range that are not null.
#[derive(Clone)]
struct ValidRows<'a>(Range<usize>, &'a Vector);

impl Iterator for ValidRows<'_> {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        self.0.find(|&row| self.1.is_valid(row))
    }
}

impl RowRanges<'_> {
    fn map<T>(&self, mut reduce: impl FnMut(ValidRows<'_>) -> T) -> Result<Vec<T>> {
        let mut unchecked = 0;
        let mut results = Vec::with_capacity(self.ranges.len());
        for range in self.ranges {
            unchecked += 1 + range.len();
            if unchecked >= CHECK_ROWS {
                unchecked = 0;
                self.run.check()?;
            }
            results.push(reduce(ValidRows(range.clone(), self.values)));
        }
        Ok(results)
    }

    fn floats(&self, reduce: impl FnMut(ValidRows<'_>) -> Option<f64>) -> Result<Vector> {
        Vector::from_options(Type::Float, self.map(reduce)?)
    }
}

/// The first row that no other one beats.
fn best(rows: ValidRows<'_>, beats: impl Fn(usize, usize) -> bool) -> Option<usize> {
    rows.reduce(|best, row| if beats(row, best) { row } else { best })
}

/// Interpolates between the sorted values around a position. NaN sorts first.
fn interpolated(values: &mut [f64], position: impl Fn(f64) -> f64) -> Option<f64> {
    let order = |one: &f64, other: &f64| {
        one.partial_cmp(other)
            .unwrap_or_else(|| other.is_nan().cmp(&one.is_nan()))
    };
    let last = values.len().checked_sub(1)?;
    let position = position(values.len() as f64).clamp(0.0, last as f64);
    let (_, &mut below, larger) = values.select_nth_unstable_by(position as usize, order);
    let above = if position.fract() > 0.0 {
        larger.iter().copied().min_by(order)
    } else {
        None
    };
    Some(above.map_or(below, |above| {
        below * (1.0 - position.fract()) + above * position.fract()
    }))
}

fn skew(rows: &ValidRows<'_>, values: &[f64]) -> Option<f64> {
    let count = Some(rows.clone().count() as f64).filter(|count| *count > 0.0)?;
    let mean = rows.clone().map(|row| values[row]).sum::<f64>() / count;
    let moment = |power| {
        rows.clone()
            .map(|row| (values[row] - mean).powi(power))
            .sum::<f64>()
    };
    Some(count.sqrt() * moment(3) / moment(2).powf(1.5))
}

/// Uses Welford's method, which avoids the cancellation of a sum of squares.
fn stddev(rows: ValidRows<'_>, values: &[f64], is_sample: bool) -> Option<f64> {
    let mut count = 0.0;
    let mut mean = 0.0;
    let mut squares = 0.0;
    for row in rows {
        let distance = values[row] - mean;
        count += 1.0;
        mean += distance / count;
        squares += distance * (values[row] - mean);
    }
    (count > 0.0).then(|| (squares / (count - f64::from(is_sample))).sqrt())
}

/// The number that one of the [`Vector::ints`] stands for.
#[inline]
pub(super) fn widen(bits: i64, is_unsigned: bool) -> i128 {
    if is_unsigned {
        bits.cast_unsigned().into()
    } else {
        bits.into()
    }
}

/// A sum of integers, which may leave their 64 bits on the way.
pub(super) struct IntegerSum {
    total: i128,
    is_unsigned: bool,
}

impl IntegerSum {
    pub fn new(kind: Type) -> Self {
        Self {
            total: 0,
            is_unsigned: kind == Type::UInt,
        }
    }

    /// Adds one of the [`Vector::ints`].
    #[inline]
    pub fn add(&mut self, bits: i64) {
        self.total += widen(bits, self.is_unsigned);
    }

    /// The sum in the form of [`Vector::ints`]; `None` if it does not fit.
    #[inline]
    pub fn bits(&self) -> Option<i64> {
        if self.is_unsigned {
            u64::try_from(self.total).ok().map(u64::cast_signed)
        } else {
            i64::try_from(self.total).ok()
        }
    }
}

fn integer_sums(ranges: &RowRanges<'_>, values: &[i64], kind: Type) -> Result<Vector> {
    let mut has_overflow = false;
    let sums = ranges.map(|rows| {
        rows.clone().next()?;
        let mut sum = IntegerSum::new(kind);
        rows.for_each(|row| sum.add(values[row]));
        has_overflow |= sum.bits().is_none();
        sum.bits()
    })?;

    if has_overflow {
        return Err(Error::sum_overflow());
    }
    Vector::from_options(kind, sums)
}

/// The number of points behind each row; `None` if the table has no partial aggregates.
fn weights(table: &Table) -> Option<Vec<i64>> {
    let weights = &table.find(WEIGHT)?.values;
    let weight = |row| {
        if let Cell::Int(weight) = weights.cell(row) {
            weight
        } else {
            1
        }
    };
    Some((0..table.rows).map(weight).collect())
}

/// The numbers that a mean combines: partial means where there are any, and otherwise `values`.
fn mean_operands(table: &Table, values: &Vector) -> Result<Vector> {
    let Some(means) = table.find(PARTIAL_MEAN) else {
        return Ok(values.clone());
    };
    let Some(weights) = table.find(WEIGHT) else {
        return Ok(values.clone());
    };
    if weights.values.nulls(table.rows).is_none() {
        return Ok(means.values.clone());
    }
    let sources = [values, &means.values].map(|source| (source, source.floats(table.rows)));
    let operand = |row: usize| {
        let (source, floats) = &sources[usize::from(weights.values.is_valid(row))];
        source.is_valid(row).then(|| floats[row])
    };
    Vector::from_options(Type::Float, (0..table.rows).map(operand))
}

impl Reduce {
    pub fn new(reducer: Reducer, column: Name) -> Self {
        Self {
            reducer,
            column,
            has_storage_order: false,
        }
    }

    /// The key of `table`, with the `result` of [`Reduce::aggregate`] for `rows` ranges.
    pub fn result_table(&self, table: Table, result: Vec<Column>, rows: usize) -> Table {
        let mut aggregate = table.into_aggregate(result, rows);
        if self.has_storage_order {
            aggregate.move_column(&self.column, BOUND_COUNT);
        }
        aggregate
    }

    /// A table of only the columns that the reducer reads, with the given rows or else all.
    pub fn operands(&self, table: &Table, rows: Option<&[Row]>) -> Result<Table> {
        let needs_times = matches!(self.reducer, Reducer::Earliest | Reducer::Latest);
        let is_needed = |name: &Name| {
            *name == self.column || is_partial(name) || needs_times && &**name == TIME
        };
        let columns = table
            .columns
            .iter()
            .filter(|column| is_needed(&column.name));
        let operands = Table::new(columns.cloned().collect(), table.rows);
        rows.map_or(Ok(operands.clone()), |rows| operands.take(rows))
    }

    /// The columns with which one row stands for each range. The reducer must be additive.
    pub fn partials(
        &self,
        table: &Table,
        ranges: &[Range<usize>],
        run: RunContext<'_>,
    ) -> Result<Vec<Column>> {
        let result = self.aggregate(table, ranges, run)?;
        let values = &table.column(&self.column)?.values;
        let ignored = Column::new(
            self.column.clone(),
            Vector::Constant(Value::TypedNull(values.kind())),
        );
        Ok(match self.reducer {
            Reducer::Count => vec![ignored, Column::new(WEIGHT, result.values)],
            Reducer::Mean => {
                let values = &mean_operands(table, values)?;
                let weights = weights(table);
                let weight = |row: usize| weights.as_ref().map_or(1, |weights| weights[row]);
                let counts = RowRanges {
                    ranges,
                    values,
                    run,
                }
                .map(|rows| rows.map(weight).sum::<i64>())?;
                vec![
                    ignored,
                    Column::new(PARTIAL_MEAN, result.values),
                    Column::new(WEIGHT, Vector::new(Type::Int, counts, None)?),
                ]
            }
            _ => vec![result],
        })
    }

    /// The selected row of each range, or `NO_ROW` if it has no value. The reducer must be a selector.
    pub fn select(
        &self,
        table: &Table,
        ranges: &[Range<usize>],
        run: RunContext<'_>,
    ) -> Result<Vec<Row>> {
        let column = table.column(&self.column)?;
        let values = &column.values;
        let kind = values.kind();
        let ranges = RowRanges {
            ranges,
            values,
            run,
        };

        let rows = match self.reducer {
            Reducer::First => ranges.map(|mut rows| rows.next()),
            Reducer::Last => ranges.map(|rows| rows.0.rev().find(|&row| values.is_valid(row))),
            Reducer::Earliest | Reducer::Latest => {
                let times = table.times(TIME)?;
                let latest = self.reducer == Reducer::Latest;
                ranges.map(|rows| best(rows, |row, other| (times[row] >= times[other]) == latest))
            }
            Reducer::ExactSelector(quantile) => ranges.map(|rows| {
                let mut rows: Vec<_> = rows.map(|row| (values.cell(row), row)).collect();
                let index = ((quantile * rows.len() as f64).ceil() as usize).saturating_sub(1);
                (index < rows.len()).then(|| rows.select_nth_unstable(index).1.1)
            }),
            _ if !kind.is_number() && kind != Type::Time => return Err(column.unsupported()),
            // No number beats a NaN and no NaN beats a number, so only a leading one wins.
            reducer if kind == Type::Float => {
                let sign = if reducer == Reducer::Min { -1.0 } else { 1.0 };
                let floats = values.floats(table.rows);
                ranges
                    .map(|rows| best(rows, |row, other| sign * floats[row] > sign * floats[other]))
            }
            reducer => {
                let flip = if reducer == Reducer::Min { u64::MAX } else { 0 };
                let ranks = values.ranks(table.rows);
                ranges.map(|rows| best(rows, |row, other| ranks[row] ^ flip > ranks[other] ^ flip))
            }
        };

        Ok(rows?
            .into_iter()
            .map(|row| row.map_or(NO_ROW, |row| row as Row))
            .collect())
    }

    /// A column with the value of each range. The reducer must not be a selector.
    pub fn aggregate(
        &self,
        table: &Table,
        ranges: &[Range<usize>],
        run: RunContext<'_>,
    ) -> Result<Column> {
        let column = table.column(&self.column)?;
        let values = &column.values;
        let kind = values.kind();
        if column.in_key {
            return Err(Error::script(format!(
                "the column {:?} is in the group key, so it cannot be aggregated",
                column.name
            )));
        }

        let is_supported = match self.reducer {
            Reducer::Count => kind != Type::Time,
            Reducer::ExactMean(_) => kind == Type::Float,
            _ => kind.is_number(),
        };
        if !is_supported {
            return Err(column.unsupported());
        }

        let values = &mean_operands(table, values)?;
        let ranges = RowRanges {
            ranges,
            values,
            run,
        };
        let weights = weights(table);

        let result = match (self.reducer, kind) {
            (Reducer::Count, _) => {
                let count = |rows: ValidRows<'_>| match &weights {
                    Some(weights) => weights[rows.0].iter().copied().fold(0, i64::wrapping_add),
                    None => rows.0.len() as i64,
                };
                Vector::new(Type::Int, ranges.map(count)?, None)
            }
            (Reducer::Sum, Type::Int | Type::UInt) => {
                integer_sums(&ranges, &values.ints(table.rows), kind)
            }
            (Reducer::Spread, Type::Int | Type::UInt) => {
                let ranks = values.ranks(table.rows);
                let spread = |rows: ValidRows<'_>| {
                    Some(
                        rows.clone().map(|row| ranks[row]).max()?
                            - rows.map(|row| ranks[row]).min()?,
                    )
                };
                let spreads = ranges.map(spread)?;
                if kind == Type::Int && spreads.iter().flatten().any(|it| it.cast_signed() < 0) {
                    return Err(Error::integer_overflow("spread()", kind));
                }
                Vector::from_options(kind, spreads)
            }
            _ => self.aggregate_floats(&ranges, &values.floats(table.rows), weights.as_deref()),
        };
        Ok(Column::new(self.column.clone(), result?))
    }

    fn aggregate_floats(
        &self,
        ranges: &RowRanges<'_>,
        values: &[f64],
        weights: Option<&[i64]>,
    ) -> Result<Vector> {
        let mut scratch = Vec::new();
        let mut quantile = |rows: ValidRows<'_>, skips_nan: bool, position: &dyn Fn(f64) -> f64| {
            rows.clone().next()?;
            scratch.clear();
            scratch.extend(
                rows.map(|row| values[row])
                    .filter(|value| !(skips_nan && value.is_nan())),
            );
            interpolated(&mut scratch, position).or(Some(f64::NAN))
        };

        match self.reducer {
            Reducer::Mean => ranges.floats(|mut rows| {
                if rows.0.len() == 1 {
                    return rows.next().map(|row| values[row]);
                }
                let weighted = rows.map(|row| {
                    (
                        values[row],
                        weights.map_or(1.0, |weights| weights[row] as f64),
                    )
                });
                let (sum, count) = weighted.fold((0.0, 0.0), |(sum, count), (value, weight)| {
                    (sum + value * weight, count + weight)
                });
                (count > 0.0).then(|| sum / count)
            }),
            Reducer::Spread => ranges.floats(|rows| {
                let max = best(rows.clone(), |row, other| values[row] > values[other])?;
                let min = best(rows, |row, other| values[row] < values[other])?;
                Some(values[max] - values[min])
            }),
            Reducer::Skew => ranges.floats(|rows| skew(&rows, values)),
            Reducer::Stddev { is_sample } => ranges.floats(|rows| stddev(rows, values, is_sample)),
            Reducer::Quantile(share) => {
                ranges.floats(|rows| quantile(rows, true, &|count| share * count - 0.5))
            }
            Reducer::ExactMean(share) => {
                ranges.floats(|rows| quantile(rows, false, &|count| share * (count - 1.0)))
            }
            _ => ranges.floats(|rows| rows.map(|row| values[row]).reduce(|sum, value| sum + value)),
        }
    }

    /// Returns true if a selector gives a row of nulls, not an empty table, where it finds no value.
    pub fn always_has_row(&self) -> bool {
        matches!(self.reducer, Reducer::ExactSelector(_))
    }
}

impl Operation for Reduce {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        Ok(input.map(move |table| {
            let all = 0..table.rows;
            let all = std::slice::from_ref(&all);
            if !self.reducer.is_selector() {
                let column = self.aggregate(&table, all, run)?;
                return Ok(Some(self.result_table(table, vec![column], 1)));
            }
            let mut rows = self.select(&table, all, run)?;
            rows.retain(|&row| row != NO_ROW || self.always_has_row());
            Ok(Some(if table.rows == 1 && rows == [0] {
                table
            } else {
                table.take(&rows)?
            }))
        }))
    }
}
