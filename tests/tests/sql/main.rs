//! SQL through `/api/v1/sql` and the ClickHouse port, with real engine processes. `make sql` runs the random tests at
//! full size.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod asof_keys;
mod cancellation;
mod clickhouse;
mod dialect;
mod engines;
mod faults;
mod formats;
mod input;
mod installation;
mod intervals;
mod means;
mod model;
mod names;
mod pool;
mod privileges;
mod pushdown;
mod random;
mod reads;
mod request;
mod scans;
mod special_samples;
mod standard;
mod timestamps;
mod zone_rules;
