//! Tests of the engine's public interface.

// A test that cannot continue has failed.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod anti_entropy;
mod backfills;
mod backlogs;
mod backup;
mod catalog_corruption;
mod catalog_records;
mod change_helpers;
mod clipped_digests;
mod common;
mod compaction;
mod compaction_failures;
mod convergence;
mod copied_directories;
mod corrections;
mod covered_files;
mod crash;
mod deleted_types;
mod deletes;
mod digests_after_deletes;
mod drops;
mod fields;
mod file_corruption;
mod file_series;
mod formats;
mod inspect;
mod late_drops;
mod letter_case;
mod listing;
mod long_texts;
mod merging;
mod migration;
mod mirror_marks;
mod missing_points;
mod model;
mod monitoring;
mod new_series;
mod organization;
mod orphans;
mod overlaps;
mod owner_habits;
mod page_cache;
mod power_loss;
mod races;
mod raft_log;
mod remote;
mod repair;
mod repair_chunks;
mod replicate;
mod restarts;
mod retention;
mod schema_simulation;
mod secrets;
mod series_memory;
mod small_tables;
mod sparse;
mod startup;
mod steady_state;
mod steps;
mod store_failures;
mod streams;
mod trees;
mod wal_corruption;
mod wal_log_ends;
mod workers;
mod write;
