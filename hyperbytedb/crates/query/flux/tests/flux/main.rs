//! Runs scripts against storage in memory.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]

mod column_order;
mod corpus;
mod library;
mod limits;
mod memory;
mod numbers;
mod output;
mod random;
mod rate;
mod rules;
mod shortcuts;
mod storage_calls;
mod writes;
