//! A hash that identifies the contents of a shard without decoding it.
//!
//! It covers nothing that differs between a data directory and a backup of it, such as paths or empty WAL segments.

use twox_hash::XxHash3_128;

use crate::{Corruption, CorruptionKind};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(u128);

impl Fingerprint {
    /// Adds a chunk. The order of chunks and their boundaries affect the hash.
    pub fn add(&mut self, bytes: &[u8]) {
        let pair = [self.0, XxHash3_128::oneshot(bytes)].map(u128::to_le_bytes);
        self.0 = XxHash3_128::oneshot(pair.as_flattened());
    }

    /// Adds the location and the kind of a corruption. Its message is left out, because that may be reworded.
    pub fn add_corruption(&mut self, corruption: &Corruption) {
        let file_name = corruption.file.file_name().unwrap_or_default();
        self.add(file_name.as_encoded_bytes());
        self.add(corruption.key.as_bytes());
        self.add(&corruption.offset.to_le_bytes());
        self.add(&[kind_code(corruption.reason)]);
    }

    pub fn to_hex(self) -> String {
        format!("{:032x}", self.0)
    }
}

/// Returns a stable code for a kind of corruption. The codes must never change, because nodes store fingerprints during
/// a migration.
fn kind_code(kind: CorruptionKind) -> u8 {
    match kind {
        CorruptionKind::ChecksumMismatch => 1,
        CorruptionKind::DecompressionFailed => 2,
        CorruptionKind::Truncated => 3,
        CorruptionKind::InvalidEncoding => 4,
        CorruptionKind::CountMismatch => 5,
        CorruptionKind::TooLarge => 6,
        CorruptionKind::TypeMismatch => 7,
        CorruptionKind::TimeRangeMismatch => 8,
        CorruptionKind::OutOfBounds => 9,
        CorruptionKind::KeysOutOfOrder => 10,
        CorruptionKind::InvalidKey => 11,
        CorruptionKind::NotTsm => 12,
        CorruptionKind::IndexMismatch => 13,
        CorruptionKind::InvalidTar => 14,
        CorruptionKind::UnknownFile => 15,
        CorruptionKind::OutsideShard => 16,
        CorruptionKind::Quarantined => 17,
        CorruptionKind::DataMissing => 18,
        CorruptionKind::WalMissing => 19,
        CorruptionKind::BaseMissing => 20,
        CorruptionKind::MaybeCompacted => 21,
        CorruptionKind::InvalidUtf8Name => 22,
        CorruptionKind::InvalidUtf8Strings(_) => 23,
        CorruptionKind::ReadFailed(_) => 24,
    }
}
