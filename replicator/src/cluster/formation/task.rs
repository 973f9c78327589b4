//! The task that carries out the steps of cluster formation.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::WarningThrottle;
use proto::config::fingerprint;
use proto::v1::{Introduction, RaftPhase};
use tokio::time::Instant;

use super::lost_majority::LostMajorityMonitor;
use super::plan::{FormationStep, FormationView, PeerView, has_enough_founders, next_step};
use super::{founding::unseen_peers, standalone};
use crate::cluster::{RaftStartError, restart, start, stop};
use crate::database_monitor::{has_lost_raft_entries, refresh_state, was_rolled_back};
use crate::heartbeat::introduction::{is_outranked, local_introduction, sender_address};
use crate::node::Node;
use crate::raft::error::RaftStoreError;
use crate::raft::identity::RaftIdentity;
use crate::raft::log_store::LogStore;
use crate::raft::types::RaftNode;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(3);
/// Processes that are started together take this long to find each other, which is not worth an error in the log.
const STARTUP_GRACE_PERIOD: Duration = Duration::from_secs(3);

/// The times at which the conditions of a [`FormationView`] began to hold.
#[derive(Debug, Default)]
struct FormationTimers {
    ready_since: Option<Instant>,
    excluded_since: Option<Instant>,
    rejoining_since: Option<Instant>,
}

impl FormationTimers {
    /// Fills in the durations of a view.
    fn update(&mut self, view: &mut FormationView<'_>) {
        let is_founding = view.phase == RaftPhase::Founding;
        let is_rejoining = view.phase == RaftPhase::Undecided && view.is_rejoining;
        let any_peer_in = |phase| view.peers.iter().any(|peer| peer.phase == phase);
        let is_formed = any_peer_in(RaftPhase::Formed);
        let has_begun = any_peer_in(RaftPhase::Begun);
        view.ready_ms = elapsed_ms_while(
            &mut self.ready_since,
            is_founding && has_enough_founders(view),
        );
        view.excluded_ms = elapsed_ms_while(&mut self.excluded_since, is_founding && is_formed);
        let has_no_cluster = is_rejoining && !is_formed && !has_begun;
        view.rejoin_wait_ms = elapsed_ms_while(&mut self.rejoining_since, has_no_cluster);
    }
}

/// Milliseconds for which a condition has held; 0 if it does not hold.
fn elapsed_ms_while(since: &mut Option<Instant>, condition: bool) -> u64 {
    if !condition {
        *since = None;
        return 0;
    }
    let since = since.get_or_insert_with(Instant::now);
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// The Raft id of the founder at an address. Every node computes the same id.
#[must_use]
pub fn founding_id(address: &str) -> u64 {
    fingerprint(address)
}

/// Bootstraps or joins a cluster. Returns only on error.
///
/// # Errors
/// When the identity or the Raft log cannot be used.
pub async fn run(
    node: Arc<Node>,
    directory: PathBuf,
    raft_log: LogStore,
) -> Result<(), RaftStartError> {
    let state = wait_for_database(&node).await;
    let mut identity = RaftIdentity::load(&directory)?;
    let applied = state.applied.map_or(0, |applied| applied.index);
    let mut is_rejoining = !state.cluster_id.is_empty();

    if identity.is_some() && applied == 0 && state.has_own_schema {
        tracing::warn!(
            "the database was restored from a backup, so the Raft log no longer describes it"
        );
        discard_identity(&directory, &raft_log)?;
        identity = None;
    }

    if identity.is_some() && applied < raft_log.purged_index()? {
        tracing::error!(
            "the database has lost schema changes that are no longer in the Raft log: this node joins the \
             cluster as a new member"
        );
        discard_identity(&directory, &raft_log)?;
        identity = None;
        is_rejoining = true;
    }

    let is_empty = state.cluster_id.is_empty() && !state.has_own_schema;
    if is_empty && applied == 0 && identity.is_some() && raft_log.is_initialized()? {
        // The Raft log restores the schema, but only other nodes have the points.
        start_initial_sync(&node).await;
    }

    if let Some(identity) = &identity {
        // Publish the phase before starting Raft. Otherwise, other nodes might bootstrap a new cluster in the meantime.
        publish_phase(
            &node,
            Some(identity),
            current_phase(Some(identity), &raft_log)?,
            is_rejoining,
        );
        if was_rolled_back(&node).await
            || has_lost_raft_entries(&node, identity.raft_id(), &raft_log).await?
        {
            // The Raft log may have been rolled back too, and may have lost votes. This process will restart.
            node.alarms.is_rolled_back.send_replace(true);
            return std::future::pending().await;
        }
        restart(&node, identity, &raft_log).await?;
    }

    take_steps(
        &node,
        &directory,
        &raft_log,
        identity,
        is_rejoining,
        is_empty,
    )
    .await
}

async fn take_steps(
    node: &Arc<Node>,
    directory: &Path,
    raft_log: &LogStore,
    mut identity: Option<RaftIdentity>,
    mut is_rejoining: bool,
    is_empty: bool,
) -> Result<(), RaftStartError> {
    let mut timers = FormationTimers::default();
    let mut throttle = WarningThrottle::default();
    let started_at = Instant::now();
    let mut lost_majority = LostMajorityMonitor::default();

    loop {
        lost_majority.update(node);

        // A virtual machine may be reset together with its memory, or while its peers are out of reach.
        if let Some(identity) = &identity
            && has_lost_raft_entries(node, identity.raft_id(), raft_log).await?
        {
            node.alarms.is_rolled_back.send_replace(true);
            return std::future::pending().await;
        }

        let phase = current_phase(identity.as_ref(), raft_log)?;
        publish_phase(node, identity.as_ref(), phase, is_rejoining);
        let mut view = build_view(node, phase, is_rejoining);
        timers.update(&mut view);
        let step = next_step(&view);
        *node.formation_problems.lock() = match &step {
            FormationStep::Blocked(messages) => messages.clone(),
            _ => Vec::new(),
        };

        match step {
            FormationStep::Wait => {}
            // The database may be restored, or emptied, while it is down.
            FormationStep::Join if node.database_status.state.borrow().is_none() => {}
            FormationStep::Join => {
                if is_empty {
                    start_initial_sync(node).await;
                }
                let new_identity = RaftIdentity::new(node.random.next().max(1), "");
                identity = Some(adopt_identity(node, directory, new_identity, raft_log).await?);
            }
            FormationStep::Bootstrap => {
                let new_identity =
                    RaftIdentity::new(founding_id(node.address()), &node.seeds.text());
                identity = Some(adopt_identity(node, directory, new_identity, raft_log).await?);
            }
            FormationStep::BootstrapStandalone => {
                let new_identity =
                    standalone::bootstrap(node, directory, raft_log, unseen_peers(node)).await?;
                restart(node, &new_identity, raft_log).await?;
                identity = Some(new_identity);
            }
            FormationStep::Initialize => initialize(node, identity.as_ref()).await,
            FormationStep::DiscardIdentity => {
                stop(node).await;
                discard_identity(directory, raft_log)?;
                identity = None;
                is_rejoining = true;
            }
            FormationStep::Withdraw => {
                stop(node).await;
                // A vote that has arrived meanwhile must not be forgotten, since a founder's id can be used again.
                if let Some(identity) = &identity
                    && raft_log.is_initialized()?
                {
                    restart(node, identity, raft_log).await?;
                } else {
                    discard_identity(directory, raft_log)?;
                    identity = None;
                }
            }
            FormationStep::Blocked(messages) => {
                if started_at.elapsed() >= STARTUP_GRACE_PERIOD && throttle.is_due() {
                    for message in messages {
                        tracing::error!("this node is not in a cluster: {message}");
                    }
                }
            }
        }

        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Marks the database as incomplete before it applies any schema change.
async fn start_initial_sync(node: &Node) {
    while let Err(error) = node.database.set_syncing(true, 0).await {
        tracing::warn!(%error, "cannot mark the database as needing an initial sync");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    refresh_state(node).await;
}

async fn wait_for_database(node: &Node) -> proto::v1::StateResponse {
    let mut states = node.database_status.state.subscribe();
    loop {
        if let Some(state) = states.borrow_and_update().clone() {
            return state;
        }
        if states.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn current_phase(
    identity: Option<&RaftIdentity>,
    raft_log: &LogStore,
) -> Result<RaftPhase, RaftStoreError> {
    Ok(match identity {
        None => RaftPhase::Undecided,
        Some(identity) if !identity.seeds.is_empty() && !raft_log.is_initialized()? => {
            RaftPhase::Founding
        }
        Some(_) => RaftPhase::Begun,
    })
}

/// Publishes this node's phase, which its heartbeats report.
fn publish_phase(
    node: &Node,
    identity: Option<&RaftIdentity>,
    phase: RaftPhase,
    is_rejoining: bool,
) {
    let founding = identity.filter(|identity| !identity.seeds.is_empty());
    node.raft.view.send_modify(|view| {
        view.phase = phase;
        view.raft_id = identity.map_or(0, RaftIdentity::raft_id);
        view.founding_hash = founding.map_or(0, |identity| fingerprint(&identity.seeds));
        view.is_rejoining = is_rejoining;
    });
}

fn build_view(node: &Node, phase: RaftPhase, is_rejoining: bool) -> FormationView<'_> {
    let heartbeats = node.directory.heartbeats_within(MAX_HEARTBEAT_AGE);
    let introductions = heartbeats
        .into_iter()
        .map(|heartbeat| heartbeat.introduction);
    let introductions: Vec<Introduction> = introductions
        .filter(|peer| peer.log_id != 0)
        .filter(|peer| node.directory.block_reason(&sender_address(peer)).is_none())
        .collect();

    let is_known = |address: &String| {
        let mut peers = introductions.iter();
        peers.any(|peer| sender_address(peer) == *address)
    };
    let reachable = node.directory.reachable_peers().into_iter();
    let unknown_peers = reachable
        .filter(|address| !is_known(address))
        .map(|address| {
            let reason = node.directory.block_reason(&address);
            let reason = reason.unwrap_or_else(|| {
                "only one of its two processes responds, or it runs with cluster.enabled = false"
                    .into()
            });
            (address, reason)
        });
    let unknown_peers = unknown_peers.collect();

    let peers = introductions.into_iter().filter_map(|peer| {
        let address = peer.sender.as_ref()?.cluster_addr.clone();
        Some(PeerView {
            phase: peer.phase(),
            seed_hash: peer.seed_hash,
            founding_hash: peer.founding_hash,
            is_rejoining: peer.rejoining,
            has_schema: peer.has_own_schema,
            is_outranked: is_outranked(&peer),
            peers: peer.peers,
            address,
        })
    });

    let local = local_introduction(node);
    FormationView {
        address: node.address(),
        phase,
        seeds: &node.seeds,
        is_rejoining,
        has_schema: local.has_own_schema,
        // What this node has itself is not known while its database is down.
        has_contacted_all: local.log_id != 0 && node.directory.has_contacted_all(),
        unknown_peers,
        requires_all_seeds: node.config.cluster.found_with_all,
        peers: peers.collect(),
        ready_ms: 0,
        excluded_ms: 0,
        rejoin_wait_ms: 0,
    }
}

fn discard_identity(directory: &Path, raft_log: &LogStore) -> Result<(), RaftStoreError> {
    // Discard the identity before the Raft log. If only the identity survived a crash, this node would resume under
    // its old id without remembering its votes.
    RaftIdentity::discard(directory)?;
    raft_log.clear()
}

async fn adopt_identity(
    node: &Arc<Node>,
    directory: &Path,
    identity: RaftIdentity,
    raft_log: &LogStore,
) -> Result<RaftIdentity, RaftStartError> {
    raft_log.clear()?;
    identity
        .save(directory)
        .map_err(|error| RaftStoreError::WriteIdentity {
            directory: directory.to_owned(),
            error,
        })?;
    start(node, &identity, raft_log).await?;
    Ok(identity)
}

async fn initialize(node: &Node, identity: Option<&RaftIdentity>) {
    let raft = node.raft.handle.borrow().clone();
    let Some(raft) = raft else {
        return;
    };
    let Some(identity) = identity else {
        return;
    };
    let members: BTreeMap<u64, RaftNode> = identity
        .seeds
        .split(',')
        .map(|addr| {
            (
                founding_id(addr),
                RaftNode {
                    addr: addr.to_string(),
                },
            )
        })
        .collect();
    match raft.initialize(members).await {
        Ok(()) => tracing::info!(seeds = identity.seeds, "cluster formed"),
        Err(error) => tracing::warn!(%error, "cannot start Raft"),
    }
}
