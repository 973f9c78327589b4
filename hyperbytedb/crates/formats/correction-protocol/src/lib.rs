//! What a node and its clients exchange for a correction. `docs/reference/http.md` describes the routes.
//!
//! A **correction** changes or removes single stored values. A client plans it from a [description](DatabaseDescription)
//! of the database and from its [points](PointsLine), and then sends it in [steps](Step). Times and values travel as
//! text, because JavaScript would round them.

mod content;
mod description;
mod points_stream;
mod step;

pub use content::{Content, InvalidContent, Time};
pub use description::{
    ContinuousQueryDescription, DatabaseDescription, FieldDescription, GroupDescription,
    PolicyDescription, TableDescription, TombstoneCount,
};
pub use points_stream::{PointsLine, SeriesPoints};
pub use step::{
    Change, InvalidStep, LookupReport, MAX_STEP_BYTES, MAX_STEP_VALUES, Series, Step, StepAction,
    StepReport, Tags, ValueChange,
};

/// Marks a step that changes or removes wrong values, and renames or moves none. Roll-ups are then computed again. It is
/// no parameter, because a node of the previous release refuses those that it does not know.
pub const RECOMPUTE_HEADER: &str = "x-hyperbytedb-recompute";
