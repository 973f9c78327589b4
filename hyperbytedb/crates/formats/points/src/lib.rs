//! Batches of points: the columnar form of a write, line protocol, the WAL encoding, series keys, time spans,
//! shard groups, calendar arithmetic, and the quoting of CSV and of input in errors.
//!
//! This crate does no I/O and depends on no other crate of the workspace. No input may make it panic: sizes and counts
//! are bounded, and the decoders are fuzzed. Line protocol is decoded once, straight into columns, and nothing
//! downstream parses it again.

pub mod batch;
pub mod bits;
pub mod calendar;
pub mod codec;
pub mod columnar;
pub mod csv;
pub mod digest;
pub mod duration;
pub mod excerpt;
pub mod line_protocol;
pub mod series_key;
mod shard_group;
pub mod special;
mod split;
mod time_span;
pub mod utf8;
pub mod varint;

pub use batch::{Batch, FieldColumn, FieldType, Strings, Table, TagSet, Values};
pub use codec::CodecError;
pub use line_protocol::{DecodeOptions, DecodeResult, LineError, LineErrorKind, Precision, decode};
pub use series_key::series_key;
pub use shard_group::{FieldNumber, adopted_type, shard_group};
pub use time_span::TimeSpan;
