//! Decides which runs of tasks start now.
//!
//! A task has one run at a time, and every scheduled time gets its own run, because a script's ranges are relative to
//! `now()`. Runs that are late start in the order in which they were due.

use flux::BucketRef;
use storage::{RequestedRun, Task};

use super::option::OptionError;
use super::times::RunTimes;

/// Skipped runs are counted one by one, so the count ends here.
const MAX_COUNTED_RUNS: usize = 10_000;

/// What the scheduler knows of a task. Times are in nanoseconds since 1970.
#[derive(Debug, Default)]
pub struct TaskState {
    is_active: bool,
    /// `None` if the task is inactive, or its schedule is invalid.
    times: Option<RunTimes>,
    offset_ns: i64,
    reads: Vec<BucketRef>,
    writes: Vec<BucketRef>,
    /// The stored `latest_completed_ns` from which `next_ns` was computed.
    completed_ns: Option<i64>,
    next_ns: Option<i64>,
    requested: Option<RequestedRun>,
    /// When the run in progress began.
    pub running_since_ns: Option<i64>,
    /// True while the next scheduled run waits for its retry.
    pub is_backing_off: bool,
    /// True if the last run could not be stored. Requested runs then wait for the retry too.
    pub is_unsaved: bool,
}

/// A run that may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedRun {
    pub scheduled_for_ns: i64,
    pub request: Option<RequestedRun>,
    /// The number of earlier runs that are left out.
    pub skipped: u64,
}

/// The scheduled time of a task's next run, which is in the past while the task is late.
#[must_use]
pub fn next_run_ns(task: &Task) -> Option<i64> {
    run_times(task).ok()??.after(task.latest_completed_ns)
}

/// Why a task's last run failed, or why it cannot run. A migration stores tasks without checking them.
#[must_use]
pub fn last_error(task: &Task) -> Option<String> {
    let invalid = run_times(task).err().map(|error| error.to_string());
    invalid.or_else(|| task.finished.last()?.error.clone())
}

/// `None` if the task is inactive.
fn run_times(task: &Task) -> Result<Option<RunTimes>, OptionError> {
    let definition = &task.definition;
    let times = definition
        .is_active
        .then(|| RunTimes::parse(&definition.schedule));
    times.transpose()
}

impl TaskState {
    /// Compiles the script to find its buckets. If that fails, so will its runs.
    pub fn new(task: &Task, now_ns: i64) -> Self {
        let plan = flux::compile(&task.definition.flux, &flux::Options::new(now_ns));
        let buckets = plan.map(|plan| (plan.reads().to_vec(), plan.writes().to_vec()));
        let (reads, writes) = buckets.unwrap_or_default();
        Self {
            is_active: task.definition.is_active,
            times: run_times(task).ok().flatten(),
            offset_ns: task.definition.offset_ns,
            reads,
            writes,
            ..Self::default()
        }
    }

    /// Returns true if the task is active, and has failed or cannot run at all.
    pub fn is_failing(&self, has_failed: bool) -> bool {
        self.is_active && (has_failed || self.times.is_none())
    }

    /// Follows the stored progress of the task.
    pub fn update(&mut self, completed_ns: i64, requested: Option<RequestedRun>, now_ns: i64) {
        self.requested = requested;
        if self.completed_ns.replace(completed_ns) != Some(completed_ns) {
            // A run in the future comes from a wrong clock, unless a negative offset explains it.
            let after_ns = completed_ns.min(now_ns.saturating_sub(self.offset_ns.min(0)));
            self.next_ns = self.times.as_ref().and_then(|times| times.after(after_ns));
        }
    }

    /// When the next scheduled run is due.
    pub fn due_ns(&self) -> Option<i64> {
        Some(self.next_ns?.saturating_add(self.offset_ns))
    }

    /// Returns true if a punctual run at `due_ns` would have seen results that this task has yet to write.
    fn holds_back(&self, reader: &Self, due_ns: i64) -> bool {
        self.due_ns().is_some_and(|own_ns| own_ns < due_ns)
            && self
                .running_since_ns
                .is_none_or(|since_ns| since_ns > due_ns)
            && !self.is_backing_off
            && self
                .writes
                .iter()
                .any(|bucket| reader.reads.contains(bucket))
    }

    /// Returns the scheduled run that is due at `now_ns`. Missed runs are left out if they are older than
    /// `catch_up_ns`, except for the latest.
    fn scheduled_run(&self, now_ns: i64, catch_up_ns: i64) -> Option<PlannedRun> {
        let (times, next_ns) = (self.times.as_ref()?, self.next_ns?);
        let newest_ns = now_ns.saturating_sub(self.offset_ns);
        let oldest_ns = newest_ns.saturating_sub(catch_up_ns);
        let mut scheduled_for_ns = next_ns;
        if next_ns < oldest_ns {
            let first_ns = times.after(oldest_ns - 1).filter(|ns| *ns <= newest_ns);
            scheduled_for_ns = first_ns.or_else(|| times.latest(newest_ns))?;
        }
        let missed = std::iter::successors(Some(next_ns), |ns| times.after(*ns));
        let skipped = missed.take_while(|ns| *ns < scheduled_for_ns);
        Some(PlannedRun {
            scheduled_for_ns,
            request: None,
            skipped: skipped.take(MAX_COUNTED_RUNS).count() as u64,
        })
    }
}

/// Returns up to `slots` runs that were due by `ready_ns`, each with the index of its task.
pub fn plan(
    tasks: &[&TaskState],
    ready_ns: i64,
    catch_up_ns: i64,
    slots: usize,
) -> Vec<(usize, PlannedRun)> {
    let mut candidates = Vec::new();
    for (index, task) in tasks.iter().enumerate() {
        let scheduled = task.due_ns().filter(|_| !task.is_backing_off);
        let scheduled = scheduled.map(|due_ns| (due_ns, index, None));
        let requested = task
            .requested
            .filter(|_| !(task.is_backing_off && task.is_unsaved));
        let requested = requested.map(|run| (run.requested_ns, index, Some(run)));
        let runs = scheduled.into_iter().chain(requested);
        let first = runs.min_by_key(|(due_ns, ..)| *due_ns);
        let is_idle = task.running_since_ns.is_none();
        candidates.extend(first.filter(|(due_ns, ..)| is_idle && *due_ns <= ready_ns));
    }
    candidates.sort_by_key(|(due_ns, ..)| *due_ns);
    let runs = candidates
        .into_iter()
        .filter_map(|(due_ns, index, request)| {
            let task = tasks[index];
            let run = match request {
                Some(RequestedRun {
                    scheduled_for_ns, ..
                }) => PlannedRun {
                    scheduled_for_ns,
                    request,
                    skipped: 0,
                },
                None if tasks.iter().any(|other| other.holds_back(task, due_ns)) => return None,
                None => task.scheduled_run(ready_ns, catch_up_ns)?,
            };
            Some((index, run))
        });
    runs.take(slots).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use storage::{TaskChange, TaskDefinition, TaskOwner, TaskSchedule};

    use super::super::times::SECOND_NS;
    use super::*;

    /// A task that reads the bucket `level` and writes the next one. Its last run was for the time 0.
    fn task(every: i64, offset: i64, level: usize) -> TaskState {
        let bucket = |level: usize| vec![BucketRef::Name(level.to_string())];
        let mut task = TaskState {
            times: Some(RunTimes::Seconds(every)),
            offset_ns: offset * SECOND_NS,
            reads: bucket(level),
            writes: bucket(level + 1),
            ..TaskState::default()
        };
        task.update(0, None, 0);
        task
    }

    /// The scheduled second and the number of skipped runs of what starts at a second.
    fn started(tasks: &[&TaskState], now: i64, catch_up: i64) -> Vec<(i64, u64)> {
        let runs = plan(tasks, now * SECOND_NS, catch_up * SECOND_NS, 9).into_iter();
        runs.map(|(_, run)| (run.scheduled_for_ns / SECOND_NS, run.skipped))
            .collect()
    }

    #[test]
    fn offset_delays_a_run_but_not_its_scheduled_time() {
        let task = task(60, 10, 0);
        assert_eq!(started(&[&task], 69, 600), []);
        assert_eq!(started(&[&task], 70, 600), [(60, 0)]);
    }

    #[test]
    fn old_runs_are_skipped_except_for_the_latest() {
        let task = task(60, 0, 0);
        assert_eq!(started(&[&task], 600, 600), [(60, 0)]);
        assert_eq!(started(&[&task], 600, 300), [(300, 4)]);
        assert_eq!(started(&[&task], 650, 10), [(600, 9)]);
    }

    #[test]
    fn last_run_in_the_future_does_not_stop_a_task() {
        let mut task = task(60, 0, 0);
        for now in [100, 130] {
            task.update(9000 * SECOND_NS, None, now * SECOND_NS);
        }
        assert_eq!(started(&[&task], 130, 600), [(120, 0)]);
    }

    #[test]
    fn task_makes_up_only_for_the_time_in_which_it_had_its_schedule_and_was_active() {
        let definition = |every: &str, is_active| TaskDefinition {
            flux: String::new(),
            name: String::new(),
            schedule: TaskSchedule::Every(every.into()),
            offset_ns: 0,
            description: String::new(),
            is_active,
            owner: TaskOwner::Server,
        };
        for (every, was_active, next) in [("1m", true, 60), ("1m", false, 660), ("1h", true, 660)] {
            let create = TaskChange::Create {
                definition: definition(every, was_active),
                created_ns: 0,
                latest_completed_ns: 0,
            };
            let update = TaskChange::Update {
                definition: definition("1m", true),
                revision: 0,
                updated_ns: 610 * SECOND_NS,
            };
            let task = update
                .apply(1, create.apply(1, None, 0).unwrap(), 1)
                .unwrap();
            assert_eq!(next_run_ns(task.as_ref().unwrap()), Some(next * SECOND_NS));
            assert!(update.apply(1, task, 1).is_err(), "the revision has passed");
        }
    }

    #[test]
    fn failing_or_slow_task_does_not_stop_its_readers() {
        let (mut writer, reader) = (task(10, 0, 0), task(60, 0, 1));
        assert_eq!(started(&[&writer, &reader], 100, 600), [(10, 0)]);
        writer.running_since_ns = Some(10 * SECOND_NS);
        assert_eq!(started(&[&writer, &reader], 100, 600), [(60, 0)]);
        (writer.running_since_ns, writer.is_backing_off) = (None, true);
        assert_eq!(started(&[&writer, &reader], 100, 600), [(60, 0)]);
    }

    proptest! {
        /// Runs end in a random order. Each task reads the results of the one before it.
        #[test]
        fn catching_up_makes_every_run_once_and_after_those_that_it_reads(
            schedules in prop::collection::vec((prop::sample::select(vec![5, 10, 30, 60]), 0..9_i64), 1..5),
            choices in prop::collection::vec(0..60_usize, 1..20),
            slots in 1..4_usize,
        ) {
            let now_ns = 200 * SECOND_NS + 1;
            let tasks = schedules.iter().enumerate();
            let mut tasks: Vec<_> = tasks.map(|(level, (every, offset))| task(*every, *offset, level)).collect();
            let expected = |index: usize, due_before: i64| -> Vec<i64> {
                let (every, offset) = schedules[index];
                (1..).map(|count| count * every).take_while(|time| time + offset < due_before).collect()
            };
            let (mut running, mut done) = (Vec::new(), vec![Vec::new(); tasks.len()]);
            for choice in choices.iter().cycle() {
                let states: Vec<_> = tasks.iter().collect();
                for (index, run) in plan(&states, now_ns, i64::MAX, slots - running.len()) {
                    if let Some(writer) = index.checked_sub(1) {
                        prop_assert!(done[writer].starts_with(&expected(writer, run.scheduled_for_ns / SECOND_NS + schedules[index].1)));
                    }
                    tasks[index].running_since_ns = Some(now_ns);
                    running.push((index, run.scheduled_for_ns));
                }
                if running.is_empty() {
                    break;
                }
                let (index, time_ns) = running.swap_remove(choice % running.len());
                tasks[index].running_since_ns = None;
                tasks[index].update(time_ns, None, now_ns);
                done[index].push(time_ns / SECOND_NS);
            }
            for (index, done) in done.iter().enumerate() {
                prop_assert_eq!(done, &expected(index, 201));
            }
        }
    }
}
