//! Introspection: counters, metrics for Prometheus, and diagnostics about the build and the start of the server.

mod diagnostics;
mod listeners;
pub mod metrics;
pub(crate) mod statistics;
mod vars;

pub use diagnostics::Diagnostics;
pub use listeners::{ListenerProtocol, ListenerStatistics};
pub use observability::Counter;
pub use statistics::{Statistics, collect};
pub use vars::debug_vars;
