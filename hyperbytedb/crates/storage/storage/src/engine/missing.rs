//! What this node may lack: how the record grows and shrinks, and what readers, probes and peers learn from it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use crate::catalog::CatalogTransaction;
use crate::catalog::missing::{LostPoints, MissingPoints};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::compaction::set_aside::{UNTRUSTED_SUFFIX, set_aside};
use crate::ddl::field::free_emptied_columns;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::table::Table;
use crate::wal::WalPosition;
use crate::{quarantine, scrub};

/// What a node tells a peer about the points that it may lack.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Completeness {
    pub is_in_initial_sync: bool,
    pub has_gaps: bool,
    pub lost: Vec<LostPoints>,
}

/// An anti-entropy session in which this node has fetched everything that a peer has.
#[derive(Debug, Clone, Default)]
pub struct FinishedFetch {
    /// What this node had lost when the session began.
    pub lost: Vec<LostPoints>,
    /// The peer's reports from the beginning and the end of the session.
    pub source: Vec<Completeness>,
    /// The peer had received all writes that this node has in files, or knew of a gap.
    pub is_source_up_to_date: bool,
    /// This node relies on the session for writes that it never received: it is an initial sync, or closes a gap.
    pub replaces_writes: bool,
}

impl FinishedFetch {
    /// Returns true if the peer is known to have had these points. That it has answered proves nothing.
    fn has_restored(&self, lost: &LostPoints, purged_below: Version) -> bool {
        let is_old = lost.predates(purged_below);
        let had_points = |source: &Completeness| {
            !source.is_in_initial_sync
                && (is_old || !source.has_gaps)
                && !source.lost.iter().any(|other| other.overlaps(lost))
        };
        (is_old || self.is_source_up_to_date) && self.source.iter().all(had_points)
    }
}

impl Engine {
    /// Returns true if this node must fetch points from other members, because it joined empty or has lost files.
    /// A node that merely has gaps in its peers' WALs does not count, since it still has its earlier data.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        let missing = self.state.replication.missing.read();
        missing.anywhere || !missing.lost.is_empty()
    }

    /// A number that changes whenever this node finds that it lacks points.
    #[must_use]
    pub fn syncing_round(&self) -> u64 {
        self.state.replication.syncing_round.load(Ordering::Relaxed)
    }

    /// Records durably that this node needs an initial sync.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn start_syncing(&self) -> Result<()> {
        let _positions = self.state.positions.lock();
        self.record_missing_anywhere()
    }

    /// Call it under the `positions` lock.
    pub(super) fn record_missing_anywhere(&self) -> Result<()> {
        let mut transaction = CatalogTransaction::default();
        // The cluster existed before this node joined it.
        transaction.set_new(false);
        let (catalog, replication) = (&self.state.catalog, &self.state.replication);
        replication.commit_loss(catalog, transaction, |missing| missing.anywhere = true)
    }

    /// Records durably that the initial sync of `round` is complete. If the node has lost more since, it keeps syncing.
    /// Lost files stay on record; see [`Engine::settle_losses`].
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn finish_syncing(&self, round: u64) -> Result<()> {
        self.set_aside_untrusted()?;
        self.update_missing(|missing| missing.anywhere &= round != self.syncing_round())
    }

    fn update_missing(&self, change: impl FnOnce(&mut MissingPoints)) -> Result<()> {
        let state = &self.state;
        let _positions = state.positions.lock();
        (state.replication).commit_missing(&state.catalog, CatalogTransaction::default(), change)
    }

    /// Records durably that peers have the entries of some WALs up to these positions, which their origins may never
    /// deliver. They count as gaps until they arrive or the gaps are closed.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn record_undelivered(&self, positions: &[WalPosition]) -> Result<()> {
        self.update_missing(|missing| {
            for origin in positions {
                let through = missing.undelivered.entry((origin.node, origin.wal_id));
                let through = through.or_default();
                *through = origin.position.max(*through);
            }
        })
    }

    /// What this node may lack, for a peer that fetches from it.
    #[must_use]
    pub fn completeness(&self) -> Completeness {
        let has_gaps = !self.gaps().is_empty();
        let missing = self.state.replication.missing.read();
        Completeness {
            is_in_initial_sync: missing.anywhere,
            has_gaps,
            lost: missing
                .lost
                .keys()
                .map(|it| LostPoints::clone(it))
                .collect(),
        }
    }

    /// Clears the losses that a session has repaired. If this node relies on the session for writes that it never
    /// received, it takes over the peer's losses, which are now its own too.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn settle_losses(&self, fetch: &FinishedFetch) -> Result<()> {
        let state = &self.state;
        let purged_below = state.applied.last_applied().purged_below;
        let is_new = state.replication.missing.read().anywhere;
        let inherited = fetch.source.iter().flat_map(|source| &source.lost);
        let inherited: Vec<&LostPoints> = inherited
            .filter(|lost| fetch.replaces_writes && (is_new || !lost.predates(purged_below)))
            .filter(|lost| !quarantine::is_obsolete(state, lost))
            .collect();
        for lost in &inherited {
            // Reads of the table must fail, even if this node has none of its points.
            state.get_or_create_table(&lost.table);
        }
        self.update_missing(|missing| {
            for lost in &fetch.lost {
                if fetch.has_restored(lost, purged_below) {
                    missing.lost.remove(lost);
                }
            }
            for lost in inherited {
                missing.lost.entry(Arc::new(lost.clone())).or_default();
            }
        })
    }

    /// Makes this node's data fit for a comparison with peers: cached digests must not hide a file that is known to be
    /// corrupt, and untrusted points must not spread. With `checks_lengths`, missing and truncated files are found too.
    ///
    /// # Errors
    /// When a file or the catalog cannot be written, or the data directory is empty.
    pub fn prepare_comparison(&self, checks_lengths: bool) -> Result<()> {
        let state = &self.state;
        if checks_lengths {
            for file in state.tables().iter().flat_map(|table| table.files()) {
                // A failure is recorded with the corrupt files.
                let _recorded = state.data_files.check_length(&file);
            }
        }
        scrub::review_damage(state)?;
        self.set_aside_untrusted()
    }

    fn set_aside_untrusted(&self) -> Result<()> {
        let state = &self.state;
        // A second run at the same time could take away points that were fetched after the first.
        let _running = state.replication.setting_aside.lock();
        let Some(below) = state.replication.missing.read().untrusted_below else {
            return Ok(());
        };
        self.flush()?;
        let mut files = 0;
        for table in state.tables() {
            files += set_aside(state, &table, below)?;
            let watch = table.write().watch(Version::ZERO);
            let series = table.read().series.live().clone();
            remove_empty_series(state, &table, &watch, series)?;
            free_emptied_columns(state, &table)?;
        }
        tracing::error!(
            files,
            "this node has missed deletes that the cluster has forgotten, so it copies its older points from the other \
             nodes again. Its files are kept as *{UNTRUSTED_SUFFIX}: remove them once no point is missed"
        );
        self.update_missing(|missing| {
            missing.untrusted_below.take_if(|version| *version == below);
        })
    }

    /// Fails while this node has points that it must neither compare nor pass on.
    pub(super) fn check_trusted(&self) -> Result<()> {
        match self.state.replication.missing.read().untrusted_below {
            None => Ok(()),
            Some(_) => Err(StorageError::Stopped(
                "this node was reset to an earlier state, and has yet to set its older points aside".into(),
            )),
        }
    }

    /// The tables that have lost files whose points have not been restored yet, by their current names.
    #[must_use]
    pub fn incomplete_tables(&self) -> Vec<Arc<TableName>> {
        let replication = &self.state.replication;
        if replication.source.is_none() {
            return Vec::new();
        }
        let schema = self.state.schema.read();
        let missing = replication.missing.read();
        let names = missing.tables().into_iter();
        let tables = names.filter_map(|name| schema.stored_table(name));
        tables.map(|table| table.name()).collect()
    }

    /// The times in which a table has lost points, as far as they are known.
    #[must_use]
    pub fn lost_times(&self, table: &Table) -> Vec<TimeSpan> {
        let missing = self.state.replication.missing.read();
        let lost = missing.lost.keys();
        let lost = lost.filter(|lost| lost.table == table.stored_name);
        let times = lost.flat_map(|lost| lost.times.iter().copied());
        times.filter(|time| *time != TimeSpan::ALL).collect()
    }

    /// Checks that a table may be read.
    ///
    /// # Errors
    /// When it has lost a file whose points have not been restored yet.
    pub fn check_complete(&self, table: &Table) -> Result<()> {
        let replication = &self.state.replication;
        let source = replication.source.as_ref();
        if source.is_none_or(|source| source.config.reads_incomplete_tables) {
            return Ok(());
        }
        let is_in_table = |lost: &Arc<LostPoints>| lost.table == table.stored_name;
        if replication.missing.read().lost.keys().any(is_in_table) {
            return Err(StorageError::TableIncomplete(table.name()));
        }
        Ok(())
    }

    /// Checks that this node knows of no acknowledged write that it lacks and that replication will not deliver.
    ///
    /// # Errors
    /// Names a node that accepted such writes.
    pub fn check_no_gap(&self) -> Result<()> {
        match (&self.state.replication.source, self.gaps().first()) {
            (Some(_), Some((origin, _))) => Err(StorageError::WritesMissing { node: origin.node }),
            _ => Ok(()),
        }
    }

    /// Checks that this node has neither a gap nor a lost file. Its member state says whether it is in an initial sync.
    ///
    /// # Errors
    /// Names something that it lacks.
    pub fn check_nothing_missing(&self) -> Result<()> {
        match self.incomplete_tables().pop() {
            Some(table) => Err(StorageError::TableIncomplete(table)),
            None => self.check_no_gap(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(measurement: &str, time: i64, version: u64) -> LostPoints {
        LostPoints {
            table: TableName {
                database: "d".into(),
                policy: "p".into(),
                measurement: measurement.into(),
            },
            created: Version::ZERO,
            times: vec![TimeSpan::new(time, time + 9)],
            versions: (Version(version), Version(version + 9)),
        }
    }

    #[test]
    fn loss_is_restored_only_by_a_peer_that_is_known_to_have_had_the_points() {
        let restores = |source: Completeness, is_source_up_to_date, purged_below| {
            let fetch = FinishedFetch {
                source: vec![Completeness::default(), source],
                is_source_up_to_date,
                ..FinishedFetch::default()
            };
            fetch.has_restored(&lost("m", 0, 10), Version(purged_below))
        };
        let having_lost = |lost| Completeness {
            lost: vec![lost],
            ..Completeness::default()
        };
        assert!(!restores(having_lost(lost("m", 9, 19)), true, 99));
        for other in [lost("n", 0, 10), lost("m", 10, 10), lost("m", 0, 20)] {
            assert!(restores(having_lost(other), true, 0));
        }
        let new = Completeness {
            is_in_initial_sync: true,
            ..Completeness::default()
        };
        assert!(!restores(new, true, 99));
        let with_gap = Completeness {
            has_gaps: true,
            ..Completeness::default()
        };
        assert!(!restores(with_gap.clone(), true, 19));
        assert!(!restores(Completeness::default(), false, 19));
        assert!(restores(with_gap, false, 20), "all had the older points");
    }
}
