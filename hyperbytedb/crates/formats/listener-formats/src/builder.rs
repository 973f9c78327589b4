//! Combines points and small batches into one batch, to avoid one write per line or datagram.
//!
//! The result has the form that the line protocol decoder produces. Each measurement has one open table, to which rows
//! are appended in the order of their arrival, so the last value for a series, time and field wins. A row takes a cell
//! in every column of its table. If too many cells would be empty, the measurement gets a new table, which comes later
//! in the batch.
//!
//! Without templates, every Graphite name is a measurement, and a batch has thousands of tables with one row each. The
//! hash indexes therefore belong to the builder and not to the tables, and they hold positions, not copies of names.

mod column;
mod point;

#[cfg(test)]
mod tests;

use std::hash::{BuildHasher, Hash, Hasher};
use std::net::IpAddr;
use std::ops::Range;

use foldhash::quality::RandomState;
use hashbrown::HashTable;
use points::{Batch, FieldColumn, FieldType, Table, TagSet, Values};

pub use point::PointError;
pub(crate) use point::TIME_KEY;

/// A table may have this many cells (rows times columns), plus [`CELLS_PER_VALUE`] for each value in it.
const BASE_CELLS: usize = 1024;
const CELLS_PER_VALUE: usize = 32;

/// The approximate memory of each part of a batch, without its text but with its index entry and smallest allocations.
const TABLE_BYTES: usize = 512;
const COLUMN_BYTES: usize = 192;
const SERIES_BYTES: usize = 64;
const TAG_BYTES: usize = 64;
const ROW_BYTES: usize = 12;
const CELL_BYTES: usize = 9;

/// Collects points.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    tables: Vec<Table>,
    /// For each table, the number of cells that have a value.
    value_counts: Vec<usize>,
    hasher: RandomState,
    /// The open table of each measurement.
    table_index: HashTable<IndexEntry>,
    series_index: HashTable<IndexEntry>,
    column_index: HashTable<IndexEntry>,
    points: usize,
    bytes: usize,
    /// Where the points come from that are being added.
    sender: Option<IpAddr>,
    sender_rows: Vec<SenderRows>,
}

/// Consecutive rows of a batch that have one sender.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SenderRows {
    pub sender: IpAddr,
    /// The position of their table in the batch.
    pub table: usize,
    pub rows: Range<usize>,
}

/// A table, or a series or column of a table.
#[derive(Debug, Clone, Copy)]
struct IndexEntry {
    hash: u64,
    table: usize,
    /// The position of the series or column in the table.
    position: usize,
}

/// The size of what is about to be appended to a table.
#[derive(Debug, Clone, Copy)]
struct Addition {
    rows: usize,
    columns: usize,
    values: usize,
}

impl BatchBuilder {
    /// The number of points collected so far.
    pub fn points(&self) -> usize {
        self.points
    }

    /// The approximate memory that the points take once they are a batch.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Notes that the points which are added next come from this address.
    pub fn set_sender(&mut self, sender: IpAddr) {
        self.sender = Some(sender);
    }

    /// Like [`BatchBuilder::take`], and also returns who has sent which rows.
    pub fn take_with_senders(&mut self) -> (Batch, Vec<SenderRows>) {
        let sender_rows = std::mem::take(&mut self.sender_rows);
        (self.take(), sender_rows)
    }

    /// Appends a point whose fields are floats. Tags must be sorted by key, and none may be empty. As in line protocol,
    /// a field named `time` is left out, and of two fields with the same name the last wins.
    ///
    /// # Errors
    /// When the point cannot be stored. The builder is then unchanged.
    pub fn add_point<T: AsRef<str>>(
        &mut self,
        measurement: &str,
        tags: &[(T, T)],
        time_ns: i64,
        fields: &[(&str, f64)],
    ) -> Result<(), PointError> {
        point::validate(measurement, tags, time_ns, fields)?;
        let addition = Addition {
            rows: 1,
            columns: fields.len(),
            values: fields.len(),
        };
        let table = self.open_table(measurement, addition);
        let series = self.find_or_add_series(table, tags);
        let row = self.tables[table].rows();
        for (name, value) in fields.iter().filter(|(name, _)| *name != TIME_KEY) {
            let column = self.find_or_add_column(table, name, FieldType::Float);
            column::set_float(column, row, *value);
        }
        self.append_rows(table, [series], &[time_ns]);
        Ok(())
    }

    /// Appends all points of a batch.
    pub fn add(&mut self, batch: Batch) {
        for other in batch.tables {
            let addition = Addition {
                rows: other.rows(),
                columns: other.fields.len(),
                values: other.fields.iter().map(column::value_count).sum(),
            };
            let table = self.open_table(&other.measurement, addition);
            let series = other.series.iter();
            let series: Vec<u32> = series
                .map(|tags| self.find_or_add_series(table, &tags.0))
                .collect();
            let first_row = self.tables[table].rows();
            for field in other.fields {
                if let Values::String(strings) = &field.values {
                    self.bytes += strings.data.len();
                }
                let column = self.find_or_add_column(table, &field.name, field.field_type());
                column::append(column, first_row, field);
            }
            let row_series = other.series_indexes.iter();
            let row_series = row_series.map(|index| series[*index as usize]);
            self.append_rows(table, row_series, &other.times);
        }
    }

    /// Returns all points as one batch and resets the builder.
    pub fn take(&mut self) -> Batch {
        let mut tables = std::mem::take(self).tables;
        for table in &mut tables {
            for field in &mut table.fields {
                column::pad(field, table.times.len());
            }
        }
        Batch { tables }
    }

    /// Returns the table of `measurement` that takes the addition.
    fn open_table(&mut self, measurement: &str, addition: Addition) -> usize {
        let hash = self.hasher.hash_one(measurement);
        let new_table = self.tables.len();
        let is_match = |entry: &IndexEntry| self.tables[entry.table].measurement == measurement;
        if let Some(entry) = self.table_index.find_mut(hash, is_match) {
            let table = &self.tables[entry.table];
            let values = self.value_counts[entry.table] + addition.values;
            // This assumes the worst case, in which all columns are new.
            let cells = (table.rows() + addition.rows) * (table.fields.len() + addition.columns);
            if cells <= BASE_CELLS + values * CELLS_PER_VALUE {
                self.value_counts[entry.table] = values;
                return entry.table;
            }
            entry.table = new_table;
        } else {
            insert(&mut self.table_index, hash, new_table, 0);
        }
        self.tables.push(Table {
            measurement: measurement.to_owned(),
            ..Table::default()
        });
        self.value_counts.push(addition.values);
        self.bytes += TABLE_BYTES + measurement.len();
        new_table
    }

    fn find_or_add_series<T: AsRef<str>>(&mut self, table: usize, tags: &[(T, T)]) -> u32 {
        let mut hasher = self.hasher.build_hasher();
        table.hash(&mut hasher);
        borrow_tags(tags).for_each(|tag| tag.hash(&mut hasher));
        let hash = hasher.finish();
        let series = &mut self.tables[table].series;
        let is_match = |entry: &IndexEntry| {
            entry.table == table && borrow_tags(&series[entry.position].0).eq(borrow_tags(tags))
        };
        if let Some(entry) = self.series_index.find(hash, is_match) {
            return entry.position as u32;
        }
        let position = series.len();
        insert(&mut self.series_index, hash, table, position);
        let owned = borrow_tags(tags).map(|(key, value)| (key.to_owned(), value.to_owned()));
        series.push(TagSet(owned.collect()));
        let tag_bytes = borrow_tags(tags).map(|(key, value)| TAG_BYTES + key.len() + value.len());
        self.bytes += SERIES_BYTES + tag_bytes.sum::<usize>();
        position as u32
    }

    fn find_or_add_column(
        &mut self,
        table: usize,
        name: &str,
        field_type: FieldType,
    ) -> &mut FieldColumn {
        let hash = self.hasher.hash_one((table, name, field_type));
        let Table { fields, times, .. } = &mut self.tables[table];
        let is_match = |entry: &IndexEntry| {
            entry.table == table
                && fields[entry.position].name == name
                && fields[entry.position].field_type() == field_type
        };
        if let Some(entry) = self.column_index.find(hash, is_match) {
            return &mut fields[entry.position];
        }
        let position = fields.len();
        insert(&mut self.column_index, hash, table, position);
        fields.push(FieldColumn {
            name: name.to_owned(),
            values: Values::new(field_type),
            present: None,
        });
        self.bytes += COLUMN_BYTES + name.len() + times.len() * CELL_BYTES;
        &mut fields[position]
    }

    fn note_sender(&mut self, table: usize, row_count: usize) {
        let Some(sender) = self.sender else {
            return;
        };

        let start = self.tables[table].rows();
        let rows = start..start + row_count;
        match self.sender_rows.last_mut() {
            Some(last) if last.sender == sender && last.table == table => last.rows.end = rows.end,
            _ => {
                self.sender_rows.push(SenderRows {
                    sender,
                    table,
                    rows,
                });
                self.bytes += size_of::<SenderRows>();
            }
        }
    }

    /// Completes rows whose fields are set.
    fn append_rows(&mut self, table: usize, series: impl IntoIterator<Item = u32>, times: &[i64]) {
        self.note_sender(table, times.len());

        let table = &mut self.tables[table];
        table.series_indexes.extend(series);
        table.times.extend_from_slice(times);
        self.points += times.len();
        self.bytes += times.len() * (ROW_BYTES + table.fields.len() * CELL_BYTES);
    }
}

fn insert(index: &mut HashTable<IndexEntry>, hash: u64, table: usize, position: usize) {
    let entry = IndexEntry {
        hash,
        table,
        position,
    };
    index.insert_unique(hash, entry, |entry| entry.hash);
}

fn borrow_tags<T: AsRef<str>>(tags: &[(T, T)]) -> impl Iterator<Item = (&str, &str)> {
    tags.iter()
        .map(|(key, value)| (key.as_ref(), value.as_ref()))
}
