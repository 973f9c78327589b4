//! The log of changes: one line for each change, with who made it and how it ended.
//!
//! The node that took the request writes the line, because no other node knows the client. `describe` builds the text
//! of a schema change from chosen members, so that a password, a token or a script cannot get into it.

mod actor;
mod describe;
mod line;
mod schema_change;

pub use actor::{Actor, ClientActor};
pub use describe::describe_refused;
pub use line::{ChangeLine, log_refusal};
pub use schema_change::PendingChange;
