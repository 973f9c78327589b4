//! Plans the changes that sync databases, policies and subscriptions with the old server. Does no I/O.
//!
//! Only objects that the migration has created are changed or dropped. A plan contains only the changes that can be
//! decided from the current schema. For example, the policies of a new database are created by the next plan.

use migration_protocol::{SourceDatabase, SyncRequest, describe_duration, is_older, is_shorter};
use storage::migration::{MigratedDatabase, MigratedPolicy, Ownership};
use storage::{Database, Policy, PolicyChange, Schema, SchemaChange, StorageError, Version};

use super::SchemaPlan;

/// Returns true if clients may have written into a policy of a database.
pub type HasClientPoints<'a> = &'a dyn Fn(&str, &str) -> bool;

/// # Errors
/// When no migration is open, or the options of a policy are invalid.
pub fn plan(
    schema: &Schema,
    request: &SyncRequest,
    as_of_ns: i64,
    has_client_points: HasClientPoints<'_>,
) -> Result<SchemaPlan, StorageError> {
    let migration = schema.open_migration()?;
    let mut plan = SchemaPlan::default();
    let removed = request.removed_databases.iter().map(|name| SourceDatabase {
        name: name.clone(),
        ..SourceDatabase::default()
    });

    for source in request.databases.iter().cloned().chain(removed) {
        let Some(record) = migration.databases.get(&source.name) else {
            continue;
        };
        let link = migration.live_link(&source.name);
        if link.is_none_or(|link| is_older(as_of_ns, link.schema_as_of_ns)) {
            continue;
        }

        let is_removed = request.removed_databases.contains(&source.name);
        let Some(database) = schema.databases.get(&source.name) else {
            plan.changes
                .extend((!is_removed).then(|| create_database(&source, record)));
            continue;
        };

        let planner = DatabasePlanner {
            schema,
            request,
            source: &source,
            record,
            database,
            has_client_points,
        };
        if is_removed {
            planner.remove(&mut plan);
        } else {
            planner.sync_database(&mut plan)?;
        }
    }
    Ok(plan)
}

/// The databases that InfluxDB has dropped, and that were only retained to preserve the tombstones of client deletes.
///
/// # Errors
/// When no migration is open.
pub fn abandoned(
    schema: &Schema,
    has_client_points: HasClientPoints<'_>,
) -> Result<Vec<String>, StorageError> {
    let migration = schema.open_migration()?;
    let removed = schema.databases.values().filter(|database| {
        let record = migration.databases.get(&database.name);
        migration
            .live_link(&database.name)
            .is_some_and(|link| link.is_removed)
            && record.is_some_and(|record| !is_used_by_clients(database, record, has_client_points))
    });
    Ok(removed.map(|database| database.name.clone()).collect())
}

fn is_used_by_clients(
    database: &Database,
    record: &MigratedDatabase,
    has_client_points: HasClientPoints<'_>,
) -> bool {
    let mut policies = database.policies.iter();
    record.ownership != Ownership::Migration
        || policies.any(|policy| has_client_points(&database.name, &policy.name))
}

fn create_database(source: &SourceDatabase, record: &MigratedDatabase) -> SchemaChange {
    let policies = source.policies.iter().filter(|(name, _)| {
        let policy = record.policies.get(name);
        policy.is_none_or(|policy| policy.ownership != Ownership::Dropped)
    });
    // The first policy of a database is its default.
    let first = policies.min_by_key(|(name, _)| *name != source.default_policy);
    SchemaChange::CreateDatabase {
        name: source.name.clone(),
        policy: first.cloned(),
    }
}

struct DatabasePlanner<'a> {
    schema: &'a Schema,
    request: &'a SyncRequest,
    source: &'a SourceDatabase,
    record: &'a MigratedDatabase,
    database: &'a Database,
    has_client_points: HasClientPoints<'a>,
}

impl DatabasePlanner<'_> {
    fn policy_record(&self, name: &str) -> MigratedPolicy {
        self.record.policies.get(name).cloned().unwrap_or_default()
    }

    fn is_selected(&self, policy: &str) -> bool {
        self.request
            .policy
            .as_deref()
            .is_none_or(|selected| selected == policy)
    }

    /// Plans the removal of a database that the old server has dropped.
    fn remove(&self, plan: &mut SchemaPlan) {
        let name = &self.database.name;
        if is_used_by_clients(self.database, self.record, self.has_client_points) {
            plan.notes.push(format!(
                "InfluxDB no longer has the database {name:?}; it is retained here because clients have used it"
            ));
        } else if self.request.policy.is_none() && !self.has_client_deletes() {
            return plan
                .changes
                .push(SchemaChange::DropDatabase { name: name.clone() });
        }
        self.drop_policies(Some(&self.database.default_policy), plan);
        self.sync_subscriptions(plan);
    }

    /// Returns true if clients have deleted data from the database. Dropping it would discard their tombstones, which
    /// are still needed if the old server recreates the database.
    fn has_client_deletes(&self) -> bool {
        let mut tombstones = self.schema.tombstones(self.database.stored_name()).iter();
        tombstones.any(|record| record.tombstone.floor == Version::ZERO)
    }

    fn sync_database(&self, plan: &mut SchemaPlan) -> Result<(), StorageError> {
        let changes_before = plan.changes.len();
        for (name, options) in &self.source.policies {
            self.sync_policy(name, options, plan)?;
        }
        // The node may have the last copy of a policy, and only a run announces what it removes.
        if self.request.is_run {
            self.drop_policies(None, plan);
        }

        if plan.changes.len() == changes_before {
            self.sync_default_policy(plan);
            self.sync_subscriptions(plan);
        }
        Ok(())
    }

    fn sync_policy(
        &self,
        name: &str,
        source: &PolicyChange,
        plan: &mut SchemaPlan,
    ) -> Result<(), StorageError> {
        let record = self.policy_record(name);
        let database = self.database.name.clone();
        let mut policy = record.edits.with_defaults(source);
        if let Some(duration) = policy.duration_ns.filter(|duration| *duration > 0) {
            // The shard duration may exceed the policy's duration if a client set one and the old server the other.
            policy.shard_duration_ns = policy.shard_duration_ns.map(|shard| shard.min(duration));
        }
        let desired = Policy::new(name, &policy, Version::ZERO)?;

        let existing = self
            .database
            .policies
            .iter()
            .find(|policy| policy.name == name);
        let name = name.to_string();

        match (existing, record.ownership) {
            (_, Ownership::Dropped) => {}
            (None, _) => plan.changes.push(SchemaChange::CreatePolicy { database, name, policy }),
            (Some(existing), _) if existing.has_same_options(&desired) => {}
            // The node may have the last copy of the points that would expire, and only a run announces what it removes.
            (Some(existing), Ownership::Migration)
                if !self.request.is_run && is_shorter(desired.duration_ns, existing.duration_ns) =>
            {
                plan.notes.push(format!(
                    "retention policy {name:?} of {database:?} keeps its duration of {} until the next run; in InfluxDB \
                     it is {}",
                    describe_duration(existing.duration_ns),
                    describe_duration(desired.duration_ns)
                ));
            }
            (Some(_), Ownership::Migration) => {
                // Set these explicitly, because ALTER leaves an option unchanged if it has no value.
                policy.future_limit_ns = Some(desired.future_limit_ns);
                policy.past_limit_ns = Some(desired.past_limit_ns);
                policy.shard_duration_ns = Some(desired.shard_duration_ns);
                plan.changes.push(SchemaChange::AlterPolicy { database, name, policy });
            }
            (Some(existing), _) if existing.duration_ns != desired.duration_ns => plan.notes.push(format!(
                "retention policy {name:?} of {database:?} was created here and keeps its duration of {}; in InfluxDB it \
                 is {}",
                describe_duration(existing.duration_ns),
                describe_duration(desired.duration_ns)
            )),
            (Some(_), _) => {}
        }
        Ok(())
    }

    /// Drops the policies that the old server no longer has.
    fn drop_policies(&self, except: Option<&str>, plan: &mut SchemaPlan) {
        let database = &self.database.name;
        for Policy { name, .. } in &self.database.policies {
            let is_in_source = self
                .source
                .policies
                .iter()
                .any(|(source, _)| source == name);
            let is_migrated = self.policy_record(name).ownership == Ownership::Migration;
            if is_in_source || !is_migrated || !self.is_selected(name) || except == Some(name) {
                continue;
            }
            if (self.has_client_points)(database, name) {
                plan.notes.push(format!(
                    "InfluxDB no longer has the retention policy {name:?} of {database:?}; it is retained here \
                     because clients have written to it"
                ));
            } else {
                plan.changes.push(SchemaChange::DropPolicy {
                    database: database.clone(),
                    name: name.clone(),
                });
            }
        }
    }

    fn sync_default_policy(&self, plan: &mut SchemaPlan) {
        let desired = &self.source.default_policy;
        let current = &self.database.default_policy;
        if desired == current
            || !self
                .database
                .policies
                .iter()
                .any(|policy| policy.name == *desired)
        {
            return;
        }
        let database = self.database.name.clone();
        if self.record.follows_default_policy {
            let policy = PolicyChange {
                default: true,
                ..PolicyChange::default()
            };
            plan.changes.push(SchemaChange::AlterPolicy {
                database,
                name: desired.clone(),
                policy,
            });
        } else {
            plan.notes.push(format!(
                "the default retention policy of {database:?} stays {current:?}; in InfluxDB it is {desired:?}"
            ));
        }
    }

    /// Subscriptions are created at the start of the migration, because clients that have switched to this node no
    /// longer reach subscribers through InfluxDB. Migrated points are not forwarded, since InfluxDB has already
    /// delivered them.
    fn sync_subscriptions(&self, plan: &mut SchemaPlan) {
        if !self.request.includes_subscriptions {
            return;
        }
        let ownership = |policy: &str, name: &str| {
            let record = self.policy_record(policy);
            match record.ownership {
                Ownership::Dropped => Ownership::Dropped,
                _ => record.subscriptions.get(name).copied().unwrap_or_default(),
            }
        };
        let database = &self.database.name;
        let existing = &self.database.subscriptions;
        let outdated = existing.iter().filter(|subscription| {
            self.is_selected(&subscription.policy)
                && ownership(&subscription.policy, &subscription.name) == Ownership::Migration
                && !self.source.subscriptions.contains(subscription)
        });
        // These go first, because dropping a policy also drops its subscriptions.
        plan.changes.splice(
            0..0,
            outdated.map(|subscription| SchemaChange::DropSubscription {
                database: database.clone(),
                policy: subscription.policy.clone(),
                name: subscription.name.clone(),
            }),
        );
        let missing = self.source.subscriptions.iter().filter(|desired| {
            let mut existing = existing.iter();
            ownership(&desired.policy, &desired.name) != Ownership::Dropped
                && !existing
                    .any(|other| (&other.policy, &other.name) == (&desired.policy, &desired.name))
        });
        plan.changes.extend(
            missing.map(|subscription| SchemaChange::CreateSubscription {
                database: database.clone(),
                subscription: subscription.clone(),
            }),
        );
    }
}
