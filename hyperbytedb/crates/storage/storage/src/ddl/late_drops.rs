//! Accounts for the values that a drop removes although they are newer than the drop.
//!
//! A cluster node accepts writes until it has applied a drop, so every drop under writes removes some. They are logged
//! and counted. But a node that applies a drop late may remove values that are even newer than a policy that has since
//! been created under the same name. The other nodes keep those, so this node records a gap in its own WAL, which its
//! replicator closes by fetching from them.

use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::error::Result;
use crate::metrics;
use crate::state::EngineState;
use crate::table::{Table, TableInner};

/// Logs, counts and remembers the values of a dropped table that are newer than `dropped_at`. Call it before the
/// tables are discarded.
pub(super) fn record_newer_values(
    state: &EngineState,
    tables: &[Arc<Table>],
    dropped_at: impl Fn(&Table) -> Version,
) {
    if state.replication.source.is_none() {
        return;
    }

    let mut points = 0;
    let mut example = None;
    for table in tables {
        let version = dropped_at(table);
        let inner = table.read();
        let newest = inner.max_version();
        if newest <= version {
            continue;
        }
        points += count_newer_rows(&inner, version);
        drop(inner);

        let mut removed = state.replication.removed_versions.lock();
        removed.insert(table.stored_name.clone(), newest);
        drop(removed);
        example = Some(table.name());
    }

    if let Some(table) = example {
        metrics::record_points_newer_than_drop(points);
        tracing::warn!(
            database = table.database,
            policy = table.policy,
            points,
            "a drop has removed points that were written after it was issued, but before this node applied it"
        );
    }
}

/// A lower bound, because a file that has both older and newer rows cannot be read under the `positions` lock.
fn count_newer_rows(table: &TableInner, version: Version) -> u64 {
    let mut count = 0;
    for run in table.unflushed_runs() {
        if run.max_version > version {
            let rows = 0..run.rows.len();
            count += rows.filter(|row| run.rows.version(*row) > version).count() as u64;
        }
    }

    for file in &table.files {
        if file.min_version > version {
            count += file.rows;
        } else if file.max_version > version {
            count += 1;
        }
    }
    count
}

/// Records a gap if removed values belong to a policy that now exists. Call it after each change from the Raft log.
///
/// # Errors
/// When the catalog cannot be written; the call must then be repeated.
pub(super) fn claim_recreated_values(state: &EngineState) -> Result<()> {
    let replication = &state.replication;
    if replication.removed_versions.lock().is_empty() {
        return Ok(());
    }

    let positions = state.positions.lock();
    let mut removed = replication.removed_versions.lock().clone();
    let tracked_count = removed.len();
    // The peers decide in the same way whether to keep a write.
    removed.retain(|table, newest| {
        let policy = state.policy_for(table);
        policy.is_none_or(|policy| policy.created >= *newest)
    });

    if removed.len() < tracked_count {
        let own_wal = (state.config.node_id, state.identity.read().wal_id);
        replication.commit_missing(&state.catalog, CatalogTransaction::default(), |missing| {
            // The end must move, or a fetch for an earlier drop would close this gap too.
            let through = missing.undelivered.entry(own_wal).or_default();
            *through = positions.visible.max(*through + 1);
        })?;
        tracing::warn!(
            "points that a drop has removed belong to the new policy of that name: fetching them from the other nodes"
        );
    }

    // Versions increase with the Raft index, so no policy that is yet to be created can be older than these values.
    let applied = state.applied.last_applied().version;
    removed.retain(|_, newest| *newest > applied);
    *replication.removed_versions.lock() = removed;
    Ok(())
}
