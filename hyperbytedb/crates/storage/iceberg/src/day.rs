//! Builds the new file of one day from the node's points and the expired points of the previous file.
//!
//! Before the cutoff, the node may have points too, because its policy was extended. Such a point replaces the
//! previous file's point with the same tags and time. Only the hashes of these points are held in memory.

mod writer;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::File;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use export_protocol::ExportColumn;
use file_store::{FileStore, StagedFile};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use self::writer::{DayWriter, TableRows};
use crate::columns::{ColumnId, TIME_ID, TableColumns};
use crate::retention::is_before;
use crate::source::{DayHeader, DaySink};
use crate::state::{ColumnSet, FileContent};
use crate::{IcebergError, Result};

/// Bounds the memory of a batch, whose tags are expanded to one string per row.
const BATCH_ROWS: usize = 8192;

/// The file that a day has in the table.
pub struct PreviousFile<'a> {
    pub key: String,
    pub content: &'a FileContent,
    pub is_from_same_policy: bool,
}

pub struct DayBuilder<'a> {
    columns: &'a mut TableColumns,
    staged: &'a StagedFile,
    previous: Option<PreviousFile<'a>>,
    /// The identity that the measurement must still have.
    identity: Option<u64>,
    cutoff_ns: i64,
    header: Option<DayHeader>,
    /// The ids of the columns in the node's batches.
    node_ids: Vec<ColumnId>,
    writer: Option<DayWriter>,
    /// The hashes of the node's rows that may replace an expired row, by microsecond and series.
    replacements: HashMap<(i64, u64), Vec<u64>>,
}

/// The outcome of a [`DayBuilder`].
pub struct BuiltDay {
    pub content: FileContent,
    pub columns: ColumnSet,
    pub fingerprint: Option<u64>,
    /// The node's columns at the time of the scan, if there was one.
    pub node_columns: Option<Vec<ExportColumn>>,
}

impl<'a> DayBuilder<'a> {
    pub fn new(
        columns: &'a mut TableColumns,
        staged: &'a StagedFile,
        previous: Option<PreviousFile<'a>>,
        identity: Option<u64>,
        cutoff_ns: i64,
    ) -> Self {
        Self {
            columns,
            staged,
            previous,
            identity,
            cutoff_ns,
            header: None,
            node_ids: Vec::new(),
            writer: None,
            replacements: HashMap::new(),
        }
    }

    /// Adds the expired points, and completes the staged file.
    pub fn finish(mut self, store: &FileStore) -> Result<BuiltDay> {
        let mut writer = self.writer.take().map_or_else(|| self.new_writer(), Ok)?;
        if let Some(previous) = self.previous.take()
            && is_before(previous.content.min_time_us, self.cutoff_ns)
        {
            self.copy_expired_points(store, &previous, &mut writer)?;
        }
        Ok(BuiltDay {
            columns: ColumnSet::new(&writer.column_ids()),
            content: writer.finish()?,
            fingerprint: self.header.as_ref().and_then(|header| header.fingerprint),
            node_columns: self.header.map(|header| header.columns),
        })
    }

    /// The file gets all tags, the node's fields, and the fields that expired points may need.
    fn new_writer(&self) -> Result<DayWriter> {
        let mut ids: BTreeSet<ColumnId> = self.node_ids.iter().copied().collect();
        ids.insert(TIME_ID);
        if let Some(previous) = &self.previous
            && is_before(previous.content.min_time_us, self.cutoff_ns)
        {
            ids.extend(previous.content.used_columns.ids());
        }
        let columns = self.columns.list.iter();
        let columns = columns.filter(|column| column.is_tag() || ids.contains(&column.id));
        let file = File::create(self.staged.path())?;
        DayWriter::new(file, columns.cloned().collect())
    }

    fn copy_expired_points(
        &mut self,
        store: &FileStore,
        previous: &PreviousFile<'_>,
        writer: &mut DayWriter,
    ) -> Result<()> {
        let column_ids = writer.column_ids();
        let mut used_columns = previous.content.used_columns.ids();
        if !used_columns.all(|id| column_ids.contains(&id)) {
            // The day began to expire after a retired column was found to be unused.
            return Err(IcebergError::MeasurementChanged);
        }
        let file = store.open_file(&previous.key)?;
        // Several points of a series can share a microsecond. Pair the identical ones first.
        let mut identical_rows = HashSet::new();
        if !self.replacements.is_empty() {
            previous.read(&file, writer, |_, rows, hashes, first_row| {
                for (row, (key, hash)) in (first_row..).zip(rows.keys().zip(hashes)) {
                    if let Some(hashes) = self.replacements.get_mut(&key)
                        && let Some(index) = hashes.iter().position(|other| other == hash)
                    {
                        hashes.swap_remove(index);
                        identical_rows.insert(row);
                    }
                }
                Ok(())
            })?;
        }
        previous.read(&file, writer, |writer, rows, _, first_row| {
            let is_kept = (first_row..).zip(rows.keys()).map(|(row, key)| {
                is_before(key.0, self.cutoff_ns)
                    && !identical_rows.contains(&row)
                    && self.replacements.get_mut(&key).and_then(Vec::pop).is_none()
            });
            let is_kept = BooleanArray::from(is_kept.collect::<Vec<_>>());
            writer.write(&filter_record_batch(&rows.batch, &is_kept)?)
        })
    }
}

impl PreviousFile<'_> {
    /// Passes each batch to `visit` in the writer's columns, with the hashes of its rows and the index of its first row.
    fn read(
        &self,
        file: &File,
        writer: &mut DayWriter,
        mut visit: impl FnMut(&mut DayWriter, &TableRows, &[u64], usize) -> Result<()>,
    ) -> Result<()> {
        let key = &self.key;
        let reader = ParquetRecordBatchReaderBuilder::try_new(file.try_clone()?)
            .and_then(|builder| builder.with_batch_size(BATCH_ROWS).build())
            .map_err(|error| IcebergError::corrupt(key, error))?;
        let mut digest = 0;
        let mut first_row = 0;
        for batch in reader {
            let batch = batch.map_err(|error| IcebergError::corrupt(key, error))?;
            let ids = field_ids(&batch)
                .ok_or_else(|| IcebergError::corrupt(key, "a column has no field id"))?;
            let rows = writer.convert(&batch, &ids)?;
            let hashes = writer.row_hashes(&rows.batch);
            digest = hashes.iter().copied().fold(digest, u64::wrapping_add);
            visit(writer, &rows, &hashes, first_row)?;
            first_row += batch.num_rows();
        }
        // The file is about to be replaced, so damage must not be copied unnoticed.
        if digest != self.content.digest {
            return Err(IcebergError::corrupt(key, "its values have changed"));
        }
        Ok(())
    }
}

impl DaySink for DayBuilder<'_> {
    fn begin(&mut self, header: DayHeader) -> Result<()> {
        if Some(header.identity) != self.identity {
            return Err(IcebergError::MeasurementChanged);
        }
        let previous = self.previous.as_ref();
        if previous.is_some_and(|file| file.is_from_same_policy) {
            self.cutoff_ns = self.cutoff_ns.max(header.expired_before_ns);
        }
        self.node_ids = self.columns.set_current(&header.columns);
        self.header = Some(header);
        self.writer = Some(self.new_writer()?);
        Ok(())
    }

    fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let Some(writer) = &mut self.writer else {
            return Err(IcebergError::Node("rows arrived without a header".into()));
        };
        for offset in (0..batch.num_rows()).step_by(BATCH_ROWS) {
            let length = BATCH_ROWS.min(batch.num_rows() - offset);
            let rows = writer.convert(&batch.slice(offset, length), &self.node_ids)?;
            if let Some(previous) = &self.previous
                && is_before(previous.content.min_time_us, self.cutoff_ns)
            {
                for (key, hash) in rows.keys().zip(writer.row_hashes(&rows.batch)) {
                    if is_before(key.0, self.cutoff_ns) {
                        self.replacements.entry(key).or_default().push(hash);
                    }
                }
            }
            writer.write(&rows.batch)?;
        }
        Ok(())
    }
}

fn field_ids(batch: &RecordBatch) -> Option<Vec<ColumnId>> {
    let fields = batch.schema_ref().fields().iter();
    let ids = fields.map(|field| {
        field
            .metadata()
            .get(PARQUET_FIELD_ID_META_KEY)?
            .parse()
            .ok()
    });
    ids.collect()
}
