//! Invariants that hold at any time, and conditions that hold after the cluster has healed.

pub mod clocks;
pub mod points;
pub mod schema;
pub mod wals;
