//! Features that need other programs to test: the console, continuous queries, subscriptions, metrics, traces and
//! MessagePack writes.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod backfill;
mod collectd;
mod columnar;
mod console;
mod continuous_queries;
mod dashboards;
mod graphite;
mod late_writes;
mod listener_losses;
mod listeners;
mod metrics;
mod observability;
mod subscriptions;
mod tasks;
mod tracing;
mod troubles;
