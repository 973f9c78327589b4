//! The readers execute a [`Scan`](crate::scan::Scan) against the storage engine. `choose` picks one of two
//! executors, `direct` or `clickhouse`. Both share the code that opens a scan (`open`), resolves its columns (`layout`,
//! `field`) and describes it (`plan`).

mod choose;
mod clickhouse;
mod cost;
mod direct;
mod field;
mod layout;
mod open;
mod plan;

pub use choose::{DispatchingReader, ExecutorChoice};
pub use clickhouse::ClickHouseReader;
pub use cost::SERIES_PER_COST_UNIT;
pub use direct::{DirectReader, TableColumn, TableRange, scan_table};
