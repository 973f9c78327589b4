//! Compares series and rows.

use std::collections::{HashMap, VecDeque};

use serde_json::Value;

use crate::difference::{Difference, DifferenceKind};
use crate::document::Series;
use crate::number::cells_equal;
use crate::verdict::DifferenceCollector;

/// The maximum number of rows with equal timestamps that are compared pairwise.
const MAX_PAIRWISE_ROWS: usize = 1000;

/// The location of the compared tables in a response, and how to compare them.
pub struct TableContext {
    pub path: String,
    /// The index of the statement.
    pub statement_index: usize,
    /// True if the format distinguishes integral floats from integers.
    pub has_typed_numbers: bool,
    /// False if only series and columns are compared.
    pub compares_values: bool,
    /// See [`Difference::lacks_all_rows`].
    pub lacks_all_rows: bool,
}

impl TableContext {
    fn difference(&self, kind: DifferenceKind, path: &str, old: Value, new: Value) -> Difference {
        Difference {
            statement_index: self.statement_index,
            lacks_all_rows: self.lacks_all_rows,
            ..Difference::new(kind, path, old, new)
        }
    }

    fn is_same_row(&self, old: &[Value], new: &[Value]) -> bool {
        let mut cells = old.iter().zip(new);
        old.len() == new.len()
            && cells.all(|(old, new)| cells_equal(old, new, self.has_typed_numbers))
    }
}

/// Compares the series of a statement, matched by name and tags.
pub fn compare_series(
    collector: &mut DifferenceCollector,
    context: &TableContext,
    old: &[Series],
    new: &[Series],
) {
    let mut unmatched: HashMap<_, VecDeque<usize>> = HashMap::new();
    for (index, series) in new.iter().enumerate() {
        unmatched
            .entry(series_key(series))
            .or_default()
            .push_back(index);
    }

    let mut last_index = 0;
    let mut is_ordered = true;
    for series in old {
        let name = series_label(series);
        let path = format!("{}.series[{name}]", context.path);
        let Some(index) = unmatched
            .get_mut(&series_key(series))
            .and_then(VecDeque::pop_front)
        else {
            let rows = format!("{} rows", series.values.len());
            collector.add(Difference {
                is_repeated_series: unmatched.contains_key(&series_key(series)),
                ..context.difference(
                    DifferenceKind::MissingSeries,
                    &path,
                    rows.into(),
                    Value::Null,
                )
            });
            continue;
        };
        is_ordered &= index >= last_index;
        last_index = index;
        compare_tables(collector, context, &path, series, &new[index]);
    }

    let mut extra: Vec<usize> = unmatched.into_values().flatten().collect();
    extra.sort_unstable();
    for series in extra.into_iter().map(|index| &new[index]) {
        let path = format!("{}.series[{}]", context.path, series_label(series));
        let rows = format!("{} rows", series.values.len());
        collector.add(context.difference(
            DifferenceKind::ExtraSeries,
            &path,
            Value::Null,
            rows.into(),
        ));
    }

    if !is_ordered {
        let labels = |series: &[Series]| {
            series
                .iter()
                .take(10)
                .map(series_label)
                .collect::<Vec<_>>()
                .join(" ")
                .into()
        };
        let path = format!("{}.series", context.path);
        collector.add(context.difference(
            DifferenceKind::SeriesOrder,
            &path,
            labels(old),
            labels(new),
        ));
    }
}

/// The identity of a series. A tag without a value is the same as no tag.
fn series_key(series: &Series) -> (&str, Vec<(&String, &String)>) {
    let tags = series.tags.iter().filter(|(_, value)| !value.is_empty());
    (&series.name, tags.collect())
}

/// Formats a series for a report, as in `"cpu",host=a`.
fn series_label(series: &Series) -> String {
    let tags = series
        .tags
        .iter()
        .map(|(key, value)| format!(",{key}={value}"));
    format!("{:?}{}", series.name, tags.collect::<String>())
}

fn compare_tables(
    collector: &mut DifferenceCollector,
    context: &TableContext,
    path: &str,
    old: &Series,
    new: &Series,
) {
    if old.tags != new.tags {
        let old_label = series_label(old).into();
        let new_label = series_label(new).into();
        collector.add(Difference {
            adds_no_values: old.tags.keys().all(|key| new.tags.contains_key(key)),
            ..context.difference(DifferenceKind::EmptyTags, path, old_label, new_label)
        });
    }
    if old.partial != new.partial {
        let path = format!("{path}.partial");
        collector.add(context.difference(
            DifferenceKind::Partial,
            &path,
            old.partial.into(),
            new.partial.into(),
        ));
    }

    let has_time = old.columns.first().is_some_and(|name| name == "time");
    let comparer = RowComparer {
        context,
        path,
        has_time,
    };
    if old.columns == new.columns {
        return comparer.compare(collector, &old.values, &new.values);
    }

    // Cells are compared by the names of their columns from here on.
    let mut unmatched: HashMap<&str, VecDeque<usize>> = HashMap::new();
    for (index, name) in new.columns.iter().enumerate() {
        unmatched.entry(name).or_default().push_back(index);
    }
    let mut common_columns = Vec::new();
    for (index, name) in old.columns.iter().enumerate() {
        match unmatched.get_mut(&**name).and_then(VecDeque::pop_front) {
            Some(new_index) => common_columns.push((index, new_index)),
            None => {
                let path = format!("{path}.columns[{index}]");
                collector.add(context.difference(
                    DifferenceKind::MissingColumn,
                    &path,
                    name.as_str().into(),
                    Value::Null,
                ));
            }
        }
    }

    for index in unmatched.into_values().flatten() {
        let path = format!("{path}.columns[{index}]");
        let name = new.columns[index].as_str().into();
        let mut cells = new.values.iter().filter_map(|row| row.get(index));
        collector.add(Difference {
            adds_no_values: cells.all(Value::is_null),
            ..context.difference(DifferenceKind::ExtraColumn, &path, Value::Null, name)
        });
    }

    if !common_columns.is_sorted_by_key(|(_, new)| *new) {
        let path = format!("{path}.columns");
        let old = old.columns.clone().into();
        let new = new.columns.clone().into();
        collector.add(context.difference(DifferenceKind::ColumnOrder, &path, old, new));
    }

    let project =
        |rows: &[Vec<Value>], column_index: fn(&(usize, usize)) -> usize| -> Vec<Vec<Value>> {
            let cell = |row: &[Value], index: usize| row.get(index).cloned().unwrap_or_default();
            let projected = rows.iter().map(|row| {
                common_columns
                    .iter()
                    .map(|pair| cell(row, column_index(pair)))
                    .collect()
            });
            projected.collect()
        };
    comparer.compare(
        collector,
        &project(&old.values, |pair| pair.0),
        &project(&new.values, |pair| pair.1),
    );
}

struct RowComparer<'a> {
    context: &'a TableContext,
    path: &'a str,
    /// True if the first column is the time, so the rows are points.
    has_time: bool,
}

/// Groups of rows that share their first cell. Each entry holds that cell and the row indexes.
type RowGroups<'a> = Vec<(&'a Value, Vec<usize>)>;

impl RowComparer<'_> {
    fn compare(&self, collector: &mut DifferenceCollector, old: &[Vec<Value>], new: &[Vec<Value>]) {
        let mut pairs = old.iter().zip(new);
        if !self.context.compares_values {
            return;
        }
        if old.len() == new.len() && pairs.all(|(old, new)| self.context.is_same_row(old, new)) {
            return;
        }
        if let ([old], [new]) = (old, new) {
            return self.compare_cells(collector, 0, old, new);
        }

        let old_groups = group_by_first_cell(old);
        let new_groups = group_by_first_cell(new);
        let mut unmatched: HashMap<String, usize> = HashMap::new();
        for (index, (key, _)) in new_groups.iter().enumerate() {
            unmatched.insert(key.to_string(), index);
        }

        let mut matched_indexes = Vec::new();
        for (key, rows) in &old_groups {
            match unmatched.remove(&key.to_string()) {
                Some(index) => {
                    matched_indexes.push(index);
                    self.compare_group(collector, old, rows, new, &new_groups[index].1);
                }
                None => rows
                    .iter()
                    .for_each(|row| self.add_missing_row(collector, *row, &old[*row])),
            }
        }

        let mut extra: Vec<usize> = unmatched.into_values().collect();
        extra.sort_unstable();
        for row in extra.into_iter().flat_map(|index| &new_groups[index].1) {
            self.add_extra_row(collector, *row, &new[*row]);
        }

        if !matched_indexes.is_sorted() {
            self.add(
                collector,
                DifferenceKind::RowOrder,
                "",
                &Value::Null,
                first_cells(old),
                first_cells(new),
            );
        }
    }

    /// Compares rows with the same first cell. Their order is arbitrary unless a string column determines it.
    fn compare_group(
        &self,
        collector: &mut DifferenceCollector,
        old: &[Vec<Value>],
        old_rows: &[usize],
        new: &[Vec<Value>],
        new_rows: &[usize],
    ) {
        let mut unmatched: HashMap<String, Vec<usize>> = HashMap::new();
        for row in new_rows.iter().rev() {
            unmatched
                .entry(row_to_string(&new[*row]))
                .or_default()
                .push(*row);
        }

        let mut is_reordered = false;
        let mut old_unmatched = Vec::new();
        for (index, row) in old_rows.iter().enumerate() {
            match unmatched
                .get_mut(&row_to_string(&old[*row]))
                .and_then(Vec::pop)
            {
                Some(new_row) => is_reordered |= new_rows.get(index) != Some(&new_row),
                None => old_unmatched.push(*row),
            }
        }
        let mut new_unmatched: Vec<usize> = unmatched.into_values().flatten().collect();
        new_unmatched.sort_unstable();

        // Floats that differ only in the last digits have different keys, so compare the leftover rows pairwise.
        if old_unmatched.len().max(new_unmatched.len()) <= MAX_PAIRWISE_ROWS {
            old_unmatched.retain(|row| {
                let is_match = |other: &usize| self.context.is_same_row(&old[*row], &new[*other]);
                let match_index = new_unmatched.iter().position(is_match);
                match_index
                    .map(|index| new_unmatched.remove(index))
                    .is_none()
            });
        }

        let key = &old[old_rows[0]][0];
        if is_reordered
            && old_unmatched.is_empty()
            && new_unmatched.is_empty()
            && self.is_ordered(old, old_rows)
        {
            let sample_rows = |table: &[Vec<Value>], rows: &[usize]| -> Value {
                rows.iter()
                    .take(10)
                    .map(|row| Value::from(table[*row].clone()))
                    .collect()
            };
            let path = format!(".values[{}]", old_rows[0]);
            self.add(
                collector,
                DifferenceKind::RowOrder,
                &path,
                key,
                sample_rows(old, old_rows),
                sample_rows(new, new_rows),
            );
        }

        let pair_count = old_unmatched.len().min(new_unmatched.len());
        for (old_row, new_row) in old_unmatched.iter().zip(&new_unmatched) {
            self.compare_cells(collector, *old_row, &old[*old_row], &new[*new_row]);
        }
        old_unmatched[pair_count..]
            .iter()
            .for_each(|row| self.add_missing_row(collector, *row, &old[*row]));
        new_unmatched[pair_count..]
            .iter()
            .for_each(|row| self.add_extra_row(collector, *row, &new[*row]));
    }

    /// Returns true if these rows have a defined order. Rows that are not points always do. Points with the same time
    /// do only if the string cells that follow the time tell all of them apart.
    fn is_ordered(&self, table: &[Vec<Value>], rows: &[usize]) -> bool {
        let mut string_prefixes: Vec<Vec<&str>> = rows
            .iter()
            .map(|row| {
                table[*row]
                    .iter()
                    .skip(1)
                    .map_while(Value::as_str)
                    .collect()
            })
            .collect();
        string_prefixes.sort_unstable();
        !self.has_time || string_prefixes.windows(2).all(|pair| pair[0] != pair[1])
    }

    fn compare_cells(
        &self,
        collector: &mut DifferenceCollector,
        row: usize,
        old: &[Value],
        new: &[Value],
    ) {
        if old.len() != new.len() {
            let path = format!(".values[{row}]");
            return self.add(
                collector,
                DifferenceKind::Value,
                &path,
                &Value::Null,
                old.into(),
                new.into(),
            );
        }
        for (column, (old_cell, new_cell)) in old.iter().zip(new).enumerate() {
            if !cells_equal(old_cell, new_cell, self.context.has_typed_numbers) {
                let path = format!(".values[{row}][{column}]");
                self.add(
                    collector,
                    DifferenceKind::Value,
                    &path,
                    &old[0],
                    old_cell.clone(),
                    new_cell.clone(),
                );
            }
        }
    }

    fn add_missing_row(&self, collector: &mut DifferenceCollector, row: usize, cells: &[Value]) {
        let path = format!(".values[{row}]");
        self.add(
            collector,
            DifferenceKind::MissingRow,
            &path,
            &cells[0],
            cells.into(),
            Value::Null,
        );
    }

    fn add_extra_row(&self, collector: &mut DifferenceCollector, row: usize, cells: &[Value]) {
        let path = format!(".values[{row}]");
        self.add(
            collector,
            DifferenceKind::ExtraRow,
            &path,
            &cells[0],
            Value::Null,
            cells.into(),
        );
    }

    fn add(
        &self,
        collector: &mut DifferenceCollector,
        kind: DifferenceKind,
        path: &str,
        row_key: &Value,
        old: Value,
        new: Value,
    ) {
        let path = format!("{}{path}", self.path);
        let difference = self.context.difference(kind, &path, old, new);
        collector.add(Difference {
            row_key: row_key.clone(),
            ..difference
        });
    }
}

fn row_to_string(row: &[Value]) -> String {
    row.iter().map(|cell| format!("{cell},")).collect()
}

fn first_cells(rows: &[Vec<Value>]) -> Value {
    rows.iter()
        .filter_map(|row| row.first().cloned())
        .take(10)
        .collect()
}

fn group_by_first_cell(rows: &[Vec<Value>]) -> RowGroups<'_> {
    let mut group_indexes: HashMap<String, usize> = HashMap::new();
    let mut groups: RowGroups = Vec::new();
    for (row_index, row) in rows.iter().enumerate() {
        // A row without cells has nothing to compare.
        let Some(key) = row.first() else { continue };
        let index = *group_indexes.entry(key.to_string()).or_insert(groups.len());
        match groups.get_mut(index) {
            Some((_, group)) => group.push(row_index),
            None => groups.push((key, vec![row_index])),
        }
    }
    groups
}
