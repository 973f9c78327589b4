//! Plans the changes that sync the bucket ids, tokens and mappings of an InfluxDB 2.x, once the databases and users are
//! in place, and those that create its tasks. Changes that clients made on this node take precedence. Does no I/O.

use std::collections::{HashMap, HashSet};

use migration_protocol::{
    MONITORING_BUCKET, MONITORING_BUCKET_ID, SourceBucket, SourceTask, SyncRequest, is_older,
};
use points::calendar::WEEK_NS;
use storage::migration::{Migration, Ownership};
use storage::{
    Bucket, BucketLabel, Mapping, NewBucket, OrganizationChange, OrganizationProfile,
    PermissionScope, PolicyChange, ResourceId, Schema, SchemaChange, StorageError, TaskChange,
    TaskOwner, Token,
};

use super::SchemaPlan;

/// As in InfluxDB, seven days.
const MONITORING_RETENTION_NS: i64 = WEEK_NS;

/// # Errors
/// When no migration is open.
pub fn plan(
    schema: &Schema,
    request: &SyncRequest,
    as_of_ns: i64,
    plan: &mut SchemaPlan,
) -> Result<(), StorageError> {
    let Some(source) = &request.organization else {
        return Ok(());
    };
    let migration = schema.open_migration()?;
    let finished = migration.users.values();
    let finished = finished.filter_map(|user| user.finished_as_of_ns);
    let is_outdated = is_older(as_of_ns, finished.fold(migration.users_as_of_ns, i64::max));
    let mut planner = OrganizationPlanner {
        schema,
        migration,
        plan,
    };
    planner.sync_profile(&source.profile);
    for bucket in &source.buckets {
        planner.sync_label(bucket, &source.buckets);
    }
    if !planner.plan.changes.is_empty() {
        return Ok(());
    }
    planner.sync_mappings(&source.mappings, is_outdated);
    if request.users.is_some() && !is_outdated {
        planner.sync_tokens(&source.tokens);
    }
    Ok(())
}

struct OrganizationPlanner<'a> {
    schema: &'a Schema,
    migration: &'a Migration,
    plan: &'a mut SchemaPlan,
}

impl OrganizationPlanner<'_> {
    fn push(&mut self, change: OrganizationChange) {
        self.plan.changes.push(SchemaChange::Organization(change));
    }

    fn ownership(&self, id: ResourceId) -> Ownership {
        self.migration.resource_ownership(id)
    }

    fn sync_profile(&mut self, source: &OrganizationProfile) {
        let organization = &self.schema.organization;
        let name = source.name.as_deref().unwrap_or_default();
        if !organization.accepts_name(name) {
            self.plan.notes.push(format!(
                "the organization keeps the name {:?}; in InfluxDB it is {name:?}",
                organization.name()
            ));
        } else if organization.profile.as_ref() != Some(source) {
            self.push(OrganizationChange::SetProfile(source.clone()));
        }
    }

    fn label(&mut self, bucket: &Bucket<'_>, label: BucketLabel) {
        self.push(OrganizationChange::LabelBucket {
            database: bucket.database.name.clone(),
            policy: bucket.policy.name.clone(),
            label,
        });
    }

    fn sync_label(&mut self, source: &SourceBucket, all: &[SourceBucket]) {
        let schema = self.schema;
        let label = &source.label;
        let database = schema.databases.get(&source.database);
        let bucket = database.and_then(|database| database.bucket(Some(&source.policy)));
        let Some(bucket) = bucket else {
            return;
        };
        if self.migration.is_dropped(&source.database, &source.policy) {
            return;
        }

        if bucket.id() == label.id {
            let is_edited = self.ownership(label.id) == Ownership::Client;
            if !is_edited && bucket.policy.bucket.as_ref() != Some(label) {
                self.label(&bucket, label.clone());
            }
            return;
        }

        if self.ownership(bucket.id()) == Ownership::Unclaimed && is_referenced(schema, bucket.id())
        {
            return self.plan.problems.push(format!(
                "bucket {:?} keeps its id, because tokens, users or mappings of this node rely on it, so those of \
                 InfluxDB do not reach it: remove the former, or choose another name with --db {}:NEW",
                bucket.name(),
                label.id
            ));
        }

        let Some(holder) = schema.bucket_by_id(label.id) else {
            return self.label(&bucket, label.clone());
        };

        let is_holder = |other: &SourceBucket| {
            other.database == holder.database.name && other.policy == holder.policy.name
        };
        if all.iter().any(is_holder) {
            // InfluxDB has passed names from one bucket to another. The holder gets its own id in the next round.
            let id = auth::generate_id();
            return self.label(
                &holder,
                BucketLabel {
                    id,
                    ..label.clone()
                },
            );
        }

        self.plan.problems.push(format!(
            "bucket {:?} cannot get its id {}, which {:?} has on this node: drop that bucket and run again",
            bucket.name(),
            label.id,
            holder.name()
        ));
    }

    /// An outdated source only adds the mappings of buckets that arrive with it.
    fn sync_mappings(&mut self, source: &[Mapping], is_outdated: bool) {
        let schema = self.schema;
        let existing = schema.mappings().map(|(mapping, _)| (mapping.id, mapping));
        let existing: HashMap<ResourceId, &Mapping> = existing.collect();

        if !is_outdated {
            let ids = source.iter().map(|mapping| mapping.id);
            for id in self.deleted_in_source(existing.keys().copied(), ids) {
                self.push(OrganizationChange::DropMapping(id));
            }
        }

        // The names of a dropped mapping are free only in the next round.
        if !self.plan.changes.is_empty() {
            return;
        }

        for mapping in source {
            let may_change = match (existing.get(&mapping.id), self.ownership(mapping.id)) {
                (None, Ownership::Unclaimed | Ownership::Migration) => true,
                (Some(_), Ownership::Migration) => !is_outdated,
                _ => false,
            };
            if !may_change || schema.bucket_by_id(mapping.bucket).is_none() {
                continue;
            }

            let others = schema
                .mappings_for_database(&mapping.database)
                .map(|(other, _)| other);
            let others: Vec<&Mapping> = others.filter(|other| other.id != mapping.id).collect();
            if others.iter().any(|other| other.policy == mapping.policy) {
                self.plan.notes.push(format!(
                    "the node keeps its own mapping of {:?}.{:?}",
                    mapping.database, mapping.policy
                ));
                continue;
            }

            let has_own_default = others
                .iter()
                .any(|other| other.is_default && self.ownership(other.id) != Ownership::Migration);
            let desired = Mapping {
                is_default: mapping.is_default && !has_own_default,
                ..mapping.clone()
            };
            if existing.get(&mapping.id) != Some(&&desired) {
                self.push(OrganizationChange::PutMapping(desired));
            }
        }
    }

    fn sync_tokens(&mut self, source: &[Token]) {
        let schema = self.schema;
        let tokens = &schema.organization.tokens;
        let existing: HashMap<ResourceId, &Token> =
            tokens.values().map(|token| (token.id, token)).collect();
        let ids = source.iter().map(|token| token.id);
        for id in self.deleted_in_source(existing.keys().copied(), ids) {
            self.push(OrganizationChange::DropToken(id));
        }
        for token in source {
            let id = token.id;
            let user = self.migration.users.get(&token.user);
            let is_own_user = user.is_some_and(|user| user.ownership == Ownership::Migration);
            let note = match (existing.get(&id), self.ownership(id)) {
                (Some(current), _) if *current == token => continue,
                (Some(_), Ownership::Unclaimed | Ownership::Client | Ownership::Dropped) => {
                    "keeps what was set on this server"
                }
                (None, Ownership::Dropped | Ownership::Client) => {
                    "was deleted and is not recreated"
                }
                // Dropping a user drops its tokens, and a later user of that name must not bring them back.
                (None, Ownership::Migration) if !is_own_user => "was deleted with its user",
                _ if schema.user(&token.user).is_err() => "is left out, like its user",
                _ if tokens.get(&token.hash).is_some_and(|other| other.id != id) => {
                    "exists on this server with another id, and keeps the permissions that it has here"
                }
                _ => {
                    self.push(OrganizationChange::PutToken(token.clone()));
                    continue;
                }
            };
            let note = format!("token {id} ({:?}) {note}", token.description);
            self.plan.notes.push(note);
        }
    }

    /// The ids among `existing` that a migration has brought and the source no longer has.
    fn deleted_in_source(
        &self,
        existing: impl Iterator<Item = ResourceId>,
        source: impl Iterator<Item = ResourceId>,
    ) -> Vec<ResourceId> {
        let source: HashSet<ResourceId> = source.collect();
        existing
            .filter(|id| !source.contains(id) && self.ownership(*id) != Ownership::Unclaimed)
            .collect()
    }
}

/// Returns true if a token, a user or a mapping names this bucket.
fn is_referenced(schema: &Schema, id: ResourceId) -> bool {
    let tokens = schema.organization.tokens.values();
    let users = schema.users.iter().flat_map(|user| &user.permissions);
    let mut permissions = tokens.flat_map(|token| &token.permissions).chain(users);
    permissions.any(|permission| permission.scope == PermissionScope::One(id))
        || schema.mappings().any(|(mapping, _)| mapping.bucket == id)
}

/// A task runs as its owner only if that user has no more rights here than in InfluxDB. Otherwise it is inactive and
/// belongs to nobody, until somebody takes it over.
///
/// # Errors
/// When no migration is open.
pub fn plan_tasks(schema: &Schema, tasks: &[SourceTask]) -> Result<SchemaPlan, StorageError> {
    let migration = schema.open_migration()?;
    let mut plan = SchemaPlan::default();
    let new_tasks = tasks.iter().filter(|task| {
        migration.resource_ownership(task.id) == Ownership::Unclaimed
            && !schema.organization.tasks.contains_key(&task.id.0)
    });
    if new_tasks.clone().any(|task| task.uses_monitoring) {
        plan_monitoring(schema, &mut plan);
    }
    for task in new_tasks {
        let mut definition = task.definition.clone();
        if let TaskOwner::User { name, created } = &mut definition.owner {
            let record = migration.users.get(name);
            let is_migrated = record.is_some_and(|user| user.ownership == Ownership::Migration);
            let owner = schema.user(name).ok();
            match owner.filter(|user| task.is_owned_by_admin || is_migrated && !user.admin) {
                Some(owner) => *created = owner.created,
                None => {
                    // A task that arrives inactive was switched off, or has another note that says what to do.
                    let last_step = if definition.is_active {
                        ", and activate it"
                    } else {
                        ""
                    };
                    definition.is_active = false;
                    plan.notes.push(format!(
                        "task {:?} is inactive, because its owner was not migrated or has other rights here; take it \
                         over by sending PATCH /api/v2/tasks/ID with the body {{}}{last_step}",
                        definition.name
                    ));
                }
            }
        }
        plan.changes.push(SchemaChange::Task {
            id: task.id.0,
            change: TaskChange::Create {
                definition,
                created_ns: task.created_ns,
                latest_completed_ns: task.latest_completed_ns,
            },
        });
    }
    Ok(plan)
}

/// Creates the bucket that checks and notification rules need, unless the node has it.
fn plan_monitoring(schema: &Schema, plan: &mut SchemaPlan) {
    let existing = schema
        .bucket_by_name(MONITORING_BUCKET)
        .map(|bucket| bucket.id());
    if existing == Some(MONITORING_BUCKET_ID) {
        return;
    }
    if existing.is_some() || schema.bucket_by_id(MONITORING_BUCKET_ID).is_some() {
        plan.notes.push(format!(
            "{MONITORING_BUCKET} stays as it is on this node; owners of checks and rules who are no administrators \
             need GRANT ALL ON {MONITORING_BUCKET}"
        ));
        return;
    }

    let bucket = NewBucket {
        database: MONITORING_BUCKET.to_string(),
        policy: "autogen".to_string(),
        options: PolicyChange {
            duration_ns: Some(MONITORING_RETENTION_NS),
            ..PolicyChange::default()
        },
        label: BucketLabel {
            id: MONITORING_BUCKET_ID,
            has_plain_name: true,
            description: String::new(),
        },
    };
    plan.changes.push(SchemaChange::Organization(
        OrganizationChange::CreateBucket(Box::new(bucket)),
    ));
}
