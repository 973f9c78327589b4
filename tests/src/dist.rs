//! Builds `dist/` with `scripts/dist` from the programs of this build.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{binary, tools};

/// Builds `dist/` and returns its path.
#[must_use]
pub fn build() -> PathBuf {
    let mut script = Command::new(crate::tests_path("../scripts/dist"));
    let programs = [
        ("HYPERBYTEDB_BIN", binary::hyperbytedb()),
        ("HYPERBYTEDB_REPLICATOR_BIN", binary::replicator()),
    ];
    tools::run(script.envs(programs));
    crate::tests_path("../dist")
}

/// Adds the S3 server for the `s3` profile of docker-compose.yml, as `make image-s3` does.
pub fn add_s3(dist: &Path) {
    let from = tools::cargo_install("s3s-fs@0.14.1", "binary").expect("s3s-fs");
    let to = dist.join("s3/bin/s3s-fs");
    std::fs::create_dir_all(dist.join("s3/bin")).expect("dist/");
    // An earlier build may have left the file.
    let _ignored = std::fs::remove_file(&to);
    if std::fs::hard_link(&from, &to).is_err() {
        std::fs::copy(from, to).expect("dist/");
    }
}
