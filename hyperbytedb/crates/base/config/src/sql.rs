//! The keys for SQL.

use std::net::SocketAddr;

use proto::section;
use serde::{Deserialize, Serialize};

section! {
    /// [SQL](sql.md), which runs in separate `hyperbytedb-engine` processes. The node starts them on demand.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Sql {
        /// Accept SQL statements. Off by default with [little memory](install.md#requirements), unless
        /// `sql.clickhouse_bind_address` is set.
        pub enabled: bool = true,
        /// Maximum number of engine processes (1 to 64). Each belongs to one user and runs one statement at a time.
        /// Up to 128 further statements wait; more get 503.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub processes_max: usize = 4,
        /// Seconds after which an idle engine process is ended.
        pub idle_secs: u64 = 300,
        /// Maximum memory of a statement in each engine process, in MiB (at least 128). Large sorts and aggregations
        /// spill to disk before they reach it.
        /// Lower by default on [small machines](sizing.md#memory-limits).
        pub memory_max_mb: u64 = 2048,
        /// Maximum disk space for the spilled data of each engine process, in MiB. It is stored below
        /// `storage.meta_dir`.
        pub spill_max_mb: u64 = 10_240,
        /// Confine engine processes with Landlock and seccomp, and refuse SQL if the kernel cannot do that. Turn this
        /// off only if you trust every user with the node's files and network. See
        /// [the sandbox](sql.md#the-sandbox).
        pub sandbox: bool = true,
        /// IP address and port for [ClickHouse's HTTP interface](sql.md#clickhouse-clients), such as `127.0.0.1:8123`.
        /// It uses the node's users and TLS settings. Empty = off.
        pub clickhouse_bind_address: String = String::new(),
    }
}

/// 16 TiB, which keeps sizes in bytes far from overflow.
const SIZE_MB_MAX: u64 = 1 << 24;

impl Sql {
    /// The address of ClickHouse's HTTP interface, unless it is off.
    #[must_use]
    pub fn clickhouse_address(&self) -> Option<SocketAddr> {
        self.clickhouse_bind_address.parse().ok()
    }

    pub(crate) fn check(&self, check: &mut impl FnMut(bool, String)) {
        check(
            (1..=64).contains(&self.processes_max),
            "sql.processes_max: must be 1 to 64".into(),
        );
        check(
            (128..=SIZE_MB_MAX).contains(&self.memory_max_mb),
            format!("sql.memory_max_mb: must be 128 to {SIZE_MB_MAX}"),
        );
        check(
            (1..=SIZE_MB_MAX).contains(&self.spill_max_mb),
            format!("sql.spill_max_mb: must be 1 to {SIZE_MB_MAX}"),
        );
        let address = &self.clickhouse_bind_address;
        check(
            address.is_empty() || self.clickhouse_address().is_some(),
            format!("sql.clickhouse_bind_address: {address:?} is not an IP address with a port"),
        );
        check(
            address.is_empty() || self.enabled,
            "sql.clickhouse_bind_address: needs sql.enabled".into(),
        );
    }
}
