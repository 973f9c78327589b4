//! Invariants that must always hold, and conditions that hold after the cluster has healed.

pub mod clocks;
pub mod points;
pub mod schema;
pub mod wals;
