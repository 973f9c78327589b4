//! Summaries: the count, sum, minimum, maximum, first and last value of each field, per series and block of time.
//! Aggregates over long ranges read them instead of the rows.
//!
//! A summary describes exactly one data file. Data files never change, so a summary is never updated: it knows nothing
//! of deletes, overwrites or casts, and `read::summary_plan` uses it only where none of those apply. It is derived data
//! in a file of its own, which the catalog, backups and the bucket do not know about. It is not synced either. Every
//! byte is covered by a checksum, and any failure to read a summary makes the reader use the rows instead.
//!
//! # Block length
//!
//! A block is useful only if it lies inside one bucket of a query, so short blocks serve more intervals and time zones.
//! They also take more space. Each file gets the shortest of [`BLOCK_LENGTHS`] that keeps its summary within a
//! percentage of its own size. Blocks are aligned to 1970 in UTC.
//!
//! # Layout
//!
//! Consecutive series form a segment of a few thousand blocks. A segment has one compressed chunk for each statistic of
//! each field, so a query decodes only the statistics and segments that it needs. Decoded chunks share the page cache.
//! The index repeats the series list, so that reading a summary never touches a data file that is only in the bucket.

mod chunk;
mod format;
mod statistics;
mod store;
mod writer;

pub use format::{BlockColumn, FieldStatistic, SummaryIndex};
pub use store::{ChunkReader, ListedFile, SummaryStore};

use points::calendar::{DAY_NS, HOUR_NS};

/// The lengths that a block can have, in nanoseconds. Every time zone in use is a multiple of the shortest from UTC.
pub const BLOCK_LENGTHS: [i64; 8] = [
    HOUR_NS / 4,
    HOUR_NS / 2,
    HOUR_NS,
    2 * HOUR_NS,
    3 * HOUR_NS,
    6 * HOUR_NS,
    12 * HOUR_NS,
    DAY_NS,
];

/// What a summary can tell about the values of a field in a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statistic {
    Count,
    /// A sum of integers wraps.
    Sum,
    /// The sum, from summaries in which no block's sum has wrapped.
    ExactSum,
    Min,
    Max,
    First,
    Last,
}
