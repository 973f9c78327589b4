//! The headers that clients send and expect.

use std::fmt;
use std::time::Duration;

/// The name of the server. It is not the host name, which clients need not learn before they have logged in.
pub const DISPLAY_NAME: &str = "hyperbytedb";

/// The names of ClickHouse's headers.
pub mod header {
    pub const DATABASE: &str = "x-clickhouse-database";
    pub const DISPLAY_NAME: &str = "x-clickhouse-server-display-name";
    pub const EXCEPTION_CODE: &str = "x-clickhouse-exception-code";
    pub const FORMAT: &str = "x-clickhouse-format";
    pub const KEY: &str = "x-clickhouse-key";
    pub const QUERY_ID: &str = "x-clickhouse-query-id";
    pub const SUMMARY: &str = "x-clickhouse-summary";
    pub const TIMEZONE: &str = "x-clickhouse-timezone";
    pub const USER: &str = "x-clickhouse-user";
}

/// The work that a statement has done when its response begins. It is displayed as the value of
/// [`header::SUMMARY`].
#[derive(Debug, Clone, Copy)]
pub struct Summary {
    pub read_rows: u64,
    pub read_bytes: u64,
    pub elapsed: Duration,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.read_rows;
        let bytes = self.read_bytes;
        let nanoseconds = self.elapsed.as_nanos();
        write!(
            f,
            r#"{{"read_rows":"{rows}","read_bytes":"{bytes}","written_rows":"0","written_bytes":"0","elapsed_ns":"{nanoseconds}"}}"#
        )
    }
}
