//! One entry point for all schema changes as values, and the changes that a cluster has ordered.
//!
//! Every schema change is a `Change` value and goes through `perform`, on a single node as in a cluster. A change that
//! Raft has ordered is applied exactly once, because the transaction that makes it also records its Raft index.
//!
//! Those who wait for an index (`AppliedState::watch`) are notified only after the change is in the in-memory schema.
//! If they were notified earlier, a replicated entry could find its database missing and be discarded for good.

use crate::catalog::CatalogTransaction;
use crate::catalog::applied::{Applied, AppliedResult, Refusal};
use crate::catalog::change::Change;
use crate::catalog::migration::{Author, MigrationStep};
use crate::catalog::pin::DatabasePin;
use crate::clock::Version;
use crate::ddl::delete::Delete;
use crate::ddl::{
    Order, backfill, continuous_query, database, delete, field, measurement, migration, policy,
    rename, subscription, user,
};
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Carries out a change, and records it in the record of an open migration.
pub(crate) fn perform(state: &EngineState, order: &Order<'_>, change: &Change) -> Result<()> {
    let (change, author) = match change {
        Change::Migration(MigrationStep::Apply { revision, change }) => (
            &**change,
            Author::Migration {
                revision: *revision,
            },
        ),
        change => (change, Author::Client),
    };
    let order = &Order {
        change: Some((change, author)),
        ..*order
    };
    dispatch(state, order, change)?;
    migration::record_change_without_effect(state, order)
}

fn dispatch(state: &EngineState, order: &Order<'_>, change: &Change) -> Result<()> {
    match change {
        Change::Migration(step) => migration::take_step(state, order, step),
        Change::CreateDatabase { name, policy } => {
            let policy = policy
                .as_ref()
                .map(|(name, change)| (name.as_str(), change));
            database::create_database(state, order, name, policy)
        }
        Change::DropDatabase { name } => database::drop_database(state, order, name),
        Change::CreatePolicy {
            database,
            name,
            policy,
        } => policy::create_policy(state, order, database, name, policy),
        Change::AlterPolicy {
            database,
            name,
            policy,
        } => policy::alter_policy(state, order, database, name, policy),
        Change::DropPolicy { database, name } => policy::drop_policy(state, order, database, name),
        Change::Delete {
            database,
            policy,
            measurements,
            series,
            min_time,
            max_time,
        } => {
            let request = Delete {
                database,
                policy: policy.as_deref(),
                measurements,
                series,
                time: (*min_time, *max_time),
                version: order.version,
            };
            delete::delete(state, order, &request)
        }
        Change::DropMeasurement { database, name } => {
            measurement::drop_measurement(state, order, database, name)
        }
        Change::DropFields {
            database,
            measurement,
            fields,
        } => field::drop_fields(state, order, database, measurement, fields),
        Change::AlterField(change) => field::alter_field(state, order, change),
        Change::RenameDatabase(name) => rename::rename_database(state, order, name),
        Change::RenameMeasurement(change) => rename::rename_measurement(state, order, change),
        Change::CreateUser { name, hash, admin } => {
            user::create_user(state, order, name, hash.clone(), *admin)
        }
        Change::DropUser { name } => user::drop_user(state, order, name),
        Change::SetPassword {
            name,
            hash,
            instead_of,
        } => user::set_password(state, order, name, hash, instead_of.as_deref()),
        Change::Grant {
            user,
            database,
            privilege,
        } => user::grant(state, order, user, database.as_deref(), *privilege),
        Change::Revoke {
            user,
            database,
            privilege,
        } => user::revoke(state, order, user, database.as_deref(), *privilege),
        Change::CreateContinuousQuery { database, query } => {
            continuous_query::create_continuous_query(state, order, database, query)
        }
        Change::DropContinuousQuery { database, name } => {
            continuous_query::drop_continuous_query(state, order, database, name)
        }
        Change::Backfill {
            database,
            query,
            step,
        } => backfill::change_backfill(state, order, (database, query), step),
        Change::CreateSubscription {
            database,
            subscription,
        } => subscription::create_subscription(state, order, database, subscription),
        Change::DropSubscription {
            database,
            policy,
            name,
        } => subscription::drop_subscription(state, order, database, policy, name),
    }
}

/// An entry of the Raft log.
#[derive(Debug, Clone, PartialEq)]
pub struct OrderedEntry {
    pub index: u64,
    pub term: u64,
    pub leader: u64,
    /// The id of the request that asked for the change.
    pub request_id: String,
    /// The lowest version that the change may get.
    pub version: Version,
    pub content: OrderedContent,
    /// A change is rejected unless these names still denote the same databases.
    pub pins: Vec<DatabasePin>,
}

/// The content of an entry.
#[derive(Debug, Clone, PartialEq)]
pub enum OrderedContent {
    /// No change: the first entry of a leader.
    Blank,
    /// The new members, in the encoding of the consensus layer.
    Membership(String),
    /// Gives the cluster a new id, if its current one is `replaces`.
    ClusterId {
        id: String,
        replaces: Option<String>,
    },
    /// Tombstones older than this version are to be forgotten.
    Purge(Version),
    /// Information on the members, in the encoding of the consensus layer.
    Members(String),
    Change(Change),
}

/// Applies an entry exactly once: the catalog records the entry in the same transaction. Returns the reason if the
/// change was rejected, which is the same on every node.
///
/// # Errors
/// When this node cannot apply the change now. Nothing is recorded then, and the same entry must be tried again.
pub(crate) fn apply(state: &EngineState, entry: &OrderedEntry) -> Result<Option<Refusal>> {
    let refused = apply_once(state, entry);
    // Also after an error, since the change may have been applied and recorded before it.
    state.applied.announce();
    refused
}

fn apply_once(state: &EngineState, entry: &OrderedEntry) -> Result<Option<Refusal>> {
    let before = state.applied.record();
    if entry.index <= before.index {
        let result = state.applied.result(&entry.request_id);
        return Ok(result.and_then(|result| result.refused));
    }
    // Versions increase with the Raft index, identically on all nodes.
    let least = Version(before.version.0.saturating_add(Version::STEP));
    let mut next = Applied {
        index: entry.index,
        term: entry.term,
        leader: entry.leader,
        ..before
    };
    // Entries without a request come from the consensus layer itself.
    let asked_before = match entry.request_id.is_empty() {
        true => None,
        false => state.applied.result(&entry.request_id),
    };
    let change = match &entry.content {
        _ if asked_before.is_some() => None,
        OrderedContent::Blank => None,
        OrderedContent::Membership(membership) => {
            next.membership = Some(membership.clone());
            None
        }
        OrderedContent::ClusterId { id, replaces } => {
            if next.cluster_id == *replaces {
                next.cluster_id = Some(id.clone());
            }
            None
        }
        OrderedContent::Purge(below) => {
            next.purged_below = next.purged_below.max(*below);
            None
        }
        OrderedContent::Members(members) => {
            next.members = Some(members.clone());
            None
        }
        OrderedContent::Change(change) => {
            next.version = entry.version.max(least);
            if change.concerns_points() {
                next.schema_index = entry.index;
            }
            Some(change)
        }
    };
    let result = AppliedResult {
        index: entry.index,
        request_id: entry.request_id.clone(),
        refused: asked_before.and_then(|result| result.refused),
    };
    let order = Order {
        version: Some(next.version),
        entry: Some((&next, &result)),
        pins: &entry.pins,
        change: None,
    };
    let refused = match change.map(|change| perform(state, &order, change)) {
        None => result.refused.clone(),
        Some(Ok(())) => None,
        Some(Err(error)) => Some(refusal_of(&error).ok_or(error)?),
    };
    if state.applied.index() < entry.index {
        // The entry changes nothing else, so the schema is up to date.
        let _positions = state.positions.lock();
        let unchanged = Applied {
            schema_index: before.schema_index,
            ..next.clone()
        };
        let noted = AppliedResult {
            refused: refused.clone(),
            ..result.clone()
        };
        let order = Order {
            entry: Some((&unchanged, &noted)),
            pins: &[],
            ..order
        };
        order.commit(state, CatalogTransaction::default())?;
    }
    Ok(refused)
}

/// Converts an error that is due to the change itself; `None` if it is due to this node.
fn refusal_of(error: &StorageError) -> Option<Refusal> {
    error.code().map(|code| Refusal {
        code: code.to_string(),
        message: error.to_string(),
    })
}
