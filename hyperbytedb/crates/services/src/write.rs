//! The write service: stores the points of decoded requests.

mod destination;
mod error;
mod service;

pub use destination::{WriteDestination, check_current_name};
pub use error::WriteError;
pub use service::{BodyFormat, Consistency, WriteRequest, WriteService};
