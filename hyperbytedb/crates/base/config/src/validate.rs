//! Validates a configuration.

use std::time::Duration;

use observability::secrets::redact_url;
use observability::tracing::{check_endpoint, check_level};

use super::keys::{Config, ContinuousQueries, S3, Subscriptions};
use super::{http, iceberg, limits, listeners, notifications};
use proto::config::SecuritySettings;

/// The maximum number of statement summary entries, each of which takes at most a few KiB.
const MAX_SUMMARY_ENTRIES: usize = 100_000;

impl Config {
    /// Settings of other sections that a cluster depends on.
    #[must_use]
    pub fn security_settings(&self) -> SecuritySettings {
        SecuritySettings {
            auth_enabled: self.auth.enabled,
            tls_enabled: self.server.tls_enabled,
            has_client_ca: !self.server.tls_client_ca_path.is_empty(),
        }
    }
}

fn check_cluster(config: &Config, check: &mut impl FnMut(bool, String)) {
    let node_id = config.cluster.node_id;
    // Versions contain the node ID, even on a standalone node.
    check(
        config.cluster.enabled || (1..1024).contains(&node_id),
        "cluster.node_id: must be 1 to 1023".into(),
    );
    let errors = config.cluster.validate(config.security_settings());
    for error in errors.into_iter().chain(config.hinted_handoff.validate()) {
        check(false, error);
    }
}

fn check_subscriptions(section: &Subscriptions, check: &mut impl FnMut(bool, String)) {
    check(
        (1..=65_536).contains(&section.buffer_max_mb),
        "subscriptions.buffer_max_mb: must be 1 to 65536".into(),
    );
    for (key, value) in [
        ("buffer_max_age", &section.buffer_max_age),
        ("timeout", &section.timeout),
    ] {
        check(
            value.positive().is_some(),
            format!("subscriptions.{key}: {value:?} is not a duration such as 30s"),
        );
    }
}

fn check_continuous_queries(section: &ContinuousQueries, check: &mut impl FnMut(bool, String)) {
    let run_interval = section.run_interval.positive();
    check(
        run_interval.is_some_and(|interval| interval >= Duration::from_millis(100)),
        format!(
            "continuous_queries.run_interval: {:?} is not a duration of at least 100ms, such as 10s",
            section.run_interval
        ),
    );
    check(
        section.timeout.is_valid_with_unit(),
        format!(
            "continuous_queries.timeout: {:?} is not a duration such as 10m (0s = no limit)",
            section.timeout
        ),
    );
    let min_catch_up = run_interval.unwrap_or_default().saturating_mul(2);
    check(
        section
            .catch_up_max
            .positive()
            .is_some_and(|catch_up| catch_up >= min_catch_up),
        format!(
            "continuous_queries.catch_up_max: {:?} is not a duration of at least twice \
             continuous_queries.run_interval",
            section.catch_up_max
        ),
    );
    check(
        (1..=64).contains(&section.max_concurrent),
        "continuous_queries.max_concurrent: must be 1 to 64".into(),
    );
}

/// Checks the settings for metrics, logs and traces.
fn check_observability(config: &Config, check: &mut impl FnMut(bool, String)) {
    let summary = &config.statement_summary;
    check(
        !summary.enabled || (1..=MAX_SUMMARY_ENTRIES).contains(&summary.max_entries),
        format!("statement_summary.max_entries: must be 1 to {MAX_SUMMARY_ENTRIES}"),
    );
    let logging = &config.logging;
    if let Err(error) = check_level(&logging.level) {
        check(false, format!("logging.level: {error}"));
    }
    if !logging.otlp_endpoint.is_empty()
        && let Err(error) = check_endpoint(&logging.otlp_endpoint)
    {
        check(false, format!("logging.otlp_endpoint: {error}"));
    }
    check(
        (0.0..=1.0).contains(&logging.otlp_sample_ratio),
        "logging.otlp_sample_ratio: must be 0 to 1".into(),
    );
}

fn check_s3(section: &S3, check: &mut impl FnMut(bool, String)) {
    check(
        section.endpoint.is_empty() || url::Url::parse(&section.endpoint).is_ok(),
        format!(
            "storage.s3.endpoint: {:?} is not a URL",
            redact_url(&section.endpoint)
        ),
    );
    check(
        section.access_key_id.is_empty() == section.secret_access_key.is_empty(),
        "storage.s3.access_key_id and storage.s3.secret_access_key: set both or neither".into(),
    );

    for (name, text, allowed) in [
        (
            "addressing",
            &section.addressing,
            &["auto", "host", "path"][..],
        ),
        ("checksums", &section.checksums, &["auto", "on", "off"]),
        ("sse", &section.sse, &["", "AES256", "aws:kms"]),
    ] {
        check(
            allowed.contains(&text.as_str()),
            format!(
                "storage.s3.{name}: {text:?} is not one of {}",
                allowed.join(", ")
            ),
        );
    }
    check(
        section.kms_key_id.is_empty() || section.sse == "aws:kms",
        "storage.s3.kms_key_id: needs storage.s3.sse = \"aws:kms\"".into(),
    );

    for (name, delay) in [
        ("delete_after", &section.delete_after),
        ("upload_after", &section.upload_after),
    ] {
        check(
            delay.is_valid_with_unit(),
            format!("storage.s3.{name}: {delay:?} is not a duration"),
        );
    }
}

/// Checks the settings for storage, the WAL, compaction and retention.
fn check_storage(config: &Config, check: &mut impl FnMut(bool, String)) {
    let storage = &config.storage;
    check(
        ["local", "s3"].contains(&storage.backend.as_str()),
        format!(
            "storage.backend: {:?} is neither local nor s3",
            storage.backend
        ),
    );
    let is_mirrored = storage.backend == "s3";
    check(
        !is_mirrored || !storage.s3.bucket.is_empty(),
        "storage.s3.bucket: must name a bucket".into(),
    );
    if is_mirrored || config.iceberg.bucket_and_prefix().is_some() {
        check_s3(&storage.s3, check);
    }

    for (key, value) in [
        ("data_dir", &storage.data_dir),
        ("wal_dir", &storage.wal_dir),
        ("meta_dir", &storage.meta_dir),
    ] {
        check(
            !value.is_empty(),
            format!("storage.{key}: must name a directory"),
        );
    }
    check(
        !storage.data_dir.contains(['{', '}', '*', '?']),
        "storage.data_dir: must not contain { } * or ?, which the query engine treats as patterns"
            .into(),
    );
    check(
        storage.wal_dir != storage.meta_dir,
        "storage.wal_dir: must differ from storage.meta_dir".into(),
    );

    check(
        ["always", "interval", "off"].contains(&config.wal.sync.as_str()),
        format!(
            "wal.sync: {:?} is not one of always, interval, off",
            config.wal.sync
        ),
    );
    check(
        config.wal.sync_interval_ms > 0,
        "wal.sync_interval_ms: must be above 0".into(),
    );

    check(
        config.compaction.interval_secs > 0,
        "compaction.interval_secs: must be above 0".into(),
    );
    check(
        config.compaction.min_files_to_compact != 1,
        "compaction.min_files_to_compact: must be 2 or more, or 0".into(),
    );
    check(
        (1..=1 << 20).contains(&config.compaction.target_file_size_mb),
        "compaction.target_file_size_mb: must be 1 to 1048576".into(),
    );
    check(
        (16..=1 << 20).contains(&config.compaction.memory_max_mb),
        "compaction.memory_max_mb: must be 16 to 1048576".into(),
    );
    check(
        config.compaction.max_threads <= 64,
        "compaction.max_threads: must be 0 to 64".into(),
    );

    check(
        config.retention.interval.positive().is_some(),
        format!(
            "retention.interval: {:?} is not a duration such as 30m",
            config.retention.interval
        ),
    );
}

fn check_flush(config: &Config, check: &mut impl FnMut(bool, String)) {
    check(
        config.flush.wal_size_threshold_mb <= config.storage.cache_max_memory_mb,
        "flush.wal_size_threshold_mb: must not be above storage.cache_max_memory_mb".into(),
    );
    check(
        config.flush.max_interval_secs >= config.flush.interval_secs,
        format!(
            "flush.max_interval_secs: must not be below flush.interval_secs, which is {}",
            config.flush.interval_secs
        ),
    );
    check(
        ["1h", "1d"].contains(&config.flush.time_bucket_duration.as_str()),
        format!(
            "flush.time_bucket_duration: {:?} is neither 1h nor 1d",
            config.flush.time_bucket_duration
        ),
    );
}

/// Checks the limits of queries.
fn check_query(config: &Config, check: &mut impl FnMut(bool, String)) {
    check(
        config.query.memory_max_mb > 0,
        "query.memory_max_mb: must be above 0".into(),
    );
    check(
        (1..=128).contains(&config.chdb.pool_size),
        "chdb.pool_size: must be 1 to 128".into(),
    );
}

/// Reports values that are invalid or that this version does not support.
pub fn check_values(config: &Config, errors: &mut Vec<String>) {
    let mut check = |is_valid: bool, message: String| {
        if !is_valid {
            errors.push(message);
        }
    };
    let server = &config.server;
    check(
        server.bind_address.parse::<std::net::IpAddr>().is_ok(),
        format!(
            "server.bind_address: {:?} is not an IP address",
            server.bind_address
        ),
    );
    check(
        server.max_body_size_bytes > 0,
        "server.max_body_size_bytes: must be above 0".into(),
    );
    limits::check_limits(config, &mut check);
    http::check_http(config, &mut check);
    listeners::check_listeners(config, &mut check);
    check_subscriptions(&config.subscriptions, &mut check);
    notifications::check_notifications(config, &mut check);
    check_continuous_queries(&config.continuous_queries, &mut check);
    check_storage(config, &mut check);
    check_flush(config, &mut check);
    check_query(config, &mut check);
    config.sql.check(&mut check);
    iceberg::check_iceberg(config, &mut check);
    check_cluster(config, &mut check);
    check_observability(config, &mut check);
    check(
        ["text", "json"].contains(&config.logging.format.as_str()),
        format!(
            "logging.format: {:?} is neither text nor json",
            config.logging.format
        ),
    );
}
