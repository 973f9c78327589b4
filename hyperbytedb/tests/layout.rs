//! Checks that the modules of the server depend on each other in one direction only, and that the crates below it do
//! not depend on it. Cargo cannot enforce this within a crate, so this test reads the `use` lines.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]

mod arrows;

use std::fs;
use std::path::Path;

use arrows::Arrows;

/// From bottom to top: a module may use those in earlier rows.
const PROCESS: &[&[&str]] = &[&["http"], &["app"]];

/// The same for the crate `node`.
const NODE: &[&[&str]] = &[
    &["http_client", "labelled", "outlive"],
    &["cardinality", "export", "layers", "worker"],
    &["auth", "feed", "memory", "mirror", "server"],
    &["migration", "summary"],
    &["monitor"],
    &["subscriber"],
    &["write"],
    &["statements"],
    &["prometheus"],
    &["continuous", "first_start"],
    &["udp"],
    &["config"],
];

#[test]
fn folders_use_what_stands_below_them() {
    for (source, levels) in [("src", PROCESS), ("crates/node/src", NODE)] {
        let arrows = Arrows {
            levels,
            exceptions: &[],
            top: &["cli", "lib", "main"],
            tests: &["tests", "authorize_tests", "cost"],
        };
        let wrong = arrows.wrong(&Path::new(env!("CARGO_MANIFEST_DIR")).join(source));
        assert!(wrong.is_empty(), "{wrong:#?}");
    }
}

/// The crates of this workspace that each crate below the server may use.
const CRATES: [(&str, &[&str]); 10] = [
    ("chdb", &[]),
    ("influxdb-files", &[]),
    ("influxql", &[]),
    ("points", &[]),
    ("compare", &["influxql"]),
    ("file-formats", &["points"]),
    ("storage", &["points"]),
    ("query", &["chdb", "influxql", "points", "storage"]),
    (
        "node",
        &[
            "bucket",
            "chdb",
            "influxql",
            "observability",
            "points",
            "query",
            "storage",
        ],
    ),
    (
        "commands",
        &[
            "bucket",
            "compare",
            "file-formats",
            "influxdb-files",
            "influxql",
            "node",
            "points",
            "storage",
        ],
    ),
];

#[test]
fn crates_use_what_stands_below_them() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates");
    let ours = ["bucket", "chdb", "commands", "hyperbytedb", "influxql"];
    let ours = ours
        .into_iter()
        .chain(["compare", "node", "observability", "points"]);
    let ours = ours.chain(["file-formats", "influxdb-files", "query", "storage"]);
    for (name, allowed) in CRATES {
        let manifest = fs::read_to_string(crates.join(name).join("Cargo.toml")).unwrap();
        let dependencies = manifest.split("[dependencies]").nth(1).unwrap();
        let dependencies = dependencies.split("\n[").next().unwrap();
        for used in ours.clone() {
            let is_used = dependencies
                .lines()
                .any(|line| line.split(['.', ' ']).next() == Some(used));
            assert!(!is_used || allowed.contains(&used), "{name} uses {used}");
        }
    }
}
