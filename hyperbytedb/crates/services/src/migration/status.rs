//! Describes the databases of a node and their state in the migration.

use migration_protocol::{DatabaseStatus, MigrationStatus, PolicyStatus};
use storage::Schema;
use storage::migration::Ownership;

/// Describes the migration relative to a source that was captured at `as_of_ns`.
pub fn describe(schema: &Schema, as_of_ns: i64) -> MigrationStatus {
    let mut status = MigrationStatus::default();
    for database in schema.databases.values() {
        let policies = database.policies.iter().map(|policy| {
            let status = PolicyStatus {
                duration_ns: policy.duration_ns,
                has_client_duration: false,
            };
            (policy.name.clone(), status)
        });
        let database_status = DatabaseStatus {
            created_ns: Some(database.created.time_ns()),
            policies: policies.collect(),
            ..DatabaseStatus::default()
        };
        status
            .databases
            .insert(database.name.clone(), database_status);
    }
    let Some(migration) = &schema.migration else {
        return status;
    };
    status.opened_ns = Some(migration.opened.time_ns());
    status.closed_ns = migration.closed.map(storage::Version::time_ns);
    for (name, record) in &migration.databases {
        let Some(link) = &record.link else {
            continue;
        };
        let database = status.databases.entry(name.clone()).or_default();
        let snapshot_version = migration.versions().for_snapshot(as_of_ns);
        database.source_version = Some(
            link.run
                .map_or(snapshot_version, |run| run.version.max(snapshot_version)),
        );
        database.source_name = Some(link.source_name.clone());
        database.run = link.run;
        database.queries.clone_from(&link.queries);
        database.is_dropped_by_client = record.ownership == Ownership::Dropped;
        for (name, record) in &record.policies {
            if record.ownership == Ownership::Dropped {
                database.policies_dropped_by_clients.insert(name.clone());
            }
            if let Some(policy) = database.policies.get_mut(name) {
                policy.has_client_duration = record.edits.duration_ns.is_some();
            }
        }
    }
    status
}
