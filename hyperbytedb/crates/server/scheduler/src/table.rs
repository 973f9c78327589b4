//! The jobs of one kind, kept in step with the schema.
//!
//! A job keeps its state for as long as its id stays in the schema. Otherwise its entry is dropped, which stops its
//! run.

use std::collections::HashMap;
use std::time::Duration;

use storage::Engine;
use tokio::task::AbortHandle;

use crate::job::{Job, JobContext, RunAttempts};
use crate::order::DependencyOrder;
use crate::turns::SlotUsage;

/// A job with the scheduler's state for it.
pub struct JobEntry<J: Job> {
    pub id: J::Id,
    pub job: J,
    pub attempts: RunAttempts,
    pub slot_usage: SlotUsage,
    pub run: Option<RunHandle>,
}

/// A run in progress. Dropping this stops it.
pub struct RunHandle(pub AbortHandle);

impl Drop for RunHandle {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The jobs of one kind and the dependencies between them.
pub struct JobTable<J: Job> {
    /// The ids of all jobs, including those that never run.
    ids: Vec<J::Id>,
    /// The index in `entries` of each job that can run.
    indexes: HashMap<J::Id, usize>,
    /// The jobs that can run, in the order of [`Job::changed_ids`].
    pub entries: Vec<JobEntry<J>>,
    /// The dependencies between `entries`.
    pub order: DependencyOrder,
    /// The jobs that never run, with the reason.
    pub idle: Vec<(J::Id, String)>,
}

impl<J: Job> Default for JobTable<J> {
    fn default() -> Self {
        Self {
            ids: Vec::new(),
            indexes: HashMap::new(),
            entries: Vec::new(),
            order: DependencyOrder::default(),
            idle: Vec::new(),
        }
    }
}

impl<J: Job> JobTable<J> {
    /// Adds and removes jobs as the schema says. The schema is locked only to compare and copy, not to parse.
    pub fn reload(&mut self, engine: &Engine) {
        if let Some(ids) = engine.with_schema(|schema| J::changed_ids(&self.ids, schema)) {
            self.replace(ids);
            self.find_dependencies();
        }
    }

    /// Calls [`Job::refresh`] for each job.
    pub fn refresh(&mut self, context: &JobContext, uptime: Duration) {
        let mut has_changed = false;
        for entry in &mut self.entries {
            has_changed |= entry.job.refresh(&mut entry.attempts, context, uptime);
        }

        if has_changed {
            self.find_dependencies();
        }
    }

    fn find_dependencies(&mut self) {
        let usages: Vec<_> = self.entries.iter().map(|entry| entry.job.usage()).collect();
        self.order = DependencyOrder::new(&usages);
        self.order.keeps_cycles = !J::RUNS_AFTER_WRITERS;
    }

    /// Rebuilds the table for a new list of ids, keeping the entries of those that remain.
    fn replace(&mut self, ids: Vec<J::Id>) {
        let mut previous: Vec<_> = self.entries.drain(..).map(Some).collect();
        let previous_indexes = std::mem::take(&mut self.indexes);
        self.idle.clear();
        for id in &ids {
            let existing = previous_indexes
                .get(id)
                .and_then(|index| previous[*index].take());
            let new_entry = |job| JobEntry {
                id: id.clone(),
                job,
                attempts: RunAttempts::default(),
                slot_usage: SlotUsage::default(),
                run: None,
            };
            match existing.map_or_else(|| J::load(id).map(new_entry), Ok) {
                Ok(entry) => {
                    self.indexes.insert(id.clone(), self.entries.len());
                    self.entries.push(entry);
                }
                Err(reason) => self.idle.push((id.clone(), reason)),
            }
        }
        self.ids = ids;
    }

    pub fn get_mut(&mut self, id: &J::Id) -> Option<&mut JobEntry<J>> {
        self.entries.get_mut(*self.indexes.get(id)?)
    }
}
