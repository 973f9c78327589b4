//! Tests of the engine's public interface.

// A test that cannot continue has failed.
#![allow(clippy::unwrap_used)]

mod alterations;
mod anti_entropy;
mod backfills;
mod backup;
mod catalog_damage;
mod changes;
mod common;
mod compaction;
mod crash;
mod damage;
mod deletes;
mod drops;
mod fields;
mod flat;
mod formats;
mod inspect;
mod law;
mod listing;
mod log_damage;
mod merge_failures;
mod migration;
mod model;
mod ordered;
mod overlaps;
mod page_cache;
mod power;
mod races;
mod records;
mod remote;
mod replicate;
mod retention;
mod starts;
mod write;
