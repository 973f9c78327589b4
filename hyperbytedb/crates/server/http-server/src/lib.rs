//! An HTTP server without routes: [`server`] accepts and serves connections, and [`layers`] has the middleware that
//! every request passes through.

// Tests may use `Path::exists`.
#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod detach;
pub mod layers;
pub mod metric_cache;
pub mod server;
