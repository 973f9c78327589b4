//! Cumulative histograms, in which the count of a bin includes all values up to its upper bound: generating bounds,
//! counting values, and estimating quantiles from the counts.

use super::arguments::{Count, List, Text, choice};
use super::declare::declare;
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::stream::{Input, Operation, Stream, Tables, each_table};
use crate::table::{Column, Table};
use crate::value::{Name, Value};
use crate::vector::{Type, Vector};

pub(super) const BINS: &[Function] = declare! {
    Scalar, call;
    /// Upper bounds that are `width` apart, and then infinity.
    "linearBins"(start: f64, width: f64, count: Count, infinity: bool = true) =>
        bounds(call, start, count, infinity, |bound| bound + width);
    /// Upper bounds that grow by `factor`, and then infinity.
    "logarithmicBins"(start: f64, factor: f64, count: Count, infinity: bool = true) =>
        bounds(call, start, count, infinity, |bound| bound * factor);
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Counts the floats up to each of the upper bounds `bins`, or gives their share.
    tables: Stream |> "histogram"(
        column: Name = "_value", upperBoundColumn: Name = "le", countColumn: Name = "_value", bins: List<f64>,
        normalize: bool = false
    ) => {
        let mut bounds = bins;
        bounds.sort_by(f64::total_cmp);
        call.then(tables, each_table(move |table, _| {
            let counts = counts(&table, &column, &bounds, normalize)?;
            let floats = |name: &Name, values|
                Vector::new(Type::Float, values, None).map(|values| Column::new(name.clone(), values));
            Ok(table.into_aggregate(
                vec![floats(&upperBoundColumn, bounds.clone())?, floats(&countColumn, counts)?],
                bounds.len()
            ))
        }))
    };
    /// Estimates a quantile of each histogram. If counts decrease, `onNonmonotonic` is `error`, `force` or `drop`.
    tables: Stream |> "histogramQuantile"(
        quantile: f64 = 0.0, countColumn: Name = "_value", upperBoundColumn: Name = "le", valueColumn: Name = "_value",
        minValue: f64 = 0.0, onNonmonotonic: Text = "error"
    ) => {
        if !(0.0..=1.0).contains(&quantile) {
            return Err(Error::script("the argument quantile must be between 0.0 and 1.0"));
        }
        let choices = [("error", OnDecrease::Fail), ("force", OnDecrease::Raise), ("drop", OnDecrease::Drop)];
        let on_decrease = choice("onNonmonotonic", onNonmonotonic, &choices)?;
        let counts = countColumn;
        let bounds = upperBoundColumn;
        let result = valueColumn;
        call.then(tables, HistogramQuantile { quantile, counts, bounds, result, min_value: minValue, on_decrease })
    };
};

fn bounds(
    call: &Call<'_>,
    start: f64,
    count: usize,
    infinity: bool,
    next: impl Fn(f64) -> f64,
) -> Result<Value> {
    let finite = std::iter::successors(Some(start), |bound| Some(next(*bound))).take(count);
    call.new_array(
        finite
            .chain(infinity.then_some(f64::INFINITY))
            .map(|bound| Ok(Value::Float(bound))),
    )
}

/// The cumulative count for each of the ascending `bounds`. With `normalizes`, it is divided by the number of values,
/// which leaves out nulls.
fn counts(table: &Table, column: &str, bounds: &[f64], normalizes: bool) -> Result<Vec<f64>> {
    let column = table.typed_column(column, Type::Float)?;
    let mut counts = vec![0.0; bounds.len()];
    for (_, value) in column
        .floats(table.rows)
        .iter()
        .enumerate()
        .filter(|(row, _)| column.is_valid(*row))
    {
        let index = bounds.partition_point(|bound| bound < value || value.is_nan());
        *counts.get_mut(index).ok_or_else(|| {
            Error::script(format!(
                "the value {value} lies in no bin; end the bins with infinity"
            ))
        })? += 1.0;
    }

    let whole = if normalizes { counts.iter().sum() } else { 1.0 };
    let mut sum = 0.0;
    for count in &mut counts {
        sum += *count;
        *count = sum / whole;
    }
    Ok(counts)
}

/// What to do if a bin has a lower count than the one before it; the argument `onNonmonotonic`.
#[derive(Clone, Copy)]
enum OnDecrease {
    Fail,
    Raise,
    Drop,
}

struct HistogramQuantile {
    quantile: f64,
    counts: Name,
    bounds: Name,
    result: Name,
    min_value: f64,
    on_decrease: OnDecrease,
}

#[derive(Clone, Copy)]
struct Bin {
    bound: f64,
    count: f64,
}

impl HistogramQuantile {
    /// The bins in the order of their bounds, or `None` if the table is dropped.
    fn bins(&self, table: &Table) -> Result<Option<Vec<Bin>>> {
        let floats = |name: &Name| match table.typed_column(name, Type::Float)? {
            values if values.nulls(table.rows).is_some() => {
                Err(Error::script(format!("the column {name:?} has a null")))
            }
            values => Ok(values.floats(table.rows)),
        };
        let bounds = floats(&self.bounds)?;
        let counts = floats(&self.counts)?;
        let mut bins: Vec<_> = bounds
            .iter()
            .zip(&*counts)
            .map(|(&bound, &count)| Bin { bound, count })
            .collect();
        bins.sort_by(|one, other| one.bound.total_cmp(&other.bound));
        let mut highest = 0.0;
        for bin in &mut bins {
            if bin.count < highest {
                match self.on_decrease {
                    OnDecrease::Fail => {
                        return Err(Error::script(
                            "histogram records counts are not monotonic; set onNonmonotonic to force or drop",
                        ));
                    }
                    OnDecrease::Raise => bin.count = highest,
                    OnDecrease::Drop => return Ok(None),
                }
            }
            highest = bin.count;
        }
        Ok(Some(bins))
    }

    /// Interpolates linearly within the bin that has the quantile. `None` if nothing was counted.
    fn estimate(&self, bins: &[Bin]) -> Option<f64> {
        let rank = self.quantile * bins.last().filter(|last| last.count != 0.0)?.count;
        let (below, above) = bins.split_at(bins.partition_point(|bin| bin.count <= rank));
        let lower = below.last().copied().unwrap_or(Bin {
            bound: self.min_value,
            count: 0.0,
        });
        if rank == lower.count {
            return Some(lower.bound);
        }
        Some(match above.first() {
            Some(upper) if lower.bound == f64::NEG_INFINITY => upper.bound,
            Some(upper) if upper.bound != f64::INFINITY => {
                lower.bound
                    + (upper.bound - lower.bound)
                        * ((rank - lower.count) / (upper.count - lower.count))
            }
            _ => lower.bound,
        })
    }
}

impl Operation for HistogramQuantile {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.map(|table| {
            if table.key_columns().any(|column| column.name == self.result) {
                return Err(Error::script(
                    "the result would replace a column of the group key",
                ));
            }
            let Some(bins) = self.bins(&table)? else {
                return Ok(None);
            };
            let values = Vector::from_options(Type::Float, [self.estimate(&bins)])?;
            Ok(Some(table.into_aggregate(
                vec![Column::new(self.result.clone(), values)],
                1,
            )))
        }))
    }
}
