//! The format of WAL entries.
//!
//! An entry is one accepted batch, or a marker. Format 2, with all numbers in little endian:
//!
//! | offset | bytes | |
//! |---|---|---|
//! | 0 | 1 | format, 2 |
//! | 1 | 8 | version |
//! | 9 | 1 | flags: 1 replicated, 2 forwarded without its original version |
//! | 10 | 1 | kind: 1 batch, 2 rows with versions, 3 marker, 4 batch with an earlier version |
//! | 11 | 8 | origin node |
//! | 19 | 8 | id of the origin's WAL |
//! | 27 | 8 | position in the origin's WAL |
//! | 35 | 8 | position of the node's previous local entry |
//! | 43 | 8 | schema index that the node had applied |
//! | 51 | 4 + n | database |
//! | | 4 + n | policy |
//! | | | payload |
//!
//! The origin fields are zero in entries that originate on this node. The payload depends on the kind:
//!
//! - A batch is stored in its own encoding.
//! - Rows with versions are sent to a node that lacks them. The payload starts with the length (4 bytes) and the bytes
//!   of a batch with one table, followed by the row versions, encoded with [`encode_numbers`]. Each field then has a
//!   flag byte. If the flag is 1, the versions of the field's values follow, with 0 meaning the version of the row.
//!   The entry's own version is at least the highest of these versions.
//! - A marker stands for entries of another node's WAL that are not stored here. Its names are empty, and its payload
//!   is either empty or holds the two ends of a gap.
//!
//! The older format 1 consists of the format, version, flags and origin node, followed by the names and the batch.
//! Recovery, replication and the flush rely only on the encoded entry.
//!
//! The payload of kind 4 begins with the version of its rows (8 bytes), which is below that of the entry. A migration
//! writes such batches, and so does a reservation. The entry's version still says when it was accepted, and whether that
//! was before its policy was dropped.

use points::Batch;
use points::codec::{decode_numbers, encode_numbers};

use super::error::EntryDecodeError;
use crate::clock::Version;
use crate::ids::WalId;

pub const FORMAT: u8 = 2;
const LEGACY_FORMAT: u8 = 1;
const VERSION_OFFSET: usize = 1;
const FLAGS_OFFSET: usize = 9;
const KIND_OFFSET: usize = 10;
const ORIGIN_OFFSET: usize = 11;
const PREVIOUS_POSITION_OFFSET: usize = 35;
const SCHEMA_INDEX_OFFSET: usize = 43;
/// The offset of the names.
const NAMES_OFFSET: usize = 51;
/// The offset of the names in format 1: after format, version, flags and node.
const LEGACY_NAMES_OFFSET: usize = 1 + 8 + 1 + 8;
const FLAG_REPLICATED: u8 = 1;
const FLAG_FORWARDED: u8 = 2;
const KIND_BATCH: u8 = 1;
const KIND_ROWS: u8 = 2;
const KIND_MARKER: u8 = 3;
const KIND_EARLIER: u8 = 4;

/// The origin of a write, which decides how conflicts are handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOrigin {
    /// A client of this node: conflicting points are rejected.
    Local,
    /// A client that imports the history of another database: only expired points are rejected, since the source has
    /// already accepted the others.
    Imported,
    /// Another node that has already accepted the write, so no point is rejected here.
    Replicated { node: u64, version: Version },
    /// Another node that sends no version with the write. It is stored like a replicated write, but gets its version
    /// on this node.
    Forwarded,
}

/// A position in the WAL of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct WalPosition {
    pub node: u64,
    /// The id of the WAL.
    pub wal_id: WalId,
    pub position: u64,
}

/// Positions of a WAL that are permanently lost: those above `after` up to `through`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct WalGap {
    pub after: u64,
    pub through: u64,
}

/// Properties of an entry that are known only when it is appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EntryStamp {
    pub version: Version,
    /// The position of the node's local entry before this one.
    pub previous_position: u64,
    /// The schema index that the node had reached.
    pub schema_index: u64,
}

/// The fixed part of an entry, before the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EntryHeader {
    pub stamp: EntryStamp,
    /// True if the entry came from another node. Such entries are never sent on to peers.
    pub replicated: bool,
    /// True if the entry is a marker instead of a batch.
    pub is_marker: bool,
    /// The rows of the batch have their own versions.
    pub has_versions: bool,
    /// The version of the rows, if a migration or a reservation has chosen it.
    pub earlier_version: Option<Version>,
    pub origin: WalPosition,
}

impl EntryHeader {
    /// The header of a marker for a position of another node's WAL, without its stamp.
    #[must_use]
    pub fn marker(origin: WalPosition) -> Self {
        Self {
            replicated: true,
            is_marker: true,
            origin,
            ..Self::default()
        }
    }

    /// Returns false for the points of a repair, a correction, a merge or a migration, which no client has just sent.
    #[must_use]
    pub fn has_new_points(&self) -> bool {
        !self.has_versions && self.earlier_version.is_none()
    }

    /// The version of the rows, unless each has its own.
    #[must_use]
    pub fn row_version(&self) -> Version {
        self.earlier_version.unwrap_or(self.stamp.version)
    }
}

/// A decoded entry.
#[derive(Debug, Clone, PartialEq)]
pub struct WalEntry {
    pub header: EntryHeader,
    pub database: String,
    pub policy: String,
    /// Empty in a marker.
    pub batch: Batch,
    /// The versions of the rows, if they have their own; the batch has one table then.
    pub versions: Option<RowVersions>,
    /// For a marker: the positions that are permanently lost.
    pub gap: Option<WalGap>,
}

/// The versions of the rows of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowVersions {
    /// One version per row.
    pub rows: Vec<Version>,
    /// Per field: the version of each value that is older than its row, otherwise zero. `None` if no value is older.
    pub values: Vec<Option<Vec<Version>>>,
}

fn header_bytes(header: &EntryHeader, flags: u8) -> Vec<u8> {
    let mut out = vec![0; NAMES_OFFSET];
    out[0] = FORMAT;
    out[FLAGS_OFFSET] = flags;
    out[KIND_OFFSET] = match (header.is_marker, header.has_versions) {
        (true, _) => KIND_MARKER,
        (false, true) => KIND_ROWS,
        (false, false) if header.earlier_version.is_some() => KIND_EARLIER,
        (false, false) => KIND_BATCH,
    };
    let origin = header.origin;
    for (index, number) in (0..).zip([origin.node, origin.wal_id.0, origin.position]) {
        let offset = ORIGIN_OFFSET + 8 * index;
        out[offset..offset + 8].copy_from_slice(&number.to_le_bytes());
    }
    set_stamp(&mut out, header.stamp);
    out
}

/// Encodes the header and batch of an entry, without its stamp. `earlier_version` is as in [`EntryHeader`].
#[must_use]
pub fn encode_entry(
    database: &str,
    policy: &str,
    origin: WriteOrigin,
    earlier_version: Option<Version>,
    batch: &Batch,
) -> Vec<u8> {
    let payload = batch.encode();
    let (flags, node) = match origin {
        WriteOrigin::Local | WriteOrigin::Imported => (0, 0),
        WriteOrigin::Replicated { node, .. } => (FLAG_REPLICATED, node),
        // Only the node that forwarded the write sends it to others.
        WriteOrigin::Forwarded => (FLAG_REPLICATED | FLAG_FORWARDED, 0),
    };
    let header = EntryHeader {
        origin: WalPosition {
            node,
            ..WalPosition::default()
        },
        earlier_version,
        ..EntryHeader::default()
    };
    let mut out = header_bytes(&header, flags);
    out.reserve(payload.len() + database.len() + policy.len() + 16);
    push_names(&mut out, database, policy);
    if let Some(version) = earlier_version {
        out.extend_from_slice(&version.0.to_le_bytes());
    }
    out.extend_from_slice(&payload);
    out
}

fn push_names(out: &mut Vec<u8>, database: &str, policy: &str) {
    for name in [database, policy] {
        out.extend_from_slice(&(name.len() as u32).to_le_bytes());
        out.extend_from_slice(name.as_bytes());
    }
}

/// Converts an entry of another node's WAL to the form that is stored here; version, schema index and batch stay as
/// they are. Returns `None` if it is corrupt.
#[must_use]
pub fn to_replicated(entry: &[u8], origin: WalPosition) -> Option<Vec<u8>> {
    let mut header = decode_header(entry)?;
    header.origin = origin;
    let mut out = header_bytes(&header, FLAG_REPLICATED);
    out.extend_from_slice(entry.get(names_offset(entry)?..)?);
    Some(out)
}

/// Encodes a marker without its stamp. It records that all entries up to a position of another WAL are handled; those
/// in `gap` never arrived.
#[must_use]
pub fn encode_marker(origin: WalPosition, gap: Option<WalGap>) -> Vec<u8> {
    let mut out = header_bytes(&EntryHeader::marker(origin), FLAG_REPLICATED);
    push_names(&mut out, "", "");
    for number in gap.into_iter().flat_map(|gap| [gap.after, gap.through]) {
        out.extend_from_slice(&number.to_le_bytes());
    }
    out
}

/// Encodes rows with their own versions, for a node that lacks them. `created` is the version at which their policy was
/// created. The entry's version is always above `created`, even if all rows are migrated and thus have lower versions.
/// Otherwise the rows would be mistaken for those of an earlier, dropped policy with the same name.
#[must_use]
pub fn encode_rows(
    database: &str,
    policy: &str,
    created: Version,
    batch: &Batch,
    versions: &RowVersions,
) -> Vec<u8> {
    let min_version = Version(created.0.saturating_add(1));
    let encode_versions = |versions: &[Version]| {
        let numbers: Vec<u64> = versions.iter().map(|version| version.0).collect();
        encode_numbers(&numbers)
    };
    let header = EntryHeader {
        stamp: EntryStamp {
            version: versions
                .rows
                .iter()
                .copied()
                .fold(min_version, Version::max),
            ..EntryStamp::default()
        },
        has_versions: true,
        ..EntryHeader::default()
    };
    let mut out = header_bytes(&header, FLAG_REPLICATED);
    push_names(&mut out, database, policy);
    let payload = batch.encode();
    out.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    out.extend_from_slice(&payload);
    out.extend(encode_versions(&versions.rows));
    for values in &versions.values {
        out.push(u8::from(values.is_some()));
        out.extend(values.iter().flat_map(|values| encode_versions(values)));
    }
    out
}

/// Reads rows with their versions.
fn decode_rows(payload: &[u8]) -> std::result::Result<(Batch, RowVersions), EntryDecodeError> {
    let parts = payload
        .split_first_chunk::<4>()
        .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
    let (batch, mut rest) = parts.ok_or(EntryDecodeError::TruncatedRows)?;
    let batch = Batch::decode(batch)?;
    let [table] = batch.tables.as_slice() else {
        return Err(EntryDecodeError::NotOneMeasurement);
    };
    let count = table.times.len();
    let take_versions = |bytes: &mut &[u8]| {
        let (numbers, tail) = decode_numbers(bytes, count)?;
        *bytes = tail;
        Ok::<Vec<Version>, EntryDecodeError>(numbers.into_iter().map(Version).collect())
    };
    let mut versions = RowVersions {
        rows: take_versions(&mut rest)?,
        values: Vec::with_capacity(table.fields.len()),
    };
    for _ in &table.fields {
        let (flag, tail) = rest
            .split_first()
            .ok_or(EntryDecodeError::TruncatedVersions)?;
        rest = tail;
        let values = (*flag != 0).then(|| take_versions(&mut rest)).transpose()?;
        versions.values.push(values);
    }
    if rest.is_empty() {
        Ok((batch, versions))
    } else {
        Err(EntryDecodeError::TrailingBytes)
    }
}

/// Sets the stamp of an encoded entry.
pub fn set_stamp(entry: &mut [u8], stamp: EntryStamp) {
    let numbers = [
        (VERSION_OFFSET, stamp.version.0),
        (PREVIOUS_POSITION_OFFSET, stamp.previous_position),
        (SCHEMA_INDEX_OFFSET, stamp.schema_index),
    ];
    for (offset, number) in numbers {
        entry[offset..offset + 8].copy_from_slice(&number.to_le_bytes());
    }
}

fn read_u64(entry: &[u8], offset: usize) -> Option<u64> {
    let bytes = entry.get(offset..)?.first_chunk::<8>()?;
    Some(u64::from_le_bytes(*bytes))
}

fn names_offset(entry: &[u8]) -> Option<usize> {
    match *entry.first()? {
        FORMAT => Some(NAMES_OFFSET),
        LEGACY_FORMAT => Some(LEGACY_NAMES_OFFSET),
        _ => None,
    }
}

/// The fixed part of an encoded entry; `None` when it is corrupt or of another format.
#[must_use]
pub fn decode_header(entry: &[u8]) -> Option<EntryHeader> {
    let version = Version(read_u64(entry, VERSION_OFFSET)?);
    let replicated = entry.get(FLAGS_OFFSET)? & FLAG_REPLICATED != 0;

    if *entry.first()? == LEGACY_FORMAT {
        let node = read_u64(entry, FLAGS_OFFSET + 1)?;
        return Some(EntryHeader {
            stamp: EntryStamp {
                version,
                ..EntryStamp::default()
            },
            replicated,
            is_marker: false,
            has_versions: false,
            earlier_version: None,
            origin: WalPosition {
                node,
                ..WalPosition::default()
            },
        });
    }

    let kind = *entry.get(KIND_OFFSET)?;
    if !(KIND_BATCH..=KIND_EARLIER).contains(&kind) {
        return None;
    }
    let earlier_version = match kind {
        KIND_EARLIER => Some(Version(read_u64(split_names(entry)?.2, 0)?)),
        _ => None,
    };

    Some(EntryHeader {
        stamp: EntryStamp {
            version,
            previous_position: read_u64(entry, PREVIOUS_POSITION_OFFSET)?,
            schema_index: read_u64(entry, SCHEMA_INDEX_OFFSET)?,
        },
        replicated,
        is_marker: kind == KIND_MARKER,
        has_versions: kind == KIND_ROWS,
        earlier_version,
        origin: WalPosition {
            node: read_u64(entry, ORIGIN_OFFSET)?,
            wal_id: WalId(read_u64(entry, ORIGIN_OFFSET + 8)?),
            position: read_u64(entry, ORIGIN_OFFSET + 16)?,
        },
    })
}

/// The database and policy of an encoded entry, or `None` if it is corrupt.
#[must_use]
pub fn decode_names(entry: &[u8]) -> Option<(&str, &str)> {
    let (database, policy, _) = split_names(entry)?;
    Some((database, policy))
}

/// The names of an entry, and its payload.
fn split_names(entry: &[u8]) -> Option<(&str, &str, &[u8])> {
    let (database, rest) = split_name(entry.get(names_offset(entry)?..)?)?;
    let (policy, payload) = split_name(rest)?;
    Some((database, policy, payload))
}

/// Reads a name and returns the bytes after it.
fn split_name(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    let (name, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some((std::str::from_utf8(name).ok()?, rest))
}

/// Decodes an entry.
///
/// # Errors
/// When the entry is corrupt or of an unknown format.
pub fn decode_entry(bytes: &[u8]) -> std::result::Result<WalEntry, EntryDecodeError> {
    if let Some(format) = bytes.first()
        && names_offset(bytes).is_none()
    {
        return Err(EntryDecodeError::UnknownFormat(*format));
    }
    let header = decode_header(bytes).ok_or(EntryDecodeError::InvalidHeader)?;
    let (database, policy, payload) = split_names(bytes).ok_or(EntryDecodeError::InvalidNames)?;
    let mut entry = WalEntry {
        header,
        database: database.to_string(),
        policy: policy.to_string(),
        batch: Batch::default(),
        versions: None,
        gap: None,
    };
    match (header.is_marker, payload.len()) {
        (false, _) if header.has_versions => {
            let (batch, versions) = decode_rows(payload)?;
            entry.batch = batch;
            entry.versions = Some(versions);
        }
        (false, _) => {
            let start = header.earlier_version.map_or(0, |_| size_of::<Version>());
            let batch = payload.get(start..).unwrap_or_default();
            entry.batch = Batch::decode(batch)?;
        }
        (true, 0) => {}
        (true, _) => {
            let after = read_u64(payload, 0).ok_or(EntryDecodeError::TruncatedGap)?;
            let through = read_u64(payload, 8).ok_or(EntryDecodeError::TruncatedGap)?;
            entry.gap = Some(WalGap { after, through });
        }
    }
    Ok(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry in format 1.
    fn legacy_entry(database: &str, flags: u8, node: u64) -> Vec<u8> {
        let mut entry = vec![LEGACY_FORMAT];
        entry.extend_from_slice(&42_u64.to_le_bytes());
        entry.push(flags);
        entry.extend_from_slice(&node.to_le_bytes());
        push_names(&mut entry, database, "rp");
        entry.extend_from_slice(&Batch::default().encode());
        entry
    }

    #[test]
    fn entry_survives_encoding_and_corruption_is_reported() {
        let batch = Batch::default();
        let origin = WriteOrigin::Replicated {
            node: 7,
            version: Version(9),
        };
        let mut entry = encode_entry("dä/:b", "rp", origin, None, &batch);
        let entry_stamp = EntryStamp {
            version: Version(42),
            previous_position: 3,
            schema_index: 5,
        };
        set_stamp(&mut entry, entry_stamp);
        let decoded = decode_entry(&entry).unwrap();
        assert_eq!(decoded.header.stamp, entry_stamp);
        assert!(decoded.header.replicated && !decoded.header.is_marker);
        assert_eq!(decoded.header.origin.node, 7);
        assert_eq!(
            (decoded.database.as_str(), decoded.policy.as_str()),
            ("dä/:b", "rp")
        );
        assert_eq!(decoded.batch, batch);
        assert_eq!(decode_names(&entry), Some(("dä/:b", "rp")));
        assert_eq!(decode_names(&entry[..20]), None);
        for end in 0..NAMES_OFFSET + 4 {
            assert!(decode_entry(&entry[..end]).is_err());
        }
        entry[0] = 9;
        assert_eq!(
            decode_entry(&entry).unwrap_err(),
            EntryDecodeError::UnknownFormat(9)
        );
    }

    #[test]
    fn replicated_copy_of_an_entry_keeps_stamp_and_batch_and_gets_an_origin() {
        let mut local_entry = encode_entry("db", "rp", WriteOrigin::Local, None, &Batch::default());
        let entry_stamp = EntryStamp {
            version: Version(77),
            previous_position: 1,
            schema_index: 6,
        };
        set_stamp(&mut local_entry, entry_stamp);
        assert!(!decode_header(&local_entry).unwrap().replicated);
        let origin = WalPosition {
            node: 3,
            wal_id: WalId(u64::MAX),
            position: 12,
        };
        for original in [local_entry, legacy_entry("db", 0, 0)] {
            let stored = to_replicated(&original, origin).unwrap();
            let (before, after) = (decode_entry(&original), decode_entry(&stored));
            let (before, after) = (before.unwrap(), after.unwrap());
            assert_eq!(after.header.stamp, before.header.stamp);
            assert_eq!(after.header.origin, origin);
            assert!(after.header.replicated);
            assert_eq!(
                (after.database, after.policy, after.batch),
                (before.database, before.policy, before.batch)
            );
        }
    }

    #[test]
    fn markers_survive_encoding_with_and_without_a_gap() {
        let origin = WalPosition {
            node: 3,
            wal_id: WalId(4),
            position: 12,
        };
        let gap = WalGap {
            after: 2,
            through: 11,
        };
        for gap in [None, Some(gap)] {
            let decoded = decode_entry(&encode_marker(origin, gap)).unwrap();
            assert_eq!(decoded.header, EntryHeader::marker(origin));
            assert_eq!((decoded.header.origin, decoded.gap), (origin, gap));
        }
    }

    #[test]
    fn versioned_rows_round_trip_and_truncation_is_reported() {
        use points::{FieldColumn, Table, TagSet, Values};
        let field = |name: &str, values| FieldColumn {
            name: name.into(),
            values,
            present: Some(vec![true, false, true]),
        };
        let batch = Batch {
            tables: vec![Table {
                measurement: "m".into(),
                series: vec![TagSet::default()],
                series_indexes: vec![0; 3],
                times: vec![1, 2, 3],
                fields: vec![
                    field("a", Values::Integer(vec![7, 0, 9])),
                    field("b", Values::Float(vec![0.5, 0.0, 1.5])),
                ],
            }],
        };
        let versions = RowVersions {
            rows: vec![Version(5), Version(u64::MAX), Version(7)],
            values: vec![None, Some(vec![Version(2), Version(0), Version(0)])],
        };
        let entry = encode_rows("db", "rp", Version::ZERO, &batch, &versions);
        let decoded = decode_entry(&entry).unwrap();
        assert_eq!(decoded.header.stamp.version, Version(u64::MAX));
        assert!(decoded.header.replicated && !decoded.header.is_marker);
        assert_eq!((decoded.batch, decoded.versions), (batch, Some(versions)));
        for end in 0..entry.len() {
            assert!(decode_entry(&entry[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn legacy_format_entries_decode() {
        let decoded = decode_entry(&legacy_entry("db", 1, 9)).unwrap();
        assert_eq!(decoded.header.stamp.version, Version(42));
        assert!(decoded.header.replicated);
        assert_eq!(decoded.header.origin.node, 9);
        assert_eq!(decoded.database, "db");
    }
}
