//! Reads the WAL of this node's database, and reports replication progress to the database.

pub mod cursors;
pub mod follow;
pub mod progress;
