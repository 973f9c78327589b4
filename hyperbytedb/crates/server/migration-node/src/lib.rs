//! The node's side of a migration from InfluxDB: the service behind `/api/v1/migration/`.
//!
//! `hyperbytedb migrate` reads the old server and sends a description of its schema. The node compares that with its
//! own schema, plans the necessary changes, and applies them on behalf of the migration. Planning is done in
//! `databases`, `users` and `organization`, which do no I/O. The storage engine records what clients have changed in the meantime
//! (`storage::migration`).

mod databases;
mod organization;
mod removals;
mod source;
mod status;
mod users;

use std::sync::Arc;

use change_log::Actor;
use migration_protocol::{
    COPY_USER, CloseRequest, MigrationStatus, Removal, SourceDatabase, SourceTask, StatusRequest,
    SyncRequest, SyncResponse, is_older,
};
use replication::{Cluster, ReplicationError, SchemaChanger};
use services::securing::{OwnPoints, Securing};
use storage::migration::{MigrationStep, RunRecord, SourceLink};
use storage::{
    Engine, MigrationError, Schema, SchemaChange, SecretChange, Secrets, StorageError, Version,
};
use tokio::runtime::Handle;

pub use removals::write_removed_points;

/// The maximum number of planning rounds. A new round starts for each stage, and whenever a client changes the schema.
const MAX_PLAN_ROUNDS: usize = 200;

/// Changes that move the schema towards the source's, and messages for the user.
#[derive(Debug, Default, PartialEq)]
struct SchemaPlan {
    changes: Vec<SchemaChange>,
    /// Differences that are intentionally left in place.
    notes: Vec<String>,
    /// Parts of the source that cannot be migrated.
    problems: Vec<String>,
    /// The points that the command must save before the plan can go on.
    pending_removals: Vec<Removal>,
}

/// Handles one request of `hyperbytedb migrate` or `hyperbytedb shadow`. All methods block.
pub struct MigrationService {
    engine: Arc<Engine>,
    cluster: Option<Arc<Cluster>>,
    schema_changer: SchemaChanger,
    securing: Securing,
    actor: Actor,
}

impl MigrationService {
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        cluster: Option<Arc<Cluster>>,
        schema_changer: SchemaChanger,
        securing: Securing,
        actor: Actor,
    ) -> Self {
        Self {
            engine,
            cluster,
            schema_changer,
            securing,
            actor,
        }
    }

    /// Describes the databases and the migration, for the source in the request.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn status(&self, request: &StatusRequest) -> Result<MigrationStatus, ReplicationError> {
        self.schema_changer.catch_up_for_change()?;
        let undelivered = request
            .waits_for_points
            .then(|| self.wait_for_earlier_writes());

        let as_of_ns = self.source_time(request.as_of_ns);
        let mut status = self
            .engine
            .with_schema(|schema| status::describe(&self.engine, schema, as_of_ns));
        let refusal = self.securing.refusal(OwnPoints::NotMigrated);
        status.securing_refusal = refusal.map(|refusal| refusal.to_string());
        status.delivery_warning = undelivered.flatten().map(|nodes| {
            format!(
                "points that were written to {nodes} may not have arrived here yet: if the source is refused as \
                 outdated, repeat this command when `hyperbytedb cluster status --wait-equal` succeeds"
            )
        });
        Ok(status)
    }

    /// Opens a migration unless one is open, and syncs the schema with the source's.
    ///
    /// # Errors
    /// When applying the source would undo the work of an earlier run, or a change is refused.
    pub fn sync(&self, request: &SyncRequest) -> Result<SyncResponse, ReplicationError> {
        self.schema_changer.catch_up_for_change()?;

        let as_of_ns = self.sync_time(request);
        self.engine
            .with_schema(|schema| source::check(schema, request, as_of_ns))
            .map_err(|error| ReplicationError::Rejected(error.to_string()))?;

        let was_open = self
            .engine
            .with_schema(|schema| schema.open_migration().is_ok());
        // `finish` relies on a forced run to have removed whatever the source lacks.
        let must_see_all_points = request.is_final || request.is_forced;
        let undelivered = (must_see_all_points && was_open).then(|| self.wait_for_earlier_writes());
        let is_same_server = self
            .engine
            .with_schema(|schema| source::is_last_server(schema, request));
        self.apply_step(MigrationStep::Open {
            source_fingerprints: request.source_marks.clone(),
            // What was dropped here stays dropped. Only another server's user of that name is another person.
            reset_users: request.is_forced && !is_same_server,
            is_same_server,
        })?;

        if request.is_run {
            self.apply_step(MigrationStep::BeginRun { as_of_ns })?;
        }
        let run = self.current_run(request)?;

        let present = request
            .databases
            .iter()
            .map(|database| (&database.name, Some(database)));
        self.link(request, as_of_ns, present)?;
        if request.users.is_some() {
            self.apply_step(MigrationStep::SyncUsers { as_of_ns })?;
        }

        let mut response = self.sync_schema(request, as_of_ns)?;
        response.run = run;
        response.notes.extend(undelivered.flatten().map(|nodes| {
            format!(
                "points that were written to {nodes} may not have arrived here yet: run `hyperbytedb migrate verify` \
                 when `hyperbytedb cluster status --wait-equal` succeeds"
            )
        }));
        Ok(response)
    }

    /// Goes on with a sync whose pending removals the command has saved.
    ///
    /// # Errors
    /// When no migration is open, or a change is refused.
    pub fn continue_sync(&self, request: &SyncRequest) -> Result<SyncResponse, ReplicationError> {
        self.schema_changer.catch_up_for_change()?;
        self.sync_schema(request, self.sync_time(request))
    }

    fn sync_schema(
        &self,
        request: &SyncRequest,
        as_of_ns: i64,
    ) -> Result<SyncResponse, ReplicationError> {
        let plan_databases =
            |schema: &Schema, has_client_points: databases::HasClientPoints<'_>| {
                let mut plan = databases::plan(schema, request, as_of_ns, has_client_points)?;
                if let Some(saved) = &request.saved_removals {
                    removals::hold_back(&mut plan, schema, saved, self.engine.now_ns());
                }
                Ok::<_, StorageError>(plan)
            };

        let pending_removals = self.converge(plan_databases)?.pending_removals;
        if !pending_removals.is_empty() {
            return Ok(SyncResponse {
                pending_removals,
                ..SyncResponse::default()
            });
        }

        // A database whose points could not be saved must keep its continuous queries and its protection.
        let removed = request.removed_databases.iter().map(|name| (name, None));
        self.link(request, as_of_ns, removed)?;

        let plan = self.converge(|schema, has_client_points| {
            let mut plan = plan_databases(schema, has_client_points)?;
            if plan.changes.is_empty()
                && let Some(source) = request.users.as_ref()
            {
                users::plan(schema, source, as_of_ns, &mut plan)?;
            }
            if plan.changes.is_empty() {
                organization::plan(schema, request, as_of_ns, &mut plan)?;
            }
            Ok(plan)
        })?;

        Ok(SyncResponse {
            run: None,
            notes: plan.notes,
            problems: plan.problems,
            pending_removals: plan.pending_removals,
        })
    }

    /// The version of the run that a request has begun.
    fn current_run(&self, request: &SyncRequest) -> Result<Option<Version>, StorageError> {
        let last_run = self
            .engine
            .with_schema(|schema| schema.open_migration().map(|open| open.last_run))?;
        Ok(last_run.filter(|_| request.is_run))
    }

    /// Records the source of each of these databases, which is `None` for one that the source has dropped.
    fn link<'a>(
        &self,
        request: &SyncRequest,
        as_of_ns: i64,
        databases: impl Iterator<Item = (&'a String, Option<&'a SourceDatabase>)>,
    ) -> Result<(), ReplicationError> {
        let run = self.current_run(request)?;
        let links = self
            .engine
            .with_schema(|schema| source_links(schema, request, databases, as_of_ns, run))?;

        for (database, link) in links {
            self.apply_step(MigrationStep::Link { database, link })?;
        }
        Ok(())
    }

    /// Creates [`COPY_USER`], or sets its password.
    ///
    /// # Errors
    /// When no migration is open, or the cluster cannot agree on the change.
    pub fn set_copy_password(&self, password: &str) -> Result<(), ReplicationError> {
        let hash = auth::hash_password(password).map_err(ReplicationError::Rejected)?;
        let result = self.converge(|schema, _| {
            let name = COPY_USER.to_string();
            let hash = hash.clone();
            let change = match schema.user(COPY_USER) {
                Err(_) => Some(SchemaChange::CreateUser {
                    name,
                    hash,
                    admin: false,
                }),
                // If a client created a user with this name, it may have privileges, so it is dropped and recreated.
                Ok(user) if user.admin || !user.privileges.is_empty() => {
                    Some(SchemaChange::DropUser {
                        name,
                        keeps_admin: false,
                    })
                }
                Ok(user) if user.hash != hash => Some(SchemaChange::SetPassword {
                    name,
                    hash,
                    expected_hash: None,
                }),
                Ok(_) => None,
            };
            Ok(SchemaPlan {
                changes: change.into_iter().collect(),
                ..SchemaPlan::default()
            })
        });
        result.map(drop)
    }

    /// Creates the tasks that no migration has brought yet. They start to run at once, and what they write counts as a
    /// client's, so this must come after the last run.
    ///
    /// # Errors
    /// When no migration is open, or a task is refused.
    pub fn create_tasks(&self, tasks: &[SourceTask]) -> Result<SyncResponse, ReplicationError> {
        self.schema_changer.catch_up_for_change()?;
        let make_plan = |schema: &Schema| organization::plan_tasks(schema, tasks);
        let notes = self.engine.with_schema(make_plan)?.notes;
        self.converge(|schema, _| make_plan(schema))?;
        Ok(SyncResponse {
            notes,
            ..SyncResponse::default()
        })
    }

    /// Stores the secrets that the node lacks. One that it refuses becomes a note.
    ///
    /// # Errors
    /// When no migration is open, or the cluster cannot agree on a change.
    pub fn create_secrets(&self, secrets: Secrets) -> Result<SyncResponse, ReplicationError> {
        self.schema_changer.catch_up_for_change()?;
        self.engine
            .with_schema(|schema| schema.open_migration().map(drop))?;

        let mut response = SyncResponse::default();
        for (name, value) in secrets {
            let change = SecretChange::Put([(name.clone(), value.clone())].into());
            let (existing, dry_run) = self.engine.with_schema(|schema| {
                let stored = schema.organization.secrets.as_ref();
                (
                    stored.and_then(|stored| stored.get(&name).cloned()),
                    change.apply(stored),
                )
            });
            match (existing, dry_run) {
                (Some(existing), _) if existing == value => {}
                (Some(_), _) => response.notes.push(format!(
                    "secret {name:?} keeps the value that it has on this node"
                )),
                (None, Err(error)) => response
                    .notes
                    .push(format!("secret {name:?} stays behind: {error}")),
                (None, Ok(_)) => self
                    .schema_changer
                    .apply(&SchemaChange::Secret(change), &self.actor)?,
            }
        }
        Ok(response)
    }

    /// Removes the objects that only the migration needed, and closes the migration.
    ///
    /// # Errors
    /// When no migration is open, or the cluster cannot agree on a change.
    pub fn close(&self, request: &CloseRequest) -> Result<(), ReplicationError> {
        self.schema_changer.catch_up_for_change()?;

        // A run that was interrupted may have left points in them, which nobody has saved.
        let mut emptied = self.engine.with_schema(|schema| {
            databases::abandoned(schema, &|database, policy| {
                schema.has_client_points(database, policy)
            })
        })?;
        emptied.retain(|name| removals::is_empty(&self.engine, name));

        self.converge(|schema, has_client_points| {
            let drops = databases::abandoned(schema, has_client_points)?
                .into_iter()
                .filter(|name| emptied.contains(name))
                .map(|name| SchemaChange::DropDatabase { name });
            let mut plan = SchemaPlan {
                changes: drops.collect(),
                ..SchemaPlan::default()
            };

            let name = COPY_USER.to_string();
            plan.changes
                .extend(schema.user(COPY_USER).ok().map(|_| SchemaChange::DropUser {
                    name,
                    keeps_admin: false,
                }));
            Ok(plan)
        })?;

        // This comes first, so that no failure leaves a finished migration on an open node.
        if request.is_from_v2 {
            self.securing.secure(OwnPoints::NotMigrated, &self.actor)?;
        }
        self.apply_step(MigrationStep::Close {
            is_finished: request.is_finished,
        })
    }

    /// Applies a migration step on all nodes.
    ///
    /// # Errors
    /// When it conflicts with the state of the migration, or the cluster cannot agree on it.
    pub fn apply_step(&self, step: MigrationStep) -> Result<(), ReplicationError> {
        self.schema_changer
            .apply(&SchemaChange::Migration(step), &self.actor)
    }

    /// A run compares with this node only, so it cannot remove a copied point that is still on its way here.
    fn wait_for_earlier_writes(&self) -> Option<String> {
        let cluster = self.cluster.as_ref()?;
        Handle::current().block_on(cluster.wait_for_earlier_writes())
    }

    /// A forced request counts as InfluxDB's current state.
    fn sync_time(&self, request: &SyncRequest) -> i64 {
        self.source_time(request.as_of_ns.filter(|_| !request.is_forced))
    }

    /// The time at which the source was captured, capped at the current time. `None` means now.
    fn source_time(&self, as_of_ns: Option<i64>) -> i64 {
        // Copied points get their versions from this clock, which may be ahead of the wall clock.
        let now_ns = self.engine.next_version().time_ns();
        as_of_ns.map_or(now_ns, |as_of_ns| as_of_ns.min(now_ns))
    }

    /// Computes and applies plans until one has no changes, and returns that plan.
    fn converge(
        &self,
        make_plan: impl Fn(&Schema, databases::HasClientPoints<'_>) -> Result<SchemaPlan, StorageError>,
    ) -> Result<SchemaPlan, ReplicationError> {
        let revision =
            |schema: &Schema| schema.open_migration().map(|migration| migration.revision);
        for _ in 0..MAX_PLAN_ROUNDS {
            let (planned_revision, mut plan) = self.engine.with_schema(|schema| {
                let has_client_points =
                    |database: &str, policy: &str| schema.has_client_points(database, policy);
                Ok::<_, StorageError>((revision(schema)?, make_plan(schema, &has_client_points)?))
            })?;
            if plan.changes.is_empty() {
                return Ok(plan);
            }
            let result = plan.changes.drain(..).try_for_each(|change| {
                let revision = planned_revision;
                let change = Box::new(change);
                self.apply_step(MigrationStep::Apply { revision, change })
            });
            if self.engine.with_schema(revision)? == planned_revision {
                result?;
            }
        }
        Err(StorageError::from(MigrationError::SchemaChanged).into())
    }
}

/// Builds the link to the source for each of these databases of the request.
fn source_links<'a>(
    schema: &Schema,
    request: &SyncRequest,
    databases: impl Iterator<Item = (&'a String, Option<&'a SourceDatabase>)>,
    as_of_ns: i64,
    run: Option<Version>,
) -> Result<Vec<(String, SourceLink)>, StorageError> {
    let migration = schema.open_migration()?;

    let links = databases.filter_map(|(name, source)| {
        let existing = migration
            .databases
            .get(name)
            .and_then(|database| database.link.clone());
        let mut link = existing.or_else(|| source.map(|_| SourceLink::default()))?;

        if !is_older(as_of_ns, link.schema_as_of_ns) {
            link.schema_as_of_ns = link.schema_as_of_ns.max(as_of_ns);
            link.is_removed = source.is_none();
            if let Some(queries) =
                source.map_or(Some(&Vec::new()), |source| source.queries.as_ref())
            {
                link.queries.clone_from(queries);
            }
        }

        if let Some(source) = source {
            link.source_name.clone_from(&source.source_name);
        }
        link.was_fully_selected |= !request.is_partial;

        if let Some(version) = run {
            link.run = Some(RunRecord {
                version,
                as_of_ns,
                is_verified: false,
                is_partial: request.is_partial,
                is_from_directory: request.is_from_directory,
            });
        }
        Some((name.clone(), link))
    });
    Ok(links.collect())
}
