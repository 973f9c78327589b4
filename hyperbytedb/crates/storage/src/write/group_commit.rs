//! Group commit: a single thread appends all writes to the WAL.
//!
//! An append with its fsync costs about as much as ten small writes, so concurrent writes share one. Writers validate,
//! encode and sort their batches on their own threads, then queue a `Commit` and wait. This thread takes everything in
//! the queue, up to `GROUP_MAX` commits and about `GROUP_BYTES_MAX` bytes, and processes the group
//! under the `positions` lock:
//!
//! 1. It checks that each commit still matches the schema.
//! 2. It gives each entry its version. Entries from other nodes keep theirs.
//! 3. It appends all entries in one atomic RocksDB batch, with an fsync if the configuration or any commit asks for
//!    one.
//! 4. It adds the rows to the memtables and advances the `visible` position.
//!
//! It replies to the writers after releasing the lock. If the append fails, every commit in the group fails and none of
//! its rows becomes visible.
//!
//! # Why one thread and one lock
//!
//! Versions and WAL positions are assigned together, so the versions that this node issues rise with the position.
//! Schema changes, deletes and the freeze at the start of a flush take the same lock. Each of them therefore happens
//! between two groups, never between an append and the memtable update that belongs to it.
//!
//! # Drops that race with a write
//!
//! A write is prepared without the `positions` lock, so that sorting runs in parallel. Its measurement, series, field
//! or retention policy may be dropped before the commit. This thread then prepares the write again from its WAL entry,
//! while the lock keeps out further drops. The result is that of a write that arrived just after the drop: it creates
//! the measurement again, or fails because the policy is gone. Rows never go into a dropped table, where no query would
//! find them.
//!
//! # Group size
//!
//! There is no fixed delay: the commits that arrive during one fsync form the next group, so groups grow with the load.
//! Only after a group of `MANY` or more commits does the thread yield the processor to writers that
//! are about to queue, for about `GATHERING` at most. A single writer never waits. The queue is bounded, and
//! blocks writers when it is full.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};
use points::Batch;
use tokio::sync::oneshot;

use crate::clock::Version;
use crate::config::Sync;
use crate::error::{Result, StorageError};
use crate::memtable::run::SortedRun;
use crate::rows::{Rows, Versions};
use crate::state::{EngineState, Positions};
use crate::table::Table;
use crate::wal::{self, Origin};
use crate::write::admit::{self, Admitted};
use crate::write::prepare::Prepared;
use crate::write::target::Target;
use crate::write::validate::Rejected;

/// The maximum number of requests in one append.
const GROUP_MAX: usize = 512;
/// The approximate maximum number of bytes in one append.
const GROUP_BYTES_MAX: usize = 16 << 20;

/// A group with at least this many requests indicates many concurrent writers.
const MANY: usize = 4;
/// The approximate time to wait for more requests.
const GATHERING: Duration = Duration::from_millis(2);

/// Prepared writes on their way to the WAL, all or none.
pub(crate) struct Commit {
    pub entries: Vec<Pending>,
    /// Makes the write durable before it is acknowledged, whatever `sync` says.
    pub synced: bool,
    /// The rejected points of the request.
    pub dropped: Rejected,
    pub reply: oneshot::Sender<Result<WriteReport>>,
}

/// An entry to append.
pub(crate) struct Pending {
    /// The encoded entry, without its stamp if it originates from this node.
    pub entry: Vec<u8>,
    pub origin: Origin,
    /// The version that created the policy for which it was prepared.
    pub created: Version,
    pub rows: Vec<Prepared>,
}

/// The result of a write.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteReport {
    /// The number of stored rows.
    pub rows: usize,
    /// The points that were not stored, with the reason.
    pub dropped: Rejected,
    /// The position in the WAL; 0 if nothing was stored.
    pub position: u64,
    /// The stored points, if the request asked for them.
    pub stored: Option<Batch>,
}

impl Pending {
    /// Returns true for a marker of another node's WAL.
    pub fn is_marker(&self) -> bool {
        wal::header_of(&self.entry).is_some_and(|header| header.is_marker)
    }
}

impl Commit {
    pub fn row_count(&self) -> usize {
        let rows = self.entries.iter().flat_map(|entry| &entry.rows);
        rows.map(|prepared| prepared.rows.len()).sum()
    }

    pub fn bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.entry.len()).sum()
    }
}

/// Commits requests from the channel until it closes.
pub(crate) fn write_loop(state: &EngineState, commits: &Receiver<Commit>) {
    // Counted from the oldest unsynced append, so that steady writes cannot postpone the sync.
    let mut sync_deadline: Option<Instant> = None;
    let mut last_group = 0;
    loop {
        if sync_deadline
            .take_if(|deadline| *deadline <= Instant::now())
            .is_some()
            && let Err(error) = state.sync_log()
        {
            tracing::error!(%error, "cannot sync the WAL");
        }
        let received = match sync_deadline {
            Some(deadline) => commits.recv_deadline(deadline),
            None => commits.recv().map_err(RecvTimeoutError::from),
        };
        let first = match received {
            Ok(commit) => commit,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => break,
        };
        let group = gather(first, commits, last_group);
        last_group = group.len();
        if commit_group(state, group) {
            sync_deadline = None;
        } else if sync_deadline.is_none() {
            sync_deadline =
                sync_interval(state).and_then(|interval| Instant::now().checked_add(interval));
        }
    }
    if let Err(error) = state.sync_log() {
        tracing::error!(%error, "cannot sync the WAL at shutdown");
    }
}

/// Collects the waiting requests. After a group from many writers, it first yields to writers that are ready to run, as
/// long as new requests arrive: an append with its fsync costs about as much as ten small writes. With an idle
/// processor that takes no time, and a single writer never waits.
fn gather(first: Commit, commits: &Receiver<Commit>, last_group: usize) -> Vec<Commit> {
    let began = Instant::now();
    let mut bytes = first.bytes();
    let mut group = vec![first];
    let mut before = 0;
    loop {
        while group.len() < GROUP_MAX && bytes < GROUP_BYTES_MAX {
            match commits.try_recv() {
                Ok(commit) => {
                    bytes += commit.bytes();
                    group.push(commit);
                }
                Err(_) => break,
            }
        }
        let is_full = group.len() >= GROUP_MAX || bytes >= GROUP_BYTES_MAX;
        let is_all = group.len() == before || began.elapsed() >= GATHERING;
        if last_group < MANY || is_full || is_all {
            return group;
        }
        before = group.len();
        std::thread::yield_now();
    }
}

/// The maximum time that appended entries may stay unsynced. Other nodes never receive entries that a power loss could
/// remove here, so a cluster always has a limit.
fn sync_interval(state: &EngineState) -> Option<Duration> {
    match state.config.sync {
        Sync::Always => None,
        Sync::Interval(interval) => Some(interval),
        Sync::Off => state
            .replication
            .feed
            .is_some()
            .then_some(Duration::from_secs(1)),
    }
}

/// Appends the waiting requests together, makes them visible and replies to them; returns true if they were synced.
fn commit_group(state: &EngineState, group: Vec<Commit>) -> bool {
    let mut positions = state.positions.lock();
    let mut answers = Vec::with_capacity(group.len());
    let mut current = Vec::with_capacity(group.len());
    for commit in group {
        match made_current(state, commit) {
            Ok(commit) => current.push(commit),
            Err(answer) => answers.push(answer),
        }
    }
    let own = stamp_all(state, &positions, &mut current);
    let sync = state.config.sync == Sync::Always || current.iter().any(|commit| commit.synced);
    let result = append(state, positions.visible + 1, &current, sync);
    let mut position = positions.visible;
    let mut mergeable = Vec::new();
    if result.is_ok() {
        positions.visible += current
            .iter()
            .map(|commit| commit.entries.len() as u64)
            .sum::<u64>();
        positions.own = own;
        if sync {
            positions.durable = positions.visible;
        }
    }
    for commit in current {
        let mut report = WriteReport {
            rows: commit.row_count(),
            dropped: commit.dropped,
            position: 0,
            stored: None,
        };
        if result.is_ok() {
            for pending in commit.entries {
                position += 1;
                report.position = position;
                mergeable.extend(publish(state, position, pending));
            }
        } else {
            let rows = commit.entries.iter().flat_map(|pending| &pending.rows);
            rows.for_each(Prepared::forget);
        }
        answers.push((commit.reply, result.clone().map(|()| report)));
    }
    state.watched.send_replace(*positions);
    drop(positions);
    for (reply, answer) in answers {
        // The caller may no longer wait for the response.
        let _gone = reply.send(answer);
    }
    state.merge_soon(mergeable);
    sync && result.is_ok()
}

/// Gives each entry its stamp, and returns the position of the last local entry.
fn stamp_all(state: &EngineState, positions: &Positions, current: &mut [Commit]) -> u64 {
    let schema_index = state.applied.schema_index();
    let (mut own, mut position) = (positions.own, positions.visible);
    for pending in current.iter_mut().flat_map(|commit| &mut commit.entries) {
        position += 1;
        let stamp = match pending.origin {
            Origin::Local | Origin::Imported | Origin::Forwarded => wal::Stamp {
                version: state.clock.next(),
                after: own,
                schema_index,
            },
            Origin::Replicated { version, .. } => {
                state.observe_foreign(version);
                // A copy of another node's entry keeps its stamp.
                let header = wal::header_of(&pending.entry).unwrap_or_default();
                wal::Stamp {
                    version,
                    ..header.stamp
                }
            }
        };
        if matches!(pending.origin, Origin::Local | Origin::Imported) {
            own = position;
        }
        wal::stamp(&mut pending.entry, stamp);
    }
    own
}

/// Makes the rows of an appended entry visible, and records the entry for other nodes. Returns the tables that have
/// runs to merge.
fn publish(state: &EngineState, position: u64, pending: Pending) -> Vec<Arc<Table>> {
    let Some(header) = wal::header_of(&pending.entry) else {
        return Vec::new();
    };
    let mut mergeable = Vec::new();
    for prepared in pending.rows {
        if apply(state, &prepared.table, prepared.rows, header.row_version()) {
            mergeable.push(prepared.table);
        }
    }
    if header.replicated {
        let gap = match header.is_marker {
            true => wal::decode_entry(&pending.entry)
                .ok()
                .and_then(|entry| entry.gap),
            false => None,
        };
        state
            .replication
            .watermarks
            .lock()
            .replay(header.origin, gap);
    } else if let Some(feed) = &state.replication.feed {
        feed.ring.lock().push(position, pending.entry.into());
    }
    mergeable
}

type Answer = (oneshot::Sender<Result<WriteReport>>, Result<WriteReport>);

/// Returns the commit unchanged, unless one of its measurements, series or policies was dropped since it was prepared.
/// Then it is prepared again from its entry: in this thread nothing can be dropped before it is stored. If nothing is
/// left to store, returns the reply.
fn made_current(state: &EngineState, commit: Commit) -> std::result::Result<Commit, Answer> {
    if commit
        .entries
        .iter()
        .all(|pending| is_current(state, pending))
    {
        return Ok(commit);
    }
    let Commit {
        entries,
        synced,
        mut dropped,
        reply,
    } = commit;
    let mut current = Vec::with_capacity(entries.len());
    for pending in entries {
        if is_current(state, &pending) {
            current.push(pending);
            continue;
        }
        match prepared_again(state, pending, &mut dropped) {
            Ok(again) => current.extend(again),
            Err(error) => return Err((reply, Err(error))),
        }
    }
    if current.is_empty() {
        let report = WriteReport {
            dropped,
            ..WriteReport::default()
        };
        return Err((reply, Ok(report)));
    }
    Ok(Commit {
        entries: current,
        synced,
        dropped,
        reply,
    })
}

fn is_current(state: &EngineState, pending: &Pending) -> bool {
    pending.rows.iter().all(Prepared::is_current)
        && wal::names_of(&pending.entry).is_some_and(|(database, policy)| {
            // A marker belongs to no policy.
            database.is_empty() || admit::created(state, database, policy) == Some(pending.created)
        })
}

/// Prepares an entry again for the current schema. Returns nothing if none of it is to be stored.
fn prepared_again(
    state: &EngineState,
    pending: Pending,
    dropped: &mut Rejected,
) -> Result<Vec<Pending>> {
    let mut entry = wal::decode_entry(&pending.entry)
        .map_err(|message| StorageError::io("cannot decode", "a pending WAL entry", message))?;
    if entry.header.origin.log != 0 {
        return Ok(vec![admit::admit_copy(state, pending.entry, entry)]);
    }
    if entry.versions.is_some() {
        return Ok(Vec::from_iter(admit::admit_rows(
            state,
            pending.entry,
            entry,
        )));
    }
    let target = Target::of_entry(state, &mut entry)?;
    let batch = (entry.batch, std::mem::take(dropped));
    match admit::admit(state, &target, batch, pending.origin, false)? {
        Admitted::Nothing(rejected) => {
            *dropped = rejected;
            Ok(Vec::new())
        }
        Admitted::Rows {
            pending, rejected, ..
        } => {
            *dropped = rejected;
            Ok(pending)
        }
    }
}

fn append(state: &EngineState, first: u64, group: &[Commit], sync: bool) -> Result<()> {
    let entries = || group.iter().flat_map(|commit| &commit.entries);
    let count = entries().count();
    if count == 0 {
        return Ok(());
    }
    let bytes: usize = group.iter().map(Commit::bytes).sum();
    let encoded = entries().map(|pending| pending.entry.as_slice());
    let _span = tracing::debug_span!(
        "wal_commit",
        entries = count as i64,
        bytes = bytes as i64,
        sync
    )
    .entered();
    let started = Instant::now();
    let result = state.wal.append(first, encoded, sync);
    crate::metrics::wal_commit(count, bytes, started.elapsed(), result.is_ok());
    result
}

/// Gives rows their version, unless each has its own, and makes them visible. Returns true if the table has runs to
/// merge.
fn apply(state: &EngineState, table: &Arc<Table>, mut rows: Rows, version: Version) -> bool {
    if rows.versions == Versions::One(Version::ZERO) {
        rows.versions = Versions::One(version);
    }
    SortedRun::new(rows).is_some_and(|run| state.push(table, run))
}
