//! Durability of one node under crashes, full disks, overload and a failing S3 service.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod bad_input;
mod bucket;
mod bucket_advice;
mod bucket_contract;
mod bucket_faults;
mod bucket_owner;
mod bucket_rewind;
mod bucket_troubles;
mod changing_types;
mod crash;
mod durability;
mod export_without_flush;
mod idle_memory;
mod memory_limit;
mod multipart;
mod overload;
mod passing_faults;
mod read_errors;
mod replaced_disks;
mod shutdown;
mod slow_start;
mod small_tables;
mod summaries;
mod wal_disk_space;
