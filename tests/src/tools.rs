//! Third-party programs and client libraries that tests run against the server.
//!
//! Each finder panics if its tool cannot be had, so that no test passes without running.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

pub use test_support::ports::{free_address, reserve};

use crate::environment::{setup_cache, user_cache};
use crate::node::kill_and_reap;
use crate::{environment, logs, process};

/// Two environments for [`python`]: one with the oldest supported DuckDB, and one with the current version.
pub const DUCKDB_ENVIRONMENTS: [&str; 2] = ["duckdb-oldest", "duckdb"];

/// Runs a command and returns its output; panics unless it succeeds.
pub fn run(command: &mut Command) -> String {
    combined_output(&run_to_success(command))
}

fn run_to_success(command: &mut Command) -> Output {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(
        output.status.success(),
        "{command:?}: {}\n{}",
        output.status,
        combined_output(&output)
    );
    output
}

fn combined_output(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Compiles a C file into a library for `LD_PRELOAD`, in the given directory.
#[must_use]
pub fn compile_library(source: &Path, directory: &Path) -> PathBuf {
    let name = source.file_name().expect("the name of a C file");
    let library = directory.join(name).with_extension("so");
    let mut compiler = environment::build_command("cc");
    compiler.args(["-shared", "-fPIC", "-o"]).arg(&library);
    run(compiler.arg(source).arg("-ldl"));
    library
}

/// The `influx` command-line client of InfluxDB 1.x.
#[must_use]
pub fn influx() -> PathBuf {
    find_program("influx", "influxdb-client")
}

/// A program from a package.
pub fn find_program(name: &str, package: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Daemons may be in directories that are not on a user's PATH.
    let directories = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    directories
        .map(|directory| directory.join(name))
        .find(|path| path.is_file())
        .unwrap_or_else(|| {
            panic!("no {name} on the PATH: install {package} (see docs/internals/testing.md)")
        })
}

/// The path of libfaketime, which fakes the wall clock of a process when preloaded.
#[must_use]
pub fn faketime() -> PathBuf {
    let mut shell = environment::build_command("bash");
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

/// A process that is killed on drop. A test that fails then prints the end of its log.
#[derive(Debug)]
pub struct ChildGuard {
    child: Child,
    log: PathBuf,
}

impl ChildGuard {
    /// Runs `work` while all threads of the process are suspended.
    pub fn frozen<T>(&self, work: impl FnOnce() -> T) -> T {
        let _frozen = process::Frozen::new(self.child.id());
        work()
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        kill_and_reap(&mut self.child);
        logs::print_on_failure(&self.log);
    }
}

/// Starts a program and sends its output to `log`. The program is killed when the returned guard is dropped.
#[must_use]
pub fn start(command: &mut Command, log: &Path) -> ChildGuard {
    let file = File::create(log).expect("a log file");
    command
        .stdin(Stdio::null())
        .stdout(file.try_clone().expect("the log file again"))
        .stderr(file);
    let child = command.spawn();
    ChildGuard {
        child: child.unwrap_or_else(|error| panic!("{command:?}: {error}")),
        log: log.to_owned(),
    }
}

/// Builds a Go program from one file, using Debian's Go packages. The result is cached.
#[must_use]
pub fn build_go(source: &str) -> PathBuf {
    const GOPATH: &str = "/usr/share/gocode";
    let go = find_program("go", "golang-go");
    let text = fs::read_to_string(source).expect("the Go source");
    let install_dir = cached_install("go", &[&text], |directory| {
        run(environment::build_command(go)
            .env("GO111MODULE", "off")
            .env("GOPATH", GOPATH)
            .env("GOFLAGS", "")
            .env("GOTOOLCHAIN", "local")
            .env("CGO_ENABLED", "0")
            .arg("build")
            .arg("-o")
            .arg(directory.join("program"))
            .arg(source));
    });
    install_dir.join("program")
}

/// The S3 server s3s-fs, which `scripts/setup` has built.
pub fn s3s_fs() -> PathBuf {
    let program = setup_cache().join("tools/cargo-s3s-fs-0.14.1/bin/s3s-fs");
    assert!(
        program.is_file(),
        "no {} (scripts/setup tests)",
        program.display()
    );
    program
}

/// A directory with the files of these Debian packages, which are downloaded but not installed.
#[must_use]
pub fn download_debs(packages: &[&str]) -> PathBuf {
    cached_install("deb", packages, |directory| {
        let mut apt = environment::build_command("apt-get");
        run(apt.arg("download").args(packages).current_dir(directory));
    })
}

/// The Python interpreter of an environment in `tests/environments/python`.
#[must_use]
pub fn python(environment: &str) -> PathBuf {
    environment_directory(environment).join("bin/python")
}

/// A command for `python3`, or for a script that starts it.
#[must_use]
pub fn with_python(program: impl AsRef<OsStr>) -> Command {
    let question = ["-c", "import sys; print(sys.executable)"];
    with_interpreter(
        program,
        environment::build_command("python3").args(question),
    )
}

/// A command for `node` or `npm`.
#[must_use]
pub fn with_node_js(program: impl AsRef<OsStr>) -> Command {
    let question = ["--print", "process.execPath"];
    with_interpreter(program, environment::build_command("node").args(question))
}

/// A version manager chooses its interpreter by the caller's variables and home directory, which the command lacks. So the
/// command's `PATH` begins with the directory of the interpreter, whose path `question` prints.
fn with_interpreter(program: impl AsRef<OsStr>, question: &mut Command) -> Command {
    let answer = run_to_success(question);
    let interpreter = PathBuf::from(String::from_utf8_lossy(&answer.stdout).trim_end());
    let directory = interpreter.parent().expect("the interpreter's directory");
    let path = std::env::var("PATH").unwrap_or_default();

    let mut command = environment::command(program);
    command.env("PATH", format!("{}:{path}", directory.display()));
    command
}

/// A directory whose `node_modules` contains the packages of `tests/environments/node`.
#[must_use]
pub fn npm_packages() -> PathBuf {
    environment_directory("node")
}

/// `scripts/setup` has usually created the environment. Otherwise the first test that needs it does.
fn environment_directory(name: &str) -> PathBuf {
    let mut script = environment::build_command(crate::tests_path("../scripts/environment"));
    let output = run_to_success(script.arg(name));
    PathBuf::from(String::from_utf8_lossy(&output.stdout).trim_end())
}

/// Runs `install` to populate a cache directory, unless an earlier run has done so, and returns the directory. A file
/// lock serializes concurrent processes. A marker file is written last, so a failed install never looks complete.
fn cached_install(kind: &str, packages: &[&str], install: impl FnOnce(&Path)) -> PathBuf {
    let mut hasher = DefaultHasher::new();
    packages.hash(&mut hasher);
    let cache = user_cache().join("tools");
    let directory = cache.join(format!("{kind}-{:016x}", hasher.finish()));
    fs::create_dir_all(&cache).unwrap_or_else(|error| panic!("{}: {error}", cache.display()));
    let lock = File::create(directory.with_extension("lock")).expect("a lock file");
    lock.lock().expect("the lock");

    let stamp = directory.join("complete");
    if !stamp.is_file() {
        if directory.exists() {
            fs::remove_dir_all(&directory).expect("the removal of a failed install");
        }
        fs::create_dir(&directory).expect("a directory");
        install(&directory);
        fs::write(stamp, packages.join("\n")).expect("a marker file");
    }
    directory
}
