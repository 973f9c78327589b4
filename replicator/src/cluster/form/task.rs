//! Carries out the steps towards a cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proto::config::fingerprint;
use proto::v1::RaftPhase;
use tokio::time::Instant;

use super::alone;
use super::plan::{PeerView, Step, View, is_ready, step};
use crate::cluster::{begin, restart, stop};
use crate::database_monitor::refresh;
use crate::database_monitor::was_rolled_back;
use crate::hello::introduction::introduction;
use crate::node::Node;
use crate::peer::directory::Heard;
use crate::raft::identity::Identity;
use crate::raft::log_store::LogStore;
use crate::raft::types::RaftNode;
use crate::reminder::Reminder;

const LOOK_EACH: Duration = Duration::from_millis(250);
const HEARD: Duration = Duration::from_secs(3);
/// Longest wait for peers to report whether they have databases.
const UNKNOWN_MAX: Duration = Duration::from_secs(15);

/// The times at which the conditions of a [`View`] began to hold.
#[derive(Debug, Default)]
struct Clocks {
    ready: Option<Instant>,
    left_out: Option<Instant>,
    searching: Option<Instant>,
}

impl Clocks {
    /// Fills in the durations of a view.
    fn note(&mut self, view: &mut View<'_>) {
        let is_founding = view.phase == RaftPhase::Founding;
        let is_searching = view.phase == RaftPhase::Undecided && view.is_rejoining;
        let has = |phase| view.peers.iter().any(|peer| peer.phase == phase);
        let (is_formed, has_begun) = (has(RaftPhase::Formed), has(RaftPhase::Begun));
        view.ready_ms = lasting(&mut self.ready, is_founding && is_ready(view));
        view.left_out_ms = lasting(&mut self.left_out, is_founding && is_formed);
        let is_lost = is_searching && !is_formed && !has_begun;
        view.searched_ms = lasting(&mut self.searching, is_lost);
    }
}

/// Milliseconds for which a condition has held; 0 if it does not hold.
fn lasting(since: &mut Option<Instant>, is_so: bool) -> u64 {
    if !is_so {
        *since = None;
        return 0;
    }
    let since = since.get_or_insert_with(Instant::now);
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// The founding id of an address. Every node computes the same one.
#[must_use]
pub fn founding_id(address: &str) -> u64 {
    fingerprint(address)
}

/// Brings this node into a cluster. Returns only on error.
///
/// # Errors
/// When the identity or the Raft log cannot be used.
pub async fn run(node: Arc<Node>, directory: PathBuf, log: LogStore) -> Result<(), String> {
    let state = wait_for_database(&node).await;
    let mut identity = Identity::load(&directory)?;
    let applied = state.applied.map_or(0, |applied| applied.index);
    let mut is_rejoining = !state.cluster_id.is_empty();
    if identity.is_some() && applied < log.purged_index()? {
        tracing::error!(
            "the database has lost schema changes that are no longer in the Raft log: this node joins the \
             cluster as a new member"
        );
        give_up(&directory, &log)?;
        identity = None;
        is_rejoining = true;
    }
    let is_empty = applied == 0 && !state.has_own_schema;
    if is_empty && identity.is_some() && log.has_begun()? {
        // The Raft log restores the schema, but only other nodes have the points.
        begin_syncing(&node).await;
    }
    if let Some(identity) = &identity {
        // Published first, because other nodes might otherwise found a new cluster in the meantime.
        show(
            &node,
            Some(identity),
            phase_of(Some(identity), &log)?,
            is_rejoining,
        );
        if was_rolled_back(&node).await {
            // The Raft log may have been rolled back too, and may have lost votes. This process will restart.
            node.alarms.is_rolled_back.send_replace(true);
            return std::future::pending().await;
        }
        restart(&node, identity, &log).await?;
    }
    let (mut clocks, mut told) = (Clocks::default(), Reminder::default());
    let began = Instant::now();
    loop {
        let phase = phase_of(identity.as_ref(), &log)?;
        show(&node, identity.as_ref(), phase, is_rejoining);
        let mut view = view_of(&node, phase, is_rejoining);
        view.has_asked_all |= began.elapsed() >= UNKNOWN_MAX;
        clocks.note(&mut view);
        match step(&view) {
            Step::Wait => {}
            Step::Join => {
                if is_empty {
                    begin_syncing(&node).await;
                }
                let made = Identity::new(node.random.next().max(1), "");
                identity = Some(take(&node, &directory, made, &log).await?);
            }
            Step::Found => {
                let made = Identity::new(founding_id(node.address()), &node.seeds.text());
                identity = Some(take(&node, &directory, made, &log).await?);
            }
            Step::FoundAlone => {
                let made = alone::found(&node, &directory, &log).await?;
                restart(&node, &made, &log).await?;
                identity = Some(made);
            }
            Step::Initialize => initialize(&node, identity.as_ref()).await,
            Step::GiveUp => {
                stop(&node).await;
                give_up(&directory, &log)?;
                identity = None;
                is_rejoining = true;
            }
            Step::Refuse(sentences) => {
                if told.is_due() {
                    for sentence in sentences {
                        tracing::error!("this node is not in a cluster: {sentence}");
                    }
                }
            }
        }
        tokio::time::sleep(LOOK_EACH).await;
    }
}

/// Marks the database as incomplete before it applies any schema change.
async fn begin_syncing(node: &Node) {
    while let Err(error) = node.database.set_syncing(true).await {
        tracing::warn!(%error, "cannot tell the database to wait for an initial sync");
        tokio::time::sleep(LOOK_EACH).await;
    }
    refresh(node).await;
}

async fn wait_for_database(node: &Node) -> proto::v1::StateResponse {
    let mut states = node.observed.state.subscribe();
    loop {
        if let Some(state) = states.borrow_and_update().clone() {
            return state;
        }
        if states.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

fn phase_of(identity: Option<&Identity>, log: &LogStore) -> Result<RaftPhase, String> {
    Ok(match identity {
        None => RaftPhase::Undecided,
        Some(identity) if !identity.seeds.is_empty() && !log.has_begun()? => RaftPhase::Founding,
        Some(_) => RaftPhase::Begun,
    })
}

/// Publishes the phase of this node for its introduction.
fn show(node: &Node, identity: Option<&Identity>, phase: RaftPhase, is_rejoining: bool) {
    let founding = identity.filter(|identity| !identity.seeds.is_empty());
    node.raft.view.send_modify(|view| {
        view.phase = phase;
        view.raft_id = identity.map_or(0, Identity::raft_id);
        view.founding_hash = founding.map_or(0, |identity| fingerprint(&identity.seeds));
        view.is_rejoining = is_rejoining;
    });
}

fn view_of(node: &Node, phase: RaftPhase, is_rejoining: bool) -> View<'_> {
    let heard = node.directory.heard_within(HEARD);
    let knows = |heard: &Heard| {
        let sender = heard.introduction.sender.as_ref();
        sender.is_some_and(|sender| sender.db_id != 0)
    };
    let all_know = heard.iter().all(knows);
    let peers = heard.into_iter().filter_map(|heard| {
        let told = heard.introduction;
        let address = told.sender.as_ref()?.cluster_addr.clone();
        Some(PeerView {
            phase: told.phase(),
            seed_hash: told.seed_hash,
            founding_hash: told.founding_hash,
            is_rejoining: told.rejoining,
            has_schema: told.has_own_schema,
            peers: told.peers,
            address,
        })
    });
    View {
        address: node.address(),
        phase,
        seeds: &node.seeds,
        is_rejoining,
        has_schema: introduction(node).has_own_schema,
        has_asked_all: all_know && node.directory.has_asked_all(),
        with_all: node.config.cluster.found_with_all,
        peers: peers
            .filter(|peer| node.directory.blocked(&peer.address).is_none())
            .collect(),
        ready_ms: 0,
        left_out_ms: 0,
        searched_ms: 0,
    }
}

fn give_up(directory: &std::path::Path, log: &LogStore) -> Result<(), String> {
    // The identity is discarded first: with an identity but without the log, this node would have forgotten its votes.
    Identity::discard(directory).map_err(|error| error.to_string())?;
    log.clear()
}

async fn take(
    node: &Arc<Node>,
    directory: &std::path::Path,
    identity: Identity,
    log: &LogStore,
) -> Result<Identity, String> {
    log.clear()?;
    identity.save(directory).map_err(|error| {
        format!(
            "cannot write the Raft identity to {}: {error}",
            directory.display()
        )
    })?;
    begin(node, &identity, log).await?;
    Ok(identity)
}

async fn initialize(node: &Node, identity: Option<&Identity>) {
    let raft = node.raft.handle.borrow().clone();
    let (Some(raft), Some(identity)) = (raft, identity) else {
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
