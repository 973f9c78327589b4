//! Keys that existing configuration files may contain but that have no effect in this version. They are accepted so
//! that such files still load, and reported so that nobody relies on them. A setting that promises protection or
//! redundancy is rejected instead if it is enabled.

use serde_json::Value;

/// Those of the sections that the replicator does not read.
const IGNORED_KEYS: &[&str] = &[
    "flush.max_points_per_batch",
    "flush.wal_batch_size",
    "flush.wal_batch_delay_us",
    "query.executor",
    "chdb.session_data_path",
];

/// All keys that have no effect.
pub fn ignored_keys() -> impl Iterator<Item = &'static str> {
    IGNORED_KEYS
        .iter()
        .chain(proto::config::IGNORED_KEYS)
        .copied()
}

/// Removes these keys from the settings, and returns those that were set, in alphabetical order.
pub fn remove_ignored_keys(settings: &mut Value) -> Vec<&'static str> {
    let mut remove = |key: &str| {
        let (section, name) = key.split_once('.')?;
        settings.get_mut(section)?.as_object_mut()?.remove(name)
    };
    let mut removed: Vec<_> = ignored_keys().filter(|key| remove(key).is_some()).collect();
    removed.sort_unstable();
    removed
}
