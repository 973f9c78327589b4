//! Tracks which first or last values are known, so that later sources are not searched for them.
//!
//! Sources may overlap in time. A value is *settled* once no source that is left can have one closer to the end.

use std::collections::{BTreeMap, HashMap};

use storage::{ColumnId, Rows, SeriesSet};

use super::{SeriesEnd, has_all_values};

/// Series that have values.
#[derive(Default)]
pub struct SeriesWithValues {
    in_all_columns: SeriesSet,
    by_column: HashMap<ColumnId, SeriesSet>,
}

/// The values that were read, but are not settled yet.
pub struct FoundValues {
    end: SeriesEnd,
    column_count: usize,
    /// The priorities of the sources, highest first.
    priorities: Vec<i64>,
    /// By the first source that has no closer ones.
    pending: BTreeMap<usize, SeriesWithValues>,
}

/// For each column, the series that still lack other values, but need no more of this one.
#[derive(Default)]
pub struct SettledValues(HashMap<ColumnId, SeriesSet>);

impl FoundValues {
    pub fn new(end: SeriesEnd, column_count: usize, priorities: Vec<i64>) -> Self {
        Self {
            end,
            column_count,
            priorities,
            pending: BTreeMap::new(),
        }
    }

    /// Records rows that were read before the source with the index `next_source`.
    pub fn record(&mut self, rows: &Rows, next_source: usize) {
        if next_source == self.priorities.len() {
            return;
        }

        let is_complete = has_all_values(rows, self.column_count);
        for (series, range) in rows.by_series() {
            if is_complete {
                let row = match self.end {
                    SeriesEnd::First => range.start,
                    SeriesEnd::Last => range.end - 1,
                };
                let pending = self.pending_at(rows.times[row], next_source);
                pending.in_all_columns.insert(series);
                continue;
            }

            for column in &rows.columns {
                if let Some(row) = self.end.find_value(&column.values, range.clone()) {
                    let pending = self.pending_at(rows.times[row], next_source);
                    pending
                        .by_column
                        .entry(column.id)
                        .or_default()
                        .insert(series);
                }
            }
        }
    }

    fn pending_at(&mut self, time: i64, next_source: usize) -> &mut SeriesWithValues {
        let priority = self.end.priority(time);
        let rivals = self.priorities[next_source..].partition_point(|source| *source >= priority);
        self.pending.entry(next_source + rivals).or_default()
    }

    /// Removes the values that become settled with the turn of a source. Must be called for each source in order.
    pub fn take_settled(&mut self, source: usize) -> SeriesWithValues {
        self.pending.remove(&source).unwrap_or_default()
    }
}

impl SettledValues {
    /// Adds values, and returns the series that now have one in each of `columns`.
    pub fn add(&mut self, values: SeriesWithValues, columns: &[ColumnId]) -> SeriesSet {
        let mut completed = SeriesSet::new();
        for (column, series) in values.by_column {
            completed |= &series;
            *self.0.entry(column).or_default() |= series;
        }

        for column in columns {
            match self.0.get(column) {
                Some(series) => completed &= series,
                None => completed.clear(),
            }
        }
        completed | values.in_all_columns
    }

    /// Those of `series` whose value in a column must still be sought.
    pub fn lacking(&self, column: ColumnId, series: &SeriesSet) -> SeriesSet {
        match self.0.get(&column) {
            Some(settled) => series - settled,
            None => series.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_array::{ArrayRef, Int64Array};
    use storage::{Column, Version, Versions};

    use super::*;

    /// Rows of one series in one column.
    fn rows(series: u32, column: ColumnId, points: &[(i64, Option<i64>)]) -> Rows {
        let values: Int64Array = points.iter().map(|(_, value)| *value).collect();
        Rows {
            series: vec![series; points.len()],
            times: points.iter().map(|(time, _)| *time).collect(),
            versions: Versions::Uniform(Version(1)),
            columns: vec![Column {
                id: column,
                values: (Arc::new(values) as ArrayRef).into(),
                value_versions: None,
            }],
        }
    }

    #[test]
    fn series_completes_once_no_source_can_have_a_closer_value_in_any_column() {
        let columns = [0, 1];
        let mut found = FoundValues::new(SeriesEnd::Last, 2, vec![50, 30, 10, 9]);
        let mut settled = SettledValues::default();
        found.record(&rows(1, 0, &[(10, Some(1)), (50, None)]), 1);
        found.record(&rows(1, 1, &[(40, Some(1))]), 1);
        found.record(&rows(2, 1, &[(40, Some(1))]), 1);

        assert!(settled.add(found.take_settled(1), &columns).is_empty());
        assert_eq!(settled.lacking(0, &[1, 3].into()), [1, 3].into());
        assert_eq!(settled.lacking(1, &[1, 3].into()), [3].into());
        assert!(settled.add(found.take_settled(2), &columns).is_empty());
        assert_eq!(settled.add(found.take_settled(3), &columns), [1].into());
    }
}
