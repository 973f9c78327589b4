//! Checks and applies the changes of tasks that clients ask for. The routes check the rights on the tasks themselves.
//!
//! A task runs with the rights of its owner, so a change must not let a client use rights that it lacks:
//!
//! - A client that sends a new script becomes the owner.
//! - A client that changes the name or the schedule of another owner's task needs the rights on the script's buckets.
//!   If the script sends or reads secrets, it must be an admin, for activating the task as well.
//! - A requested run has only the rights that the requester shares with the owner.
//!
//! The errors and warnings of runs can quote what the owner may read, so not every client gets their text.

use std::cell::LazyCell;
use std::sync::Arc;

use auth::{Authenticator, Identity, generate_id};
use change_log::Actor;
use flux::Access;
use points::calendar::rfc3339;
use replication::{ReplicationError, SchemaChanger};
use services::statements::{FluxError, NotificationSettings, QueryService, check_secret_right};
use storage::{
    Action, Engine, FinishedRun, RequestedRun, ResourceType, SchemaChange, Task, TaskChange,
    TaskDefinition, TaskOwner, TaskSchedule,
};
use task_script::{
    OptionPatch, SECOND_NS, ScriptBuckets, ScriptError, TaskFeatures, run_times,
    seems_to_read_its_results,
};

use super::kept_sources::KeptSources;

/// The error of a run that a client has canceled.
pub const CANCELED: &str = "the run was canceled";

/// Stands for an error or a warning that the client may not read.
const HIDDEN: &str = "only the task's owner, and those who may read its buckets, can see this message; after a change of the task, \
     only an admin can";

/// Returns true if a client may read whatever any script can quote.
fn may_read_any_message(identity: &Identity) -> bool {
    identity.is_admin()
        || (identity.can_manage(Action::Read, ResourceType::Buckets, None)
            && check_secret_right(identity).is_ok())
}

/// Why a request about a task is refused.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    #[error("task not found")]
    NotFound,
    #[error("{0}")]
    Script(#[from] ScriptError),
    #[error("the task is inactive: set its status to active first")]
    Inactive,
    #[error(
        "the points of the latest run have begun to expire, so a new run would replace its results with those of a part; \
         to run it all the same, request it with {{\"scheduledFor\": \"{}\"}}",
        rfc3339(*.0)
    )]
    LatestRunExpired(i64),
    #[error("this node runs no tasks: set continuous_queries.enabled = true")]
    Disabled,
    #[error("a task needs an owner: create an administrator, and sign in")]
    NoOwner,
    #[error("{0}")]
    Bucket(#[from] FluxError),
    #[error(
        "the script finds buckets while it runs, so only its owner or a client with rights on all buckets may change its name or schedule"
    )]
    UnknownBuckets,
    #[error(
        "the script sends requests, reads secrets or is an alert, so only its owner or an administrator may activate it, or change its name or schedule"
    )]
    OnlyOwner,
    #[error(
        "the script sends requests, but this node allows none: add the receiver to notifications.allowed_origins"
    )]
    NoOrigins,
    #[error("{0}")]
    Change(#[from] ReplicationError),
}

/// The values that a client sets. Those that are absent stay as they are.
#[derive(Debug, Clone, Default)]
pub struct TaskPatch {
    pub flux: Option<String>,
    pub option: OptionPatch,
    pub description: Option<String>,
    pub is_active: Option<bool>,
    /// Makes the client the owner, also without a new script.
    pub takes_over: bool,
}

/// Reads and changes tasks. Cheap to clone. Changes block the calling thread.
#[derive(Clone)]
pub struct TaskService {
    pub engine: Arc<Engine>,
    pub changes: SchemaChanger,
    pub queries: QueryService,
    pub authenticator: Arc<Authenticator>,
    /// `continuous_queries.enabled`.
    pub is_enabled: bool,
    pub notifications: Arc<NotificationSettings>,
}

impl TaskService {
    /// Returns a copy of a task.
    ///
    /// # Errors
    /// When there is no such task.
    pub fn get(&self, id: u64) -> Result<Task, TaskError> {
        let task = self
            .engine
            .with_schema(|schema| schema.organization.tasks.get(&id).cloned());
        task.ok_or(TaskError::NotFound)
    }

    /// Returns a task without the errors and warnings that `identity` may not read.
    #[must_use]
    pub fn visible_to(&self, identity: &Identity, mut task: Task) -> Task {
        // Asked at most once, since it may have to parse the script.
        let may_read_present = LazyCell::new(|| self.may_read_messages(identity, &task.definition));
        let may_read_any = may_read_any_message(identity);

        for run in &mut task.finished {
            let error = run.error.as_mut().filter(|error| *error != CANCELED);
            let warning = run
                .report
                .as_mut()
                .and_then(|report| report.warning.as_mut());

            // An earlier run may have had another script and owner. The time of the update has only whole seconds.
            let is_earlier = task
                .updated_ns
                .is_some_and(|updated_ns| run.started_ns < updated_ns + SECOND_NS);
            for message in error.into_iter().chain(warning) {
                if !may_read_any && (is_earlier || !*may_read_present) {
                    HIDDEN.clone_into(message);
                }
            }
        }
        task
    }

    fn may_read_messages(&self, identity: &Identity, task: &TaskDefinition) -> bool {
        if identity.task_owner().as_ref() == Some(&task.owner) {
            return true;
        }
        // A run masks the secrets in its error, but not what the script has made of them.
        if TaskFeatures::find(&task.flux).reads_secrets && check_secret_right(identity).is_err() {
            return false;
        }
        if identity.can_manage(Action::Read, ResourceType::Buckets, None) {
            return true;
        }

        ScriptBuckets::find(&task.flux, self.engine.now_ns()).is_ok_and(|buckets| {
            buckets.is_complete
                && [&buckets.reads, &buckets.writes].into_iter().all(|used| {
                    self.queries
                        .check_buckets(identity, used, Access::Read)
                        .is_ok()
                })
        })
    }

    /// Creates a task that runs with the rights of `actor`. It is active unless `patch` says otherwise.
    ///
    /// # Errors
    /// When the script is missing or invalid, or there are too many tasks.
    pub fn create(&self, actor: &Actor, mut patch: TaskPatch) -> Result<Task, TaskError> {
        let blank = TaskDefinition {
            flux: String::new(),
            name: String::new(),
            schedule: TaskSchedule::Every(String::new()),
            offset_ns: 0,
            description: String::new(),
            is_active: true,
            owner: TaskOwner::Server,
        };
        patch.takes_over = true;
        let id = generate_id().0;
        let created_ns = self.current_second_ns();
        let change = TaskChange::Create {
            definition: self.apply_patch(blank, actor.identity(), patch)?,
            created_ns,
            latest_completed_ns: created_ns,
        };
        self.apply(id, change, actor)?;
        self.get(id)
    }

    /// Changes a task. It keeps its owner, unless `actor` gives it a new script or asks to take it over.
    ///
    /// # Errors
    /// When the result is invalid, or the task has changed since it was read.
    pub fn update(&self, actor: &Actor, task: Task, patch: TaskPatch) -> Result<Task, TaskError> {
        let change = TaskChange::Update {
            definition: self.apply_patch(task.definition, actor.identity(), patch)?,
            revision: task.revision,
            updated_ns: self.current_second_ns(),
        };
        self.apply(task.id, change, actor)?;
        self.get(task.id)
    }

    /// Deletes a task with the record of its runs.
    ///
    /// # Errors
    /// When there is no such task.
    pub fn delete(&self, actor: &Actor, id: u64) -> Result<(), TaskError> {
        Ok(self.apply(id, TaskChange::Drop, actor)?)
    }

    /// Requests a run in which `now()` is `scheduled_for_ns`, by default the time of the latest run that was due. It has
    /// the rights that `actor` shares with the task's owner.
    ///
    /// # Errors
    /// When the task or the scheduler is off, `actor` lacks a right, or too many runs are waiting.
    pub fn request_run(
        &self,
        actor: &Actor,
        task: &Task,
        scheduled_for_ns: Option<i64>,
    ) -> Result<RequestedRun, TaskError> {
        if !self.is_enabled {
            return Err(TaskError::Disabled);
        }
        if !task.definition.is_active {
            return Err(TaskError::Inactive);
        }

        let identity = actor.identity();
        let features = TaskFeatures::find(&task.definition.flux);
        let scheduled_for_ns = match scheduled_for_ns {
            Some(time_ns) => time_ns,
            None => self.default_run_ns(task, features)?,
        };
        let run = RequestedRun {
            id: generate_id().0,
            scheduled_for_ns,
            requested_ns: self.engine.now_ns(),
            requester: Some(identity.task_owner().ok_or(TaskError::NoOwner)?),
        };
        self.check_rights(
            identity,
            &ScriptBuckets::find(&task.definition.flux, run.scheduled_for_ns)?,
        )?;
        if features.reads_secrets {
            check_secret_right(identity)?;
        }
        self.apply(task.id, TaskChange::RequestRun(run.clone()), actor)?;
        Ok(run)
    }

    /// The `now()` of a run that is requested without a time. At the present, a range such as `-task.every` would begin
    /// within a window, and replace its result with that of a part. So the latest run that was due is made again.
    ///
    /// That would repeat old news if the task checks or sends, and count points twice if it reads its own results. Such
    /// tasks get the present, and so does one that has not been due, whose owner wants to try it.
    fn default_run_ns(&self, task: &Task, features: TaskFeatures) -> Result<i64, TaskError> {
        let definition = &task.definition;
        let present_ns = self.current_second_ns();
        if features.alerts {
            // A later state would cancel the runs that still wait for their offset.
            return Ok(present_ns.saturating_sub(definition.offset_ns.max(0)));
        }
        if features.checks || features.sends {
            return Ok(present_ns);
        }

        let buckets = ScriptBuckets::find(&definition.flux, present_ns)?;
        if seems_to_read_its_results(&definition.flux, &buckets) {
            return Ok(present_ns);
        }

        let latest_due_ns = run_times(task)
            .map_err(ScriptError::from)?
            .and_then(|times| times.latest(present_ns.saturating_sub(definition.offset_ns)))
            .filter(|time_ns| *time_ns > task.created_ns);
        let Some(due_ns) = latest_due_ns else {
            return Ok(present_ns);
        };

        if KeptSources::of_run(&definition.flux, due_ns).have_expired(None, &self.engine) {
            return Err(TaskError::LatestRunExpired(due_ns));
        }
        Ok(due_ns)
    }

    /// Ends a requested run that is waiting. If it has already begun, it goes on, and its outcome replaces this one.
    ///
    /// # Errors
    /// When the cluster cannot agree on the change now.
    pub fn cancel_run(
        &self,
        actor: &Actor,
        task_id: u64,
        run: &RequestedRun,
    ) -> Result<(), TaskError> {
        let now_ns = self.engine.now_ns();
        let run = FinishedRun {
            id: run.id,
            scheduled_for_ns: run.scheduled_for_ns,
            requested_ns: Some(run.requested_ns),
            started_ns: now_ns,
            finished_ns: now_ns,
            skipped: 0,
            stale_requests: None,
            error: Some(CANCELED.to_string()),
            report: None,
        };
        let change = TaskChange::FinishRuns {
            runs: vec![run],
            completed_ns: None,
        };
        Ok(self.apply(task_id, change, actor)?)
    }

    fn apply(&self, id: u64, change: TaskChange, actor: &Actor) -> Result<(), ReplicationError> {
        apply(id, change, &self.engine, &self.changes, actor)
    }

    /// InfluxDB's times of tasks are whole seconds.
    fn current_second_ns(&self) -> i64 {
        self.engine.now_ns().div_euclid(SECOND_NS) * SECOND_NS
    }

    /// Applies a patch to a definition, checks the script and the client's rights, and decides who owns the result.
    fn apply_patch(
        &self,
        old: TaskDefinition,
        identity: &Identity,
        patch: TaskPatch,
    ) -> Result<TaskDefinition, TaskError> {
        // Clients send the script back with every change, and shells drop its last line break.
        let new_script = patch
            .flux
            .as_ref()
            .filter(|flux| flux.trim() != old.flux.trim());
        let is_only_script =
            patch.flux.is_some() && patch.is_active.is_none() && patch.description.is_none();
        let takes_over = patch.takes_over || new_script.is_some();

        let mut task = TaskDefinition {
            flux: new_script.unwrap_or(&old.flux).clone(),
            description: patch.description.unwrap_or_else(|| old.description.clone()),
            is_active: patch.is_active.unwrap_or(old.is_active),
            ..old.clone()
        };
        if patch.option != OptionPatch::default() {
            task.flux = patch.option.apply(&task.flux).map_err(ScriptError::from)?;
        }

        let needs_rights = takes_over || is_only_script || task.flux != old.flux;
        // It must be possible to describe and to turn off a task that cannot run.
        if !needs_rights && (old.is_active || !task.is_active) {
            return Ok(task);
        }

        let (option, buckets) = task_script::check(&task.flux, self.engine.now_ns())?;
        let features = TaskFeatures::find(&task.flux);
        let is_new = old.flux.is_empty();
        let allows_senders = !self.notifications.allowed_origins.is_empty();
        if features.sends && !allows_senders && (is_new || task.is_active) {
            return Err(TaskError::NoOrigins);
        }

        let client = identity.task_owner().ok_or(TaskError::NoOwner)?;
        let is_steered = task.flux != old.flux || task.is_active && !old.is_active;
        let is_foreign = !takes_over && client != old.owner;
        if features.any() && is_steered && is_foreign && !identity.is_admin() {
            return Err(TaskError::OnlyOwner);
        }

        if takes_over || needs_rights && client == old.owner {
            // Only for the stored script, so that a client cannot probe for buckets with the rights of the previous owner.
            let previous = if task.flux == old.flux {
                Some(&old.owner)
            } else {
                None
            };
            self.check_owner(identity, previous, &buckets)?;
            if features.reads_secrets {
                check_secret_right(identity)?;
            }
            task.owner = client;
        } else if needs_rights {
            self.check_editor(identity, &old.flux, &buckets)?;
        }

        Ok(TaskDefinition {
            name: option.name,
            schedule: option.schedule,
            offset_ns: option.offset_ns,
            ..task
        })
    }

    /// Checks that `identity` may become the owner. As in InfluxDB, a task may be created before its buckets. But a
    /// bucket that the client may not read looks missing too, and taking the task from the `previous` owner would then
    /// stop a task that works.
    fn check_owner(
        &self,
        identity: &Identity,
        previous: Option<&TaskOwner>,
        buckets: &ScriptBuckets,
    ) -> Result<(), FluxError> {
        let could_run = || {
            let owner =
                previous.and_then(|owner| self.authenticator.task_owner_identity(owner).ok());
            owner.is_some_and(|owner| self.check_rights(&owner, buckets).is_ok())
        };
        match self.check_rights(identity, buckets) {
            Err(FluxError::BucketNotFound(_)) if !could_run() => Ok(()),
            result => result,
        }
    }

    /// Checks that `identity` may change the option of another owner's task. A script can read its name and schedule,
    /// so whoever changes them steers the rights of the owner. That needs the rights on the buckets before and after
    /// the change.
    fn check_editor(
        &self,
        identity: &Identity,
        old_script: &str,
        buckets: &ScriptBuckets,
    ) -> Result<(), TaskError> {
        let has_right = |action| identity.can_manage(action, ResourceType::Buckets, None);
        if has_right(Action::Read) && has_right(Action::Write) {
            return Ok(());
        }
        self.check_rights(
            identity,
            &ScriptBuckets::find(old_script, self.engine.now_ns())?,
        )?;
        self.check_rights(identity, buckets)?;
        if !buckets.is_complete {
            return Err(TaskError::UnknownBuckets);
        }
        Ok(())
    }

    fn check_rights(&self, identity: &Identity, buckets: &ScriptBuckets) -> Result<(), FluxError> {
        self.queries
            .check_buckets(identity, &buckets.reads, Access::Read)?;
        self.queries
            .check_buckets(identity, &buckets.writes, Access::Write)
    }
}

/// Applies a change to a task on all nodes. Blocks the calling thread.
pub(super) fn apply(
    id: u64,
    change: TaskChange,
    engine: &Engine,
    changes: &SchemaChanger,
    actor: &Actor,
) -> Result<(), ReplicationError> {
    // A dry run on this node gives a typed error, whereas a cluster reports only its text.
    engine.with_schema(|schema| {
        let tasks = &schema.organization.tasks;
        change.apply(id, tasks.get(&id).cloned(), tasks.len())
    })?;
    changes.apply(&SchemaChange::Task { id, change }, actor)
}
