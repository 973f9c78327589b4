//! Errors in decoding WAL entries.

use points::CodecError;

/// The reason why bytes are not a WAL entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EntryDecodeError {
    /// The entry may have been written by a newer release.
    #[error("unknown entry format {0}")]
    UnknownFormat(u8),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("row data is truncated")]
    TruncatedRows,
    #[error("rows must belong to exactly one measurement")]
    NotOneMeasurement,
    #[error("version data is truncated")]
    TruncatedVersions,
    #[error("unexpected bytes after the version data")]
    TrailingBytes,
    #[error("entry header is truncated or has an unknown kind")]
    InvalidHeader,
    #[error("database or retention policy name is truncated or not UTF-8")]
    InvalidNames,
    #[error("gap marker is truncated")]
    TruncatedGap,
}
