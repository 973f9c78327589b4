//! Locates the binaries under test.

use std::path::{Path, PathBuf};

/// The server: `HYPERBYTEDB_BIN` if set, otherwise the binary that the same build put next to the test executables
/// (`target/release/hyperbytedb`).
#[must_use]
pub fn hyperbytedb() -> PathBuf {
    locate("hyperbytedb", "HYPERBYTEDB_BIN")
}

/// The replicator: `HYPERBYTEDB_REPLICATOR_BIN` if set, otherwise the binary from the same build.
#[must_use]
pub fn replicator() -> PathBuf {
    locate("hyperbytedb-replicator", "HYPERBYTEDB_REPLICATOR_BIN")
}

/// The SQL engine, which a node looks for next to its own executable.
#[must_use]
pub fn engine() -> PathBuf {
    let server = hyperbytedb().canonicalize().expect("the server's path");
    let path = server.with_file_name("hyperbytedb-engine");
    assert!(
        path.is_file(),
        "{} does not exist: build it first (make build)",
        path.display()
    );
    path
}

fn locate(name: &str, variable: &str) -> PathBuf {
    if let Some(path) = std::env::var_os(variable) {
        let path = PathBuf::from(path);
        assert!(
            path.is_file(),
            "{variable} names {}, which is not a file",
            path.display()
        );
        return path;
    }
    let built_path = profile_directory().join(name);
    assert!(
        built_path.is_file(),
        "{} does not exist: build it first (make build), or set {variable}",
        built_path.display()
    );
    built_path
}

/// The `target/release` directory that contains this test executable (`…/release/build/PACKAGE/HASH/out/NAME`).
fn profile_directory() -> PathBuf {
    let test_executable = std::env::current_exe().expect("the path of the test executable");
    test_executable
        .ancestors()
        .find(|directory| directory.ends_with("build"))
        .and_then(Path::parent)
        .expect("Cargo's directory for intermediate files")
        .to_path_buf()
}
