//! The Flux interpreter. It knows nothing of HTTP or of the storage engine: the node implements [`Storage`] and
//! [`Budget`].
//!
//! A script takes four steps:
//!
//! 1. `program` resolves its names, so that an unknown function or parameter is refused before anything runs.
//! 2. `machine` evaluates it. Table functions read nothing yet; they build a graph of operations (`stream`).
//! 3. `planner` rewrites the graph. It gives operations directly behind storage the meaning that they have in InfluxDB,
//!    and hands filters and aggregates to the node.
//! 4. The operations pull tables from each other, one at a time. Only those that merge tables hold more than one.
//!
//! Types are checked when values meet; nothing is inferred. Every function is an entry of the table in `functions`,
//! whether it is native or written in Flux.

mod csv;
mod error;
mod functions;
mod limits;
mod machine;
mod memory;
mod pattern;
mod plan;
mod planner;
mod program;
mod scan;
mod storage;
mod stream;
mod table;
mod text;
mod time;
mod value;
mod vector;
mod windows;

pub use csv::{Annotation, Dialect};
pub use error::{Error, ErrorKind, Result};
pub use functions::{Function, Parameter, functions};
pub use limits::Limits;
pub use pattern::Pattern;
pub use plan::{Options, Plan, compile};
pub use program::{MissingFeature, may_write, missing};
pub use storage::{
    Access, Aggregate, AggregateFunction, Bucket, BucketRef, Budget, Comparison, FIELD, FieldType,
    FieldValue, FixedWindow, MEASUREMENT, MemoryLimit, Points, Predicate, Read, Series,
    SeriesStream, Snapshot, Storage, Tags, TextTest,
};

/// Runs `work` with enough stack for one more level of recursion. The limits bound the number of levels.
fn with_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(256 << 10, 2 << 20, work)
}
