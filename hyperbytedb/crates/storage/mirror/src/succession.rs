//! Decides when a cluster node takes its bucket back, although it does not know the bucket's mark.
//!
//! A node that was wiped or reset gets its points back from its peers, and `saved_files` keeps those that the peers may
//! lack. But a clone of the whole cluster looks the same, and so does a cluster whose nodes were all reset. So the last
//! writer must have been gone all along: one that has run beside this node is no earlier state of it, and may only be
//! restarting. If it had this node's own id, a peer must also have been running since before this node's snapshot.
//!
//! The members must also confirm that the node has caught up. Otherwise a removed member that is started again would
//! delete the files of a successor that is down. Only a node in its initial sync need not wait for that: it deletes
//! nothing before the sync has ended, and with a small disk it must evict files to get there.

use std::time::{Duration, Instant};

use ownership::Refusal;

use super::owner::Beat;

/// What the mirror knows of its node's cluster.
#[derive(Debug, Clone, Default)]
pub struct ClusterFacts {
    /// This node is a member, and all members confirm that they have all writes from before this time. Nanoseconds since
    /// 1970.
    pub complete_until_ns: Option<i64>,
    /// This node is in the member state `syncing`.
    pub is_syncing: bool,
    /// For each peer, a random number that changes when its database restarts.
    pub peer_runs: Vec<u64>,
    /// The catalog ids of the peers that respond.
    pub peer_ids: Vec<String>,
}

impl ClusterFacts {
    /// [`Beat::complete_until_ns`] and [`Beat::delivered_to`] of the beat that follows `last_beat`.
    pub(super) fn delivery(&self, last_beat: Option<&Beat>) -> (Option<i64>, Vec<String>) {
        let last_time = last_beat.and_then(|beat| beat.complete_until_ns);
        let has_new_time = self.complete_until_ns.is_some() && self.complete_until_ns != last_time;
        if has_new_time && !self.peer_ids.is_empty() {
            return (self.complete_until_ns, self.peer_ids.clone());
        }

        // What the members have confirmed stays true, but not of a peer that has been emptied since.
        let receivers = last_beat.map(|beat| beat.delivered_to.clone());
        (last_time, receivers.unwrap_or_default())
    }
}

/// The last beat of another writer, as this process has seen it.
#[derive(Debug, Clone)]
pub(super) struct Sighting {
    beat: Beat,
    first_seen: Instant,
    first_seen_ns: i64,
    /// It has replaced another beat in this process's time.
    is_renewed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Succession {
    Now,
    WhileSyncing,
    Later,
    OwnerIsAlive,
    Never(Refusal),
}

impl Sighting {
    pub fn update(previous: Option<Self>, beat: &Beat, now: Instant, now_ns: i64) -> Self {
        match previous {
            Some(previous) if previous.beat == *beat => previous,
            previous => Self {
                beat: beat.clone(),
                first_seen: now,
                first_seen_ns: now_ns,
                is_renewed: previous.is_some(),
            },
        }
    }

    pub fn beat(&self) -> &Beat {
        &self.beat
    }

    pub fn silence(&self) -> Duration {
        self.first_seen.elapsed()
    }

    /// `earlier_runs` are the peers' runs from when this node last owned the bucket. They count only if the last writer
    /// had this node's id.
    pub fn decide(
        &self,
        silence: Duration,
        cluster: &ClusterFacts,
        earlier_runs: Option<&[u64]>,
    ) -> Succession {
        if self.is_renewed {
            return Succession::OwnerIsAlive;
        }
        if silence < self.beat.required_silence() {
            return Succession::Later;
        }
        // Until it has heard of a peer, a member would have to save all files.
        if cluster.is_syncing && earlier_runs.is_none() && !cluster.peer_ids.is_empty() {
            return Succession::WhileSyncing;
        }
        if cluster.complete_until_ns < Some(self.first_seen_ns) {
            return Succession::Later;
        }

        let has_witness = |runs: &[u64]| runs.iter().any(|run| cluster.peer_runs.contains(run));
        if earlier_runs.is_none_or(has_witness) {
            Succession::Now
        } else {
            Succession::Never(Refusal::Diverged)
        }
    }
}

#[cfg(test)]
mod tests {
    use ownership::{Mark, Writer};

    use super::*;

    const SEEN_NS: i64 = 100;
    const LONG: Duration = Duration::from_secs(30);

    fn sighting(previous: Option<Sighting>, mark: u64, stopped: bool) -> Sighting {
        let beat = Beat {
            writer: Writer {
                origin: "cluster".into(),
                catalog_id: "a".into(),
                mark: Mark(mark),
            },
            time_ns: 0,
            interval_ms: 10_000,
            stopped,
            complete_until_ns: None,
            delivered_to: Vec::new(),
        };
        Sighting::update(previous, &beat, Instant::now(), SEEN_NS)
    }

    fn cluster(complete_until_ns: Option<i64>) -> ClusterFacts {
        ClusterFacts {
            complete_until_ns,
            is_syncing: false,
            peer_runs: vec![7, 8],
            peer_ids: vec!["new".into()],
        }
    }

    #[test]
    fn beat_names_other_receivers_only_with_a_new_time_of_delivery() {
        let last_beat = Beat {
            complete_until_ns: Some(5),
            delivered_to: vec!["old".into()],
            ..sighting(None, 1, false).beat
        };
        let delivery = |cluster: ClusterFacts| cluster.delivery(Some(&last_beat));
        let repeated = (Some(5), vec!["old".to_string()]);
        let alone = ClusterFacts {
            peer_ids: Vec::new(),
            ..cluster(Some(6))
        };

        assert_eq!(delivery(cluster(None)), repeated);
        assert_eq!(delivery(cluster(Some(5))), repeated);
        assert_eq!(delivery(alone), repeated);
        assert_eq!(delivery(cluster(Some(6))), (Some(6), vec!["new".into()]));
    }

    #[test]
    fn member_succeeds_only_a_writer_that_is_gone_and_has_never_run_beside_it() {
        let decide =
            |sighting: &Sighting, silence| sighting.decide(silence, &cluster(Some(SEEN_NS)), None);
        let first = sighting(None, 1, false);
        assert_eq!(decide(&first, LONG / 2), Succession::Later);
        assert_eq!(decide(&first, LONG), Succession::Now);

        let renewed = sighting(Some(first), 2, false);
        assert_eq!(decide(&renewed, LONG), Succession::OwnerIsAlive);
        let restarting = sighting(Some(renewed), 3, true);
        assert_eq!(decide(&restarting, LONG), Succession::OwnerIsAlive);

        let stopped = sighting(None, 3, true);
        assert_eq!(decide(&stopped, Duration::ZERO), Succession::Now);
    }

    #[test]
    fn member_waits_until_it_has_all_writes_that_the_bucket_may_have() {
        for complete_until_ns in [None, Some(SEEN_NS - 1)] {
            let verdict = sighting(None, 1, true).decide(LONG, &cluster(complete_until_ns), None);
            assert_eq!(verdict, Succession::Later);
        }
    }

    #[test]
    fn syncing_member_waits_only_for_the_silence_of_a_writer_with_another_id() {
        let syncing = ClusterFacts {
            is_syncing: true,
            ..cluster(None)
        };
        let first = sighting(None, 1, false);
        assert_eq!(first.decide(LONG / 2, &syncing, None), Succession::Later);
        assert_eq!(first.decide(LONG, &syncing, None), Succession::WhileSyncing);
        assert_eq!(first.decide(LONG, &syncing, Some(&[7])), Succession::Later);

        let alone = ClusterFacts {
            peer_ids: Vec::new(),
            ..syncing.clone()
        };
        assert_eq!(first.decide(LONG, &alone, None), Succession::Later);

        let renewed = sighting(Some(first), 2, false);
        assert_eq!(
            renewed.decide(LONG, &syncing, None),
            Succession::OwnerIsAlive
        );
    }

    #[test]
    fn member_with_the_id_of_the_last_writer_needs_a_peer_that_was_not_reset() {
        let decide =
            |runs| sighting(None, 1, true).decide(LONG, &cluster(Some(SEEN_NS)), Some(runs));
        assert_eq!(decide(&[1, 8]), Succession::Now);
        assert_eq!(decide(&[1, 2]), Succession::Never(Refusal::Diverged));
        assert_eq!(decide(&[]), Succession::Never(Refusal::Diverged));
    }
}
