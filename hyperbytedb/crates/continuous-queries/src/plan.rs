//! Plans runs. This is a pure function from the state of all queries to the runs that may start.

use std::ops::Range;

use super::order::Order;
use super::schedule::Schedule;

/// The state of a query at planning time. Times are nanoseconds since 1970.
#[derive(Debug, Clone)]
pub struct Candidate {
    pub schedule: Schedule,
    pub created: i64,
    /// The recorded time of the last run; `None` before the first.
    pub last: Option<i64>,
    pub state: State,
    /// The number of failures since the last successful run.
    pub failures: u32,
    /// The time since which all sources still have their points.
    pub kept_since: i64,
    /// Points before this time may have expired before a source's policy was lengthened.
    pub expired_before: i64,
}

/// The execution state of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum State {
    #[default]
    Idle,
    Runs,
    /// The query has failed and waits for its next attempt.
    Rests,
}

/// A run that may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// The time at which the run was due.
    pub due: i64,
    /// The time to record when the run has ended.
    pub noted: i64,
    /// The time range to compute; `None` if no interval has ended.
    pub times: Option<Range<i64>>,
    /// The time range that is skipped for good, because it lies too far back.
    pub skipped: Option<Range<i64>>,
}

/// The result of planning.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// The runs with the indexes of their queries, the earliest due first.
    pub runs: Vec<(usize, Run)>,
    /// The delay of the oldest interval that has ended but is not computed.
    pub lag: i64,
}

/// Plans the runs that may start at `now`. Runs that were due more than `catch_up_max` ago are skipped. A query that
/// reads the output of others waits for them, so that it does not miss late results. It stays at most half of
/// `catch_up_max` behind.
#[must_use]
pub fn plan(queries: &[Candidate], order: &Order, now: i64, catch_up_max: i64) -> Plan {
    let oldest = now.saturating_sub(catch_up_max);
    let patient_until = now.saturating_sub(catch_up_max / 2);
    let pending: Vec<Option<i64>> = queries
        .iter()
        .map(|query| {
            let due = query.due(now, oldest);
            let has_ended = due <= now && query.schedule.range(due, now).is_some();
            has_ended.then_some(due)
        })
        .collect();
    let mut runs: Vec<(usize, Run)> = Vec::new();
    let writers_due = order.least_of_writers(&pending);
    for (at, query) in queries.iter().enumerate() {
        let due = query.due(now, oldest);
        let until = writers_due[at].map_or(now, |due| patient_until.max(due.saturating_sub(1)));
        if query.state != State::Idle || due > until {
            continue;
        }
        let run = query.run(due, until, now);
        if run.times.is_some() || Some(run.noted) != query.last {
            runs.push((at, run));
        }
    }
    runs.sort_by_key(|(_, run)| run.due);
    let first = pending.iter().flatten().min();
    Plan {
        runs,
        lag: first.map_or(0, |due| now - due),
    }
}

impl Candidate {
    /// The time at which the next run is due, which is not much earlier than `oldest`.
    #[must_use]
    pub fn due(&self, now: i64, oldest: i64) -> i64 {
        let created = self.created.min(now);
        match self.last {
            None if created >= oldest => created,
            // The record of the last run is lost.
            None => self.schedule.next(self.schedule.noted(oldest)),
            // The record is in the future, because the clock was wrong. A run now replaces it.
            Some(last) if last > now => now,
            // A record older than the query belongs to an earlier query of the same name. A creation time in the future
            // comes from a wrong clock and is ignored.
            Some(last) => {
                let created = Some(self.created).filter(|created| *created <= now);
                let least = self.schedule.noted(created.unwrap_or(oldest).max(oldest));
                self.schedule.next(last.max(least))
            }
        }
    }

    /// The run that was due at `due`, over the intervals that have ended by `until`.
    fn run(&self, due: i64, until: i64, now: i64) -> Run {
        // After each failure, compute half as much, in case the run was too large.
        let until = due + ((until - due) >> self.failures.min(62));
        let times = self.schedule.range(due, until);
        let readable = times.clone().and_then(|times| self.readable(times, now));
        // If nothing can be computed, the whole range is skipped.
        let computed_from = match (&readable, &times) {
            (Some(readable), _) => Some(readable.start),
            (None, Some(times)) => Some(times.end),
            (None, None) => None,
        };
        Run {
            due,
            noted: self.schedule.noted(until),
            skipped: computed_from.and_then(|from| self.skipped(from)),
            times: readable,
        }
    }

    /// The part of a time range whose points still exist. A result computed from fewer points must not replace the
    /// complete one.
    fn readable(&self, times: Range<i64>, now: i64) -> Option<Range<i64>> {
        let kept = now.saturating_sub(self.kept_since);
        let schedule = &self.schedule;
        let intervals = i64::from(schedule.previous_intervals) + 1;
        let start = if schedule.interval.mean().saturating_mul(intervals) <= kept {
            schedule.first_complete_from(self.kept_since)
        } else if schedule.interval.mean() <= kept {
            schedule.first_from(self.kept_since)
        } else {
            // Such an interval never has all its points. Like InfluxDB, compute it from the existing ones.
            schedule.start_of(self.kept_since)
        };
        // Intervals that had not ended at the last run have no complete result to lose.
        let unfinished = schedule.start_of(self.last.unwrap_or(self.created));
        let intact = schedule
            .first_complete_from(self.expired_before)
            .min(unfinished);
        let readable = times.start.max(start).max(intact)..times.end;
        (!readable.is_empty()).then_some(readable)
    }

    /// The intervals between the last run and `until`.
    fn skipped(&self, until: i64) -> Option<Range<i64>> {
        let since = self.schedule.start_of(self.last?.max(self.created));
        (since < until).then_some(since..until)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use influxql::Period;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::order::Link;

    const SECOND: i64 = 1_000_000_000;
    const MINUTE: i64 = 60 * SECOND;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;

    fn minutely(last: Option<i64>) -> Candidate {
        Candidate {
            schedule: Schedule {
                interval: Period::Fixed(MINUTE),
                offset: 0,
                every: None,
                span: None,
                zone: None,
                previous_intervals: 0,
            },
            created: 0,
            last,
            state: State::Idle,
            failures: 0,
            kept_since: i64::MIN,
            expired_before: i64::MIN,
        }
    }

    /// The second query reads what the first one writes.
    fn chain() -> Order {
        let (writers, readers) = (vec![0], vec![1]);
        Order::from_links(2, vec![Link { writers, readers }])
    }

    fn only(candidate: Candidate, now: i64) -> Option<Run> {
        let mut plan = plan(&[candidate], &Order::default(), now, DAY);
        assert!(plan.runs.len() <= 1);
        plan.runs.pop().map(|(_, run)| run)
    }

    #[test]
    fn a_query_runs_when_it_is_due_and_does_not_already() {
        let ended = 10 * MINUTE + 5 * SECOND;
        let run = only(minutely(Some(9 * MINUTE)), ended).unwrap();
        assert_eq!(run.times, Some(9 * MINUTE..10 * MINUTE));
        assert_eq!((run.noted, run.skipped), (10 * MINUTE, None));
        assert_eq!(only(minutely(Some(10 * MINUTE)), ended), None);
        for state in [State::Runs, State::Rests] {
            let busy = Candidate {
                state,
                ..minutely(Some(9 * MINUTE))
            };
            let plan = plan(&[busy], &Order::default(), ended, DAY);
            assert_eq!((plan.runs.len(), plan.lag), (0, 5 * SECOND));
        }
    }

    #[test]
    fn a_new_query_begins_with_its_creation() {
        let created = Candidate {
            created: 7 * MINUTE + 1,
            ..minutely(None)
        };
        let run = only(created.clone(), 7 * MINUTE + 9 * SECOND).unwrap();
        assert_eq!((run.times, run.noted), (None, 7 * MINUTE));
        // The first planning happened late.
        let run = only(created, 9 * MINUTE).unwrap();
        assert_eq!(run.times, Some(7 * MINUTE..9 * MINUTE));
    }

    #[test]
    fn a_query_that_was_made_while_the_clock_was_ahead_runs_all_the_same() {
        let ahead = |last| Candidate {
            created: 5 * HOUR,
            ..minutely(last)
        };
        let first = only(ahead(None), 7 * MINUTE + 1).unwrap();
        assert_eq!((first.times, first.noted), (None, 7 * MINUTE));
        let next = only(ahead(Some(first.noted)), 8 * MINUTE + 1).unwrap();
        assert_eq!(next.times, Some(7 * MINUTE..8 * MINUTE));
    }

    #[test]
    fn the_record_of_an_older_query_of_that_name_does_not_count() {
        let created = Candidate {
            created: 100 * MINUTE + 1,
            ..minutely(Some(5 * MINUTE))
        };
        let run = only(created, 101 * MINUTE).unwrap();
        assert_eq!(run.times, Some(100 * MINUTE..101 * MINUTE));
        assert_eq!(run.skipped, None);
    }

    #[test]
    fn what_lies_too_far_back_is_left_out_and_told() {
        let now = 3 * DAY;
        let run = only(minutely(Some(DAY)), now).unwrap();
        assert_eq!(run.times, Some(2 * DAY..now));
        assert_eq!(run.skipped, Some(DAY..2 * DAY));
        let lost = only(minutely(None), now).unwrap();
        assert_eq!((lost.times, lost.skipped), (Some(2 * DAY..now), None));
    }

    #[test]
    fn a_week_is_not_too_long_ago_for_a_weekly_query() {
        let mut weekly = minutely(Some(7 * DAY));
        weekly.schedule.interval = Period::Fixed(7 * DAY);
        let run = only(weekly, 14 * DAY + 3).unwrap();
        assert_eq!(run.times, Some(7 * DAY..14 * DAY));
        assert_eq!(run.skipped, None);
    }

    #[test]
    fn a_last_run_of_the_future_is_noted_anew() {
        let run = only(minutely(Some(900 * DAY)), 10 * MINUTE + 5).unwrap();
        assert_eq!((run.times, run.noted), (None, 10 * MINUTE));
    }

    #[test]
    fn what_is_not_whole_any_more_is_left_as_it_is() {
        let kept = |last, kept_since| Candidate {
            kept_since,
            ..minutely(Some(last))
        };
        let now = 20 * HOUR;
        let run = only(kept(0, 17 * HOUR), now).unwrap();
        assert_eq!(run.times, Some(17 * HOUR..now));
        assert_eq!(run.skipped, Some(0..17 * HOUR));
        // With `FOR`, the intervals left out were all computed before.
        let mut long = kept(now - MINUTE, 17 * HOUR);
        long.schedule.span = Some(Period::Fixed(5 * HOUR));
        let run = only(long, now).unwrap();
        assert_eq!((run.times, run.skipped), (Some(17 * HOUR..now), None));
        let mut daily = kept(0, 0);
        daily.schedule.interval = Period::Fixed(DAY);
        let run = only(daily.clone(), DAY + HOUR).unwrap();
        assert_eq!(run.times, Some(0..DAY));
        daily.kept_since = HOUR;
        let run = only(daily.clone(), DAY + HOUR).unwrap();
        assert_eq!((run.times, run.skipped), (None, Some(0..DAY)));
        daily.kept_since = DAY - 2 * HOUR;
        let run = only(daily, DAY + 1).unwrap();
        assert_eq!(
            run.times,
            Some(0..DAY),
            "as in InfluxDB, since the interval is never complete"
        );
    }

    #[test]
    fn resampling_spares_intervals_that_lost_points_before_a_longer_policy() {
        let now = 20 * HOUR;
        let mut query = minutely(Some(now - MINUTE));
        query.schedule.span = Some(Period::Fixed(5 * HOUR));
        query.expired_before = 17 * HOUR + 1;
        let start = |query: &Candidate| only(query.clone(), now).unwrap().times.unwrap().start;
        assert_eq!(start(&query), 17 * HOUR + MINUTE);
        query.schedule.previous_intervals = 1;
        assert_eq!(start(&query), 17 * HOUR + 2 * MINUTE);
        query.expired_before = now;
        assert_eq!(start(&query), now - MINUTE);
    }

    #[test]
    fn a_query_follows_those_that_write_what_it_reads() {
        let now = 10 * MINUTE;
        let reader = |last| minutely(Some(last));
        let places = |queries: &[Candidate]| {
            let runs = plan(queries, &chain(), now, DAY).runs;
            runs.into_iter()
                .map(|(at, run)| (at, run.times.unwrap()))
                .collect::<Vec<_>>()
        };
        let last = now - MINUTE;
        let both = [minutely(Some(last)), reader(last)];
        assert_eq!(places(&both), [(0, last..now)]);
        let first_has_run = [minutely(Some(now)), reader(last)];
        assert_eq!(places(&first_has_run), [(1, last..now)]);
        let first_fails = Candidate {
            state: State::Rests,
            ..minutely(Some(last))
        };
        let reader_is_behind = [first_fails, reader(last - 3 * MINUTE)];
        assert_eq!(places(&reader_is_behind), [(1, last - 3 * MINUTE..last)]);
    }

    #[test]
    fn nobody_waits_for_ever() {
        let now = 9 * DAY;
        let fails = Candidate {
            state: State::Rests,
            ..minutely(Some(0))
        };
        let half = now - DAY / 2;
        let reader = minutely(Some(half - MINUTE));
        let runs = plan(&[fails, reader], &chain(), now, DAY).runs;
        assert_eq!(runs.len(), 1);
        assert_eq!(runs[0].1.times, Some(half - MINUTE..half));
    }

    #[test]
    fn after_a_failure_less_is_tried_at_once() {
        let failed = |failures| Candidate {
            failures,
            ..minutely(Some(0))
        };
        let ends = [0, 1, 2, 10, 99].map(|failures| {
            let run = only(failed(failures), 17 * MINUTE).unwrap();
            assert_eq!(run.noted, run.times.as_ref().unwrap().end);
            run.noted / MINUTE
        });
        assert_eq!(ends, [17, 9, 5, 1, 1]);
    }

    /// A simulation with a clock and two queries, the second of which reads the output of the first.
    struct World {
        now: i64,
        queries: [Candidate; 2],
        running: [Option<Run>; 2],
        /// For each query, the number of source points of each interval at its last computation, by start time. The
        /// first query writes one point per interval.
        points: [BTreeMap<i64, usize>; 2],
    }

    impl World {
        /// Ends the running queries, with success or failure, and starts those that are due.
        fn look(&mut self, succeeds: [bool; 2]) {
            for at in [0, 1] {
                let Some(run) = self.running[at].take() else {
                    continue;
                };
                let query = &mut self.queries[at];
                query.state = State::Idle;
                if !succeeds[at] {
                    query.failures += 1;
                    continue;
                }
                query.failures = 0;
                self.over(at, &run);
            }
            for (at, run) in plan(&self.queries, &chain(), self.now, 3650 * DAY).runs {
                if run.times.is_none() {
                    self.over(at, &run);
                    continue;
                }
                self.queries[at].state = State::Runs;
                self.running[at] = Some(run);
            }
        }

        fn over(&mut self, at: usize, run: &Run) {
            assert_eq!(run.skipped, None);
            self.queries[at].last = Some(run.noted);
            let Some(times) = run.times.clone() else {
                return;
            };
            let schedule = self.queries[at].schedule;
            let mut start = times.start;
            while start < times.end {
                let end = schedule.first_from(start + 1);
                let found = match at {
                    0 => 1,
                    _ => self.points[0].range(start..end).count(),
                };
                self.points[at].insert(start, found);
                start = end;
            }
        }
    }

    proptest! {
        #[test]
        fn nothing_is_missing_whatever_fails(
            (minutes, times) in (1..6_i64, 1..5_usize),
            created in 0..100_000_i64,
            looks in vec((1..900_i64, any::<[bool; 2]>()), 1..60),
        ) {
            let mut queries = [minutely(None), minutely(None)];
            queries[0].schedule.interval = Period::Fixed(minutes * MINUTE);
            queries[1].schedule.interval = Period::Fixed(minutes * times as i64 * MINUTE);
            let created = DAY + created * SECOND;
            queries.iter_mut().for_each(|query| query.created = created);
            let first = queries[1].schedule.first_from(created);
            let mut world = World {
                now: created,
                queries,
                running: [None, None],
                points: Default::default(),
            };
            for (seconds, succeeds) in looks {
                world.now += seconds * SECOND;
                world.look(succeeds);
            }
            // From here on, every run succeeds.
            for _ in 0..200 {
                world.look([true, true]);
            }
            let schedule = world.queries[1].schedule;
            let mut start = first;
            while start + schedule.interval.mean() <= world.now {
                prop_assert_eq!(world.points[1].get(&start), Some(&times), "from {}", start);
                start += schedule.interval.mean();
            }
        }
    }
}
