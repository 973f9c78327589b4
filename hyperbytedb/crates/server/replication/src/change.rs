//! Applies schema changes: directly on a standalone node, through Raft in a cluster.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use change_log::{Actor, PendingChange};
use proto::error::{CODE_HEADER, NOT_CHANGED};
use proto::member::Duty;
use proto::v1::{self, ProposeRequest};
use query::error::{ConflictKind, QueryError};
use storage::migration::MigrationStep;
use storage::{
    CorrectionChange, DatabasePin, Engine, MeasurementScope, PolicyChange, Schema, SchemaChange,
    Version,
};

use super::alter_message::encode_pin;
use super::change_message::encode_change;
use super::cluster::Cluster;
use super::error::ReplicationError;

/// The time limit of a change. It exceeds the replicator's own limit (10 s), so that the client gets the replicator's
/// error.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// How long to wait for a leader to be elected when catching up before a change is authorized.
const ELECTION_WAIT: Duration = Duration::from_secs(8);
/// The error for schema changes on a cluster member that runs standalone. The other nodes would not learn of them, and
/// the schemas would diverge permanently.
const STANDALONE_MEMBER_ERROR: &str = "this node belongs to a cluster, so schema changes must reach all its nodes: \
    set cluster.enabled = true, restart it, and start its replicator. To go on without the other nodes, then run \
    `hyperbytedb cluster remove-node ID` with this node's id, unless they are gone for good. After that, stop the \
    replicator, empty cluster.peers, run `hyperbytedb-replicator --force-new-cluster --config FILE`, and restart both \
    processes. This node then gets no more of the others' writes. If `hyperbytedb cluster status` still lists one of \
    them, run `hyperbytedb cluster remove-node ID ADDRESS` for it";

/// Applies schema changes: on this node if it is standalone, otherwise on all nodes of its cluster in the same order.
#[derive(Clone)]
pub struct SchemaChanger {
    engine: Arc<Engine>,
    cluster: Option<Arc<Cluster>>,
    pins: Vec<DatabasePin>,
}

/// Runs a future from a thread that may block.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Handle::current();
    tokio::task::block_in_place(|| runtime.block_on(future))
}

impl SchemaChanger {
    /// `cluster` is `None` for a standalone node.
    #[must_use]
    pub fn new(engine: Arc<Engine>, cluster: Option<Arc<Cluster>>) -> Self {
        Self {
            engine,
            cluster,
            pins: Vec::new(),
        }
    }

    /// Returns a copy that rejects changes if any name in `pins` no longer refers to the same database.
    #[must_use]
    pub fn pinned(&self, pins: &[DatabasePin]) -> Self {
        Self {
            pins: pins.to_vec(),
            ..self.clone()
        }
    }

    /// Applies a change, and logs it as that of `actor`. When this returns, this node has applied it. Blocks the calling
    /// thread.
    ///
    /// # Errors
    /// When the schema rejects the change, or the cluster cannot agree on it now.
    pub fn apply(&self, change: &SchemaChange, actor: &Actor) -> Result<(), ReplicationError> {
        self.check_not_detached()?;
        let pending = PendingChange::begin(change, actor, &self.engine, self.is_clustered());

        let result = match &self.cluster {
            Some(cluster) => block_on(cluster.propose(change, &self.pins)),
            None => self
                .engine
                .apply_change_pinned(change, &self.pins)
                .map_err(ReplicationError::from),
        };

        if let Some(pending) = pending {
            let may_apply_later = matches!(result, Err(ReplicationError::OutcomeUnknown(_)));
            pending.end(&result, may_apply_later, &self.engine);
        }
        result
    }

    /// # Errors
    /// When this node belongs to a cluster, but runs standalone.
    pub fn check_not_detached(&self) -> Result<(), ReplicationError> {
        if self.cluster.is_none() && self.engine.last_applied().cluster_id.is_some() {
            return Err(ReplicationError::Rejected(
                STANDALONE_MEMBER_ERROR.to_string(),
            ));
        }
        Ok(())
    }

    /// Creates a database. Agents do this whenever they start, so it succeeds without a majority if this node already
    /// has the database. Blocks like [`SchemaChanger::apply`].
    ///
    /// # Errors
    /// The same as for [`SchemaChanger::apply`].
    pub fn create_database(
        &self,
        name: String,
        policy: Option<(String, PolicyChange)>,
        actor: &Actor,
    ) -> Result<(), ReplicationError> {
        // With a majority the change is proposed as usual, since another node may just have dropped the database.
        if self.has_database(&name, policy.as_ref()) && self.catch_up().is_err() {
            return Ok(());
        }
        self.apply(&SchemaChange::CreateDatabase { name, policy }, actor)
    }

    /// Returns true if a `CREATE DATABASE` would change nothing in this node's copy of the cluster's schema.
    #[must_use]
    pub fn has_database(&self, name: &str, policy: Option<&(String, PolicyChange)>) -> bool {
        let policy = policy.map(|(name, change)| (name.as_str(), change));
        let now_ns = self.engine.now_ns();
        let check = |schema: &Schema| {
            schema
                .write_target(name, now_ns)?
                .check_created_with(policy)
        };
        self.check_duty(Duty::WritePoints).is_ok() && self.engine.with_schema(check).is_ok()
    }

    /// `None` for a standalone node.
    #[must_use]
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_deref()
    }

    /// Returns true if changes are ordered by a cluster.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        self.cluster.is_some()
    }

    /// Checks that this node's member state allows a duty.
    ///
    /// # Errors
    /// The state, with its cause and the next step.
    pub fn check_duty(&self, duty: Duty) -> Result<(), ReplicationError> {
        let cluster = self.cluster.as_ref();
        cluster.map_or(Ok(()), |cluster| cluster.check_duty(duty))
    }

    /// Waits until this node has applied all committed changes. Blocks like [`SchemaChanger::apply`].
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn catch_up(&self) -> Result<(), ReplicationError> {
        match &self.cluster {
            Some(cluster) => block_on(cluster.catch_up()),
            None => Ok(()),
        }
    }

    /// Like [`SchemaChanger::catch_up`], but waits for a leader election for as long as a schema change would.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn catch_up_for_change(&self) -> Result<(), ReplicationError> {
        self.check_duty(Duty::ChangeSchema)?;
        match &self.cluster {
            Some(cluster) => block_on(cluster.catch_up_for_change()),
            None => Ok(()),
        }
    }

    /// Looks up the objects that a change refers to. If one is missing, another node may have just created it, so this
    /// catches up with the cluster and retries. Blocks like [`SchemaChanger::apply`].
    ///
    /// # Errors
    /// When `lookup` fails, or the cluster does not respond.
    pub fn resolve<T>(
        &self,
        lookup: impl Fn(&Schema) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let lookup = |schema: &Schema| {
            self.pins.iter().try_for_each(|pin| schema.check_pin(pin))?;
            lookup(schema)
        };
        let Some(cluster) = &self.cluster else {
            return self.engine.with_schema(lookup);
        };
        block_on(cluster.wait_for_first_catch_up());
        self.engine.with_schema(lookup).or_else(|_| {
            self.catch_up()?;
            self.engine.with_schema(lookup)
        })
    }
}

impl Cluster {
    /// Proposes a change to the cluster and waits until this node has applied it.
    ///
    /// # Errors
    /// The same as for [`SchemaChanger::apply`].
    pub async fn propose(
        &self,
        change: &SchemaChange,
        pins: &[DatabasePin],
    ) -> Result<(), ReplicationError> {
        self.check_duty(Duty::ChangeSchema)?;
        self.wait_for_cluster_time().await;
        if self.engine.delete_before_lengthening(change).is_some() {
            // Another node may have lengthened the policy already, and clients may have written old points since.
            self.catch_up_for_change().await?;
            if let Some(delete) = self.engine.delete_before_lengthening(change) {
                self.propose_one(&delete, pins).await?;
            }
        }
        self.propose_one(change, pins).await.map(drop)
    }

    /// Like [`Cluster::catch_up`], but waits for a leader election for as long as a schema change would.
    pub(super) async fn catch_up_for_change(&self) -> Result<(), ReplicationError> {
        let deadline = Instant::now() + ELECTION_WAIT;
        loop {
            match self.catch_up().await {
                // Read-index rounds have a minimum interval, so this does not spin.
                Err(ReplicationError::Unavailable(_)) if Instant::now() < deadline => {}
                Err(ReplicationError::Unavailable(cause)) => {
                    return Err(ReplicationError::Unavailable(format!(
                        "{cause}; {NOT_CHANGED}"
                    )));
                }
                outcome => return outcome,
            }
        }
    }

    /// Returns the addresses of the members that the change has waited for in vain.
    pub(super) async fn propose_one(
        &self,
        change: &SchemaChange,
        pins: &[DatabasePin],
    ) -> Result<Vec<String>, ReplicationError> {
        let request_id = uuid::Uuid::new_v4().into_bytes();
        let mut request = tonic::Request::new(ProposeRequest {
            request_id: request_id.to_vec().into(),
            version: self.version_for(change).0,
            change: Some(v1::Change {
                pins: pins.iter().map(encode_pin).collect(),
                ..encode_change(change)?
            }),
            everywhere: self.waits_for_all_nodes(change),
        });
        request.set_timeout(CALL_TIMEOUT);

        let mut replicator = self.replicator.clone();
        let response = tokio::time::timeout(CALL_TIMEOUT, replicator.propose(request)).await;
        let response = match response {
            Ok(response) => response
                .map_err(|status| self.proposal_error(status))?
                .into_inner(),
            Err(_) => {
                return Err(ReplicationError::OutcomeUnknown(format!(
                    "the replicator did not respond within {CALL_TIMEOUT:?}"
                )));
            }
        };

        if !response.not_applied.is_empty() {
            tracing::warn!(
                nodes = response.not_applied.join(", "),
                "schema change committed, but not applied on all nodes yet"
            );
        }

        match response.result {
            Some(result) if !result.code.is_empty() => {
                // The replicator's code is the same for every rejection, but this node has applied the change too.
                let rejection = self.engine.rejection(&hex::encode(request_id));
                let kind = rejection.and_then(|rejection| ConflictKind::from_code(&rejection.code));
                Err(match kind {
                    Some(kind) => ReplicationError::Conflict(kind, result.message),
                    None => ReplicationError::Rejected(result.message),
                })
            }
            _ => Ok(response.not_applied),
        }
    }

    /// A replicator that falls silent may have proposed the change, unless it could not even be connected to.
    fn proposal_error(&self, status: tonic::Status) -> ReplicationError {
        let is_unsent = std::iter::successors(status.source(), |&error| error.source())
            .any(|error| error.is::<tonic::ConnectError>());
        let is_definite = is_unsent || status.metadata().contains_key(CODE_HEADER);

        match self.convert_error(status) {
            error
            @ (ReplicationError::ReplicatorDown { .. } | ReplicationError::Unavailable(_))
                if !is_definite =>
            {
                ReplicationError::OutcomeUnknown(error.to_string())
            }
            error => error,
        }
    }

    /// Chooses the version to propose for a change. A delete must hide all stored points, so its version must also
    /// exceed those written by a node whose clock was ahead.
    fn version_for(&self, change: &SchemaChange) -> Version {
        let next = self.engine.next_version();
        let (database, measurement) = match change {
            SchemaChange::DropMeasurement { database, name }
            | SchemaChange::DropFields {
                database,
                measurement: name,
                ..
            } => (database, Some(name.as_str())),
            SchemaChange::Delete {
                database,
                measurements,
                ..
            } => match measurements {
                MeasurementScope::One(name) | MeasurementScope::Fields(name, _) => {
                    (database, Some(name.as_str()))
                }
                MeasurementScope::All | MeasurementScope::Match(_) => (database, None),
            },
            _ => return next,
        };
        let newest = self.engine.newest_version(database, measurement);
        next.max(Version(newest.0.saturating_add(Version::STEP)))
    }

    fn uses_organization(&self) -> bool {
        self.engine
            .with_schema(|schema| !schema.organization.is_unused())
    }

    /// Returns true if the response must wait until all reachable nodes have applied the change. Suppose a client drops
    /// and recreates a database through one node and then writes through another. Without the wait, the other node
    /// could drop that write together with the old data.
    fn waits_for_all_nodes(&self, change: &SchemaChange) -> bool {
        match change {
            SchemaChange::DropDatabase { .. }
            | SchemaChange::DropPolicy { .. }
            | SchemaChange::DropMeasurement { .. }
            | SchemaChange::DropFields { .. }
            | SchemaChange::AlterField(_)
            | SchemaChange::RenameDatabase(_)
            | SchemaChange::RenameMeasurement(_)
            | SchemaChange::Delete { .. } => true,
            // A step relies on the clocks of all nodes, and a client may read its result through any of them.
            SchemaChange::Correction(change) => *change != CorrectionChange::Flush,
            // Each node delivers the writes that it accepts, according to its own schema.
            SchemaChange::CreateSubscription { .. } | SchemaChange::DropSubscription { .. } => true,
            // Each node checks tokens and resolves bucket ids and mappings by itself.
            SchemaChange::Organization(_) => true,
            // Any node may become the leader, and must not send a secret that was replaced.
            SchemaChange::Secret(_) => true,
            // No member may go on serving without credentials.
            SchemaChange::Secure => true,
            // A write to any node after a stream's creation must get a higher version than its cursor.
            SchemaChange::Stream(change) => {
                !matches!(change, storage::StreamChange::Progress { .. })
            }
            // The user's tokens end with it, and a login's old password must end as promptly as a token.
            SchemaChange::DropUser { .. } | SchemaChange::SetPassword { .. } => {
                self.uses_organization()
            }
            SchemaChange::CreateDatabase { name, .. } | SchemaChange::CreatePolicy { name, .. } => {
                self.was_dropped(name)
            }
            // After these steps, any node may receive migrated data, or writes that must be forwarded to a migrated
            // subscription.
            SchemaChange::Migration(
                MigrationStep::Apply { .. }
                | MigrationStep::Link { .. }
                | MigrationStep::Close { .. },
            ) => true,
            _ => false,
        }
    }
}
