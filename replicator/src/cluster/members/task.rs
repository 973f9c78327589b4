//! The leader's task: checks the cluster id and the members once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ChangeMembers;
use proto::v1::{CampaignRequest, Change, NodeState, ProposeRequest, SetClusterId, change::Kind};
use tokio::time::Instant;

use super::plan::{Candidate, Step, View, step};
use crate::cluster::form::task::founding_id;
use crate::database_monitor::refresh;
use crate::hello::fitness;
use crate::hello::introduction::{has_begun, introduction};
use crate::node::Node;
use crate::raft::RaftView;
use crate::raft::types::{Raft, RaftNode};
use crate::schema::propose;

const EACH: Duration = Duration::from_secs(1);
const LIMIT: Duration = Duration::from_secs(10);
const NAME_AGAIN: Duration = Duration::from_millis(200);
/// A leader hands over leadership when its database has been silent for this long.
const DATABASE_SILENT: Duration = Duration::from_secs(10);
/// Longest wait for the next leader: several election timeouts.
const HANDING_OVER: Duration = Duration::from_secs(8);
/// Shortest interval between two handovers, because the next leader may be no better.
const HAND_OVER_EACH: Duration = Duration::from_secs(10);
/// Time after which all running founders have sent a heartbeat.
const FOUNDERS_SHOWN: Duration = Duration::from_secs(10);

/// Changes the members while this node leads. Never returns.
pub async fn run(node: Arc<Node>) {
    let mut leads_since: Option<Instant> = None;
    let mut seen: BTreeSet<u64> = BTreeSet::new();
    let mut answered = Instant::now();
    let mut handed: Option<Instant> = None;
    let mut views = node.raft.view.subscribe();
    loop {
        // A new cluster gets its id at once.
        let must_name = |view: &RaftView| view.is_leader && node.cluster_id().is_empty();
        drop(tokio::time::timeout(EACH, views.wait_for(must_name)).await);
        if node.observed.state.borrow().is_some() {
            answered = Instant::now();
        }
        for heard in node.directory.heard_within(Duration::from_secs(3600)) {
            seen.extend(heard.introduction.sender.map(|sender| sender.raft_id));
        }
        let raft = node.raft.handle.borrow().clone();
        let is_leader = node.raft.view.borrow().is_leader;
        let Some(raft) = raft.filter(|_| is_leader) else {
            leads_since = None;
            continue;
        };
        let since = *leads_since.get_or_insert_with(Instant::now);
        let may_hand_over = handed.is_none_or(|at| at.elapsed() >= HAND_OVER_EACH);
        if may_hand_over && let Some(reason) = unfit(&node, answered.elapsed()) {
            tracing::warn!("handing leadership to another node: {reason}");
            handed = Some(Instant::now());
            hand_over(&node).await;
            continue;
        }
        if node.cluster_id().is_empty() {
            name_cluster(&node).await;
            continue;
        }
        // The last known state may predate the cluster id.
        refresh(&node).await;
        let view = view_of(&node, &raft, since, &seen);
        let done = tokio::time::timeout(LIMIT, take(&node, &raft, step(&view))).await;
        match done {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!("cannot change the members: {error}"),
            Err(_) => tracing::warn!("the membership change timed out; checking again"),
        }
    }
}

/// The reason why another node should lead, if there is one.
fn unfit(node: &Node, silent: Duration) -> Option<String> {
    if node.is_draining.load(Ordering::Relaxed) {
        // The handover is repeated, because the node that was asked before may not have been elected.
        return Some("this node is being drained".to_string());
    }
    let offset = node.directory.cluster_offset_ms();
    if offset.unsigned_abs() > node.config.cluster.max_clock_skew_ms {
        return Some(format!(
            "this node's clock is {} ms from cluster time",
            -offset
        ));
    }
    if silent >= DATABASE_SILENT {
        return Some("the database of this node does not respond".to_string());
    }
    let has_database = node.observed.state.borrow().is_some();
    let has_better = fitness::has_better(&introduction(node), &node.heard_of_cluster());
    (has_database && has_better).then(|| {
        "this node lacks entries that its peers have, so continuous queries would miss points"
            .to_string()
    })
}

async fn name_cluster(node: &Arc<Node>) {
    let mut cluster_id = node.random.next().to_be_bytes().to_vec();
    cluster_id.extend_from_slice(&node.random.next().to_be_bytes());
    let change = Change {
        pins: Vec::new(),
        kind: Some(Kind::SetClusterId(SetClusterId {
            cluster_id: cluster_id.into(),
            ..SetClusterId::default()
        })),
    };
    let request = ProposeRequest {
        request_id: propose::new_request_id(node).into(),
        change: Some(change),
        ..ProposeRequest::default()
    };
    if let Err(error) = propose::propose(node, request).await {
        tracing::warn!(%error, "the cluster has no id yet");
        tokio::time::sleep(NAME_AGAIN).await;
        return;
    }
    refresh(node).await;
}

fn view_of(node: &Node, raft: &Raft, since: Instant, seen: &BTreeSet<u64>) -> View {
    let metrics = raft.metrics().borrow().clone();
    let stored = metrics.membership_config.clone();
    let membership = stored.membership();
    let state = node.observed.state.borrow().clone().unwrap_or_default();
    let list = state.member_list.unwrap_or_default();
    let removed = list
        .removed
        .iter()
        .map(|removed| removed.cluster_addr.clone());
    let configured = node.directory.peers().into_iter().map(|peer| peer.address);
    let added = list.added.iter().map(|added| added.cluster_addr.clone());
    let is_founding = membership
        .nodes()
        .all(|(id, node)| *id == founding_id(&node.addr));
    let newest = membership
        .get_joint_config()
        .last()
        .cloned()
        .unwrap_or_default();
    let last = metrics.last_log_index.unwrap_or(0);
    let behind = metrics.replication.clone().unwrap_or_default();
    let mut heard: Vec<Candidate> = node
        .directory
        .heard_within(node.silence())
        .into_iter()
        .filter_map(|heard| {
            // A node's cluster is unknown until its database has responded.
            let sender = heard.introduction.sender.clone();
            let sender = sender.filter(|sender| sender.db_id != 0 && sender.raft_id != 0)?;
            if !sender.cluster_id.is_empty() && sender.cluster_id != node.cluster_id() {
                return None;
            }
            Some(Candidate {
                is_begun: has_begun(&heard.introduction),
                address: sender.cluster_addr,
                raft_id: sender.raft_id,
            })
        })
        .filter(|candidate| node.directory.blocked(&candidate.address).is_none())
        .collect();
    heard.push(Candidate {
        address: node.address().to_string(),
        raft_id: metrics.id,
        is_begun: true,
    });
    let may_drop_founders = is_founding && since.elapsed() >= FOUNDERS_SHOWN && node.founded_here();
    if may_drop_founders {
        // Founders that have ever sent a heartbeat count, too.
        let shown = membership.nodes().filter(|(id, _)| seen.contains(id));
        let known: Vec<u64> = heard.iter().map(|heard| heard.raft_id).collect();
        let shown = shown.filter(|(id, _)| !known.contains(id));
        heard.extend(shown.map(|(id, node)| Candidate {
            address: node.addr.clone(),
            raft_id: *id,
            is_begun: false,
        }));
    }
    View {
        leader: metrics.id,
        is_committed: *stored.log_id() <= metrics.last_applied && metrics.last_applied.is_some(),
        is_joint: membership.get_joint_config().len() > 1,
        voters: newest,
        nodes: membership
            .nodes()
            .map(|(id, node)| (*id, node.addr.clone()))
            .collect(),
        behind: behind
            .into_iter()
            .filter_map(|(id, at)| at.map(|at| (id, last.saturating_sub(at.index))))
            .collect(),
        heard,
        allowed: configured
            .chain(added)
            .chain([node.address().to_string()])
            .collect(),
        removed: removed.filter(|address| !address.is_empty()).collect(),
        may_drop_founders,
    }
}

async fn take(node: &Arc<Node>, raft: &Raft, step: Step) -> Result<(), String> {
    match step {
        Step::Wait => {}
        Step::SetVoters(voters) => {
            tracing::info!(?voters, "changing voters");
            let change = ChangeMembers::ReplaceAllVoters(voters);
            let changed = raft.change_membership(change, false).await;
            changed.map_err(|error| error.to_string())?;
        }
        Step::AddLearner { raft_id, address } => {
            tracing::info!(
                address,
                raft_id = format!("{raft_id:016x}"),
                "adding a node"
            );
            let learner = RaftNode { addr: address };
            let added = raft.add_learner(raft_id, learner, false).await;
            added.map_err(|error| error.to_string())?;
        }
        Step::RemoveLearner(raft_id) => {
            tracing::info!(raft_id = format!("{raft_id:016x}"), "removing a node");
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([raft_id]));
            let changed = raft.change_membership(change, false).await;
            changed.map_err(|error| error.to_string())?;
        }
        Step::SetAddress { raft_id, address } => {
            tracing::info!(
                address,
                raft_id = format!("{raft_id:016x}"),
                "the address of a node has changed"
            );
            let moved = BTreeMap::from([(raft_id, RaftNode { addr: address })]);
            let changed = raft.change_membership(ChangeMembers::SetNodes(moved), true);
            changed.await.map_err(|error| error.to_string())?;
        }
        Step::HandOver => hand_over(node).await,
    }
    Ok(())
}

/// Keeps a leader from sending heartbeats and from standing for election while another node takes over.
struct Retiring(Raft);

impl Retiring {
    fn new(raft: Raft) -> Self {
        raft.runtime_config().heartbeat(false);
        raft.runtime_config().elect(false);
        Self(raft)
    }
}

impl Drop for Retiring {
    fn drop(&mut self) {
        // This node may lead again later.
        self.0.runtime_config().heartbeat(true);
        self.0.runtime_config().elect(true);
    }
}

/// Asks another voter to lead and waits until one does.
pub async fn hand_over(node: &Arc<Node>) {
    let raft = node.raft.handle.borrow().clone();
    let _retiring = raft.map(Retiring::new);
    ask_others(node).await;
    let mut views = node.raft.view.subscribe();
    let led = views.wait_for(|view| !view.is_leader && view.leader != 0);
    if tokio::time::timeout(HANDING_OVER, led).await.is_err() {
        tracing::warn!("no other node has taken over leadership yet");
    }
}

async fn ask_others(node: &Arc<Node>) {
    let view = node.raft.view.borrow().clone();
    let voters = view.members.iter().filter(|member| member.voter);
    let others = voters.filter(|member| member.cluster_addr != node.address());
    let mut heard: Vec<_> = others
        .filter_map(|member| {
            let heard = node.directory.last_heard(&member.cluster_addr)?;
            (heard.at.elapsed() <= node.silence()).then_some((heard, member.cluster_addr.clone()))
        })
        .collect();
    let mut told = node.heard_of_cluster();
    told.push(introduction(node));
    heard.sort_by_key(|(heard, _)| {
        let one = &heard.introduction;
        std::cmp::Reverse((
            one.state() != NodeState::Draining,
            fitness::has_all(one, &told),
            one.is_whole,
            one.applied_index,
        ))
    });
    for (_, address) in heard {
        let Some(mut calls) = node.directory.calls(&address) else {
            continue;
        };
        let request = CampaignRequest {
            sender: Some(node.sender()),
            term: view.term,
        };
        let request = node.directory.request(request, Duration::from_secs(2));
        match calls.campaign(request).await {
            Ok(_) => return,
            Err(error) => {
                tracing::warn!(address, %error, "cannot transfer leadership to this peer")
            }
        }
    }
}
