//! Validates a configuration.

use std::net::SocketAddr;
use std::time::Duration;

use figment::Figment;
use figment::providers::Serialized;
use figment::value::{Dict, Value};
use points::line_protocol::Precision;

use observability::secrets::redact_url;
use observability::tracing::{check_endpoint, check_level};

use super::keys::{Config, ContinuousQueries, S3, Subscriptions, Udp};
use super::later::WITHOUT_EFFECT;
use super::limits;
use proto::config::Surroundings;

/// The maximum number of statement summary entries, each of which takes at most a few KiB.
const SUMMARY_ENTRIES_MAX: usize = 100_000;

/// Returns the settings that have a known key and the right type, and reports the others as errors.
pub fn known_keys(given: &Figment, mistakes: &mut Vec<String>) -> Dict {
    let read = |figment: &Figment, mistakes: &mut Vec<String>| match figment.extract::<Dict>() {
        Ok(dict) => dict,
        Err(errors) => {
            mistakes.extend(errors.into_iter().map(|error| error.to_string()));
            Dict::new()
        }
    };
    let defaults = Serialized::defaults(serde_json::json!(Config::default()));
    let known = read(&Figment::from(defaults), mistakes);
    let given = read(given, mistakes);
    fitting(&known, given, "", mistakes)
}

fn fitting(known: &Dict, given: Dict, prefix: &str, mistakes: &mut Vec<String>) -> Dict {
    let mut kept = Dict::new();
    for (key, value) in given {
        let path = format!("{prefix}{key}");
        let Some(default) = known.get(&key) else {
            let hint = nearest(known, &key)
                .map(|name| format!("; did you mean {prefix}{name}?"))
                .unwrap_or_default();
            mistakes.push(format!("{path}: unknown key{hint}"));
            continue;
        };
        match (default, value) {
            (Value::Dict(_, known), Value::Dict(tag, given)) => {
                let inner = fitting(known, given, &format!("{path}."), mistakes);
                kept.insert(key, Value::Dict(tag, inner));
            }
            // Environment variables are not quoted, so a number may be meant as a string.
            (Value::String(tag, _), Value::Num(_, number)) => {
                let text = number
                    .to_i128()
                    .map_or_else(|| format!("{number:?}"), |n| n.to_string());
                kept.insert(key, Value::String(*tag, text));
            }
            (Value::String(tag, _), Value::Bool(_, flag)) => {
                kept.insert(key, Value::String(*tag, flag.to_string()));
            }
            (Value::Array(tag, _), Value::String(_, text)) => {
                let entries = text.split(',').map(str::trim);
                let entries = entries.filter(|entry| !entry.is_empty()).map(Value::from);
                kept.insert(key, Value::Array(*tag, entries.collect()));
            }
            (default, value) if kind(default) == kind(&value) => {
                kept.insert(key, value);
            }
            (default, value) => mistakes.push(format!(
                "{path}: expected {}, found {}",
                kind(default),
                kind(&value)
            )),
        }
    }
    kept
}

/// A warning for each configured key that this version accepts but ignores.
pub fn without_effect(given: &Dict) -> Vec<String> {
    fn paths(given: &Dict, prefix: &str, found: &mut Vec<String>) {
        for (key, value) in given {
            let path = format!("{prefix}{key}");
            match value {
                Value::Dict(_, inner) => paths(inner, &format!("{path}."), found),
                _ => found.push(path),
            }
        }
    }
    let mut found = Vec::new();
    paths(given, "", &mut found);
    let is_idle = |path: &String| {
        let of_cluster = proto::config::WITHOUT_EFFECT.iter();
        WITHOUT_EFFECT
            .iter()
            .chain(of_cluster)
            .any(|idle| match idle.strip_suffix('.') {
                Some(_) => path.starts_with(idle),
                None => path == idle,
            })
    };
    let note = |path: String| format!("{path}: has no effect in this version");
    found.into_iter().filter(is_idle).map(note).collect()
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::String(..) | Value::Char(..) => "text",
        Value::Bool(..) => "true or false",
        Value::Num(..) => "a number",
        Value::Dict(..) => "a section",
        Value::Array(..) => "a list",
        Value::Empty(..) => "nothing",
    }
}

/// The known key that shares most of its beginning or end with a mistyped one.
fn nearest<'a>(known: &'a Dict, key: &str) -> Option<&'a str> {
    let common = |name: &str| {
        let head = name
            .bytes()
            .zip(key.bytes())
            .take_while(|(a, b)| a == b)
            .count();
        let tail = name
            .bytes()
            .rev()
            .zip(key.bytes().rev())
            .take_while(|(a, b)| a == b)
            .count();
        head + tail
    };
    known
        .keys()
        .map(|name| (common(name), name.as_str()))
        .max()
        .filter(|(common, _)| *common >= 3)
        .map(|(_, name)| name)
}

/// Parses a positive duration in InfluxQL notation.
pub fn duration(text: &str) -> Option<Duration> {
    let nanoseconds = influxql::parse_duration(text).ok()?;
    let nanoseconds = u64::try_from(nanoseconds).ok().filter(|n| *n > 0)?;
    Some(Duration::from_nanos(nanoseconds))
}

fn cluster(config: &Config, check: &mut impl FnMut(bool, String)) {
    let node_id = config.cluster.node_id;
    // Versions contain the node ID on a standalone node, too.
    check(
        config.cluster.enabled || (1..1024).contains(&node_id),
        "cluster.node_id: must be 1 to 1023".into(),
    );
    let around = Surroundings {
        auth_enabled: config.auth.enabled,
        tls_enabled: config.server.tls_enabled,
        has_client_ca: !config.server.tls_client_ca_path.is_empty(),
    };
    let mistakes = config.cluster.mistakes(around);
    for mistake in mistakes.into_iter().chain(config.hinted_handoff.mistakes()) {
        check(false, mistake);
    }
}

fn udp(udp: &Udp, check: &mut impl FnMut(bool, String)) {
    check(
        udp.bind_address.parse::<SocketAddr>().is_ok(),
        format!(
            "udp.bind_address: {:?} is not an IP address with a port",
            udp.bind_address
        ),
    );
    check(
        !udp.database.is_empty(),
        "udp.database: must name a database".into(),
    );
    let precision = Precision::parse(&udp.precision);
    if let Err(error) = precision {
        check(false, format!("udp.precision: {error}"));
    }
    check(
        duration(&udp.batch_timeout).is_some(),
        format!(
            "udp.batch_timeout: {:?} is not a duration such as 1s",
            udp.batch_timeout
        ),
    );
    for (key, value) in [
        ("batch_size", udp.batch_size),
        ("batch_pending", udp.batch_pending),
    ] {
        check(value > 0, format!("udp.{key}: must be above 0"));
    }
}

fn subscriptions(keys: &Subscriptions, check: &mut impl FnMut(bool, String)) {
    check(
        (1..=65_536).contains(&keys.buffer_max_mb),
        "subscriptions.buffer_max_mb: must be 1 to 65536".into(),
    );
    for (key, value) in [
        ("buffer_max_age", &keys.buffer_max_age),
        ("timeout", &keys.timeout),
    ] {
        check(
            duration(value).is_some(),
            format!("subscriptions.{key}: {value:?} is not a duration such as 30s"),
        );
    }
}

fn continuous(keys: &ContinuousQueries, check: &mut impl FnMut(bool, String)) {
    let run_interval = duration(&keys.run_interval);
    check(
        run_interval.is_some_and(|every| every >= Duration::from_millis(100)),
        format!(
            "continuous_queries.run_interval: {:?} is not a duration of at least 100ms, such as 10s",
            keys.run_interval
        ),
    );
    check(
        influxql::parse_duration(&keys.timeout).is_ok_and(|timeout| timeout >= 0),
        format!(
            "continuous_queries.timeout: {:?} is not a duration such as 10m (0s = no limit)",
            keys.timeout
        ),
    );
    let least = run_interval.unwrap_or_default().saturating_mul(2);
    check(
        duration(&keys.catch_up_max).is_some_and(|longest| longest >= least),
        format!(
            "continuous_queries.catch_up_max: {:?} is not a duration of at least twice \
             continuous_queries.run_interval",
            keys.catch_up_max
        ),
    );
    check(
        (1..=64).contains(&keys.max_concurrent),
        "continuous_queries.max_concurrent: must be 1 to 64".into(),
    );
}

/// Checks the settings for metrics, logs and traces.
fn observe(config: &Config, check: &mut impl FnMut(bool, String)) {
    let summary = &config.statement_summary;
    check(
        !summary.enabled || (1..=SUMMARY_ENTRIES_MAX).contains(&summary.max_entries),
        format!("statement_summary.max_entries: must be 1 to {SUMMARY_ENTRIES_MAX}"),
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

fn s3(keys: &S3, check: &mut impl FnMut(bool, String)) {
    check(
        !keys.bucket.is_empty(),
        "storage.s3.bucket: must name a bucket".into(),
    );
    check(
        keys.endpoint.is_empty() || url::Url::parse(&keys.endpoint).is_ok(),
        format!(
            "storage.s3.endpoint: {:?} is not a URL",
            redact_url(&keys.endpoint)
        ),
    );
    check(
        keys.access_key_id.is_empty() == keys.secret_access_key.is_empty(),
        "storage.s3.access_key_id and storage.s3.secret_access_key: set both or neither".into(),
    );
    for (name, text, known) in [
        (
            "addressing",
            &keys.addressing,
            &["auto", "host", "path"][..],
        ),
        ("checksums", &keys.checksums, &["auto", "on", "off"]),
        ("sse", &keys.sse, &["", "AES256", "aws:kms"]),
    ] {
        check(
            known.contains(&text.as_str()),
            format!(
                "storage.s3.{name}: {text:?} is not one of {}",
                known.join(", ")
            ),
        );
    }
    check(
        keys.kms_key_id.is_empty() || keys.sse == "aws:kms",
        "storage.s3.kms_key_id: needs storage.s3.sse = \"aws:kms\"".into(),
    );
    for (name, text) in [
        ("delete_after", &keys.delete_after),
        ("upload_after", &keys.upload_after),
    ] {
        check(
            influxql::parse_duration(text).is_ok_and(|after| after >= 0),
            format!("storage.s3.{name}: {text:?} is not a duration"),
        );
    }
}

/// Checks the settings for storage, the WAL, compaction and retention.
fn storage(config: &Config, check: &mut impl FnMut(bool, String)) {
    let storage = &config.storage;
    check(
        ["local", "s3"].contains(&storage.backend.as_str()),
        format!(
            "storage.backend: {:?} is neither local nor s3",
            storage.backend
        ),
    );
    if storage.backend == "s3" {
        s3(&storage.s3, check);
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
        config.flush.wal_size_threshold_mb <= storage.cache_max_memory_mb,
        "flush.wal_size_threshold_mb: must not be above storage.cache_max_memory_mb".into(),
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
        config.compaction.min_files_to_compact >= 2,
        "compaction.min_files_to_compact: must be 2 or more".into(),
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
        duration(&config.retention.interval).is_some(),
        format!(
            "retention.interval: {:?} is not a duration such as 30m",
            config.retention.interval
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
fn query(config: &Config, check: &mut impl FnMut(bool, String)) {
    check(
        config.query.memory_max_mb > 0,
        "query.memory_max_mb: must be above 0".into(),
    );
    check(
        ["auto", "direct", "clickhouse"].contains(&config.query.executor.as_str()),
        format!(
            "query.executor: {:?} is not one of auto, direct, clickhouse",
            config.query.executor
        ),
    );
    check(
        (1..=128).contains(&config.chdb.pool_size),
        "chdb.pool_size: must be 1 to 128".into(),
    );
}

/// Reports values that are invalid or that this version does not support.
pub fn values(config: &Config, mistakes: &mut Vec<String>) {
    let mut check = |good: bool, message: String| {
        if !good {
            mistakes.push(message);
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
    limits::check(config, &mut check);
    check(
        !server.unix_socket_enabled || !server.unix_socket_path.is_empty(),
        "server.unix_socket_path: must name a file".into(),
    );
    udp(&config.udp, &mut check);
    subscriptions(&config.subscriptions, &mut check);
    continuous(&config.continuous_queries, &mut check);
    storage(config, &mut check);
    query(config, &mut check);
    cluster(config, &mut check);
    observe(config, &mut check);
    check(
        ["text", "json"].contains(&config.logging.format.as_str()),
        format!(
            "logging.format: {:?} is neither text nor json",
            config.logging.format
        ),
    );
}
