//! Hands leadership to another voter.
//!
//! A candidate stops accepting the old leader's entries, and cannot win if it lacks one of them. So the leader first
//! holds new proposals, and asks only a voter that has its last entry. Once it has lost its leadership, the held proposals
//! go to its successor.

use std::time::Duration;

use openraft::{RaftMetrics, ServerState};
use proto::v1::{CampaignRequest, Member};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::leadership::{can_go_on_leading, rank_candidates};
use super::observe::leadership_view;
use crate::node::Node;
use crate::raft::RaftView;
use crate::raft::types::{Raft, RaftNode};

/// The number of times that a handover asks a voter to stand for election.
const HANDOVER_ATTEMPTS: usize = 4;
/// Each attempt lasts this many election timeouts, in which the voters' leases for the old leader expire.
const TIMEOUTS_PER_ATTEMPT: u32 = 3;
/// The longest time for which an attempt holds proposals. It leaves most of a proposal's ten seconds for an election.
const MAX_HOLD: Duration = Duration::from_secs(3);
/// How long the best candidate may take to get the last entry before another one will do. It may be dead, and a node that
/// stops has only three seconds for its handover.
const BEST_CANDIDATE_TIMEOUT: Duration = Duration::from_secs(1);
const CAMPAIGN_TIMEOUT: Duration = Duration::from_secs(2);
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(50);

type Metrics = RaftMetrics<u64, RaftNode>;

/// Keeps a leader from sending heartbeats and from standing for election while another node takes over.
struct HandoverGuard<'a>(&'a Raft);

impl<'a> HandoverGuard<'a> {
    fn new(raft: &'a Raft) -> Self {
        raft.runtime_config().heartbeat(false);
        raft.runtime_config().elect(false);
        Self(raft)
    }
}

impl Drop for HandoverGuard<'_> {
    fn drop(&mut self) {
        // This node may lead again later.
        self.0.runtime_config().heartbeat(true);
        self.0.runtime_config().elect(true);
    }
}

/// The voters that had the leader's last entry when it asked one of them to stand, beginning with the best one.
struct Heirs {
    members: Vec<Member>,
    last_log_index: Option<u64>,
}

/// Requests that another voter take over leadership, and waits until one does. Cancelling it ends the hold on proposals.
pub async fn hand_over(node: &Node) {
    let Some(raft) = node.raft.handle.borrow().clone() else {
        return;
    };

    // A node can win while this one still waits for a silent candidate. Asking the next candidate would depose the winner.
    let mut views = node.raft.view.subscribe();
    tokio::select! {
        biased;
        () = async { drop(views.wait_for(has_other_leader).await) } => {
            tracing::debug!("another node has taken over leadership");
        }
        () = make_attempts(node, &raft) => tracing::warn!("no other node has taken over leadership yet"),
    }
}

/// Asks other voters to stand for election, and returns once the last attempt has had its time.
async fn make_attempts(node: &Node, raft: &Raft) {
    let election_timeout = Duration::from_millis(node.config.cluster.raft_election_timeout_ms);
    let attempt_duration = election_timeout.saturating_mul(TIMEOUTS_PER_ATTEMPT);

    // A drain, a stop and the leader's task may ask at once, and a second candidate would disturb the first. The wait
    // counts as attempts, so that the last of them returns little later than the first.
    let queued_at = Instant::now();
    let _running = node.raft.handover.lock().await;
    let waited_attempts = queued_at.elapsed().div_duration_f64(attempt_duration) as usize;

    let mut requests = 0;
    let mut heirs = None;
    for _ in waited_attempts.min(HANDOVER_ATTEMPTS - 1)..HANDOVER_ATTEMPTS {
        let mut deadline = Instant::now() + attempt_duration;
        wait_until_leader_can_vote(node, raft).await;

        let is_leader = node.raft.view.borrow().is_leader;
        let guard = HandoverGuard::new(raft);
        if is_leader {
            heirs = request_election(node, raft, requests).await;
            requests += 1;
            if heirs.is_some() {
                deadline = Instant::now() + attempt_duration;
            }
        } else if !ask_again(node, raft, heirs.take()).await {
            // The failed attempt has left no leader, and this node may be the only one that can win.
            drop(guard);
        }

        sleep_until(deadline).await;
    }
}

fn has_other_leader(view: &RaftView) -> bool {
    !view.is_leader && view.leader != 0
}

/// A leader refuses every vote during the lease that begins with its election. A candidate that it asked in that time
/// would depose it without winning. So it goes on leading until then, as long as it can.
async fn wait_until_leader_can_vote(node: &Node, raft: &Raft) {
    // A deposed leader must not wait for Raft here. It has no guard now, so it could stand and defeat its own candidate.
    if !node.raft.view.borrow().is_leader {
        return;
    }

    let election = raft.with_raft_state(|state| (state.server_state, state.vote_last_modified()));
    let Ok(Ok((ServerState::Leader, Some(elected_at)))) = timeout(MAX_HOLD, election).await else {
        return;
    };

    let lease = Duration::from_millis(raft.config().election_timeout_max);
    while elected_at.elapsed() < lease && can_go_on_leading(&leadership_view(node)) {
        tracing::debug!("waiting for the lease of this node's own election");
        sleep(LEASE_POLL_INTERVAL).await;
    }
}

/// Holds proposals until a candidate has deposed this node, for [`MAX_HOLD`] at most. Returns `None` if no candidate has
/// agreed to stand.
async fn request_election(node: &Node, raft: &Raft, earlier_requests: usize) -> Option<Heirs> {
    let candidates = rank_candidates(&leadership_view(node), earlier_requests);
    if candidates.is_empty() {
        return None;
    }

    let deadline = Instant::now() + MAX_HOLD;
    let hold = node.raft.proposal_gate.write();
    let _hold = timeout_at(deadline, hold).await.ok()?;

    let Ok(heirs) = timeout_at(deadline, wait_for_last_entry(raft, candidates)).await else {
        tracing::warn!("cannot transfer leadership, because no peer has received all changes");
        return None;
    };
    let mut heirs = heirs?;
    let agreed = timeout_at(deadline, ask_one(node, &heirs.members))
        .await
        .ok()??;
    // A second request must not wait again for those that have failed.
    heirs.members.drain(..agreed);

    // An entry that is appended before the candidate's request for a vote arrives would still defeat it.
    let mut views = node.raft.view.subscribe();
    drop(timeout_at(deadline, views.wait_for(|view| !view.is_leader)).await);
    Some(heirs)
}

/// Gives the heirs a second chance, and returns false if none can take it. With four or more voters, a candidate needs
/// the votes of followers, which refuse them until their leases for the old leader have expired.
async fn ask_again(node: &Node, raft: &Raft, heirs: Option<Heirs>) -> bool {
    let last_log_index = raft.metrics().borrow().last_log_index;
    match heirs {
        Some(heirs) if heirs.last_log_index == last_log_index => {
            ask_one(node, &heirs.members).await.is_some()
        }
        _ => false,
    }
}

/// Waits until at least one candidate has this node's last entry, and returns those that have it. Returns `None` if Raft
/// has stopped.
async fn wait_for_last_entry(raft: &Raft, mut candidates: Vec<Member>) -> Option<Heirs> {
    // This request is queued behind the proposals that came before the hold, so the next metrics include them.
    let mut updates = raft.metrics();
    let skip_earlier_metrics = move |_: &_| {
        updates.mark_unchanged();
        updates
    };
    let mut updates = raft.with_raft_state(skip_earlier_metrics).await.ok()?;
    updates.changed().await.ok()?;

    // A node that has lost its leadership meanwhile has no replication to wait for.
    let is_settled = |metrics: &Metrics, members: &[Member]| {
        metrics.replication.is_none() || members.iter().any(|it| has_last_entry(metrics, it))
    };
    let best = updates.wait_for(|metrics| is_settled(metrics, &candidates[..1]));
    drop(timeout(BEST_CANDIDATE_TIMEOUT, best).await);

    let metrics = updates
        .wait_for(|metrics| is_settled(metrics, &candidates))
        .await
        .ok()?;
    candidates.retain(|member| has_last_entry(&metrics, member));
    Some(Heirs {
        members: candidates,
        last_log_index: metrics.last_log_index,
    })
}

fn has_last_entry(metrics: &Metrics, member: &Member) -> bool {
    metrics
        .replication
        .as_ref()
        .and_then(|matched| *matched.get(&member.raft_id)?)
        .is_some_and(|log_id| Some(log_id.index) >= metrics.last_log_index)
}

/// Asks the candidates in turn to stand for election. Returns the index of the first that agrees.
async fn ask_one(node: &Node, candidates: &[Member]) -> Option<usize> {
    for (index, candidate) in candidates.iter().enumerate() {
        let address = &candidate.cluster_addr;
        let Some(mut client) = node.directory.client(address) else {
            continue;
        };

        let term = node.raft.view.borrow().term;
        let request = CampaignRequest {
            sender: Some(node.sender()),
            term,
        };
        let request = node.directory.request(request, CAMPAIGN_TIMEOUT);
        tracing::debug!(address, "asking a peer to stand for election");
        match client.campaign(request).await {
            Ok(_) => {
                tracing::debug!(address, "the peer has agreed to stand");
                return Some(index);
            }
            Err(error) => {
                tracing::warn!(address, %error, "cannot transfer leadership to this peer");
            }
        }
    }
    None
}
