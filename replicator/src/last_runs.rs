//! Tracks the last run of each continuous query. Nodes exchange these records, so that a new leader can continue where
//! the previous one stopped.

use std::collections::BTreeMap;

use proto::limits::MAX_LAST_RUNS;
use proto::v1::LastRun;

/// The last run of each continuous query, by database and query name.
#[derive(Debug, Default)]
pub struct LastRuns(BTreeMap<(String, String), LastRun>);

impl LastRuns {
    /// Merges the reported runs and outcomes that are newer than the stored ones, and returns whether anything changed.
    /// Times after `latest_ns` come from a wrong clock and are ignored. If there are more than `MAX_LAST_RUNS` records,
    /// the oldest are evicted; they likely belong to dropped queries.
    pub fn merge(&mut self, reported: &[LastRun], latest_ns: i64) -> bool {
        let is_newer = |time: i64, current: Option<i64>| {
            time <= latest_ns && current.is_none_or(|current| current < time || current > latest_ns)
        };
        let mut has_changed = false;
        for run in reported.iter().filter(|run| run.at_ns <= latest_ns) {
            let key = (run.database.clone(), run.name.clone());
            let stored = self.0.entry(key).or_insert_with(|| {
                has_changed = true;
                LastRun {
                    outcome: None,
                    ..run.clone()
                }
            });
            if is_newer(run.at_ns, Some(stored.at_ns)) {
                stored.at_ns = run.at_ns;
                has_changed = true;
            }
            let end_time = |run: &LastRun| run.outcome.as_ref().map(|outcome| outcome.ended_ns);
            if end_time(run).is_some_and(|time| is_newer(time, end_time(stored))) {
                stored.outcome.clone_from(&run.outcome);
                has_changed = true;
            }
        }
        while self.0.len() > MAX_LAST_RUNS {
            let oldest = self.0.iter().min_by_key(|(_, run)| run.at_ns);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else {
                break;
            };
            self.0.remove(&oldest);
        }
        has_changed
    }

    #[must_use]
    pub fn list(&self) -> Vec<LastRun> {
        self.0.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(name: &str, at_ns: i64) -> LastRun {
        LastRun {
            database: "db".into(),
            name: name.into(),
            at_ns,
            outcome: None,
        }
    }

    #[test]
    fn latest_outcome_is_kept_when_a_later_run_has_no_outcome() {
        let failed_run = |at_ns, ended_ns| LastRun {
            outcome: Some(proto::v1::RunOutcome {
                ended_ns,
                error: Some(format!("at {ended_ns}")),
                ..Default::default()
            }),
            ..run("a", at_ns)
        };
        let mut runs = LastRuns::default();
        assert!(runs.merge(&[failed_run(i64::MIN, 5)], 10));
        // Another node reports a later run, but knows no outcome.
        assert!(runs.merge(&[run("a", 3)], 10));
        assert!(!runs.merge(&[failed_run(3, 4), failed_run(3, 5), failed_run(3, 11)], 10));
        assert_eq!(runs.list(), [failed_run(3, 5)]);
        assert!(runs.merge(&[failed_run(2, 6)], 10));
        assert_eq!(runs.list(), [failed_run(3, 6)]);
    }

    #[test]
    fn newest_run_is_kept_unless_its_time_is_in_the_future() {
        let mut runs = LastRuns::default();
        assert!(runs.merge(&[run("a", 5), run("b", 7)], 10));
        assert!(!runs.merge(&[run("a", 4), run("b", 7), run("b", 11)], 10));
        assert!(runs.merge(&[run("a", 6)], 10));
        assert_eq!(runs.list(), [run("a", 6), run("b", 7)]);
        // This node's clock was ahead and has been set back, so the stored time 7 is now in the future.
        assert!(runs.merge(&[run("b", 5)], 6));
        assert_eq!(runs.list(), [run("a", 6), run("b", 5)]);
    }

    #[test]
    fn oldest_runs_are_evicted_beyond_limit() {
        let mut runs = LastRuns::default();
        let reported: Vec<LastRun> = (0..=MAX_LAST_RUNS as i64)
            .map(|time| run(&time.to_string(), time))
            .collect();
        runs.merge(&reported, i64::MAX);
        let list = runs.list();
        assert_eq!(list.len(), MAX_LAST_RUNS);
        assert!(!list.contains(&run("0", 0)));
    }
}
