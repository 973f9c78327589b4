//! The rows of a row group that is not written yet, by column.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::UInt64Type;
use arrow_array::{ArrayRef, TimestampNanosecondArray, UInt64Array, new_null_array};
use arrow_select::concat::concat;
use parquet::errors::ParquetError;

use super::row_group::tag_array;
use super::series_ranges::SeriesRange;
use super::spill::{SpillFile, SpillLocation};
use super::writer::{FieldColumn, FileSpec};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::PendingFile;
use crate::rows::{Column, ColumnId, Rows, Versions, arrow_type};
use crate::series::decode_key;

/// When a row group uses too much memory, it is written out if it has at least this many rows. Otherwise its columns
/// are spilled to a scratch file.
const MIN_GROUP_ROWS: usize = 65_536;

/// Consecutive rows of a file that are not written yet.
#[derive(Default)]
pub struct RowGroupBuffer {
    /// The first row of the group, numbered within the file.
    pub first_row: u64,
    pub rows: usize,
    /// The series with rows in the group; the last one may continue after it.
    pub ranges: Vec<SeriesRange>,
    batches: Vec<BufferedBatch>,
    /// The size of the columns in memory.
    bytes: usize,
    /// The size of each column, in memory or in the scratch file.
    column_bytes: HashMap<ColumnId, usize>,
    spill: Option<SpillFile>,
}

/// The rows added by one call to `push`.
struct BufferedBatch {
    times: Vec<i64>,
    versions: Versions,
    columns: HashMap<ColumnId, BufferedColumn>,
}

/// The values of one column.
enum BufferedColumn {
    Memory(Column),
    Spilled {
        values: SpillLocation,
        value_versions: Option<SpillLocation>,
    },
}

/// The fill level of a group, which decides what happens to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FillLevel {
    NotFull,
    /// The group takes too much memory but has few rows.
    NeedsSpill,
    Full,
}

impl RowGroupBuffer {
    /// Starts the next group. The last series is carried over, because it may continue in the new group.
    pub fn next_group(&mut self) -> Self {
        Self {
            first_row: self.first_row + self.rows as u64,
            ranges: self.ranges.pop().into_iter().collect(),
            ..Self::default()
        }
    }

    /// Adds rows.
    pub fn push(&mut self, rows: Rows) {
        self.rows += rows.len();
        let mut columns = HashMap::with_capacity(rows.columns.len());
        for column in rows.columns {
            let values = column.values.to_data();
            let mut bytes = values.get_slice_memory_size().unwrap_or(0);
            bytes += column.value_versions.as_ref().map_or(0, Vec::len) * size_of::<Version>();
            self.bytes += bytes;
            *self.column_bytes.entry(column.id).or_default() += bytes;
            columns.insert(column.id, BufferedColumn::Memory(column));
        }
        self.batches.push(BufferedBatch {
            times: rows.times,
            versions: rows.versions,
            columns,
        });
    }

    /// The fill level of the group, given its maximum number of rows and bytes of memory.
    pub fn fill_level(&self, max_rows: usize, max_bytes: usize) -> FillLevel {
        let largest = self.column_bytes.values().max().copied().unwrap_or(0);
        if self.rows >= max_rows || largest > max_bytes / 2 {
            FillLevel::Full
        } else if self.bytes <= max_bytes {
            FillLevel::NotFull
        } else if self.rows >= MIN_GROUP_ROWS {
            FillLevel::Full
        } else {
            FillLevel::NeedsSpill
        }
    }

    /// Moves the group's columns to its scratch file, which is created on first use.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn spill(&mut self, pending: &PendingFile) -> Result<()> {
        let io_error =
            |error| StorageError::io("cannot write the scratch file for", pending.target(), error);
        let spill = match &mut self.spill {
            Some(spill) => spill,
            slot => slot.insert(SpillFile::new(pending.scratch_file()?)),
        };
        let batches = self.batches.iter_mut();
        for buffered in batches.flat_map(|batch| batch.columns.values_mut()) {
            let BufferedColumn::Memory(column) = buffered else {
                continue;
            };
            let versions = column.value_versions.take().map(|versions| {
                let versions = versions.iter().map(|version| version.0);
                Arc::new(UInt64Array::from_iter_values(versions)) as ArrayRef
            });
            let spilled = spill.push(&column.values).and_then(|values| {
                let value_versions = versions.map(|versions| spill.push(&versions));
                Ok((values, value_versions.transpose()?))
            });
            let (values, value_versions) = spilled.map_err(io_error)?;
            *buffered = BufferedColumn::Spilled {
                values,
                value_versions,
            };
        }
        self.bytes = 0;
        Ok(())
    }

    fn read(&self, location: &SpillLocation) -> std::result::Result<ArrayRef, ParquetError> {
        let missing_spill = || io::Error::other("scratch file of the row group is missing");
        let spill = self.spill.as_ref().ok_or_else(missing_spill);
        let result = spill.and_then(|spill| spill.read(location));
        result.map_err(|error| ParquetError::External(Box::new(error)))
    }
}

/// The columns of a group, in the order of the file.
pub struct GroupColumns<'a> {
    spec: &'a FileSpec,
    group: &'a RowGroupBuffer,
    /// The tags of each series of the group, with the number of its rows in the group.
    series: Vec<(HashMap<String, String>, usize)>,
}

impl<'a> GroupColumns<'a> {
    #[must_use]
    pub fn new(spec: &'a FileSpec, group: &'a RowGroupBuffer) -> Self {
        let tags_and_rows = |range: &SeriesRange| {
            let rows = range.first_row + range.rows - range.first_row.max(group.first_row);
            (
                decode_key(&range.key).0.into_iter().collect(),
                rows as usize,
            )
        };
        Self {
            spec,
            group,
            series: if spec.tags.is_empty() {
                Vec::new()
            } else {
                let series = group.ranges.iter().map(tags_and_rows);
                // The first series may have ended with the previous group.
                series.filter(|(_, rows)| *rows > 0).collect()
            },
        }
    }

    /// The column at an index.
    ///
    /// # Errors
    /// When there is no such column, or its part in the scratch file cannot be read.
    pub fn column(&self, index: usize) -> std::result::Result<ArrayRef, ParquetError> {
        let Some(index) = index.checked_sub(1) else {
            return Ok(self.times());
        };
        if let Some(tag) = self.spec.tags.get(index) {
            let values = self.series.iter().map(|(tags, rows)| {
                let value = tags.get(tag.key()).map_or("", String::as_str);
                (value, *rows)
            });
            return Ok(tag_array(values));
        }
        let index = index - self.spec.tags.len();
        if let Some(field) = self.spec.fields.get(index) {
            return self.values(field);
        }
        let Some(index) = (index - self.spec.fields.len()).checked_sub(1) else {
            return Ok(self.row_versions());
        };
        let mut fields = self.spec.fields.iter().filter(|field| field.value_versions);
        match fields.nth(index) {
            Some(field) => self.value_versions(field),
            None => Err(ParquetError::General(format!("no column {index}"))),
        }
    }

    fn times(&self) -> ArrayRef {
        let mut times = Vec::with_capacity(self.group.rows);
        for batch in &self.group.batches {
            times.extend_from_slice(&batch.times);
        }
        Arc::new(TimestampNanosecondArray::from(times).with_timezone("UTC"))
    }

    fn values(&self, field: &FieldColumn) -> std::result::Result<ArrayRef, ParquetError> {
        let data_type = arrow_type(field.definition.field_type);
        let batches = self.group.batches.iter();
        let arrays = batches.map(|batch| match batch.columns.get(&field.id) {
            Some(BufferedColumn::Memory(column)) => Ok(column.values.clone()),
            Some(BufferedColumn::Spilled { values, .. }) => self.group.read(values),
            None => Ok(new_null_array(&data_type, batch.times.len())),
        });
        let arrays: Vec<ArrayRef> = arrays.collect::<std::result::Result<_, _>>()?;
        if let [array] = arrays.as_slice() {
            return Ok(array.clone());
        }
        let arrays: Vec<_> = arrays.iter().map(AsRef::as_ref).collect();
        Ok(concat(&arrays)?)
    }

    fn row_versions(&self) -> ArrayRef {
        let mut row_versions = Vec::with_capacity(self.group.rows);
        for batch in &self.group.batches {
            match &batch.versions {
                Versions::Uniform(version) => {
                    row_versions.extend(batch.times.iter().map(|_| version.0));
                }
                Versions::PerRow(versions) => {
                    row_versions.extend(versions.iter().map(|version| version.0));
                }
            }
        }
        Arc::new(UInt64Array::from(row_versions))
    }

    fn value_versions(&self, field: &FieldColumn) -> std::result::Result<ArrayRef, ParquetError> {
        let mut value_versions: Vec<Option<u64>> = Vec::with_capacity(self.group.rows);
        // A version of zero means that the value has the version of its row. It is stored as null.
        let non_zero = |version: u64| (version != Version::ZERO.0).then_some(version);
        for batch in &self.group.batches {
            match batch.columns.get(&field.id) {
                Some(BufferedColumn::Memory(Column {
                    value_versions: Some(versions),
                    ..
                })) => value_versions.extend(versions.iter().map(|version| non_zero(version.0))),
                Some(BufferedColumn::Spilled {
                    value_versions: Some(location),
                    ..
                }) => {
                    let versions = self.group.read(location)?;
                    let versions = versions.as_primitive::<UInt64Type>().values();
                    value_versions.extend(versions.iter().map(|version| non_zero(*version)));
                }
                _ => value_versions.resize(value_versions.len() + batch.times.len(), None),
            }
        }
        Ok(Arc::new(UInt64Array::from(value_versions)))
    }
}
