//! The two services behind the HTTP routes, the listeners and the scheduler. [`write`](mod@write) stores points.
//! [`statements`] runs InfluxQL, Flux, SQL and exports through one stack of layers. The other modules build on these
//! two or report on them.

pub mod cardinality;
pub mod clients;
pub mod huge_pages;
pub mod login_names;
pub mod memory;
pub mod monitor;
pub mod organization;
pub mod prometheus;
pub mod securing;
pub mod statement_summary;
pub mod statements;
pub mod write;
