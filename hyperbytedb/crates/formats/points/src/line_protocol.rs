//! InfluxDB line protocol: `measurement[,tag=value…] field=value[,…] [time]`.
//!
//! The accepted syntax and the text of each error are those of InfluxDB 1.6 to 1.12
//! (`models.ParsePointsWithPrecision`), with these exceptions:
//!
//! - each byte of a string that is not UTF-8 becomes U+FFFD (InfluxDB stores the bytes), because the columns are text;
//! - [a few lines](LineErrorKind::is_stored_by_influxdb) that InfluxDB stores are rejected;
//! - a line may end with `\r\n` (InfluxDB rejects it, or mistakes the `\r` for the closing quote of a string);
//! - a line whose quotes pair up differently in InfluxDB's two parsing passes is rejected if that makes a value invalid
//!   (InfluxDB accepts the value at first, and then fails with status 500).

mod builder;
mod decode;
mod error;
mod fields;
mod key;
mod line;
mod number;
mod precision;
mod print;
mod time;

#[cfg(test)]
mod tests;

pub use decode::{
    Aliases, DecodeOptions, DecodeResult, DroppedPoints, MAX_ERRORS, TimeFields, decode,
    decode_with_aliases,
};
pub use error::{LineError, LineErrorKind};
pub use line::{is_complete_line, split_lines};
pub use precision::{InvalidPrecision, Precision};
pub use print::{FieldValue, PrintError, write_line};

/// The first line of HyperbyteDB's exports. In those of InfluxDB, a colon and a time range follow these words.
pub const EXPORT_HEADER: &str = "# INFLUXDB EXPORT";

/// The media type with which an import sends the lines of a HyperbyteDB export.
pub const EXPORT_MEDIA_TYPE: &str = "application/vnd.hyperbytedb.export";

/// The maximum length of a series key (measurement and tags as written). It also limits the combined length of a
/// series key, a four-byte separator and a field key.
pub const MAX_KEY_LENGTH: usize = 65_535;

/// The earliest time of a point, in nanoseconds since 1970.
pub const MIN_TIME: i64 = i64::MIN + 2;

/// The latest time of a point, in nanoseconds since 1970.
pub const MAX_TIME: i64 = i64::MAX - 1;
