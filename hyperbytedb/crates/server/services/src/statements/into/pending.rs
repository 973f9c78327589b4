//! The points of the next write.
//!
//! A column of a table costs far more than a value, both here and in the storage engine. Consecutive series of a measurement
//! therefore share a table, unless their types differ, or the gaps for each other's fields would cost even more.

use points::{Batch, FieldColumn, Table, Values};

use super::namesakes::join_namesakes;
use super::rows::{ResultPoints, SeriesList};

/// What a column takes during a write, besides its values.
const COLUMN_BYTES: usize = 512;
/// What a series or a tag takes during a write, besides its text.
const TAG_BYTES: usize = 128;
/// A value or a gap, besides its text.
const CELL_BYTES: usize = 9;
/// The time and the series of a row.
const ROW_BYTES: usize = 12;

#[derive(Default)]
pub struct PendingPoints {
    tables: Vec<Table>,
    /// The last table. Its columns may be shorter than its times.
    open: Option<ResultPoints>,
    /// The series of `open`, which has none itself.
    open_series: SeriesList,
    bytes: usize,
    rows: usize,
}

impl PendingPoints {
    /// The approximate memory of the points.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn push(&mut self, mut points: ResultPoints) {
        if points.times.is_empty() {
            return;
        }

        let column_bytes = COLUMN_BYTES * points.field_count();
        let gap_bytes = self
            .open
            .as_ref()
            .and_then(|open| gap_bytes_if_appended(open, &points))
            .filter(|gap_bytes| *gap_bytes <= column_bytes);
        if gap_bytes.is_none() {
            self.complete_table();
        }
        self.bytes += point_bytes(&points) + gap_bytes.unwrap_or(column_bytes);
        self.rows += points.times.len();

        let indexes: Vec<u32> = std::mem::take(&mut points.series)
            .into_iter()
            .map(|tags| self.open_series.insert(tags))
            .collect();
        for index in &mut points.series_indexes {
            *index = indexes[*index as usize];
        }

        match &mut self.open {
            Some(open) => append_rows(open, points),
            None => self.open = Some(points),
        }
    }

    pub fn into_batch(mut self) -> Batch {
        self.complete_table();
        Batch {
            tables: self.tables,
        }
    }

    fn complete_table(&mut self) {
        let Some(open) = self.open.take() else {
            return;
        };

        let mut fields: Vec<FieldColumn> = open.fields.into_iter().flatten().collect();
        for field in &mut fields {
            pad(field, open.times.len());
        }
        self.tables.push(Table {
            measurement: open.measurement,
            series: std::mem::take(&mut self.open_series).into_vec(),
            series_indexes: open.series_indexes,
            times: open.times,
            fields: join_namesakes(fields),
        });
    }
}

/// The size of the series and the rows.
fn point_bytes(points: &ResultPoints) -> usize {
    let tag_bytes: usize = points
        .series
        .iter()
        .flat_map(|tags| &tags.0)
        .map(|(key, value)| TAG_BYTES + key.len() + value.len())
        .sum();
    let text_bytes: usize = points
        .fields
        .iter()
        .flatten()
        .map(|field| match &field.values {
            Values::String(texts) => texts.data.len(),
            _ => 0,
        })
        .sum();
    let row_bytes = ROW_BYTES + CELL_BYTES * points.field_count();

    TAG_BYTES * points.series.len() + tag_bytes + text_bytes + row_bytes * points.times.len()
}

/// The size of the gaps that each side would get for the fields of the other; `None` if they cannot share a table.
fn gap_bytes_if_appended(open: &ResultPoints, points: &ResultPoints) -> Option<usize> {
    if open.measurement != points.measurement || open.columns != points.columns {
        return None;
    }

    let mut gaps = 0;
    for pair in open.fields.iter().zip(&points.fields) {
        match pair {
            (Some(a), Some(b)) if a.field_type() != b.field_type() => return None,
            (Some(_), None) => gaps += points.times.len(),
            (None, Some(_)) => gaps += open.times.len(),
            _ => {}
        }
    }
    Some(gaps * CELL_BYTES)
}

fn append_rows(open: &mut ResultPoints, points: ResultPoints) {
    for (place, added) in open.fields.iter_mut().zip(points.fields) {
        let Some(added) = added else {
            continue;
        };
        let field = place.get_or_insert_with(|| FieldColumn {
            name: added.name.clone(),
            values: Values::new(added.field_type()),
            present: None,
        });
        pad(field, open.times.len());
        append_values(field, added);
    }
    open.series_indexes.extend(points.series_indexes);
    open.times.extend(points.times);
}

/// Appends gaps until the column has `rows` rows.
fn pad(field: &mut FieldColumn, rows: usize) {
    let len = field.values.len();
    if len < rows {
        field
            .present
            .get_or_insert_with(|| vec![true; len])
            .resize(rows, false);
        field.values.pad(rows);
    }
}

fn append_values(field: &mut FieldColumn, added: FieldColumn) {
    if field.present.is_some() || added.present.is_some() {
        let len = field.values.len();
        let added_present = added
            .present
            .unwrap_or_else(|| vec![true; added.values.len()]);
        field
            .present
            .get_or_insert_with(|| vec![true; len])
            .extend(added_present);
    }

    match (&mut field.values, added.values) {
        (Values::Float(values), Values::Float(more)) => values.extend(more),
        (Values::Integer(values), Values::Integer(more)) => values.extend(more),
        (Values::Unsigned(values), Values::Unsigned(more)) => values.extend(more),
        (Values::Boolean(values), Values::Boolean(more)) => values.extend(more),
        (Values::String(texts), Values::String(more)) => {
            for row in 0..more.len() {
                texts.push(more.get(row));
            }
        }
        _ => unreachable!("only columns of one type share a table"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use points::{DecodeOptions, decode};

    use super::*;

    fn lines(table: &Table) -> String {
        let mut text = Vec::new();
        for row in 0..table.rows() {
            table.write_row(row, &mut text).unwrap();
        }
        String::from_utf8(text).unwrap()
    }

    /// Pushes each input as a chunk with the columns `s` and `v`. Returns the numbers of series and rows of each table.
    fn table_sizes(inputs: &[&str]) -> Vec<(usize, usize)> {
        let mut pending = PendingPoints::default();
        let mut expected = String::new();
        for input in inputs {
            let table = decode(input.as_bytes(), &DecodeOptions::default())
                .batch
                .tables
                .remove(0);
            expected += &lines(&table);
            let field = |name| {
                table
                    .fields
                    .iter()
                    .find(|field| field.name == name)
                    .cloned()
            };
            pending.push(ResultPoints {
                fields: vec![field("s"), field("v")],
                measurement: table.measurement,
                columns: Arc::default(),
                series: table.series,
                series_indexes: table.series_indexes,
                times: table.times,
            });
        }

        let tables = pending.into_batch().tables;
        assert_eq!(tables.iter().map(lines).collect::<String>(), expected);
        tables
            .iter()
            .map(|table| (table.series.len(), table.rows()))
            .collect()
    }

    #[test]
    fn consecutive_series_share_a_table_until_the_measurement_or_a_type_changes() {
        let sizes = table_sizes(&[
            "m,host=a v=1 1",
            "m,host=b s=\"y\",v=2 1\nm,host=b v=3 2",
            "m,host=a s=\"z\" 2",
            "m,host=c s=\"x\",v=5i 1",
            "n,host=c s=\"x\",v=6i 1",
        ]);

        assert_eq!(sizes, [(2, 4), (1, 1), (1, 1)]);
    }

    #[test]
    fn long_series_does_not_get_gaps_for_the_field_of_another() {
        let long: String = (0..100)
            .map(|time| format!("m,host=a v=1 {time}\n"))
            .collect();

        assert_eq!(
            table_sizes(&[&long, "m,host=b s=\"x\" 1"]),
            [(1, 100), (1, 1)]
        );
    }
}
