//! The handlers of InfluxDB's 1.x API. `write` also serves `/api/v2/write`, which differs only in its parameters.

pub mod params;
pub mod ping;
pub mod policies_as_buckets;
pub mod query;
pub mod read_only;
pub mod remote_read;
pub mod remote_write;
pub mod write;
