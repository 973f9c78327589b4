//! Keys that existing configuration files may contain but that have no effect in this version. They are accepted so
//! that such files still load, and reported so that nobody relies on them. A setting that promises protection or
//! redundancy is rejected instead if it is enabled.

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

pub fn is_ignored(key: &str) -> bool {
    ignored_keys().any(|ignored| ignored == key)
}
