//! The last runs of continuous queries. Nodes exchange the newest ones, so that the next leader continues from there.

use std::collections::BTreeMap;

use proto::limits::LAST_RUNS_MAX;
use proto::v1::LastRun;

/// By database and query name.
#[derive(Debug, Default)]
pub struct LastRuns(BTreeMap<(String, String), LastRun>);

impl LastRuns {
    /// Merges newer runs and outcomes, and returns whether there were any. Times after `latest_ns` come from a wrong
    /// clock and are ignored. Beyond the limit, the oldest runs are dropped, because dropped queries do not run any more.
    pub fn learn(&mut self, told: &[LastRun], latest_ns: i64) -> bool {
        let is_newer = |time: i64, known: Option<i64>| {
            time <= latest_ns && known.is_none_or(|known| known < time || known > latest_ns)
        };
        let mut has_news = false;
        for run in told.iter().filter(|run| run.at_ns <= latest_ns) {
            let key = (run.database.clone(), run.name.clone());
            let known = self.0.entry(key).or_insert_with(|| {
                has_news = true;
                LastRun {
                    outcome: None,
                    ..run.clone()
                }
            });
            if is_newer(run.at_ns, Some(known.at_ns)) {
                known.at_ns = run.at_ns;
                has_news = true;
            }
            let ended = |run: &LastRun| run.outcome.as_ref().map(|outcome| outcome.ended_ns);
            if ended(run).is_some_and(|time| is_newer(time, ended(known))) {
                known.outcome.clone_from(&run.outcome);
                has_news = true;
            }
        }
        while self.0.len() > LAST_RUNS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, run)| run.at_ns);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else {
                break;
            };
            self.0.remove(&oldest);
        }
        has_news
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
    fn the_latest_outcome_survives_reports_without_one() {
        let failed = |at_ns, ended_ns| LastRun {
            outcome: Some(proto::v1::RunOutcome {
                ended_ns,
                error: Some(format!("at {ended_ns}")),
                ..Default::default()
            }),
            ..run("a", at_ns)
        };
        let mut runs = LastRuns::default();
        assert!(runs.learn(&[failed(i64::MIN, 5)], 10));
        // A node of an earlier version knows a later run, but no outcomes.
        assert!(runs.learn(&[run("a", 3)], 10));
        assert!(!runs.learn(&[failed(3, 4), failed(3, 5), failed(3, 11)], 10));
        assert_eq!(runs.list(), [failed(3, 5)]);
        assert!(runs.learn(&[failed(2, 6)], 10));
        assert_eq!(runs.list(), [failed(3, 6)]);
    }

    #[test]
    fn the_newest_counts_unless_it_is_of_the_future() {
        let mut runs = LastRuns::default();
        assert!(runs.learn(&[run("a", 5), run("b", 7)], 10));
        assert!(!runs.learn(&[run("a", 4), run("b", 7), run("b", 11)], 10));
        assert!(runs.learn(&[run("a", 6)], 10));
        assert_eq!(runs.list(), [run("a", 6), run("b", 7)]);
        // This node's clock was ahead.
        assert!(runs.learn(&[run("b", 5)], 6));
        assert_eq!(runs.list(), [run("a", 6), run("b", 5)]);
    }

    #[test]
    fn queries_that_are_gone_make_room() {
        let mut runs = LastRuns::default();
        let many: Vec<LastRun> = (0..=LAST_RUNS_MAX as i64)
            .map(|at| run(&at.to_string(), at))
            .collect();
        runs.learn(&many, i64::MAX);
        let list = runs.list();
        assert_eq!(list.len(), LAST_RUNS_MAX);
        assert!(!list.contains(&run("0", 0)));
    }
}
