//! The configuration. Later sources override earlier ones: built-in defaults, InfluxDB's file and variables, a TOML
//! file, the environment (`HYPERBYTEDB__SECTION__KEY`). All errors are reported at once.

pub mod bootstrap;
pub mod convert;
mod deserialize;
mod http;
mod iceberg;
mod ignored_keys;
mod influxdb;
mod keys;
mod limits;
mod listeners;
mod memory;
mod monitoring;
pub mod origins;
pub mod reference;
mod repeated;
mod sources;
mod sql;
mod validate;
mod variables;

use std::path::{Path, PathBuf};
use std::time::Duration;

use s3::{AddressingStyle, BucketSettings};
use storage::{
    CompactionConfig, EngineConfig, FileLayout, ReplicationConfig, RetentionConfig, SyncPolicy,
};

use self::influxdb::InfluxDbSettings;
use self::sources::Settings;

pub use iceberg::Iceberg;
pub use keys::{
    Auth, Cardinality, Chdb, Config, Console, ContinuousQueries, Flush, Query, RateLimit, S3,
    Server, Storage, Subscriptions, Wal, Write,
};
pub use listeners::{Collectd, Graphite, ListenerKeys, ListenerSection, Udp};
pub use memory::{DerivedLimits, MachineMemory, MemorySource};
pub use monitoring::{Logging, Metrics, StatementSummary};
pub use proto::config::{Cluster, HintedHandoff};
pub use sql::Sql;
pub use validate::parse_positive_duration;

/// The errors in a configuration, one per line, each with its key.
#[derive(Debug, thiserror::Error)]
#[error("the configuration has {} error(s):\n  {}", .0.len(), .0.join("\n  "))]
pub struct ConfigError(pub Vec<String>);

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
}

/// How long a delete waits for the series that it emptied to be removed from the index. After that, the delete responds
/// and the remaining series are removed in the background.
const DELETE_TIMEOUT: Duration = Duration::from_millis(30);

/// The timeout for one attempt of an S3 request: enough for 16 MiB over a slow link.
const S3_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of cores at or above which two compactions run concurrently.
const MIN_CORES_FOR_TWO_COMPACTIONS: usize = 8;

fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Loads the configuration.
///
/// # Errors
/// When the file cannot be read, or there are unknown keys, wrong types or invalid values. The error lists all of them.
pub fn load(file: Option<&Path>) -> Result<Config, ConfigError> {
    load_with_warnings(file).map(|(config, ..)| config)
}

/// Like [`load`], but also returns a warning for each key that has no effect in this version, and the limits that were
/// derived from the memory.
///
/// # Errors
/// Like [`load`].
pub fn load_with_warnings(
    file: Option<&Path>,
) -> Result<(Config, Vec<String>, DerivedLimits), ConfigError> {
    let influxdb = InfluxDbSettings::load().map_err(|error| ConfigError(vec![error]))?;
    let settings = Settings::load(&influxdb.converted.settings, file).map_err(ConfigError)?;
    let mut warnings = settings.ignored_key_warnings();
    let mut config = deserialize::to_config(&settings).map_err(ConfigError)?;
    influxdb.bind_listeners_like_http(&mut config, &settings);
    let machine = config.memory();
    let limits = memory::derive_limits(&mut config, machine, &|key| settings.contains(key));
    let mut errors = Vec::new();
    warnings.extend(influxdb.warnings(&config));
    warnings.extend(http::ineffective_key_warnings(&config));
    validate::check_values(&config, &mut errors);
    errors.extend(influxdb.unmet_restrictions(&config));
    if errors.is_empty() {
        Ok((config, warnings, limits))
    } else {
        Err(ConfigError(errors))
    }
}

impl Config {
    /// The settings of the storage engine.
    #[must_use]
    pub fn engine(&self) -> EngineConfig {
        let mut engine = EngineConfig::in_directory(Path::new("."));
        engine.data_dir = self.storage.data_dir.clone().into();
        engine.wal_dir = self.storage.wal_dir.clone().into();
        engine.meta_dir = self.storage.meta_dir.clone().into();
        engine.node_id = self.cluster.node_id.into();
        engine.sync = match self.wal.sync.as_str() {
            "interval" => SyncPolicy::Interval(Duration::from_millis(self.wal.sync_interval_ms)),
            "off" => SyncPolicy::Off,
            _ => SyncPolicy::Always,
        };
        let wal_buffer_bytes_max = self.memory().wal_buffer_bytes_max();
        engine.wal_buffer_bytes = engine.wal_buffer_bytes.min(wal_buffer_bytes_max);
        engine.cache_bytes_max = self.storage.cache_max_memory_mb << 20;
        engine.flush_bytes = self.flush.wal_size_threshold_mb << 20;
        engine.flush_age = Duration::from_secs(self.flush.interval_secs);
        engine.write_timeout = Duration::from_millis(self.flush.wal_enqueue_timeout_ms);
        engine.delete_timeout = DELETE_TIMEOUT;
        engine.measurements_max = self.cardinality.max_measurements_per_database;
        engine.tag_values_max = self.cardinality.max_tag_values_per_measurement;
        engine.string_bytes_max = self.write.max_string_bytes;
        engine.widen_integers = self.write.widen_integers;
        engine.series_max = self.cardinality.max_series_per_database;
        engine.disk_free_bytes_min = self.storage.disk_min_free_mb << 20;
        engine.footer_cache_bytes = self.query.footer_cache_mb << 20;
        engine.page_cache_bytes = self.query.page_cache_mb << 20;
        engine.summary_percent_max = self.storage.summary_max_percent;
        engine.layout = FileLayout {
            partition_ns: match self.flush.time_bucket_duration.as_str() {
                "1h" => 3_600_000_000_000,
                _ => 86_400_000_000_000,
            },
            // A cluster node must keep versions, because its peers may send older writes at any time.
            keep_versions: self.cluster.enabled,
        };
        engine.replication = self.cluster.enabled.then(|| ReplicationConfig {
            retain_bytes_max: self.cluster.feed_retain_max_mb << 20,
            retain_age_max: Duration::from_secs(self.cluster.feed_retain_max_age_secs),
            clock_bound_ms: self.cluster.max_clock_skew_ms,
            ..ReplicationConfig::default()
        });
        let compaction = &self.compaction;
        engine.compaction = CompactionConfig {
            enabled: compaction.enabled,
            interval: Duration::from_secs(compaction.interval_secs),
            files_min: compaction.min_files_to_compact,
            target_bytes: compaction.target_file_size_mb << 20,
            idle_time: Duration::from_secs(compaction.rest_secs),
            memory_bytes_max: compaction.memory_max_mb << 20,
            threads_max: match compaction.max_threads {
                0 => 1 + usize::from(core_count() >= MIN_CORES_FOR_TWO_COMPACTIONS),
                threads => threads,
            },
            bytes_per_second_max: compaction.max_mb_per_sec << 20,
        };
        engine.retention = RetentionConfig {
            enabled: self.retention.enabled,
            interval: validate::parse_positive_duration(&self.retention.interval)
                .unwrap_or(RetentionConfig::default().interval),
        };
        engine
    }

    /// The settings of the bucket to which this node's files are mirrored, if there is one.
    #[must_use]
    pub fn mirror(&self) -> Option<MirrorSettings> {
        let section = &self.storage.s3;
        // Each node needs its own prefix, because every node holds all data and numbers its files independently.
        let node_prefix = format!("node-{}", self.cluster.node_id);
        let prefix = match section.prefix.trim_end_matches('/') {
            "" => node_prefix,
            prefix => format!("{prefix}/{node_prefix}"),
        };
        (self.storage.backend == "s3").then(|| MirrorSettings {
            bucket: self.bucket(&section.bucket, &prefix),
            delete_after: validate::parse_positive_duration(&section.delete_after)
                .unwrap_or_default(),
            upload_after: validate::parse_positive_duration(&section.upload_after)
                .unwrap_or_default(),
            cache_bytes_max: section.cache_max_mb << 20,
            meta_dir: self.storage.meta_dir.clone().into(),
        })
    }

    /// The settings for any bucket, using the endpoint and credentials in `storage.s3`.
    #[must_use]
    pub fn bucket(&self, bucket: &str, prefix: &str) -> BucketSettings {
        let section = &self.storage.s3;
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

    /// The settings of logging and tracing.
    #[must_use]
    pub fn tracing(&self) -> observability::tracing::TracingSettings<'_> {
        observability::tracing::TracingSettings {
            level: &self.logging.level,
            format: &self.logging.format,
            otlp_endpoint: &self.logging.otlp_endpoint,
            otlp_sample_ratio: self.logging.otlp_sample_ratio,
            service: "hyperbytedb",
            crates: &[
                "auth",
                "continuous_queries",
                "export_formats",
                "file_store",
                "http_server",
                "hyperbytedb",
                "iceberg",
                "iceberg_node",
                "listener_formats",
                "listeners",
                "mirror",
                "query",
                "replication",
                "services",
                "storage",
            ],
        }
    }

    /// The keys that differ from the built-in defaults, as TOML.
    #[must_use]
    pub fn changed_to_toml(&self) -> String {
        let to_table = |config: &Self| toml::Table::try_from(config).unwrap_or_default();
        let (mut changed, defaults) = (to_table(self), to_table(&Self::default()));
        retain_changed(&mut changed, &defaults);
        toml::to_string_pretty(&changed).unwrap_or_else(|error| format!("# {error}\n"))
    }

    /// The configuration as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).unwrap_or_else(|error| format!("# {error}\n"))
    }
}

fn retain_changed(table: &mut toml::Table, defaults: &toml::Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (toml::Value::Table(section), Some(toml::Value::Table(defaults))) => {
            retain_changed(section, defaults);
            !section.is_empty()
        }
        // Unchanged instances of a repeated section are kept, because their positions number the others.
        (toml::Value::Array(instances), Some(toml::Value::Table(defaults))) => {
            for instance in instances.iter_mut().filter_map(toml::Value::as_table_mut) {
                retain_changed(instance, defaults);
            }
            true
        }
        (value, default) => Some(&*value) != default,
    });
}

#[cfg(test)]
mod tests;
