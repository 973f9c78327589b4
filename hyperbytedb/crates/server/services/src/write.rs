//! The write service: stores the points of decoded requests.

mod destination;
mod error;
mod old_names;
mod repairs;
mod service;
mod time_fields;
mod v3;

pub use destination::{WriteDestination, check_current_name};
pub use error::{PartialKind, WriteError};
pub use old_names::warn_if_forwarded;
pub use repairs::REPAIR_WARNING;
pub use service::{BodyFormat, Consistency, WriteOutcome, WriteRequest, WriteService};
pub use time_fields::warn_of_time_fields;
pub use v3::{RejectedLines, V3Options};
