//! Collects rows column by column.

use std::hash::BuildHasher;

use foldhash::quality::RandomState;
use hashbrown::HashTable;

use super::LineErrorKind;
use super::fields::{ParsedValue, unescape_string};
use crate::batch::{FieldColumn, FieldType, Table, TagSet, Values};

/// A table with at least this many columns looks them up in a hash index. Smaller tables use a linear search.
const MIN_COLUMNS_FOR_INDEX: usize = 12;

/// A table may hold this many cells (rows times columns), plus [`CELLS_PER_BYTE`] for each byte of its lines. Rows
/// with few fields in common are therefore spread over several tables, so that the memory spent on absent values stays
/// within a small multiple of the input size.
const BASE_CELLS: usize = 1024;
const CELLS_PER_BYTE: usize = 2;

/// A table under construction, with rows of one measurement.
pub(super) struct TableBuilder {
    pub(super) measurement: String,
    /// Counts the tables finished so far: an index into `series` is only valid within one generation.
    pub(super) generation: u32,
    series: Vec<TagSet>,
    series_indexes: Vec<u32>,
    times: Vec<i64>,
    columns: Vec<ColumnBuilder>,
    index: HashTable<u32>,
    /// The columns of the latest row in the order of its line.
    last_row_columns: Vec<u32>,
    /// The total length of the lines that the rows were parsed from.
    line_bytes: usize,
}

struct ColumnBuilder {
    name: String,
    /// The bytes `name=`, used to match the field in the next line; `None` if the name may need escaping.
    key_prefix: Option<Box<[u8]>>,
    values: Values,
    rows: usize,
    /// Which of the first `rows` rows have a value, as in [`FieldColumn`].
    present: Option<Vec<bool>>,
}

impl TableBuilder {
    pub(super) fn new(measurement: String) -> TableBuilder {
        TableBuilder {
            measurement,
            generation: 0,
            series: Vec::new(),
            series_indexes: Vec::new(),
            times: Vec::new(),
            columns: Vec::new(),
            index: HashTable::new(),
            last_row_columns: Vec::new(),
            line_bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Returns true if the table has any series, even one without a row.
    pub(super) fn has_series(&self) -> bool {
        !self.series.is_empty()
    }

    /// The columns that the next row probably has, with their `key=` prefixes.
    pub(super) fn key_prefixes(&self) -> impl Iterator<Item = (u32, Option<&[u8]>)> {
        self.last_row_columns
            .iter()
            .map(|&column| (column, self.columns[column as usize].key_prefix.as_deref()))
    }

    /// Whether the table can take another row of `field_count` fields from a line of `bytes` bytes.
    pub(super) fn has_capacity(&self, field_count: usize, bytes: usize) -> bool {
        let rows = self.times.len() + 1;
        let cells = rows.saturating_mul(self.columns.len() + field_count);
        let max_cells = BASE_CELLS + (self.line_bytes + bytes).saturating_mul(CELLS_PER_BYTE);
        let max_text_bytes = i32::MAX as usize - bytes.min(i32::MAX as usize);
        cells <= max_cells && self.line_bytes <= max_text_bytes
    }

    /// Adds a tag set that the table does not have yet, and returns its index.
    pub(super) fn add_series(&mut self, tags: TagSet) -> u32 {
        self.series.push(tags);
        self.series.len() as u32 - 1
    }

    /// The column of `name` and `field_type`, created if necessary. Only the name of a new column is checked for UTF-8.
    pub(super) fn get_or_create_column(
        &mut self,
        name: &[u8],
        field_type: FieldType,
        is_plain: bool,
        hasher: &RandomState,
    ) -> Result<u32, LineErrorKind> {
        let existing = if self.columns.len() < MIN_COLUMNS_FOR_INDEX {
            self.columns
                .iter()
                .position(|column| column.matches(name, field_type))
                .map(|index| index as u32)
        } else {
            self.index_columns(hasher);
            self.index
                .find(hasher.hash_one(name), |&index| {
                    self.columns[index as usize].matches(name, field_type)
                })
                .copied()
        };
        if let Some(column) = existing {
            return Ok(column);
        }

        let name = str::from_utf8(name).map_err(|_| LineErrorKind::InvalidUtf8)?;
        self.columns
            .push(ColumnBuilder::new(name, field_type, is_plain));
        Ok(self.columns.len() as u32 - 1)
    }

    /// Adds the new columns to the index.
    fn index_columns(&mut self, hasher: &RandomState) {
        for index in self.index.len()..self.columns.len() {
            let columns = &self.columns;
            let hash = |index: u32| hasher.hash_one(columns[index as usize].name.as_bytes());
            self.index
                .insert_unique(hash(index as u32), index as u32, |&index| hash(index));
        }
    }

    /// The name of `column`.
    pub(super) fn name(&self, column: u32) -> &str {
        &self.columns[column as usize].name
    }

    /// Whether `column` is of `field_type`.
    pub(super) fn has_type(&self, column: u32, field_type: FieldType) -> bool {
        self.columns[column as usize].values.field_type() == field_type
    }

    /// Sets a field of the row that [`end_row`](Self::end_row) will complete. `position` is its position in the line.
    /// The last of several values wins.
    pub(super) fn set(&mut self, position: usize, column: u32, value: &ParsedValue<'_>) {
        let row = self.times.len();
        self.columns[column as usize].set(row, value);
        match self.last_row_columns.get_mut(position) {
            Some(expected) => *expected = column,
            None => self.last_row_columns.push(column),
        }
    }

    /// Completes a row whose fields are set.
    pub(super) fn end_row(&mut self, series: u32, time: i64, bytes: usize) {
        self.series_indexes.push(series);
        self.times.push(time);
        self.line_bytes += bytes;
    }

    /// Returns the table collected so far and starts the next one.
    pub(super) fn finish(&mut self) -> Table {
        let rows = self.times.len();
        self.generation += 1;
        self.line_bytes = 0;
        self.last_row_columns.clear();
        self.index.clear();
        Table {
            measurement: self.measurement.clone(),
            series: std::mem::take(&mut self.series),
            series_indexes: std::mem::take(&mut self.series_indexes),
            times: std::mem::take(&mut self.times),
            fields: std::mem::take(&mut self.columns)
                .into_iter()
                .map(|column| column.finish(rows))
                .collect(),
        }
    }
}

impl ColumnBuilder {
    fn new(name: &str, field_type: FieldType, is_plain: bool) -> ColumnBuilder {
        ColumnBuilder {
            name: name.to_owned(),
            key_prefix: is_plain.then(|| [name.as_bytes(), b"="].concat().into_boxed_slice()),
            values: Values::new(field_type),
            rows: 0,
            present: None,
        }
    }

    fn matches(&self, name: &[u8], field_type: FieldType) -> bool {
        self.values.field_type() == field_type && self.name.as_bytes() == name
    }

    #[inline]
    fn set(&mut self, row: usize, value: &ParsedValue<'_>) {
        if self.rows > row {
            self.replace_last(value);
            return;
        }
        if self.rows < row {
            self.pad(row);
        }
        if let Some(present) = &mut self.present {
            present.push(true);
        }
        self.rows += 1;
        match (&mut self.values, value) {
            (Values::Float(values), ParsedValue::Float(value)) => values.push(*value),
            (Values::Integer(values), ParsedValue::Integer(value)) => values.push(*value),
            (Values::Unsigned(values), ParsedValue::Unsigned(value)) => values.push(*value),
            (Values::Boolean(values), ParsedValue::Boolean(value)) => values.push(*value),
            (Values::String(values), ParsedValue::String(value)) => {
                unescape_string(value, &mut values.data);
                values.end_row();
            }
            _ => debug_assert!(false, "a column was picked by its type"),
        }
    }

    fn replace_last(&mut self, value: &ParsedValue<'_>) {
        self.rows -= 1;
        if let Some(present) = &mut self.present {
            present.pop();
        }
        match &mut self.values {
            Values::Float(values) => values.truncate(self.rows),
            Values::Integer(values) => values.truncate(self.rows),
            Values::Unsigned(values) => values.truncate(self.rows),
            Values::Boolean(values) => values.truncate(self.rows),
            Values::String(values) => values.truncate(self.rows),
        }
        self.set(self.rows, value);
    }

    /// Appends absent values until there are `rows` rows.
    fn pad(&mut self, rows: usize) {
        self.present
            .get_or_insert_with(|| vec![true; self.rows])
            .resize(rows, false);
        self.values.pad(rows);
        self.rows = rows;
    }

    fn finish(mut self, rows: usize) -> FieldColumn {
        if self.rows < rows {
            self.pad(rows);
        }
        FieldColumn {
            name: self.name,
            values: self.values,
            present: self.present,
        }
    }
}

/// The type of the column for `value`.
pub(super) fn field_type(value: &ParsedValue<'_>) -> FieldType {
    match value {
        ParsedValue::Float(_) => FieldType::Float,
        ParsedValue::Integer(_) => FieldType::Integer,
        ParsedValue::Unsigned(_) => FieldType::Unsigned,
        ParsedValue::Boolean(_) => FieldType::Boolean,
        ParsedValue::String(_) => FieldType::String,
    }
}
