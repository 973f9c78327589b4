//! The disk usage of the databases of a running engine.

use crate::engine::Engine;
use crate::inspect::{
    DatabaseUsage, FileUsage, MeasurementUsage, PolicyUsage, largest_measurements,
};
use crate::table::Table;

impl Engine {
    /// The disk usage of the selected measurements, by database and policy, with the space that is about to be freed.
    /// Like a query, this may have to wait for writes.
    #[must_use]
    pub fn usage(&self, is_selected: impl Fn(&Table) -> bool) -> Vec<DatabaseUsage> {
        let (databases, tables) = self.with_schema(|schema| {
            let databases = schema.databases.values();
            let databases = databases.map(|database| {
                (
                    database.clone(),
                    schema.tombstones(database.stored_name()).len(),
                )
            });
            (databases.collect::<Vec<_>>(), schema.tables(None))
        });

        let now_ns = self.now_ns();
        let max_partition_ns = self.state.config.layout.partition_ns;
        let usages = databases.into_iter().map(|(database, tombstones)| {
            let policies = database.policies.iter().map(|policy| {
                let mut usage = FileUsage::default();
                let mut measurements = 0;
                let mut by_measurement = Vec::new();
                let mut unflushed_rows = 0;
                let mut unflushed_bytes = 0;

                let policy_tables = tables.iter().filter(|table| {
                    table.stored_name.database == database.stored_name()
                        && table.policy() == policy.name
                });
                for table in policy_tables.filter(|table| is_selected(table)) {
                    let inner = table.read();
                    measurements += usize::from(!inner.series.is_empty());
                    unflushed_rows += inner.unflushed_rows() as u64;
                    unflushed_bytes += inner.unflushed_bytes() as u64;

                    let files = inner.files.iter();
                    let files = files.map(|file| (&***file, inner.has_deletes_in(file)));
                    let before = usage;
                    usage.add(files, policy, now_ns, max_partition_ns);
                    by_measurement.push(MeasurementUsage {
                        measurement: table.name().measurement.clone(),
                        files: usage.files - before.files,
                        bytes: usage.bytes - before.bytes,
                        rows: usage.rows - before.rows,
                    });
                }

                PolicyUsage {
                    policy: policy.name.clone(),
                    measurements,
                    usage,
                    unflushed_rows,
                    unflushed_bytes,
                    largest: largest_measurements(by_measurement),
                }
            });

            DatabaseUsage {
                policies: policies.collect(),
                tombstones,
                database: database.name,
            }
        });
        usages.collect()
    }
}
