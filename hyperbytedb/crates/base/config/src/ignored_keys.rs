//! Keys that existing configuration files may contain but that have no effect in this version. They are accepted so
//! that such files still load, and reported so that nobody relies on them. A setting that promises protection or
//! redundancy is rejected instead if it is enabled.

/// The keys that have no effect. An entry that ends with a dot covers a whole section.
pub const IGNORED_KEYS: &[&str] = &[
    "flush.max_points_per_batch",
    "flush.wal_batch_size",
    "flush.wal_batch_delay_us",
    "query.executor",
    "chdb.session_data_path",
];
