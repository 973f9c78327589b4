//! `docs/moved.md`: released programs and links on other sites go on citing the names that the manual once had.

use std::fs;

use process_tests::tests_path;

/// The files that `docs/` had before the manual was sorted into folders.
const RELEASED_NAMES: &str = "
    README.md alerts.md alerts.png alter.md backup.md benchmarks.md building.md clients.md cluster-damage.md
    clustering.md columnar-msgpack.md command-line.md compatibility.md concepts.md configuration.md console.md
    containers.md continuous-queries.md corrections.md csv.md damage.md doctor.md drop-in.md first-steps-2.md
    flux-functions.md flux.md format.md from-influxdb-2.md from-influxdb.md glossary.md http-server.md http.md
    iceberg.md import.md influxql.md install.md internals/decisions.md internals/testing.md
    internals/wal-and-catalog.md kubernetes.md listeners.md long-ranges.md membership.md meters.md metrics.md
    moving.md notifications.md operating.md parquet.md recovery.md runbook.md s3.md screenshot.png security.md
    sizing.md sql-dialect.md sql.md storage.md streams.md tasks.md tokens.md troubleshooting.md upgrade.md";

#[test]
fn every_released_name_exists_or_has_a_row_with_its_new_place() {
    let table = fs::read_to_string(tests_path("../docs/moved.md")).unwrap();
    let exists = |name: &str| tests_path("../docs").join(name).exists();
    // `documents.rs` checks that the links resolve.
    let has_row = |name: &str| {
        let start = format!("| `{name}` | |");
        let mut rows = table.lines().filter(|row| row.starts_with(&start));
        rows.any(|row| row.contains("]("))
    };

    let names = RELEASED_NAMES.split_whitespace();
    let lost: Vec<&str> = names
        .filter(|name| !exists(name) && !has_row(name))
        .collect();

    assert!(lost.is_empty(), "docs/moved.md lacks {lost:?}");
}
