//! Finds the expired points that the next run of a task's schedule will read, so that the node keeps them until then.

use flux::BucketRef;
use services::statements::find_bucket;
use storage::{Engine, MAX_KEPT_FOR_RUNS_NS, Policy, Schema};
use task_script::{ScriptBuckets, TaskFeatures};

/// What the next run of a task reads.
#[derive(Default)]
pub struct KeptSources {
    /// The revision and the progress for which the rest was found.
    found_for: Option<(u64, i64)>,
    buckets: Vec<BucketRef>,
    /// From the earliest time that the run reads to its `now()`; `None` if it must not read expired points.
    range_ns: Option<(i64, i64)>,
}

impl KeptSources {
    /// Follows the stored task, which all members have. Its script is compiled only once for each run.
    pub fn refresh(&mut self, id: u64, engine: &Engine) {
        let changed = engine.with_schema(|schema| {
            let task = schema.organization.tasks.get(&id)?;
            let has_same_script = self
                .found_for
                .is_some_and(|(revision, _)| revision == task.revision);
            let state = (task.revision, task.latest_completed_ns);
            let is_current = self.found_for == Some(state)
                || has_same_script && self.expiring(schema).next().is_none();
            (!is_current).then(|| {
                (
                    state,
                    task.definition.flux.clone(),
                    task_script::next_run_ns(task),
                )
            })
        });
        let Some((state, script, next_ns)) = changed else {
            return;
        };

        let next_ns = next_ns.filter(|_| !TaskFeatures::find(&script).alerts);
        let sources = next_ns.map(|now_ns| Self::of_run(&script, now_ns));
        *self = Self {
            found_for: Some(state),
            ..sources.unwrap_or_default()
        };
    }

    /// A script that cannot be compiled reads nothing.
    pub fn of_run(script: &str, now_ns: i64) -> Self {
        let found = ScriptBuckets::find(script, now_ns).unwrap_or_default();
        Self {
            found_for: None,
            buckets: found.sources,
            range_ns: found.read_from_ns.map(|start_ns| (start_ns, now_ns)),
        }
    }

    fn expiring<'a>(&'a self, schema: &'a Schema) -> impl Iterator<Item = &'a Policy> {
        self.buckets
            .iter()
            .filter_map(|name| Some(find_bucket(name, schema)?.policy))
            .filter(|policy| policy.duration_ns > 0)
    }

    /// The policies whose points must stay from a time on, for this run and for an earlier one at `earlier_ns`. A much
    /// longer range than a policy, such as all time, means whatever is there.
    pub fn needs(&self, earlier_ns: Option<i64>, schema: &Schema) -> Vec<(Policy, i64)> {
        let Some((start_ns, now_ns)) = self.range_ns else {
            return Vec::new();
        };

        let length_ns = now_ns.saturating_sub(start_ns);
        let fits =
            |policy: &Policy| length_ns <= policy.duration_ns.saturating_add(MAX_KEPT_FOR_RUNS_NS);
        if !self.expiring(schema).all(fits) {
            return Vec::new();
        }

        let start_ns = earlier_ns.map_or(start_ns, |ns| ns.saturating_sub(length_ns).min(start_ns));
        self.expiring(schema)
            .map(|policy| (policy.clone(), start_ns))
            .collect()
    }

    /// Returns true if this run, or an earlier one at `earlier_ns`, needs points that have expired.
    pub fn have_expired(&self, earlier_ns: Option<i64>, engine: &Engine) -> bool {
        let now_ns = engine.now_ns();
        let needs = engine.with_schema(|schema| self.needs(earlier_ns, schema));
        needs
            .iter()
            .any(|(policy, start_ns)| *start_ns < policy.cutoff(now_ns))
    }
}
