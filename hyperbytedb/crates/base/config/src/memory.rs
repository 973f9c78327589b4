//! Lowers the default memory limits to fit the machine.
//!
//! Each limit is a share of the *budget*: the machine's memory, less what the node needs whatever its limits are. A
//! limit never exceeds its built-in default. A machine with 8 GB reaches all of them but those of the series and of the
//! footer cache, whose contents grow with the series and the files. The shares were chosen with the load in
//! `tests/tests/storage/memory_limit.rs`. A request body takes several times its size while it is decoded, so its share
//! is small. The shares add up to more than the budget, because a node hardly ever reaches all limits at once.
//!
//! A key that the user has set never changes. The keys that validation relates to it are fitted around it, so that a
//! configuration that is valid on one machine is valid on all.

mod machine;
#[cfg(test)]
mod tests;

use std::fmt;

use super::{Config, Query, Server, core_count};

pub use machine::{MachineMemory, MemorySource};

/// The program's code, its threads and RocksDB's write buffers.
const FIXED_MB: usize = 64;
/// A replicator may run on the same machine. It gets a quarter of the memory, up to this size.
const REPLICATOR_MB: usize = 128;
/// With less memory, SQL is off by default. An engine needs about 200 MiB before its first statement.
const SQL_MIN_MB: usize = 768;
/// With less memory, the allocator's reserve matters more than its speed.
const SMALL_MACHINE_MB: usize = 2048;

/// The budget for each query that runs concurrently.
const MB_PER_QUERY: usize = 96;
/// The budget for each thread of a query. The pages that a thread decodes do not count towards `query.memory_max_mb`.
const MB_PER_QUERY_THREAD: usize = 128;
/// The footers and pages that queries read do not count towards `query.memory_max_mb`, so its share leaves room for them.
const UNCOUNTED_QUERY_MB: usize = 11;
/// The cache of the summaries' indexes comes on top of `query.footer_cache_mb`, and is this many times smaller.
const FOOTER_BYTES_PER_SUMMARY_BYTE: usize = 4;
/// The share of the budget for both caches together.
const FOOTERS_AND_SUMMARIES_PER_MILLE: usize = 50;
const MB_PER_SQL_PROCESS: usize = 1792;
/// The budget for each concurrent password check. Argon2 takes 19 MiB.
const MB_PER_PASSWORD_CHECK: usize = 192;
/// The WAL may have eight buffers, which then take a sixteenth of the memory.
const MB_PER_WAL_BUFFER_MB: usize = 128;
/// Replication streams share a sixteenth of the memory, up to [`STREAMS_MAX_MB`].
const MB_PER_STREAMS_MB: usize = 16;
const STREAMS_MAX_MB: usize = 256;
/// A chunk of rows for a peer exists about eight times while it is read, encoded and queued. These copies may take an
/// eighth of the memory.
const MB_PER_REPAIR_CHUNK_MB: usize = 64;
/// The tags that one MessagePack body repeats may take this fraction of the memory, up to [`COPIED_TAGS_MAX_MB`].
/// Like the other limits, they reach that with 8 GB, of which the kernel leaves less than 8 GiB.
const MB_PER_COPIED_TAGS_MB: usize = 28;
const COPIED_TAGS_MAX_MB: usize = 256;
const CONNECTIONS_PER_MB: usize = 8;
/// The share of the budget for the series. With it, ten million short series fit into a machine with 4 GiB.
const SERIES_PER_MILLE: usize = 500;

/// The limits that depend on the machine, for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DerivedLimits {
    machine: MachineMemory,
    /// Each key with its value, and whether the user has set it.
    limits: Vec<(&'static str, String, bool)>,
}

impl fmt::Display for DerivedLimits {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "memory limits for {}", self.machine)?;
        for (index, (key, value, is_set)) in self.limits.iter().enumerate() {
            let separator = if index == 0 { ':' } else { ',' };
            let origin = if *is_set { " (configured)" } else { "" };
            write!(formatter, "{separator} {key} = {value}{origin}")?;
        }
        Ok(())
    }
}

impl Config {
    /// The memory that the node plans with: `server.memory_mb`, or else that of the machine.
    #[must_use]
    pub fn memory(&self) -> MachineMemory {
        match self.server.memory_mb {
            0 => MachineMemory::detect(),
            mebibytes => MachineMemory {
                bytes: mebibytes.saturating_mul(1 << 20),
                source: MemorySource::Configured,
            },
        }
    }
}

impl Query {
    /// The size of the cache of the summaries' indexes.
    #[must_use]
    pub fn summary_cache_bytes(&self) -> usize {
        (self.footer_cache_mb << 20) / FOOTER_BYTES_PER_SUMMARY_BYTE
    }
}

impl MachineMemory {
    fn mebibytes(self) -> usize {
        usize::try_from(self.bytes >> 20).unwrap_or(usize::MAX)
    }

    /// Returns true if the allocator should return free memory to the system at once.
    #[must_use]
    pub fn is_small(self) -> bool {
        self.mebibytes() < SMALL_MACHINE_MB
    }

    /// The most memory that one of the WAL's write buffers may take.
    #[must_use]
    pub fn wal_buffer_bytes_max(self) -> usize {
        (self.mebibytes() / MB_PER_WAL_BUFFER_MB)
            .max(2)
            .saturating_mul(1 << 20)
    }

    /// The most memory that one chunk of rows for a peer may take.
    #[must_use]
    pub fn repair_chunk_bytes_max(self) -> usize {
        (self.mebibytes() / MB_PER_REPAIR_CHUNK_MB)
            .max(2)
            .saturating_mul(1 << 20)
    }

    /// The memory that all replication streams share.
    #[must_use]
    pub fn stream_bytes_max(self) -> usize {
        (self.mebibytes() / MB_PER_STREAMS_MB).min(STREAMS_MAX_MB) << 20
    }

    /// The memory that the series of one MessagePack body may take for copies of the tags that they share.
    #[must_use]
    pub fn copied_tag_bytes_max(self) -> usize {
        (self.mebibytes() / MB_PER_COPIED_TAGS_MB).min(COPIED_TAGS_MAX_MB) << 20
    }

    /// The number of passwords that may be checked concurrently.
    #[must_use]
    pub fn password_checks_max(self) -> usize {
        (self.mebibytes() / MB_PER_PASSWORD_CHECK).clamp(1, core_count())
    }
}

/// Fits the keys that the user has not set to `machine`. `is_set` takes a key such as `query.memory_max_mb`.
pub fn derive_limits(
    config: &mut Config,
    machine: MachineMemory,
    is_set: &dyn Fn(&str) -> bool,
) -> DerivedLimits {
    let total_mb = machine.mebibytes();
    let replicator_mb = if config.cluster.enabled {
        REPLICATOR_MB.min(total_mb / 4)
    } else {
        0
    };
    let mut planner = LimitPlanner {
        budget_mb: total_mb.saturating_sub(FIXED_MB + replicator_mb),
        is_set,
        limits: Vec::new(),
    };
    planner.plan_storage(config);
    planner.plan_requests(config);
    planner.plan_queries(config);
    planner.plan_sql(config, total_mb);
    DerivedLimits {
        machine,
        limits: planner.limits,
    }
}

struct LimitPlanner<'a> {
    budget_mb: usize,
    is_set: &'a dyn Fn(&str) -> bool,
    limits: Vec<(&'static str, String, bool)>,
}

impl LimitPlanner<'_> {
    /// A share of the budget in MiB, but at least `min_mb`.
    fn share(&self, per_mille: usize, min_mb: usize) -> usize {
        (self.budget_mb.saturating_mul(per_mille) / 1000).max(min_mb)
    }

    /// Sets a key, unless the user has set it.
    fn set<T: fmt::Display>(&mut self, key: &'static str, value: &mut T, derived: T) {
        let is_set = (self.is_set)(key);
        if !is_set {
            *value = derived;
        }
        self.limits.push((key, value.to_string(), is_set));
    }

    /// Lowers a key from its default to `max`, unless the user has set it.
    fn lower<T: fmt::Display + Ord + Copy>(&mut self, key: &'static str, value: &mut T, max: T) {
        self.set(key, value, max.min(*value));
    }

    fn plan_storage(&mut self, config: &mut Config) {
        const FLUSH_KEY: &str = "flush.wal_size_threshold_mb";
        let cache = &mut config.storage.cache_max_memory_mb;
        let flush = &mut config.flush.wal_size_threshold_mb;
        // Writes must be able to continue during a flush.
        let cache_min = if (self.is_set)(FLUSH_KEY) {
            flush.saturating_mul(2).max(8)
        } else {
            8
        };
        let cache_share = self.share(160, cache_min);
        self.lower("storage.cache_max_memory_mb", cache, cache_share);
        self.lower(FLUSH_KEY, flush, self.share(60, 3).min(*cache));
        let compaction = &mut config.compaction.memory_max_mb;
        self.lower("compaction.memory_max_mb", compaction, self.share(80, 16));
        let buffer = &mut config.subscriptions.buffer_max_mb;
        self.lower("subscriptions.buffer_max_mb", buffer, self.share(30, 2));
        let series = &mut config.cardinality.series_memory_max_mb;
        self.lower(
            "cardinality.series_memory_max_mb",
            series,
            self.share(SERIES_PER_MILLE, 16),
        );
    }

    /// The largest body must fit into the memory for bodies, both as sent and decompressed. Otherwise it would get 503
    /// on every retry instead of 413.
    fn plan_requests(&mut self, config: &mut Config) {
        const MEMORY_KEY: &str = "server.body_memory_max_mb";
        const SENT_KEY: &str = "server.max_body_size_bytes";
        const DECOMPRESSED_KEY: &str = "server.max_decompressed_body_size_bytes";
        let server = &mut config.server;
        let share_mb = if (self.is_set)(MEMORY_KEY) {
            server.body_memory_max_mb
        } else {
            self.share(72, 4).min(server.body_memory_max_mb)
        };
        let share = share_mb.saturating_mul(1 << 20);

        // Memory for bodies is reserved in whole KiB.
        let sent_share = share_mb.saturating_mul(1024 * 2 / 5).saturating_mul(1024);
        let sent_max = match server.max_decompressed_body_size_bytes {
            // The user has asked for ten times the size as sent.
            0 if (self.is_set)(DECOMPRESSED_KEY) => share / 11,
            decompressed @ 1.. if (self.is_set)(MEMORY_KEY) => share.saturating_sub(decompressed),
            _ => sent_share,
        };
        self.lower(SENT_KEY, &mut server.max_body_size_bytes, sent_max.max(1));
        let decompressed = fit_decompressed_limit(server, share);
        let limit = &mut server.max_decompressed_body_size_bytes;
        self.set(DECOMPRESSED_KEY, limit, decompressed);

        let mut needed = server.decompressed_body_limit();
        needed = needed.saturating_add(server.max_body_size_bytes);
        if config.cluster.enabled {
            // A peer resends its request until it is accepted.
            needed = needed.max(config.cluster.body_limit_bytes());
        }
        let memory_mb = share_mb.max(needed.div_ceil(1 << 20));
        self.lower(MEMORY_KEY, &mut server.body_memory_max_mb, memory_mb);

        let connections = self.budget_mb.saturating_mul(CONNECTIONS_PER_MB).max(256);
        let limit = &mut server.max_connections;
        self.lower("server.max_connections", limit, connections);
    }

    fn plan_queries(&mut self, config: &mut Config) {
        let query = &mut config.query;
        let memory_mb = self.share(143, 8 + UNCOUNTED_QUERY_MB) - UNCOUNTED_QUERY_MB;
        self.lower("query.memory_max_mb", &mut query.memory_max_mb, memory_mb);
        let footers = FOOTERS_AND_SUMMARIES_PER_MILLE * FOOTER_BYTES_PER_SUMMARY_BYTE
            / (FOOTER_BYTES_PER_SUMMARY_BYTE + 1);
        for (key, value, per_mille, min_mb) in [
            (
                "query.footer_cache_mb",
                &mut query.footer_cache_mb,
                footers,
                4,
            ),
            ("query.page_cache_mb", &mut query.page_cache_mb, 20, 1),
        ] {
            self.lower(key, value, self.share(per_mille, min_mb));
        }
        // For the next two keys, 0 selects the default.
        let queries = (self.budget_mb / MB_PER_QUERY).max(2);
        let default_queries = config.chdb.pool_size.saturating_mul(2);
        let is_lower = queries < default_queries && !(self.is_set)("chdb.pool_size");
        let limit = &mut config.server.max_concurrent_queries;
        let queries = if is_lower { queries } else { 0 };
        self.set("server.max_concurrent_queries", limit, queries);

        let threads = (self.budget_mb / MB_PER_QUERY_THREAD).max(1);
        let threads = if threads < core_count() { threads } else { 0 };
        self.set("chdb.max_threads", &mut config.chdb.max_threads, threads);
    }

    fn plan_sql(&mut self, config: &mut Config, total_mb: usize) {
        let sql = &mut config.sql;
        // A user who configures ClickHouse's interface has asked for SQL.
        let is_enabled = total_mb >= SQL_MIN_MB || !sql.clickhouse_bind_address.is_empty();
        self.set("sql.enabled", &mut sql.enabled, is_enabled);
        let processes = (self.budget_mb / MB_PER_SQL_PROCESS).max(1);
        self.lower("sql.processes_max", &mut sql.processes_max, processes);
        let memory_mb = self.share(286, 128) as u64;
        self.lower("sql.memory_max_mb", &mut sql.memory_max_mb, memory_mb);
    }
}

/// The value for `server.max_decompressed_body_size_bytes` that leaves room for the body as sent in `memory_bytes`, or 0
/// if the default does. It is never below the limit for the body as sent.
fn fit_decompressed_limit(server: &Server, memory_bytes: usize) -> usize {
    let sent = server.max_body_size_bytes;
    let room = memory_bytes.saturating_sub(sent).max(sent);
    if room < server.decompressed_body_limit() {
        room
    } else {
        0
    }
}
