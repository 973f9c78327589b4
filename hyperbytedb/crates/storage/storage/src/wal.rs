//! The write-ahead log (WAL): the format of its entries, and how they are appended, replayed and truncated.

mod entry;
mod error;
mod ring;
mod segments;
mod watermarks;

pub use entry::{
    EntryHeader, EntryStamp, FORMAT as ENTRY_FORMAT, RowVersions, WalEntry, WalGap, WalPosition,
    WriteOrigin, decode_entry, decode_header, decode_names, encode_entry, encode_marker,
    encode_rows, set_stamp, to_replicated,
};
pub use error::EntryDecodeError;
pub use ring::EntryRing;
pub use segments::{CatalogCheckpoint, Wal, WalSurvey};
pub use watermarks::{WalWatermark, Watermark, Watermarks};
