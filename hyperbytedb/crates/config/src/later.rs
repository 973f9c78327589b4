//! Keys that existing configuration files may hold and that have
//! no effect in this version. They are taken, so that such a file can be used as it is,
//! and reported, so that nobody relies on them; switches that promise protection or
//! redundancy are refused when they are on.

/// Where keys without effect begin: whole sections end with a dot.
pub const WITHOUT_EFFECT: &[&str] = &[
    "flush.max_points_per_batch",
    "flush.wal_batch_size",
    "flush.wal_batch_delay_us",
    "chdb.session_data_path",
];
