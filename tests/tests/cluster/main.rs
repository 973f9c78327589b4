//! Several nodes with their replicators: replication, membership, schema changes and faults.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod anti_entropy;
mod bootstrap;
mod clocks;
mod dropped_fields;
mod faults;
mod iceberg;
mod old_names;
mod partition;
mod renames;
mod replication;
mod restarts;
mod schema_changes;
