//! Finds the files whose points are all expired or deleted, and removes them from the catalog. Then removes the series
//! that have no points left from the index.

use std::sync::Arc;
use std::time::Duration;

use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::ddl::delete::watch_tables;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::error::Result;
use crate::files::FileHandle;
use crate::flush::flush_all;
use crate::flush_plan::lacks_room_for_holds;
use crate::rows::hidden::TombstoneFilter;
use crate::state::{EngineState, PLANNING_GRACE_NS};
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The files to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalScope {
    /// Files whose points are all deleted.
    Deleted,
    /// Files whose points are all deleted or all expired.
    DeletedOrExpired,
}

/// The number and size of the removed files, and the time when the next file expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ExpiryOutcome {
    pub files: u64,
    pub bytes: u64,
    /// Nanoseconds since 1970.
    pub next_expiry_ns: Option<i64>,
}

/// Removes the files in `scope` from all tables, and returns the first error. A corrupt file does not stop the removal
/// in other tables.
pub(crate) fn expire(state: &EngineState, scope: RemovalScope) -> (ExpiryOutcome, Result<()>) {
    if scope == RemovalScope::DeletedOrExpired {
        flush_if_expired_series_block_writes(state);
    }

    let _running = state.retention.running.lock();
    state.expiry_holds.set_waived(must_waive_holds(state));
    if let Err(error) = state.catalog.check_writable() {
        return (ExpiryOutcome::default(), Err(error));
    }
    let tables = state.tables();
    // While these handles are held, the files stay on disk and are listed as garbage in the catalog. If the process
    // crashes before the index is cleaned up, that garbage makes the next startup search for series without points.
    let (expired, _files) = match remove_files(state, &tables, scope) {
        Ok(removed) => removed,
        Err(error) => return (ExpiryOutcome::default(), Err(error)),
    };
    retry_blocked_deletes(state, &tables);
    let mut combined_result = Ok(());
    for table in &tables {
        let policy = state.policy_for(&table.stored_name);
        let has_retention = policy.is_some_and(|policy| policy.duration_ns > 0);
        if has_retention && table.take_rows_expired() {
            let result =
                remove_expired_series(state, table).inspect_err(|_| table.mark_rows_expired());
            combined_result = combined_result.and(result);
        }
    }
    (expired, combined_result)
}

/// A series stays while it has rows in memory, and their flush may be hours away. That matters only if new series are being
/// rejected. The flush leaves no expired rows, and clients cannot write any, so the next check does not flush again.
fn flush_if_expired_series_block_writes(state: &EngineState) {
    let limit = state.config.series_bytes_max;
    if limit == 0 || state.series_bytes.get() < limit {
        return;
    }

    let mut tables = state.tables();
    tables.retain(|table| has_expired_rows_in_memory(state, table));
    if tables.is_empty() {
        return;
    }

    // The check waits for the flush, because the next check may be hours away too.
    match flush_all(state) {
        Ok(()) => tables.iter().for_each(|table| table.mark_rows_expired()),
        Err(error) => {
            tracing::warn!(%error, "cannot flush expired points, so their series stay until a later retention check");
        }
    }
}

fn has_expired_rows_in_memory(state: &EngineState, table: &Table) -> bool {
    let cutoff = state
        .policy_for(&table.stored_name)
        .and_then(|policy| state.removal_cutoff(&table.stored_name, &policy));

    cutoff.is_some_and(|cutoff| {
        table
            .read()
            .unflushed_runs()
            .any(|run| run.min_time < cutoff)
    })
}

/// People also shorten a policy to get space, so a disk that is short cannot wait for the end of a hold.
pub(super) fn must_waive_holds(state: &EngineState) -> bool {
    state.expiry_holds.next_end().is_some() && lacks_room_for_holds(state)
}

type FileHandles = Vec<Arc<FileHandle>>;

fn remove_files(
    state: &EngineState,
    tables: &[Arc<Table>],
    scope: RemovalScope,
) -> Result<(ExpiryOutcome, FileHandles)> {
    let mut expired = ExpiryOutcome::default();
    let mut affected_tables = Vec::new();
    for table in tables {
        let (files, next_ns) = removable_files(state, table, scope);
        expired.next_expiry_ns = expired.next_expiry_ns.into_iter().chain(next_ns).min();
        if !files.is_empty() {
            affected_tables.push(table);
        }
    }

    if affected_tables.is_empty() {
        return Ok((expired, FileHandles::new()));
    }

    // Under this lock no policy can be changed, no table dropped and no file compacted between the check and the
    // commit.
    let _positions = state.positions.lock();
    let mut changes = CatalogTransaction::default();
    let mut removed = Vec::new();
    for table in affected_tables
        .into_iter()
        .filter(|table| !table.is_dropped())
    {
        let (files, _) = removable_files(state, table, scope);
        let entries = files.iter().map(|file| &***file);
        changes.replace_files(&table.stored_name, entries, std::iter::empty());
        removed.push((table, files));
    }
    state.catalog.commit(changes)?;

    for (table, files) in &removed {
        let ids: Vec<u64> = files.iter().map(|file| file.id).collect();
        table.write().replace_files(&ids, Vec::new());
        table.mark_rows_expired();
        log_removal(table, files);
    }

    let files: FileHandles = removed.into_iter().flat_map(|(_, files)| files).collect();
    expired.files = files.len() as u64;
    expired.bytes = files.iter().map(|file| file.bytes).sum();
    state
        .background_counters
        .record_expired(expired.files, expired.bytes);
    Ok((expired, files))
}

fn log_removal(table: &Table, files: &FileHandles) {
    let Some(newest_ns) = files.iter().map(|file| file.max_time).max() else {
        return;
    };
    let name = table.name();
    tracing::info!(
        database = name.database,
        policy = name.policy,
        measurement = name.measurement,
        files = files.len(),
        rows = files.iter().map(|file| file.rows).sum::<u64>(),
        newest_ns,
        "removed files whose points have all expired or were deleted"
    );
}

/// The files of a table whose points can never be visible again, and the time when the next one expires.
fn removable_files(
    state: &EngineState,
    table: &Table,
    scope: RemovalScope,
) -> (FileHandles, Option<i64>) {
    let policy = state.policy_for(&table.stored_name);
    let expiring_policy =
        policy.filter(|policy| scope == RemovalScope::DeletedOrExpired && policy.duration_ns > 0);
    let expiry = expiring_policy
        .and_then(|policy| Some((state.removal_cutoff(&table.stored_name, &policy)?, policy)));
    // Without the delay, the worker would wake every second for a file that only the wall clock takes for expired.
    // The same goes for a file that is kept for a continuous query.
    let delay_ns = expiry.as_ref().map_or(0, |(_, policy)| {
        let now_ns = state.clock.now_ns();
        let retained_since = policy.retained_since(now_ns, state.config.layout.partition_ns);
        let kept_ns = retained_since.saturating_sub(state.kept_since(policy, now_ns));
        state
            .expiry_delay_ns(policy.duration_ns)
            .saturating_add(kept_ns)
    });
    let inner = table.read();
    let is_removable = |file: &&Arc<FileHandle>| {
        let cutoff = expiry.as_ref().map(|(cutoff, _)| *cutoff);
        cutoff.is_some_and(|cutoff| file.max_time < cutoff)
            || inner.tombstones.may_hide() && inner.tombstones.hides_whole_file(file)
    };
    let (files, retained): (Vec<_>, Vec<_>) = inner.files.iter().partition(is_removable);
    let next_ns = expiry.as_ref().and_then(|(_, policy)| {
        let partition_ns = policy.partition_ns(state.config.layout.partition_ns).max(1);
        let expiry_time = |file: &Arc<FileHandle>| {
            let next = file.max_time.div_euclid(partition_ns).saturating_add(1);
            let end = next.saturating_mul(partition_ns);
            end.saturating_add(policy.duration_ns)
                .saturating_add(PLANNING_GRACE_NS)
                .saturating_add(delay_ns)
        };
        retained.into_iter().map(expiry_time).min()
    });
    (files.into_iter().cloned().collect(), next_ns)
}

/// Retries deletes that an unreadable file blocked: the file may have been removed or restored since.
fn retry_blocked_deletes(state: &EngineState, tables: &[Arc<Table>]) {
    for table in tables {
        let blocked: Vec<Arc<DatabaseTombstone>> = {
            let inner = table.read();
            let tombstones = inner.tombstones.iter().map(|resolved| &resolved.definition);
            tombstones
                .filter(|tombstone| tombstone.take_cleanup_blocked())
                .cloned()
                .collect()
        };
        for tombstone in blocked {
            let tables = {
                let _positions = state.positions.lock();
                let affected = state
                    .schema
                    .read()
                    .affected_tables(&table.stored_name.database, &tombstone);
                watch_tables(&tombstone, affected)
            };
            state
                .deletes
                .schedule_cleanup(tombstone, tables, Duration::ZERO);
        }
    }
}

/// Removes series that have no points left from a table's index. A series is kept while any file still holds its
/// expired points, because extending the retention policy would make them visible again.
fn remove_expired_series(state: &EngineState, table: &Table) -> Result<()> {
    let watch = table.write().watch(Version::ZERO);
    let live_series = table.read().series.live().clone();
    remove_empty_series(state, table, &watch, live_series)
}
