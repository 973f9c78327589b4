//! Checks that the modules of the crate depend on each other in one direction only. Cargo cannot enforce that within a
//! crate, so this test reads the `use` lines.

// Tests may panic.
#![allow(clippy::unwrap_used)]

#[path = "../../../tests/layer_rules/mod.rs"]
mod layer_rules;

use std::fs;
use std::path::Path;

use layer_rules::LayerRules;

/// The modules, from the lowest level up. A module may use only modules in earlier rows.
const LEVELS: &[&[&str]] = &[
    &["distinct", "kind", "metrics", "zone"],
    &["error", "scan_stats"],
    &["scan_budget"],
    &["context"],
    &["memory_budget", "scan"],
    &["shard", "window"],
    &["expression"],
    &["schema"],
    &["blocks", "output", "plan", "read"],
    &["aggregate", "encode", "show"],
    &["transform"],
    &["select"],
    &["execute"],
];

#[test]
fn modules_depend_only_on_lower_levels() {
    let rules = LayerRules {
        levels: LEVELS,
        exceptions: &[],
        top: &["lib"],
        tests: &["tests"],
    };
    let violations = rules.violations(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert!(violations.is_empty(), "{violations:#?}");
}

/// The executors do not depend on each other; only the module that chooses between them imports both.
#[test]
fn executors_do_not_import_each_other() {
    let read = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/read");
    for (executor, other) in [("direct", "clickhouse"), ("clickhouse", "direct")] {
        for entry in fs::read_dir(read.join(executor)).unwrap() {
            let path = entry.unwrap().path();
            if path.is_file() {
                let text = fs::read_to_string(&path).unwrap();
                let imports_other = text.contains(&format!("{other}::"));
                assert!(!imports_other, "{} uses {other}", path.display());
            }
        }
    }
}
