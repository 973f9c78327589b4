//! What the writers and readers of exports agree on: the columns of Parquet files, the settings with which they are
//! written, and the markers at the end of a stream. Readers need no storage engine for this.

mod columns;

use parquet::basic::{Compression, ZstdLevel};
use parquet::file::properties::WriterProperties;

pub use arrow_schema::TimeUnit;
pub use columns::{
    COLUMNS_METADATA_KEY, ColumnSource, ColumnType, ExportColumn, FileContext, PARTITION_KEYS,
    UsedNames, arrow_schema, name_columns, name_other_types,
};

/// The prefix of the last line of an incomplete export.
pub const INCOMPLETE_MARKER: &str = "# BROKEN OFF";
/// The prefix of the last line of an export that left out some points.
pub const SKIPPED_MARKER: &str = "# LEFT OUT";

/// The number of rows that are buffered before they are sent.
const ROWS_PER_GROUP: usize = 1 << 18;

/// The settings with which every exported file is written.
#[must_use]
pub fn writer_properties() -> WriterProperties {
    WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::default()))
        .set_max_row_group_row_count(Some(ROWS_PER_GROUP))
        .build()
}
