//! Group commit: a single thread appends all writes to the WAL.
//!
//! An append with its fsync costs about as much as ten small writes, so concurrent writes share one. Writers validate,
//! encode and sort their batches on their own threads, then queue a `CommitRequest` and wait. This thread takes
//! everything in the queue, up to `MAX_GROUP_COMMITS` commits and about `MAX_GROUP_BYTES` bytes, and processes the
//! group under the `positions` lock:
//!
//! 1. It checks that each commit still matches the schema.
//! 2. It gives each entry its version. Entries from other nodes keep theirs.
//! 3. It appends all entries in one atomic RocksDB batch, with an fsync if the configuration or any commit requires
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
//! Only if the previous group had `BUSY_GROUP_SIZE` or more commits does the thread wait for more. It then yields the
//! CPU to writers that are about to queue, for at most about `GATHER_TIMEOUT`. A single writer never waits. The queue
//! is bounded, and blocks writers when it is full.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};
use points::Batch;
use tokio::sync::oneshot;

use crate::clock::Version;
use crate::config::SyncPolicy;
use crate::error::{Result, StorageError};
use crate::ids::WalId;
use crate::memtable::run::SortedRun;
use crate::rows::{Rows, Versions};
use crate::state::{Arrival, EnginePositions, EngineState, TypeClaim};
use crate::table::Table;
use crate::wal::{self, EntryHeader, WalGap, WriteOrigin};
use crate::write::admit::{self, Admission};
use crate::write::prepare::PreparedRows;
use crate::write::target::WriteTarget;
use crate::write::validate::RejectedPoints;

/// The maximum number of requests in one append.
const MAX_GROUP_COMMITS: usize = 512;
/// The approximate maximum number of bytes in one append.
const MAX_GROUP_BYTES: usize = 16 << 20;

/// A group with at least this many requests indicates many concurrent writers.
const BUSY_GROUP_SIZE: usize = 4;
/// The approximate time to wait for more requests.
const GATHER_TIMEOUT: Duration = Duration::from_millis(2);

/// Prepared entries that are appended to the WAL atomically.
pub(crate) struct CommitRequest {
    pub entries: Vec<PendingEntry>,
    /// Makes the write durable before it is acknowledged, regardless of the `sync` setting.
    pub force_sync: bool,
    /// The rejected points of the request.
    pub rejected: RejectedPoints,
    pub reply: oneshot::Sender<Result<WriteReport>>,
}

/// An entry to append.
pub(crate) struct PendingEntry {
    /// The encoded entry, without its stamp if it originates from this node.
    pub entry: Vec<u8>,
    /// The header of `entry`. It is decoded before the commit, because after the append it is too late to refuse the write.
    pub header: EntryHeader,
    /// For a marker: the positions of the other node's WAL that are permanently lost.
    pub gap: Option<WalGap>,
    pub origin: WriteOrigin,
    /// See [`crate::WriteOptions::is_job_result`].
    pub is_job_result: bool,
    /// The creation version of the policy that the entry was prepared for. Used to detect a re-created policy.
    pub created: Version,
    pub rows: Vec<PreparedRows>,
    /// Held until the rows are visible, or the write has failed. The entries of one batch share them.
    pub claims: Vec<TypeClaim>,
}

/// The result of a write.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct WriteReport {
    /// The number of stored rows.
    pub rows: usize,
    /// The points that were not stored, with the reason.
    pub rejected: RejectedPoints,
    /// The position in the WAL; 0 if nothing was stored.
    pub position: u64,
    /// The stored points, if requested.
    pub stored: Option<Batch>,
}

impl CommitRequest {
    pub fn row_count(&self) -> usize {
        let rows = self.entries.iter().flat_map(|entry| &entry.rows);
        rows.map(|prepared| prepared.rows.len()).sum()
    }

    pub fn bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.entry.len()).sum()
    }
}

/// Commits requests from the channel until it closes.
pub(crate) fn write_loop(state: &EngineState, commits: &Receiver<CommitRequest>) {
    // Counted from the oldest unsynced append, so that steady writes cannot postpone the sync.
    let mut sync_deadline: Option<Instant> = None;
    let mut last_group_size = 0;
    loop {
        if sync_deadline
            .take_if(|deadline| *deadline <= Instant::now())
            .is_some()
            && let Err(error) = state.sync_wal()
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
        let group = gather(first, commits, last_group_size);
        last_group_size = group.len();
        if commit_group(state, group) {
            sync_deadline = None;
        } else if sync_deadline.is_none() {
            sync_deadline =
                sync_interval(state).and_then(|interval| Instant::now().checked_add(interval));
        }
    }
    if let Err(error) = state.sync_wal() {
        tracing::error!(%error, "cannot sync the WAL at shutdown");
    }
}

/// Collects the waiting requests into a group. If the previous group was large, keeps yielding the CPU to writers while
/// new requests arrive. This pays off because an append with its fsync costs about as much as ten small writes.
/// Yielding takes no time on an idle CPU, and a single writer never waits.
fn gather(
    first: CommitRequest,
    commits: &Receiver<CommitRequest>,
    last_group_size: usize,
) -> Vec<CommitRequest> {
    let started = Instant::now();
    let mut bytes = first.bytes();
    let mut group = vec![first];
    let mut previous_len = 0;
    loop {
        while group.len() < MAX_GROUP_COMMITS && bytes < MAX_GROUP_BYTES {
            match commits.try_recv() {
                Ok(commit) => {
                    bytes += commit.bytes();
                    group.push(commit);
                }
                Err(_) => break,
            }
        }
        let is_full = group.len() >= MAX_GROUP_COMMITS || bytes >= MAX_GROUP_BYTES;
        let is_done = group.len() == previous_len || started.elapsed() >= GATHER_TIMEOUT;
        if last_group_size < BUSY_GROUP_SIZE || is_full || is_done {
            return group;
        }
        previous_len = group.len();
        std::thread::yield_now();
    }
}

/// The maximum time that appended entries may stay unsynced. Only durable entries are replicated to other nodes, so a
/// cluster node needs a limit even if syncing is turned off.
fn sync_interval(state: &EngineState) -> Option<Duration> {
    match state.config.sync {
        SyncPolicy::Always => None,
        SyncPolicy::Interval(interval) => Some(interval),
        SyncPolicy::Off => state
            .replication
            .source
            .is_some()
            .then_some(Duration::from_secs(1)),
    }
}

/// Appends the waiting requests together, makes them visible and replies to them; returns true if they were synced.
fn commit_group(state: &EngineState, group: Vec<CommitRequest>) -> bool {
    let mut positions = state.positions.lock();
    let mut replies = Vec::with_capacity(group.len());
    let mut commits = Vec::with_capacity(group.len());
    for commit in group {
        match revalidate(state, commit) {
            Ok(commit) => commits.push(commit),
            Err(reply) => replies.push(reply),
        }
    }

    let last_local = stamp_all(state, &positions, &mut commits);
    let sync =
        state.config.sync == SyncPolicy::Always || commits.iter().any(|commit| commit.force_sync);
    let result = append(state, positions.visible + 1, &commits, sync);

    let mut position = positions.visible;
    let mut mergeable = Vec::new();
    if result.is_ok() {
        positions.visible += commits
            .iter()
            .map(|commit| commit.entries.len() as u64)
            .sum::<u64>();
        positions.local = last_local;
        if sync {
            positions.durable = positions.visible;
        }
        if position == positions.flushed && positions.visible > position {
            record_unflushed_entries(state, positions.visible, sync);
        }
    }

    let publishing = state.publishing.write();
    for commit in commits {
        let mut report = WriteReport {
            rows: commit.row_count(),
            rejected: commit.rejected,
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
            rows.for_each(PreparedRows::roll_back);
        }
        replies.push((commit.reply, result.clone().map(|()| report)));
    }
    drop(publishing);

    debug_assert!(positions.are_ordered(), "{positions:?}");
    state.positions_sender.send_replace(*positions);
    drop(positions);

    // This comes first, so that a test which waits for the workers after a write finds the merges.
    state.schedule_run_merges(mergeable);
    for (reply, response) in replies {
        // The caller may no longer wait for the response.
        let _ignored = reply.send(response);
    }
    sync && result.is_ok()
}

/// Tells the catalog of the first entries after a flush or a start, so that a start without this WAL knows of their loss. This comes
/// after the append, because a crash in between must not look like a loss.
pub(crate) fn record_unflushed_entries(state: &EngineState, last: u64, sync: bool) {
    // The entries are stored, so the write has succeeded. The failed catalog refuses the next one.
    if let Err(error) = state.catalog.set_wal_reached(last, sync) {
        tracing::warn!(%error, "cannot record in the catalog that the WAL has unflushed entries");
    }
}

/// Gives each entry its stamp, and returns the position of the last local entry.
fn stamp_all(
    state: &EngineState,
    positions: &EnginePositions,
    commits: &mut [CommitRequest],
) -> u64 {
    let schema_index = state.applied.schema_index();
    let mut last_local = positions.local;
    let mut position = positions.visible;
    for pending in commits.iter_mut().flat_map(|commit| &mut commit.entries) {
        position += 1;
        let stamp = match pending.origin {
            WriteOrigin::Local | WriteOrigin::Imported | WriteOrigin::Forwarded => {
                wal::EntryStamp {
                    version: state.clock.next(),
                    previous_position: last_local,
                    schema_index,
                }
            }
            WriteOrigin::Replicated { version, .. } => {
                state.observe_remote_version(version);
                // A copy of another node's entry keeps its stamp.
                wal::EntryStamp {
                    version,
                    ..pending.header.stamp
                }
            }
        };
        if matches!(pending.origin, WriteOrigin::Local | WriteOrigin::Imported) {
            last_local = position;
        }
        pending.header.stamp = stamp;
        wal::set_stamp(&mut pending.entry, stamp);
    }
    last_local
}

/// Makes the rows of an appended entry visible, and records the entry for other nodes. Returns the tables that have
/// runs to merge.
fn publish(state: &EngineState, position: u64, pending: PendingEntry) -> Vec<Arc<Table>> {
    let header = pending.header;
    state
        .flush
        .last_version
        .store(header.stamp.version.0, Ordering::Relaxed);

    let is_clients = header.has_new_points() && !pending.is_job_result;
    let mut mergeable = Vec::new();
    for prepared in pending.rows {
        if apply_rows(state, &prepared.table, prepared.rows, &header, is_clients) {
            mergeable.push(prepared.table);
        }
    }
    drop(pending.claims);

    if header.replicated {
        state
            .replication
            .watermarks
            .lock()
            .replay(header.origin, pending.gap);
    } else if let Some(source) = &state.replication.source {
        source.ring.lock().push(position, pending.entry.into());
    }
    mergeable
}

type PendingReply = (oneshot::Sender<Result<WriteReport>>, Result<WriteReport>);

/// Returns the commit unchanged, unless one of its measurements, series or policies was dropped since it was prepared.
/// In that case it is prepared again from its entry, under the lock that excludes further drops. If nothing is left to
/// store, returns the reply as the error.
fn revalidate(
    state: &EngineState,
    commit: CommitRequest,
) -> std::result::Result<CommitRequest, PendingReply> {
    if commit
        .entries
        .iter()
        .all(|pending| is_current(state, pending))
    {
        return Ok(commit);
    }

    let CommitRequest {
        entries,
        force_sync,
        mut rejected,
        reply,
    } = commit;
    let mut valid_entries = Vec::with_capacity(entries.len());
    for pending in entries {
        if is_current(state, &pending) {
            valid_entries.push(pending);
            continue;
        }
        match prepare_again(state, pending, &mut rejected) {
            Ok(prepared) => valid_entries.extend(prepared),
            Err(error) => return Err((reply, Err(error))),
        }
    }

    if valid_entries.is_empty() {
        let report = WriteReport {
            rejected,
            ..WriteReport::default()
        };
        return Err((reply, Ok(report)));
    }

    Ok(CommitRequest {
        entries: valid_entries,
        force_sync,
        rejected,
        reply,
    })
}

fn is_current(state: &EngineState, pending: &PendingEntry) -> bool {
    pending.rows.iter().all(PreparedRows::is_current)
        && wal::decode_names(&pending.entry).is_some_and(|(database, policy)| {
            // A marker belongs to no policy.
            database.is_empty()
                || admit::policy_creation_version(state, database, policy) == Some(pending.created)
        })
}

/// Prepares an entry again for the current schema. Returns nothing if none of it is to be stored.
fn prepare_again(
    state: &EngineState,
    pending: PendingEntry,
    all_rejected: &mut RejectedPoints,
) -> Result<Vec<PendingEntry>> {
    let mut entry = wal::decode_entry(&pending.entry)
        .map_err(|error| StorageError::io("cannot decode", "a pending WAL entry", error))?;
    if entry.header.origin.wal_id != WalId::UNKNOWN {
        return Ok(vec![admit::admit_replicated(state, pending.entry, entry)?]);
    }
    if entry.versions.is_some() {
        return Ok(Vec::from_iter(admit::admit_rows(
            state,
            pending.entry,
            entry,
        )?));
    }
    let target = WriteTarget::for_entry(state, &mut entry)?;
    let rejected = std::mem::take(all_rejected);
    match admit::admit(state, &target, entry.batch, rejected, pending.origin, false)? {
        Admission::Rejected(rejected) => {
            *all_rejected = rejected;
            Ok(Vec::new())
        }
        Admission::Accepted {
            pending, rejected, ..
        } => {
            *all_rejected = rejected;
            Ok(pending)
        }
    }
}

fn append(state: &EngineState, first: u64, group: &[CommitRequest], sync: bool) -> Result<()> {
    let entries = || group.iter().flat_map(|commit| &commit.entries);
    let count = entries().count();
    if count == 0 {
        return Ok(());
    }
    let bytes: usize = group.iter().map(CommitRequest::bytes).sum();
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
    state.flush.wal_bytes.fetch_add(bytes, Ordering::Relaxed);
    crate::metrics::record_wal_commit(count, bytes, started.elapsed(), result.is_ok());
    result
}

/// Gives rows their version, unless each has its own, and makes them visible. Returns true if the table has runs to
/// merge.
fn apply_rows(
    state: &EngineState,
    table: &Arc<Table>,
    mut rows: Rows,
    header: &EntryHeader,
    is_clients: bool,
) -> bool {
    if rows.versions == Versions::Uniform(Version::ZERO) {
        rows.versions = Versions::Uniform(header.row_version());
    }
    let Some(run) = SortedRun::new(rows) else {
        return false;
    };
    let arrival = header.replicated.then(|| arrival(state, &run, header));
    let written = is_clients.then(|| (run.rows.clone(), run.time_span()));
    let has_runs_to_merge = state.push_run(table, run);
    // This comes after the rows are visible, so that a continuous query which takes the arrival also reads them.
    if let Some((rows, bounds)) = written {
        state
            .source_changes
            .record_write(table, &rows.times, bounds);
    }
    if let Some(arrival) = arrival {
        state.replication.record_arrival(table.name(), arrival);
    }
    has_runs_to_merge
}

fn arrival(state: &EngineState, run: &SortedRun, header: &EntryHeader) -> Arrival {
    let written_ns = if header.has_versions {
        // A repair also brings rows that this node already had, whose age says nothing.
        let settled_ns = state.replication.runs_settled_ns.load(Ordering::Relaxed);
        run.versions().0.time_ns().max(settled_ns)
    } else {
        header.stamp.version.time_ns()
    };
    Arrival {
        times: run.time_span(),
        written_ns,
    }
}
