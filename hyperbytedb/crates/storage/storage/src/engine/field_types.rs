//! The engine's methods for the types in which fields are read. Call none of them within [`Engine::with_schema`].

use std::collections::BTreeSet;

use points::{FieldType, TimeSpan};

use crate::catalog::database::{Policy, shard_group};
use crate::engine::Engine;
use crate::error::Result;
use crate::file_records::read_with_exact_spans;
use crate::table::Table;
use crate::table::columns::FieldSelection;
use crate::table::read_types::TypeScope;

impl Engine {
    /// The selected fields that may have a value in the shard groups that an inclusive time range touches, sorted. Each
    /// is listed with the type in which a query over that range reads it.
    ///
    /// # Errors
    /// When only a file can tell a type, and cannot be read.
    pub fn fields_in(
        &self,
        table: &Table,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Result<Vec<(String, FieldType)>> {
        self.fields_from(table, time, selection, |policy| {
            policy.cutoff(self.now_ns())
        })
    }

    /// Like [`Engine::fields_in`], for a reader of [`Engine::table_snapshot_with_expired`].
    ///
    /// # Errors
    /// See [`Engine::fields_in`].
    pub fn fields_with_expired(
        &self,
        table: &Table,
        time: TimeSpan,
        selection: FieldSelection<'_>,
    ) -> Result<Vec<(String, FieldType)>> {
        self.fields_from(table, time, selection, |policy| {
            self.state.retained_since(policy, self.now_ns())
        })
    }

    fn fields_from(
        &self,
        table: &Table,
        time: TimeSpan,
        selection: FieldSelection<'_>,
        earliest_time: impl FnOnce(&Policy) -> i64,
    ) -> Result<Vec<(String, FieldType)>> {
        let Some(policy) = self.state.policy_for(&table.stored_name) else {
            return Ok(Vec::new());
        };
        let partition_ns = policy.partition_ns(self.state.config.layout.partition_ns);
        let scope = TypeScope::new(
            time,
            policy.shard_duration_ns,
            partition_ns,
            earliest_time(&policy),
        );

        let inner = table.read();
        if !inner.has_changing_types() {
            return Ok(inner.fields_in(scope.groups, selection));
        }

        drop(inner);
        let inner = read_with_exact_spans(&self.state, table, &scope.ranges())?;
        Ok(inner.fields_for_read(&scope, selection))
    }

    /// The period around a time within which all reads get the same types. It is the shard group, or only the partition
    /// if the group has several types of a field.
    #[must_use]
    pub fn type_period(&self, table: &Table, time: i64) -> TimeSpan {
        let Some(policy) = self.state.policy_for(&table.stored_name) else {
            return TimeSpan::ALL;
        };

        let group = shard_group(time, policy.shard_duration_ns);
        if !table.read().has_several_types_in(group) {
            return group;
        }
        shard_group(time, self.state.partition_ns(&table.stored_name)).intersect(group)
    }

    /// The start of each [`Engine::type_period`] that may have points, in the shard groups that a time range touches.
    #[must_use]
    pub fn type_period_starts(&self, table: &Table, time: TimeSpan) -> BTreeSet<i64> {
        let mut starts = BTreeSet::new();
        let Some(policy) = self.state.policy_for(&table.stored_name) else {
            return starts;
        };

        let partition_starts = table.shard_groups(self.state.partition_ns(&table.stored_name));
        let groups = table
            .shard_groups(policy.shard_duration_ns)
            .into_iter()
            .map(|start| shard_group(start, policy.shard_duration_ns))
            .filter(|group| group.overlaps(time));
        for group in groups {
            starts.insert(group.first);
            if table.read().has_several_types_in(group) {
                starts.extend(partition_starts.range(group.first..=group.last));
            }
        }
        starts
    }
}
