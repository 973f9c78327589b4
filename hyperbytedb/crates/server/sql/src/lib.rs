//! The node's side of SQL.
//!
//! Statements run in `hyperbytedb-engine` processes, which embed ClickHouse and can reach nothing but their socket to the
//! node. The node describes the user's measurements as tables, and streams rows to the engine when it asks for them. SQL
//! therefore sees versions, deletes, renames and casts exactly as InfluxQL does, and privileges are checked here.
//!
//! Reading order: `execute` (one statement), `catalog` (the tables that it sees), `scan` (their rows), `pool` and
//! `process` (the engines). The crate `sql-protocol` defines the messages.

mod catalog;
mod error;
mod execute;
pub mod metrics;
mod pool;
mod process;
mod processor;
mod program;
mod scan;
mod table;

pub use error::SqlError;
pub use execute::{SqlStatement, execute};
pub use pool::{EnginePool, EngineSlot, PoolSettings};
pub use process::EngineLimits;
pub use table::{SqlColumn, columns_of_all_types, table_columns};
