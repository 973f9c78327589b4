//! The jobs of one kind, as the schema has them.

use std::collections::HashMap;

use storage::Engine;
use tokio::task::AbortHandle;

use crate::job::{Attempts, Job};
use crate::order::DependencyOrder;
use crate::turns::Turn;

/// A job with the scheduler's state of it.
pub struct Entry<J: Job> {
    pub id: J::Id,
    pub job: J,
    pub attempts: Attempts,
    pub turn: Turn,
    pub run: Option<RunHandle>,
}

/// A run in progress. Dropping this stops it.
pub struct RunHandle(pub AbortHandle);

impl Drop for RunHandle {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub struct JobTable<J: Job> {
    /// The ids of all jobs, including those that never run.
    ids: Vec<J::Id>,
    indexes: HashMap<J::Id, usize>,
    /// In the order of their creation.
    pub entries: Vec<Entry<J>>,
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
    /// Follows the schema, which is locked only to compare and copy.
    pub fn reload(&mut self, engine: &Engine) {
        let ids = engine.with_schema(|schema| J::changed_ids(&self.ids, schema));
        let mut has_changed = ids.is_some();
        if let Some(ids) = ids {
            self.replace(ids);
        }
        for entry in &mut self.entries {
            has_changed |= entry.job.follow(&mut entry.attempts, engine);
        }
        if has_changed {
            let usages: Vec<_> = self.entries.iter().map(|entry| entry.job.usage()).collect();
            self.order = DependencyOrder::new(&usages);
            self.order.keeps_cycles = !J::FOLLOWS_WRITERS;
        }
    }

    fn replace(&mut self, ids: Vec<J::Id>) {
        let mut previous: Vec<_> = self.entries.drain(..).map(Some).collect();
        let previous_indexes = std::mem::take(&mut self.indexes);
        self.idle.clear();
        for id in &ids {
            let known = previous_indexes
                .get(id)
                .and_then(|index| previous[*index].take());
            let new_entry = |job| Entry {
                id: id.clone(),
                job,
                attempts: Attempts::default(),
                turn: Turn::default(),
                run: None,
            };
            match known.map_or_else(|| J::load(id).map(new_entry), Ok) {
                Ok(entry) => {
                    self.indexes.insert(id.clone(), self.entries.len());
                    self.entries.push(entry);
                }
                Err(reason) => self.idle.push((id.clone(), reason)),
            }
        }
        self.ids = ids;
    }

    pub fn get_mut(&mut self, id: &J::Id) -> Option<&mut Entry<J>> {
        self.entries.get_mut(*self.indexes.get(id)?)
    }
}
