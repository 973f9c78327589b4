//! The disk usage of the databases of a running engine.

use crate::engine::Engine;
use crate::inspect::{DatabaseUsage, MeasurementUsage, PolicyUsage, Usage, largest};
use crate::table::Table;

impl Engine {
    /// The disk usage of the selected measurements, by database and policy, with the space that is about to be freed.
    /// Waits for writes, as queries do.
    #[must_use]
    pub fn usage(&self, wanted: impl Fn(&Table) -> bool) -> Vec<DatabaseUsage> {
        let (databases, tables) = self.with_schema(|schema| {
            let databases = schema.databases.values();
            let databases =
                databases.map(|own| (own.clone(), schema.tombstones(own.stored_name()).len()));
            (databases.collect::<Vec<_>>(), schema.tables(None))
        });
        let (now_ns, longest_ns) = (self.now_ns(), self.state.config.layout.partition_ns);
        let of_database = databases.into_iter().map(|(database, tombstones)| {
            let policies = database.policies.iter().map(|policy| {
                let mut usage = Usage::default();
                let (mut measurements, mut listed) = (0, Vec::new());
                let own = tables.iter().filter(|table| {
                    table.stored.database == database.stored_name() && table.policy() == policy.name
                });
                for table in own.filter(|table| wanted(table)) {
                    let inner = table.read();
                    measurements += usize::from(!inner.series.is_empty());
                    let files = inner.files.iter();
                    let files = files.map(|file| (&***file, inner.has_deletes_in(file)));
                    let before = usage;
                    usage.add(files, policy, now_ns, longest_ns);
                    listed.push(MeasurementUsage {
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
                    largest: largest(listed),
                }
            });
            DatabaseUsage {
                policies: policies.collect(),
                tombstones,
                database: database.name,
            }
        });
        of_database.collect()
    }
}
