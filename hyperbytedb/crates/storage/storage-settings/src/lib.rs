//! Turns the configuration into the settings of the storage engine, the S3 mirror and other buckets.
//!
//! This is not part of `config`, because every crate that reads the configuration would then be rebuilt after each edit
//! in `storage`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{Config, core_count};
use s3::{AddressingStyle, BucketSettings};
use storage::{
    CompactionConfig, EngineConfig, FileLayout, ReplicationConfig, RetentionConfig, SyncPolicy,
};

/// The settings of the S3 mirror.
#[derive(Debug, Clone)]
pub struct MirrorSettings {
    /// The bucket, with a prefix that only this node uses.
    pub bucket: BucketSettings,
    /// How long a file stays in the bucket once no manifest refers to it, for the sake of readers that still need it.
    pub delete_after: Duration,
    /// A file is uploaded once its newest point is this old.
    pub upload_after: Duration,
    /// The size limit for local copies of uploaded files.
    pub cache_bytes_max: u64,
    /// The node's catalog directory. A restore records there the earlier nodes whose bucket this node may take over.
    pub meta_dir: PathBuf,
    /// Whether the start fails if the bucket refuses the node for good. Otherwise `/health` reports that.
    pub must_be_usable: bool,
}

/// How long a delete waits for the series that it emptied to be removed from the index. After that, the delete responds
/// and the remaining series are removed in the background.
const DELETE_TIMEOUT: Duration = Duration::from_millis(30);

/// Enough to open the catalog with a full write buffer, and then to drop a large database.
const BALLAST_BYTES: u64 = 16 << 20;

/// The timeout for one attempt of an S3 request: enough for 16 MiB over a slow link.
const S3_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of cores at or above which two compactions run concurrently.
const MIN_CORES_FOR_TWO_COMPACTIONS: usize = 8;
/// The interval at which InfluxDB looks for expired shards by default.
const MAX_EXPIRY_HOLD: Duration = Duration::from_secs(30 * 60);

/// The settings of the storage engine.
#[must_use]
pub fn engine_config(config: &Config) -> EngineConfig {
    let mut engine = EngineConfig::in_directory(Path::new("."));
    engine.data_dir = config.storage.data_dir.clone().into();
    engine.wal_dir = config.storage.wal_dir.clone().into();
    engine.meta_dir = config.storage.meta_dir.clone().into();
    engine.node_id = config.cluster.node_id.into();

    engine.sync = match config.wal.sync.as_str() {
        "interval" => SyncPolicy::Interval(Duration::from_millis(config.wal.sync_interval_ms)),
        "off" => SyncPolicy::Off,
        _ => SyncPolicy::Always,
    };
    let wal_buffer_bytes_max = config.memory().wal_buffer_bytes_max();
    engine.wal_buffer_bytes = engine.wal_buffer_bytes.min(wal_buffer_bytes_max);
    let repair_chunk_bytes_max = config.memory().repair_chunk_bytes_max();
    engine.repair_chunk_bytes = engine.repair_chunk_bytes.min(repair_chunk_bytes_max);

    engine.cache_bytes_max = config.storage.cache_max_memory_mb << 20;
    engine.flush_bytes = config.flush.wal_size_threshold_mb << 20;
    engine.flush_age = Duration::from_secs(config.flush.interval_secs);
    engine.flush_age_max = Duration::from_secs(config.flush.max_interval_secs);
    engine.write_timeout = Duration::from_millis(config.flush.wal_enqueue_timeout_ms);
    engine.delete_timeout = DELETE_TIMEOUT;

    engine.measurements_max = config.cardinality.max_measurements_per_database;
    engine.tag_values_max = config.cardinality.max_tag_values_per_measurement;
    engine.exempts_metrics = !config.sets_tag_value_limit;
    engine.series_bytes_max = config
        .cardinality
        .series_memory_max_mb
        .saturating_mul(1 << 20);
    engine.string_bytes_max = config.write.max_string_bytes;
    engine.widen_integers = config.write.widen_integers;
    engine.series_max = config.cardinality.max_series_per_database;

    engine.disk_free_bytes_min = config.storage.disk_min_free_mb << 20;
    engine.download_bytes_max = config.storage.s3.cache_max_mb << 20;
    engine.ballast_bytes = BALLAST_BYTES;
    engine.footer_cache_bytes = config.query.footer_cache_mb << 20;
    engine.summary_cache_bytes = config.query.summary_cache_bytes();
    engine.page_cache_bytes = config.query.page_cache_mb << 20;
    engine.summary_percent_max = config.storage.summary_max_percent;

    engine.layout = FileLayout {
        partition_ns: match config.flush.time_bucket_duration.as_str() {
            "1h" => 3_600_000_000_000,
            _ => 86_400_000_000_000,
        },
        // A cluster node must keep versions, because its peers may send older writes at any time.
        keep_versions: config.cluster.enabled,
    };

    engine.replication = config.cluster.enabled.then(|| ReplicationConfig {
        retain_bytes_max: config.cluster.feed_retain_max_mb << 20,
        retain_age_max: Duration::from_secs(config.cluster.feed_retain_max_age_secs),
        clock_bound_ms: config.cluster.max_clock_skew_ms,
        reads_incomplete_tables: config.cluster.read_while_syncing,
        ..ReplicationConfig::default()
    });

    let compaction = &config.compaction;
    engine.compaction = CompactionConfig {
        enabled: compaction.enabled,
        interval: Duration::from_secs(compaction.interval_secs),
        files_min: match compaction.min_files_to_compact {
            0 => CompactionConfig::default().files_min,
            files => files,
        },
        lets_tiny_files_wait: compaction.min_files_to_compact == 0,
        target_bytes: compaction.target_file_size_mb << 20,
        idle_time: Duration::from_secs(compaction.rest_secs),
        memory_bytes_max: compaction.memory_max_mb << 20,
        threads_max: match compaction.max_threads {
            0 => 1 + usize::from(core_count() >= MIN_CORES_FOR_TWO_COMPACTIONS),
            threads => threads,
        },
        bytes_per_second_max: compaction.max_mb_per_sec << 20,
    };

    let interval = config.retention.interval.get();
    engine.retention = RetentionConfig {
        enabled: config.retention.enabled,
        interval,
        hold: interval.min(MAX_EXPIRY_HOLD),
    };

    engine
}

/// The settings of the bucket to which this node's files are mirrored, if there is one.
#[must_use]
pub fn mirror_settings(config: &Config) -> Option<MirrorSettings> {
    let section = &config.storage.s3;
    // Each node needs its own prefix, because every node holds all data and numbers its files independently.
    let node_prefix = format!("node-{}", config.cluster.node_id);
    let prefix = match section.prefix.trim_end_matches('/') {
        "" => node_prefix,
        prefix => format!("{prefix}/{node_prefix}"),
    };
    (config.storage.backend == "s3").then(|| MirrorSettings {
        bucket: bucket_settings(config, &section.bucket, &prefix),
        delete_after: section.delete_after.get(),
        upload_after: section.upload_after.get(),
        cache_bytes_max: section.cache_max_mb << 20,
        meta_dir: config.storage.meta_dir.clone().into(),
        must_be_usable: true,
    })
}

/// The settings for any bucket, using the endpoint and credentials in `storage.s3`.
#[must_use]
pub fn bucket_settings(config: &Config, bucket: &str, prefix: &str) -> BucketSettings {
    let section = &config.storage.s3;
    BucketSettings {
        bucket: bucket.to_string(),
        prefix: match prefix.trim_end_matches('/') {
            "" => String::new(),
            prefix => format!("{prefix}/"),
        },
        region: section.region.clone(),
        endpoint: section.endpoint.clone(),
        addressing: match section.addressing.as_str() {
            "host" => AddressingStyle::VirtualHost,
            "path" => AddressingStyle::Path,
            _ => AddressingStyle::Auto,
        },
        send_checksums: match section.checksums.as_str() {
            "on" => true,
            "off" => false,
            _ => section.endpoint.is_empty(),
        },
        encryption: section.sse.clone(),
        kms_key_id: section.kms_key_id.clone(),
        access_key_id: section.access_key_id.clone(),
        secret_access_key: section.secret_access_key.clone(),
        ca_path: (!section.ca_path.is_empty()).then(|| section.ca_path.clone().into()),
        timeout: S3_REQUEST_TIMEOUT,
    }
}
