//! An HTTP server without routes: [`server`] accepts and serves connections, and [`layers`] has the middleware that
//! every request passes through.

pub mod detach;
pub mod layers;
pub mod metric_cache;
pub mod server;
