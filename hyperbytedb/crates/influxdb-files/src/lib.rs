//! Reads the files of an InfluxDB 1.x without an InfluxDB: its schema and every point, from the directories of a
//! stopped server or from a backup.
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
//! A shard that yields no rows, no [`Corruption`] and no [`Error`] is empty. One that is known to lack something never reads
//! that way.
//!
//! A shard is read in memory that does not depend on its size, except for its write-ahead log and its tombstones
//! ([`Shard::read`] says how much they take). Nothing is written, but unpacked files of backups.
//!
//! Corruption in a file does not end the read of a shard. It is reported among the rows, with the file, the key, the
//! offset and the time range. No file content may cause a panic, or a larger allocation than the format can need.

mod backup;
mod block;
mod codec;
mod dataset;
mod directory;
#[cfg(test)]
mod encode;
mod error;
mod field;
mod files;
mod fingerprint;
#[cfg(test)]
mod fixtures;
#[cfg(test)]
mod fuzz_tests;
mod precreation;
mod read_ahead;
mod rows;
mod schema;
mod series;
mod series_key;
mod shard;
mod source;
mod tombstones;
mod tsm;
mod utf8;
mod values;
mod wal;

pub use dataset::{Dataset, UnreadPath, UnreadReason, open};
pub use error::{Corruption, CorruptionKind, Error};
pub use rows::{Column, SeriesRows};
pub use schema::{
    ContinuousQuery, Database, Privilege, RetentionPolicy, Schema, Subscription, User,
};
pub use shard::{Shard, ShardBatches};
pub use source::{FindOptions, InfluxSource};
pub use values::{FieldType, Strings, Values};
