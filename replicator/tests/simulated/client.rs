//! The clients of a simulated node, and the record of what was acknowledged to them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::ErrorCode;
use proto::member::Duty;
use proto::v1::{Change, CreateDatabase, Delete, ProposeRequest, change::Kind, delete};
use replicator::node::Node;
use replicator::schema::propose;

use super::command::CommandSlot;
use super::handover::HandoverHistory;
use super::invariants::clocks::ClockChecker;
use super::machine::SimulatedMachine;
use crate::common::database::ClusterObserver;
use crate::common::points::{PointKey, VersionedValue};

const SERIES: u64 = 4;
const HOURS: u64 = 5;

/// A value whose write was acknowledged to a client.
#[derive(Debug, Clone, Copy)]
pub struct AcknowledgedWrite {
    pub key: PointKey,
    pub value: VersionedValue,
    /// Whether its only copy was on a disk that was lost.
    pub may_be_lost: bool,
}

/// The writes and changes that were acknowledged to clients, and the operator's command.
#[derive(Default)]
pub struct ClientHistory {
    pub command: CommandSlot,
    pub changes: Mutex<BTreeSet<String>>,
    /// The changes that failed with a known outcome, and so must never be applied.
    pub refused_changes: Mutex<BTreeSet<String>>,
    /// The ids of the nodes on which a change has succeeded.
    pub changing_nodes: Mutex<BTreeSet<u32>>,
    pub writes: Mutex<Vec<AcknowledgedWrite>>,
    pub change_attempts: AtomicU64,
    pub is_stopped: AtomicBool,
    pub are_deletes_stopped: AtomicBool,
    pub are_changes_paused: AtomicBool,
    /// Makes leaders append their clients' changes at once, as if a majority had just confirmed them.
    pub skips_confirmation: AtomicBool,
    pub handovers: HandoverHistory,
    pub clocks: ClockChecker,
    pub observer: Arc<ClusterObserver>,
    /// With few fields, different nodes write to the same keys. With many, no later write hides the loss of a value.
    pub field_count: u8,
}

impl SimulatedMachine {
    /// Writes points for as long as the database runs.
    pub async fn run_writer(&self) {
        loop {
            tokio::time::sleep(Duration::from_millis(self.rng.below(400))).await;
            let has_database = self.model.disk.lock().schema_since_ms != 0;
            let takes_writes = self.model.member_state().allows(Duty::WritePoints)
                && self.model.reject_status.load(Ordering::Relaxed) == 0;
            if self.history.is_stopped.load(Ordering::Relaxed) {
                continue;
            }
            if self.rng.below(10) == 0 {
                // Simulates WAL truncation after a flush.
                self.model.truncate(self.model.acknowledged());
            } else if has_database && takes_writes && self.model.clock.is_time_known() {
                self.write();
            }
        }
    }

    /// Changes the schema for as long as the replicator runs.
    pub async fn run_schema_client(&self, node: &Arc<Node>) {
        loop {
            tokio::time::sleep(Duration::from_millis(self.rng.below(1800))).await;
            let has_database = self.model.disk.lock().schema_since_ms != 0;
            let takes_changes = self.model.member_state().allows(Duty::ChangeSchema);
            let is_in_main_cluster = !self.may_be_apart.load(Ordering::Relaxed);
            let is_paused = self.history.are_changes_paused.load(Ordering::Relaxed);
            let deletes = !self.history.are_deletes_stopped.load(Ordering::Relaxed);
            if self.history.is_stopped.load(Ordering::Relaxed) || is_paused || !takes_changes {
                continue;
            }
            if let Some(handover) = self.history.handovers.take_due(node) {
                self.hand_over_amid_changes(node, handover).await;
            } else if !has_database {
                self.create_database(node, is_in_main_cluster).await;
            } else if is_in_main_cluster && (self.rng.below(2) == 0 || !deletes) {
                self.create_database(node, true).await;
            } else if is_in_main_cluster {
                self.delete(node).await;
            }
        }
    }

    pub fn write(&self) {
        let random_key = || PointKey {
            series: self.rng.below(SERIES) as u8,
            hour: self.rng.below(HOURS) as u8,
            field: self.rng.below(self.history.field_count.into()) as u8,
        };
        let count = 1 + self.rng.below(5);
        let mut points: Vec<(PointKey, u64)> = (0..count)
            .map(|_| (random_key(), self.rng.below(1000)))
            .collect();
        // A batch has only one value per key.
        points.sort_unstable();
        points.dedup_by_key(|(key, _)| *key);
        let (_, values) = self.model.write_points(&points);
        for (_, value) in &values {
            self.history.clocks.check(self.model.node_id, value.version);
        }
        let writes = values.into_iter().map(|(key, value)| AcknowledgedWrite {
            key,
            value,
            may_be_lost: false,
        });
        self.history.writes.lock().extend(writes);
    }

    async fn propose(&self, node: &Arc<Node>, kind: Kind) -> Result<(), ErrorCode> {
        let request = ProposeRequest {
            request_id: propose::new_request_id(node).into(),
            version: self.model.next_version(),
            change: Some(Change {
                pins: Vec::new(),
                kind: Some(kind),
            }),
            ..ProposeRequest::default()
        };

        let raft = node.raft.handle.borrow().clone();
        if let Some(raft) = raft
            && self.history.skips_confirmation.load(Ordering::Relaxed)
        {
            let commit = propose::commit_as_leader(node, &raft, node.address(), &request);
            return match tokio::time::timeout(propose::PROPOSAL_TIMEOUT, commit).await {
                Ok(Ok(_)) => Ok(()),
                _ => Err(ErrorCode::OutcomeUnknown),
            };
        }

        let result = propose::propose(node, request).await;
        if let Err(error) = &result {
            let mut failures = self.history.handovers.failed_changes.lock();
            failures.push((self.model.node_id, error.to_string()));
        } else {
            self.history
                .changing_nodes
                .lock()
                .insert(self.model.node_id);
        }
        result.map(drop).map_err(|error| error.code)
    }

    pub(super) async fn create_database(&self, node: &Arc<Node>, must_last: bool) {
        let number = self.history.change_attempts.fetch_add(1, Ordering::Relaxed);
        let name = format!("d{number}");
        let kind = Kind::CreateDatabase(CreateDatabase {
            name: name.clone(),
            policy: None,
        });
        let record = match self.propose(node, kind).await {
            Ok(()) if must_last => &self.history.changes,
            Ok(()) | Err(ErrorCode::OutcomeUnknown) => return,
            Err(_) => &self.history.refused_changes,
        };
        record.lock().insert(name);
    }

    async fn delete(&self, node: &Arc<Node>) {
        let series = self.rng.below(SERIES).to_string();
        let kind = Kind::Delete(Delete {
            database: "db".into(),
            measurements: Some(delete::Measurements::Measurement(series)),
            min_time: i64::MIN,
            max_time: i64::MAX,
            ..Delete::default()
        });
        // The result is not needed, because the observer records every applied delete.
        let _result = self.propose(node, kind).await;
    }
}
