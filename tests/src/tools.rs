//! Third-party programs and client libraries that tests run against the server.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

pub use test_support::ports::{free_address, reserve};

use crate::node::kill_and_reap;

/// Two environments for [`python`]: one with the oldest supported DuckDB, and one with the current version.
pub const DUCKDB_ENVIRONMENTS: [&str; 2] = ["duckdb-oldest", "duckdb"];

/// Fails a test because a program or library is missing, so that the test never passes without running.
///
/// # Panics
/// Always.
pub fn cannot_run(test: &str, reason: &str) {
    panic!("{test} cannot run: {reason}");
}

/// Runs a command and returns its output; panics unless it succeeds.
pub fn run(command: &mut Command) -> String {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = combined_output(&output);
    assert!(
        output.status.success(),
        "{command:?}: {}\n{text}",
        output.status
    );
    text
}

fn combined_output(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// The `influx` command-line client of InfluxDB 1.x.
///
/// # Errors
/// When it is not installed.
pub fn influx() -> Result<PathBuf, String> {
    find_program("influx", "influxdb-client")
}

/// A program from a Debian package.
///
/// # Errors
/// When it is not installed.
pub fn find_program(name: &str, package: &str) -> Result<PathBuf, String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Daemons may be in directories that are not on a user's PATH.
    let directories = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    directories
        .map(|directory| directory.join(name))
        .find(|path| path.is_file())
        .ok_or_else(|| format!("no {name} on the PATH: install {package} (scripts/setup tests)"))
}

/// The path of libfaketime, which fakes the wall clock of a process when preloaded.
#[must_use]
pub fn faketime() -> PathBuf {
    let mut shell = Command::new("bash");
    shell.args(["-c", r#". "$0" && find_faketime || true"#]);
    let found = run(shell.arg(crate::tests_path("../scripts/lib/packages.sh")));
    assert!(!found.is_empty(), "no libfaketime (scripts/setup tests)");
    PathBuf::from(found.trim_end())
}

/// The newest ClickHouse library that `scripts/setup` has fetched for this machine.
#[must_use]
pub fn clickhouse_library() -> PathBuf {
    let versions = fs::read_dir(setup_cache().join("libchdb"))
        .into_iter()
        .flatten()
        .flatten();
    let suffix = format!("-{}/libchdb.so", std::env::consts::ARCH);
    versions
        .map(|version| version.path().join("libchdb.so"))
        .filter(|library| library.to_string_lossy().ends_with(&suffix))
        .filter_map(|library| Some((library.metadata().ok()?.modified().ok()?, library)))
        .max()
        .expect("libchdb.so (scripts/setup tests)")
        .1
}

/// A process that is killed on drop.
#[derive(Debug)]
pub struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        kill_and_reap(&mut self.0);
    }
}

/// Starts a program and sends its output to `log`. The program is killed when the returned guard is dropped.
#[must_use]
pub fn start(command: &mut Command, log: &Path) -> ChildGuard {
    let log = File::create(log).expect("a log file");
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().expect("the log file again"))
        .stderr(log);
    let child = command.spawn();
    ChildGuard(child.unwrap_or_else(|error| panic!("{command:?}: {error}")))
}

/// Builds a Go program from one file, using Debian's Go packages. The result is cached.
///
/// # Errors
/// When it cannot be built.
pub fn build_go(source: &str) -> Result<PathBuf, String> {
    const GOPATH: &str = "/usr/share/gocode";
    let go = find_program("go", "golang-go")?;
    let text = fs::read_to_string(source).map_err(|error| format!("{source}: {error}"))?;
    let install_dir = cached_install("go", &[&text], |directory| {
        fs::create_dir_all(directory).map_err(|error| error.to_string())?;
        try_run(
            Command::new(go)
                .env("GO111MODULE", "off")
                .env("GOPATH", GOPATH)
                .env("GOFLAGS", "")
                .env("GOTOOLCHAIN", "local")
                .env("CGO_ENABLED", "0")
                .arg("build")
                .arg("-o")
                .arg(directory.join("program"))
                .arg(source),
        )
    })?;
    Ok(install_dir.join("program"))
}

/// The S3 server s3s-fs, which `scripts/setup` has built.
///
/// # Errors
/// When it is not installed.
pub fn s3s_fs() -> Result<PathBuf, String> {
    let program = setup_cache().join("tools/cargo-s3s-fs-0.14.1/bin/s3s-fs");
    if !program.is_file() {
        return Err(format!("no {} (scripts/setup tests)", program.display()));
    }
    Ok(program)
}

/// A directory with the files of these Debian packages, which are downloaded but not installed.
///
/// # Errors
/// When they cannot be downloaded.
pub fn download_debs(packages: &[&str]) -> Result<PathBuf, String> {
    cached_install("deb", packages, |directory| {
        fs::create_dir_all(directory).map_err(|error| error.to_string())?;
        let mut apt = Command::new("apt-get");
        try_run(apt.arg("download").args(packages).current_dir(directory))
    })
}

/// The Python interpreter of an environment in `tests/environments/python`.
///
/// # Errors
/// When the environment cannot be created.
pub fn python(environment: &str) -> Result<PathBuf, String> {
    Ok(environment_directory(environment)?.join("bin/python"))
}

/// A directory whose `node_modules` contains the packages of `tests/environments/node`.
///
/// # Errors
/// When they cannot be installed.
pub fn npm_packages() -> Result<PathBuf, String> {
    environment_directory("node")
}

/// `scripts/setup` has usually created the environment. Under plain `cargo test`, the first test that needs it does.
fn environment_directory(name: &str) -> Result<PathBuf, String> {
    let mut script = Command::new(crate::tests_path("../scripts/environment"));
    let directory = try_run(script.arg(name))?;
    Ok(PathBuf::from(directory.trim_end()))
}

/// Returns the command's standard output.
fn try_run(command: &mut Command) -> Result<String, String> {
    let output = command
        .output()
        .map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("{command:?}: {}", combined_output(&output)))
    }
}

/// Runs `install` to populate a cache directory, unless an earlier run has done so, and returns the directory. A file
/// lock serializes concurrent processes. A marker file is written last, so a failed install never looks complete.
fn cached_install(
    kind: &str,
    packages: &[&str],
    install: impl FnOnce(&Path) -> Result<String, String>,
) -> Result<PathBuf, String> {
    let mut hasher = DefaultHasher::new();
    packages.hash(&mut hasher);
    let cache = cache_directory();
    let directory = cache.join(format!("{kind}-{:016x}", hasher.finish()));
    let describe_error = |error: std::io::Error| format!("{}: {error}", cache.display());
    fs::create_dir_all(&cache).map_err(describe_error)?;
    let lock = File::create(directory.with_extension("lock")).map_err(describe_error)?;
    lock.lock().map_err(describe_error)?;
    let stamp = directory.join("complete");
    if !stamp.is_file() {
        if directory.exists() {
            fs::remove_dir_all(&directory).map_err(describe_error)?;
        }
        install(&directory)?;
        fs::write(stamp, packages.join("\n")).map_err(describe_error)?;
    }
    Ok(directory)
}

/// Where `scripts/setup` keeps what it fetches and builds.
fn setup_cache() -> PathBuf {
    let cache = std::env::var_os("HYPERBYTEDB_CACHE");
    cache.map_or_else(|| cache_directory().with_file_name(""), PathBuf::from)
}

/// `$XDG_CACHE_HOME/hyperbytedb/tools`, outside the source tree.
fn cache_directory() -> PathBuf {
    let base = std::env::var_os("XDG_CACHE_HOME").map_or_else(
        || {
            std::env::var_os("HOME").map_or_else(std::env::temp_dir, |home| {
                PathBuf::from(home).join(".cache")
            })
        },
        PathBuf::from,
    );
    base.join("hyperbytedb/tools")
}
