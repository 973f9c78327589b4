//! The parts of a WAL entry header (format 2) that replication needs. The payload belongs to the storage engine and is
//! sent unchanged.
//!
//! The fields, with their sizes in bytes: format (1, always the value 2), version (8), flags (1), kind (1), origin node
//! (8), origin WAL (8), origin position (8), position of the previous local entry (8), schema index (8), database name,
//! policy name, payload. Each name is preceded by a 4-byte length. All numbers are little-endian. In local entries the
//! origin fields are zero, because the position in the WAL already identifies such an entry.

use crate::ids::{NodeId, WalId};

/// The supported format.
pub const FORMAT: u8 = 2;
/// Marks an entry that was received from another node. Such entries are not replicated further.
pub const FLAG_REPLICATED: u8 = 1;
/// The size of the fixed part of the header, which precedes the names.
pub const FIXED_BYTES: usize = 1 + 8 + 1 + 1 + 5 * 8;
/// The maximum length of a name in bytes.
pub const MAX_NAME_BYTES: usize = 64 << 10;
/// The number of low bits in a version that follow its millisecond timestamp.
pub const BITS_BELOW_MILLISECONDS: u32 = 22;

/// The type of the payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// One batch, all of whose points have the entry's version.
    Batch,
    /// Rows with their own versions.
    Rows,
    /// An entry without a payload. It only advances the position in the origin's WAL.
    Marker,
    /// One batch copied by a migration. It carries its own version instead of using the entry's.
    Migrated,
}

impl EntryKind {
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            EntryKind::Batch => 1,
            EntryKind::Rows => 2,
            EntryKind::Marker => 3,
            EntryKind::Migrated => 4,
        }
    }

    fn from_code(code: u8) -> Option<Self> {
        [
            EntryKind::Batch,
            EntryKind::Rows,
            EntryKind::Marker,
            EntryKind::Migrated,
        ]
        .into_iter()
        .find(|kind| kind.code() == code)
    }
}

/// The header of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryHeader<'a> {
    pub version: u64,
    pub flags: u8,
    pub kind: EntryKind,
    pub origin_node: NodeId,
    pub origin_wal: WalId,
    pub origin_position: u64,
    /// The position of the previous local entry in its WAL.
    pub previous_position: u64,
    /// The schema index that the origin had reached when it accepted the entry.
    pub schema_index: u64,
    pub database: &'a str,
    pub policy: &'a str,
    pub payload: &'a [u8],
}

/// An error in decoding an entry header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EntryError {
    #[error("entry header is truncated after {0} bytes")]
    TooShort(usize),
    #[error("unsupported entry format {0}; this version reads format {FORMAT}: upgrade this node")]
    UnsupportedFormat(u8),
    #[error("unknown entry kind {0}: upgrade this node")]
    UnknownKind(u8),
    #[error("invalid origin node {0}; the maximum id is 1023")]
    InvalidNode(u64),
    #[error("{0} name is longer than {MAX_NAME_BYTES} bytes or not valid UTF-8")]
    InvalidName(&'static str),
}

impl<'a> EntryHeader<'a> {
    /// Decodes the header of an entry.
    ///
    /// # Errors
    /// When the bytes are not an entry of format 2.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, EntryError> {
        match bytes.first() {
            Some(&FORMAT) => {}
            Some(&other) => return Err(EntryError::UnsupportedFormat(other)),
            None => return Err(EntryError::TooShort(0)),
        }
        let too_short = || EntryError::TooShort(bytes.len());
        let (fixed, rest) = bytes
            .split_first_chunk::<FIXED_BYTES>()
            .ok_or_else(too_short)?;
        let read_u64 = |offset: usize| {
            let mut buffer = [0; 8];
            buffer.copy_from_slice(&fixed[offset..offset + 8]);
            u64::from_le_bytes(buffer)
        };
        let kind = EntryKind::from_code(fixed[10]).ok_or(EntryError::UnknownKind(fixed[10]))?;
        let node = read_u64(11);
        let origin_node = u32::try_from(node)
            .ok()
            .filter(|node| *node <= crate::ids::MAX_NODE_ID)
            .ok_or(EntryError::InvalidNode(node))?;
        let (database, rest) = read_name(rest, "database", too_short)?;
        let (policy, payload) = read_name(rest, "policy", too_short)?;
        Ok(Self {
            version: read_u64(1),
            flags: fixed[9],
            kind,
            origin_node: NodeId(origin_node),
            origin_wal: WalId(read_u64(19)),
            origin_position: read_u64(27),
            previous_position: read_u64(35),
            schema_index: read_u64(43),
            database,
            policy,
            payload,
        })
    }

    /// Returns true if the entry was received from another node.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.flags & FLAG_REPLICATED != 0
    }

    /// The timestamp of the entry's version, in milliseconds since 1970.
    #[must_use]
    pub fn version_millis(&self) -> u64 {
        self.version >> BITS_BELOW_MILLISECONDS
    }

    /// Encodes an entry. The storage engine has its own encoder; this one is for code that creates entries without the
    /// engine.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let name_bytes = self.database.len() + self.policy.len() + 8;
        let mut out = Vec::with_capacity(FIXED_BYTES + name_bytes + self.payload.len());
        out.push(FORMAT);
        out.extend_from_slice(&self.version.to_le_bytes());
        out.push(self.flags);
        out.push(self.kind.code());
        let numbers = [
            u64::from(self.origin_node.0),
            self.origin_wal.0,
            self.origin_position,
            self.previous_position,
            self.schema_index,
        ];
        for number in numbers {
            out.extend_from_slice(&number.to_le_bytes());
        }
        for name in [self.database, self.policy] {
            let length = u32::try_from(name.len()).unwrap_or(u32::MAX);
            out.extend_from_slice(&length.to_le_bytes());
            out.extend_from_slice(name.as_bytes());
        }
        out.extend_from_slice(self.payload);
        out
    }
}

fn read_name<'a>(
    bytes: &'a [u8],
    label: &'static str,
    too_short: impl Fn() -> EntryError,
) -> Result<(&'a str, &'a [u8]), EntryError> {
    let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(&too_short)?;
    let length = u32::from_le_bytes(*length) as usize;
    if length > MAX_NAME_BYTES {
        return Err(EntryError::InvalidName(label));
    }
    let (name, rest) = rest.split_at_checked(length).ok_or_else(too_short)?;
    let name = std::str::from_utf8(name).map_err(|_| EntryError::InvalidName(label))?;
    Ok((name, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn headers() -> impl Strategy<Value = (Vec<u8>, u64, u8, u8, u32, [u64; 4], String, String)> {
        (
            proptest::collection::vec(any::<u8>(), 0..64),
            any::<u64>(),
            0..4_u8,
            1..4_u8,
            0..=crate::ids::MAX_NODE_ID,
            any::<[u64; 4]>(),
            ".{0,20}",
            ".{0,20}",
        )
    }

    proptest! {
        #[test]
        fn header_round_trips_and_truncated_header_is_rejected(parts in headers(), truncate_at in any::<prop::sample::Index>()) {
            let (payload, version, flags, kind, node, numbers, database, policy) = parts;
            let header = EntryHeader {
                version,
                flags,
                kind: EntryKind::from_code(kind).unwrap(),
                origin_node: NodeId(node),
                origin_wal: WalId(numbers[0]),
                origin_position: numbers[1],
                previous_position: numbers[2],
                schema_index: numbers[3],
                database: &database,
                policy: &policy,
                payload: &payload,
            };
            let bytes = header.encode();
            prop_assert_eq!(EntryHeader::decode(&bytes), Ok(header));
            let header_length = bytes.len() - payload.len();
            let truncate_at = truncate_at.index(header_length);
            prop_assert_eq!(EntryHeader::decode(&bytes[..truncate_at]), Err(EntryError::TooShort(truncate_at)));
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(mut bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _result = EntryHeader::decode(&bytes);
            if let Some(first) = bytes.first_mut() {
                *first = FORMAT;
            }
            let _result = EntryHeader::decode(&bytes);
        }
    }

    #[test]
    fn invalid_header_fields_have_specific_errors() {
        let mut bytes = vec![0; 80];
        assert_eq!(EntryHeader::decode(&[]), Err(EntryError::TooShort(0)));
        bytes[0] = 1;
        assert_eq!(
            EntryHeader::decode(&bytes),
            Err(EntryError::UnsupportedFormat(1))
        );
        bytes[0] = 2;
        bytes[10] = 9;
        assert_eq!(EntryHeader::decode(&bytes), Err(EntryError::UnknownKind(9)));
        bytes[10] = 1;
        bytes[12] = 4;
        assert_eq!(
            EntryHeader::decode(&bytes),
            Err(EntryError::InvalidNode(1024))
        );
        bytes[12] = 0;
        bytes[FIXED_BYTES..FIXED_BYTES + 4].copy_from_slice(&u32::MAX.to_le_bytes());
        assert_eq!(
            EntryHeader::decode(&bytes),
            Err(EntryError::InvalidName("database"))
        );
    }

    /// The field offsets must not change, because existing WALs and the previous release depend on them.
    #[test]
    fn header_layout_is_stable() {
        let header = EntryHeader {
            version: 0x0102_0304_0506_0708,
            flags: 1,
            kind: EntryKind::Marker,
            origin_node: NodeId(5),
            origin_wal: WalId(6),
            origin_position: 7,
            previous_position: 8,
            schema_index: 9,
            database: "d",
            policy: "p",
            payload: b"xy",
        };
        let bytes = header.encode();
        let mut expected = vec![2, 8, 7, 6, 5, 4, 3, 2, 1, 1, 3];
        for number in [5_u64, 6, 7, 8, 9] {
            expected.extend_from_slice(&number.to_le_bytes());
        }
        expected.extend_from_slice(b"\x01\0\0\0d\x01\0\0\0pxy");
        assert_eq!(bytes, expected);
        assert_eq!(header.version_millis(), 0x0102_0304_0506_0708 >> 22);
    }
}
