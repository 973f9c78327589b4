//! One compaction: writes the new files in bounded memory, then replaces the old ones.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::compaction::picker::{CompactionJob, OutputLayout};
use crate::compaction::throttle::Throttle;
use crate::error::{Result, StorageError};
use crate::faults::Invariant;
use crate::files::{FileHandle, data_file_path, is_refused_download};
use crate::metrics::CompactionStats;
use crate::parquet::ROW_GROUP_ROWS;
use crate::parquet::encoding::Effort;
use crate::parquet::origin::{FileOrigin, InputFile, Sources};
use crate::parquet::writer::{FieldColumn, FileSpec, FileWriter, tag_columns};
use crate::read::series_merge::{MergedBatch, SeriesMergeSpec, SeriesMerger};
use crate::rows::retyped::MultiTypeFields;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::{DatabaseTombstone, ResolvedTombstone};

/// The maximum number of rows that are read at once.
const CHUNK_ROWS: u64 = 1 << 18;

/// The reason why a compaction stopped early.
#[derive(Debug)]
pub(crate) enum CompactionError {
    /// The engine is stopping, or a flush cannot continue.
    Cancelled,
    /// The inputs have changed.
    InputsChanged,
    /// Input files cannot be read; nothing has changed.
    CorruptInput {
        /// Their paths in the catalog.
        files: Vec<String>,
        error: StorageError,
    },
    /// A file, a download or the catalog cannot be written; readers still see the inputs.
    Failed(StorageError),
}

impl CompactionError {
    /// The failure to read the files at these paths. A lack of room for their download says nothing about the files.
    pub fn unreadable(files: Vec<String>, error: StorageError) -> Self {
        if files.is_empty() || is_refused_download(&error) {
            Self::Failed(error)
        } else {
            Self::CorruptInput { files, error }
        }
    }
}

impl From<StorageError> for CompactionError {
    fn from(error: StorageError) -> Self {
        CompactionError::Failed(error)
    }
}

/// The inputs of a compaction.
struct CompactionInputs {
    files: Vec<Arc<FileHandle>>,
    columns: ColumnList,
    multi_type_fields: MultiTypeFields,
    tombstones: Vec<Arc<DatabaseTombstone>>,
    /// The sequence number of the table's newest tombstone.
    clean_seq: u64,
    /// Nanoseconds since 1970: earlier rows are left out.
    retained_since: i64,
}

/// Runs a compaction job. An urgent job limits each pause for other work to the time it has just spent working.
pub(crate) fn run(
    state: &EngineState,
    table: &Arc<Table>,
    job: &CompactionJob,
    is_urgent: bool,
) -> std::result::Result<CompactionStats, CompactionError> {
    run_without(state, table, job, is_urgent, None)
}

/// Like [`run`], and also leaves out what a tombstone hides that the table does not have.
pub(crate) fn run_without(
    state: &EngineState,
    table: &Arc<Table>,
    job: &CompactionJob,
    is_urgent: bool,
    hidden: Option<Arc<DatabaseTombstone>>,
) -> std::result::Result<CompactionStats, CompactionError> {
    let retained_since = retained_since(state, table);
    let mut inputs = snapshot_inputs(table, &job.inputs, retained_since)
        .ok_or(CompactionError::InputsChanged)?;
    inputs.tombstones.extend(hidden);
    let mut pending = PendingFiles {
        state,
        files: Vec::new(),
    };
    let throttle = Throttle::new(state, &inputs.files, is_urgent);
    let result = write_outputs(state, table, job, &inputs, &mut pending.files, throttle)
        .and_then(|()| replace_inputs(state, table, &inputs, &mut pending));
    let files = result.map_err(|error| attribute_error(state, &inputs, error))?;
    let total = |metric: fn(&FileEntry) -> u64, files: &[FileEntry]| files.iter().map(metric).sum();
    Ok(CompactionStats {
        files: inputs.files.len() as u64,
        rows: total(|file| file.rows, &files),
        bytes_read: inputs.files.iter().map(|file| file.bytes).sum(),
        bytes_written: total(|file| file.bytes, &files),
    })
}

/// New files that are not in the catalog yet. They are removed if the compaction stops early, even by a panic; a file
/// that cannot be removed becomes an orphan.
struct PendingFiles<'a> {
    state: &'a EngineState,
    files: Vec<FileEntry>,
}

impl PendingFiles<'_> {
    /// Prevents the removal of the files, because from now on they may be in the catalog.
    fn keep(&mut self) -> Vec<FileEntry> {
        std::mem::take(&mut self.files)
    }
}

impl Drop for PendingFiles<'_> {
    fn drop(&mut self) {
        self.state.data_files.discard(self.files.iter());
    }
}

/// Turns an error about an input file into [`CompactionError::CorruptInput`].
fn attribute_error(
    state: &EngineState,
    inputs: &CompactionInputs,
    failure: CompactionError,
) -> CompactionError {
    let CompactionError::Failed(error) = failure else {
        return failure;
    };
    let is_cause =
        |file: &&Arc<FileHandle>| error.path() == Some(&*state.data_files.local_path(file));
    let files: Vec<String> = inputs
        .files
        .iter()
        .filter(is_cause)
        .map(|file| file.path.clone())
        .collect();
    CompactionError::unreadable(files, error)
}

/// Returns the time before which the table's rows have expired. Compaction drops these rows.
fn retained_since(state: &EngineState, table: &Table) -> i64 {
    if !state.config.retention.enabled {
        return i64::MIN;
    }
    let policy = state.policy_for(&table.stored_name);
    let retained_since =
        policy.and_then(|policy| state.removal_cutoff(&table.stored_name, &policy));
    retained_since.unwrap_or(i64::MIN)
}

/// Snapshots the input files with the table's columns and tombstones; `None` if one of the files is gone.
fn snapshot_inputs(table: &Table, ids: &[u64], retained_since: i64) -> Option<CompactionInputs> {
    let inner = table.read();
    let find = |id: &u64| inner.files.iter().find(|file| file.id == *id).cloned();
    let files: Option<Vec<Arc<FileHandle>>> = ids.iter().map(find).collect();
    let files = files?;
    let earliest = files.iter().map(|file| file.min_time).min();
    let affects_any_file =
        |tombstone: &&ResolvedTombstone| files.iter().any(|file| tombstone.applies_to_file(file));
    let applicable = inner.tombstones.iter().filter(affects_any_file);
    let tombstones = applicable
        .map(|resolved| resolved.definition.clone())
        .collect();
    let (columns, multi_type_fields) = inner.read_columns();
    Some(CompactionInputs {
        columns,
        multi_type_fields,
        tombstones,
        clean_seq: inner.tombstones.newest_seq(),
        retained_since: match earliest {
            Some(earliest) if earliest < retained_since => retained_since,
            _ => i64::MIN,
        },
        files,
    })
}

fn write_outputs(
    state: &EngineState,
    table: &Table,
    job: &CompactionJob,
    inputs: &CompactionInputs,
    output_files: &mut Vec<FileEntry>,
    mut throttle: Throttle<'_>,
) -> std::result::Result<(), CompactionError> {
    // The merge returns to each input many times, so a small cache would have it download them again and again.
    let _pins: Vec<_> = inputs
        .files
        .iter()
        .map(|file| state.data_files.pin(file))
        .collect();
    for file in &inputs.files {
        // Corrupt data that can still be read would otherwise get new, valid checksums.
        state.data_files.verify(file)?;
        throttle.wait(0)?;
    }
    let memory = state.config.compaction.memory_per_compaction();
    let mut outputs = OutputWriters::new(state, table, job, inputs);
    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &state.data_files,
        files: &inputs.files,
        runs: &[],
        filter: None,
        columns: &inputs.columns,
        tombstones: &inputs.tombstones,
        time: TimeSpan::new(inputs.retained_since, i64::MAX),
        max_rows: CHUNK_ROWS,
        max_bytes: memory as u64 / 4,
    })?
    .keeping_sparse_columns();
    let max_text_bytes = state.config.merge_text_bytes_max as u64;
    if merger.batch_text_bytes() > max_text_bytes {
        merger = merger.with_strict_limit(max_text_bytes);
    }

    while let Some(chunk) = merger.next_batch()? {
        let rows = chunk.rows.len();
        outputs.push(chunk)?;
        throttle.wait(rows)?;
    }
    for writer in outputs.writers.into_iter().flatten() {
        output_files.push(writer.finish()?);
    }

    let paths = output_files.iter().map(|file| file.path.as_str());
    let local_inputs = inputs
        .files
        .iter()
        .filter(|file| !state.data_files.is_evicted(file))
        .map(|file| file.path.as_str());
    let store = state.data_files.store();
    store.sync_directories_beside(paths, local_inputs)?;
    Ok(())
}

/// The new files, one for each time span of the layout that has rows.
struct OutputWriters<'a> {
    state: &'a EngineState,
    table: &'a Table,
    inputs: &'a CompactionInputs,
    /// The memory for the unwritten rows of each file, in bytes.
    row_group_bytes: usize,
    layout: OutputLayout,
    keeps_versions: bool,
    /// The length of a partition in nanoseconds.
    partition_ns: i64,
    writers: Vec<Option<FileWriter>>,
}

impl<'a> OutputWriters<'a> {
    fn new(
        state: &'a EngineState,
        table: &'a Table,
        job: &CompactionJob,
        inputs: &'a CompactionInputs,
    ) -> Self {
        let file_count = job.layout.file_count;
        Self {
            state,
            table,
            inputs,
            row_group_bytes: state.config.compaction.memory_per_compaction()
                / 2
                / file_count as usize,
            layout: job.layout,
            keeps_versions: job.keeps_versions,
            partition_ns: state.partition_ns(&table.stored_name),
            writers: (0..file_count).map(|_| None).collect(),
        }
    }

    fn push(&mut self, chunk: MergedBatch) -> Result<()> {
        let MergedBatch { keys, mut rows } = chunk;
        if !self.state.config.layout.keep_versions {
            self.inputs.multi_type_fields.remove_overwritten(&mut rows);
        }
        let series_key = |id: SeriesId| keys[id as usize].clone();
        if self.writers.len() == 1 {
            return self.writer(0)?.push(&rows, &series_key);
        }
        for index in 0..self.writers.len() {
            let ranges = self.rows_for_output(index, &rows);
            if !ranges.is_empty() {
                let rows = rows.take_ranges(&ranges, None)?;
                self.writer(index)?.push(&rows, &series_key)?;
            }
        }
        Ok(())
    }

    /// The rows that belong in an output file. The first and the last file also take the rows beyond the slot.
    fn rows_for_output(&self, index: usize, rows: &Rows) -> Vec<Range<usize>> {
        let boundary = |index: usize| self.layout.start_time(index as u64);
        let mut ranges = Vec::new();
        for (_, range) in rows.by_series() {
            let times = &rows.times[range.clone()];
            let from = match index {
                0 => 0,
                index => times.partition_point(|time| *time < boundary(index)),
            };
            let to = if index + 1 == self.writers.len() {
                times.len()
            } else {
                times.partition_point(|time| *time < boundary(index + 1))
            };
            if from < to {
                ranges.push(range.start + from..range.start + to);
            }
        }
        ranges
    }

    fn writer(&mut self, index: usize) -> Result<&mut FileWriter> {
        let spec = match &self.writers[index] {
            Some(_) => None,
            None => Some(self.spec(index)),
        };
        let slot = &mut self.writers[index];
        if let Some(spec) = spec {
            *slot = Some(self.state.data_files.writer(spec)?);
        }
        slot.as_mut().ok_or_else(|| {
            StorageError::Stopped("compaction has no writer for an output file".into())
        })
    }

    fn origin(&self) -> FileOrigin {
        let flushed = self.state.positions.lock().flushed;
        let inputs = self
            .inputs
            .files
            .iter()
            .map(|file| InputFile::new(file))
            .collect();
        FileOrigin {
            wal_id: self.state.identity.read().wal_id,
            sources: Sources::Compaction { flushed, inputs },
        }
    }

    fn spec(&self, index: usize) -> FileSpec {
        let files = &self.inputs.files;
        let versions = Version::bounds(files.iter().map(|file| file.versions()));
        let keep_versions =
            self.keeps_versions || self.state.needs_versions(&self.table.stored_name, versions);

        let lookup_count = self.inputs.columns.len();
        let lookups: Vec<_> = files
            .iter()
            .map(|file| file.column_lookup(lookup_count))
            .collect();
        let is_in_inputs = |definition: &ColumnDef| {
            let tombstones = &self.inputs.tombstones;
            let is_dropped = |versions| {
                let mut tombstones = tombstones.iter();
                tombstones.any(|tombstone| tombstone.drops_field(&definition.name, versions))
            };
            files.iter().zip(&lookups).any(|(file, has_column)| {
                has_column(&definition.physical) && !is_dropped(file.versions())
            })
        };

        let columns = (0..).zip(self.inputs.columns.iter());
        let fields = columns.filter(|(_, definition)| is_in_inputs(definition));
        let keys: BTreeSet<String> = files
            .iter()
            .flat_map(|file| file.tag_keys.clone())
            .collect();

        let id = self.state.next_file_id();
        let start = self.layout.start_time(index as u64);
        let store = self.state.data_files.store();
        let directory = store.claim_directory(&self.table.stored_name);
        FileSpec {
            id,
            path: data_file_path(&directory, start, self.layout.length, id),
            fields: fields
                .map(|(id, definition): (ColumnId, &ColumnDef)| FieldColumn {
                    id,
                    definition: definition.clone(),
                    value_versions: keep_versions,
                })
                .collect(),
            tags: tag_columns(keys, &self.inputs.columns),
            keep_versions,
            group_rows: ROW_GROUP_ROWS,
            group_bytes: self
                .row_group_bytes
                .min(self.state.config.merge_text_bytes_max),
            effort: Effort::Thorough,
            clean_seq: if Invariant::PurgeOnlyEarlierDeletes.is_broken_by(&*self.state.faults) {
                self.inputs.clean_seq + 1
            } else {
                self.inputs.clean_seq
            },
            partition_ns: (self.layout.length > self.partition_ns).then_some(self.partition_ns),
            origin: Some(self.origin()),
        }
    }
}

/// Replaces the inputs by the new files in one transaction.
fn replace_inputs(
    state: &EngineState,
    table: &Table,
    inputs: &CompactionInputs,
    pending: &mut PendingFiles<'_>,
) -> std::result::Result<Vec<FileEntry>, CompactionError> {
    let ids: Vec<u64> = inputs.files.iter().map(|file| file.id).collect();
    // Under this lock no table can be dropped between the check and the commit.
    let positions = state.positions.lock();
    let inputs_exist = snapshot_inputs(table, &ids, i64::MIN).is_some();
    // If the policy was lengthened or the clock corrected, rows that this compaction dropped may be visible again.
    if table.is_dropped() || !inputs_exist || retained_since(state, table) < inputs.retained_since {
        return Err(CompactionError::InputsChanged);
    }
    state.catalog.check_writable()?;

    // A commit that fails may still have reached the disk. Both sets of files then stay until the next start.
    let output_files = pending.keep();
    let mut transaction = CatalogTransaction::default();
    let removed = inputs.files.iter().map(|file| &***file);
    if Invariant::OneTransaction.is_broken_by(&*state.faults) {
        transaction.replace_files(&table.stored_name, removed, std::iter::empty());
        let removal = std::mem::take(&mut transaction);
        state.catalog.commit(removal)?;
        transaction.replace_files(&table.stored_name, std::iter::empty(), output_files.iter());
    } else {
        transaction.replace_files(&table.stored_name, removed, output_files.iter());
    }
    transaction.put_flush_position(&state.flush_position(positions.flushed));
    state.catalog.commit(transaction)?;
    let handles = output_files
        .iter()
        .map(|file| state.new_file_handle(file.clone()));
    let arrived_ms = inputs.files.iter().map(|file| file.arrived_ms()).max();
    let handles = handles.inspect(|file| file.set_flushed_ms(arrived_ms.unwrap_or(0)));
    let handles = handles.collect();
    table.write().replace_files(&ids, handles);
    if Invariant::ReadersKeepFiles.is_broken_by(&*state.faults) {
        for file in &inputs.files {
            state.data_files.remove(file)?;
        }
    }
    if inputs.retained_since > i64::MIN {
        table.mark_rows_expired();
        let name = table.name();
        tracing::info!(
            database = name.database,
            policy = name.policy,
            measurement = name.measurement,
            before_ns = inputs.retained_since,
            "a compaction removed expired points"
        );
    }
    Ok(output_files)
}
