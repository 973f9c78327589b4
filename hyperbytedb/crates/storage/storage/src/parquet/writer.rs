//! Writes a data file series by series. The rows in memory form one row group.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::File;
use std::io::BufWriter;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use arrow_schema::{DataType, Field, Schema, TimeUnit};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::writer::SerializedFileWriter;
use points::TimeSpan;
use serde::Serialize;

use super::encoding::Effort;
use super::intervals::IntervalsEncoder;
use super::origin::FileOrigin;
use super::page_layout;
use super::presence::PartitionPresence;
use super::row_group::{self, FileSchemas};
use super::series_ranges::{SeriesEncoder, SeriesRange};
use super::write_buffer::{FillLevel, GroupColumns, RowGroupBuffer};
use super::{COLUMNS_KEY, INTERVALS_KEY, ORIGIN_KEY, ROW_GROUP_ROWS, SERIES_KEY, VERSIONS_KEY};
use crate::catalog::file::{
    FileEntry, VERSION_COLUMN, renamed_tags, tag_column, value_version_column,
};
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::{ChecksumWriter, LocalStore, PendingFile};
use crate::rows::{ColumnId, Rows, arrow_type};
use crate::series::{SeriesId, tag_pairs};

/// The description of a new file.
pub struct FileSpec {
    pub id: u64,
    /// The path below the data directory.
    pub path: String,
    /// The columns in which rows may have a value, sorted by id.
    pub fields: Vec<FieldColumn>,
    /// The tags that series may have.
    pub tags: Vec<TagColumn>,
    /// Whether to store the version of each row. This is needed if the rows may be merged with older or newer ones.
    pub keep_versions: bool,
    /// The number of rows in a row group.
    pub group_rows: usize,
    /// The approximate memory that the columns of a row group may take, in bytes. It also bounds that of its series.
    pub group_bytes: usize,
    pub effort: Effort,
    /// Deletes with sequence numbers up to this one were applied to the rows.
    pub clean_seq: u64,
    /// The length of a partition in nanoseconds, if the file may span several.
    pub partition_ns: Option<i64>,
    /// Without one, the file is never taken for a copy.
    pub origin: Option<FileOrigin>,
}

/// A field of a file.
pub struct FieldColumn {
    pub id: ColumnId,
    pub definition: ColumnDef,
    /// Whether values may have versions that differ from their row's.
    pub value_versions: bool,
}

/// A tag of a file, and its column.
pub struct TagColumn {
    key: String,
    column: String,
}

impl TagColumn {
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }
}

/// Assigns a column name to each tag key, avoiding the names that the table's field `columns` use.
#[must_use]
pub fn tag_columns(keys: BTreeSet<String>, columns: &[ColumnDef]) -> Vec<TagColumn> {
    let keys: Vec<String> = keys.into_iter().collect();
    let mut renamed = renamed_tags(&keys, columns);
    let column = |key: String| TagColumn {
        column: renamed.remove(&key).unwrap_or_else(|| tag_column(&key)),
        key,
    };
    keys.into_iter().map(column).collect()
}

/// Collects the tag keys of the given series.
pub fn tag_keys(
    series: impl Iterator<Item = SeriesId>,
    series_key: &dyn Fn(SeriesId) -> Vec<u8>,
) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for series in series {
        for (key, _) in tag_pairs(&series_key(series)) {
            if !keys.contains(key.as_ref()) {
                keys.insert(key.into_owned());
            }
        }
    }
    keys
}

/// The rows of a file, and its name.
pub struct FileContents<'a> {
    pub id: u64,
    /// The path below the data directory.
    pub path: String,
    /// Sorted by series key, then by time.
    pub rows: &'a Rows,
    /// The column definitions, indexed by the column ids in `rows`.
    pub columns: &'a [ColumnDef],
    /// Returns the key of a series id.
    pub series_key: &'a dyn Fn(SeriesId) -> Vec<u8>,
    /// Whether to store the version of each row. This is needed if the rows may be merged with older or newer ones.
    pub keep_versions: bool,
    pub effort: Effort,
    /// Deletes with sequence numbers up to this one were applied to the rows.
    pub clean_seq: u64,
    /// The length of a partition in nanoseconds, if the file may span several.
    pub partition_ns: Option<i64>,
    /// Without one, the file is never taken for a copy.
    pub origin: Option<FileOrigin>,
}

/// Writes rows from memory into a file, and publishes it.
///
/// # Errors
/// When the file cannot be written; nothing is visible then.
pub fn write_file(store: &LocalStore, contents: &FileContents<'_>) -> Result<FileEntry> {
    let FileContents { rows, columns, .. } = contents;
    debug_assert_eq!(rows.sorted_ranges().count(), rows.by_series().count());
    debug_assert!(
        rows.by_series()
            .map(|(series, _)| (contents.series_key)(series))
            .is_sorted_by(|a, b| a < b)
    );

    let keys = tag_keys(
        rows.by_series().map(|(series, _)| series),
        contents.series_key,
    );
    let fields = rows.columns.iter().map(|column| FieldColumn {
        id: column.id,
        definition: columns[column.id as usize].clone(),
        value_versions: column.value_versions.is_some(),
    });
    let spec = FileSpec {
        id: contents.id,
        path: contents.path.clone(),
        fields: fields.collect(),
        tags: tag_columns(keys, columns),
        keep_versions: contents.keep_versions,
        group_rows: ROW_GROUP_ROWS,
        // The rows are already in memory.
        group_bytes: usize::MAX,
        effort: contents.effort,
        clean_seq: contents.clean_seq,
        partition_ns: contents.partition_ns,
        origin: contents.origin.clone(),
    };
    let mut writer = FileWriter::new(store, spec)?;
    writer.push(rows, contents.series_key)?;
    writer.finish()
}

/// The role of a column, stored in the footer for other readers.
#[derive(Serialize)]
struct ColumnRole<'a> {
    column: &'a str,
    role: &'static str,
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    field_type: Option<String>,
}

/// A data file being written. [`FileWriter::finish`] makes it visible; dropping the writer before that discards it.
pub struct FileWriter {
    spec: FileSpec,
    schemas: FileSchemas,
    pending: PendingFile,
    out: SerializedFileWriter<BufWriter<ChecksumWriter<File>>>,
    /// The final path, for errors.
    final_path: PathBuf,
    group: RowGroupBuffer,
    series: SeriesEncoder,
    intervals: IntervalsEncoder,
    summary: FileSummary,
}

/// The properties of all rows so far.
#[derive(Default)]
struct FileSummary {
    rows: u64,
    series: u64,
    times: Option<TimeSpan>,
    versions: Option<(Version, Version)>,
    /// Fields with a value.
    fields: HashSet<ColumnId>,
    /// The tag keys that occur in at least one series.
    tags: HashSet<String>,
    /// Set if the file may span several partitions.
    presence: Option<PartitionPresence>,
}

impl FileSummary {
    /// Records the tags of a series, until all `tag_count` tags have occurred.
    fn record_tags(&mut self, key: &[u8], tag_count: usize) {
        if self.tags.len() == tag_count {
            return;
        }
        for (tag, _) in tag_pairs(key) {
            if !self.tags.contains(tag.as_ref()) {
                self.tags.insert(tag.into_owned());
            }
        }
    }
}

impl FileWriter {
    /// Starts a file under a temporary name.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub fn new(store: &LocalStore, spec: FileSpec) -> Result<Self> {
        let final_path = store.path(&spec.path);
        let write_error = |error| StorageError::io("cannot write file", &final_path, error);
        let (pending, file) = store.create(&spec.path)?;
        let arrow = Arc::new(arrow_schema(&spec));
        let schemas = FileSchemas::new(arrow, 1..1 + spec.tags.len()).map_err(write_error)?;
        let out = BufWriter::with_capacity(1 << 18, ChecksumWriter::new(file));
        let out = row_group::begin(out, &schemas.arrow).map_err(write_error)?;
        Ok(Self {
            schemas,
            pending,
            out,
            final_path,
            group: RowGroupBuffer::default(),
            series: SeriesEncoder::default(),
            intervals: IntervalsEncoder::default(),
            summary: FileSummary {
                presence: spec.partition_ns.map(PartitionPresence::new),
                ..FileSummary::default()
            },
            spec,
        })
    }

    /// Appends rows, which must sort after the previous ones by series key and time. The first series may continue the
    /// last series of the previous call.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn push(&mut self, rows: &Rows, series_key: &dyn Fn(SeriesId) -> Vec<u8>) -> Result<()> {
        let mut start = 0;
        while start < rows.len() {
            let max_end = rows
                .len()
                .min(start + self.spec.group_rows - self.group.rows);
            let end = self.record_fitting_series(rows, start..max_end, series_key)?;
            if end > start {
                self.buffer_rows(rows.take_ranges(std::slice::from_ref(&(start..end)), None)?);
            }

            let fill_level = if end < max_end {
                FillLevel::Full
            } else {
                self.group
                    .fill_level(self.spec.group_rows, self.spec.group_bytes)
            };
            match fill_level {
                FillLevel::NotFull => {}
                FillLevel::NeedsSpill => self.group.spill(&self.pending)?,
                FillLevel::Full => self.write_group()?,
            }
            start = end;
        }
        Ok(())
    }

    /// Records the series of a range of rows, until the group has no room for the next one. Returns the row at which
    /// that one begins, or the end of the range.
    fn record_fitting_series(
        &mut self,
        rows: &Rows,
        range: Range<usize>,
        series_key: &dyn Fn(SeriesId) -> Vec<u8>,
    ) -> Result<usize> {
        let mut start = range.start;
        for ids in rows.series[range].chunk_by(|a, b| a == b) {
            let key = series_key(ids[0]);
            let continues = || self.group.ranges.last().is_some_and(|last| last.key == key);
            if !self.group.has_room_for_series(self.spec.group_bytes) && !continues() {
                break;
            }

            self.record_series(key, &rows.times[start..start + ids.len()])
                .map_err(|error| StorageError::io("cannot write file", &self.final_path, error))?;
            start += ids.len();
        }
        Ok(start)
    }

    fn buffer_rows(&mut self, rows: Rows) {
        let summary = &mut self.summary;
        summary.rows += rows.len() as u64;
        if let Some(time) = rows.time_bounds() {
            summary.times = Some(summary.times.unwrap_or(time).hull(time));
            let (min, max) = rows.version_bounds();
            let (low, high) = summary.versions.unwrap_or((min, max));
            summary.versions = Some((low.min(min), high.max(max)));
        }
        summary
            .fields
            .extend(rows.columns.iter().map(|column| column.id));
        if let Some(presence) = &mut summary.presence {
            presence.push(&rows);
        }
        self.group.push(rows);
    }

    /// Records the next rows of a series.
    fn record_series(&mut self, key: Vec<u8>, times: &[i64]) -> std::io::Result<()> {
        let Some(min_time) = times.first() else {
            return Ok(());
        };
        let max_time = &times[times.len() - 1];
        match self.group.ranges.last_mut() {
            Some(range) if range.key == key => {
                range.rows += times.len() as u64;
                range.max_time = *max_time;
            }
            last => {
                let first_row = match last {
                    Some(range) => {
                        self.series.push(range)?;
                        self.intervals.end_series();
                        range.first_row + range.rows
                    }
                    None => 0,
                };
                self.summary.record_tags(&key, self.spec.tags.len());
                self.summary.series += 1;
                self.group.push_series(SeriesRange {
                    key,
                    first_row,
                    rows: times.len() as u64,
                    min_time: *min_time,
                    max_time: *max_time,
                });
            }
        }
        self.intervals.push(times);
        Ok(())
    }

    fn write_group(&mut self) -> Result<()> {
        let group = &self.group;
        let start = group.first_row as usize;
        let pages = page_layout::split_into_pages(&group.ranges, start, start + group.rows);
        let columns = GroupColumns::new(&self.spec, group);
        let column = |index: usize| columns.column(index);
        row_group::write(
            &mut self.out,
            &self.schemas,
            &pages,
            self.spec.effort,
            &column,
        )
        .map_err(|error| StorageError::io("cannot write file", &self.final_path, error))?;
        self.group = self.group.next_group();
        Ok(())
    }

    /// Completes the file and publishes it; its name is durable after [`LocalStore::sync_directories`].
    ///
    /// # Errors
    /// When the file cannot be written; nothing is visible then.
    pub fn finish(mut self) -> Result<FileEntry> {
        if self.group.rows > 0 {
            self.write_group()?;
        }
        let final_path = self.final_path;
        let parquet_error =
            |error: ParquetError| StorageError::io("cannot write file", &final_path, error);
        let io_error =
            |error: std::io::Error| StorageError::io("cannot write file", &final_path, error);
        if let Some(last) = self.group.ranges.last() {
            self.series.push(last).map_err(io_error)?;
            self.intervals.end_series();
        }
        let (low, high) = self.summary.versions.unwrap_or_default();
        let mut metadata = vec![
            (COLUMNS_KEY, column_roles_json(&self.spec, &self.summary)?),
            (VERSIONS_KEY, format!("[{},{}]", low.0, high.0)),
            (SERIES_KEY, self.series.finish().map_err(io_error)?),
            (INTERVALS_KEY, self.intervals.finish().map_err(io_error)?),
        ];
        if let Some(origin) = &self.spec.origin {
            let json = serde_json::to_string(origin).map_err(|error| io_error(error.into()))?;
            metadata.push((ORIGIN_KEY, json));
        }
        for (key, value) in metadata {
            let pair = KeyValue::new(key.to_string(), value);
            self.out.append_key_value_metadata(pair);
        }
        let out = self.out.into_inner().map_err(parquet_error)?;
        let checksummed = out
            .into_inner()
            .map_err(|error| io_error(error.into_error()))?;
        let (file, crc32c) = checksummed.finish();
        self.pending.publish(&file)?;
        let bytes = file
            .metadata()
            .map_err(|error| StorageError::io("cannot read", &final_path, error))?
            .len();
        Ok(FileEntry {
            crc32c,
            ..build_entry(self.spec, self.summary, bytes)
        })
    }
}

fn arrow_schema(spec: &FileSpec) -> Schema {
    let time = DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()));
    let mut fields = vec![Field::new("time", time, false)];
    let tag = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
    let tags = spec.tags.iter();
    fields.extend(tags.map(|tag_column| Field::new(&tag_column.column, tag.clone(), false)));
    fields.extend(spec.fields.iter().map(|field| {
        let definition = &field.definition;
        Field::new(
            &definition.physical,
            arrow_type(definition.field_type),
            true,
        )
    }));
    if spec.keep_versions {
        fields.push(Field::new(VERSION_COLUMN, DataType::UInt64, false));
        for field in spec.fields.iter().filter(|field| field.value_versions) {
            let name = value_version_column(&field.definition.physical);
            fields.push(Field::new(name, DataType::UInt64, true));
        }
    }
    Schema::new(fields)
}

/// The roles of the columns that have a value, for the footer.
fn column_roles_json(spec: &FileSpec, summary: &FileSummary) -> Result<String> {
    let tags = spec.tags.iter();
    let tags = tags.filter(|tag| summary.tags.contains(&tag.key));
    let tags = tags.map(|tag| ColumnRole {
        column: &tag.column,
        role: "tag",
        name: &tag.key,
        field_type: None,
    });
    let fields = spec.fields.iter();
    let fields = fields.filter(|field| summary.fields.contains(&field.id));
    let fields = fields.map(|field| ColumnRole {
        column: &field.definition.physical,
        role: "field",
        name: &field.definition.name,
        field_type: Some(field.definition.field_type.to_string()),
    });
    let roles: Vec<ColumnRole<'_>> = tags.chain(fields).collect();
    serde_json::to_string(&roles)
        .map_err(|error| StorageError::io("cannot write file", &spec.path, error))
}

fn build_entry(spec: FileSpec, summary: FileSummary, bytes: u64) -> FileEntry {
    let (min_time, max_time) = summary.times.map_or((0, 0), Into::into);
    let (min_version, max_version) = summary.versions.unwrap_or_default();

    let tags = spec.tags.into_iter();
    let tags: Vec<TagColumn> = tags.filter(|tag| summary.tags.contains(&tag.key)).collect();
    let renamed = tags.iter().filter(|tag| tag.column != tag_column(&tag.key));
    let tag_columns: BTreeMap<String, String> = renamed
        .map(|tag| (tag.key.clone(), tag.column.clone()))
        .collect();

    let presence = summary.presence.as_ref();
    let row_spans = presence
        .map(PartitionPresence::row_spans)
        .unwrap_or_default();
    let spans = presence
        .map(PartitionPresence::column_spans)
        .unwrap_or_default();
    let named_spans = |field: &FieldColumn| {
        let spans = spans.get(&field.id)?;
        Some((field.definition.physical.clone(), spans.clone()))
    };
    let column_spans = spec.fields.iter().filter_map(named_spans).collect();

    let fields = spec.fields.into_iter();
    let fields = fields.filter(|field| summary.fields.contains(&field.id));

    FileEntry {
        column_spans,
        row_spans,
        id: spec.id,
        path: spec.path,
        rows: summary.rows,
        bytes,
        min_time,
        max_time,
        // Without a version column, all rows have the highest version.
        min_version: if spec.keep_versions {
            min_version
        } else {
            max_version
        },
        max_version,
        has_versions: spec.keep_versions,
        columns: fields.map(|field| field.definition).collect(),
        tag_keys: tags.into_iter().map(|tag| tag.key).collect(),
        tag_columns,
        series: summary.series,
        clean_seq: spec.clean_seq,
        crc32c: Vec::new(),
    }
}
