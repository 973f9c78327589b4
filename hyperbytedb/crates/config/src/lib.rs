//! The configuration. Later sources override earlier ones: built-in defaults, InfluxDB's file and variables, a TOML
//! file, the environment (`HYPERBYTEDB__SECTION__KEY`). All errors are reported at once.

pub mod bootstrap;
mod check;
pub mod convert;
mod influxdb;
mod keys;
mod later;
mod limits;
mod observe;
pub mod origins;
pub mod reference;
mod typed;
mod variables;

use std::path::{Path, PathBuf};
use std::time::Duration;

use figment::Figment;
use figment::providers::{Env, Format, Serialized};
use proto::config::Toml;
use s3::{Addressing, BucketSettings};
use storage::{CompactionConfig, EngineConfig, FeedConfig, FileLayout, RetentionConfig, Sync};

use self::influxdb::InfluxDbSettings;

pub use check::duration;
pub use keys::{
    Auth, Cardinality, Chdb, Config, Console, ContinuousQueries, Flush, Query, RateLimit, S3,
    Server, Storage, Subscriptions, Udp, Wal, Write,
};
pub use observe::{Logging, Metrics, StatementSummary};
pub use proto::config::{Cluster, HintedHandoff};

/// The errors in a configuration, one per line, each with its key.
#[derive(Debug, thiserror::Error)]
#[error("the configuration has {} error(s):\n  {}", .0.len(), .0.join("\n  "))]
pub struct ConfigError(pub Vec<String>);

/// The location of the bucket and the rules for its use.
#[derive(Debug, Clone)]
pub struct MirrorSettings {
    /// Its prefix belongs to this node alone.
    pub bucket: BucketSettings,
    /// The time for which a file is kept after the last manifest that refers to it, for readers that still need it.
    pub delete_after: Duration,
    /// The minimum age of the last point of a file before the file is uploaded.
    pub upload_after: Duration,
    /// The limit for local copies of files that are in the bucket.
    pub cache_bytes_max: u64,
    /// The node's meta directory, in which a restore records its predecessors.
    pub meta_dir: PathBuf,
}

/// The time limit for the response to a statement that deletes. Series that lost their points but are still listed then
/// leave the index in the background.
const DELETE_WAIT: Duration = Duration::from_millis(30);

/// The time limit of one attempt of a request to a bucket: enough for 16 MiB over a slow link.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of cores at or above which two compactions run concurrently.
const CORES_MANY: usize = 8;

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

const ENV_PREFIX: &str = "HYPERBYTEDB__";

/// Loads the configuration.
///
/// # Errors
/// When the file cannot be read, or there are unknown keys, wrong types or invalid values. The error lists all of them.
pub fn load(file: Option<&Path>) -> Result<Config, ConfigError> {
    load_with_notes(file).map(|(config, _)| config)
}

/// Like [`load`], but also returns a warning for each key that has no effect in this version.
///
/// # Errors
/// Like [`load`].
pub fn load_with_notes(file: Option<&Path>) -> Result<(Config, Vec<String>), ConfigError> {
    let influxdb = InfluxDbSettings::load().map_err(|error| ConfigError(vec![error]))?;
    let mut given = Figment::from(Serialized::defaults(&influxdb.converted.ours));
    if let Some(file) = file {
        if !file.is_file() {
            let message = format!("--config: {} is not a readable file", file.display());
            return Err(ConfigError(vec![message]));
        }
        given = given.merge(Toml::file(file));
    }
    given = given.merge(Env::prefixed(ENV_PREFIX).split("__"));
    let mut mistakes = Vec::new();
    let given = check::known_keys(&given, &mut mistakes);
    if !mistakes.is_empty() {
        return Err(ConfigError(mistakes));
    }
    let mut notes = check::without_effect(&given);
    let config = typed::typed(&given).map_err(ConfigError)?;
    notes.extend(influxdb.notes(&config));
    check::values(&config, &mut mistakes);
    mistakes.extend(influxdb.unmet_restrictions(&config));
    if mistakes.is_empty() {
        Ok((config, notes))
    } else {
        Err(ConfigError(mistakes))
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
            "interval" => Sync::Interval(Duration::from_millis(self.wal.sync_interval_ms)),
            "off" => Sync::Off,
            _ => Sync::Always,
        };
        engine.cache_bytes_max = self.storage.cache_max_memory_mb << 20;
        engine.flush_bytes = self.flush.wal_size_threshold_mb << 20;
        engine.flush_age = Duration::from_secs(self.flush.interval_secs);
        engine.write_wait = Duration::from_millis(self.flush.wal_enqueue_timeout_ms);
        engine.delete_wait = DELETE_WAIT;
        engine.measurements_max = self.cardinality.max_measurements_per_database;
        engine.tag_values_max = self.cardinality.max_tag_values_per_measurement;
        engine.string_bytes_max = self.write.max_string_bytes;
        engine.widen_integers = self.write.widen_integers;
        engine.series_max = self.cardinality.max_series_per_database;
        engine.disk_free_bytes_min = self.storage.disk_min_free_mb << 20;
        engine.footer_bytes_max = self.query.footer_cache_mb << 20;
        engine.page_bytes_max = self.query.page_cache_mb << 20;
        engine.layout = FileLayout {
            partition_ns: match self.flush.time_bucket_duration.as_str() {
                "1h" => 3_600_000_000_000,
                _ => 86_400_000_000_000,
            },
            // Other nodes may send older points at any time.
            keep_versions: self.cluster.enabled,
        };
        engine.feed = self.cluster.enabled.then(|| FeedConfig {
            retain_bytes_max: self.cluster.feed_retain_max_mb << 20,
            retain_age_max: Duration::from_secs(self.cluster.feed_retain_max_age_secs),
            clock_bound_ms: self.cluster.max_clock_skew_ms,
            ..FeedConfig::default()
        });
        let compaction = &self.compaction;
        engine.compaction = CompactionConfig {
            enabled: compaction.enabled,
            interval: Duration::from_secs(compaction.interval_secs),
            files_min: compaction.min_files_to_compact,
            target_bytes: compaction.target_file_size_mb << 20,
            rest: Duration::from_secs(compaction.rest_secs),
            memory_bytes_max: compaction.memory_max_mb << 20,
            threads_max: match compaction.max_threads {
                0 => 1 + usize::from(cores() >= CORES_MANY),
                given => given,
            },
            bytes_per_second_max: compaction.max_mb_per_sec << 20,
        };
        engine.retention = RetentionConfig {
            enabled: self.retention.enabled,
            interval: check::duration(&self.retention.interval)
                .unwrap_or(RetentionConfig::default().interval),
        };
        engine
    }

    /// The settings of the bucket to which this node's files are mirrored, if there is one.
    #[must_use]
    pub fn mirror(&self) -> Option<MirrorSettings> {
        let keys = &self.storage.s3;
        // Each node of a cluster holds all data and numbers its files independently.
        let node = format!("node-{}", self.cluster.node_id);
        let prefix = match keys.prefix.trim_end_matches('/') {
            "" => node,
            prefix => format!("{prefix}/{node}"),
        };
        (self.storage.backend == "s3").then(|| MirrorSettings {
            bucket: self.bucket(&keys.bucket, &prefix),
            delete_after: check::duration(&keys.delete_after).unwrap_or_default(),
            upload_after: check::duration(&keys.upload_after).unwrap_or_default(),
            cache_bytes_max: keys.cache_max_mb << 20,
            meta_dir: self.storage.meta_dir.clone().into(),
        })
    }

    /// The settings for a bucket of the service in `storage.s3`, with the credentials from there.
    #[must_use]
    pub fn bucket(&self, bucket: &str, prefix: &str) -> BucketSettings {
        let keys = &self.storage.s3;
        BucketSettings {
            bucket: bucket.to_string(),
            prefix: match prefix.trim_end_matches('/') {
                "" => String::new(),
                prefix => format!("{prefix}/"),
            },
            region: keys.region.clone(),
            endpoint: keys.endpoint.clone(),
            addressing: match keys.addressing.as_str() {
                "host" => Addressing::Host,
                "path" => Addressing::Path,
                _ => Addressing::Usual,
            },
            has_checksums: match keys.checksums.as_str() {
                "on" => true,
                "off" => false,
                _ => keys.endpoint.is_empty(),
            },
            encryption: keys.sse.clone(),
            kms_key_id: keys.kms_key_id.clone(),
            access_key_id: keys.access_key_id.clone(),
            secret_access_key: keys.secret_access_key.clone(),
            ca_path: (!keys.ca_path.is_empty()).then(|| keys.ca_path.clone().into()),
            timeout: BUCKET_TIMEOUT,
        }
    }

    /// The settings of logging and tracing.
    #[must_use]
    pub fn tracing(&self) -> observability::tracing::Settings<'_> {
        observability::tracing::Settings {
            level: &self.logging.level,
            format: &self.logging.format,
            otlp_endpoint: &self.logging.otlp_endpoint,
            otlp_sample_ratio: self.logging.otlp_sample_ratio,
            service: "hyperbytedb",
            crates: &[
                "auth",
                "continuous_queries",
                "export_formats",
                "http_server",
                "hyperbytedb",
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
        let table = |config: &Self| toml::Table::try_from(config).unwrap_or_default();
        let (mut own, defaults) = (table(self), table(&Self::default()));
        keep_changed(&mut own, &defaults);
        toml::to_string_pretty(&own).unwrap_or_else(|error| format!("# {error}\n"))
    }

    /// The configuration as TOML.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string_pretty(self).unwrap_or_else(|error| format!("# {error}\n"))
    }
}

fn keep_changed(own: &mut toml::Table, defaults: &toml::Table) {
    own.retain(|key, value| match (value, defaults.get(key)) {
        (toml::Value::Table(own), Some(toml::Value::Table(defaults))) => {
            keep_changed(own, defaults);
            !own.is_empty()
        }
        (value, default) => Some(&*value) != default,
    });
}

#[cfg(test)]
mod tests;
