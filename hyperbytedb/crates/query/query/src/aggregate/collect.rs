//! Aggregates that need all values of a bucket at once.

use std::collections::HashMap;
use std::ops::Range;

use super::element::Element;
use super::{Reducer, ReducerInput, SeriesBuilder, aux_values};
use crate::error::QueryError;
use crate::expression::value::Value;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::scan::Percent;

/// The statistic to compute from the collected values.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Statistic {
    Median,
    Mode,
    Stddev,
    Percentile(Percent),
    /// Returns the rows unchanged.
    All,
}

/// One collected row.
struct CollectedRow<I> {
    time: i64,
    item: I,
    aux: Vec<Value>,
}

/// Collects the values of a bucket.
pub(super) struct CollectReducer<E: Element> {
    statistic: Statistic,
    entries: Vec<CollectedRow<E::Item>>,
    memory: Reservation,
    budget: MemoryBudget,
}

impl<E: Element> CollectReducer<E> {
    pub(super) fn new(statistic: Statistic, budget: &MemoryBudget) -> CollectReducer<E> {
        CollectReducer {
            statistic,
            entries: Vec::new(),
            memory: budget.reservation(),
            budget: budget.clone(),
        }
    }
}

impl<E: Element> Reducer for CollectReducer<E> {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let Some(array) = E::array(rows.values) else {
            return Ok(());
        };
        self.budget.check()?;
        let keeps_aux = matches!(self.statistic, Statistic::Percentile(_) | Statistic::All);
        let aux = if keeps_aux { rows.aux } else { &[] };
        let columns = std::iter::once(rows.values).chain(aux);
        let value_bytes = columns.map(|column| column.slice(range.start, range.len()).bytes());
        let row_bytes = size_of::<CollectedRow<E::Item>>() + aux.len() * size_of::<Value>();
        self.memory
            .grow(range.len() * row_bytes + value_bytes.sum::<usize>())?;
        self.entries.extend(range.map(|row| CollectedRow {
            time: rows.times[row],
            item: E::item(array, row),
            aux: if keeps_aux {
                aux_values(rows, row)
            } else {
                Vec::new()
            },
        }));
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let mut entries = std::mem::take(&mut self.entries);
        self.memory.resize(0)?;
        if entries.is_empty() {
            return Ok(());
        }
        match self.statistic {
            Statistic::All => {
                for entry in &entries {
                    out.push(entry.time, &E::value(&entry.item), &entry.aux);
                }
            }
            Statistic::Stddev => out.push(start, &Value::Float(stddev::<E>(&entries)), &[]),
            Statistic::Median => {
                sort_values::<E>(&mut entries);
                out.push(start, &Value::Float(median::<E>(&entries)), &[]);
            }
            Statistic::Mode => {
                sort_values::<E>(&mut entries);
                out.push(start, &mode::<E>(&entries), &[]);
            }
            Statistic::Percentile(percent) => {
                sort_values::<E>(&mut entries);
                if let Some(rank) = percent.rank(entries.len()) {
                    let entry = &entries[rank];
                    out.push(entry.time, &E::value(&entry.item), &entry.aux);
                }
            }
        }
        Ok(())
    }
}

/// Sorts rows by value. Drops those with NaN, which clients see as null, unless there are no others.
fn sort_values<E: Element>(entries: &mut Vec<CollectedRow<E::Item>>) {
    entries.sort_by(|a, b| E::compare_items(&a.item, &b.item));
    let numbers = entries.partition_point(|entry| !E::is_nan(&entry.item));
    if numbers > 0 {
        entries.truncate(numbers);
    }
}

fn median<E: Element>(sorted: &[CollectedRow<E::Item>]) -> f64 {
    let middle = sorted.len() / 2;
    let upper = &sorted[middle].item;
    if sorted.len() % 2 == 1 {
        return E::float(upper);
    }
    let lower = &sorted[middle - 1].item;
    let distance = match (E::value(lower), E::value(upper)) {
        (Value::Integer(lower), Value::Integer(upper)) => upper.abs_diff(lower) as f64,
        (Value::Unsigned(lower), Value::Unsigned(upper)) => upper.abs_diff(lower) as f64,
        _ => E::float(upper) - E::float(lower),
    };
    E::float(lower) + distance / 2.0
}

/// The sample standard deviation; NaN for fewer than two values.
fn stddev<E: Element>(entries: &[CollectedRow<E::Item>]) -> f64 {
    if entries.len() < 2 {
        return f64::NAN;
    }
    let mut mean = 0.0;
    for (index, entry) in entries.iter().enumerate() {
        mean += (E::float(&entry.item) - mean) / (index + 1) as f64;
    }
    let squares: f64 = entries
        .iter()
        .map(|entry| (E::float(&entry.item) - mean).powi(2))
        .sum();
    (squares / (entries.len() - 1) as f64).sqrt()
}

/// Returns the most frequent value. On a tie, the value seen first wins; for booleans, `true` wins.
fn mode<E: Element>(sorted: &[CollectedRow<E::Item>]) -> Value {
    if let Value::Boolean(_) = E::value(&sorted[0].item) {
        let true_count = sorted
            .iter()
            .filter(|entry| E::value(&entry.item) == Value::Boolean(true))
            .count();
        return Value::Boolean(true_count * 2 >= sorted.len());
    }
    let mut best: (usize, i64, &E::Item) = (0, sorted[0].time, &sorted[0].item);
    let mut run: (usize, i64, &E::Item) = best;
    for entry in sorted {
        if entry.item != *run.2 {
            // As in InfluxDB, a run of equal values can become the best only once it has a second value.
            run = (1, entry.time, &entry.item);
            continue;
        }
        run.0 += 1;
        if best.0 > run.0 || (best.0 == run.0 && run.1 > best.1) {
            continue;
        }
        best = (run.0, entry.time, &entry.item);
    }
    E::value(best.2)
}

/// The order of rows by time.
#[derive(Clone, Copy)]
pub(super) enum TimeOrder {
    Ascending,
    Descending,
}

/// Returns the distinct values, ordered by the time of their first occurrence, or only their count.
pub(super) struct DistinctReducer<E: Element> {
    /// `None` if only the count is needed.
    order: Option<TimeOrder>,
    seen: HashMap<E::Key, (i64, E::Item)>,
    memory: Reservation,
    budget: MemoryBudget,
}

impl<E: Element> DistinctReducer<E> {
    pub(super) fn new(order: Option<TimeOrder>, budget: &MemoryBudget) -> DistinctReducer<E> {
        DistinctReducer {
            order,
            seen: HashMap::new(),
            memory: budget.reservation(),
            budget: budget.clone(),
        }
    }
}

impl<E: Element> Reducer for DistinctReducer<E> {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let Some(array) = E::array(rows.values) else {
            return Ok(());
        };
        self.budget.check()?;
        for row in range {
            if let std::collections::hash_map::Entry::Vacant(entry) =
                self.seen.entry(E::key(array, row))
            {
                let item = E::item(array, row);
                let bytes = 2 * (E::value(&item).bytes() + 16);
                self.memory.grow(bytes)?;
                entry.insert((rows.times[row], item));
            }
        }
        Ok(())
    }

    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let mut values: Vec<(i64, E::Item)> =
            std::mem::take(&mut self.seen).into_values().collect();
        self.memory.resize(0)?;
        let Some(order) = self.order else {
            let count = i64::try_from(values.len()).unwrap_or(i64::MAX);
            out.push(start, &Value::Integer(count), &[]);
            return Ok(());
        };
        values.sort_by(|a, b| {
            let by_time = match order {
                TimeOrder::Ascending => a.0.cmp(&b.0),
                TimeOrder::Descending => b.0.cmp(&a.0),
            };
            by_time.then_with(|| E::compare_items(&a.1, &b.1))
        });
        // Every value gets the bucket's time.
        for (_, item) in &values {
            out.push(start, &E::value(item), &[]);
        }
        Ok(())
    }
}
