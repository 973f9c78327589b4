//! Checks and applies the changes of tasks that clients ask for. The routes check the rights on the tasks themselves.

use std::sync::Arc;

use auth::{Authenticator, Identity, generate_id};
use replication::{ReplicationError, SchemaChanger};
use services::statements::{FluxError, FluxRun, QueryService};
use storage::{
    Action, Engine, RequestedRun, ResourceType, SchemaChange, Task, TaskChange, TaskDefinition,
    TaskOwner, TaskSchedule,
};

use super::option::{OptionError, OptionPatch, TaskOption};
use super::times::{RunTimes, SECOND_NS};

/// A task's record is written again after every run.
const MAX_SCRIPT_BYTES: usize = 64 << 10;

/// Why a request about a task is refused.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    #[error("task not found")]
    NotFound,
    #[error("invalid options: {0}")]
    Option(#[from] OptionError),
    #[error("the script of a task may have at most {MAX_SCRIPT_BYTES} bytes")]
    TooLong,
    #[error("the task is inactive: set its status to active first")]
    Inactive,
    #[error("this node runs no tasks: set continuous_queries.enabled = true")]
    Disabled,
    #[error("a task needs an owner: create an administrator, and sign in")]
    NoOwner,
    #[error("{0}")]
    Script(#[from] FluxError),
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
}

impl TaskService {
    /// # Errors
    /// When there is no such task.
    pub fn get(&self, id: u64) -> Result<Task, TaskError> {
        let task = self
            .engine
            .with_schema(|schema| schema.organization.tasks.get(&id).cloned());
        task.ok_or(TaskError::NotFound)
    }

    /// Creates a task that runs with the rights of `identity`. It is active unless `patch` says otherwise.
    ///
    /// # Errors
    /// When the script is missing or invalid, or there are too many tasks.
    pub fn create(&self, identity: &Identity, mut patch: TaskPatch) -> Result<Task, TaskError> {
        let blank = TaskDefinition {
            flux: String::new(),
            name: String::new(),
            schedule: TaskSchedule::Every(String::new()),
            offset_ns: 0,
            description: String::new(),
            is_active: true,
            owner: TaskOwner::Server,
        };
        patch.flux.get_or_insert_default();
        let (id, created_ns) = (generate_id().0, self.current_second_ns());
        let change = TaskChange::Create {
            definition: self.patched(blank, identity, patch)?,
            created_ns,
            latest_completed_ns: created_ns,
        };
        self.apply(id, change)?;
        self.get(id)
    }

    /// Changes a task, which from then on runs with the rights of `identity`, unless that only supervises it.
    ///
    /// # Errors
    /// When the result is invalid, or the task has changed since it was read.
    pub fn update(
        &self,
        identity: &Identity,
        task: Task,
        patch: TaskPatch,
    ) -> Result<Task, TaskError> {
        let change = TaskChange::Update {
            definition: self.patched(task.definition, identity, patch)?,
            revision: task.revision,
            updated_ns: self.current_second_ns(),
        };
        self.apply(task.id, change)?;
        self.get(task.id)
    }

    /// # Errors
    /// When there is no such task.
    pub fn delete(&self, id: u64) -> Result<(), TaskError> {
        Ok(self.apply(id, TaskChange::Drop)?)
    }

    /// Requests a run in which `now()` is `scheduled_for_ns`, by default the present. It has the rights of the task's
    /// owner, so `identity` must be able to use the script's buckets as well.
    ///
    /// # Errors
    /// When the task or the scheduler is off, `identity` lacks a right, or too many runs are waiting.
    pub fn request_run(
        &self,
        identity: &Identity,
        task: &Task,
        scheduled_for_ns: Option<i64>,
    ) -> Result<RequestedRun, TaskError> {
        if !self.is_enabled {
            return Err(TaskError::Disabled);
        }
        if !task.definition.is_active {
            return Err(TaskError::Inactive);
        }
        let run = RequestedRun {
            id: generate_id().0,
            scheduled_for_ns: scheduled_for_ns.unwrap_or_else(|| self.current_second_ns()),
            requested_ns: self.engine.now_ns(),
        };
        self.check_script(identity, &task.definition.flux, run.scheduled_for_ns)?;
        self.apply(task.id, TaskChange::RequestRun(run))?;
        Ok(run)
    }

    pub(super) fn apply(&self, id: u64, change: TaskChange) -> Result<(), ReplicationError> {
        // A cluster reports its refusals only as text.
        self.engine.with_schema(|schema| {
            let tasks = &schema.organization.tasks;
            change.apply(id, tasks.get(&id).cloned(), tasks.len())
        })?;
        self.changes.apply(&SchemaChange::Task { id, change })
    }

    /// InfluxDB's times of tasks are whole seconds.
    fn current_second_ns(&self) -> i64 {
        self.engine.now_ns().div_euclid(SECOND_NS) * SECOND_NS
    }

    /// Returns true if someone with the rights on all buckets changes something other than the script. The task must then
    /// keep its owner: pausing and resuming it would otherwise lend those rights to whoever wrote the script.
    fn only_supervises(
        &self,
        identity: &Identity,
        task: &TaskDefinition,
        patch: &TaskPatch,
    ) -> bool {
        let has_all_buckets = [Action::Read, Action::Write]
            .into_iter()
            .all(|action| identity.can_manage(action, ResourceType::Buckets, None));
        let keeps_script = patch.flux.as_ref().is_none_or(|flux| *flux == task.flux);
        // An empty change has no other purpose than to take the task over.
        let changes_settings = patch.is_active.is_some()
            || patch.description.is_some()
            || patch.option != OptionPatch::default();
        let owner = self.authenticator.identity_of_owner(&task.owner);
        has_all_buckets
            && keeps_script
            && changes_settings
            && matches!(owner, Ok(Identity::User(_)))
    }

    fn patched(
        &self,
        mut task: TaskDefinition,
        identity: &Identity,
        patch: TaskPatch,
    ) -> Result<TaskDefinition, TaskError> {
        let previous_owner = task.owner.clone();
        if !self.only_supervises(identity, &task, &patch) {
            task.owner = identity.task_owner().ok_or(TaskError::NoOwner)?;
        }
        task.is_active = patch.is_active.unwrap_or(task.is_active);
        task.description = patch.description.unwrap_or(task.description);
        // It must be possible to turn off a task that cannot run.
        if !task.is_active && patch.flux.is_none() && patch.option == OptionPatch::default() {
            return Ok(task);
        }
        let keeps_script = patch.flux.as_ref().is_none_or(|flux| *flux == task.flux);
        task.flux = patch.option.apply(&patch.flux.unwrap_or(task.flux))?;
        if task.flux.len() > MAX_SCRIPT_BYTES {
            return Err(TaskError::TooLong);
        }
        let option = TaskOption::parse(&task.flux)?;
        let next_ns = RunTimes::parse(&option.schedule)?.after(self.engine.now_ns());
        let next_ns = next_ns.ok_or(OptionError::Never)?;
        // Only for the stored script, so that a client cannot probe for buckets with the rights of the previous owner.
        let could_run = || {
            let owner = self.authenticator.identity_of_owner(&previous_owner);
            keeps_script
                && owner.is_ok_and(|owner| self.check_script(&owner, &task.flux, next_ns).is_ok())
        };
        match self.check_script(identity, &task.flux, next_ns) {
            Ok(()) => {}
            // As in InfluxDB, a task may be created before its buckets. But a bucket that the client may not read looks
            // missing too, and the change would then stop a task that works.
            Err(FluxError::BucketNotFound(_)) if !could_run() => {}
            Err(error) => return Err(error.into()),
        }
        Ok(TaskDefinition {
            name: option.name,
            schedule: option.schedule,
            offset_ns: option.offset_ns,
            ..task
        })
    }

    fn check_script(
        &self,
        identity: &Identity,
        script: &str,
        now_ns: i64,
    ) -> Result<(), FluxError> {
        self.queries.check_flux(&FluxRun {
            identity,
            script,
            now_ns,
            timeout: None,
            cancelled: &Arc::default(),
        })
    }
}
