//! The decisions of `hyperbytedb-engine`: how a statement is taken apart and rewritten, which rows it needs, which
//! settings apply and how errors are worded.
//!
//! Nothing here calls chDB or does I/O; the program in `main.rs` does both.

#![forbid(unsafe_code)]

pub mod addresses;
pub mod equivalents;
pub mod error;
pub mod parameters;
pub mod pushdown;
pub mod rewrite;
pub mod schema;
pub mod settings;
pub mod statement;
pub mod totals;
