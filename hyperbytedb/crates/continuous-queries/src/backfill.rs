//! Computes continuous queries over the past. `step` divides a backfill into time ranges, `prepare` makes the statements
//! of one with the help of `join` and `target`, and `worker` executes one step after the other, so that a backfill never
//! takes more than a part of the node.

mod join;
mod prepare;
mod step;
mod target;
mod worker;

pub use worker::Backfills;
