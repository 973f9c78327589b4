//! Private copies of the repository, in which tests run its scripts without touching the user's `dist/` or each other's.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::{binary, environment, tools};

/// The beginnings of the variables through which the build of the tests would reach into a build in a copy.
const BUILD_VARIABLES: [&str; 9] = [
    "CARGO_INCREMENTAL",
    "CARGO_TARGET_DIR",
    "CHDB_",
    "HYPERBYTEDB_BIN",
    "HYPERBYTEDB_REPLICATOR_BIN",
    "MAKE",
    "MFLAGS",
    "PGO",
    "ROCKSDB_",
];

/// The files of a fresh clone, with the working tree's changes. Removed on drop.
#[derive(Debug)]
pub struct Checkout {
    directory: TempDir,
}

impl Checkout {
    /// Copies the files that Git does not ignore.
    #[must_use]
    pub fn fresh() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let copy = "git ls-files -z --cached --others --exclude-standard |
            tar --create --null --ignore-failed-read --files-from - |
            tar --extract --no-same-owner --directory \"$0\"";
        let mut shell = environment::build_command("bash");
        shell.args(["-o", "pipefail", "-c", copy]);
        shell.arg(directory.path());
        tools::run(shell.current_dir(crate::tests_path("..")));
        Self { directory }
    }

    /// A copy in which `scripts/dist` has put the programs under test into `dist/`.
    #[must_use]
    pub fn with_dist() -> Self {
        let checkout = Self::fresh();
        let programs = [
            ("HYPERBYTEDB_BIN", binary::hyperbytedb()),
            ("HYPERBYTEDB_REPLICATOR_BIN", binary::replicator()),
        ];
        tools::run(checkout.script("dist").envs(programs));
        checkout
    }

    /// Adds the S3 server for the `s3` profile of docker-compose.yml to `dist/`.
    #[must_use]
    pub fn and_s3_server(self) -> Self {
        let program = tools::s3s_fs();
        let directory = self.dist().join("s3/bin");
        fs::create_dir_all(&directory).expect("dist/");
        fs::copy(program, directory.join("s3s-fs")).expect("dist/");
        self
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    #[must_use]
    pub fn dist(&self) -> PathBuf {
        self.path().join("dist")
    }

    /// A command that runs a program in the copy, as from a user's shell.
    #[must_use]
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = environment::build_command(program);
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if BUILD_VARIABLES.iter().any(|start| text.starts_with(start)) {
                command.env_remove(name);
            }
        }
        // The temporary directory may be small, and most copies compile nothing.
        command.env("SKIP_DISK_CHECK", "1");
        command.current_dir(self.path());
        command
    }

    /// A command that runs one of the copy's scripts.
    #[must_use]
    pub fn script(&self, name: &str) -> Command {
        self.command(self.path().join("scripts").join(name))
    }
}
