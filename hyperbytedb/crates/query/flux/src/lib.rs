//! The Flux interpreter. It knows nothing of HTTP or of the storage engine: the node implements [`Storage`] and
//! [`Budget`].
//!
//! A script passes through four stages:
//!
//! 1. `program` resolves its names, so that an unknown function or parameter is rejected before anything runs.
//! 2. `machine` evaluates it. Table functions read nothing yet; they build a graph of operations (`stream`).
//! 3. `planner` rewrites the graph. It gives the operations that directly follow a read the meaning that they have in
//!    InfluxDB, and pushes filters and aggregates down to the node.
//! 4. The operations pull tables from each other, one at a time. Only those that merge tables hold more than one.
//!
//! Types are checked at run time; nothing is inferred. Every function is an entry of the registry in `functions`,
//! whether it is native or written in Flux.
//!
//! Reading order: `plan` (the public interface), `storage` (what the node provides), `value`, `vector` and `table` (the
//! data), the four stages, and `memory` (how the memory limit is enforced).

mod alert;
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

pub use alert::{AlertOutcome, AlertState};
pub use csv::{Annotation, Dialect};
pub use error::{Error, ErrorKind, MAX_QUOTED_CHARS, Result};
pub use functions::{Function, Parameter, functions};
pub use limits::Limits;
pub use pattern::{Pattern, PatternForm};
pub use plan::{Options, Plan, compile};
pub use program::{MissingFeature, TaskFeatures, may_write, missing};
pub use storage::{
    Access, Aggregate, AggregateFunction, Bucket, BucketRef, Budget, Comparison, Contest, FIELD,
    FieldValue, FixedWindow, MEASUREMENT, MemoryLimit, PivotedRow, Points, Post, Predicate, Read,
    RequestTally, RunningTask, Series, SeriesStream, Snapshot, Storage, Tags, TextTest,
};

/// Runs `work` with at least 256 KiB of stack, switching to a new segment if less is left. Recursion over a script's
/// expressions, values and streams goes through this, and the limits bound its depth.
fn with_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(256 << 10, 2 << 20, work)
}
