//! The Parquet file format. A file holds one time partition of one measurement, with rows sorted by tag set and time.
//!
//! Columns: `time` (timestamp in ns, UTC), one dictionary string column per tag ('' if a row lacks it), and one
//! nullable column per field. The footer's key-value metadata contains the roles of the columns
//! (`hyperbytedb.columns`), the rows of each series (`hyperbytedb.series`), so that a reader can go straight to them,
//! and the times of series with regular intervals (`hyperbytedb.intervals`).
//!
//! This crate writes the pages itself, and ends those of fields at series boundaries. Only columns with much text are
//! left to the Parquet library.

pub mod access;
pub mod boolean_writer;
pub mod chunk_reader;
pub mod column_builder;
pub mod column_reader;
pub mod compressors;
pub(crate) mod corrupt_files;
pub mod decoded_page;
pub mod delta;
pub mod density;
pub mod described;
pub mod dictionary_cache;
pub mod encoding;
pub mod file_series;
pub mod footer;
pub mod intervals;
pub mod levels;
pub mod library_writer;
pub mod numeric_writer;
pub mod origin;
pub mod packed_numbers;
pub mod page_cache;
pub mod page_layout;
pub mod page_reader;
pub mod page_writer;
pub mod presence;
pub mod read;
pub mod rle;
pub mod row_group;
pub mod series_list;
pub mod series_ranges;
pub mod spill;
#[cfg(test)]
mod tests;
pub mod text_pages;
pub mod text_writer;
pub mod write_buffer;
pub mod writer;

/// The number of rows in a row group. Row groups are large because each has its own dictionaries.
pub const ROW_GROUP_ROWS: usize = 1 << 20;
/// The approximate number of rows in a data page: the minimum that a reader of one series has to decode.
pub const PAGE_ROWS: usize = 8_192;
/// The number of rows in a data page of a tag column. Queries for a few series never read these pages.
pub const TAG_PAGE_ROWS: usize = 65_536;
/// Metadata key: the roles of the columns, JSON.
pub const COLUMNS_KEY: &str = "hyperbytedb.columns";
/// Metadata key: the rows of each series, see [`series_ranges`].
pub const SERIES_KEY: &str = "hyperbytedb.series";
/// Metadata key: the times of series at regular intervals, see [`intervals`].
pub const INTERVALS_KEY: &str = "hyperbytedb.intervals";
/// Metadata key: lowest and highest version, JSON.
pub const VERSIONS_KEY: &str = "hyperbytedb.versions";
/// Metadata key: the sources of the rows, see [`origin`].
pub const ORIGIN_KEY: &str = "hyperbytedb.origin";
