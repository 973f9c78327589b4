//! Adds to the catalog's record of a file what becomes known only after its commit.
//!
//! The spans of a file of many partitions [may be too wide](has_inexact_spans). That matters only for a field with several
//! types: a query would take the type of another shard group and find no values, and a write would get a false conflict.
//! So whoever needs the type in a part of such a file reads the file first. That covers files of any origin, and neither a
//! start nor a query of other times waits for it.

use std::sync::Arc;

use parking_lot::RwLockReadGuard;
use points::TimeSpan;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::presence::{PartitionPresence, has_inexact_spans};
use crate::read::series_merge::{SeriesMergeSpec, SeriesMerger};
use crate::state::EngineState;
use crate::table::{Table, TableInner};

/// The limits of one batch while a file is read for its spans.
const BATCH_ROWS: u64 = 1 << 16;
const BATCH_BYTES: u64 = 8 << 20;

/// Locks a table for reading, at a moment when it is known exactly which columns have values in each of some time ranges.
/// The caller must hold no lock of the engine.
///
/// A file that is known to be corrupt is left out. A query fails when it reads that file, and a write must not stall its
/// agent for good.
///
/// # Errors
/// When another file cannot be read.
pub(crate) fn read_with_exact_spans<'a>(
    state: &EngineState,
    table: &'a Table,
    times: &[TimeSpan],
) -> Result<RwLockReadGuard<'a, TableInner>> {
    let partition_ns = state.partition_ns(&table.stored_name);

    // A flush or a compaction may add a file while another is being read.
    loop {
        let inner = table.read();
        let is_in_doubt = |file: &&Arc<FileHandle>| {
            let cuts_file = |part: TimeSpan| file.has_rows(part) && !part.covers(file.time_span());
            times
                .iter()
                .any(|time| inner.tombstones.any_visible_part(file, *time, cuts_file))
                && !file.has_exact_entry()
                && has_inexact_spans(file, partition_ns)
                && state.data_files.corruption(&file.path).is_none()
        };
        let Some(file) = inner.files.iter().find(is_in_doubt).cloned() else {
            return Ok(inner);
        };

        drop(inner);
        block_in_place(|| make_exact(state, table, &file, partition_ns))?;
    }
}

/// Short queries and writes run on the threads that serve connections, whose other tasks must go on meanwhile.
fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

fn make_exact(
    state: &EngineState,
    table: &Table,
    file: &Arc<FileHandle>,
    partition_ns: i64,
) -> Result<()> {
    let _reading = file.reading_spans.lock();
    if file.has_exact_entry() {
        return Ok(());
    }
    file.set_exact_entry(read_exact_entry(state, file, partition_ns)?);

    // The record only spares a later run of the node this read, so it is not worth a failure of the catalog.
    if state.disks.check_now().is_none()
        && state.catalog.check_writable().is_ok()
        && let Err(error) = update_record(state, table, file, None)
    {
        tracing::warn!(%error, file = file.path, "cannot record the times of a file's fields");
    }
    Ok(())
}

fn read_exact_entry(
    state: &EngineState,
    file: &Arc<FileHandle>,
    partition_ns: i64,
) -> Result<FileEntry> {
    let mut merger = SeriesMerger::new(SeriesMergeSpec {
        data_files: &state.data_files,
        files: std::slice::from_ref(file),
        runs: &[],
        filter: None,
        columns: &file.columns,
        tombstones: &[],
        time: TimeSpan::ALL,
        max_rows: BATCH_ROWS,
        max_bytes: BATCH_BYTES,
    })?
    .keeping_sparse_columns();
    if merger.batch_text_bytes() > BATCH_BYTES {
        merger = merger.with_strict_limit(BATCH_BYTES);
    }

    let mut presence = PartitionPresence::exact(partition_ns);
    while let Some(batch) = merger.next_batch()? {
        presence.push(&batch.rows);
    }

    let column_spans = presence
        .column_spans()
        .into_iter()
        .map(|(index, spans)| (file.columns[index as usize].physical.clone(), spans))
        .collect();
    Ok(FileEntry {
        column_spans,
        row_spans: presence.row_spans(),
        ..FileEntry::clone(file)
    })
}

/// Records a file as its handle describes it now, without an fsync, and raises its `clean_seq` if one is given. Returns
/// false if the table no longer has the file.
///
/// # Errors
/// When the catalog cannot be written.
pub(crate) fn update_record(
    state: &EngineState,
    table: &Table,
    file: &Arc<FileHandle>,
    clean_seq: Option<u64>,
) -> Result<bool> {
    // Under this lock no file can be replaced between the check and the commit.
    let _positions = state.positions.lock();
    let is_present = table
        .read()
        .files
        .iter()
        .any(|other| Arc::ptr_eq(other, file));
    if table.is_dropped() || !is_present {
        return Ok(false);
    }

    let entry = FileEntry {
        clean_seq: clean_seq.unwrap_or(file.clean_seq()),
        ..FileEntry::clone(file)
    };
    let mut transaction = CatalogTransaction::default();
    transaction.replace_files(
        &table.stored_name,
        std::iter::empty(),
        std::iter::once(&entry),
    );
    state.catalog.commit_without_sync(transaction)?;

    if let Some(seq) = clean_seq {
        file.raise_clean_seq(seq);
    }
    Ok(true)
}
