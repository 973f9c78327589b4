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
use super::spill::{Place, Spill};
use super::writer::{FieldColumn, FileSpec};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::PendingFile;
use crate::rows::{Column, ColumnId, Rows, Versions, data_type_of};
use crate::series::decode_key;

/// A group that takes too much memory is written if it has at least this many rows. A smaller one is moved to a scratch
/// file.
const ROWS_LEAST: usize = 65_536;

/// Consecutive rows of a file that are not written yet.
#[derive(Default)]
pub struct Group {
    /// The row of the file with which the group begins.
    pub first_row: u64,
    pub rows: usize,
    /// The series with rows in the group; the last one may continue after it.
    pub ranges: Vec<SeriesRange>,
    pieces: Vec<Piece>,
    /// The size of the columns in memory.
    bytes: usize,
    /// The size of each column, in memory or in the scratch file.
    column_bytes: HashMap<ColumnId, usize>,
    spill: Option<Spill>,
}

/// Rows as they were added.
struct Piece {
    times: Vec<i64>,
    versions: Versions,
    columns: HashMap<ColumnId, Held>,
}

/// The values of one column.
enum Held {
    Memory(Column),
    File {
        values: Place,
        value_versions: Option<Place>,
    },
}

/// The fill level of a group, which decides what happens to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fill {
    Small,
    /// The group takes too much memory but has few rows.
    Wide,
    Full,
}

impl Group {
    /// Starts the next group. A series may continue in it.
    pub fn next(&mut self) -> Self {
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
            columns.insert(column.id, Held::Memory(column));
        }
        self.pieces.push(Piece {
            times: rows.times,
            versions: rows.versions,
            columns,
        });
    }

    /// The fill level of the group, given its maximum number of rows and bytes of memory.
    pub fn fill(&self, rows_max: usize, bytes_max: usize) -> Fill {
        let largest = self.column_bytes.values().max().copied().unwrap_or(0);
        if self.rows >= rows_max || largest > bytes_max / 2 {
            Fill::Full
        } else if self.bytes <= bytes_max {
            Fill::Small
        } else if self.rows >= ROWS_LEAST {
            Fill::Full
        } else {
            Fill::Wide
        }
    }

    /// Moves its columns to a scratch file; each group has one at most.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn spill(&mut self, pending: &PendingFile) -> Result<()> {
        let fail =
            |error| StorageError::io("cannot write the scratch file for", pending.target(), error);
        let spill = match &mut self.spill {
            Some(spill) => spill,
            none => none.insert(Spill::new(pending.scratch()?)),
        };
        let held = self.pieces.iter_mut();
        for held in held.flat_map(|piece| piece.columns.values_mut()) {
            let Held::Memory(column) = held else {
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
            let (values, value_versions) = spilled.map_err(fail)?;
            *held = Held::File {
                values,
                value_versions,
            };
        }
        self.bytes = 0;
        Ok(())
    }

    fn read(&self, place: &Place) -> std::result::Result<ArrayRef, ParquetError> {
        let none = || io::Error::other("scratch file of the row group is missing");
        let read = self.spill.as_ref().ok_or_else(none);
        let read = read.and_then(|spill| spill.read(place));
        read.map_err(|error| ParquetError::External(Box::new(error)))
    }
}

/// The columns of a group, in the order of the file.
pub struct GroupColumns<'a> {
    spec: &'a FileSpec,
    group: &'a Group,
    /// The tags of each series of the group, with the number of its rows in the group.
    series: Vec<(HashMap<String, String>, usize)>,
}

impl<'a> GroupColumns<'a> {
    #[must_use]
    pub fn new(spec: &'a FileSpec, group: &'a Group) -> Self {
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
            series: match spec.tags.is_empty() {
                true => Vec::new(),
                false => {
                    let series = group.ranges.iter().map(tags_and_rows);
                    // The first series may have ended with the previous group.
                    series.filter(|(_, rows)| *rows > 0).collect()
                }
            },
        }
    }

    /// The column at an index.
    ///
    /// # Errors
    /// When there is no such column, or its part in the scratch file cannot be read.
    pub fn column(&self, at: usize) -> std::result::Result<ArrayRef, ParquetError> {
        let Some(at) = at.checked_sub(1) else {
            return Ok(self.times());
        };
        if let Some(tag) = self.spec.tags.get(at) {
            let values = self.series.iter().map(|(tags, rows)| {
                let value = tags.get(tag.key()).map_or("", String::as_str);
                (value, *rows)
            });
            return Ok(tag_array(values));
        }
        let at = at - self.spec.tags.len();
        if let Some(field) = self.spec.fields.get(at) {
            return self.values(field);
        }
        let Some(at) = (at - self.spec.fields.len()).checked_sub(1) else {
            return Ok(self.row_versions());
        };
        let mut fields = self.spec.fields.iter().filter(|field| field.value_versions);
        match fields.nth(at) {
            Some(field) => self.value_versions(field),
            None => Err(ParquetError::General(format!("no column {at}"))),
        }
    }

    fn times(&self) -> ArrayRef {
        let mut times = Vec::with_capacity(self.group.rows);
        for piece in &self.group.pieces {
            times.extend_from_slice(&piece.times);
        }
        Arc::new(TimestampNanosecondArray::from(times).with_timezone("UTC"))
    }

    fn values(&self, field: &FieldColumn) -> std::result::Result<ArrayRef, ParquetError> {
        let data_type = data_type_of(field.definition.field_type);
        let pieces = self.group.pieces.iter();
        let arrays = pieces.map(|piece| match piece.columns.get(&field.id) {
            Some(Held::Memory(column)) => Ok(column.values.clone()),
            Some(Held::File { values, .. }) => self.group.read(values),
            None => Ok(new_null_array(&data_type, piece.times.len())),
        });
        let arrays: Vec<ArrayRef> = arrays.collect::<std::result::Result<_, _>>()?;
        if let [array] = arrays.as_slice() {
            return Ok(array.clone());
        }
        let arrays: Vec<_> = arrays.iter().map(AsRef::as_ref).collect();
        Ok(concat(&arrays)?)
    }

    fn row_versions(&self) -> ArrayRef {
        let mut all = Vec::with_capacity(self.group.rows);
        for piece in &self.group.pieces {
            match &piece.versions {
                Versions::One(version) => all.extend(piece.times.iter().map(|_| version.0)),
                Versions::Each(versions) => all.extend(versions.iter().map(|version| version.0)),
            }
        }
        Arc::new(UInt64Array::from(all))
    }

    fn value_versions(&self, field: &FieldColumn) -> std::result::Result<ArrayRef, ParquetError> {
        let mut all: Vec<Option<u64>> = Vec::with_capacity(self.group.rows);
        // Zero if a value has the version of its row.
        let own = |version: u64| (version != Version::ZERO.0).then_some(version);
        for piece in &self.group.pieces {
            match piece.columns.get(&field.id) {
                Some(Held::Memory(Column {
                    value_versions: Some(versions),
                    ..
                })) => all.extend(versions.iter().map(|version| own(version.0))),
                Some(Held::File {
                    value_versions: Some(place),
                    ..
                }) => {
                    let versions = self.group.read(place)?;
                    let versions = versions.as_primitive::<UInt64Type>().values();
                    all.extend(versions.iter().map(|version| own(*version)));
                }
                _ => all.resize(all.len() + piece.times.len(), None),
            }
        }
        Ok(Arc::new(UInt64Array::from(all)))
    }
}
