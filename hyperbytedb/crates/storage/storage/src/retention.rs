//! Removes expired points from disk. Queries stop seeing points as soon as they expire, but a file is removed only when
//! its whole partition has expired. Files whose points are all deleted are removed in the same way, which needs no disk
//! space and no reads.

mod expire;
pub(crate) mod worker;

pub(crate) use expire::{RemovalScope, expire};
