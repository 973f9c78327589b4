//! Builds the new file of one day from the node's points and the expired points of the previous file.
//!
//! Before the cutoff, the node may have points too, because its policy was extended. Such a point replaces the
//! previous file's point with the same tags and time. Only the keys of these points are held in memory.

mod writer;

use std::collections::{BTreeSet, HashMap};
use std::fs::File;

use arrow_array::{BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use export_formats::ExportColumn;
use file_store::{FileStore, StagedFile};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use self::writer::DayWriter;
use crate::columns::{ColumnId, TIME_ID, TableColumns};
use crate::retention::is_before;
use crate::source::{DayHeader, DaySink};
use crate::state::FileContent;
use crate::{IcebergError, Result};

/// Bounds the memory of a batch, whose tags are expanded to one string per row.
const BATCH_ROWS: usize = 8192;

/// The file that a day has in the table.
pub struct PreviousFile<'a> {
    pub key: String,
    pub content: &'a FileContent,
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
    /// The number of the node's points before the cutoff, by microsecond and series.
    early_points: HashMap<(i64, u64), u32>,
}

/// The outcome of a [`DayBuilder`].
pub struct BuiltDay {
    pub content: FileContent,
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
            early_points: HashMap::new(),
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
        let key = &previous.key;
        let reader = ParquetRecordBatchReaderBuilder::try_new(store.open_file(key)?)
            .and_then(|builder| builder.with_batch_size(BATCH_ROWS).build())
            .map_err(|error| IcebergError::corrupt(key, error))?;
        let mut digest = 0_u64;
        for batch in reader {
            let batch = batch.map_err(|error| IcebergError::corrupt(key, error))?;
            let ids = field_ids(&batch)
                .ok_or_else(|| IcebergError::corrupt(key, "a column has no field id"))?;
            let rows = writer.convert(&batch, &ids)?;
            digest = digest.wrapping_add(writer.digest(&rows.batch));
            let keys = rows.times_us().iter().zip(&rows.series);
            let is_kept = keys.map(|(&time_us, &series)| {
                match self.early_points.get_mut(&(time_us, series)) {
                    Some(count) if *count > 0 => {
                        *count -= 1;
                        false
                    }
                    _ => is_before(time_us, self.cutoff_ns),
                }
            });
            let is_kept = BooleanArray::from(is_kept.collect::<Vec<_>>());
            writer.write(&filter_record_batch(&rows.batch, &is_kept)?)?;
        }
        // The previous file is about to be replaced, so damage must not be copied unnoticed.
        if digest != previous.content.digest {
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
        self.cutoff_ns = self.cutoff_ns.max(header.expired_before_ns);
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
            if self.previous.is_some() {
                for (&time_us, &series) in rows.times_us().iter().zip(&rows.series) {
                    if is_before(time_us, self.cutoff_ns) {
                        *self.early_points.entry((time_us, series)).or_default() += 1;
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
