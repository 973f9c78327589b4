//! Logs and traces of both processes, and the redaction of credentials in them.

mod fields;
mod otlp;
mod otlp_export;
pub mod secrets;
pub mod tracing;
