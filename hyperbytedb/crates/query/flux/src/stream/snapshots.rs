//! Gives all scans that stem from one call of `from` the same points.
//!
//! The planner makes a scan for each consumer of such a stream, so that none has to hold the points. A scan also reads
//! one measurement after another while `to` may already write. Both need a snapshot, which the first scan takes. A
//! `from` with one consumer, in a script that writes nothing, needs none.

use std::cell::RefCell;

use foldhash::{HashMap, HashMapExt};
use points::TimeSpan;

use super::{RunContext, Stream, count_uses, topological_order};
use crate::error::Result;
use crate::functions::to::To;
use crate::scan::Scan;
use crate::storage::{Predicate, Read, Snapshot};

/// One call of `from`, whose scans share a snapshot.
struct SnapshotSource {
    /// Covers all its scans.
    read: Read,
    uses: usize,
    /// The number of the last result that needs it.
    last_result: usize,
    snapshot: Option<Snapshot>,
}

/// The sources that need a snapshot, by [`Scan::source`].
pub(crate) struct Snapshots(RefCell<HashMap<usize, SnapshotSource>>);

impl Snapshots {
    pub fn new(results: &[Stream]) -> Self {
        let streams = topological_order(results);
        let uses = count_uses(results);
        let mut last_results: HashMap<_, _> = results.iter().map(Stream::id).zip(0..).collect();
        let mut sources = HashMap::new();
        for stream in streams.iter().rev() {
            let last_result = last_results[&stream.id()];
            for input in &stream.inputs {
                let last = last_results.entry(input.id()).or_default();
                *last = last_result.max(*last);
            }
            if let Some(Scan { source, read, .. }) = stream.operation() {
                let source = sources
                    .entry(*source)
                    .or_insert_with(|| SnapshotSource::empty(read));
                source.add(read, uses[&stream.id()], last_result);
            }
        }
        let writes = streams
            .iter()
            .any(|stream| stream.operation::<To>().is_some());
        sources.retain(|_, source| writes || source.uses > 1);
        Self(RefCell::new(sources))
    }

    /// The read of a scan, with the snapshot of its source if it needs one.
    pub fn read(&self, scan: &Scan, run: RunContext<'_>) -> Result<Read> {
        let mut read = scan.read.clone();
        if let Some(source) = self.0.borrow_mut().get_mut(&scan.source) {
            if source.snapshot.is_none() {
                source.snapshot = Some(run.storage.snapshot(&source.read)?);
            }
            read.snapshot.clone_from(&source.snapshot);
        }
        Ok(read)
    }

    /// Drops the snapshots that no later result needs. They keep replaced files and flushed memtables alive.
    pub fn finish_result(&self, result: usize) {
        self.0
            .borrow_mut()
            .retain(|_, source| source.last_result > result);
    }
}

/// Covers the times of all scans of some results; `None` if they have no scan.
pub(crate) fn scanned_times(results: &[Stream]) -> Option<TimeSpan> {
    topological_order(results)
        .into_iter()
        .filter_map(|stream| stream.operation::<Scan>())
        .map(|scan| TimeSpan::new(scan.read.start_ns, scan.read.stop_ns))
        .reduce(TimeSpan::hull)
}

impl SnapshotSource {
    fn empty(read: &Read) -> Self {
        Self {
            read: Read {
                predicate: Predicate::Constant(false),
                ..read.clone()
            },
            uses: 0,
            last_result: 0,
            snapshot: None,
        }
    }

    fn add(&mut self, read: &Read, uses: usize, last_result: usize) {
        let covered = std::mem::replace(&mut self.read.predicate, Predicate::Constant(false));
        self.read.predicate = Predicate::any([covered, read.predicate.clone()]);
        self.read.start_ns = self.read.start_ns.min(read.start_ns);
        self.read.stop_ns = self.read.stop_ns.max(read.stop_ns);
        self.uses += uses;
        self.last_result = self.last_result.max(last_result);
    }
}
