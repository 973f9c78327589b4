//! This node's cluster membership: runs Raft, bootstraps or joins a cluster, and changes the members.

pub mod formation;
pub mod members;
pub mod network;

use std::sync::Arc;
use std::time::Duration;

use openraft::error::Fatal;
use openraft::{Config, ConfigError, SnapshotPolicy};
use proto::ClusterError;
use tokio::time::Instant;

use self::members::leadership::may_run_continuous_queries;
use self::members::verdicts::VerdictKeeper;
use self::network::RaftConnector;
use crate::heartbeat::introduction::local_introduction;
use crate::node::Node;
use crate::raft::RaftView;
use crate::raft::error::RaftStoreError;
use crate::raft::identity::RaftIdentity;
use crate::raft::log_store::LogStore;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Raft, to_members};

/// The number of Raft log entries to retain even though a snapshot already covers them.
const RETAINED_LOG_ENTRIES: u64 = 1000;
/// With a very low `cluster.raft_snapshot_threshold`, the log retains at most this many times as many.
const RETAINED_THRESHOLDS: u64 = 100;
/// The delay before the process restarts after Raft has failed, in case it fails again.
const RESTART_DELAY: Duration = Duration::from_secs(3);
/// A leader stops reporting leadership when no majority has responded for this many election timeouts.
const MAJORITY_TIMEOUTS: u64 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The reason why this node cannot take part in Raft.
#[derive(Debug, thiserror::Error)]
pub enum RaftStartError {
    #[error(transparent)]
    Store(#[from] RaftStoreError),
    /// A request to this node's database failed.
    #[error(transparent)]
    Database(ClusterError),
    #[error(transparent)]
    Config(#[from] Box<ConfigError>),
    #[error(transparent)]
    Raft(#[from] Box<Fatal<u64>>),
}

/// Starts Raft with a new identity.
///
/// # Errors
/// When Raft cannot start.
pub async fn start(
    node: &Arc<Node>,
    identity: &RaftIdentity,
    raft_log: &LogStore,
) -> Result<(), RaftStartError> {
    if !identity.seeds.is_empty() {
        node.raft
            .is_founder
            .store(true, std::sync::atomic::Ordering::Relaxed);
    }
    restart(node, identity, raft_log).await
}

/// Starts Raft with the identity of an earlier run.
///
/// # Errors
/// When Raft cannot start.
pub async fn restart(
    node: &Arc<Node>,
    identity: &RaftIdentity,
    raft_log: &LogStore,
) -> Result<(), RaftStartError> {
    let config = raft_config(node)?;
    let state_machine = StateMachine::new(node.database.clone(), node.raft.applied.clone());
    let network = RaftConnector { node: node.clone() };
    let id = identity.raft_id();
    raft_log.resign(id)?;
    let raft = Raft::new(
        id,
        Arc::new(config),
        network,
        raft_log.clone(),
        state_machine,
    )
    .await;
    let raft = raft.map_err(Box::new)?;
    tracing::info!(raft_id = identity.raft_id(), "Raft started");
    node.raft.view.send_modify(|view| view.raft_id = id);
    node.raft.handle.send_replace(Some(raft.clone()));
    tokio::spawn(supervise(node.clone(), raft, id));
    Ok(())
}

/// Stops Raft.
pub async fn stop(node: &Node) {
    let raft = node.raft.handle.send_replace(None);
    if let Some(raft) = raft
        && let Err(error) = raft.shutdown().await
    {
        tracing::warn!(%error, "Raft did not shut down cleanly");
    }
    node.raft
        .view
        .send_modify(|view| *view = RaftView::default());
}

fn raft_config(node: &Node) -> Result<Config, Box<ConfigError>> {
    let cluster = &node.config.cluster;
    // Raft picks its random election timeout only once. Two nodes with similar timeouts would split the vote
    // repeatedly, so each node gets its own range.
    let rank = node
        .seeds
        .addresses
        .iter()
        .position(|address| address == node.address());
    let rank = rank.unwrap_or(0) as u64;
    let base_timeout_ms = cluster.raft_election_timeout_ms;
    let election_timeout_min = base_timeout_ms + base_timeout_ms * 4 / 10 * rank;
    Config {
        cluster_name: "hyperbytedb".into(),
        heartbeat_interval: cluster.raft_heartbeat_interval_ms,
        election_timeout_min,
        election_timeout_max: election_timeout_min + base_timeout_ms * 3 / 10,
        max_payload_entries: 64,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(cluster.raft_snapshot_threshold),
        max_in_snapshot_log_to_keep: RETAINED_LOG_ENTRIES.min(
            cluster
                .raft_snapshot_threshold
                .saturating_mul(RETAINED_THRESHOLDS),
        ),
        replication_lag_threshold: RETAINED_LOG_ENTRIES * 2,
        install_snapshot_timeout: 120_000,
        ..Config::default()
    }
    .validate()
    .map_err(Box::new)
}

/// Restarts the process if Raft ends without being stopped. The node would otherwise keep its schema for good.
async fn supervise(node: Arc<Node>, raft: Raft, raft_id: u64) {
    publish_raft_view(&node, &raft).await;
    let has_handle = node.raft.handle.borrow().is_some();
    if !has_handle || node.raft.view.borrow().raft_id != raft_id {
        return;
    }
    let state = raft.metrics().borrow().running_state.clone();
    let error = state.err().unwrap_or(Fatal::Panicked);
    tracing::error!(%error, "Raft has failed, so the replicator restarts");
    node.raft.view.send_modify(|view| {
        view.is_leader = false;
        view.leader = 0;
        view.lease_ms = 0;
    });
    tokio::time::sleep(RESTART_DELAY).await;
    node.alarms.is_outdated.send_replace(true);
}

/// Publishes the state of Raft, and the verdicts on its voters, while it runs.
async fn publish_raft_view(node: &Node, raft: &Raft) {
    let mut metrics = raft.metrics();
    let mut elected_at = None;
    let mut verdicts = VerdictKeeper::new(node);
    loop {
        let current = metrics.borrow_and_update().clone();
        if current.running_state.is_err() {
            return;
        }

        let is_leader = current.current_leader == Some(current.id) && current.state.is_leader();
        // The leader's lease is shorter than the time that voters wait before they elect another leader.
        let lease_ms = node.config.cluster.raft_election_timeout_ms * 9 / 10;
        let since_quorum_ack_ms = current.millis_since_quorum_ack.unwrap_or(u64::MAX);
        let max_silence_ms = node.config.cluster.raft_election_timeout_ms * MAJORITY_TIMEOUTS;
        let leading_for = elected_at.get_or_insert_with(Instant::now).elapsed();
        let elected_ms = u64::try_from(leading_for.as_millis()).unwrap_or(u64::MAX);
        elected_at.take_if(|_| !is_leader);
        let lacks_majority = is_leader && since_quorum_ack_ms.min(elected_ms) > max_silence_ms;

        verdicts.update();
        let half_alive = node.half_alive.lock().clone();
        let may_run_queries = is_leader
            && !node.cluster_id().is_empty()
            && may_run_continuous_queries(
                &local_introduction(node),
                &node.live_cluster_peers(),
                &half_alive,
            );

        let members = to_members(&current.membership_config);
        let leader = current.current_leader.unwrap_or(0);
        let leader_member = members.iter().find(|member| member.raft_id == leader);
        let leader_addr = leader_member
            .map(|member| member.cluster_addr.clone())
            .unwrap_or_default();
        let membership_log_id = current.membership_config.log_id().as_ref();

        for member in &members {
            node.directory.add(&member.cluster_addr);
        }

        node.raft.view.send_if_modified(|view| {
            let new_view = RaftView {
                phase: view.phase,
                founding_hash: view.founding_hash,
                is_rejoining: view.is_rejoining,
                raft_id: current.id,
                term: current.current_term,
                leader,
                leader_addr,
                is_leader,
                lacks_majority,
                lease_ms: if may_run_queries {
                    lease_ms.saturating_sub(since_quorum_ack_ms)
                } else {
                    0
                },
                membership_index: membership_log_id.map_or(0, |log_id| log_id.index + 1),
                applied_index: current.last_applied.map_or(0, |log_id| log_id.index + 1),
                last_log_index: current.last_log_index.map_or(0, |index| index + 1),
                members,
            };
            let has_changed = *view != new_view;
            *view = new_view;
            has_changed
        });

        let changed = tokio::time::timeout(POLL_INTERVAL, metrics.changed());
        if let Ok(Err(_)) = changed.await {
            return;
        }
    }
}
