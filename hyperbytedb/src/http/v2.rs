//! The handlers of InfluxDB's 2.x API, except for writes.

pub mod delete;
pub mod errors;
pub mod management;
