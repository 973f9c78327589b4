//! Refuses stored series that have the same labels, because their samples must not be mixed.

use std::collections::hash_map::Entry;

use foldhash::{HashMap, HashSet};
use influxql::{quote_ident, quote_string};
use promql::{FIELD_LABEL, Labels, NAME_LABEL};
use query::context::QueryContext;
use query::memory_budget::Reservation;
use query::read::Snapshot;
use storage::TableSnapshot;
use twox_hash::XxHash3_128;

use crate::failure::Failure;
use crate::selection::{Metric, Source};

/// The field that a series comes from.
pub type Origin<'s> = (&'s Source, &'s Metric);

/// A map's entry for one series, in a table that doubles when it is full.
const SEEN_SERIES_BYTES: usize = 2 * size_of::<(u128, Origin<'_>)>();

/// Watches the series of one selector.
pub struct DuplicateCheck<'s> {
    /// The names of the metrics in which labels may repeat. There are usually none.
    suspects: HashSet<&'s str>,
    seen: HashMap<u128, Origin<'s>>,
    memory: Reservation,
}

/// Returns true if series of the table may differ only in tags that are no labels.
fn may_hide_differences(kept: &TableSnapshot) -> bool {
    let table = kept.table();
    let are_uniform =
        table.with_series(|index| index.is_uniform(NAME_LABEL) && index.is_uniform(FIELD_LABEL));
    // This comes second, because the index may have lost a series of the snapshot at any time.
    !are_uniform || kept.is_outdated()
}

impl<'s> DuplicateCheck<'s> {
    pub fn new(sources: &'s [Source], snapshot: &Snapshot, context: &QueryContext) -> Self {
        let mut names = HashSet::default();
        let mut suspects = HashSet::default();
        for source in sources {
            let kept = snapshot.find(&source.table);
            let hides_differences = kept.is_some_and(|kept| may_hide_differences(&kept));
            for metric in &source.metrics {
                if !names.insert(metric.name.as_str()) || hides_differences {
                    suspects.insert(metric.name.as_str());
                }
            }
        }

        Self {
            suspects,
            seen: HashMap::default(),
            memory: Reservation::new(context),
        }
    }

    /// Fails if an earlier series has had the same labels.
    pub fn add(&mut self, labels: &Labels, origin: Origin<'s>) -> Result<(), Failure> {
        if !self.suspects.contains(origin.1.name.as_str()) {
            return Ok(());
        }

        self.memory.track(self.seen.len() * SEEN_SERIES_BYTES)?;
        match self.seen.entry(XxHash3_128::oneshot(labels.as_bytes())) {
            Entry::Occupied(entry) => Err(duplicate_error(labels, *entry.get(), origin).into()),
            Entry::Vacant(entry) => {
                entry.insert(origin);
                Ok(())
            }
        }
    }
}

fn duplicate_error(labels: &Labels, earlier: Origin<'_>, origin: Origin<'_>) -> promql::Error {
    let [first, second] = [earlier, origin].map(|(source, metric)| {
        format!(
            "the field {:?} of the measurement {:?}",
            metric.field_name, source.table.measurement
        )
    });
    let message = if first == second {
        let measurement = &origin.0.table.measurement;
        format!(
            "{first} has two series with the labels {labels:?}, which differ only in their tag __name__ or __field__; give \
             both the same tag with `hyperbytedb correct`. For __name__, use the statement UPDATE {} SET __name__ = {}",
            quote_ident(measurement),
            quote_string(measurement)
        )
    } else {
        format!(
            "{labels:?} is both {first} and {second}; choose one with a matcher such as __field__={:?}",
            origin.1.field_name
        )
    };
    promql::Error::Execution(message)
}
