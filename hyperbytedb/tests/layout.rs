//! Checks that the modules of the server, and the crates of the workspace, depend on each other in one direction only.
//! Cargo cannot enforce this within a crate, so this test reads the `use` lines.

// A failed `unwrap` simply fails the test.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod build_rules;
mod layer_rules;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use layer_rules::LayerRules;

/// The layers, lowest first. A module may use the modules of earlier rows.
type Levels = &'static [&'static [&'static str]];

/// The module layers of each source directory.
const MODULES: &[(&str, Levels)] = &[
    ("src", &[&["http"], &["app"]]),
    (
        "src/http",
        &[
            &["common", "service"],
            &["route_table"],
            &[
                "client_writes",
                "console",
                "flux",
                "iceberg_catalog",
                "refused_changes",
                "replicate",
                "sql",
                "v1",
                "v2",
            ],
            &["admin", "promql", "proxied", "v3"],
            &["dispatch"],
            &["clickhouse", "layers"],
        ],
    ),
    (
        "src/http/common",
        &[
            &[
                "client",
                "cors",
                "format",
                "prometheus_path",
                "query_cost",
                "response",
            ],
            &["compress", "error"],
            &["gzip"],
            &["request"],
            &["retry", "target", "version"],
        ],
    ),
    (
        "crates/server/http-server/src",
        &[&["detach", "metric_cache"], &["layers"], &["server"]],
    ),
    (
        "crates/server/services/src",
        &[
            &[
                "cardinality",
                "clients",
                "huge_pages",
                "login_names",
                "securing",
                "statement_summary",
            ],
            &["monitor"],
            &["write"],
            &["statements"],
            &["organization"],
            &["memory", "prometheus"],
        ],
    ),
];

#[test]
fn modules_depend_only_on_lower_layers() {
    for &(source, levels) in MODULES {
        let rules = LayerRules {
            levels,
            exceptions: &[],
            top: &["cli", "lib", "main"],
            tests: &["tests", "cost"],
        };
        let violations = rules.violations(&Path::new(env!("CARGO_MANIFEST_DIR")).join(source));
        assert!(violations.is_empty(), "{violations:#?}");
    }
}

/// The folders of `crates/`, lowest first. A crate may use the crates of its own folder and of earlier ones.
const FOLDERS: [&str; 6] = ["formats", "base", "storage", "query", "server", "tools"];

/// The crates that are only useful to an executable, not to a core library.
const PROCESS_CRATES: [&str; 3] = ["daemon", "observability", "proto"];

/// Each library crate with the other libraries that it may use. The subcommand libraries (`client`, `import`,
/// `correct`, `migrate`, `commands`, `takeover`) and the server's libraries do not use each other.
#[rustfmt::skip]
const ALLOWED_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("flux", &["flux-syntax", "holt-winters", "points", "re2-syntax", "time-zones"]),
    ("dashboards", &["flux-syntax"]),
    ("flux-syntax", &[]),
    ("holt-winters", &[]),
    ("http-common", &[]),
    ("influxdb-conf", &[]),
    ("influxdb-files", &["influxdb-conf", "points"]),
    ("ownership", &[]),
    ("points", &[]),
    ("re2-syntax", &[]),
    ("s3", &[]),
    ("secured-marker", &[]),
    ("system-databases", &[]),
    ("time-zones", &[]),
    ("influxql", &["re2-syntax", "time-zones"]),
    ("correction-protocol", &["points"]),
    ("file-store", &["s3"]),
    ("doctor", &["flux", "flux-syntax", "influxql", "re2-syntax", "system-databases"]),
    ("file-formats", &["export-protocol", "points", "time-zones"]),
    ("listener-formats", &["points"]),
    ("storage", &["correction-protocol", "ownership", "points", "secured-marker", "system-databases"]),
    ("query", &["holt-winters", "influxql", "points", "re2-syntax", "storage", "time-zones"]),
    ("flux-reader", &["flux", "query", "storage"]),
    ("promql", &["re2-syntax"]),
    ("promql-reader", &["influxql", "points", "promql", "query", "storage"]),
    ("config", &["http-common", "influxdb-conf", "influxql", "listener-formats", "points", "secured-marker"]),
    ("storage-settings", &["config", "s3", "storage"]),
    ("export-protocol", &["points"]),
    ("export-formats", &["correction-protocol", "export-protocol", "influxql", "points", "storage"]),
    ("api-types", &["storage"]),
    ("migration-protocol", &["influxql", "points", "storage"]),
    ("iceberg", &["export-protocol", "file-store", "ownership", "system-databases"]),
    ("mirror", &["ownership", "s3", "storage", "storage-settings"]),
    ("http-server", &["http-common"]),
    ("auth", &["http-common", "influxql", "query", "storage", "system-databases"]),
    ("change-log", &["auth", "influxql", "points", "storage"]),
    ("replication", &["change-log", "points", "query", "storage"]),
    ("sql", &["auth", "export-formats", "points", "query", "storage", "time-zones"]),
    ("clickhouse-http", &[]),
    ("subscriber", &["http-common", "points", "storage"]),
    ("services", &[
        "auth", "change-log", "correction-protocol", "flux", "flux-reader", "flux-syntax", "http-common", "http-server", "influxql",
        "mirror", "points", "promql", "promql-reader", "query", "re2-syntax", "replication", "sql", "storage", "subscriber",
        "task-script", "time-zones",
    ]),
    ("bootstrap", &["auth", "change-log", "config", "influxql", "query", "replication", "services", "storage"]),
    ("migration-node", &["auth", "change-log", "export-formats", "migration-protocol", "points", "replication", "services", "storage"]),
    ("listeners", &["auth", "change-log", "listener-formats", "points", "replication", "services", "storage"]),
    ("task-script", &["flux", "flux-syntax", "points", "storage"]),
    ("scheduler", &[
        "auth", "change-log", "flux", "influxql", "points", "query", "replication", "services", "storage", "task-script", "time-zones",
    ]),
    ("streams", &["change-log", "http-common", "points", "replication", "services", "storage"]),
    ("api-v2", &[
        "api-types", "auth", "change-log", "dashboards", "flux-syntax", "migration-protocol", "points", "query", "replication",
        "scheduler", "services", "storage", "streams", "system-databases", "task-script",
    ]),
    ("iceberg-node", &[
        "auth", "config", "export-formats", "file-store", "iceberg", "ownership", "points", "query", "replication",
        "services", "sql", "storage", "storage-settings",
    ]),
    ("client", &["config", "http-common", "influxql", "points"]),
    ("correct", &["client", "correction-protocol", "influxql", "points", "re2-syntax"]),
    ("import", &["client", "export-protocol", "file-formats", "influxql", "points"]),
    ("migrate", &[
        "client", "dashboards", "flux-syntax", "influxdb-files", "influxql", "migration-protocol", "points", "storage",
        "system-databases", "task-script",
    ]),
    ("commands", &[
        "api-types", "client", "config", "dashboards", "doctor", "export-formats", "file-formats", "file-store",
        "flux-syntax", "iceberg", "import", "influxdb-files", "influxql", "migrate", "migration-protocol", "mirror",
        "ownership", "points", "s3", "storage", "storage-settings", "system-databases", "task-script",
    ]),
    ("takeover", &["client", "commands", "config", "influxdb-conf", "influxdb-files", "migrate", "secured-marker"]),
];

fn crates_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("crates")
}

fn directory_entries(directory: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(directory).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| !name.starts_with('.')).collect()
}

fn crates_in(folder: &str) -> BTreeSet<String> {
    directory_entries(&crates_directory().join(folder))
}

/// The position in [`FOLDERS`] of a crate's folder; `None` for a crate from elsewhere.
fn folder_index(name: &str) -> Option<usize> {
    FOLDERS
        .iter()
        .position(|folder| crates_in(folder).contains(name))
}

fn read_manifest(name: &str) -> String {
    let folder = crates_directory().join(FOLDERS[folder_index(name).unwrap()]);
    fs::read_to_string(folder.join(name).join("Cargo.toml")).unwrap()
}

/// The first word of each line, which is the name of the crate in a list of dependencies.
fn keys(manifest: &str) -> impl Iterator<Item = &str> {
    manifest
        .lines()
        .filter_map(|line| line.split(['.', ' ']).next())
}

/// The names in the section `[dependencies]` of a crate.
fn dependencies(name: &str) -> Vec<String> {
    let manifest = read_manifest(name);
    let section = manifest.split("[dependencies]").nth(1).unwrap();
    let section = section.split("\n[").next().unwrap();
    keys(section).map(str::to_string).collect()
}

/// This covers the dependencies of tests and build scripts too.
#[test]
fn crates_use_no_crate_of_a_later_folder() {
    let folders = BTreeSet::from(FOLDERS.map(str::to_string));
    assert_eq!(directory_entries(&crates_directory()), folders);
    for (index, folder) in FOLDERS.iter().enumerate() {
        for name in crates_in(folder) {
            for dependency in keys(&read_manifest(&name)) {
                assert!(
                    folder_index(dependency).is_none_or(|other| other <= index),
                    "{folder}/{name} uses {dependency}, which is in a later folder"
                );
            }
        }
    }
}

#[test]
fn architecture_page_lists_the_folders_in_order_with_their_crates() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ARCHITECTURE.md");
    let page = fs::read_to_string(path).unwrap();
    let (_, table) = page.split_once("\n| Folder |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| !line.is_empty());
    let listed: Vec<(&str, BTreeSet<String>)> = rows
        .map(|row| {
            let cells: Vec<&str> = row.split('|').collect();
            let crates = cells[3].split('`').skip(1).step_by(2);
            let folder = cells[1].trim_matches([' ', '`']);
            (folder, crates.map(str::to_string).collect())
        })
        .collect();
    assert_eq!(listed, FOLDERS.map(|folder| (folder, crates_in(folder))));
}

#[test]
fn crates_use_only_allowed_dependencies() {
    let libraries: Vec<&str> = ALLOWED_DEPENDENCIES.iter().map(|(name, _)| *name).collect();
    for name in FOLDERS.into_iter().flat_map(crates_in) {
        let rule = ALLOWED_DEPENDENCIES
            .iter()
            .find(|(library, _)| *library == name);
        let (_, allowed) =
            rule.unwrap_or_else(|| panic!("{name} is missing from ALLOWED_DEPENDENCIES"));
        for dependency in dependencies(&name) {
            let dependency = dependency.as_str();
            assert!(
                !libraries.contains(&dependency) || allowed.contains(&dependency),
                "{name} uses {dependency}"
            );
        }
    }
}

/// The library crates that a crate needs, directly or through others.
fn transitive_dependencies(name: &str) -> BTreeSet<String> {
    let is_library = |name: &String| {
        ALLOWED_DEPENDENCIES
            .iter()
            .any(|(library, _)| *library == name.as_str())
    };
    let mut found = BTreeSet::new();
    let mut pending = dependencies(name);
    while let Some(dependency) = pending.pop() {
        if is_library(&dependency) && found.insert(dependency.clone()) {
            pending.extend(dependencies(&dependency));
        }
    }
    found
}

/// Each crate in this list lengthens the time from an edit in `storage` to the result of a test.
#[test]
fn edit_in_storage_rebuilds_only_the_crates_that_need_it() {
    let libraries = ALLOWED_DEPENDENCIES.iter().map(|(name, _)| *name);
    let rebuilt: BTreeSet<&str> = libraries
        .filter(|name| transitive_dependencies(name).contains("storage"))
        .collect();
    let expected = BTreeSet::from([
        "api-types",
        "api-v2",
        "auth",
        "bootstrap",
        "change-log",
        "commands",
        "export-formats",
        "flux-reader",
        "iceberg-node",
        "listeners",
        "migrate",
        "migration-node",
        "migration-protocol",
        "mirror",
        "promql-reader",
        "query",
        "replication",
        "scheduler",
        "services",
        "sql",
        "storage-settings",
        "streams",
        "subscriber",
        "takeover",
        "task-script",
    ]);
    assert_eq!(rebuilt, expected);
}

#[test]
fn independent_crates_do_not_need_each_other() {
    for (name, unwanted) in [
        ("config", "s3"),
        ("config", "storage"),
        ("http-server", "config"),
        ("auth", "http-server"),
        ("flux", "influxql"),
    ] {
        assert!(
            !transitive_dependencies(name).contains(unwanted),
            "{name} needs {unwanted}"
        );
    }
}

/// The engine and the format libraries know nothing of processes, logging set-up or the cluster protocol.
#[test]
fn core_libraries_do_not_depend_on_process_level_crates() {
    let core = [
        "doctor",
        "file-formats",
        "influxdb-files",
        "influxql",
        "points",
        "query",
        "re2-syntax",
        "storage",
    ];
    for name in core {
        for dependency in dependencies(name) {
            assert!(
                !PROCESS_CRATES.contains(&dependency.as_str()),
                "{name} uses {dependency}"
            );
        }
    }
}
