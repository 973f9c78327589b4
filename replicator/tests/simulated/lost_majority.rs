//! A cluster that has no majority for longer than a proposal waits. Random faults seldom last so long.

use std::sync::atomic::Ordering;
use std::time::Duration;

use replicator::schema::propose::PROPOSAL_TIMEOUT;

use super::{ClusterFault, InjectedBug, NODES, SeededRng, SimulatedCluster};

/// Enough to elect a leader and to commit some changes.
const HEALTHY_TIME: Duration = Duration::from_secs(15);

/// Returns a summary. Panics if a node refuses no change for good, or a refused one is applied.
pub fn run(seed: u64) -> String {
    let rng = SeededRng::new(seed);
    let mut cluster = SimulatedCluster::new(seed, InjectedBug::None);
    let history = cluster.history.clone();
    // Only the other changes have names by which they can be recognized.
    history.are_deletes_stopped.store(true, Ordering::Relaxed);
    cluster.run_for(HEALTHY_TIME + Duration::from_millis(rng.below(3000)));

    for node in 0..NODES {
        cluster.inject(&ClusterFault::Isolate(node));
    }

    // The changes that were under way may have an unknown outcome, but no later one.
    let first_attempt = history.change_attempts.load(Ordering::Relaxed);
    cluster.run_for(PROPOSAL_TIMEOUT * 3 / 2);
    let attempts = first_attempt..history.change_attempts.load(Ordering::Relaxed);
    cluster.run_for(PROPOSAL_TIMEOUT * 11 / 10);

    assert!(attempts.clone().count() >= NODES, "{attempts:?}");
    for name in attempts.map(|number| format!("d{number}")) {
        let is_refused = history.refused_changes.lock().contains(&name);
        assert!(is_refused, "{name} was not refused for good");
    }

    cluster.inject(&ClusterFault::Heal);
    cluster.inject_passing_faults(&rng);
    cluster.inject(&ClusterFault::Heal);
    cluster.run_for(HEALTHY_TIME);
    cluster.converge();
    cluster.summary()
}
