//! Describes the databases of a node and their state in the migration.

use migration_protocol::{
    BackfillOutcome, BackfillStatus, DatabaseStatus, MigrationStatus, PolicyStatus, QueryStatus,
};
use storage::migration::Ownership;
use storage::{Backfill, BackfillState, Engine, Schema};

use services::statements::backfills;

/// Describes the migration relative to a source that was captured at `as_of_ns`.
pub fn describe(engine: &Engine, schema: &Schema, as_of_ns: i64) -> MigrationStatus {
    let mut status = MigrationStatus {
        knows_organization: true,
        holds_back_removals: true,
        has_v2_resources: schema
            .open_migration()
            .is_ok_and(|migration| !migration.resources.is_empty()),
        ..MigrationStatus::default()
    };

    let latest_backfills = backfills::by_query(schema);
    for database in schema.databases.values() {
        let policies = database.buckets().map(|bucket| {
            let policy = bucket.policy;
            let status = PolicyStatus {
                duration_ns: policy.duration_ns,
                has_client_duration: false,
                is_migrated: false,
                bucket_id: Some(bucket.id()),
                intact_since_ns: engine
                    .retained_since(policy)
                    .max(policy.expired_before_ns.unwrap_or(i64::MIN)),
            };
            (policy.name.clone(), status)
        });

        let queries = database.continuous_queries.iter().map(|query| {
            let backfill = latest_backfills.get(&(database.name.as_str(), query.name.as_str()));
            let status = QueryStatus {
                text: query.text.clone(),
                backfill: backfill.copied().map(describe_backfill),
            };
            (query.name.clone(), status)
        });

        let database_status = DatabaseStatus {
            created_ns: Some(database.created.time_ns()),
            policies: policies.collect(),
            existing_queries: queries.collect(),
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
    status
        .source_marks
        .clone_from(&migration.source_fingerprints);
    status.includes_users = migration.users_as_of_ns != 0;
    status.is_subscribed = schema.user(migration_protocol::COPY_USER).is_ok();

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
        database.schema_as_of_ns = link.schema_as_of_ns;
        database.is_removed = link.is_removed;
        database.was_fully_selected = link.was_fully_selected;
        database.queries.clone_from(&link.queries);
        database.is_dropped_by_client = record.ownership == Ownership::Dropped;

        for (name, record) in &record.policies {
            if record.ownership == Ownership::Dropped {
                database.policies_dropped_by_clients.insert(name.clone());
            }
            if let Some(policy) = database.policies.get_mut(name) {
                policy.has_client_duration = record.edits.duration_ns.is_some();
                policy.is_migrated = record.ownership == Ownership::Migration;
            }
        }
    }
    status
}

fn describe_backfill(backfill: &Backfill) -> BackfillStatus {
    let progress = &backfill.progress;
    let outcome = match progress.state {
        BackfillState::Running => BackfillOutcome::Running,
        BackfillState::Finished if progress.rejection.is_none() => BackfillOutcome::Finished,
        BackfillState::Finished if backfills::is_too_old(backfill) => BackfillOutcome::TooOld,
        BackfillState::Finished | BackfillState::Failed => BackfillOutcome::Failed,
        BackfillState::Cancelled => BackfillOutcome::Cancelled,
    };
    BackfillStatus {
        outcome,
        done_ns: progress.done_ns,
        error: backfills::error(backfill),
    }
}
