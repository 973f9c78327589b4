//! The database server. Its HTTP interface and middleware sit on top of the write and query services, which share one
//! storage engine. [`app`] assembles the parts.

pub mod app;
pub mod cli;
pub mod http;
