//! PromQL, as Prometheus 3 evaluates it without feature flags, for floats.
//!
//! Prometheus computes one step after the other. This crate computes one series after the other, because that is the order
//! in which they are stored. Each node of a [`Plan`] hands its series on one by one, as arrays with a value for each step.
//! Labels are thus compared once for each series, and an aggregation keeps only its groups. An instant query is a range
//! of one step.
//!
//! The evaluator reaches the node only through the trait [`Storage`]. All times are milliseconds since 1970.

mod accumulators;
mod aggregate;
mod binary;
mod error;
mod evaluate;
mod functions;
mod histogram;
pub mod json;
mod labels;
mod patterns;
mod plan;
mod reducer;
mod series;
mod storage;
mod syntax;
mod windows;

pub use error::{Error, Result};
pub use evaluate::{Answer, SampledSeries, Value};
pub use labels::{FIELD_LABEL, Labels, NAME_LABEL};
pub use plan::{Plan, Schedule};
pub use reducer::{Reduced, Reducer};
pub use series::{STALE, Steps};
pub use storage::{Matcher, Samples, Selector, SeriesVisitor, Storage};
pub use syntax::{normalize, parse_duration_ms, parse_selector};
