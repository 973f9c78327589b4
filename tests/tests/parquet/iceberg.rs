//! `export --iceberg` maintains tables that pyiceberg, DuckDB and ClickHouse read correctly.

mod changes;
mod expiry;
pub mod fixture;
mod guards;
mod interruptions;
mod model;
pub mod readers;
mod snapshots;
mod values;
