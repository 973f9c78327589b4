//! Modules of the crate may depend on each other in one direction only. Cargo cannot check that within a crate, so this
//! test reads the `use` lines.

// A test that cannot continue has failed.
#![allow(clippy::unwrap_used)]

#[path = "../../../../tests/layer_rules/mod.rs"]
mod layer_rules;

use std::path::Path;

use layer_rules::LayerRules;

/// The layers, lowest first. A module may use only modules of lower layers.
const LEVELS: &[&[&str]] = &[
    &[
        "clock",
        "config",
        "disk",
        "faults",
        "error",
        "ids",
        "long_work",
        "simd",
        "metrics",
        "series",
    ],
    &["kv", "lock", "rows", "worker"],
    &["ballast", "catalog", "files", "memtable", "secured", "wal"],
    &["digest", "parquet", "permanent_files", "table"],
    &["summary"],
    &["read", "state"],
    &["file_records", "flush_plan"],
    &[
        "compaction",
        "ddl",
        "flush",
        "orphans",
        "purge",
        "quarantine",
        "write",
    ],
    &["anti_entropy", "inspect", "retention", "scrub", "summarize"],
    &["damage", "migration"],
    &["correction", "merging"],
    &["engine"],
    &["backup"],
    &["formats"],
];

/// Dependencies that are allowed within a layer or on a higher one, for these reasons:
/// - File handles contain catalog entries, and paths contain catalog names.
/// - The catalog stores the watermarks of other WALs.
/// - Errors contain versions and describe full disks.
/// - The result of a free-space check expires with time.
/// - The layout of a file depends on its versions.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("config", "clock"),
    ("disk", "clock"),
    ("files", "catalog"),
    ("catalog", "wal"),
    ("error", "clock"),
    ("error", "disk"),
];

#[test]
fn modules_depend_only_on_lower_layers() {
    let rules = LayerRules {
        levels: LEVELS,
        exceptions: EXCEPTIONS,
        top: &["lib"],
        tests: &["tests"],
    };
    let violations = rules.violations(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert!(violations.is_empty(), "{violations:#?}");
}
