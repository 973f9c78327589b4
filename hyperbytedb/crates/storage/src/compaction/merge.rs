//! One compaction: writes the new files in bounded memory, then replaces the old ones.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::compaction::picker::{Cut, Job};
use crate::compaction::throttle::Throttle;
use crate::error::{Result, StorageError};
use crate::faults::Rule;
use crate::files::{FileHandle, path_of};
use crate::metrics::Merged;
use crate::parquet::ROW_GROUP_ROWS;
use crate::parquet::writer::{FieldColumn, FileSpec, FileWriter, tag_columns};
use crate::read::series_walk::{Portion, SeriesWalk, Walk};
use crate::rows::retyped::Retyped;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::{DatabaseTombstone, ResolvedTombstone};

/// The maximum number of rows that are read at once.
const PORTION_ROWS: u64 = 1 << 18;

/// The reason why a compaction stopped early.
#[derive(Debug)]
pub(crate) enum Stopped {
    /// The engine is stopping, or a flush cannot continue.
    Ended,
    /// The inputs have changed.
    Changed,
    /// Input files cannot be read; nothing has changed.
    Damaged {
        /// Their paths in the catalog.
        files: Vec<String>,
        error: StorageError,
    },
    /// A file cannot be written; nothing has changed.
    Failed(StorageError),
    /// The catalog could not be written, and may or may not contain the change. No file may be removed or compacted
    /// again before the next start has read the catalog.
    Unknown(StorageError),
}

impl From<StorageError> for Stopped {
    fn from(error: StorageError) -> Self {
        Stopped::Failed(error)
    }
}

/// The inputs of a compaction.
struct Inputs {
    files: Vec<Arc<FileHandle>>,
    columns: Vec<ColumnDef>,
    retyped: Retyped,
    tombstones: Vec<Arc<DatabaseTombstone>>,
    /// The number of the table's last delete.
    clean_seq: u64,
    /// Nanoseconds since 1970: earlier rows are left out.
    kept_since: i64,
}

/// Compacts files of a table. An urgent compaction yields to other work for no longer than it has worked itself.
pub(crate) fn run(
    state: &EngineState,
    table: &Arc<Table>,
    job: &Job,
    is_urgent: bool,
) -> std::result::Result<Merged, Stopped> {
    let kept_since = kept_since(state, table);
    let inputs = snapshot(table, &job.inputs, kept_since).ok_or(Stopped::Changed)?;
    let mut written = Written {
        state,
        files: Vec::new(),
    };
    let pace = Throttle::new(state, &inputs.files, is_urgent);
    let result = write(state, table, job, &inputs, &mut written.files, pace)
        .and_then(|()| replace(state, table, &inputs, &mut written));
    let files = result.map_err(|stopped| blame(state, &inputs, stopped))?;
    let of = |number: fn(&FileEntry) -> u64, files: &[FileEntry]| files.iter().map(number).sum();
    Ok(Merged {
        files: inputs.files.len() as u64,
        rows: of(|file| file.rows, &files),
        bytes_read: inputs.files.iter().map(|file| file.bytes).sum(),
        bytes_written: of(|file| file.bytes, &files),
    })
}

/// New files that are not in the catalog yet. They are removed if the compaction stops early, even by a panic; a file
/// that cannot be removed is orphaned, and the next start removes it.
struct Written<'a> {
    state: &'a EngineState,
    files: Vec<FileEntry>,
}

impl Written<'_> {
    /// Keeps the files: they are in the catalog from now on, or may be.
    fn keep(&mut self) -> Vec<FileEntry> {
        std::mem::take(&mut self.files)
    }
}

impl Drop for Written<'_> {
    fn drop(&mut self) {
        for file in &self.files {
            if let Err(error) = self.state.data.remove(file) {
                tracing::warn!(%error, "cannot remove file; it stays until the next start");
            }
        }
    }
}

/// Finds out which of the inputs an error is about, if any.
fn blame(state: &EngineState, inputs: &Inputs, stopped: Stopped) -> Stopped {
    let Stopped::Failed(error) = stopped else {
        return stopped;
    };
    let is_meant = |file: &&Arc<FileHandle>| error.path() == Some(&*state.data.local_path(file));
    let files: Vec<String> = inputs
        .files
        .iter()
        .filter(is_meant)
        .map(|file| file.path.clone())
        .collect();
    match files.is_empty() {
        true => Stopped::Failed(error),
        false => Stopped::Damaged { files, error },
    }
}

/// The time before which rows of a table are not written again, since they have expired.
fn kept_since(state: &EngineState, table: &Table) -> i64 {
    let policy = state.policy_of(&table.stored);
    let policy = policy.filter(|_| state.config.retention.enabled);
    let kept_since = policy.and_then(|policy| state.kept_since(&policy));
    kept_since.unwrap_or(i64::MIN)
}

/// The files with the data of their table that a compaction needs; `None` if one of the files is gone.
fn snapshot(table: &Table, ids: &[u64], kept_since: i64) -> Option<Inputs> {
    let inner = table.read();
    let find = |id: &u64| inner.files.iter().find(|file| file.id == *id).cloned();
    let files: Option<Vec<Arc<FileHandle>>> = ids.iter().map(find).collect();
    let files = files?;
    let earliest = files.iter().map(|file| file.min_time).min();
    let concerns = |stone: &&ResolvedTombstone| files.iter().any(|file| stone.concerns_file(file));
    let concerned = inner.tombstones.iter().filter(concerns);
    let tombstones = concerned.map(|stone| stone.stone.clone()).collect();
    let (columns, retyped) = inner.read_columns();
    Some(Inputs {
        columns,
        retyped,
        tombstones,
        clean_seq: inner.tombstones.newest_seq(),
        kept_since: match earliest {
            Some(earliest) if earliest < kept_since => kept_since,
            _ => i64::MIN,
        },
        files,
    })
}

fn write(
    state: &EngineState,
    table: &Table,
    job: &Job,
    inputs: &Inputs,
    written: &mut Vec<FileEntry>,
    mut pace: Throttle<'_>,
) -> std::result::Result<(), Stopped> {
    for file in &inputs.files {
        // Corrupt data that can still be read would otherwise get new, valid checksums.
        state.data.verify(file)?;
        pace.wait(0)?;
    }
    let memory = state.config.compaction.memory_of_one();
    let mut outputs = Outputs::new(state, table, job, inputs);
    let mut walk = SeriesWalk::new(Walk {
        data: &state.data,
        files: &inputs.files,
        runs: &[],
        wants: None,
        columns: &inputs.columns,
        tombstones: &inputs.tombstones,
        time: (inputs.kept_since, i64::MAX),
        rows_max: PORTION_ROWS,
        bytes_max: memory as u64 / 4,
    })?;
    while let Some(portion) = walk.next_portion()? {
        let rows = portion.rows.len();
        outputs.push(portion)?;
        pace.wait(rows)?;
    }
    for writer in outputs.writers.into_iter().flatten() {
        written.push(writer.finish()?);
    }
    let names = written.iter().map(|file| file.path.as_str());
    state.data.store().sync_directories(names)?;
    Ok(())
}

/// The new files, one for each time span of the layout that has rows.
struct Outputs<'a> {
    state: &'a EngineState,
    table: &'a Table,
    inputs: &'a Inputs,
    /// The memory for the unwritten rows of each file, in bytes.
    group_bytes: usize,
    cut: Cut,
    /// The length of a partition in nanoseconds.
    partition_ns: i64,
    writers: Vec<Option<FileWriter>>,
}

impl<'a> Outputs<'a> {
    fn new(state: &'a EngineState, table: &'a Table, job: &Job, inputs: &'a Inputs) -> Self {
        let pieces = job.cut.pieces;
        Self {
            state,
            table,
            inputs,
            group_bytes: state.config.compaction.memory_of_one() / 2 / pieces as usize,
            cut: job.cut,
            partition_ns: state.partition_ns(&table.stored),
            writers: (0..pieces).map(|_| None).collect(),
        }
    }

    fn push(&mut self, portion: Portion) -> Result<()> {
        let Portion { keys, mut rows } = portion;
        if !self.state.config.layout.keep_versions {
            self.inputs.retyped.remove_overwritten(&mut rows);
        }
        let key_of = |id: SeriesId| keys[id as usize].clone();
        if self.writers.len() == 1 {
            return self.writer(0)?.push(&rows, &key_of);
        }
        for piece in 0..self.writers.len() {
            let ranges = self.rows_of(piece, &rows);
            if !ranges.is_empty() {
                let rows = rows.ranges(&ranges, None);
                self.writer(piece)?.push(&rows, &key_of)?;
            }
        }
        Ok(())
    }

    /// The rows that belong in an output file. The first and the last file also take the rows beyond the slot.
    fn rows_of(&self, piece: usize, rows: &Rows) -> Vec<Range<usize>> {
        let end = |piece: usize| self.cut.start_of(piece as u64);
        let mut ranges = Vec::new();
        for (_, range) in rows.by_series() {
            let times = &rows.times[range.clone()];
            let from = match piece {
                0 => 0,
                piece => times.partition_point(|time| *time < end(piece)),
            };
            let to = match piece + 1 == self.writers.len() {
                true => times.len(),
                false => times.partition_point(|time| *time < end(piece + 1)),
            };
            if from < to {
                ranges.push(range.start + from..range.start + to);
            }
        }
        ranges
    }

    fn writer(&mut self, piece: usize) -> Result<&mut FileWriter> {
        let spec = match &self.writers[piece] {
            Some(_) => None,
            None => Some(self.spec(piece)),
        };
        let slot = &mut self.writers[piece];
        if let Some(spec) = spec {
            *slot = Some(self.state.data.writer(spec)?);
        }
        slot.as_mut().ok_or_else(|| {
            StorageError::Stopped("compaction has no writer for an output file".into())
        })
    }

    fn spec(&self, piece: usize) -> FileSpec {
        let files = &self.inputs.files;
        let versions = Version::bounds(files.iter().map(|file| file.versions()));
        let keep_versions = self.state.config.layout.needs_versions(versions);
        let calls = self.inputs.columns.len();
        let tests: Vec<_> = files.iter().map(|file| file.column_test(calls)).collect();
        let is_in = |definition: &ColumnDef| {
            let stones = &self.inputs.tombstones;
            let is_dropped = |versions| {
                let mut stones = stones.iter();
                stones.any(|stone| stone.drops_field(&definition.name, versions))
            };
            files.iter().zip(&tests).any(|(file, has_column)| {
                has_column(&definition.physical) && !is_dropped(file.versions())
            })
        };
        let columns = (0..).zip(&self.inputs.columns);
        let fields = columns.filter(|(_, definition)| is_in(definition));
        let keys: BTreeSet<String> = files
            .iter()
            .flat_map(|file| file.tag_keys.clone())
            .collect();
        let id = self.state.inventory.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let start = self.cut.start_of(piece as u64);
        FileSpec {
            id,
            path: path_of(&self.table.stored, start, self.cut.length, id),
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
            group_bytes: self.group_bytes,
            clean_seq: match Rule::DeletesOfBefore.is_broken_by(&*self.state.faults) {
                false => self.inputs.clean_seq,
                true => self.inputs.clean_seq + 1,
            },
            partition_ns: (self.cut.length > self.partition_ns).then_some(self.partition_ns),
        }
    }
}

/// Replaces the inputs by the new files in one transaction.
fn replace(
    state: &EngineState,
    table: &Table,
    inputs: &Inputs,
    written: &mut Written<'_>,
) -> std::result::Result<Vec<FileEntry>, Stopped> {
    let ids: Vec<u64> = inputs.files.iter().map(|file| file.id).collect();
    // Under this lock no table can be dropped between the check and the commit.
    let positions = state.positions.lock();
    let is_there = snapshot(table, &ids, i64::MIN).is_some();
    // A longer policy makes rows visible again that this compaction has left out, and so does a corrected clock.
    if table.is_dropped() || !is_there || kept_since(state, table) < inputs.kept_since {
        return Err(Stopped::Changed);
    }
    let written = written.keep();
    let mut changes = CatalogTransaction::default();
    let removed = inputs.files.iter().map(|file| &***file);
    if Rule::OneTransaction.is_broken_by(&*state.faults) {
        changes.replace_files(&table.stored, removed, std::iter::empty());
        let removal = std::mem::take(&mut changes);
        state.catalog.commit(removal).map_err(Stopped::Unknown)?;
        changes.replace_files(&table.stored, std::iter::empty(), written.iter());
    } else {
        changes.replace_files(&table.stored, removed, written.iter());
    }
    changes.position(&state.position_record(positions.flushed));
    state.catalog.commit(changes).map_err(Stopped::Unknown)?;
    let handles = written.iter().map(|file| state.handle_of(file.clone()));
    let arrived_ms = inputs.files.iter().map(|file| file.arrived_ms()).max();
    let handles = handles.inspect(|file| file.set_flushed_ms(arrived_ms.unwrap_or(0)));
    let handles = handles.collect();
    table.write().replace_files(&ids, handles);
    if Rule::ReadersKeepFiles.is_broken_by(&*state.faults) {
        for file in &inputs.files {
            state.data.remove(file)?;
        }
    }
    if inputs.kept_since > i64::MIN {
        table.note_lost_rows();
        let name = table.name();
        tracing::info!(
            database = name.database,
            policy = name.policy,
            measurement = name.measurement,
            before_ns = inputs.kept_since,
            "a compaction removed expired points"
        );
    }
    Ok(written)
}
