//! Decides whether a job may compute a range again.
//!
//! An old result is often the only copy that counts all points. It is therefore kept unless all those points are known to
//! be there still.

use storage::{DeleteKind, Engine, JobLedger, OutdatedReason, PastDelete, TimeSpan};

/// How the own times of a job relate to points.
pub trait Dependence {
    /// The own times whose results depend on the points of a delete.
    fn reading(&self, delete: &PastDelete) -> Option<TimeSpan>;

    /// The own times whose results are among the points of a delete.
    fn writing(&self, delete: &PastDelete) -> Option<TimeSpan>;

    /// The latest own time whose run was due before `time_ns`.
    fn last_due_before(&self, time_ns: i64) -> i64;
}

/// What is known about the results of a job, or about those for one measurement.
#[derive(Clone)]
pub struct History<'a> {
    pub deletes: Vec<&'a PastDelete>,
    pub deletes_known_since_ns: i64,
    /// The first own time that regular runs have computed with the present definition.
    pub computed_from: i64,
    /// The first own time whose points have not begun to expire.
    pub intact_from: i64,
    /// The own times that backfills have computed, each with the time at which that began.
    pub backfills: Vec<(TimeSpan, i64)>,
    /// Why the job can repeat nothing at all.
    pub flaw: Option<OutdatedReason>,
}

/// A reason to keep the results of some own times.
struct Obstacle {
    times: TimeSpan,
    reason: OutdatedReason,
    /// A backfill that began at or after this time removes the obstacle.
    lifted_from_ns: Option<i64>,
}

/// What the backfills in a ledger have computed for a measurement; for all measurements together with `None`.
pub fn backfills(ledger: &JobLedger, measurement: Option<&str>) -> Vec<(TimeSpan, i64)> {
    let covered = ledger.backfilled.iter().map(|backfilled| {
        let start = measurement.and_then(|name| backfilled.later_starts.get(name));
        let times = TimeSpan::new(*start.unwrap_or(&i64::MIN), i64::MAX);
        (backfilled.times.intersect(times), backfilled.at_ns)
    });
    covered.filter(|(times, _)| !times.is_empty()).collect()
}

impl<'a> History<'a> {
    /// A history in which nothing but expiry is an obstacle.
    pub fn after_expiry(intact_from: i64) -> Self {
        Self {
            deletes: Vec::new(),
            deletes_known_since_ns: i64::MIN,
            computed_from: i64::MIN,
            intact_from,
            backfills: Vec::new(),
            flaw: None,
        }
    }

    /// Adds the engine's log of deletes. If the log begins in the future, the clock was wrong when the node first started.
    pub fn add_log(&mut self, deletes: &'a [PastDelete], engine: &Engine) {
        self.deletes = deletes.iter().collect();
        let since_ns = engine.deletes_known_since_ns();
        if since_ns <= engine.now_ns() {
            self.deletes_known_since_ns = since_ns;
        }
    }

    /// Divides stale times into parts in ascending order, each with the reason why it must not be computed, if there is one.
    pub fn decide(
        &self,
        stale: &[TimeSpan],
        job: &impl Dependence,
    ) -> Vec<(TimeSpan, Option<OutdatedReason>)> {
        let mut allowed = stale.to_vec();
        let mut parts = Vec::new();
        for obstacle in self.obstacles(job) {
            let lifted = obstacle
                .lifted_from_ns
                .map_or_else(Vec::new, |time_ns| self.backfilled_since(time_ns));
            let blocked = obstacle.times.subtract(&lifted);

            parts.extend(intersect(&allowed, &blocked).map(|times| (times, Some(obstacle.reason))));
            allowed = subtract(&allowed, &blocked);
        }

        parts.extend(allowed.into_iter().map(|times| (times, None)));
        parts.sort_unstable_by_key(|(times, _)| *times);
        parts
    }

    /// The own times that a backfill has computed from the points as they were at `time_ns` or later.
    pub fn backfilled_since(&self, time_ns: i64) -> Vec<TimeSpan> {
        let later = self.backfills.iter().filter(|(_, at_ns)| *at_ns >= time_ns);
        disjoint(later.map(|(times, _)| *times))
    }

    /// The first obstacle that applies names the reason.
    fn obstacles(&self, job: &impl Dependence) -> Vec<Obstacle> {
        let before = |first: i64| TimeSpan::new(i64::MIN, first.saturating_sub(1));
        let due_before = |time_ns| TimeSpan::new(i64::MIN, job.last_due_before(time_ns));
        let mut obstacles = Vec::new();
        let mut add = |times: Option<TimeSpan>, reason, lifted_from_ns| {
            obstacles.extend(
                times
                    .filter(|times| !times.is_empty())
                    .map(|times| Obstacle {
                        times,
                        reason,
                        lifted_from_ns,
                    }),
            );
        };

        if let Some(flaw) = self.flaw {
            add(Some(TimeSpan::ALL), flaw, None);
        }
        add(
            Some(before(self.intact_from)),
            OutdatedReason::SourceExpired,
            None,
        );
        add(
            Some(before(self.computed_from)),
            OutdatedReason::NotComputed,
            Some(i64::MIN),
        );

        for delete in &self.deletes {
            let earlier = |times: TimeSpan| times.intersect(due_before(delete.at_ns));
            let at_ns = Some(delete.at_ns);
            // A backfill lifts no delete, because it leaves the old result wherever it finds no point.
            match delete.kind {
                DeleteKind::Delete => add(
                    job.reading(delete).map(earlier),
                    OutdatedReason::SourceDeleted,
                    None,
                ),
                DeleteKind::NewPolicy => add(
                    job.reading(delete).map(earlier),
                    OutdatedReason::SourceDeleted,
                    at_ns,
                ),
                DeleteKind::Correction => {}
            }
            if delete.kind != DeleteKind::NewPolicy {
                add(
                    job.writing(delete).map(earlier),
                    OutdatedReason::ResultChanged,
                    at_ns,
                );
            }
        }

        let since_ns = self.deletes_known_since_ns;
        add(
            Some(due_before(since_ns)),
            OutdatedReason::DeletesUnknown,
            Some(since_ns),
        );
        obstacles
    }
}

/// Sorts spans, and joins those that overlap or touch.
pub fn disjoint(spans: impl IntoIterator<Item = TimeSpan>) -> Vec<TimeSpan> {
    let mut spans: Vec<TimeSpan> = spans.into_iter().filter(|span| !span.is_empty()).collect();
    spans.sort_unstable();
    spans.dedup_by(|later, earlier| {
        let is_joined = later.first <= earlier.last.saturating_add(1);
        if is_joined {
            *earlier = earlier.hull(*later);
        }
        is_joined
    });
    spans
}

/// `holes` must be sorted and disjoint.
pub fn subtract(spans: &[TimeSpan], holes: &[TimeSpan]) -> Vec<TimeSpan> {
    spans.iter().flat_map(|span| span.subtract(holes)).collect()
}

pub fn intersect<'a>(
    spans: &'a [TimeSpan],
    others: &'a [TimeSpan],
) -> impl Iterator<Item = TimeSpan> + 'a {
    spans
        .iter()
        .flat_map(|span| others.iter().map(|other| span.intersect(*other)))
        .filter(|common| !common.is_empty())
}

#[cfg(test)]
mod tests {
    use OutdatedReason::{
        DeletesUnknown, NotComputed, ResultChanged, SourceDeleted, SourceExpired,
    };

    use super::*;

    /// Copies each time from the policy `raw` to the policy `archive`, at once.
    struct Copier;

    impl Dependence for Copier {
        fn reading(&self, delete: &PastDelete) -> Option<TimeSpan> {
            delete.concerns("d", "raw", None).then_some(delete.times)
        }

        fn writing(&self, delete: &PastDelete) -> Option<TimeSpan> {
            delete
                .concerns("d", "archive", None)
                .then_some(delete.times)
        }

        fn last_due_before(&self, time_ns: i64) -> i64 {
            time_ns - 1
        }
    }

    fn delete(kind: DeleteKind, policy: &str, (first, last): (i64, i64), at_ns: i64) -> PastDelete {
        PastDelete {
            database: "d".into(),
            policy: Some(policy.into()),
            measurement: None,
            times: TimeSpan::new(first, last),
            at_ns,
            kind,
            series: None,
        }
    }

    /// The refused parts of the times from 0 to 99, for a job that was created at 30 on a node that began at 20.
    fn refused(
        deletes: &[PastDelete],
        backfills: &[((i64, i64), i64)],
    ) -> Vec<(i64, i64, OutdatedReason)> {
        let history = History {
            deletes: deletes.iter().collect(),
            deletes_known_since_ns: 20,
            computed_from: 30,
            intact_from: 5,
            backfills: backfills
                .iter()
                .map(|((first, last), at)| (TimeSpan::new(*first, *last), *at))
                .collect(),
            flaw: None,
        };

        let parts = history.decide(&[TimeSpan::new(0, 99)], &Copier);
        assert_eq!(
            disjoint(parts.iter().map(|part| part.0)),
            [TimeSpan::new(0, 99)]
        );
        parts
            .into_iter()
            .filter_map(|(times, reason)| Some((times.first, times.last, reason?)))
            .collect()
    }

    #[test]
    fn backfill_outweighs_the_creation_of_the_job_and_its_policy_but_neither_expiry_nor_a_delete() {
        let deletes = [
            delete(DeleteKind::NewPolicy, "raw", (i64::MIN, i64::MAX), 25),
            delete(DeleteKind::Delete, "raw", (12, 13), 35),
        ];

        assert_eq!(
            refused(&deletes, &[]),
            [(0, 4, SourceExpired), (5, 29, NotComputed)]
        );
        assert_eq!(
            refused(&deletes, &[((0, 39), 40)]),
            [(0, 4, SourceExpired), (12, 13, SourceDeleted)]
        );
    }

    #[test]
    fn backfill_from_before_the_log_of_deletes_vouches_for_nothing_that_is_older_than_the_log() {
        assert_eq!(
            refused(&[], &[((5, 29), 10)]),
            [(0, 4, SourceExpired), (5, 19, DeletesUnknown)]
        );
    }

    #[test]
    fn delete_blocks_only_what_was_computed_before_it_and_a_correction_only_its_own_results() {
        let deletes = [
            delete(DeleteKind::Delete, "raw", (40, 49), 45),
            delete(DeleteKind::Correction, "raw", (50, 59), 90),
            delete(DeleteKind::Correction, "archive", (60, 61), 90),
            delete(DeleteKind::Delete, "archive", (70, 71), 80),
        ];

        let parts = refused(&deletes, &[((60, 79), 85)]);

        assert_eq!(
            parts[2..],
            [(40, 44, SourceDeleted), (60, 61, ResultChanged)]
        );
    }
}
