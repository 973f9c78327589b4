//! The write path: which points of a batch are accepted, how they become rows, and how rows are committed.

pub(crate) mod admit;
pub(crate) mod backpressure;
pub(crate) mod dropped_fields;
pub(crate) mod group_commit;
mod later_deletes;
mod limits;
pub(crate) mod prepare;
pub(crate) mod rejected_rows;
pub(crate) mod target;
mod to_integers;
mod type_conflicts;
pub mod validate;
mod widen;
