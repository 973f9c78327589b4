//! Compares series and rows.

use std::collections::{HashMap, VecDeque};

use serde_json::Value;

use crate::difference::{Difference, Kind};
use crate::document::Series;
use crate::number::is_same;
use crate::verdict::Found;

/// The maximum number of rows with equal timestamps that are compared pairwise.
const PAIRS_MAX: usize = 1000;

/// The location of the compared tables in a response, and how to compare them.
pub struct Place {
    pub path: String,
    /// The index of the statement.
    pub statement: usize,
    /// True if the format distinguishes integral floats from integers.
    pub is_typed: bool,
    /// False if only series and columns are compared.
    pub has_values: bool,
}

impl Place {
    fn difference(&self, kind: Kind, path: &str, old: Value, new: Value) -> Difference {
        let statement = self.statement;
        Difference {
            statement,
            ..Difference::new(kind, path, old, new)
        }
    }

    fn is_same_row(&self, old: &[Value], new: &[Value]) -> bool {
        let mut cells = old.iter().zip(new);
        old.len() == new.len() && cells.all(|(old, new)| is_same(old, new, self.is_typed))
    }
}

/// Compares the series of a statement, matched by name and tags.
pub fn compare_series(found: &mut Found, place: &Place, old: &[Series], new: &[Series]) {
    let mut left: HashMap<_, VecDeque<usize>> = HashMap::new();
    for (at, series) in new.iter().enumerate() {
        left.entry(series_key(series)).or_default().push_back(at);
    }
    let mut last = 0;
    let mut is_ordered = true;
    for series in old {
        let name = name_of(series);
        let path = format!("{}.series[{name}]", place.path);
        let Some(at) = left
            .get_mut(&series_key(series))
            .and_then(VecDeque::pop_front)
        else {
            let rows = format!("{} rows", series.values.len());
            found.add(place.difference(Kind::MissingSeries, &path, rows.into(), Value::Null));
            continue;
        };
        is_ordered &= at >= last;
        last = at;
        compare_tables(found, place, &path, series, &new[at]);
    }
    let mut extra: Vec<usize> = left.into_values().flatten().collect();
    extra.sort_unstable();
    for series in extra.into_iter().map(|at| &new[at]) {
        let path = format!("{}.series[{}]", place.path, name_of(series));
        let rows = format!("{} rows", series.values.len());
        found.add(place.difference(Kind::ExtraSeries, &path, Value::Null, rows.into()));
    }
    if !is_ordered {
        let names = |all: &[Series]| {
            all.iter()
                .take(10)
                .map(name_of)
                .collect::<Vec<_>>()
                .join(" ")
                .into()
        };
        let path = format!("{}.series", place.path);
        found.add(place.difference(Kind::SeriesOrder, &path, names(old), names(new)));
    }
}

/// The identity of a series. A tag without a value is the same as no tag.
fn series_key(series: &Series) -> (&str, Vec<(&String, &String)>) {
    let tags = series.tags.iter().filter(|(_, value)| !value.is_empty());
    (&series.name, tags.collect())
}

/// As in `"cpu",host=a`.
fn name_of(series: &Series) -> String {
    let tags = series
        .tags
        .iter()
        .map(|(key, value)| format!(",{key}={value}"));
    format!("{:?}{}", series.name, tags.collect::<String>())
}

fn compare_tables(found: &mut Found, place: &Place, path: &str, old: &Series, new: &Series) {
    if old.tags != new.tags {
        let (old_name, new_name) = (name_of(old).into(), name_of(new).into());
        found.add(Difference {
            adds_no_values: old.tags.keys().all(|key| new.tags.contains_key(key)),
            ..place.difference(Kind::EmptyTags, path, old_name, new_name)
        });
    }
    if old.partial != new.partial {
        let path = format!("{path}.partial");
        found.add(place.difference(Kind::Partial, &path, old.partial.into(), new.partial.into()));
    }
    let has_time = old.columns.first().is_some_and(|name| name == "time");
    let rows = Rows {
        place,
        path,
        has_time,
    };
    if old.columns == new.columns {
        return rows.compare(found, &old.values, &new.values);
    }
    // Cells are compared by the names of their columns from here on.
    let mut left: HashMap<&str, VecDeque<usize>> = HashMap::new();
    for (at, name) in new.columns.iter().enumerate() {
        left.entry(name).or_default().push_back(at);
    }
    let mut common = Vec::new();
    for (at, name) in old.columns.iter().enumerate() {
        match left.get_mut(&**name).and_then(VecDeque::pop_front) {
            Some(new) => common.push((at, new)),
            None => {
                let path = format!("{path}.columns[{at}]");
                found.add(place.difference(
                    Kind::MissingColumn,
                    &path,
                    name.as_str().into(),
                    Value::Null,
                ));
            }
        }
    }
    for at in left.into_values().flatten() {
        let path = format!("{path}.columns[{at}]");
        let name = new.columns[at].as_str().into();
        let mut cells = new.values.iter().filter_map(|row| row.get(at));
        found.add(Difference {
            adds_no_values: cells.all(Value::is_null),
            ..place.difference(Kind::ExtraColumn, &path, Value::Null, name)
        });
    }
    if !common.is_sorted_by_key(|(_, new)| *new) {
        let path = format!("{path}.columns");
        let (old, new) = (old.columns.clone().into(), new.columns.clone().into());
        found.add(place.difference(Kind::ColumnOrder, &path, old, new));
    }
    let pick = |rows: &[Vec<Value>], from: fn(&(usize, usize)) -> usize| -> Vec<Vec<Value>> {
        let cell = |row: &[Value], at: usize| row.get(at).cloned().unwrap_or_default();
        let picked = rows
            .iter()
            .map(|row| common.iter().map(|pair| cell(row, from(pair))).collect());
        picked.collect()
    };
    rows.compare(
        found,
        &pick(&old.values, |pair| pair.0),
        &pick(&new.values, |pair| pair.1),
    );
}

struct Rows<'a> {
    place: &'a Place,
    path: &'a str,
    /// True if the rows are points, which have a time in front.
    has_time: bool,
}

/// Rows with the same first cell, as row indexes.
type Runs<'a> = Vec<(&'a Value, Vec<usize>)>;

impl Rows<'_> {
    fn compare(&self, found: &mut Found, old: &[Vec<Value>], new: &[Vec<Value>]) {
        let mut pairs = old.iter().zip(new);
        if !self.place.has_values {
            return;
        }
        if old.len() == new.len() && pairs.all(|(old, new)| self.place.is_same_row(old, new)) {
            return;
        }
        if let ([old], [new]) = (old, new) {
            return self.compare_cells(found, (0, old), new);
        }
        let (old_runs, new_runs) = (runs(old), runs(new));
        let mut left: HashMap<String, usize> = HashMap::new();
        for (at, (key, _)) in new_runs.iter().enumerate() {
            left.insert(key.to_string(), at);
        }
        let mut places = Vec::new();
        for (key, rows) in &old_runs {
            match left.remove(&key.to_string()) {
                Some(at) => {
                    places.push(at);
                    self.compare_run(found, (old, rows), (new, &new_runs[at].1));
                }
                None => rows
                    .iter()
                    .for_each(|row| self.missing(found, *row, &old[*row])),
            }
        }
        let mut extra: Vec<usize> = left.into_values().collect();
        extra.sort_unstable();
        for row in extra.into_iter().flat_map(|at| &new_runs[at].1) {
            self.extra(found, *row, &new[*row]);
        }
        if !places.is_sorted() {
            self.add(
                found,
                Kind::RowOrder,
                "",
                &Value::Null,
                (first_cells(old), first_cells(new)),
            );
        }
    }

    /// Compares rows with the same first cell. Their order is arbitrary unless a string column determines it.
    fn compare_run(
        &self,
        found: &mut Found,
        old: (&[Vec<Value>], &[usize]),
        new: (&[Vec<Value>], &[usize]),
    ) {
        let ((old, old_rows), (new, new_rows)) = (old, new);
        let mut left: HashMap<String, Vec<usize>> = HashMap::new();
        for row in new_rows.iter().rev() {
            left.entry(text_of(&new[*row])).or_default().push(*row);
        }
        let mut is_moved = false;
        let mut old_left = Vec::new();
        for (at, row) in old_rows.iter().enumerate() {
            match left.get_mut(&text_of(&old[*row])).and_then(Vec::pop) {
                Some(new) => is_moved |= new_rows.get(at) != Some(&new),
                None => old_left.push(*row),
            }
        }
        let mut new_left: Vec<usize> = left.into_values().flatten().collect();
        new_left.sort_unstable();
        // Floats that differ in the last digits have different keys.
        if old_left.len().max(new_left.len()) <= PAIRS_MAX {
            old_left.retain(|row| {
                let is_pair = |other: &usize| self.place.is_same_row(&old[*row], &new[*other]);
                let pair = new_left.iter().position(is_pair);
                pair.map(|at| new_left.remove(at)).is_none()
            });
        }
        let key = &old[old_rows[0]][0];
        if is_moved && old_left.is_empty() && new_left.is_empty() && self.is_ordered(old, old_rows)
        {
            let texts = |all: &[Vec<Value>], rows: &[usize]| -> Value {
                rows.iter()
                    .take(10)
                    .map(|row| Value::from(all[*row].clone()))
                    .collect()
            };
            let path = format!(".values[{}]", old_rows[0]);
            self.add(
                found,
                Kind::RowOrder,
                &path,
                key,
                (texts(old, old_rows), texts(new, new_rows)),
            );
        }
        let pairs = old_left.len().min(new_left.len());
        for (row, other) in old_left.iter().zip(&new_left) {
            self.compare_cells(found, (*row, &old[*row]), &new[*other]);
        }
        old_left[pairs..]
            .iter()
            .for_each(|row| self.missing(found, *row, &old[*row]));
        new_left[pairs..]
            .iter()
            .for_each(|row| self.extra(found, *row, &new[*row]));
    }

    /// Returns true if the order of these rows is defined: their leading strings differ, or they are not points.
    fn is_ordered(&self, all: &[Vec<Value>], rows: &[usize]) -> bool {
        let mut texts: Vec<Vec<&str>> = rows
            .iter()
            .map(|row| all[*row].iter().skip(1).map_while(Value::as_str).collect())
            .collect();
        texts.sort_unstable();
        !self.has_time || texts.windows(2).all(|pair| pair[0] != pair[1])
    }

    fn compare_cells(&self, found: &mut Found, (row, old): (usize, &[Value]), new: &[Value]) {
        if old.len() != new.len() {
            let path = format!(".values[{row}]");
            return self.add(
                found,
                Kind::Value,
                &path,
                &Value::Null,
                (old.into(), new.into()),
            );
        }
        for (column, (old_cell, new_cell)) in old.iter().zip(new).enumerate() {
            if !is_same(old_cell, new_cell, self.place.is_typed) {
                let path = format!(".values[{row}][{column}]");
                self.add(
                    found,
                    Kind::Value,
                    &path,
                    &old[0],
                    (old_cell.clone(), new_cell.clone()),
                );
            }
        }
    }

    fn missing(&self, found: &mut Found, row: usize, cells: &[Value]) {
        let path = format!(".values[{row}]");
        self.add(
            found,
            Kind::MissingRow,
            &path,
            &cells[0],
            (cells.into(), Value::Null),
        );
    }

    fn extra(&self, found: &mut Found, row: usize, cells: &[Value]) {
        let path = format!(".values[{row}]");
        self.add(
            found,
            Kind::ExtraRow,
            &path,
            &cells[0],
            (Value::Null, cells.into()),
        );
    }

    fn add(
        &self,
        found: &mut Found,
        kind: Kind,
        path: &str,
        row: &Value,
        (old, new): (Value, Value),
    ) {
        let path = format!("{}{path}", self.path);
        let difference = self.place.difference(kind, &path, old, new);
        found.add(Difference {
            row: row.clone(),
            ..difference
        });
    }
}

fn text_of(row: &[Value]) -> String {
    row.iter().map(|cell| format!("{cell},")).collect()
}

fn first_cells(rows: &[Vec<Value>]) -> Value {
    rows.iter()
        .filter_map(|row| row.first().cloned())
        .take(10)
        .collect()
}

fn runs(rows: &[Vec<Value>]) -> Runs<'_> {
    let mut places: HashMap<String, usize> = HashMap::new();
    let mut runs: Runs = Vec::new();
    for (number, row) in rows.iter().enumerate() {
        // A row without cells has nothing to compare.
        let Some(key) = row.first() else { continue };
        let at = *places.entry(key.to_string()).or_insert(runs.len());
        match runs.get_mut(at) {
            Some((_, run)) => run.push(number),
            None => runs.push((key, vec![number])),
        }
    }
    runs
}
