//! The engine's settings.

use std::path::PathBuf;
use std::time::Duration;

use points::calendar::DAY_NS;

use crate::clock::Version;

/// How data is partitioned into files, and what the files store.
#[derive(Debug, Clone, Copy)]
pub struct FileLayout {
    /// The length of one partition in nanoseconds.
    pub partition_ns: i64,
    /// Keep the version of every row.
    pub keep_versions: bool,
}

impl FileLayout {
    /// Returns true if a file with this range of versions must store a version for each value. Migrated values need
    /// theirs to keep losing to client writes, and to remain distinguishable from the values of other runs.
    pub(crate) fn needs_versions(&self, (oldest, newest): (Version, Version)) -> bool {
        self.keep_versions || (oldest.is_migrated() && oldest != newest)
    }
}

impl Default for FileLayout {
    fn default() -> Self {
        Self {
            partition_ns: DAY_NS,
            keep_versions: false,
        }
    }
}

/// When an accepted write becomes durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncPolicy {
    /// Before it is acknowledged; waiting writes share one fsync.
    Always,
    /// An fsync runs at this interval, so a power loss may lose the writes since the last fsync. A process crash loses
    /// nothing.
    Interval(Duration),
    /// Whenever the operating system writes it: a power loss may lose minutes of writes.
    Off,
}

/// Limits on the WAL entries that a node retains for its peers, and on clock skew.
#[derive(Debug, Clone, Copy)]
pub struct ReplicationConfig {
    /// The maximum size on disk of WAL entries that other nodes have not acknowledged, in bytes. Beyond it the oldest
    /// entries are dropped.
    pub retain_bytes_max: u64,
    /// The maximum age of unacknowledged entries. Older ones are dropped.
    pub retain_age_max: Duration,
    /// The size of the newest local entries that are kept in memory, in bytes.
    pub ring_bytes_max: usize,
    /// The maximum difference between a clock and cluster time, in milliseconds.
    pub clock_bound_ms: u64,
    /// Whether a table that has lost a file may be read before its points have been fetched again.
    pub reads_incomplete_tables: bool,
}

impl Default for ReplicationConfig {
    fn default() -> Self {
        Self {
            retain_bytes_max: 4096 << 20,
            retain_age_max: Duration::from_secs(86_400),
            ring_bytes_max: 16 << 20,
            clock_bound_ms: 10_000,
            reads_incomplete_tables: false,
        }
    }
}

/// Settings of compaction.
#[derive(Debug, Clone, Copy)]
pub struct CompactionConfig {
    /// If false, files are compacted only on request.
    pub enabled: bool,
    /// The interval between searches for files to compact; each flush starts a search, too.
    pub interval: Duration,
    /// The minimum number of files of similar size that are compacted together while their partition is written to.
    pub files_min: usize,
    /// If true, tiny files wait for more of their kind than `files_min`. Unless `idle_time` is below its default, a
    /// partition of only tiny files also waits for its own end before its final compaction.
    pub lets_tiny_files_wait: bool,
    /// The approximate size of the largest file that compaction writes, in bytes.
    pub target_bytes: u64,
    /// The time after the last write to a partition until all its files are compacted.
    pub idle_time: Duration,
    /// The approximate memory that compaction may take, in bytes.
    pub memory_bytes_max: usize,
    /// The maximum number of simultaneous compactions, each of a different table.
    pub threads_max: usize,
    /// Bytes that compaction reads and writes per second; 0 = no limit.
    pub bytes_per_second_max: u64,
}

impl CompactionConfig {
    /// The memory limit of a single compaction in bytes: an equal share of the total.
    #[must_use]
    pub fn memory_per_compaction(&self) -> usize {
        self.memory_bytes_max / self.threads_max.max(1)
    }
}

impl Default for CompactionConfig {
    fn default() -> Self {
        Self {
            enabled: false,
            interval: Duration::from_secs(300),
            files_min: 4,
            lets_tiny_files_wait: false,
            target_bytes: 256 << 20,
            idle_time: DEFAULT_IDLE_TIME,
            memory_bytes_max: 128 << 20,
            threads_max: 1,
            bytes_per_second_max: 0,
        }
    }
}

/// Settings for removing expired points from disk.
#[derive(Debug, Clone, Copy)]
pub struct RetentionConfig {
    /// If false, expired points stay on disk until their removal is requested. Readers never see them either way.
    pub enabled: bool,
    /// The maximum interval between searches for expired points.
    pub interval: Duration,
    /// How long a policy's expired points stay on disk after it was shortened, and after a start.
    pub hold: Duration,
}

impl Default for RetentionConfig {
    fn default() -> Self {
        Self {
            enabled: false,
            interval: Duration::from_secs(1800),
            hold: Duration::ZERO,
        }
    }
}

/// A file below this size is tiny, and so is a table with less in memory. Creating and syncing such a file costs the
/// disk about as much as its contents, or many times more.
pub(crate) const TINY_BYTES: usize = 64 << 10;

/// The number of tiny tables that are worth a flush, on a node whose points are no safer in files than in the WAL.
pub(crate) const TINY_TABLES_ON_ONE_DISK: usize = 10;

/// The default of [`CompactionConfig::idle_time`].
pub(crate) const DEFAULT_IDLE_TIME: Duration = Duration::from_secs(3600);

/// The default of [`EngineConfig::wal_buffer_bytes`].
pub const WAL_BUFFER_BYTES: usize = 16 << 20;

/// Settings of the engine.
#[derive(Debug, Clone)]
pub struct EngineConfig {
    pub data_dir: PathBuf,
    pub wal_dir: PathBuf,
    pub meta_dir: PathBuf,
    /// The node id that is part of versions.
    pub node_id: u64,
    pub sync: SyncPolicy,
    /// The size of a write buffer of the WAL in bytes. One buffer stays in memory when the node is idle, and up to eight
    /// while the disk is busy.
    pub wal_buffer_bytes: usize,
    /// When unflushed points reach this many bytes, writes wait for a flush and are rejected if it takes too long.
    pub cache_bytes_max: usize,
    /// Bytes of unflushed points at which a flush begins.
    pub flush_bytes: usize,
    /// The approximate number of rows that a flush merges at once. These are the only rows that it holds in memory
    /// besides the unflushed ones.
    pub flush_rows: usize,
    /// The bytes of text that a memtable, a flush or a compaction merges at once. It must stay far below the 2 GiB that
    /// fit into one column.
    pub merge_text_bytes_max: usize,
    /// Age of the oldest unflushed point at which a flush begins, unless it is postponed.
    pub flush_age: Duration,
    /// The age up to which a flush of many tiny tables is postponed.
    pub flush_age_max: Duration,
    /// Such a flush waits for one `flush_age` for each so many tiny tables. A node that keeps everything on one disk
    /// lowers this number to 10.
    pub tiny_tables_per_flush_age: usize,
    /// The time that a write waits for a flush before it is rejected.
    pub write_timeout: Duration,
    /// How long a delete waits for emptied series to be removed from the index. After this timeout the delete returns,
    /// and the index catches up later.
    pub delete_timeout: Duration,
    pub layout: FileLayout,
    /// Set on a node of a cluster.
    pub replication: Option<ReplicationConfig>,
    pub compaction: CompactionConfig,
    pub retention: RetentionConfig,
    /// The maximum number of measurements in a database, over all its policies; 0 = no limit.
    pub measurements_max: usize,
    /// The maximum number of series in a database, over all its policies; 0 = no limit.
    pub series_max: usize,
    /// The maximum number of values of one tag key in a measurement; 0 = no limit.
    pub tag_values_max: usize,
    /// Whether series with the tag `__name__` may exceed `tag_values_max`.
    pub exempts_metrics: bool,
    /// The memory of all series at which clients' points of new series are rejected, in bytes; 0 = no limit.
    pub series_bytes_max: usize,
    /// The maximum length of a string field in bytes; 0 = no limit.
    pub string_bytes_max: usize,
    /// Store integers written to a float field as floats, instead of rejecting the points.
    pub widen_integers: bool,
    /// Bytes that must be free on the disks of the WAL and of the data files; with less, writes are rejected. 0 = no
    /// limit.
    pub disk_free_bytes_min: u64,
    /// The disk space for what readers have downloaded from the bucket, in bytes.
    pub download_bytes_max: u64,
    /// The size of the file that reserves space for a start on a full disk, in bytes; 0 = no such file.
    pub ballast_bytes: u64,
    /// The most memory that one chunk of rows for another node takes, in bytes, unless it is a single row.
    pub repair_chunk_bytes: usize,
    /// The size of the cache of parsed file footers, in bytes.
    pub footer_cache_bytes: usize,
    /// The size of the cache of the summaries' indexes, in bytes.
    pub summary_cache_bytes: usize,
    /// The size of the cache of pages that queries have read, in bytes.
    pub page_cache_bytes: usize,
    /// The maximum size of a summary, in percent of the size of its data file; 0 = no summaries.
    pub summary_percent_max: u32,
}

impl EngineConfig {
    /// The default settings, with all directories below `directory`.
    #[must_use]
    pub fn in_directory(directory: &std::path::Path) -> Self {
        Self {
            data_dir: directory.join("data"),
            wal_dir: directory.join("wal"),
            meta_dir: directory.join("meta"),
            node_id: 1,
            sync: SyncPolicy::Always,
            wal_buffer_bytes: WAL_BUFFER_BYTES,
            cache_bytes_max: 512 << 20,
            flush_bytes: 64 << 20,
            flush_rows: 1 << 17,
            merge_text_bytes_max: 64 << 20,
            flush_age: Duration::from_secs(600),
            flush_age_max: Duration::from_secs(4 * 3600),
            tiny_tables_per_flush_age: 250,
            write_timeout: Duration::from_secs(5),
            delete_timeout: Duration::from_secs(60),
            layout: FileLayout::default(),
            replication: None,
            compaction: CompactionConfig::default(),
            retention: RetentionConfig::default(),
            measurements_max: 0,
            series_max: 0,
            tag_values_max: 0,
            exempts_metrics: false,
            series_bytes_max: 0,
            string_bytes_max: 0,
            widen_integers: false,
            disk_free_bytes_min: 0,
            download_bytes_max: u64::MAX,
            ballast_bytes: 0,
            repair_chunk_bytes: 16 << 20,
            footer_cache_bytes: 256 << 20,
            summary_cache_bytes: 64 << 20,
            page_cache_bytes: 64 << 20,
            summary_percent_max: 15,
        }
    }
}
