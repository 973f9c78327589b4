//! The rows of a row group that is not written yet, by column.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, TimestampNanosecondArray, UInt64Array, new_empty_array};
use arrow_schema::{ArrowError, DataType};
use arrow_select::concat::concat;
use parquet::errors::ParquetError;

use super::row_group::tag_array;
use super::series_ranges::SeriesRange;
use super::spill::{SpillFile, SpilledValues};
use super::writer::{FieldColumn, FileSpec};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::PendingFile;
use crate::rows::values::{ColumnValues, are_sparse};
use crate::rows::{Column, ColumnId, Rows, Versions, arrow_type};
use crate::series::tag_pairs;

/// When a row group uses too much memory, it is written out if it has at least this many rows. Otherwise its columns
/// are spilled to a scratch file.
const MIN_GROUP_ROWS: usize = 65_536;
/// What a column of a batch takes besides its values, which is most of a sparse one.
const COLUMN_OVERHEAD_BYTES: usize = 512;
/// The memory that the series of a group may take, if the limit of its columns lies between these. The lower bound keeps
/// the groups of a compaction with many outputs from becoming tiny.
const MIN_SERIES_BYTES: usize = 1 << 20;
const MAX_SERIES_BYTES: usize = 16 << 20;

/// Consecutive rows of a file that are not written yet.
#[derive(Default)]
pub struct RowGroupBuffer {
    /// The first row of the group, numbered within the file.
    pub first_row: u64,
    pub rows: usize,
    /// The series with rows in the group; the last one may continue after it.
    pub ranges: Vec<SeriesRange>,
    /// The size of the series that begin in the group, with the tags that [`GroupColumns`] will list for them.
    series_bytes: usize,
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

/// One field of a batch.
struct BufferedColumn {
    values: BufferedValues,
    /// The versions that differ from their row's.
    value_versions: Option<BufferedValues>,
}

enum BufferedValues {
    Memory(ColumnValues),
    Spilled(SpilledValues),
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

    /// Adds a series that begins in this group.
    pub fn push_series(&mut self, range: SeriesRange) {
        let tag_bytes = tag_pairs(&range.key).count() * size_of::<Tag<'_>>();
        self.series_bytes +=
            size_of::<SeriesRange>() + range.key.len() + size_of::<SeriesTags<'_>>() + tag_bytes;
        self.ranges.push(range);
    }

    /// Returns true if another series may begin in the group, given its maximum bytes of memory. Series cannot be spilled.
    pub fn has_room_for_series(&self, max_bytes: usize) -> bool {
        self.series_bytes < max_bytes.clamp(MIN_SERIES_BYTES, MAX_SERIES_BYTES)
    }

    /// Adds rows.
    pub fn push(&mut self, rows: Rows) {
        self.rows += rows.len();
        let mut columns = HashMap::with_capacity(rows.columns.len());
        for column in rows.columns {
            let value_versions = own_versions(&column);
            let bytes = column.values.data_bytes()
                + value_versions.as_ref().map_or(0, ColumnValues::data_bytes);
            self.bytes += bytes + COLUMN_OVERHEAD_BYTES;
            *self.column_bytes.entry(column.id).or_default() += bytes;

            let buffered = BufferedColumn {
                values: BufferedValues::Memory(column.values),
                value_versions: value_versions.map(BufferedValues::Memory),
            };
            columns.insert(column.id, buffered);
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
        for column in batches.flat_map(|batch| batch.columns.values_mut()) {
            for buffered in std::iter::once(&mut column.values).chain(&mut column.value_versions) {
                if let BufferedValues::Memory(values) = buffered {
                    let spilled = spill.push_values(values).map_err(io_error)?;
                    *buffered = BufferedValues::Spilled(spilled);
                }
            }
        }
        self.bytes = 0;
        Ok(())
    }

    fn load(&self, buffered: &BufferedValues) -> io::Result<ColumnValues> {
        match (buffered, &self.spill) {
            (BufferedValues::Memory(values), _) => Ok(values.clone()),
            (BufferedValues::Spilled(spilled), Some(spill)) => spill.read_values(spilled),
            (BufferedValues::Spilled(_), None) => {
                Err(io::Error::other("scratch file of the row group is missing"))
            }
        }
    }
}

/// The versions of those values that do not have their row's, as they are stored; `None` if there are none.
fn own_versions(column: &Column) -> Option<ColumnValues> {
    let by_entry = column.value_versions.as_ref()?;
    let mut rows = Vec::new();
    let mut versions = Vec::new();
    column.values.visit(0..column.values.len(), |row, entry| {
        if by_entry[entry] != Version::ZERO {
            rows.push(row as u32);
            versions.push(by_entry[entry].0);
        }
    });

    if rows.is_empty() {
        return None;
    }
    let versions = Arc::new(UInt64Array::from(versions));
    Some(ColumnValues::from_present(
        versions,
        rows,
        column.values.len(),
    ))
}

/// The columns of a group, in the order of the file.
pub struct GroupColumns<'a> {
    spec: &'a FileSpec,
    group: &'a RowGroupBuffer,
    series: Vec<SeriesTags<'a>>,
}

/// A key and its value.
type Tag<'a> = (Cow<'a, str>, Cow<'a, str>);
/// The tags of a series, sorted by key, and the number of its rows in the group.
type SeriesTags<'a> = (Box<[Tag<'a>]>, usize);

impl<'a> GroupColumns<'a> {
    #[must_use]
    pub fn new(spec: &'a FileSpec, group: &'a RowGroupBuffer) -> Self {
        let tags_and_rows = |range: &'a SeriesRange| {
            let rows = range.first_row + range.rows - range.first_row.max(group.first_row);
            (tag_pairs(&range.key).collect(), rows as usize)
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
    pub fn column(&self, index: usize) -> std::result::Result<ColumnValues, ParquetError> {
        let Some(index) = index.checked_sub(1) else {
            return Ok(self.times().into());
        };
        if let Some(tag) = self.spec.tags.get(index) {
            let values = self.series.iter().map(|(tags, rows)| {
                let position = tags.binary_search_by_key(&tag.key(), |(key, _)| key);
                (position.map_or("", |position| &tags[position].1), *rows)
            });
            return Ok(tag_array(values).into());
        }
        let index = index - self.spec.tags.len();
        if let Some(field) = self.spec.fields.get(index) {
            let data_type = arrow_type(field.definition.field_type);
            return self.concat(field, &data_type, |column| Some(&column.values));
        }
        let Some(index) = (index - self.spec.fields.len()).checked_sub(1) else {
            return Ok(self.row_versions().into());
        };
        let mut fields = self.spec.fields.iter().filter(|field| field.value_versions);
        match fields.nth(index) {
            Some(field) => self.concat(field, &DataType::UInt64, |column| {
                column.value_versions.as_ref()
            }),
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

    /// Joins what `select` takes from a field in each batch.
    fn concat(
        &self,
        field: &FieldColumn,
        data_type: &DataType,
        select: fn(&BufferedColumn) -> Option<&BufferedValues>,
    ) -> std::result::Result<ColumnValues, ParquetError> {
        let mut parts = Vec::with_capacity(self.group.batches.len());
        for batch in &self.group.batches {
            parts.push(match batch.columns.get(&field.id).and_then(select) {
                Some(buffered) => self.group.load(buffered)?,
                None => {
                    ColumnValues::sparse(new_empty_array(data_type), Vec::new(), batch.times.len())
                }
            });
        }

        Ok(concat_values(&parts)?)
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
}

/// The rows of all parts, of which there must be at least one.
fn concat_values(parts: &[ColumnValues]) -> std::result::Result<ColumnValues, ArrowError> {
    if let [only] = parts {
        return Ok(only.clone());
    }
    let join = |array: fn(&ColumnValues) -> ArrayRef| {
        let arrays: Vec<ArrayRef> = parts.iter().map(array).collect();
        let arrays: Vec<&dyn Array> = arrays.iter().map(AsRef::as_ref).collect();
        concat(&arrays)
    };

    let value_count = parts.iter().map(ColumnValues::value_count).sum();
    let row_count = parts.iter().map(ColumnValues::len).sum();
    if !are_sparse(value_count, row_count) {
        return Ok(join(ColumnValues::to_array)?.into());
    }

    let mut rows = Vec::with_capacity(value_count);
    let mut first_row = 0;
    for part in parts {
        rows.extend(part.present_rows().iter().map(|row| first_row + row));
        first_row += part.len() as u32;
    }
    Ok(ColumnValues::sparse(
        join(ColumnValues::present_values)?,
        rows,
        row_count,
    ))
}
