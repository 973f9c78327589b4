//! What this node may lack: how the record grows and shrinks, and what readers, probes and peers learn from it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::missing::{LostPoints, MissingPoints};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::compaction::set_aside::{UNTRUSTED_SUFFIX, set_aside};
use crate::ddl::field::free_emptied_columns;
use crate::ddl::index_cleanup::remove_empty_series;
use crate::engine::Engine;
use crate::engine::settlement::{Completeness, FinishedFetch};
use crate::error::{Loss, Result, StorageError};
use crate::table::Table;
use crate::wal::WalPosition;
use crate::{quarantine, scrub};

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
        let catalog = &self.state.catalog;
        let replication = &self.state.replication;
        replication.commit_loss(catalog, transaction, |missing| missing.anywhere = true)
    }

    /// Records durably that the initial sync of `round` is complete. If the node has lost more since, it keeps syncing.
    /// Lost files stay on record; see [`Engine::settle_losses`].
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn finish_syncing(&self, round: u64) -> Result<()> {
        self.set_aside_untrusted()?;

        // The S3 mirror counts as incomplete until the fetched points are in files.
        let state = &self.state;
        if state.data_files.remote().is_some() && state.replication.missing.read().anywhere {
            let position = self.positions().visible;
            state
                .replication
                .synced_position
                .store(position, Ordering::Relaxed);
            state.request_flush();
        }

        self.update_missing(|missing| missing.anywhere &= round != self.syncing_round())
    }

    pub(super) fn update_missing(&self, change: impl FnOnce(&mut MissingPoints)) -> Result<()> {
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
                .map(|lost| LostPoints::clone(lost))
                .collect(),
            warnings: missing.warnings.keys().cloned().collect(),
        }
    }

    /// Applies the [settlement](FinishedFetch::settle) of a session. Returns true if the source is damaged, so that the
    /// session closes no gap.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn settle_losses(&self, fetch: &FinishedFetch) -> Result<bool> {
        let state = &self.state;
        let purged_below = state.applied.last_applied().purged_below;
        let is_in_initial_sync = state.replication.missing.read().anywhere;
        let mut settlement = fetch.settle(is_in_initial_sync, purged_below);
        settlement
            .inherited
            .retain(|lost| !quarantine::is_obsolete(state, lost));
        for lost in &settlement.inherited {
            // Reads of the table must fail, even if this node has none of its points.
            state.get_or_create_table(&lost.table);
        }

        // If the process ends in between, the losses are still on record.
        self.add_warnings(&settlement.warnings)?;
        self.update_missing(|missing| {
            for lost in &settlement.restored {
                let file = missing.lost.remove(lost).flatten();
                if missing
                    .warnings
                    .keys()
                    .any(|warning| warning.overlaps(lost))
                {
                    missing
                        .warnings
                        .insert(lost.clone(), file.map(|file| file.path.clone()));
                }
            }
            for lost in settlement.inherited {
                missing.lost.entry(Arc::new(lost)).or_default();
            }
        })?;
        Ok(settlement.is_source_damaged)
    }

    /// Makes this node's data fit for a comparison with peers: cached digests must not hide a file that is known to be
    /// corrupt, and untrusted points must not spread. With `checks_lengths`, missing and truncated files are found too,
    /// also in S3. Returns the reason if the files in S3 could not be checked, which is no loss, but no proof either.
    ///
    /// # Errors
    /// When a file or the catalog cannot be written, or the data directory is empty.
    pub fn prepare_comparison(&self, checks_lengths: bool) -> Result<Option<String>> {
        let state = &self.state;
        let mut unchecked = None;
        if checks_lengths {
            for file in state.tables().iter().flat_map(|table| table.files()) {
                // A failure is recorded with the corrupt files.
                let _recorded = state.data_files.check_length(&file);
            }
            unchecked = scrub::check_evicted_files(state).err();
        }
        scrub::review_damage(state)?;
        self.set_aside_untrusted()?;
        Ok(
            unchecked
                .map(|error| format!("cannot check the files that it has only in S3: {error}")),
        )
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
        let tables = self.incomplete_table_handles();
        tables.iter().map(|table| table.name()).collect()
    }

    fn incomplete_table_handles(&self) -> Vec<Arc<Table>> {
        let replication = &self.state.replication;
        if replication.source.is_none() {
            return Vec::new();
        }
        let schema = self.state.schema.read();
        let missing = replication.missing.read();
        let names = missing.tables().into_iter();
        let tables = names.filter_map(|name| schema.stored_table(name));
        tables.cloned().collect()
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
            return Err(self.incomplete_error(table.name(), &table.stored_name));
        }
        Ok(())
    }

    /// Checks that no selected table has lost a file, including those that have no other points.
    ///
    /// # Errors
    /// Names such a table.
    pub fn check_no_lost_file(&self, is_selected: impl Fn(&TableName) -> bool) -> Result<()> {
        let mut tables = self.incomplete_table_handles().into_iter();
        match tables.rfind(|table| is_selected(&table.name())) {
            Some(table) => Err(self.incomplete_error(table.name(), &table.stored_name)),
            None => Ok(()),
        }
    }

    fn incomplete_error(&self, table: Arc<TableName>, stored_name: &TableName) -> StorageError {
        let missing = self.state.replication.missing.read();
        let lost = missing
            .lost
            .keys()
            .filter(|lost| lost.table == *stored_name);
        let times = lost.flat_map(|lost| lost.times.iter().copied()).collect();
        StorageError::TableIncomplete(Loss { table, times })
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
        self.check_no_lost_file(|_| true)?;
        self.check_no_gap()
    }
}
