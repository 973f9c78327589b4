//! `--force-new-cluster`: asks the other nodes, and then makes this node the only member of a new cluster.
//!
//! The nodes of the old cluster stop serving when they meet the new one, and are told to empty their directories. So the
//! command refuses while they are better off than this node. Only replicators are asked: an operator who knows better
//! stops those.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use proto::config::PeerAddress;
use proto::v1::{HelloRequest, Introduction, NodeState, PeerReadIndexRequest, StateResponse};
use proto::{ClusterError, ErrorCode};
use tokio::time::Instant;

use super::standalone;
use crate::cluster::RaftStartError;
use crate::heartbeat::introduction::{local_introduction, sender_address};
use crate::heartbeat::probe::{DatabaseReply, WRONG_SECRET, ask_database};
use crate::node::Node;
use crate::raft::log_store::LogStore;

/// The other nodes get this many election timeouts to elect a leader, since this node may just have led them.
const ELECTION_TIMEOUTS: u64 = 10;
const MIN_ELECTION_WAIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Longer than a peer waits for its leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The reason why this node has not founded a new cluster.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error(
        "the cluster has a leader with a majority, and its nodes ({peers}) would stop serving. Nothing was changed. \
         To remain a member, start this replicator. To go on alone, start it, run `hyperbytedb cluster remove-node \
         {node_id}`, stop it, empty cluster.peers and repeat this command. To give up the other nodes instead, with \
         the writes that only they have, stop their replicators and repeat this command"
    )]
    HealthyCluster { peers: String, node_id: u32 },
    #[error(
        "only some members know that this node was removed, and the others ({peers}) would stop serving. Nothing was \
         changed. Repeat this command when `hyperbytedb cluster status --wait-equal 60` succeeds on one of them. To \
         give them up instead, with the writes that only they have, stop their replicators and repeat this command"
    )]
    UninformedMembers { peers: String },
    #[error(
        "this node has never joined a cluster, so a new one would lack the data of {peers}. Nothing was changed. If \
         the cluster needs a rebuild, run this command on the node with the newest data. To give up that data \
         instead, stop the replicators there and repeat this command"
    )]
    NeverJoined { peers: String },
    #[error(
        "the replicator of {peer} cannot be asked whether it has a leader, because {WRONG_SECRET}. Nothing was \
         changed. Correct the secret, or stop that replicator and repeat this command"
    )]
    WrongSecret { peer: String },
    #[error(transparent)]
    Start(#[from] RaftStartError),
}

/// What the replicator of another node has said.
#[derive(Debug, Clone, Default)]
struct PeerReport {
    introduction: Introduction,
    /// Its cluster has removed this node's address, and so takes no notice of a cluster there.
    has_removed_this_node: bool,
    /// A majority has just confirmed its leader. A heartbeat goes on naming a leader for seconds after that has ended.
    has_leader: bool,
}

/// What the reports mean for a rebuild. Each variant has the addresses of the peers that cause it.
#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Proceed,
    AwaitElection(String),
    /// Others have removed this node. Members learn of a removal one after the other, so these may follow.
    AwaitRemoval(String),
    HealthyCluster(String),
    NeverJoined(String),
}

/// Founds a new cluster with the schema and the points of this node's database.
///
/// # Errors
/// When the other nodes speak against it, the database does not respond, or Raft's directory cannot be written.
pub async fn run(
    node: &Arc<Node>,
    directory: &Path,
    raft_log: &LogStore,
) -> Result<(), RebuildError> {
    // The state is not published, so the peers see a node whose database is down, and rely on it for nothing.
    let state = node.database.state().await;
    let state = state.map_err(RaftStartError::Database)?;
    add_stored_members(node, &state);
    check_peers(node, &state).await?;

    standalone::bootstrap(node, directory, raft_log, Vec::new()).await?;
    for warning in loss_warnings(&state) {
        tracing::warn!("{warning}");
    }
    Ok(())
}

/// `cluster.peers` may lack members that were added later, or may have been emptied for this command.
fn add_stored_members(node: &Node, state: &StateResponse) {
    for member in state.membership.iter().flat_map(|stored| &stored.members) {
        node.directory.add(&member.cluster_addr);
    }
    for member in state.member_list.iter().flat_map(|list| &list.added) {
        node.directory.add(&member.cluster_addr);
    }
}

async fn check_peers(node: &Node, state: &StateResponse) -> Result<(), RebuildError> {
    let cluster = &node.config.cluster;
    let election_ms = cluster
        .raft_election_timeout_ms
        .saturating_mul(ELECTION_TIMEOUTS);
    let election_wait = MIN_ELECTION_WAIT.max(Duration::from_millis(election_ms));
    let peers = node.directory.peers();
    let started_at = Instant::now();
    // They are remembered, so that a round in which a peer fails to answer does not end the wait.
    let mut latest_reports = BTreeMap::new();

    loop {
        let is_last_round = started_at.elapsed() >= election_wait;
        let answers = join_all(peers.iter().map(|peer| ask(node, peer))).await;
        for report in answers.iter().flatten() {
            remember(&mut latest_reports, report);
        }

        let reports: Vec<PeerReport> = latest_reports.values().cloned().collect();
        match decide(state, &reports) {
            Decision::AwaitElection(_) | Decision::AwaitRemoval(_) if !is_last_round => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Decision::AwaitElection(leaderless_peers) => {
                check_failures(&peers, &answers)?;
                tracing::warn!(
                    "the old cluster has no leader with a majority, and its nodes ({leaderless_peers}) will stop \
                     serving: when you empty them, keep their directories for the writes that only they have (\"Bring a node back\" in \
                     docs/cluster/membership.md)"
                );
                return Ok(());
            }
            Decision::AwaitRemoval(peers) => return Err(RebuildError::UninformedMembers { peers }),
            Decision::HealthyCluster(peers) => {
                let node_id = cluster.node_id;
                return Err(RebuildError::HealthyCluster { peers, node_id });
            }
            Decision::NeverJoined(peers) => return Err(RebuildError::NeverJoined { peers }),
            Decision::Proceed => return check_failures(&peers, &answers),
        }
    }
}

/// A replicator that has just restarted names no cluster until its database responds, so its earlier report stands.
fn remember(latest_reports: &mut BTreeMap<String, PeerReport>, report: &PeerReport) {
    let address = sender_address(&report.introduction);
    if !report.cluster_id().is_empty() || !latest_reports.contains_key(&address) {
        latest_reports.insert(address, report.clone());
    }
}

/// A replicator that rejects the secret is known to run, and would yield as soon as the secret is corrected. After any
/// other failure, the node may be gone.
fn check_failures(
    peers: &[PeerAddress],
    answers: &[Result<PeerReport, ClusterError>],
) -> Result<(), RebuildError> {
    for (peer, answer) in peers.iter().zip(answers) {
        let peer = peer.address.clone();
        match answer {
            Ok(_) => {}
            Err(error) if error.code == ErrorCode::WrongSecret => {
                return Err(RebuildError::WrongSecret { peer });
            }
            Err(error) => tracing::warn!(
                "the replicator of {peer} cannot be asked ({error}): if that node runs, it stops serving when it \
                 meets this one"
            ),
        }
    }
    Ok(())
}

async fn ask(node: &Node, peer: &PeerAddress) -> Result<PeerReport, ClusterError> {
    let directory = &node.directory;
    let not_found = || ClusterError::new(ErrorCode::NotReady, "no replicator has that address");
    if let DatabaseReply::Clustered {
        replicator_addr, ..
    } = ask_database(node, peer).await
    {
        directory.set_replicator_addr(&peer.address, &replicator_addr);
    }
    let mut client = directory.client(&peer.address).ok_or_else(not_found)?;

    let hello = HelloRequest {
        me: Some(local_introduction(node)),
        sent_at_ns: node.clock.now_ns(),
    };
    let response = client
        .hello(directory.request(hello, REQUEST_TIMEOUT))
        .await?
        .into_inner();
    let introduction = response
        .me
        .filter(|introduction| sender_address(introduction) == peer.address)
        .ok_or_else(not_found)?;

    let read_index = PeerReadIndexRequest {
        sender: Some(node.sender()),
        may_forward: true,
    };
    let confirmation = client
        .read_index(directory.request(read_index, REQUEST_TIMEOUT))
        .await;

    Ok(PeerReport {
        introduction,
        has_removed_this_node: ErrorCode::parse(&response.refused_code) == Some(ErrorCode::Removed),
        has_leader: confirmation.is_ok(),
    })
}

fn decide(state: &StateResponse, reports: &[PeerReport]) -> Decision {
    if state.cluster_id.is_empty() {
        let holders: Vec<&PeerReport> = reports
            .iter()
            .filter(|peer| {
                let has_only_schema = peer.introduction.has_own_schema && !state.has_own_schema;
                !peer.cluster_id().is_empty() || has_only_schema
            })
            .collect();
        if holders.is_empty() {
            return Decision::Proceed;
        }
        return Decision::NeverJoined(addresses(&holders));
    }

    // When two clusters meet, the one that keeps serving may need a rebuild to admit the nodes of the other.
    let (informed, members): (Vec<&PeerReport>, Vec<&PeerReport>) = reports
        .iter()
        .filter(|peer| peer.cluster_id() == state.cluster_id)
        .filter(|peer| peer.introduction.state() != NodeState::Excluded)
        .partition(|peer| peer.has_removed_this_node);
    if members.is_empty() {
        Decision::Proceed
    } else if !informed.is_empty() {
        Decision::AwaitRemoval(addresses(&members))
    } else if members.iter().any(|member| member.has_leader) {
        Decision::HealthyCluster(addresses(&members))
    } else {
        Decision::AwaitElection(addresses(&members))
    }
}

impl PeerReport {
    fn cluster_id(&self) -> &[u8] {
        let sender = self.introduction.sender.as_ref();
        sender.map_or(&[], |sender| &sender.cluster_id)
    }
}

fn addresses(peers: &[&PeerReport]) -> String {
    let addresses: Vec<String> = peers
        .iter()
        .map(|peer| sender_address(&peer.introduction))
        .collect();
    addresses.join(", ")
}

/// What this node was still to fetch from the members that it no longer has.
fn loss_warnings(state: &StateResponse) -> Vec<String> {
    let mut losses = Vec::new();
    if state.syncing && state.lacks_only_files {
        losses.push("has lost a data file, so the new cluster lacks the points of that file");
    } else if state.syncing {
        losses.push(
            "is in its initial sync, so the new cluster gives up all points that it has not copied yet",
        );
    }
    if !state.gaps.is_empty() {
        losses.push("has gaps, so the new cluster gives up the writes that have not reached it");
    }

    let warning = |loss| {
        format!(
            "this node {loss}. If another node has them, keep its directories when you empty it, and merge them (\"Bring a node back\" in \
             docs/cluster/membership.md)"
        )
    };
    losses.into_iter().map(warning).collect()
}

#[cfg(test)]
mod tests {
    use proto::v1::{Gap, Sender};

    use super::*;

    fn state(cluster: &'static str) -> StateResponse {
        StateResponse {
            cluster_id: cluster.into(),
            ..StateResponse::default()
        }
    }

    fn peer(address: &str, cluster: &'static str, has_leader: bool) -> PeerReport {
        let mut report = PeerReport {
            has_leader,
            ..PeerReport::default()
        };
        report.introduction.sender = Some(Sender {
            cluster_addr: address.into(),
            cluster_id: cluster.into(),
            ..Sender::default()
        });
        report
    }

    #[test]
    fn member_is_refused_by_a_leader_of_its_cluster_and_waits_while_there_is_none() {
        let decide_with = |has_leader| {
            decide(
                &state("x"),
                &[peer("a", "x", false), peer("b", "x", has_leader)],
            )
        };

        assert_eq!(decide_with(true), Decision::HealthyCluster("a, b".into()));
        assert_eq!(decide_with(false), Decision::AwaitElection("a, b".into()));
    }

    #[test]
    fn leader_does_not_count_if_it_is_excluded_or_foreign_or_has_removed_this_node() {
        let mut excluded = peer("a", "x", true);
        excluded.introduction.set_state(NodeState::Excluded);
        let mut former = peer("b", "x", true);
        former.has_removed_this_node = true;
        let peers = [excluded, former, peer("c", "y", true), peer("d", "", false)];

        assert_eq!(decide(&state("x"), &peers), Decision::Proceed);
    }

    #[test]
    fn removed_node_waits_for_a_member_that_has_yet_to_learn_of_the_removal() {
        let decide_with = |removed_from, has_leader| {
            let mut informed = peer("a", removed_from, false);
            informed.has_removed_this_node = true;
            decide(&state("x"), &[informed, peer("b", "x", has_leader)])
        };

        assert_eq!(decide_with("x", true), Decision::AwaitRemoval("b".into()));
        assert_eq!(decide_with("x", false), Decision::AwaitRemoval("b".into()));
        assert_eq!(decide_with("y", true), Decision::HealthyCluster("b".into()));
    }

    #[test]
    fn report_is_replaced_by_a_later_one_unless_that_names_no_cluster() {
        let mut reports = BTreeMap::new();
        remember(&mut reports, &peer("a", "x", false));

        remember(&mut reports, &peer("a", "", false));
        assert_eq!(reports["a"].cluster_id(), b"x");

        remember(&mut reports, &peer("a", "x", true));
        assert!(reports["a"].has_leader);
    }

    #[test]
    fn node_that_has_never_joined_is_refused_by_a_peer_with_data_that_it_lacks() {
        let mut single = peer("b", "", false);
        single.introduction.has_own_schema = true;
        let peers = [peer("a", "x", false), single, peer("c", "", false)];
        let mut state = state("");

        assert_eq!(decide(&state, &peers), Decision::NeverJoined("a, b".into()));
        assert_eq!(decide(&state, &peers[2..]), Decision::Proceed);
        state.has_own_schema = true;
        assert_eq!(decide(&state, &peers), Decision::NeverJoined("a".into()));
    }

    #[test]
    fn node_that_is_syncing_or_has_gaps_is_warned_of_each() {
        let mut state = state("x");
        assert_eq!(loss_warnings(&state), [""; 0]);

        state.syncing = true;
        state.gaps.push(Gap::default());
        let warnings = loss_warnings(&state);
        assert!(warnings[0].contains("initial sync"), "{warnings:?}");
        assert!(warnings[1].contains("has gaps"), "{warnings:?}");

        state.lacks_only_files = true;
        assert!(loss_warnings(&state)[0].contains("has lost a data file"));
    }
}
