//! Logs, traces and counters of both processes, and the redaction of credentials in logs and traces.

mod counter;
mod fields;
mod otlp;
mod otlp_export;
pub mod secrets;
pub mod tracing;

pub use counter::Counter;
