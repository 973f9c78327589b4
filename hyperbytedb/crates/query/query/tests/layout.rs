//! Checks that the modules of the crate depend on each other in one direction only. Cargo cannot enforce that within a
//! crate, so this test reads the `use` lines.

// Tests may panic.
#![allow(clippy::unwrap_used)]

#[path = "../../../../tests/layer_rules/mod.rs"]
mod layer_rules;

use std::path::Path;

use layer_rules::LayerRules;

/// The modules, from the lowest level up. A module may use only modules in earlier rows.
const LEVELS: &[&[&str]] = &[
    &["distinct", "exact_sum", "kind", "system_names"],
    &["error", "scan_stats"],
    &["scan_budget"],
    &["context"],
    &["window"],
    &["memory_budget", "scan"],
    &["shard"],
    &["expression"],
    &["schema", "slices"],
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
