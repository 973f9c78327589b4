//! What a node runs beside requests: continuous queries, subscriptions, metrics and traces.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod backfill;
mod continuous_queries;
mod metrics;
mod observability;
mod subscriptions;
mod tracing;
