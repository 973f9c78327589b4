//! The steps between a request and its commit: decides which points of a batch are accepted, and prepares their rows.
//!
//! Points that are expired, exceed a limit on measurements, series, their memory or tag values, or conflict with a
//! field's type in their shard group are rejected and reported as a partial write. The others are accepted. All of this
//! happens before anything is written to disk.
//!
//! In a cluster, every WAL entry must fit into one message between nodes. A large batch is therefore split into several
//! entries, which are committed together.

use points::Batch;

use crate::catalog::record::PolicyName;
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::file_records::read_with_exact_spans;
use crate::state::{EngineState, TypeClaim};
use crate::wal::{
    EntryDecodeError, EntryHeader, WalEntry, WalGap, WalPosition, WriteOrigin, decode_header,
    encode_entry, encode_marker,
};
use crate::write::group_commit::PendingEntry;
use crate::write::limits;
use crate::write::prepare::{prepare, prepare_rows};
use crate::write::target::WriteTarget;
use crate::write::type_conflicts::{TypeRules, drop_conflicts, groups_in_doubt};
use crate::write::validate::{
    RejectedPoints, drop_expired, drop_invalid_special_codes, drop_outside_window,
};

/// In a cluster, a batch is split into entries of about this many bytes, so that batches of any size can be replicated.
const ENTRY_BYTES: usize = 4 << 20;
/// The maximum size of an entry that fits into a message between nodes (64 MiB, including the overhead).
const MAX_ENTRY_BYTES: usize = 48 << 20;

/// The accepted part of a batch, and the rejected points.
pub(crate) enum Admission {
    Accepted {
        /// One entry, or several for a large batch that is sent to other nodes.
        pending: Vec<PendingEntry>,
        rejected: RejectedPoints,
        /// The points that are stored, for callers that request them.
        stored: Option<Batch>,
    },
    /// No point was accepted.
    Rejected(RejectedPoints),
}

/// The version at which a policy or its database was created, whichever is later. Takes stored names, as in the WAL.
/// `None` if there is no such policy.
pub(crate) fn policy_creation_version(
    state: &EngineState,
    database: &str,
    policy: &str,
) -> Option<Version> {
    let schema = state.schema.read();
    let database = schema.stored_database(database)?;
    let policy = database
        .policies
        .iter()
        .find(|candidate| candidate.name == policy)?;
    Some(policy.created.max(database.created))
}

/// Decides which points of a batch are accepted, and prepares them. `rejected` contains the points that earlier steps
/// have already rejected.
///
/// # Errors
/// When a point is too large for other nodes, or only a file can tell the type of a field and cannot be read.
pub(crate) fn admit(
    state: &EngineState,
    target: &WriteTarget,
    mut batch: Batch,
    mut rejected: RejectedPoints,
    origin: WriteOrigin,
    return_stored: bool,
) -> Result<Admission> {
    let created = target.created;
    let policy = &target.policy;
    let version = match origin {
        // The write predates the current database or policy, so it belongs to a dropped one with the same name.
        WriteOrigin::Replicated { version, .. } if version <= created => {
            return Ok(Admission::Rejected(rejected));
        }
        WriteOrigin::Replicated { version, .. } => Some(version),
        WriteOrigin::Local | WriteOrigin::Imported | WriteOrigin::Forwarded => {
            target.earlier_version
        }
    };

    let now_ns = target.now_ns;
    if matches!(origin, WriteOrigin::Local | WriteOrigin::Imported) {
        drop_expired(&mut batch, policy.cutoff(now_ns), &mut rejected);
    }

    let mut claims = Vec::new();
    if origin == WriteOrigin::Local {
        drop_outside_window(&mut batch, policy, now_ns, &mut rejected);
        drop_invalid_special_codes(&mut batch, &mut rejected);
        limits::reject_long_strings(state.config.string_bytes_max, &mut batch, &mut rejected);
        limits::reject_excess_tables(state, target, &mut batch, &mut rejected);
        limits::reject_excess_series(state, target, &mut batch, &mut rejected);
        register_empty_series(state, target, &mut batch, &mut rejected)?;
        claims = resolve_type_conflicts(state, target, &mut batch, &mut rejected)?;
    }
    rejected.numbers.finish();

    if batch.tables.iter().all(|table| table.times.is_empty()) {
        return Ok(Admission::Rejected(rejected));
    }

    let stored = return_stored.then(|| batch.clone());
    let names = target.use_stored_names(&mut batch);
    let encode = |chunk: &Batch| {
        encode_entry(
            names.database,
            names.policy,
            origin,
            target.earlier_version,
            chunk,
        )
    };
    let prepare_entry = |(entry, chunk): (Vec<u8>, Batch)| {
        Ok(PendingEntry {
            is_job_result: false,
            header: read_header(&entry)?,
            gap: None,
            entry,
            origin,
            created,
            rows: prepare(state, names, chunk, version)?,
            claims: claims.clone(),
        })
    };

    // Entries that are replicated have a size limit, so a large batch becomes several of them.
    let pending = if state.replication.source.is_some() {
        let chunks = batch.split(ENTRY_BYTES);
        let entries: Vec<Vec<u8>> = chunks.iter().map(encode).collect();
        if let Some(oversized) = entries.iter().find(|entry| entry.len() > MAX_ENTRY_BYTES) {
            return Err(StorageError::PointTooLarge {
                bytes: oversized.len(),
                limit: MAX_ENTRY_BYTES,
            });
        }
        entries
            .into_iter()
            .zip(chunks)
            .map(prepare_entry)
            .collect::<Result<_>>()?
    } else {
        vec![prepare_entry((encode(&batch), batch))?]
    };

    Ok(Admission::Accepted {
        pending,
        rejected,
        stored,
    })
}

/// Prepares the local copy of an entry from another node's WAL. If the entry's policy has been dropped since the entry
/// was written, only a marker is stored.
pub(crate) fn admit_replicated(
    state: &EngineState,
    bytes: Vec<u8>,
    entry: WalEntry,
) -> Result<PendingEntry> {
    let origin = WriteOrigin::Replicated {
        node: entry.header.origin.node,
        version: entry.header.stamp.version,
    };
    let created = policy_creation_version(state, &entry.database, &entry.policy);
    Ok(
        match created.filter(|created| *created < entry.header.stamp.version) {
            Some(created) => {
                let names = PolicyName {
                    database: &entry.database,
                    policy: &entry.policy,
                };
                let version = Some(entry.header.row_version());
                PendingEntry {
                    is_job_result: false,
                    header: read_header(&bytes)?,
                    gap: None,
                    entry: bytes,
                    origin,
                    created,
                    rows: prepare(state, names, entry.batch, version)?,
                    claims: Vec::new(),
                }
            }
            None => marker_entry(entry.header.origin, entry.header.stamp.version, None),
        },
    )
}

/// Prepares rows of another node that this node lacks; `None` if none of them is to be stored.
pub(crate) fn admit_rows(
    state: &EngineState,
    bytes: Vec<u8>,
    entry: WalEntry,
) -> Result<Option<PendingEntry>> {
    let origin = WriteOrigin::Replicated {
        node: 0,
        version: entry.header.stamp.version,
    };
    let created = policy_creation_version(state, &entry.database, &entry.policy)
        .filter(|created| *created < entry.header.stamp.version);
    let Some((created, versions)) = created.zip(entry.versions) else {
        return Ok(None);
    };

    let names = PolicyName {
        database: &entry.database,
        policy: &entry.policy,
    };
    let header = read_header(&bytes)?;
    let rows = prepare_rows(state, names, entry.batch, versions, created)?;
    Ok((!rows.is_empty()).then_some(PendingEntry {
        is_job_result: false,
        entry: bytes,
        header,
        gap: None,
        origin,
        created,
        rows,
        claims: Vec::new(),
    }))
}

fn read_header(entry: &[u8]) -> Result<EntryHeader> {
    decode_header(entry).ok_or_else(|| {
        StorageError::io(
            "cannot decode",
            "a pending WAL entry",
            EntryDecodeError::InvalidHeader,
        )
    })
}

/// A marker for a position of another node's WAL.
pub(crate) fn marker_entry(
    position: WalPosition,
    version: Version,
    gap: Option<WalGap>,
) -> PendingEntry {
    PendingEntry {
        is_job_result: false,
        entry: encode_marker(position, gap),
        header: EntryHeader::marker(position),
        gap,
        origin: WriteOrigin::Replicated {
            node: position.node,
            version,
        },
        created: Version::ZERO,
        rows: Vec::new(),
        claims: Vec::new(),
    }
}

/// InfluxDB indexes the series of a point whose only field is named `time`, although it does not store the point. In a
/// cluster no node registers such series, since they are not in the WAL and would not be replicated.
fn register_empty_series(
    state: &EngineState,
    target: &WriteTarget,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) -> Result<()> {
    let is_empty = |part: &points::Table| part.times.is_empty();
    if !batch.tables.iter().any(is_empty) {
        return Ok(());
    }
    let empty = batch
        .tables
        .iter()
        .filter(|part| is_empty(part))
        .cloned()
        .collect();
    rejected.retain_tables(batch, |_, _, part| !is_empty(part));
    if state.replication.source.is_some() {
        return Ok(());
    }
    let mut empty = Batch { tables: empty };
    let names = target.use_stored_names(&mut empty);
    // The points are not stored, so there are no rows to keep.
    prepare(state, names, empty, None).map(drop)
}

fn resolve_type_conflicts(
    state: &EngineState,
    target: &WriteTarget,
    batch: &mut Batch,
    rejected: &mut RejectedPoints,
) -> Result<Vec<TypeClaim>> {
    let mut claims = Vec::new();
    let mut tables = std::mem::take(&mut batch.tables);
    rejected.numbers.sort_tables(&mut tables);

    let mut next_position = 0;
    for part in tables.chunk_by_mut(|a, b| a.measurement == b.measurement) {
        let position = next_position;
        next_position += part.len();

        let table = target.table_or_empty(&state.schema.read(), &part[0].measurement);
        let rules = TypeRules {
            shard_duration_ns: target.policy.shard_duration_ns,
            widen_integers: target.widen_integers,
            own_totals: target.own_totals.as_deref(),
            signed_results: target.signed_results.as_deref(),
            expected_floats: target
                .expected_floats
                .as_ref()
                .and_then(|floats| floats.get(&part[0].measurement)),
        };
        let Some(groups) = groups_in_doubt(&table.read(), rules, part) else {
            continue;
        };

        let inner = read_with_exact_spans(state, &table, &groups)?;
        let table_claims = state.type_claims.of_table(&table.stored_name);
        claims.extend(drop_conflicts(
            &inner,
            table_claims,
            rules,
            position,
            part,
            rejected,
        ));
    }
    tables.retain(|table| !table.times.is_empty());
    batch.tables = tables;
    Ok(claims)
}
