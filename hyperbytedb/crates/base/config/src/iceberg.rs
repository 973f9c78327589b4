//! The keys for Iceberg tables.

use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use proto::section;
use serde::{Deserialize, Serialize};

use super::duration::DurationSetting;
use super::keys::Config;

section! {
    /// [Iceberg tables](iceberg.md) for other query engines. Give every node of a cluster the same values.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    pub struct Iceberg {
        /// Where the tables are stored: a directory or `s3://BUCKET/PREFIX`. The endpoint and credentials of an S3
        /// bucket come from `storage.s3`. All nodes of a cluster must see the same files there. Under systemd, a
        /// directory outside `/var/lib/hyperbytedb` needs `ReadWritePaths`. Empty = off.
        pub location: String = String::new(),
        /// Time between the starts of two exports. `0s` = export only on request, and serve the catalog.
        pub interval: DurationSetting = "1h".into(),
        /// How long replaced files and snapshots stay, for the sake of queries that are still reading them.
        pub keep: DurationSetting = "1d".into(),
        /// The databases to export. Empty = all except `_internal` and `_dashboards`. In the environment variable,
        /// separate entries with commas.
        pub databases: Vec<String> = Vec::new(),
    }
}

const MIN_INTERVAL: Duration = Duration::from_millis(100);

impl Iceberg {
    /// The time between two exports, unless they run only on request.
    #[must_use]
    pub fn export_interval(&self) -> Option<Duration> {
        self.interval.positive()
    }

    /// The bucket and the prefix, unless the location is a directory.
    pub(crate) fn bucket_and_prefix(&self) -> Option<(&str, &str)> {
        let path = self.location.strip_prefix("s3://")?;
        Some(path.split_once('/').unwrap_or((path, "")))
    }
}

/// Checks the section. The syntax of the location is checked by the code that opens it.
pub fn check_iceberg(config: &Config, check: &mut impl FnMut(bool, String)) {
    let section = &config.iceberg;
    check(
        section
            .interval
            .non_negative()
            .is_some_and(|interval| interval.is_zero() || interval >= MIN_INTERVAL),
        format!(
            "iceberg.interval: {:?} is neither 0s nor a duration of at least 100ms, such as 1h",
            section.interval
        ),
    );
    check(
        section.keep.non_negative().is_some(),
        format!(
            "iceberg.keep: {:?} is not a duration such as 1d",
            section.keep
        ),
    );
    check(
        !section.databases.iter().any(String::is_empty),
        "iceberg.databases: a name is empty".into(),
    );
    if let Some(other) = find_overlap(config) {
        let location = &section.location;
        check(
            false,
            format!("iceberg.location: {location:?} overlaps {other}; choose a separate location"),
        );
    }
}

/// Names the node's own storage that contains the location or lies inside it. Each side removes files that it does not
/// know, so they must stay apart.
fn find_overlap(config: &Config) -> Option<&'static str> {
    let section = &config.iceberg;
    let storage = &config.storage;
    if let Some((bucket, prefix)) = section.bucket_and_prefix() {
        let is_mirrored = storage.backend == "s3" && storage.s3.bucket == bucket;
        return (is_mirrored && overlaps_mirror(prefix, &storage.s3.prefix))
            .then_some("the mirror below storage.s3.prefix");
    }
    let location = resolve(&section.location)?;
    let directories = [
        ("cluster.replicator_dir", &config.cluster.replicator_dir),
        ("storage.data_dir", &storage.data_dir),
        ("storage.wal_dir", &storage.wal_dir),
        ("storage.meta_dir", &storage.meta_dir),
    ];
    directories.into_iter().find_map(|(key, directory)| {
        let directory = resolve(directory)?;
        (location.starts_with(&directory) || directory.starts_with(&location)).then_some(key)
    })
}

/// Returns true if a prefix contains the mirror of any node, or lies inside one.
fn overlaps_mirror(prefix: &str, mirror_prefix: &str) -> bool {
    let prefix = Path::new(prefix);
    let mirror_prefix = Path::new(mirror_prefix);
    let is_node_directory = |below: &Path| {
        let name = below.iter().next().and_then(|name| name.to_str());
        let id = name.and_then(|name| name.strip_prefix("node-"));
        id.is_some_and(|id| id.parse::<u16>().is_ok())
    };
    mirror_prefix.starts_with(prefix)
        || prefix
            .strip_prefix(mirror_prefix)
            .is_ok_and(is_node_directory)
}

/// The absolute path without links and `..`, even if it does not exist yet. `None` for an empty path.
fn resolve(path: &str) -> Option<PathBuf> {
    let mut resolved = PathBuf::new();
    for component in std::path::absolute(path).ok()?.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
            resolved = resolved.canonicalize().unwrap_or(resolved);
        }
    }
    Some(resolved)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(config: &Config) -> Vec<String> {
        let mut errors = Vec::new();
        crate::validate::check_values(config, &mut errors);
        errors
    }

    #[test]
    fn invalid_durations_are_reported_with_their_keys() {
        let mut config = Config::default();
        for (interval, is_valid) in [("0", true), ("0s", true), ("1ms", false), ("soon", false)] {
            config.iceberg.interval = interval.into();
            assert_eq!(errors(&config).is_empty(), is_valid, "{interval}");
        }
        config.iceberg.keep = "-1d".into();
        let errors = errors(&config);
        assert!(errors[0].starts_with("iceberg.interval: "), "{errors:?}");
        assert!(errors[1].starts_with("iceberg.keep: "), "{errors:?}");
    }

    #[test]
    fn directory_must_not_overlap_those_of_the_node() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name).display().to_string();
        std::fs::create_dir_all(path("node/wal")).unwrap();
        std::os::unix::fs::symlink(path("node/wal"), path("link")).unwrap();
        let mut config = Config::default();
        config.storage.wal_dir = path("node/wal");
        for (location, overlaps) in [
            ("node", true),
            ("node/wal/", true),
            ("node/wal/tables", true),
            ("missing/../node/wal", true),
            ("link/tables", true),
            ("node/wallet", false),
        ] {
            config.iceberg.location = path(location);
            let expected = overlaps.then_some("storage.wal_dir");
            assert_eq!(find_overlap(&config), expected, "{location}");
        }
    }

    #[test]
    fn prefix_must_not_overlap_the_mirror_of_any_node() {
        for (prefix, mirror_prefix, overlaps) in [
            ("", "", true),
            ("", "a", true),
            ("a/", "a", true),
            ("a/node-7/tables", "a/", true),
            ("node-1", "", true),
            ("tables", "", false),
            ("a/tables", "a", false),
            ("ab", "a", false),
        ] {
            let actual = overlaps_mirror(prefix, mirror_prefix);
            assert_eq!(actual, overlaps, "{prefix} and {mirror_prefix}");
        }
    }

    #[test]
    fn bucket_location_needs_valid_access_keys_but_no_mirror_bucket() {
        let mut config = Config::default();
        config.iceberg.location = "s3://tables".into();
        assert_eq!(errors(&config), [""; 0]);
        config.storage.s3.endpoint = "nowhere".into();
        assert!(errors(&config)[0].starts_with("storage.s3.endpoint: "));
    }
}
