//! The handlers of InfluxDB's 1.x API. `write` also serves `/api/v2/write`, which differs only in its parameters.

pub mod params;
pub mod ping;
pub mod prometheus;
pub mod query;
pub mod read_only;
pub mod write;
