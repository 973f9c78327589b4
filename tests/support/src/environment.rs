//! The environment of the programs that tests start.
//!
//! A contributor's shell may name their own server in `INFLUX_HOST`, a proxy, credentials or a log level. So a program
//! under test, its scripts and its clients get none of the caller's variables. The tests themselves keep all of them.

use std::env;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

/// The only variables that a program gets from the caller. `scripts/test` and `scripts/lib/test-wrapper` set the last two.
const PASSED_ON: [&str; 6] = [
    "PATH",
    "TMPDIR",
    "RUST_BACKTRACE",
    "LLVM_PROFILE_FILE",
    "HYPERBYTEDB_TEST_NORMAL_PRIORITY",
    "HYPERBYTEDB_TEST_WORKER_DELAY_MS",
];

/// The beginnings of the variables that configure a node, its clients or the Compose cluster's storage.
const SETTINGS_OF_NODES: [&str; 7] = [
    "HYPERBYTEDB__",
    "HYPERBYTEDB_URL",
    "ICEBERG_",
    "INFLUX",
    "RUST_LOG",
    "S3_",
    "STORAGE_BACKEND",
];

thread_local! {
    /// Each test has a thread of its own, whose end removes this directory.
    static HOME: TempDir = TempDir::with_prefix("hyperbytedb-home-").expect("a home directory");
}

/// A command that sees nothing of the caller, and has an empty home directory.
#[must_use]
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .env("HOME", HOME.with(|home| home.path().to_owned()))
        .env("TZ", "UTC")
        .env("LANG", "C.UTF-8")
        // A node finds its SQL library there.
        .env("HYPERBYTEDB_CACHE", setup_cache())
        // On a machine of AWS, an S3 client without keys would otherwise take those of the machine.
        .env("AWS_EC2_METADATA_DISABLED", "true");
    pass_on(&mut command, &PASSED_ON);
    command
}

/// Gives a command those of the named variables that the caller has.
pub fn pass_on(command: &mut Command, names: &[&str]) {
    let variables = names
        .iter()
        .filter_map(|name| Some((name, env::var_os(name)?)));
    command.envs(variables);
}

/// A command that builds or installs something. It keeps the caller's environment, which may have a proxy, certificates
/// and the settings of registries. Some builds go on to start a node, so the settings of nodes and clients are left out.
#[must_use]
pub fn build_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if SETTINGS_OF_NODES
            .iter()
            .any(|start| text.starts_with(start))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Where `scripts/setup` keeps what it fetches and builds.
#[must_use]
pub fn setup_cache() -> PathBuf {
    env::var_os("HYPERBYTEDB_CACHE").map_or_else(user_cache, PathBuf::from)
}

/// `$XDG_CACHE_HOME/hyperbytedb`, outside the source tree.
#[must_use]
pub fn user_cache() -> PathBuf {
    let below_home = || env::home_dir().map_or_else(env::temp_dir, |home| home.join(".cache"));
    env::var_os("XDG_CACHE_HOME")
        .map_or_else(below_home, PathBuf::from)
        .join("hyperbytedb")
}
