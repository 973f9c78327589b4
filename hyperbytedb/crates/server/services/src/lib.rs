//! The services behind the HTTP routes and the listeners. [`write`](mod@write) stores points and [`statements`]
//! executes InfluxQL; the other modules build on these two or report on them.

pub mod bootstrap;
pub mod cardinality;
pub mod huge_pages;
pub mod memory;
pub mod migration;
pub mod monitor;
pub mod organization;
pub mod prometheus;
pub mod statement_summary;
pub mod statements;
pub mod subscriber;
pub mod write;
