//! The format of WAL entries.
//!
//! An entry is one accepted batch, or a marker. Format 2, with all numbers in little endian:
//!
//! | offset | bytes | |
//! |---|---|---|
//! | 0 | 1 | format, 2 |
//! | 1 | 8 | version |
//! | 9 | 1 | flags: 1 replicated, 2 forwarded without the version that its node gave |
//! | 10 | 1 | kind: 1 batch, 2 rows with versions, 3 marker, 4 migrated batch |
//! | 11 | 8 | origin node |
//! | 19 | 8 | id of the origin's WAL |
//! | 27 | 8 | position in the origin's WAL |
//! | 35 | 8 | position of the node's previous local entry |
//! | 43 | 8 | schema index that the node had applied |
//! | 51 | 4 + n | database |
//! | | 4 + n | policy |
//! | | | payload |
//!
//! An entry of this node has zeros as its origin. The payload of a batch uses the batch's own encoding. Rows with
//! versions are sent to a node that lacks them. Their payload consists of the length of a batch of one table (4 bytes),
//! the batch, the version of each row in the encoding of [`encode_numbers`], and for each field either a zero byte, or
//! a one and the versions of its values, where 0 stands for the version of the row. The entry has the highest of these
//! versions. A marker stands for entries of another node's WAL that are not stored here: it has no names, and its
//! payload is empty or contains the two ends of a gap. The earlier format 1 has format, version, flags and origin node,
//! then the names and the batch. Recovery, replication and the flush use only these bytes.
//!
//! The payload of a migrated batch begins with the version of its rows (8 bytes), which is far below that of the entry.
//! The entry's version still says when it was accepted, and whether that was before its policy was dropped.

use points::Batch;
use points::codec::{decode_numbers, encode_numbers};

use crate::clock::Version;

pub const FORMAT: u8 = 2;
const FORMAT_OF_BEFORE: u8 = 1;
const VERSION_AT: usize = 1;
const FLAGS_AT: usize = 9;
const KIND_AT: usize = 10;
const ORIGIN_AT: usize = 11;
const AFTER_AT: usize = 35;
const SCHEMA_AT: usize = 43;
/// The offset of the names.
const NAMES_AT: usize = 51;
/// The offset of the names in format 1: after format, version, flags and node.
const NAMES_AT_BEFORE: usize = 1 + 8 + 1 + 8;
const FLAG_REPLICATED: u8 = 1;
const FLAG_FORWARDED: u8 = 2;
const KIND_BATCH: u8 = 1;
const KIND_ROWS: u8 = 2;
const KIND_MARKER: u8 = 3;
const KIND_MIGRATED: u8 = 4;

/// The origin of a write, which decides how conflicts are handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A client of this node: conflicting points are rejected.
    Local,
    /// A client that brings the history of another database: only expired points are rejected, since the others were
    /// accepted there.
    Imported,
    /// Another node that has accepted the write: nothing is rejected any more.
    Replicated { node: u64, version: Version },
    /// A node that does not send the version it gave: stored as if replicated, and stamped here.
    Forwarded,
}

/// A position in the WAL of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct LogPosition {
    pub node: u64,
    /// The id of the WAL.
    pub log: u64,
    pub position: u64,
}

/// Positions of a WAL that are lost for good: those above `after` up to `through`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct Gap {
    pub after: u64,
    pub through: u64,
}

/// Properties of an entry that are known only when it is appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stamp {
    pub version: Version,
    /// The position of the node's local entry before this one.
    pub after: u64,
    /// The schema index that the node had reached.
    pub schema_index: u64,
}

/// The fixed part of an entry, before the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Header {
    pub stamp: Stamp,
    /// Stored for another node: never sent to others.
    pub replicated: bool,
    /// A marker instead of a batch.
    pub is_marker: bool,
    /// The rows of the batch have their own versions.
    pub has_versions: bool,
    /// The version of the rows of a migrated batch.
    pub migrated: Option<Version>,
    pub origin: LogPosition,
}

impl Header {
    /// The version of the rows, unless each has its own.
    #[must_use]
    pub fn row_version(&self) -> Version {
        self.migrated.unwrap_or(self.stamp.version)
    }
}

/// A decoded entry.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    pub header: Header,
    pub database: String,
    pub policy: String,
    /// Empty in a marker.
    pub batch: Batch,
    /// The versions of the rows, if they have their own; the batch has one table then.
    pub versions: Option<RowVersions>,
    /// For a marker: the positions that are lost for good.
    pub gap: Option<Gap>,
}

/// The versions of the rows of a table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RowVersions {
    /// By row.
    pub rows: Vec<Version>,
    /// By field: the version of each value that is older than its row, otherwise zero. `None` if no value is older.
    pub values: Vec<Option<Vec<Version>>>,
}

fn header_bytes(header: &Header, flags: u8) -> Vec<u8> {
    let mut out = vec![0; NAMES_AT];
    out[0] = FORMAT;
    out[FLAGS_AT] = flags;
    out[KIND_AT] = match (header.is_marker, header.has_versions) {
        (true, _) => KIND_MARKER,
        (false, true) => KIND_ROWS,
        (false, false) if header.migrated.is_some() => KIND_MIGRATED,
        (false, false) => KIND_BATCH,
    };
    let origin = header.origin;
    for (at, number) in (0..).zip([origin.node, origin.log, origin.position]) {
        let at = ORIGIN_AT + 8 * at;
        out[at..at + 8].copy_from_slice(&number.to_le_bytes());
    }
    stamp(&mut out, header.stamp);
    out
}

/// Encodes the header and batch of an entry, without its stamp. `migrated` is the version of migrated rows.
#[must_use]
pub fn encode_entry(
    database: &str,
    policy: &str,
    origin: Origin,
    migrated: Option<Version>,
    batch: &Batch,
) -> Vec<u8> {
    let payload = batch.encode();
    let (flags, node) = match origin {
        Origin::Local | Origin::Imported => (0, 0),
        Origin::Replicated { node, .. } => (FLAG_REPLICATED, node),
        // Only the node that forwarded the write sends it to others.
        Origin::Forwarded => (FLAG_REPLICATED | FLAG_FORWARDED, 0),
    };
    let header = Header {
        origin: LogPosition {
            node,
            ..LogPosition::default()
        },
        migrated,
        ..Header::default()
    };
    let mut out = header_bytes(&header, flags);
    out.reserve(payload.len() + database.len() + policy.len() + 16);
    push_names(&mut out, database, policy);
    if let Some(version) = migrated {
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
pub fn as_replicated(entry: &[u8], origin: LogPosition) -> Option<Vec<u8>> {
    let mut header = header_of(entry)?;
    header.origin = origin;
    let mut out = header_bytes(&header, FLAG_REPLICATED);
    out.extend_from_slice(entry.get(names_at(entry)?..)?);
    Some(out)
}

/// Encodes a marker without its stamp: all entries up to a position of another WAL are dealt with. With a gap, these
/// entries never arrived.
#[must_use]
pub fn encode_marker(origin: LogPosition, gap: Option<Gap>) -> Vec<u8> {
    let header = Header {
        is_marker: true,
        origin,
        ..Header::default()
    };
    let mut out = header_bytes(&header, FLAG_REPLICATED);
    push_names(&mut out, "", "");
    for number in gap.into_iter().flat_map(|gap| [gap.after, gap.through]) {
        out.extend_from_slice(&number.to_le_bytes());
    }
    out
}

/// Encodes rows with their own versions, for a node that lacks them. `created` is the version of their policy. The
/// entry gets a higher one even if all rows are migrated, which tells them from those of a dropped predecessor.
#[must_use]
pub fn encode_rows(
    (database, policy): (&str, &str),
    created: Version,
    batch: &Batch,
    versions: &RowVersions,
) -> Vec<u8> {
    let least = Version(created.0.saturating_add(1));
    let numbers = |versions: &[Version]| {
        let numbers: Vec<u64> = versions.iter().map(|version| version.0).collect();
        encode_numbers(&numbers)
    };
    let header = Header {
        stamp: Stamp {
            version: versions.rows.iter().copied().fold(least, Version::max),
            ..Stamp::default()
        },
        has_versions: true,
        ..Header::default()
    };
    let mut out = header_bytes(&header, FLAG_REPLICATED);
    push_names(&mut out, database, policy);
    let payload = batch.encode();
    out.extend_from_slice(&(payload.len() as u32).to_le_bytes());
    out.extend_from_slice(&payload);
    out.extend(numbers(&versions.rows));
    for values in &versions.values {
        out.push(u8::from(values.is_some()));
        out.extend(values.iter().flat_map(|values| numbers(values)));
    }
    out
}

/// Reads rows with their versions.
fn decode_rows(payload: &[u8]) -> std::result::Result<(Batch, RowVersions), String> {
    let parts = payload
        .split_first_chunk::<4>()
        .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
    let (batch, mut rest) = parts.ok_or("row data is truncated")?;
    let batch = Batch::decode(batch).map_err(|error| error.to_string())?;
    let [table] = batch.tables.as_slice() else {
        return Err("rows must belong to exactly one measurement".to_string());
    };
    let count = table.times.len();
    let take = |bytes: &mut &[u8]| {
        let (numbers, left) = decode_numbers(bytes, count).map_err(|error| error.to_string())?;
        *bytes = left;
        Ok::<Vec<Version>, String>(numbers.into_iter().map(Version).collect())
    };
    let mut versions = RowVersions {
        rows: take(&mut rest)?,
        values: Vec::with_capacity(table.fields.len()),
    };
    for _ in &table.fields {
        let (mark, left) = rest.split_first().ok_or("version data is truncated")?;
        rest = left;
        let values = (*mark != 0).then(|| take(&mut rest)).transpose()?;
        versions.values.push(values);
    }
    match rest.is_empty() {
        true => Ok((batch, versions)),
        false => Err("unexpected bytes after the version data".to_string()),
    }
}

/// Sets the stamp of an encoded entry.
pub fn stamp(entry: &mut [u8], stamp: Stamp) {
    let numbers = [
        (VERSION_AT, stamp.version.0),
        (AFTER_AT, stamp.after),
        (SCHEMA_AT, stamp.schema_index),
    ];
    for (at, number) in numbers {
        entry[at..at + 8].copy_from_slice(&number.to_le_bytes());
    }
}

fn number_at(entry: &[u8], at: usize) -> Option<u64> {
    let bytes = entry.get(at..)?.first_chunk::<8>()?;
    Some(u64::from_le_bytes(*bytes))
}

fn names_at(entry: &[u8]) -> Option<usize> {
    match *entry.first()? {
        FORMAT => Some(NAMES_AT),
        FORMAT_OF_BEFORE => Some(NAMES_AT_BEFORE),
        _ => None,
    }
}

/// The fixed part of an encoded entry; `None` when it is corrupt or of another format.
#[must_use]
pub fn header_of(entry: &[u8]) -> Option<Header> {
    let version = Version(number_at(entry, VERSION_AT)?);
    let replicated = entry.get(FLAGS_AT)? & FLAG_REPLICATED != 0;
    if *entry.first()? == FORMAT_OF_BEFORE {
        let node = number_at(entry, FLAGS_AT + 1)?;
        return Some(Header {
            stamp: Stamp {
                version,
                ..Stamp::default()
            },
            replicated,
            is_marker: false,
            has_versions: false,
            migrated: None,
            origin: LogPosition {
                node,
                ..LogPosition::default()
            },
        });
    }
    let kind = *entry.get(KIND_AT)?;
    if !(KIND_BATCH..=KIND_MIGRATED).contains(&kind) {
        return None;
    }
    let migrated = match kind {
        KIND_MIGRATED => Some(Version(number_at(split_names(entry)?.2, 0)?)),
        _ => None,
    };
    Some(Header {
        stamp: Stamp {
            version,
            after: number_at(entry, AFTER_AT)?,
            schema_index: number_at(entry, SCHEMA_AT)?,
        },
        replicated,
        is_marker: kind == KIND_MARKER,
        has_versions: kind == KIND_ROWS,
        migrated,
        origin: LogPosition {
            node: number_at(entry, ORIGIN_AT)?,
            log: number_at(entry, ORIGIN_AT + 8)?,
            position: number_at(entry, ORIGIN_AT + 16)?,
        },
    })
}

/// The database and policy of an encoded entry, or `None` if it is corrupt.
#[must_use]
pub fn names_of(entry: &[u8]) -> Option<(&str, &str)> {
    let (database, policy, _) = split_names(entry)?;
    Some((database, policy))
}

/// The names of an entry, and its payload.
fn split_names(entry: &[u8]) -> Option<(&str, &str, &[u8])> {
    let (database, rest) = split_name(entry.get(names_at(entry)?..)?)?;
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
/// A description of the corruption.
pub fn decode_entry(bytes: &[u8]) -> std::result::Result<Entry, String> {
    if let Some(format) = bytes.first().filter(|_| names_at(bytes).is_none()) {
        return Err(format!("unknown entry format {format}"));
    }
    let header = header_of(bytes).ok_or("entry header is truncated or has an unknown kind")?;
    let (database, policy, payload) =
        split_names(bytes).ok_or("database or retention policy name is truncated or not UTF-8")?;
    let mut entry = Entry {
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
            (entry.batch, entry.versions) = (batch, Some(versions));
        }
        (false, _) => {
            let start = header.migrated.map_or(0, |_| size_of::<Version>());
            let batch = payload.get(start..).unwrap_or_default();
            entry.batch = Batch::decode(batch).map_err(|error| error.to_string())?;
        }
        (true, 0) => {}
        (true, _) => {
            let (after, through) = (number_at(payload, 0), number_at(payload, 8));
            let (Some(after), Some(through)) = (after, through) else {
                return Err("gap marker is truncated".to_string());
            };
            entry.gap = Some(Gap { after, through });
        }
    }
    Ok(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry in format 1.
    fn of_before(database: &str, flags: u8, node: u64) -> Vec<u8> {
        let mut entry = vec![FORMAT_OF_BEFORE];
        entry.extend_from_slice(&42_u64.to_le_bytes());
        entry.push(flags);
        entry.extend_from_slice(&node.to_le_bytes());
        push_names(&mut entry, database, "rp");
        entry.extend_from_slice(&Batch::default().encode());
        entry
    }

    #[test]
    fn entries_round_trip_and_damage_is_told() {
        let batch = Batch::default();
        let origin = Origin::Replicated {
            node: 7,
            version: Version(9),
        };
        let mut entry = encode_entry("dä/:b", "rp", origin, None, &batch);
        let set = Stamp {
            version: Version(42),
            after: 3,
            schema_index: 5,
        };
        stamp(&mut entry, set);
        let decoded = decode_entry(&entry).unwrap();
        assert_eq!(decoded.header.stamp, set);
        assert!(decoded.header.replicated && !decoded.header.is_marker);
        assert_eq!(decoded.header.origin.node, 7);
        assert_eq!(
            (decoded.database.as_str(), decoded.policy.as_str()),
            ("dä/:b", "rp")
        );
        assert_eq!(decoded.batch, batch);
        assert_eq!(names_of(&entry), Some(("dä/:b", "rp")));
        assert_eq!(names_of(&entry[..20]), None);
        for end in 0..NAMES_AT + 4 {
            assert!(decode_entry(&entry[..end]).is_err());
        }
        entry[0] = 9;
        assert!(decode_entry(&entry).unwrap_err().contains("format 9"));
    }

    #[test]
    fn a_replicated_entry_keeps_version_and_batch_and_names_its_place() {
        let mut own = encode_entry("db", "rp", Origin::Local, None, &Batch::default());
        let set = Stamp {
            version: Version(77),
            after: 1,
            schema_index: 6,
        };
        stamp(&mut own, set);
        assert!(!header_of(&own).unwrap().replicated);
        let place = LogPosition {
            node: 3,
            log: u64::MAX,
            position: 12,
        };
        for original in [own, of_before("db", 0, 0)] {
            let stored = as_replicated(&original, place).unwrap();
            let (before, after) = (decode_entry(&original), decode_entry(&stored));
            let (before, after) = (before.unwrap(), after.unwrap());
            assert_eq!(after.header.stamp, before.header.stamp);
            assert_eq!(after.header.origin, place);
            assert!(after.header.replicated);
            assert_eq!(
                (after.database, after.policy, after.batch),
                (before.database, before.policy, before.batch)
            );
        }
    }

    #[test]
    fn markers_round_trip_with_and_without_a_gap() {
        let place = LogPosition {
            node: 3,
            log: 4,
            position: 12,
        };
        let gap = Gap {
            after: 2,
            through: 11,
        };
        for gap in [None, Some(gap)] {
            let decoded = decode_entry(&encode_marker(place, gap)).unwrap();
            assert!(decoded.header.is_marker && decoded.header.replicated);
            assert_eq!((decoded.header.origin, decoded.gap), (place, gap));
        }
    }

    #[test]
    fn rows_with_versions_round_trip_and_damage_is_told() {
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
                series_of_row: vec![0; 3],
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
        let entry = encode_rows(("db", "rp"), Version::ZERO, &batch, &versions);
        let decoded = decode_entry(&entry).unwrap();
        assert_eq!(decoded.header.stamp.version, Version(u64::MAX));
        assert!(decoded.header.replicated && !decoded.header.is_marker);
        assert_eq!((decoded.batch, decoded.versions), (batch, Some(versions)));
        for end in 0..entry.len() {
            assert!(decode_entry(&entry[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn entries_of_before_are_read() {
        let decoded = decode_entry(&of_before("db", 1, 9)).unwrap();
        assert_eq!(decoded.header.stamp.version, Version(42));
        assert!(decoded.header.replicated);
        assert_eq!(decoded.header.origin.node, 9);
        assert_eq!(decoded.database, "db");
    }
}
