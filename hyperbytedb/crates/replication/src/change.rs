//! Applies schema changes: directly on a standalone node, through Raft in a cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use proto::v1::{self, ProposeRequest};
use query::error::QueryError;
use storage::migration::MigrationStep;
use storage::{Change, DatabasePin, Engine, MeasurementScope, Schema, Version};

use super::alter_message::encode_pin;
use super::change_message::to_message;
use super::cluster::Cluster;
use super::error::FeedError;

/// The time limit of a change. It exceeds the replicator's own limit (10 s), so that the client gets the replicator's
/// error.
const CALL_TIMEOUT: Duration = Duration::from_secs(12);
/// How long a change waits for a leader before it is authorized.
const ELECTION_WAIT: Duration = Duration::from_secs(8);
/// The error for schema changes on a cluster member that runs standalone. The other nodes would not learn of them, and
/// the schemas would diverge permanently.
const OF_CLUSTER: &str = "this node belongs to a cluster, so schema changes must reach all its nodes: \
                          set cluster.enabled = true and start its replicator; to continue \
                          without the other nodes, make it a single-node cluster (hyperbytedb-replicator \
                          --force-new-cluster)";

/// Applies schema changes: on this node if it is standalone, otherwise on all nodes of its cluster in the same order.
#[derive(Clone)]
pub struct Changes {
    engine: Arc<Engine>,
    cluster: Option<Arc<Cluster>>,
    pins: Vec<DatabasePin>,
}

/// Runs a future from a thread that may block.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Handle::current();
    tokio::task::block_in_place(|| runtime.block_on(future))
}

impl Changes {
    /// `cluster` is `None` for a standalone node.
    #[must_use]
    pub fn new(engine: Arc<Engine>, cluster: Option<Arc<Cluster>>) -> Self {
        Self {
            engine,
            cluster,
            pins: Vec::new(),
        }
    }

    /// Returns a copy whose changes are rejected unless the pinned names still refer to the same databases.
    #[must_use]
    pub fn pinned(&self, pins: &[DatabasePin]) -> Self {
        Self {
            pins: pins.to_vec(),
            ..self.clone()
        }
    }

    /// Applies a change. When this returns, this node has applied it. Blocks the calling thread.
    ///
    /// # Errors
    /// When the schema rejects the change, or the cluster cannot agree on it now.
    pub fn make(&self, change: &Change) -> Result<(), FeedError> {
        match &self.cluster {
            Some(cluster) => block_on(cluster.propose(change, &self.pins)),
            None if self.engine.applied().cluster_id.is_some() => {
                Err(FeedError::Refused(OF_CLUSTER.to_string()))
            }
            None => Ok(self.engine.change_pinned(change, &self.pins)?),
        }
    }

    /// Checks that this node has all points. While it still copies them from other nodes, queries would return wrong
    /// results.
    ///
    /// # Errors
    /// When the node is syncing.
    pub fn check_whole(&self) -> Result<(), FeedError> {
        match &self.cluster {
            Some(cluster) if !cluster.config.read_while_syncing && self.engine.is_syncing() => {
                Err(FeedError::Syncing {
                    percent: cluster.progress.borrow().synced_percent,
                })
            }
            _ => Ok(()),
        }
    }

    /// Waits until this node has all changes that the cluster has made. Blocks like [`Changes::make`].
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn catch_up(&self) -> Result<(), FeedError> {
        match &self.cluster {
            Some(cluster) => block_on(cluster.catch_up()),
            None => Ok(()),
        }
    }

    /// As [`Changes::catch_up`], but waits for an election as long as a change does.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub fn catch_up_for_change(&self) -> Result<(), FeedError> {
        let deadline = Instant::now() + ELECTION_WAIT;
        loop {
            match self.catch_up() {
                // Rounds have a minimum interval, so this does not spin.
                Err(FeedError::Unavailable(_)) if Instant::now() < deadline => {}
                outcome => return outcome,
            }
        }
    }

    /// Looks up the objects that a change refers to. If one is missing, another node may have just created it, so this
    /// catches up with the cluster and retries. Blocks like [`Changes::make`].
    ///
    /// # Errors
    /// When `look` fails, or the cluster does not respond.
    pub fn look<T>(
        &self,
        look: impl Fn(&Schema) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let look = |schema: &Schema| {
            self.pins.iter().try_for_each(|pin| schema.check_pin(pin))?;
            look(schema)
        };
        let Some(cluster) = &self.cluster else {
            return self.engine.with_schema(look);
        };
        block_on(cluster.wait_for_first_catch_up());
        self.engine.with_schema(look).or_else(|_| {
            self.catch_up()?;
            self.engine.with_schema(look)
        })
    }
}

impl Cluster {
    /// Proposes a change to the cluster and waits until this node has applied it.
    ///
    /// # Errors
    /// Like [`Changes::make`].
    pub async fn propose(&self, change: &Change, pins: &[DatabasePin]) -> Result<(), FeedError> {
        self.wait_for_time().await;
        let request_id = uuid::Uuid::new_v4().into_bytes().to_vec();
        let mut request = tonic::Request::new(ProposeRequest {
            request_id: request_id.into(),
            version: self.version_of(change).0,
            change: Some(v1::Change {
                pins: pins.iter().map(encode_pin).collect(),
                ..to_message(change)?
            }),
            everywhere: self.is_for_all(change),
        });
        request.set_timeout(CALL_TIMEOUT);
        let mut replicator = self.replicator.clone();
        let answer = tokio::time::timeout(CALL_TIMEOUT, replicator.propose(request)).await;
        let answer = match answer {
            Ok(answer) => answer.map_err(|status| self.error_of(status))?.into_inner(),
            Err(_) => {
                return Err(FeedError::Unknown(format!(
                    "the replicator did not respond within {CALL_TIMEOUT:?}"
                )));
            }
        };
        if !answer.not_applied.is_empty() {
            tracing::warn!(
                nodes = answer.not_applied.join(", "),
                "schema change committed, but not applied on all nodes yet"
            );
        }
        match answer.result {
            Some(result) if !result.code.is_empty() => Err(FeedError::Refused(result.message)),
            _ => Ok(()),
        }
    }

    /// The version to propose for a change. A delete must cover all stored points, including those with a later version
    /// from a node whose clock was ahead.
    fn version_of(&self, change: &Change) -> Version {
        let next = self.engine.next_version();
        let (database, measurement) = match change {
            Change::DropMeasurement { database, name }
            | Change::DropFields {
                database,
                measurement: name,
                ..
            } => (database, Some(name.as_str())),
            Change::Delete {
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

    /// Returns true if the response waits for all reachable nodes. Suppose a client drops and recreates a database
    /// through one node and then writes through another. Without the wait, the other node could drop that write
    /// together with the old data.
    fn is_for_all(&self, change: &Change) -> bool {
        match change {
            Change::DropDatabase { .. }
            | Change::DropPolicy { .. }
            | Change::DropMeasurement { .. }
            | Change::DropFields { .. }
            | Change::AlterField(_)
            | Change::RenameDatabase(_)
            | Change::RenameMeasurement(_)
            | Change::Delete { .. } => true,
            Change::CreateDatabase { name, .. } | Change::CreatePolicy { name, .. } => {
                self.was_dropped(name)
            }
            // Copies may reach any node, and so may writes that a migrated subscription must get.
            Change::Migration(
                MigrationStep::Apply { .. }
                | MigrationStep::Link { .. }
                | MigrationStep::Close { .. },
            ) => true,
            _ => false,
        }
    }
}
