//! The names of the metrics of SQL engine processes.

pub const PROCESSES: &str = "hyperbytedb_sql_processes";
pub const STATEMENTS_WAITING: &str = "hyperbytedb_sql_statements_waiting";
pub const ENGINE_STARTS: &str = "hyperbytedb_sql_engine_starts_total";
pub const ENGINE_FAILURES: &str = "hyperbytedb_sql_engine_failures_total";
