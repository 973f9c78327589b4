//! Locates the binaries under test.

use std::path::PathBuf;

/// The server: `HYPERBYTEDB_BIN` if set, otherwise the binary that the same build put next to the test executables
/// (`target/release/hyperbytedb`).
#[must_use]
pub fn hyperbytedb() -> PathBuf {
    named("hyperbytedb", "HYPERBYTEDB_BIN")
}

/// The replicator: `HYPERBYTEDB_REPLICATOR_BIN` if set, otherwise that of the same build.
#[must_use]
pub fn replicator() -> PathBuf {
    named("hyperbytedb-replicator", "HYPERBYTEDB_REPLICATOR_BIN")
}

fn named(name: &str, variable: &str) -> PathBuf {
    if let Some(given) = std::env::var_os(variable) {
        let given = PathBuf::from(given);
        assert!(
            given.is_file(),
            "{variable} names {}, which is not a file",
            given.display()
        );
        return given;
    }
    let built = profile_directory().join(name);
    assert!(
        built.is_file(),
        "{} does not exist: build it first (cargo build --release), or set {variable}",
        built.display()
    );
    built
}

/// The `target/release` directory that contains this test executable (`…/release/deps/NAME`).
fn profile_directory() -> PathBuf {
    let test = std::env::current_exe().expect("the path of the test executable");
    let deps = test
        .parent()
        .expect("a directory around the test executable");
    deps.parent().unwrap_or(deps).to_path_buf()
}
