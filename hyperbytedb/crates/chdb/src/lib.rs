//! A safe interface to the embedded ClickHouse engine (chDB): a connection pool that runs SQL on Arrow data.
//!
//! A process has one engine, which starts with the first query. Each connection has a thread of its own, as the engine
//! requires, and runs one query at a time. The batches of a result pass through a bounded channel, so that a slow
//! reader slows down the query.
//!
//! This is the only crate that uses libchdb. Text from users may reach SQL only through `identifier` and `literal`.

mod connection;
mod error;
mod library;
mod pool;
mod sql;
mod worker;

pub use error::ChdbError;
pub use library::exit_if_loaded;
pub use pool::{Pool, PoolStatus, Query, ResultBatches, TableReader};
pub use sql::{identifier, literal};
