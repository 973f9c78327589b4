//! Applies schema changes, directly or as entries of the Raft log.
//!
//! Every change is a `SchemaChange` and goes through [`perform`], on a single node as in a cluster. A change from the
//! Raft log is applied exactly once, because the transaction that makes it also records its Raft index.
//!
//! Tasks that wait for an index (`AppliedState::watch`) are notified only after the change is in the in-memory schema.
//! If they were notified earlier, a replicated entry could find its database missing and be discarded for good.

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::applied::{AppliedResult, ChangeRejection, LastApplied};
use crate::catalog::change::SchemaChange::{self, *};
use crate::catalog::database::PolicyChange;
use crate::catalog::migration::{ChangeAuthor, MigrationStep};
use crate::catalog::part::CorrectionChange;
use crate::catalog::pin::DatabasePin;
use crate::catalog::record::Privilege;
use crate::clock::Version;
use crate::ddl::delete::DeleteRequest;
use crate::ddl::late_drops::claim_recreated_values;
use crate::ddl::measurement::drop_measurement;
use crate::ddl::{
    ChangeContext, backfill, continuous_query, correction, database, delete, field, migration,
    organization, policy, rename, roll_up, subscription, user,
};
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Applies a change, and records it in the open migration, if any.
pub(crate) fn perform(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &SchemaChange,
) -> Result<()> {
    let (change, author) = match change {
        SchemaChange::Migration(MigrationStep::Apply { revision, change }) => (
            &**change,
            ChangeAuthor::Migration {
                revision: *revision,
            },
        ),
        change => (change, ChangeAuthor::Client),
    };
    let context = &ChangeContext {
        change: Some((change, author)),
        ..*context
    };
    dispatch(state, context, change)?;
    secure_if_due(state);
    migration::record_change_without_effect(state, context)
}

/// Secures a node that runs with authentication, if it has an admin or was secured before. A failure is only logged,
/// because a full disk must not prevent the start that lets the owner drop data.
pub(crate) fn secure_if_due(state: &EngineState) {
    let secured = &state.secured;
    let is_due = secured.is_pending() && (secured.is_set() || state.schema.read().has_admin());
    if !is_due {
        return;
    }

    match secured.set() {
        Ok(()) => secured.set_pending(false),
        Err(error) => {
            tracing::warn!(%error, "cannot record that this node requires credentials; keep auth.enabled = true");
        }
    }
}

fn create_database(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    policy: Option<&(String, PolicyChange)>,
) -> Result<()> {
    let policy = policy.map(|(name, change)| (&**name, change));
    database::create_database(state, context, name, policy)
}

/// Without a database, the user is no longer an administrator.
fn revoke(
    state: &EngineState,
    context: &ChangeContext<'_>,
    name: &str,
    database: &Option<String>,
    privilege: Privilege,
    keeps_admin: bool,
) -> Result<()> {
    match database {
        Some(database) => user::revoke(state, context, name, database, privilege),
        None => user::demote(state, context, name, keeps_admin),
    }
}

fn dispatch(state: &EngineState, context: &ChangeContext<'_>, change: &SchemaChange) -> Result<()> {
    match change {
        Migration(step) => migration::apply_step(state, context, step),
        Organization(change) => organization::change_organization(state, context, change),
        Stream(change) => organization::change_streams(state, context, change),
        Secret(change) => organization::change_secrets(state, context, change),
        Correction(change) => correction::apply_change(state, context, change),
        Secure => state.secured.set(),
        RollUp(change) => roll_up::apply_change(state, context, change),
        Task { id, change } => organization::change_task(state, context, *id, change),
        CreateDatabase { name, policy } => create_database(state, context, name, policy.as_ref()),
        DropDatabase { name } => database::drop_database(state, context, name),
        CreatePolicy {
            database,
            name,
            policy,
        } => policy::create_policy(state, context, database, name, policy),
        AlterPolicy {
            database,
            name,
            policy,
        } => policy::alter_policy(state, context, database, name, policy),
        DropPolicy { database, name } => policy::drop_policy(state, context, database, name),
        Delete {
            database,
            policy,
            measurements,
            series,
            min_time,
            max_time,
        } => {
            let request = DeleteRequest {
                database,
                policy: policy.as_deref(),
                measurements,
                series,
                time: TimeSpan::new(*min_time, *max_time),
                version: context.version,
            };
            delete::delete(state, context, &request)
        }
        DropMeasurement { database, name } => drop_measurement(state, context, database, name),
        DropFields {
            database,
            measurement,
            fields,
        } => field::drop_fields(state, context, database, measurement, fields),
        AlterField(change) => field::alter_field(state, context, change),
        RenameDatabase(name) => rename::rename_database(state, context, name),
        RenameMeasurement(change) => rename::rename_measurement(state, context, change),
        CreateUser { name, hash, admin } => user::create_user(state, context, name, hash, *admin),
        DropUser { name, keeps_admin } => user::drop_user(state, context, name, *keeps_admin),
        SetPassword {
            name,
            hash,
            expected_hash,
        } => user::set_password(state, context, name, hash, expected_hash.as_deref()),
        Grant {
            user,
            database,
            privilege,
        } => user::grant(state, context, user, database.as_deref(), *privilege),
        Revoke {
            user,
            database,
            privilege,
            keeps_admin,
        } => revoke(state, context, user, database, *privilege, *keeps_admin),
        CreateContinuousQuery { database, query } => {
            continuous_query::create_continuous_query(state, context, database, query)
        }
        DropContinuousQuery { database, name } => {
            continuous_query::drop_continuous_query(state, context, database, name)
        }
        Backfill {
            database,
            query,
            step,
        } => backfill::change_backfill(state, context, database, query, step),
        CreateSubscription {
            database,
            subscription,
        } => subscription::create_subscription(state, context, database, subscription),
        DropSubscription {
            database,
            policy,
            name,
        } => subscription::drop_subscription(state, context, database, policy, name),
    }
}

/// An entry of the Raft log.
#[derive(Debug, Clone, PartialEq)]
pub struct RaftEntry {
    pub index: u64,
    pub term: u64,
    pub leader: u64,
    /// The id of the request that proposed the change.
    pub request_id: String,
    /// The lowest version that the change may get.
    pub version: Version,
    pub content: RaftEntryContent,
    /// A change is rejected unless these names still denote the same databases.
    pub pins: Vec<DatabasePin>,
}

/// The content of an entry.
#[derive(Debug, Clone, PartialEq)]
pub enum RaftEntryContent {
    /// No change: the first entry of a leader.
    Blank,
    /// The new members, in the encoding of the consensus layer.
    Membership(String),
    /// Gives the cluster a new id, if its current one is `replaces`.
    ClusterId {
        id: String,
        replaces: Option<String>,
    },
    /// Purges tombstones older than this version.
    Purge(Version),
    /// Metadata of the members, in the encoding of the consensus layer.
    Members(String),
    Change(SchemaChange),
}

/// Applies an entry exactly once: the catalog records the entry in the same transaction. Returns the reason if the
/// change was rejected, which is the same on every node.
///
/// # Errors
/// When this node cannot apply the change now. Nothing is recorded then, and the same entry must be tried again.
pub(crate) fn apply(state: &EngineState, entry: &RaftEntry) -> Result<Option<ChangeRejection>> {
    let rejection = apply_once(state, entry).and_then(|rejection| {
        claim_recreated_values(state)?;
        Ok(rejection)
    });
    // Notify even after an error, since the change may already have been applied and recorded.
    state.applied.notify_waiters();
    rejection
}

fn apply_once(state: &EngineState, entry: &RaftEntry) -> Result<Option<ChangeRejection>> {
    let previous = state.applied.last_applied();
    if entry.index <= previous.index {
        let result = state.applied.result(&entry.request_id);
        return Ok(result.and_then(|result| result.rejection));
    }

    // Versions increase with the Raft index, identically on all nodes.
    let min_version = Version(previous.version.0.saturating_add(Version::STEP));
    let mut next = LastApplied {
        index: entry.index,
        term: entry.term,
        leader: entry.leader,
        ..previous
    };

    // Entries without a request come from the consensus layer itself.
    let earlier_result = if entry.request_id.is_empty() {
        None
    } else {
        state.applied.result(&entry.request_id)
    };

    let change = match &entry.content {
        _ if earlier_result.is_some() => None,
        RaftEntryContent::Blank => None,
        RaftEntryContent::Membership(membership) => {
            next.membership = Some(membership.clone());
            None
        }
        RaftEntryContent::ClusterId { id, replaces } => {
            if next.cluster_id == *replaces {
                next.cluster_id = Some(id.clone());
            }
            None
        }
        RaftEntryContent::Purge(below) => {
            next.newest_purged = Some(newest_purged(state, &next, *below));
            next.purged_below = next.purged_below.max(*below);
            None
        }
        RaftEntryContent::Members(members) => {
            next.members = Some(members.clone());
            None
        }
        RaftEntryContent::Change(change) => {
            next.version = entry.version.max(min_version);
            record_change(&mut next, change);
            Some(change)
        }
    };

    let result = AppliedResult {
        index: entry.index,
        request_id: entry.request_id.clone(),
        rejection: earlier_result.and_then(|result| result.rejection),
    };
    let context = ChangeContext {
        version: Some(next.version),
        entry: Some((&next, &result)),
        pins: &entry.pins,
        change: None,
    };

    let rejection = match change.map(|change| perform(state, &context, change)) {
        None => result.rejection.clone(),
        Some(Ok(())) => None,
        Some(Err(error)) => Some(rejection_from_error(&error).ok_or(error)?),
    };

    if state.applied.index() < entry.index {
        // The entry has not changed the schema, so only its index and result remain to be recorded.
        let _positions = state.positions.lock();
        let unchanged = LastApplied {
            schema_index: previous.schema_index,
            ..next.clone()
        };
        let recorded = AppliedResult {
            rejection: rejection.clone(),
            ..result.clone()
        };
        let context = ChangeContext {
            entry: Some((&unchanged, &recorded)),
            pins: &[],
            ..context
        };
        context.commit(state, CatalogTransaction::default())?;
    }

    Ok(rejection)
}

/// Notes in the new position which kind of change its entry has.
fn record_change(next: &mut LastApplied, change: &SchemaChange) {
    if change.affects_points() {
        next.schema_index = next.index;
    }

    match change {
        SchemaChange::Correction(CorrectionChange::Remove(_)) => {
            next.last_removal = Some(next.index);
        }
        SchemaChange::Correction(_) => next.last_removal = next.last_removal.or(Some(0)),
        SchemaChange::Secure => next.is_secured = true,
        _ => {}
    }
}

/// The value of [`LastApplied::newest_purged`] after a purge. It is the same on every node, because none has discarded
/// a tombstone that the previous purge did not cover.
fn newest_purged(state: &EngineState, previous: &LastApplied, below: Version) -> Version {
    let schema = state.schema.read();
    let mut newest = previous.newest_purged();
    for database in schema.stored_names() {
        let tombstones = schema.tombstones(database).iter();
        let versions = tombstones.map(|tombstone| tombstone.tombstone.version);
        let purged = versions.filter(|version| (previous.purged_below..below).contains(version));
        newest = purged.fold(newest, Version::max);
    }
    // The versions of a migration's tombstones do not say when they were made.
    let migration = schema.migration.as_ref();
    if migration.is_some_and(|migration| migration.needs_tombstones(previous.purged_below)) {
        newest = newest.max(previous.version.min(below));
    }
    newest
}

/// Converts an error caused by the change itself into a rejection. Returns `None` if the error is local to this node.
fn rejection_from_error(error: &StorageError) -> Option<ChangeRejection> {
    error.code().map(|code| ChangeRejection {
        code: code.to_string(),
        message: error.to_string(),
    })
}
