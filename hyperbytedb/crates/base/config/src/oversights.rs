//! Warns of valid settings that are unlikely to do what their author meant.

use super::Config;
use super::repeated::{REPEATED_SECTIONS, instance_path, split_instances};
use super::sources::Settings;

/// A warning for each feature that is configured, but off by default. One that a setting turns off gets none.
pub fn missing_switch_warnings(config: &Config, settings: &Settings) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut require = |key: &str, switch: &str, value: &str| {
        if !settings.contains(switch) {
            warnings.push(format!("{key}: has no effect without {switch} = {value}"));
        }
    };

    if !config.storage.s3.bucket.is_empty() && config.iceberg.bucket_and_prefix().is_none() {
        require("storage.s3.bucket", "storage.backend", "\"s3\"");
    }
    if !config.cluster.peers.is_empty() {
        require("cluster.peers", "cluster.enabled", "true");
    }
    if config.rate_limit.max_requests_per_second > 0 {
        require(
            "rate_limit.max_requests_per_second",
            "rate_limit.enabled",
            "true",
        );
    }

    for section in REPEATED_SECTIONS {
        for (index, instance) in split_instances(&settings.all[section]).iter().enumerate() {
            // InfluxDB's default file has an empty section for each listener.
            if instance.as_object().is_some_and(|keys| !keys.is_empty()) {
                let path = instance_path(section, index);
                require(&path, &format!("{path}.enabled"), "true");
            }
        }
    }
    warnings
}

/// A warning for each directory that begins with `~`. Expanding it would separate an existing node from its data.
pub fn tilde_warnings(config: &Config) -> Vec<String> {
    let storage = &config.storage;
    let cluster = &config.cluster;
    let directories = [
        ("storage.data_dir", &storage.data_dir),
        ("storage.wal_dir", &storage.wal_dir),
        ("storage.meta_dir", &storage.meta_dir),
        ("cluster.socket_dir", &cluster.socket_dir),
        ("cluster.replicator_dir", &cluster.replicator_dir),
        ("cluster.replication_log_dir", &cluster.replication_log_dir),
        ("cluster.raft_dir", &cluster.raft_dir),
        ("iceberg.location", &config.iceberg.location),
    ];

    directories
        .into_iter()
        .filter(|(_, directory)| directory.starts_with('~'))
        .map(|(key, directory)| {
            format!(
                "{key}: ~ is not expanded, so this is ./{directory} in the working directory; write the full path, \
                 and move any files there while the node is stopped"
            )
        })
        .collect()
}
