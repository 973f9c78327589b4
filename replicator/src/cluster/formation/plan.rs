//! Pure logic that decides the next step in bootstrapping or joining a cluster.

use proto::config::SeedSet;
use proto::v1::RaftPhase;

use crate::heartbeat::admission::KEEP_POINTS;
use crate::schema::no_leader::REBUILD_ADVICE;

/// A peer that has responded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerView {
    pub address: String,
    pub phase: RaftPhase,
    pub seed_hash: u64,
    pub founding_hash: u64,
    pub is_rejoining: bool,
    /// Whether the peer has databases from before it was in a cluster.
    pub has_schema: bool,
    /// Whether the peer's cluster has stopped serving, because it yields to another cluster or to older data.
    pub is_outranked: bool,
    /// The addresses in the peer's configuration, without its own.
    pub peers: Vec<String>,
}

/// This node's view of itself and its peers.
#[derive(Debug, Clone)]
pub struct FormationView<'a> {
    pub address: &'a str,
    pub phase: RaftPhase,
    pub seeds: &'a SeedSet,
    pub is_rejoining: bool,
    /// Whether this node has databases from before it was in a cluster.
    pub has_schema: bool,
    /// True once this node has tried to contact every peer.
    pub has_contacted_all: bool,
    /// The peers that respond, but of which it is not known whether they have data, each with the reason.
    pub unknown_peers: Vec<(String, String)>,
    /// Whether bootstrapping needs all nodes of the seed set, not only a majority.
    pub requires_all_seeds: bool,
    pub peers: Vec<PeerView>,
    /// How long this node and a majority have been ready to bootstrap, in milliseconds.
    pub ready_ms: u64,
    /// How long this node has been trying to bootstrap although other nodes already have a cluster, in milliseconds.
    pub excluded_ms: u64,
    /// How long this node has been waiting to rejoin without finding a peer that is in a cluster, in milliseconds.
    pub rejoin_wait_ms: u64,
}

/// The next step of cluster formation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FormationStep {
    Wait,
    /// Take a random identity and wait to be added.
    Join,
    /// Become a founder of a new cluster, with a Raft id derived from this node's address.
    Bootstrap,
    /// Bootstrap a cluster with the schema of this node and add the others.
    BootstrapStandalone,
    /// Initialize Raft with all addresses of the seed set.
    Initialize,
    /// The other nodes have formed a cluster that does not include this node's Raft identity, so discard the identity.
    DiscardIdentity,
    /// A node with a schema has appeared before enough founders did. Discard the unused identity, so that it can
    /// bootstrap the cluster.
    Withdraw,
    /// An operator must act; the messages say how.
    Blocked(Vec<String>),
}

/// Founders take turns trying to initialize Raft. This is the delay between two turns, in milliseconds.
const INITIALIZE_STAGGER_MS: u64 = 5000;
/// How long a founder keeps its identity after others have formed a cluster without it, in milliseconds.
const EXCLUDED_TIMEOUT_MS: u64 = 15_000;
/// The time allowed for nodes that were stopped together to come back, in milliseconds.
const REJOIN_TIMEOUT_MS: u64 = 15_000;

/// Decides the next step of cluster formation.
#[must_use]
pub fn next_step(view: &FormationView<'_>) -> FormationStep {
    let has_cluster = |peer: &PeerView| {
        !peer.is_outranked && matches!(peer.phase, RaftPhase::Begun | RaftPhase::Formed)
    };
    match view.phase {
        RaftPhase::Undecided if view.has_schema => plan_standalone_bootstrap(view),
        RaftPhase::Undecided if view.peers.iter().any(has_cluster) => FormationStep::Join,
        RaftPhase::Undecided if view.is_rejoining => plan_rejoin(view),
        RaftPhase::Undecided => plan_bootstrap(view),
        RaftPhase::Founding => plan_initialize(view),
        RaftPhase::Begun | RaftPhase::Formed => FormationStep::Wait,
    }
}

/// A node that belonged to a cluster never bootstraps another one. It waits for the remaining members.
fn plan_rejoin(view: &FormationView<'_>) -> FormationStep {
    if view.has_contacted_all && view.rejoin_wait_ms >= REJOIN_TIMEOUT_MS {
        FormationStep::Blocked(vec![format!(
            "it was a cluster member but has lost its Raft log (cluster.replicator_dir) or was reset, and no reachable \
             node still has one: start the other nodes. If all have lost their Raft logs, {REBUILD_ADVICE}"
        )])
    } else {
        FormationStep::Wait
    }
}

fn required_founders(view: &FormationView<'_>) -> usize {
    if view.requires_all_seeds {
        view.seeds.addresses.len()
    } else {
        view.seeds.majority()
    }
}

/// Whether a majority of the seed set would bootstrap a cluster with this node.
fn has_majority(view: &FormationView<'_>) -> bool {
    let hash = view.seeds.hash();
    let agrees = |peer: &&PeerView| {
        let is_ready = match peer.phase {
            _ if peer.is_outranked => view.has_schema,
            RaftPhase::Undecided => !peer.is_rejoining,
            RaftPhase::Founding => peer.founding_hash == hash,
            RaftPhase::Begun | RaftPhase::Formed => false,
        };
        is_ready && peer.seed_hash == hash && view.seeds.addresses.contains(&peer.address)
    };
    view.peers.iter().filter(agrees).count() + 1 >= required_founders(view)
}

/// Returns the step to take if a reachable peer may have data of an existing cluster. Founding another one next to it
/// would split the nodes.
fn wait_for_possible_members(view: &FormationView<'_>) -> Option<FormationStep> {
    let unknown = view.unknown_peers.iter();
    let unknown = unknown.map(|(address, reason)| format!("{address} may have data, but {reason}"));
    let former_members = view.peers.iter().filter(|peer| {
        peer.phase == RaftPhase::Undecided && peer.is_rejoining && !peer.is_outranked
    });
    let former_members = former_members.map(|peer| {
        let address = &peer.address;
        format!("{address} was a member of a cluster: its log says how to rebuild that cluster")
    });
    let reasons: Vec<String> = unknown.chain(former_members).collect();
    match (view.has_contacted_all, reasons.is_empty()) {
        (true, true) => None,
        (true, false) => Some(FormationStep::Blocked(reasons)),
        (false, _) => Some(FormationStep::Wait),
    }
}

fn plan_bootstrap(view: &FormationView<'_>) -> FormationStep {
    if let Some(step) = wait_for_possible_members(view) {
        return step;
    }
    // If a peer has a schema, wait for it to bootstrap the cluster and add this node. An outranked peer knows of one.
    let knows_of_data = |peer: &PeerView| peer.has_schema || peer.is_outranked;
    if view.peers.iter().any(knows_of_data) {
        return FormationStep::Wait;
    }
    if has_majority(view) {
        FormationStep::Bootstrap
    } else {
        report_seed_mismatch(view)
    }
}

/// Only one node may contribute its schema to a new cluster. Nodes that join later receive the cluster's schema and
/// would lose their own.
fn plan_standalone_bootstrap(view: &FormationView<'_>) -> FormationStep {
    let describe_conflict = |peer: &PeerView| {
        let conflict = match peer.phase {
            _ if peer.is_outranked => return None,
            RaftPhase::Undecided if !peer.has_schema => return None,
            RaftPhase::Undecided => {
                "also has some, but only one node may found a cluster with data"
            }
            _ => "already belongs to a cluster",
        };
        Some(format!(
            "this node has databases or users from before it joined a cluster, and {} {conflict}. If the other nodes \
             have nothing that you need, restart them all with empty directories. Otherwise, to keep this node's \
             points, {KEEP_POINTS}",
            peer.address
        ))
    };
    let conflicts: Vec<String> = view.peers.iter().filter_map(describe_conflict).collect();
    if !conflicts.is_empty() {
        return FormationStep::Blocked(conflicts);
    }
    match wait_for_possible_members(view) {
        Some(step) => step,
        None if has_majority(view) => FormationStep::BootstrapStandalone,
        None => report_seed_mismatch(view),
    }
}

/// Reports the peers whose seed set differs, because they prevent the bootstrap.
fn report_seed_mismatch(view: &FormationView<'_>) -> FormationStep {
    let hash = view.seeds.hash();
    let differing: Vec<_> = view
        .peers
        .iter()
        .filter(|peer| peer.seed_hash != hash)
        .collect();
    if differing.is_empty() {
        FormationStep::Wait
    } else {
        FormationStep::Blocked(
            differing
                .iter()
                .map(|peer| describe_seed_mismatch(view, peer))
                .collect(),
        )
    }
}

/// Describes how a peer's seed set differs from this node's.
fn describe_seed_mismatch(view: &FormationView<'_>, peer: &PeerView) -> String {
    let local_seeds = &view.seeds.addresses;
    let seed_set = proto::config::seed_set(&peer.address, peer.peers.iter().map(String::as_str));
    let peer_seeds = seed_set.addresses;
    let only_in_first = |first: &[String], second: &[String]| {
        let extra: Vec<_> = first
            .iter()
            .filter(|address| !second.contains(address))
            .cloned()
            .collect();
        if extra.is_empty() {
            "nothing".to_string()
        } else {
            extra.join(", ")
        }
    };
    format!(
        "{} is configured with the nodes {}, but this node with {} (only on the peer: {}; only on this node: {}); \
         make cluster.peers and cluster.cluster_addr agree",
        peer.address,
        peer_seeds.join(", "),
        local_seeds.join(", "),
        only_in_first(&peer_seeds, local_seeds),
        only_in_first(local_seeds, &peer_seeds),
    )
}

/// All nodes that are bootstrapping the cluster, including this one, sorted.
fn founders<'a>(view: &'a FormationView<'_>) -> Vec<&'a str> {
    let hash = view.seeds.hash();
    let founding = view.peers.iter().filter(|peer| peer.founding_hash == hash);
    let founding = founding.filter(|peer| peer.phase == RaftPhase::Founding);
    let mut addresses: Vec<&str> = founding.map(|peer| peer.address.as_str()).collect();
    addresses.push(view.address);
    addresses.sort_unstable();
    addresses
}

/// Whether enough nodes are bootstrapping for one of them to initialize Raft.
#[must_use]
pub fn has_enough_founders(view: &FormationView<'_>) -> bool {
    founders(view).len() >= required_founders(view)
}

fn plan_initialize(view: &FormationView<'_>) -> FormationStep {
    let is_formed = |peer: &PeerView| peer.phase == RaftPhase::Formed;
    if view.peers.iter().any(is_formed) {
        return if view.excluded_ms >= EXCLUDED_TIMEOUT_MS {
            FormationStep::DiscardIdentity
        } else {
            FormationStep::Wait
        };
    }
    if view.peers.iter().any(|peer| peer.phase == RaftPhase::Begun) {
        return FormationStep::Wait;
    }
    // The other empty nodes wait for a node with a schema, so they will never become founders.
    let brings_schema = |peer: &PeerView| peer.phase == RaftPhase::Undecided && peer.has_schema;
    if !has_enough_founders(view) && view.peers.iter().any(brings_schema) {
        return FormationStep::Withdraw;
    }
    let founders = founders(view);
    let rank = founders
        .iter()
        .position(|address| *address == view.address)
        .unwrap_or(0);
    if founders.len() >= required_founders(view)
        && view.ready_ms >= INITIALIZE_STAGGER_MS * rank as u64
    {
        FormationStep::Initialize
    } else {
        FormationStep::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::config::seed_set;

    fn seeds() -> SeedSet {
        seed_set("a", ["b", "c"].into_iter())
    }

    fn peer(address: &str, phase: RaftPhase) -> PeerView {
        let hash = seeds().hash();
        PeerView {
            address: address.into(),
            phase,
            seed_hash: hash,
            founding_hash: if phase == RaftPhase::Founding {
                hash
            } else {
                0
            },
            is_rejoining: false,
            has_schema: false,
            is_outranked: false,
            peers: ["a", "b", "c"]
                .into_iter()
                .filter(|other| *other != address)
                .map(str::to_string)
                .collect(),
        }
    }

    fn view<'a>(seeds: &'a SeedSet, phase: RaftPhase, peers: &[PeerView]) -> FormationView<'a> {
        FormationView {
            address: "b",
            phase,
            seeds,
            is_rejoining: false,
            has_schema: false,
            has_contacted_all: true,
            unknown_peers: Vec::new(),
            requires_all_seeds: false,
            peers: peers.to_vec(),
            ready_ms: 0,
            excluded_ms: 0,
            rejoin_wait_ms: 0,
        }
    }

    use RaftPhase::{Begun, Formed, Founding, Undecided};

    #[test]
    fn majority_bootstraps_and_first_founder_initializes() {
        let seeds = seeds();
        assert_eq!(
            next_step(&view(&seeds, Undecided, &[])),
            FormationStep::Wait
        );
        let majority = view(&seeds, Undecided, &[peer("c", Undecided)]);
        assert_eq!(next_step(&majority), FormationStep::Bootstrap);
        let requires_all = FormationView {
            requires_all_seeds: true,
            ..majority
        };
        assert_eq!(next_step(&requires_all), FormationStep::Wait);
        // The peer's id must be on disk before any node initializes Raft.
        assert_eq!(
            next_step(&view(&seeds, Founding, &[peer("c", Undecided)])),
            FormationStep::Wait
        );
        assert_eq!(
            next_step(&view(&seeds, Founding, &[peer("c", Founding)])),
            FormationStep::Initialize
        );
        let mut second_founder = view(&seeds, Founding, &[peer("a", Founding)]);
        assert_eq!(next_step(&second_founder), FormationStep::Wait);
        second_founder.ready_ms = 5000;
        assert_eq!(next_step(&second_founder), FormationStep::Initialize);
        assert_eq!(
            next_step(&view(&seeds, Founding, &[peer("a", Begun)])),
            FormationStep::Wait
        );
    }

    #[test]
    fn lone_founder_makes_way_for_a_node_with_a_schema() {
        let seeds = seeds();
        let with_schema = PeerView {
            has_schema: true,
            ..peer("a", Undecided)
        };
        let step = |phase| {
            next_step(&view(
                &seeds,
                Founding,
                &[with_schema.clone(), peer("c", phase)],
            ))
        };
        assert_eq!(step(Undecided), FormationStep::Withdraw);
        assert_eq!(step(Founding), FormationStep::Initialize);
    }

    #[test]
    fn late_node_joins_instead_of_bootstrapping() {
        let seeds = seeds();
        for phase in [Begun, Formed] {
            let late_node = view(&seeds, Undecided, &[peer("a", phase), peer("c", Undecided)]);
            assert_eq!(next_step(&late_node), FormationStep::Join);
        }
        let mut rejoining = view(
            &seeds,
            Undecided,
            &[peer("a", Undecided), peer("c", Undecided)],
        );
        rejoining.is_rejoining = true;
        assert_eq!(next_step(&rejoining), FormationStep::Wait);
        rejoining.rejoin_wait_ms = REJOIN_TIMEOUT_MS;
        let FormationStep::Blocked(messages) = next_step(&rejoining) else {
            panic!("expected an error message");
        };
        assert!(messages[0].contains("--force-new-cluster"), "{messages:?}");
        let mut other_peer = peer("a", Undecided);
        other_peer.is_rejoining = true;
        let with_former_member = view(&seeds, Undecided, &[other_peer, peer("c", Undecided)]);
        assert!(matches!(
            next_step(&with_former_member),
            FormationStep::Blocked(_)
        ));
        let mut excluded = view(&seeds, Founding, &[peer("a", Formed)]);
        assert_eq!(next_step(&excluded), FormationStep::Wait);
        excluded.excluded_ms = 15_000;
        assert_eq!(next_step(&excluded), FormationStep::DiscardIdentity);
    }

    #[test]
    fn only_one_standalone_node_may_contribute_schema() {
        let seeds = seeds();
        let with_schema = |peers: &[PeerView]| {
            next_step(&FormationView {
                has_schema: true,
                ..view(&seeds, Undecided, peers)
            })
        };
        assert_eq!(with_schema(&[]), FormationStep::Wait);
        assert_eq!(
            with_schema(&[peer("a", Undecided)]),
            FormationStep::BootstrapStandalone
        );
        let mut other_peer = peer("a", Undecided);
        other_peer.has_schema = true;
        assert!(matches!(
            with_schema(&[other_peer.clone()]),
            FormationStep::Blocked(_)
        ));
        assert!(matches!(
            with_schema(&[peer("a", Formed)]),
            FormationStep::Blocked(_)
        ));
        // An empty node waits for the node with a schema instead of bootstrapping a cluster without it.
        let peers = [other_peer.clone(), peer("c", Undecided)];
        assert_eq!(
            next_step(&view(&seeds, Undecided, &peers)),
            FormationStep::Wait
        );
        other_peer.phase = Begun;
        assert_eq!(
            next_step(&view(&seeds, Undecided, &[other_peer])),
            FormationStep::Join
        );
    }

    #[test]
    fn reachable_peer_that_may_have_data_prevents_founding() {
        let seeds = seeds();
        for has_schema in [false, true] {
            let majority = FormationView {
                has_schema,
                unknown_peers: vec![("a".into(), "its replicator does not respond".into())],
                ..view(&seeds, Undecided, &[peer("c", Undecided)])
            };
            assert!(matches!(next_step(&majority), FormationStep::Blocked(_)));
        }
    }

    #[test]
    fn outranked_cluster_is_not_joined_and_lets_the_older_data_found_a_new_one() {
        let seeds = seeds();
        let outranked = PeerView {
            is_outranked: true,
            ..peer("a", Formed)
        };
        let mut view = view(&seeds, Undecided, &[outranked, peer("c", Undecided)]);
        assert_eq!(next_step(&view), FormationStep::Wait);
        view.has_schema = true;
        view.peers.pop();
        assert_eq!(next_step(&view), FormationStep::BootstrapStandalone);
    }

    #[test]
    fn seed_mismatch_blocks_bootstrap_and_is_reported() {
        let seeds = seeds();
        let mut other_peer = peer("a", Undecided);
        other_peer.peers = vec!["b".into(), "d".into()];
        other_peer.seed_hash = 1;
        let FormationStep::Blocked(messages) =
            next_step(&view(&seeds, Undecided, &[other_peer.clone()]))
        else {
            panic!("expected the bootstrap to be blocked");
        };
        assert!(
            messages[0].contains("only on the peer: d; only on this node: c"),
            "{messages:?}"
        );
        other_peer.phase = Founding;
        other_peer.founding_hash = 1;
        assert_eq!(
            next_step(&view(&seeds, Founding, &[other_peer])),
            FormationStep::Wait
        );
    }
}
