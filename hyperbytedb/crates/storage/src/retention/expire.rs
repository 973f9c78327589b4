//! Removes files from the catalog whose points are all expired or deleted, then removes series without other points
//! from the index.

use std::sync::Arc;
use std::time::Duration;

use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::ddl::delete::watched;
use crate::ddl::forget::forget_without_points;
use crate::error::{Result, StorageError};
use crate::files::FileHandle;
use crate::rows::merge::Hide;
use crate::state::{EngineState, PLANNED_NS};
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// The files to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gone {
    /// Files whose points are all deleted.
    Deleted,
    /// Files whose points are all deleted or all expired.
    DeletedOrExpired,
}

/// The removed files, and the time when the next one expires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Expired {
    pub files: u64,
    pub bytes: u64,
    /// Nanoseconds since 1970.
    pub next_ns: Option<i64>,
}

/// Removes such files of all tables, and returns the first error: a corrupt file does not stop the removal in other
/// tables.
pub(crate) fn expire(state: &EngineState, gone: Gone) -> (Expired, Result<()>) {
    let _one_at_a_time = state.retention.running.lock();
    if state.compaction.is_halted() {
        let message = "file removal is suspended until restart: the catalog could not be written";
        let error = StorageError::Stopped(message.into());
        return (Expired::default(), Err(error));
    }
    let tables = state.tables();
    // While these are held, the files stay on disk and in the catalog as garbage. A start that finds such records also
    // searches for series without points.
    let (expired, _files) = match remove_files(state, &tables, gone) {
        Ok(removed) => removed,
        Err(error) => return (Expired::default(), Err(error)),
    };
    settle_held_up(state, &tables);
    let mut outcome = Ok(());
    for table in &tables {
        let policy = state.policy_of(&table.stored);
        let expires = policy.is_some_and(|policy| policy.duration_ns > 0);
        if expires && table.take_lost_rows() {
            let forgotten = forget_series(state, table).inspect_err(|_| table.note_lost_rows());
            outcome = outcome.and(forgotten);
        }
    }
    (expired, outcome)
}

type Files = Vec<Arc<FileHandle>>;

fn remove_files(
    state: &EngineState,
    tables: &[Arc<Table>],
    gone: Gone,
) -> Result<(Expired, Files)> {
    let mut expired = Expired::default();
    let mut with_gone = Vec::new();
    for table in tables {
        let (files, next_ns) = gone_of(state, table, gone);
        expired.next_ns = expired.next_ns.into_iter().chain(next_ns).min();
        if !files.is_empty() {
            with_gone.push(table);
        }
    }
    if with_gone.is_empty() {
        return Ok((expired, Files::new()));
    }
    // Under this lock no policy can be changed, no table dropped and no file compacted between the check and the
    // commit.
    let _positions = state.positions.lock();
    let mut changes = CatalogTransaction::default();
    let mut removed = Vec::new();
    for table in with_gone.into_iter().filter(|table| !table.is_dropped()) {
        let (files, _) = gone_of(state, table, gone);
        let entries = files.iter().map(|file| &***file);
        changes.replace_files(&table.stored, entries, std::iter::empty());
        removed.push((table, files));
    }
    // After an error it is unknown whether the catalog contains the change: the next start reads it.
    let committed = state.catalog.commit(changes);
    committed.inspect_err(|_| state.compaction.halt())?;
    for (table, files) in &removed {
        let ids: Vec<u64> = files.iter().map(|file| file.id).collect();
        table.write().replace_files(&ids, Vec::new());
        table.note_lost_rows();
        log_removal(table, files);
    }
    let files: Files = removed.into_iter().flat_map(|(_, files)| files).collect();
    expired.files = files.len() as u64;
    expired.bytes = files.iter().map(|file| file.bytes).sum();
    state.work.expired(expired.files, expired.bytes);
    Ok((expired, files))
}

fn log_removal(table: &Table, files: &Files) {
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
fn gone_of(state: &EngineState, table: &Table, gone: Gone) -> (Files, Option<i64>) {
    let policy = state.policy_of(&table.stored);
    let limited = policy.filter(|own| gone == Gone::DeletedOrExpired && own.duration_ns > 0);
    let expiry = limited.and_then(|policy| Some((state.kept_since(&policy)?, policy)));
    let inner = table.read();
    let is_gone = |file: &&Arc<FileHandle>| {
        let kept_since = expiry.as_ref().map(|(kept_since, _)| *kept_since);
        kept_since.is_some_and(|kept_since| file.max_time < kept_since)
            || inner.tombstones.any() && inner.tombstones.hide_all_of(file)
    };
    let (files, kept): (Vec<_>, Vec<_>) = inner.files.iter().partition(is_gone);
    let next_ns = expiry.as_ref().and_then(|(_, policy)| {
        let partition_ns = policy.partition_ns(state.config.layout.partition_ns).max(1);
        let due = |file: &Arc<FileHandle>| {
            let next = file.max_time.div_euclid(partition_ns).saturating_add(1);
            let end = next.saturating_mul(partition_ns);
            end.saturating_add(policy.duration_ns)
                .saturating_add(PLANNED_NS)
        };
        kept.into_iter().map(due).min()
    });
    (files.into_iter().cloned().collect(), next_ns)
}

/// Retries deletes that an unreadable file blocked: the file may have been removed or restored since.
fn settle_held_up(state: &EngineState, tables: &[Arc<Table>]) {
    for table in tables {
        let held_up: Vec<Arc<DatabaseTombstone>> = {
            let inner = table.read();
            let stones = inner.tombstones.iter().map(|held| &held.stone);
            stones.filter(|own| own.take_held_up()).cloned().collect()
        };
        for stone in held_up {
            let tables = {
                let _positions = state.positions.lock();
                let concerned = state
                    .schema
                    .read()
                    .concerned(&table.stored.database, &stone);
                watched(&stone, concerned)
            };
            // Nobody waits for the result; an error is logged.
            let _later = state.deletes.settle(stone, tables, Duration::ZERO);
        }
    }
}

/// Removes the series of a table without any point from the index. Series with expired points in a remaining file stay
/// as long as the file, since a longer policy makes these points visible again.
fn forget_series(state: &EngineState, table: &Table) -> Result<()> {
    let watch = table.write().watch(Version::ZERO);
    let all = table.read().series.live().clone();
    forget_without_points(state, table, &watch, all)
}
