//! Functions that select several rows: `top`, `bottom`, `sample`.

#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use super::element::Element;
use super::{Reducer, ReducerInput, SeriesBuilder, aux_values};
use crate::error::QueryError;
use crate::expression::value::Value;
use crate::memory_budget::{MemoryBudget, Reservation};

/// For a small `n`, cutting off combinations after every few rows would cost more than it saves.
const MIN_KEPT_GROUPS: usize = if cfg!(test) { 1 } else { 512 };

/// A selected row.
struct SelectedRow<I> {
    time: i64,
    item: I,
    aux: Vec<Value>,
}

impl<I> SelectedRow<I> {
    /// The memory that the row occupies, in bytes, without the text of its item.
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.aux.iter().map(Value::bytes).sum::<usize>()
    }
}

/// The memory of a key and its row in a hash table, in bytes. The table is about half full.
fn entry_bytes<I>(key: &[String], row: &SelectedRow<I>) -> usize {
    let texts = key.iter().map(|text| size_of::<String>() + text.len());
    2 * size_of::<Vec<String>>() + size_of_val(row) + row.bytes() + texts.sum::<usize>()
}

/// Returns the `n` best rows in descending order of rank. Collects up to twice as many before it sorts them and cuts off
/// the rest, so that a row takes logarithmic time on average.
pub(super) struct TopReducer<E: Element> {
    n: usize,
    bottom: bool,
    by_columns: Option<Vec<usize>>,
    /// Once there are `n` rows, the first `n` are sorted. Later candidates follow them.
    selected: Vec<SelectedRow<E::Item>>,
    /// The best row for each combination of values in `by_columns`, if that is set.
    groups: HashMap<Vec<String>, SelectedRow<E::Item>>,
    /// The value and the time of the worst row that the last cut of `groups` has kept. `n` combinations have a row that
    /// is at least as good, so a worse row needs no key.
    cutoff: Option<(E::Item, i64)>,
    /// The bytes of `selected` and `groups`.
    bytes: usize,
    memory: Reservation,
}

impl<E: Element> TopReducer<E> {
    pub(super) fn new(
        n: usize,
        bottom: bool,
        by_columns: Option<Vec<usize>>,
        budget: &MemoryBudget,
    ) -> TopReducer<E> {
        TopReducer {
            n,
            bottom,
            by_columns,
            selected: Vec::new(),
            groups: HashMap::new(),
            cutoff: None,
            bytes: 0,
            memory: budget.reservation(),
        }
    }

    /// Ranks two values with their times. Returns `Less` if the first ranks higher. Equal values are ranked by time,
    /// earliest first. NaN ranks last, also for `top`.
    fn rank(&self, a: (&E::Item, i64), b: (&E::Item, i64)) -> Ordering {
        let order = E::compare_items(a.0, b.0);
        let is_ascending = self.bottom || E::is_nan(a.0) || E::is_nan(b.0);
        let by_value = if is_ascending { order } else { order.reverse() };
        by_value.then(a.1.cmp(&b.1))
    }

    fn rank_rows(&self, a: &SelectedRow<E::Item>, b: &SelectedRow<E::Item>) -> Ordering {
        self.rank((&a.item, a.time), (&b.item, b.time))
    }

    fn beats(&self, array: &E::Array, row: usize, time: i64, other: &SelectedRow<E::Item>) -> bool {
        let item = E::item(array, row);
        self.rank((&item, time), (&other.item, other.time)).is_lt()
    }

    /// A row that ranks the same as the cutoff may still win by its key.
    fn is_below_cutoff(&self, array: &E::Array, row: usize, time: i64) -> bool {
        self.cutoff.as_ref().is_some_and(|(worst, worst_time)| {
            let item = E::item(array, row);
            self.rank((&item, time), (worst, *worst_time)).is_gt()
        })
    }

    fn append(&mut self, row: SelectedRow<E::Item>) -> Result<(), QueryError> {
        self.bytes += row.bytes();
        self.memory.track(self.bytes)?;
        self.selected.push(row);
        if self.selected.len() == self.n || self.selected.len() / 2 >= self.n {
            self.cut_selected();
        }
        Ok(())
    }

    /// Keeps the `n` best rows. The sort is stable, so the first of equal rows wins.
    fn cut_selected(&mut self) {
        let mut rows = std::mem::take(&mut self.selected);
        rows.sort_by(|a, b| self.rank_rows(a, b));
        rows.truncate(self.n);
        self.bytes = rows.iter().map(SelectedRow::bytes).sum();
        self.selected = rows;
    }

    /// Makes `row` the best of its combination. A combination that was cut off loses nothing by starting anew: its
    /// earlier rows were worse than those of `n` others.
    fn replace(&mut self, key: Vec<String>, row: SelectedRow<E::Item>) -> Result<(), QueryError> {
        self.bytes += entry_bytes(&key, &row);
        if let Some((key, previous)) = self.groups.remove_entry(&key) {
            self.bytes -= entry_bytes(&key, &previous);
        }
        self.memory.track(self.bytes)?;
        self.groups.insert(key, row);
        if self.groups.len() / 2 >= self.n.max(MIN_KEPT_GROUPS) {
            let best = self.take_best_groups();
            self.bytes = best.iter().map(|(key, row)| entry_bytes(key, row)).sum();
            self.cutoff = best.last().map(|(_, row)| (row.item.clone(), row.time));
            self.groups.extend(best);
        }
        Ok(())
    }

    /// Empties `groups` and returns the `n` best, sorted. Of equal rows, the one with the lower key wins.
    fn take_best_groups(&mut self) -> Vec<(Vec<String>, SelectedRow<E::Item>)> {
        let mut groups: Vec<_> = std::mem::take(&mut self.groups).into_iter().collect();
        groups.sort_unstable_by(|a, b| self.rank_rows(&a.1, &b.1).then_with(|| a.0.cmp(&b.0)));
        groups.truncate(self.n);
        groups
    }
}

impl<E: Element> Reducer for TopReducer<E> {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let Some(array) = E::array(rows.values) else {
            return Ok(());
        };
        for row in range {
            let time = rows.times[row];
            let select_row = |row: usize| SelectedRow {
                time,
                item: E::item(array, row),
                aux: aux_values(rows, row),
            };
            let Some(by_columns) = &self.by_columns else {
                let worst = self.selected.get(self.n.saturating_sub(1));
                if worst.is_none_or(|worst| self.beats(array, row, time, worst)) {
                    self.append(select_row(row))?;
                }
                continue;
            };
            if self.is_below_cutoff(array, row, time) {
                continue;
            }

            let key: Vec<String> = by_columns
                .iter()
                .map(|index| {
                    let text = rows.aux.get(*index).and_then(|column| column.text(row));
                    text.unwrap_or_default().to_owned()
                })
                .collect();
            let best = self.groups.get(&key);
            if best.is_none_or(|best| self.beats(array, row, time, best)) {
                self.replace(key, select_row(row))?;
            }
        }
        Ok(())
    }

    fn finish(&mut self, _start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        self.cut_selected();
        let groups = self.take_best_groups().into_iter().map(|(_, row)| row);
        for row in groups.chain(std::mem::take(&mut self.selected)) {
            out.push(row.time, &E::value(&row.item), &row.aux);
        }
        self.cutoff = None;
        self.bytes = 0;
        self.memory.track(0)
    }
}

/// Selects `n` rows uniformly at random.
pub(super) struct SampleReducer {
    n: usize,
    rows_seen: u64,
    reservoir: Vec<SelectedRow<Value>>,
    seed: RandomState,
    /// The bytes of `reservoir`.
    bytes: usize,
    memory: Reservation,
}

impl SampleReducer {
    pub(super) fn new(n: usize, budget: &MemoryBudget) -> SampleReducer {
        SampleReducer {
            n,
            rows_seen: 0,
            reservoir: Vec::new(),
            seed: RandomState::new(),
            bytes: 0,
            memory: budget.reservation(),
        }
    }
}

impl Reducer for SampleReducer {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        let row_bytes = |row: &SelectedRow<Value>| row.bytes() + row.item.heap_bytes();
        for row in range {
            self.rows_seen += 1;
            let index = if self.reservoir.len() < self.n {
                self.reservoir.len()
            } else {
                usize::try_from(self.seed.hash_one(self.rows_seen) % self.rows_seen)
                    .unwrap_or(usize::MAX)
            };
            if index >= self.n {
                continue;
            }
            let selected = SelectedRow {
                time: rows.times[row],
                item: rows.values.value(row),
                aux: aux_values(rows, row),
            };
            self.bytes += row_bytes(&selected);
            match self.reservoir.get_mut(index) {
                Some(slot) => self.bytes -= row_bytes(&std::mem::replace(slot, selected)),
                None => self.reservoir.push(selected),
            }
            self.memory.track(self.bytes)?;
        }
        Ok(())
    }

    fn finish(&mut self, _start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        self.rows_seen = 0;
        self.bytes = 0;
        let mut reservoir = std::mem::take(&mut self.reservoir);
        reservoir.sort_by_key(|row| row.time);
        for row in reservoir {
            out.push(row.time, &row.item, &row.aux);
        }
        self.memory.track(0)
    }
}
