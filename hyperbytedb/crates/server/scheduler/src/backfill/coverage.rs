//! What a backfill has computed. Late points in those intervals may be rolled up like any others.

use std::collections::BTreeMap;

use storage::{Backfilled, Engine, TimeSpan};

use crate::queries::definition::QueryDefinition;
use crate::queries::sources::SourceTables;

/// With more measurements that begin late, a backfill counts only from where all others have begun.
const MAX_LATER_STARTS: usize = 256;

/// An empty record for a backfill that now begins to read at `start`. Before the oldest point of a measurement, the target
/// may have results whose raw points are gone.
pub fn begin(definition: &QueryDefinition, mut start: i64, engine: &Engine) -> Backfilled {
    let at_ns = engine.now_ns();
    let mut later_starts = BTreeMap::new();
    if definition.keeps_measurements_apart() {
        let sources = SourceTables::new(definition, engine);
        for (measurement, oldest) in sources.oldest_times() {
            let first = oldest.map_or(i64::MAX, |time| definition.schedule.interval_start(time));
            let latest = later_starts.entry(measurement).or_insert(first);
            *latest = first.max(*latest);
        }
    }

    let mut starts: Vec<i64> = later_starts.values().copied().collect();
    starts.sort_unstable();
    if let Some(common) = starts.iter().nth_back(MAX_LATER_STARTS) {
        start = start.max(*common);
    }
    later_starts.retain(|_, first| *first > start);
    Backfilled {
        times: TimeSpan::new(start, i64::MIN),
        at_ns,
        later_starts,
    }
}
