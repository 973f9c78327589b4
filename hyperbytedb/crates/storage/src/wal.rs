//! The write-ahead log (WAL): the format of its entries, and how they are appended, replayed and truncated.

mod entry;
mod log;
mod ring;
mod watermarks;

pub use entry::{
    Entry, FORMAT as ENTRY_FORMAT, Gap, Header, LogPosition, Origin, RowVersions, Stamp,
    as_replicated, decode_entry, encode_entry, encode_marker, encode_rows, header_of, names_of,
    stamp,
};
pub use log::{CatalogNote, Wal};
pub use ring::Ring;
pub use watermarks::{LogWatermark, Watermark, Watermarks};
