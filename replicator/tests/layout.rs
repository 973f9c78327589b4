//! Checks that dependencies between the crate's modules go one way only. Cargo cannot enforce this within a crate,
//! so the test reads the `use` lines.

// In a test, a panic is a failure.
#![allow(clippy::unwrap_used)]

#[path = "../../hyperbytedb/tests/layer_rules/mod.rs"]
mod layer_rules;

use std::path::Path;

use layer_rules::LayerRules;

/// The layers, lowest first. A module may use only the modules of earlier rows.
const LEVELS: &[&[&str]] = &[
    &[
        "blocking",
        "boxed",
        "clock",
        "config",
        "last_runs",
        "random",
        "rocks",
        "sockets",
    ],
    &["database", "replication"],
    &["hints", "peer", "raft"],
    &["node"],
    &["heartbeat"],
    &["status"],
    &["database_monitor"],
    &["schema"],
    &["anti_entropy", "cluster", "wal_reader"],
    &["lifecycle", "outbound"],
    &["server"],
];

#[test]
fn modules_depend_only_on_lower_layers() {
    let rules = LayerRules {
        levels: LEVELS,
        exceptions: &[],
        top: &["app", "lib", "main"],
        tests: &["tests"],
    };
    let violations = rules.violations(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert!(violations.is_empty(), "{violations:#?}");
}
