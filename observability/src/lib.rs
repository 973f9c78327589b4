//! Shared parts of both processes: logs, traces, signals, private files and redaction.

mod fields;
mod otlp;
mod otlp_export;
pub mod private_files;
pub mod secrets;
pub mod shutdown;
pub mod supervisor;
pub mod tracing;
