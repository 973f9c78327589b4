//! What the script of a Flux task must look like, and when the task runs. The API and the migration share these checks.
//!
//! - `option` reads and rewrites a script's `option task`.
//! - `own_results` guesses whether a script reads what it writes.
//! - `times` computes the times of a schedule.
//! - `varying` finds out whether a second run would overwrite the points of the first.

mod option;
mod own_results;
mod times;
mod varying;

use flux::BucketRef;
pub use flux::TaskFeatures;
use flux_syntax::Statement;
use storage::{Organization, Task};

pub use option::{OptionError, OptionPatch, TaskOption, format_offset};
pub use own_results::seems_to_read_its_results;
pub use times::{CatchUp, RunTimes, SECOND_NS};
pub use varying::VaryingColumns;

/// Scripts must be small, because a task's record is written again after every run.
const MAX_SCRIPT_BYTES: usize = 64 << 10;
/// The functions that let a script choose further buckets while it runs.
const READING_FUNCTIONS: [&str; 2] = ["findColumn", "findRecord"];

/// Why a script cannot run as a task.
#[derive(Debug, thiserror::Error)]
pub enum ScriptError {
    #[error("invalid options: {0}")]
    Option(#[from] OptionError),
    #[error("the script of a task may have at most {MAX_SCRIPT_BYTES} bytes")]
    TooLong,
    #[error("{0}")]
    Flux(String),
}

/// The buckets that a script names.
#[derive(Debug, Default)]
pub struct ScriptBuckets {
    pub reads: Vec<BucketRef>,
    pub writes: Vec<BucketRef>,
    /// Like `reads`, without a bucket that only holds the state of an alert.
    pub sources: Vec<BucketRef>,
    /// Like `writes`, without a bucket that only holds the state of an alert.
    pub targets: Vec<BucketRef>,
    /// False if the script may choose further buckets while it runs. This is a search of its text, so a comment that
    /// names such a function counts too.
    pub is_complete: bool,
    /// The earliest time that it reads, if that is known before it runs.
    pub read_from_ns: Option<i64>,
}

impl ScriptBuckets {
    /// Compiles a script in which `now()` is `now_ns`.
    ///
    /// # Errors
    /// When it cannot be compiled.
    pub fn find(script: &str, now_ns: i64) -> Result<Self, ScriptError> {
        let mut buckets = Self {
            is_complete: !READING_FUNCTIONS.iter().any(|name| script.contains(name)),
            ..Self::default()
        };
        match flux::compile(script, &flux::Options::new(now_ns)) {
            Ok(plan) => {
                buckets.reads = plan.reads().to_vec();
                buckets.writes = plan.writes().to_vec();
                buckets.sources = plan.sources().to_vec();
                buckets.targets = plan.targets().to_vec();
                buckets.read_from_ns = plan.read_from_ns();
            }
            Err(_) if is_placeholder(script) => {}
            Err(error) => return Err(ScriptError::Flux(error.to_string())),
        }
        Ok(buckets)
    }
}

/// Returns true for a script that has only options and `yield now()`. InfluxDB only parses a new task. Scrutiny's guide
/// relies on that to reserve tasks with this script, which the application replaces later.
fn is_placeholder(source: &str) -> bool {
    flux_syntax::parse(source).is_ok_and(|script| {
        let texts = script
            .statements
            .iter()
            .filter_map(|statement| match statement {
                Statement::Option { .. } => None,
                Statement::Variable(_) => Some(""),
                Statement::Expr(expr) => source.get(expr.span.range()),
            });
        texts.eq(["yield", "now()"])
    })
}

/// Checks that a script can be a task at `now_ns`, and returns its option and its buckets.
///
/// # Errors
/// When it is too long, has no valid `option task`, or cannot be compiled.
pub fn check(script: &str, now_ns: i64) -> Result<(TaskOption, ScriptBuckets), ScriptError> {
    if script.len() > MAX_SCRIPT_BYTES {
        return Err(ScriptError::TooLong);
    }
    let option = TaskOption::parse(script)?;
    let next_ns = RunTimes::parse(&option.schedule)?.after(now_ns);
    let buckets = ScriptBuckets::find(script, next_ns.ok_or(OptionError::Never)?)?;
    Ok((option, buckets))
}

/// The schedule of a task; `None` if it is inactive.
///
/// # Errors
/// When the schedule is invalid. Earlier versions migrated tasks without checking them.
pub fn run_times(task: &Task) -> Result<Option<RunTimes>, OptionError> {
    let definition = &task.definition;
    let times = definition
        .is_active
        .then(|| RunTimes::parse(&definition.schedule));
    times.transpose()
}

/// The scheduled time of a task's next run, which is in the past while the task is late.
#[must_use]
pub fn next_run_ns(task: &Task) -> Option<i64> {
    run_times(task).ok()??.after(task.latest_completed_ns)
}

/// Makes the tasks that send inactive, and returns the ids of those that were active. A restored node may be a copy,
/// which must not notify anybody.
pub fn deactivate_senders(organization: &mut Organization) -> Vec<u64> {
    let mut deactivated = Vec::new();
    for task in organization.tasks.values_mut() {
        if task.definition.is_active && TaskFeatures::find(&task.definition.flux).sends {
            task.definition.is_active = false;
            deactivated.push(task.id);
        }
    }
    deactivated
}

/// Why a task's last run failed, or why it cannot run.
#[must_use]
pub fn last_error(task: &Task) -> Option<String> {
    let invalid = run_times(task).err().map(|error| error.to_string());
    invalid.or_else(|| task.finished.last()?.error.clone())
}

#[cfg(test)]
mod tests {
    use storage::{RequestedRun, TaskChange, TaskDefinition, TaskOwner, TaskSchedule};

    use super::*;

    #[test]
    fn placeholder_is_accepted_but_no_other_script_without_tables() {
        let is_valid = |rest| {
            check(
                &format!("option task = {{name: \"a\", every: 1y}} \n{rest}"),
                0,
            )
            .is_ok()
        };
        assert!(is_valid("yield now()"));
        for rest in ["", "now()", "x = from(bucket: \"a\") yield now()"] {
            assert!(!is_valid(rest), "{rest}");
        }
    }

    #[test]
    fn requested_run_of_an_earlier_version_has_no_requester() {
        let earlier = r#"{"id":1,"scheduled_for_ns":2,"requested_ns":3}"#;
        let run: RequestedRun = serde_json::from_str(earlier).unwrap();
        assert_eq!(run.requester, None);
        assert_eq!(serde_json::to_string(&run).unwrap(), earlier);
    }

    #[test]
    fn task_of_an_earlier_version_has_no_reports_and_is_stored_unchanged() {
        let earlier = include_str!("../tests/fixtures/task-without-reports.json").trim();
        let task: Task = serde_json::from_str(earlier).unwrap();
        assert_eq!(task.finished.len(), 2);
        assert_eq!(task.last_run_with_lost_requests(), None);
        assert_eq!(serde_json::to_string(&task).unwrap(), earlier);
    }

    #[test]
    fn alert_of_an_earlier_version_has_no_sequence_and_is_stored_unchanged() {
        let earlier = include_str!("../tests/fixtures/alert-without-sequence.json").trim();
        let task: Task = serde_json::from_str(earlier).unwrap();
        assert!(task.last_run_with_lost_requests().is_some());
        assert_eq!(task.latest_alert_report(), None);
        assert_eq!(serde_json::to_string(&task).unwrap(), earlier);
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
}
