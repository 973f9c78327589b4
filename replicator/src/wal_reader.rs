//! Reads the WAL of this node's database, and reports replication progress to the database.

mod backlog;
pub mod cursors;
pub mod follow;
pub mod progress;
