//! InfluxQL execution: turns a statement into a stream of result rows.
//!
//! [`plan`] resolves a statement against the [`schema`], and a [`scan::ScanReader`] from [`read`] runs its scans. The
//! parts that only InfluxQL has (windows, fill, selectors, transformations, expressions, limits) run here over Arrow
//! columns, one group at a time. [`encode`] turns the result into bytes. Authentication, concurrency limits and the
//! delivery of the bytes are up to the caller.
//!
//! This crate knows nothing about HTTP or requests. It sees the user only through `context::DatabaseAccess`.

pub mod context;
pub mod distinct;
pub mod encode;
pub mod error;
pub mod execute;
pub mod expression;
pub mod kind;
pub mod memory_budget;
pub mod output;
pub mod plan;
pub mod read;
pub mod scan;
pub mod scan_budget;
pub mod scan_stats;
pub mod schema;
pub mod shard;
pub mod show;
pub mod slices;
pub mod system_names;
pub mod window;

mod aggregate;
mod blocks;
mod exact_sum;
mod select;
mod transform;

#[cfg(test)]
mod tests;
