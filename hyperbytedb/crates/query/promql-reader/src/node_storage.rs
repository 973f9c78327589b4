//! The evaluator's view of the node. All selectors of a plan see the tables at one moment.

mod selector_read;

use std::sync::atomic::AtomicU64;
use std::time::Instant;

use parking_lot::Mutex;
use promql::{Plan, Reducer, Selector, SeriesVisitor, Storage};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::{DirectReader, Snapshot};
use query::scan::TimeSpan;
use storage::SeriesFilter;

use self::selector_read::SelectorRead;
use crate::PolicyReader;
use crate::failure::{Failure, to_promql};
use crate::selection::{MAX_METRICS_PER_SOURCE, Matchers, Source, time_span};

/// The steps and the smallest read of all fields of a joined source take at most this fraction of the memory limit.
const JOINED_DIVISOR: usize = 2;
/// The memory of one field in the smallest read.
const MIN_FIELD_BYTES: usize = 16 << 10;

/// Where the series of one selector are.
struct Selection {
    time: TimeSpan,
    tags: SeriesFilter,
    keeps_markers: bool,
    sources: Vec<Source>,
}

/// The node as one query sees it.
pub struct NodeStorage<'a> {
    policy: PolicyReader<'a>,
    snapshot: Snapshot,
    /// Reads the snapshot.
    reader: DirectReader,
    selections: Vec<Selection>,
    memory: Mutex<Reservation>,
    /// The cost of all reads so far.
    cost: AtomicU64,
    /// Says why a selector has found nothing, where that looks like a mistake.
    pub warnings: Vec<String>,
}

impl<'a> NodeStorage<'a> {
    /// Takes the snapshots of all tables that the plan reads.
    ///
    /// # Errors
    /// When a pattern is too large, a table is known to lack points, or the query must stop.
    pub fn new(policy: PolicyReader<'a>, plan: &Plan) -> Result<Self, QueryError> {
        let spans = plan.selectors().iter().map(selector_span);
        let reach = spans.filter(|span| !span.is_empty()).reduce(TimeSpan::hull);
        let snapshot = Snapshot::new(reach.unwrap_or(TimeSpan::ALL));
        let mut storage = Self {
            policy,
            reader: policy.reader.at(Some(snapshot.clone())),
            snapshot,
            selections: Vec::new(),
            memory: Mutex::new(Reservation::new(policy.context)),
            cost: AtomicU64::new(0),
            warnings: Vec::new(),
        };

        for selector in plan.selectors() {
            storage.add_selection(selector)?;
        }
        storage.warnings.sort_unstable();
        storage.warnings.dedup();
        Ok(storage)
    }

    fn add_selection(&mut self, selector: &Selector) -> Result<(), QueryError> {
        let time = selector_span(selector);
        self.policy.context.check()?;
        let matchers = Matchers::compile(&selector.matchers)?;
        let mut sources = Vec::new();

        let candidates = self.policy.candidates(&matchers, Some(&self.snapshot));
        for candidate in candidates.iter().filter(|_| !time.is_empty()) {
            // If a field is altered before the snapshot is taken, the next attempt looks up the fields that it has.
            loop {
                let looked_up_at = Instant::now();
                let found = self.policy.sources(candidate, &matchers)?;
                let Some(Source { table, .. }) = found.first() else {
                    break;
                };
                if self
                    .reader
                    .keep(table, time, looked_up_at, self.policy.context)?
                {
                    let bytes = found.iter().map(Source::memory_bytes).sum();
                    self.memory.get_mut().grow(bytes)?;
                    sources.extend(self.join_if_remote(found, selector));
                    break;
                }
            }
        }

        if let Some(name) = matchers.name().filter(|_| sources.is_empty()) {
            self.warnings.extend(self.policy.explain_missing(name));
        }
        self.selections.push(Selection {
            time,
            tags: matchers.tags,
            keeps_markers: selector.keeps_markers,
            sources,
        });
        Ok(())
    }

    /// Each source of a measurement may download its files again. If some are only in a bucket, the sources therefore become
    /// as few as the memory allows.
    fn join_if_remote(&self, sources: Vec<Source>, selector: &Selector) -> Vec<Source> {
        let [first, _, ..] = sources.as_slice() else {
            return sources;
        };
        let kept = self.snapshot.find(&first.table);
        if !kept.is_some_and(|kept| kept.view(selector_span(selector)).has_evicted_files()) {
            return sources;
        }

        let step_bytes = selector.step_count.saturating_mul(size_of::<f64>());
        let metrics = self.policy.context.max_memory_bytes
            / JOINED_DIVISOR
            / step_bytes.saturating_add(MIN_FIELD_BYTES);
        let count = (metrics / MAX_METRICS_PER_SOURCE).max(1);
        let mut rest = sources.into_iter();
        std::iter::from_fn(|| rest.by_ref().take(count).reduce(Source::joined)).collect()
    }
}

fn selector_span(selector: &Selector) -> TimeSpan {
    time_span(*selector.time.start(), *selector.time.end())
}

impl Storage for NodeStorage<'_> {
    fn select(
        &self,
        selector: usize,
        reducer: Reducer<'_>,
        visit: &mut SeriesVisitor<'_>,
    ) -> promql::Result<()> {
        let read = SelectorRead::new(self, &self.selections[selector], reducer);
        read.run(visit).map_err(|Failure(error)| error)
    }

    fn check(&self) -> promql::Result<()> {
        self.policy.context.check().map_err(to_promql)
    }

    fn reserve(&self, bytes: usize) -> promql::Result<()> {
        self.memory.lock().grow(bytes).map_err(to_promql)
    }

    fn release(&self, bytes: usize) {
        self.memory.lock().shrink(bytes);
    }
}
