//! The read path: a consistent view of one table, and the merging of its sources.
//!
//! A source is a data file or a sorted run in memory. A `ReadView` copies the table's lists of files, runs and
//! tombstones while holding the table lock once. Sources are immutable and reference-counted, so later writes, flushes
//! and compactions do not change what the view reads, and they do not have to wait for the query. The view does not
//! copy the table's series, but notes the moment of their index (`view_series`). A read that has several parts takes one
//! `TableSnapshot`, and derives the view of each part from it.
//!
//! # Merge only where necessary
//!
//! Several sources may hold the same point, and a tombstone may hide it. `rows::merge` resolves both, but it has to
//! read versions and sort the rows. Most data needs none of that, because most points are written once and in time
//! order. The view therefore computes its merge windows from metadata. These are the time ranges in which
//!
//! - two sources overlap,
//! - a tombstone may hide rows of the selected series, or
//! - values must be cast to a declared type.
//!
//! Rows inside a window must be merged. Rows outside are read straight from their source, so that queries can
//! aggregate them in place, count them from file footers, or use summaries instead. A window that is too wide only
//! costs time, while one that is too narrow would return overwritten or deleted values. It is therefore safe for
//! `overlap` to join windows in order to limit their number.
//!
//! Sources that overlap in time rarely share a point, and a delete often concerns few series. `duplicates` finds the
//! series that do share one, and the table caches the result. `windows` then splits the view in two: one of the affected
//! series, which keeps the windows, and one of all others, which has none. Both have the sources of the same snapshot.
//!
//! # Three ways to merge in bounded memory
//!
//! - `merge_part` takes a few series at a time from all overlapping files. Files are sorted by series, so this avoids
//!   decoding the same pages again for every slice of time. Queries use it where they can, and cut a series that is
//!   too large by time.
//! - `ReadView::merge_slice` takes all selected series for a slice of time. It is the fallback for windows without
//!   files, for very long series, and for many small files.
//! - `series_merge` streams sources of any size in the order of series keys, which is the order in which files are
//!   written. Compaction and anti-entropy use it.
//!
//! Values are stored, merged and compared in the type in which they were written. Only after the merge does
//! `rows::retyped` choose between values of different types for the same point, and cast to the declared type.

pub mod cast_report;
pub mod duplicates;
pub mod file_part;
pub mod file_slices;
pub mod file_tombstones;
pub mod merge_part;
mod overlap;
pub mod page_bounds;
pub mod part_stream;
pub mod point_batch;
pub mod point_lookup;
pub mod points;
mod row_bytes;
pub mod run_part;
pub mod series_merge;
mod series_times;
pub mod series_with_points;
pub mod snapshot;
pub mod summary_part;
pub mod summary_plan;
mod time_cuts;
pub mod view;
mod view_series;
mod windows;
