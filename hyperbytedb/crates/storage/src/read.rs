//! The read path: a consistent view of one measurement, and the way its sources are read and merged.

pub mod cast_report;
mod duplicates;
pub mod file_part;
pub mod merge_part;
mod overlap;
pub mod run_part;
pub mod series_walk;
pub mod series_with_points;
pub mod view;
