//! Functions that select several rows: `top`, `bottom`, `sample`.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

use super::element::Element;
use super::{Reducer, ReducerInput, SeriesBuilder, aux_values};
use crate::error::QueryError;
use crate::expression::value::Value;

/// A selected row.
struct SelectedRow<I> {
    time: i64,
    item: I,
    aux: Vec<Value>,
}

/// Keeps the `n` best rows in descending order of rank.
pub(super) struct TopReducer<E: Element> {
    n: usize,
    bottom: bool,
    by_columns: Option<Vec<usize>>,
    selected: Vec<SelectedRow<E::Item>>,
    /// The best row for each combination of values in `by_columns`, if that is set.
    groups: HashMap<Vec<String>, SelectedRow<E::Item>>,
}

impl<E: Element> TopReducer<E> {
    pub(super) fn new(n: usize, bottom: bool, by_columns: Option<Vec<usize>>) -> TopReducer<E> {
        TopReducer {
            n,
            bottom,
            by_columns,
            selected: Vec::new(),
            groups: HashMap::new(),
        }
    }

    /// Ranks two rows, given how their values and times compare. Returns `Less` if the first row ranks higher. Equal
    /// values are ranked by time, earliest first.
    fn rank(&self, value: Ordering, time: Ordering) -> Ordering {
        let value = if self.bottom { value } else { value.reverse() };
        value.then(time)
    }

    fn insert(&mut self, row: SelectedRow<E::Item>) {
        let index = self.selected.partition_point(|other| {
            self.rank(
                E::compare_items(&other.item, &row.item),
                other.time.cmp(&row.time),
            ) != Ordering::Greater
        });
        if index < self.n {
            self.selected.insert(index, row);
            self.selected.truncate(self.n);
        }
    }

    fn is_worse_than_all(&self, array: &E::Array, row: usize, time: i64) -> bool {
        match self.selected.last() {
            Some(worst) if self.selected.len() >= self.n => {
                self.rank(E::compare(array, row, &worst.item), time.cmp(&worst.time))
                    != Ordering::Less
            }
            _ => false,
        }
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
                if !self.is_worse_than_all(array, row, time) {
                    self.insert(select_row(row));
                }
                continue;
            };
            let key: Vec<String> = by_columns
                .iter()
                .map(|index| {
                    let text = rows.aux.get(*index).and_then(|column| column.text(row));
                    text.unwrap_or_default().to_owned()
                })
                .collect();
            let is_better = match self.groups.get(&key) {
                None => true,
                Some(best) => {
                    self.rank(E::compare(array, row, &best.item), time.cmp(&best.time))
                        == Ordering::Less
                }
            };
            if is_better {
                self.groups.insert(key, select_row(row));
            }
        }
        Ok(())
    }

    fn finish(&mut self, _start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        let mut groups: Vec<_> = std::mem::take(&mut self.groups).into_iter().collect();
        groups.sort_by(|a, b| a.0.cmp(&b.0));
        for (_, row) in groups {
            self.insert(row);
        }
        for row in std::mem::take(&mut self.selected) {
            out.push(row.time, &E::value(&row.item), &row.aux);
        }
        Ok(())
    }
}

/// Selects `n` rows uniformly at random.
pub(super) struct SampleReducer {
    n: usize,
    rows_seen: u64,
    reservoir: Vec<(i64, Value, Vec<Value>)>,
    seed: RandomState,
}

impl SampleReducer {
    pub(super) fn new(n: usize) -> SampleReducer {
        SampleReducer {
            n,
            rows_seen: 0,
            reservoir: Vec::new(),
            seed: RandomState::new(),
        }
    }
}

impl Reducer for SampleReducer {
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError> {
        for row in range {
            self.rows_seen += 1;
            let index = if self.reservoir.len() < self.n {
                self.reservoir.push((0, Value::Null, Vec::new()));
                self.reservoir.len() - 1
            } else {
                usize::try_from(self.seed.hash_one(self.rows_seen) % self.rows_seen)
                    .unwrap_or(usize::MAX)
            };
            if let Some(slot) = self.reservoir.get_mut(index) {
                *slot = (
                    rows.times[row],
                    rows.values.value(row),
                    aux_values(rows, row),
                );
            }
        }
        Ok(())
    }

    fn finish(&mut self, _start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError> {
        self.rows_seen = 0;
        let mut reservoir = std::mem::take(&mut self.reservoir);
        reservoir.sort_by_key(|(time, _, _)| *time);
        for (time, value, aux) in &reservoir {
            out.push(*time, value, aux);
        }
        Ok(())
    }
}
