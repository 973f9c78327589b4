//! Decides the next step towards a cluster. Pure.

use proto::config::SeedSet;
use proto::v1::RaftPhase;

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
    /// The addresses in the peer's configuration, without its own.
    pub peers: Vec<String>,
}

/// This node's view of itself and its peers.
#[derive(Debug, Clone)]
pub struct View<'a> {
    pub address: &'a str,
    pub phase: RaftPhase,
    pub seeds: &'a SeedSet,
    pub is_rejoining: bool,
    /// Whether this node has databases from before it was in a cluster.
    pub has_schema: bool,
    /// Whether all peers were contacted and all that responded know whether they have databases, or the wait for that
    /// is over.
    pub has_asked_all: bool,
    /// Whether founding needs all nodes of the seed set, not only a majority.
    pub with_all: bool,
    pub peers: Vec<PeerView>,
    /// Milliseconds for which this node and a majority have been founding together.
    pub ready_ms: u64,
    /// Milliseconds for which this node has been founding while others had a cluster.
    pub left_out_ms: u64,
    /// Milliseconds for which this node has been rejoining while no peer had a cluster.
    pub searched_ms: u64,
}

/// The next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Take a random identity and wait to be added.
    Join,
    /// Take the founding identity.
    Found,
    /// Found a cluster with the schema of this node and add the others.
    FoundAlone,
    /// Initialize Raft with all addresses of the seed set.
    Initialize,
    /// The others have a cluster without this identity: discard it.
    GiveUp,
    /// An operator must act; the messages say how.
    Refuse(Vec<String>),
}

/// The delay between the nodes' turns to initialize Raft, in milliseconds.
const RANK_MS: u64 = 5000;
/// Milliseconds after which an unused founding identity is discarded.
const LEFT_OUT_MS: u64 = 15_000;
/// Time for nodes that were stopped together to run again, in milliseconds.
const SEARCHED_MS: u64 = 15_000;

/// The next step.
#[must_use]
pub fn step(view: &View<'_>) -> Step {
    let has_cluster = |peer: &PeerView| matches!(peer.phase, RaftPhase::Begun | RaftPhase::Formed);
    match view.phase {
        RaftPhase::Undecided if view.has_schema => found_alone(view),
        RaftPhase::Undecided if view.peers.iter().any(has_cluster) => Step::Join,
        RaftPhase::Undecided if view.is_rejoining => search(view),
        RaftPhase::Undecided => found(view),
        RaftPhase::Founding => initialize(view),
        RaftPhase::Begun | RaftPhase::Formed => Step::Wait,
    }
}

/// A node that belonged to a cluster never founds another one. It waits for the remaining members.
fn search(view: &View<'_>) -> Step {
    match view.has_asked_all && view.searched_ms >= SEARCHED_MS {
        false => Step::Wait,
        true => Step::Refuse(vec![
            "it was a cluster member but has lost its Raft log (cluster.replicator_dir), and no reachable node \
             still has one: start the other nodes. If all have lost their Raft logs, run hyperbytedb-replicator \
             --force-new-cluster on a node that has all data, and start the others with empty directories"
                .to_string(),
        ]),
    }
}

fn needed(view: &View<'_>) -> usize {
    match view.with_all {
        true => view.seeds.addresses.len(),
        false => view.seeds.majority(),
    }
}

/// Whether a majority of the seed set would found a cluster with this node.
fn has_majority(view: &View<'_>) -> bool {
    let hash = view.seeds.hash();
    let agrees = |peer: &&PeerView| {
        let is_ready = match peer.phase {
            RaftPhase::Undecided => !peer.is_rejoining,
            RaftPhase::Founding => peer.founding_hash == hash,
            RaftPhase::Begun | RaftPhase::Formed => false,
        };
        is_ready && peer.seed_hash == hash && view.seeds.addresses.contains(&peer.address)
    };
    view.peers.iter().filter(agrees).count() + 1 >= needed(view)
}

fn found(view: &View<'_>) -> Step {
    // A peer with a schema founds the cluster and adds this node.
    if !view.has_asked_all || view.peers.iter().any(|peer| peer.has_schema) {
        return Step::Wait;
    }
    match has_majority(view) {
        true => Step::Found,
        false => differ(view),
    }
}

/// Only one node may bring its schema into a new cluster. Nodes that join later receive the schema of the cluster and
/// would lose their own.
fn found_alone(view: &View<'_>) -> Step {
    let remedy = "export the data you need, and start this node with empty directories";
    let refuse = |peer: &PeerView, why: &str| {
        format!(
            "this node has databases or users from before it joined a cluster, and {} {why}: {remedy}",
            peer.address
        )
    };
    let others = view.peers.iter();
    let refused: Vec<String> = others
        .filter_map(|peer| match peer.phase {
            RaftPhase::Undecided if peer.has_schema => Some(refuse(peer, "also has some")),
            RaftPhase::Undecided => None,
            _ => Some(refuse(peer, "already belongs to a cluster")),
        })
        .collect();
    match (refused.is_empty(), has_majority(view)) {
        (false, _) => Step::Refuse(refused),
        (true, true) if !view.has_asked_all => Step::Wait,
        (true, true) => Step::FoundAlone,
        (true, false) => differ(view),
    }
}

/// Reports the peers whose seed set differs, because they prevent founding.
fn differ(view: &View<'_>) -> Step {
    let hash = view.seeds.hash();
    let differing: Vec<_> = view
        .peers
        .iter()
        .filter(|peer| peer.seed_hash != hash)
        .collect();
    match differing.is_empty() {
        true => Step::Wait,
        false => Step::Refuse(
            differing
                .iter()
                .map(|peer| difference(view, peer))
                .collect(),
        ),
    }
}

/// Describes how a peer's seed set differs from this node's.
fn difference(view: &View<'_>, peer: &PeerView) -> String {
    let own = &view.seeds.addresses;
    let others = proto::config::seed_set(&peer.address, peer.peers.iter().map(String::as_str));
    let theirs = others.addresses;
    let only = |these: &[String], those: &[String]| {
        let only: Vec<_> = these
            .iter()
            .filter(|one| !those.contains(one))
            .cloned()
            .collect();
        match only.is_empty() {
            true => "nothing".to_string(),
            false => only.join(", "),
        }
    };
    format!(
        "{} is configured with the nodes {}, but this node with {} (only on the peer: {}; only on this node: {}); \
         make cluster.peers and cluster.cluster_addr agree",
        peer.address,
        theirs.join(", "),
        own.join(", "),
        only(&theirs, own),
        only(own, &theirs),
    )
}

/// All nodes that are founding the cluster, including this one, sorted.
fn founders<'a>(view: &'a View<'_>) -> Vec<&'a str> {
    let hash = view.seeds.hash();
    let founding = view.peers.iter().filter(|peer| peer.founding_hash == hash);
    let founding = founding.filter(|peer| peer.phase == RaftPhase::Founding);
    let mut all: Vec<&str> = founding.map(|peer| peer.address.as_str()).collect();
    all.push(view.address);
    all.sort_unstable();
    all
}

/// Whether enough nodes are founding for one of them to initialize Raft.
#[must_use]
pub fn is_ready(view: &View<'_>) -> bool {
    founders(view).len() >= needed(view)
}

fn initialize(view: &View<'_>) -> Step {
    let is_formed = |peer: &PeerView| peer.phase == RaftPhase::Formed;
    if view.peers.iter().any(is_formed) {
        return match view.left_out_ms >= LEFT_OUT_MS {
            true => Step::GiveUp,
            false => Step::Wait,
        };
    }
    if view.peers.iter().any(|peer| peer.phase == RaftPhase::Begun) {
        return Step::Wait;
    }
    let founders = founders(view);
    let rank = founders
        .iter()
        .position(|address| *address == view.address)
        .unwrap_or(0);
    match founders.len() >= needed(view) && view.ready_ms >= RANK_MS * rank as u64 {
        true => Step::Initialize,
        false => Step::Wait,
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
            peers: ["a", "b", "c"]
                .into_iter()
                .filter(|other| *other != address)
                .map(str::to_string)
                .collect(),
        }
    }

    fn view<'a>(seeds: &'a SeedSet, phase: RaftPhase, peers: &[PeerView]) -> View<'a> {
        View {
            address: "b",
            phase,
            seeds,
            is_rejoining: false,
            has_schema: false,
            has_asked_all: true,
            with_all: false,
            peers: peers.to_vec(),
            ready_ms: 0,
            left_out_ms: 0,
            searched_ms: 0,
        }
    }

    use RaftPhase::{Begun, Formed, Founding, Undecided};

    #[test]
    fn a_majority_founds_and_one_of_it_begins() {
        let seeds = seeds();
        assert_eq!(step(&view(&seeds, Undecided, &[])), Step::Wait);
        let two = view(&seeds, Undecided, &[peer("c", Undecided)]);
        assert_eq!(step(&two), Step::Found);
        let all = View {
            with_all: true,
            ..two
        };
        assert_eq!(step(&all), Step::Wait);
        // The peer's id must be on disk before any node initializes Raft.
        assert_eq!(
            step(&view(&seeds, Founding, &[peer("c", Undecided)])),
            Step::Wait
        );
        assert_eq!(
            step(&view(&seeds, Founding, &[peer("c", Founding)])),
            Step::Initialize
        );
        let mut second = view(&seeds, Founding, &[peer("a", Founding)]);
        assert_eq!(step(&second), Step::Wait);
        second.ready_ms = 5000;
        assert_eq!(step(&second), Step::Initialize);
        assert_eq!(
            step(&view(&seeds, Founding, &[peer("a", Begun)])),
            Step::Wait
        );
    }

    #[test]
    fn who_comes_later_joins_and_never_founds() {
        let seeds = seeds();
        for phase in [Begun, Formed] {
            let late = view(&seeds, Undecided, &[peer("a", phase), peer("c", Undecided)]);
            assert_eq!(step(&late), Step::Join);
        }
        let mut back = view(
            &seeds,
            Undecided,
            &[peer("a", Undecided), peer("c", Undecided)],
        );
        back.is_rejoining = true;
        assert_eq!(step(&back), Step::Wait);
        back.searched_ms = SEARCHED_MS;
        let Step::Refuse(told) = step(&back) else {
            panic!("expected an error message");
        };
        assert!(told[0].contains("--force-new-cluster"), "{told:?}");
        let mut other = peer("a", Undecided);
        other.is_rejoining = true;
        assert_eq!(step(&view(&seeds, Undecided, &[other])), Step::Wait);
        let mut left_out = view(&seeds, Founding, &[peer("a", Formed)]);
        assert_eq!(step(&left_out), Step::Wait);
        left_out.left_out_ms = 15_000;
        assert_eq!(step(&left_out), Step::GiveUp);
    }

    #[test]
    fn a_node_that_ran_alone_brings_its_schema_and_no_second_one_does() {
        let seeds = seeds();
        let with_schema = |peers: &[PeerView]| {
            step(&View {
                has_schema: true,
                ..view(&seeds, Undecided, peers)
            })
        };
        assert_eq!(with_schema(&[]), Step::Wait);
        assert_eq!(with_schema(&[peer("a", Undecided)]), Step::FoundAlone);
        let mut other = peer("a", Undecided);
        other.has_schema = true;
        assert!(matches!(with_schema(&[other.clone()]), Step::Refuse(_)));
        assert!(matches!(with_schema(&[peer("a", Formed)]), Step::Refuse(_)));
        // An empty node waits for the node with a schema instead of founding a cluster without it.
        let empty = [other.clone(), peer("c", Undecided)];
        assert_eq!(step(&view(&seeds, Undecided, &empty)), Step::Wait);
        other.phase = Begun;
        assert_eq!(step(&view(&seeds, Undecided, &[other])), Step::Join);
    }

    #[test]
    fn seed_sets_that_differ_found_nothing_and_say_how() {
        let seeds = seeds();
        let mut other = peer("a", Undecided);
        other.peers = vec!["b".into(), "d".into()];
        other.seed_hash = 1;
        let Step::Refuse(told) = step(&view(&seeds, Undecided, &[other.clone()])) else {
            panic!("expected the bootstrap to be blocked");
        };
        assert!(
            told[0].contains("only on the peer: d; only on this node: c"),
            "{told:?}"
        );
        other.phase = Founding;
        other.founding_hash = 1;
        assert_eq!(step(&view(&seeds, Founding, &[other])), Step::Wait);
    }
}
