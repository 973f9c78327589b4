//! Warnings of points that only a damaged disk may have had, and the acceptance of warnings and losses.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::missing::LostPoints;
use crate::catalog::record::TableName;
use crate::engine::Engine;
use crate::engine::settlement::Completeness;
use crate::error::{Loss, Result, StorageError};
use crate::quarantine;

impl Engine {
    /// Records that a gap is about to be closed although these peers may have lost some of its writes.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn warn_of_losses(&self, damaged_sources: &[Completeness]) -> Result<()> {
        let purged_below = self.last_applied().purged_below;
        let sources = damaged_sources.iter();
        let lost = sources.flat_map(|source| source.recent_losses(purged_below));
        self.add_warnings(&lost.cloned().collect::<Vec<_>>())
    }

    pub(super) fn add_warnings(&self, warnings: &[LostPoints]) -> Result<()> {
        let is_known = |lost: &LostPoints| {
            self.state
                .replication
                .missing
                .read()
                .warnings
                .contains_key(lost)
        };
        let is_new =
            |lost: &&LostPoints| !is_known(lost) && !quarantine::is_obsolete(&self.state, lost);
        let new: Vec<&LostPoints> = warnings.iter().filter(is_new).collect();
        if new.is_empty() {
            return Ok(());
        }

        self.update_missing(|missing| {
            for lost in &new {
                missing.warnings.entry((*lost).clone()).or_default();
            }
        })?;
        for loss in self.describe_losses(new.into_iter()) {
            tracing::warn!("{}", loss.warning());
        }
        Ok(())
    }

    /// This node's warnings, one for each table.
    #[must_use]
    pub fn loss_warnings(&self) -> Vec<Loss> {
        let missing = self.state.replication.missing.read();
        let warnings: Vec<LostPoints> = missing.warnings.keys().cloned().collect();
        drop(missing);
        self.describe_losses(warnings.iter())
    }

    /// The times of a table from which exports must remove no point, since they may have the only copy.
    #[must_use]
    pub fn warned_times(&self, table: &TableName) -> Vec<TimeSpan> {
        let mut warnings = self.loss_warnings().into_iter();
        let warning = warnings.find(|loss| *loss.table == *table);
        warning.map(|loss| loss.times).unwrap_or_default()
    }

    /// The paths of this node's lost files whose objects must stay in S3.
    #[must_use]
    pub fn lost_file_paths(&self) -> HashSet<String> {
        let missing = self.state.replication.missing.read();
        let lost = missing.lost_files().map(|(_, file)| &file.path);
        lost.chain(missing.warnings.values().flatten())
            .cloned()
            .collect()
    }

    /// Ends the losses and warnings of a measurement that `known` lists, and returns them. Deletes no point. Losses that
    /// this node has found since are left, because no peer has been asked for their points.
    ///
    /// # Errors
    /// When the node is in its initial sync, or the catalog cannot be written.
    pub fn accept_loss(
        &self,
        database: &str,
        measurement: &str,
        known: &Completeness,
    ) -> Result<Vec<Loss>> {
        if self.state.replication.missing.read().anywhere {
            let message = "this node is in its initial sync: accept the loss once it has finished";
            return Err(StorageError::Stopped(message.into()));
        }

        let is_selected = |lost: &&LostPoints| {
            let name = self.current_name(&lost.table);
            name.database == database && name.measurement == measurement
        };
        let entries = known.lost.iter().chain(&known.warnings);
        let accepted: Vec<&LostPoints> = entries.filter(is_selected).collect();
        self.update_missing(|missing| {
            for lost in &accepted {
                missing.lost.remove(*lost);
                missing.warnings.remove(*lost);
            }
        })?;

        let losses = self.describe_losses(accepted.into_iter());
        for loss in &losses {
            tracing::warn!("an operator has accepted the loss in {loss}");
        }
        Ok(losses)
    }

    fn describe_losses<'a>(&self, entries: impl Iterator<Item = &'a LostPoints>) -> Vec<Loss> {
        let mut times: BTreeMap<&TableName, Vec<TimeSpan>> = BTreeMap::new();
        for lost in entries {
            times.entry(&lost.table).or_default().extend(&lost.times);
        }
        let describe = |(stored_name, times)| Loss {
            table: self.current_name(stored_name),
            times,
        };
        times.into_iter().map(describe).collect()
    }

    /// A node may have a warning for a table of which it has never had a point, or has none left.
    fn current_name(&self, stored_name: &TableName) -> Arc<TableName> {
        let schema = self.state.schema.read();
        Arc::new(match schema.stored_database(&stored_name.database) {
            Some(database) => database.current_table_name(stored_name),
            None => stored_name.clone(),
        })
    }
}
