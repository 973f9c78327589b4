//! Reads the schema and all points of InfluxDB 1.x or 2.x without running it, from the directories of a stopped server
//! or from a backup.
//!
//! ```no_run
//! # fn main() -> Result<(), influxdb_files::Error> {
//! let options = influxdb_files::FindOptions::default();
//! let source = influxdb_files::InfluxSource::find("/var/lib/influxdb".as_ref(), &options)?;
//! let dataset = influxdb_files::open(&source)?;
//! for shard in &dataset.shards {
//!     for batch in shard.read()? {
//!         match batch {
//!             Ok(rows) => println!("{} rows of {}", rows.times.len(), rows.measurement),
//!             Err(corruption) => eprintln!("{corruption}"),
//!         }
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A shard that yields no rows, no [`Corruption`] and no [`Error`] is empty. A shard that is known to be incomplete
//! never appears empty.
//!
//! The memory needed to read a shard does not depend on its size, except for its WAL and its tombstones (see
//! [`Shard::read`]). Nothing is written except the files that are unpacked from backups.
//!
//! Corruption in a file does not end the read of a shard. It is yielded between the batches of rows, with the file,
//! key, offset and time range. No file content may cause a panic, or a larger allocation than a valid file could need.

mod backup;
mod block;
mod bolt;
mod codec;
mod dataset;
mod directory;
#[cfg(test)]
mod encode;
mod error;
mod field;
mod files;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod fuzz_tests;
mod inventory;
mod precreation;
mod read_ahead;
mod rows;
mod schema;
mod series;
mod series_key;
mod served;
mod shard;
mod source;
mod tombstones;
mod tsm;
pub mod v2;
mod values;
mod wal;

pub use dataset::{Dataset, UnreadPath, UnreadReason, open, open_for_restore};
pub use error::{Corruption, CorruptionKind, Error};
pub use inventory::Inventory;
pub use rows::{Column, SeriesRows};
pub use schema::{
    ContinuousQuery, Database, Privilege, RetentionPolicy, Schema, Subscription, User,
};
pub use served::{SetAsideFile, open_as_served};
pub use shard::{Shard, ShardBatches};
pub use source::{FindOptions, InfluxSource};
pub use values::{FieldType, StringValues, Values};
