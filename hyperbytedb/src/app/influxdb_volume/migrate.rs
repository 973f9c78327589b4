//! `hyperbytedb migrate-volume`: migrates a stopped InfluxDB's directories into directories for a node, in one step.
//!
//! It runs `migrate finish` against a temporary node on a loopback port. That node has no authentication, listeners or
//! init scripts, so the result holds InfluxDB's state and nothing else, except for an admin if a 2.x has none. The
//! directory gets its final name last, so a node never starts with half of the data.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use bootstrap::SCRIPTS_VARIABLE;
use clap::Args;
use client::connection::{Connection, ConnectionError};
use client::output::{EXIT_DATA_MISMATCH, EXIT_PARTIAL, fail, print};
use client::rows::query_rows;
use config::Config;
use config::influxdb2::FOLLOWS_FILE_MARKER;
use rustix::process::{Pid, Signal, kill_process};

use super::node_variables;
use super::passage::allow_passage;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The start of the log message with the node's address.
const LISTEN_MESSAGE: &str = "listening on http://";
/// The length of a generated password, which has 6 bits in each character.
const PASSWORD_CHARS: usize = 32;

/// Migrate a stopped InfluxDB's directories into new directories for a node, without a running node
#[derive(Debug, Clone, Args)]
pub struct MigrateVolumeCommand {
    /// InfluxDB's directory with meta.db
    #[arg(long, required_unless_present = "bolt_path")]
    meta_dir: Option<PathBuf>,
    /// InfluxDB's data directory
    #[arg(long, required_unless_present = "bolt_path")]
    data_dir: Option<PathBuf>,
    /// InfluxDB's WAL directory
    #[arg(long, required_unless_present = "bolt_path")]
    wal_dir: Option<PathBuf>,
    /// For InfluxDB 2.x, instead of the three directories: its influxd.bolt
    #[arg(long, conflicts_with_all = ["meta_dir", "data_dir", "wal_dir"])]
    bolt_path: Option<PathBuf>,
    /// For InfluxDB 2.x: its directory with `data` and `wal` (default: `engine` beside influxd.bolt)
    #[arg(long, requires = "bolt_path")]
    engine_path: Option<PathBuf>,
    /// Select or rename a database or bucket, as in `migrate finish`; may be repeated
    #[arg(long = "db", visible_alias = "database", value_name = "NAME[:NEW]")]
    databases: Vec<String>,
    /// Directory to create for the node's files, wal and meta
    #[arg(long)]
    into: PathBuf,
    /// Numeric user and group that the node runs as (default: those of this command)
    #[arg(long, value_name = "UID:GID", value_parser = parse_owner)]
    owner: Option<(u32, u32)>,
    /// Treat shards without files as empty instead of lost
    #[arg(long)]
    missing_shards_are_empty: bool,
    /// Create the node's directories although a check has failed, as `migrate finish --force` does.
    ///
    /// The node may then lack points. The exit status is 3 if some of InfluxDB's files cannot be read, and 5 if values
    /// differ. InfluxDB's own files are never changed.
    #[arg(long)]
    force: bool,
}

fn parse_owner(text: &str) -> Result<(u32, u32), &'static str> {
    let ids = text.split_once(':');
    ids.and_then(|(user, group)| Some((user.parse().ok()?, group.parse().ok()?)))
        .ok_or("expected two numbers, such as 1500:1500")
}

#[derive(Debug, thiserror::Error)]
enum MigrateVolumeError {
    #[error("{} exists already: move it away, or give --into a new directory", .0.display())]
    TargetExists(PathBuf),
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("the temporary node failed ({status}):\n{log}")]
    Node { status: ExitStatus, log: String },
    #[error(
        "the migration is incomplete ({0}); fix the cause above and repeat the command, which continues it"
    )]
    Incomplete(ExitStatus),
    #[error("cannot give the node an administrator: {0}; repeat the command")]
    Admin(#[from] ConnectionError),
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> MigrateVolumeError {
    let path = path.to_path_buf();
    |error| MigrateVolumeError::Io { path, error }
}

impl MigrateVolumeCommand {
    /// `config` is the configuration of the node that will use the result. Only its limits on points apply.
    #[must_use]
    pub fn run(&self, config: &Config) -> ExitCode {
        let exit_code = |status: ExitStatus| {
            let code = status.code().and_then(|code| u8::try_from(code).ok());
            code.map_or(ExitCode::FAILURE, ExitCode::from)
        };
        match self.migrate(config) {
            Ok(status) => exit_code(status),
            Err(error @ MigrateVolumeError::Incomplete(status)) => {
                let _failed = fail(&error);
                exit_code(status)
            }
            Err(error) => fail(&error),
        }
    }

    /// Returns the failure that `--force` has overridden, or success.
    fn migrate(&self, config: &Config) -> Result<ExitStatus, MigrateVolumeError> {
        let target: PathBuf = std::path::absolute(&self.into)
            .map_err(io_error(&self.into))?
            .components()
            .collect();
        if target.exists() {
            return Err(MigrateVolumeError::TargetExists(target));
        }
        let mut staging = target.clone().into_os_string();
        staging.push(".incomplete");
        let staging = PathBuf::from(staging);
        let scratch = staging.join("scratch");
        fs::create_dir_all(scratch.join("no-scripts")).map_err(io_error(&staging))?;
        let source = self.source(&scratch).map_err(io_error(&scratch))?;

        // Without authentication, the tasks of InfluxDB 2.x would run with all rights. It has no continuous queries.
        let runs_queries = self.bolt_path.is_none();
        let mut node = TemporaryNode::start(config, &staging, &scratch, runs_queries)
            .map_err(io_error(&scratch))?;
        let url = node.wait_for_url()?;
        let status = self.copy_and_finish(&source, &url, &staging)?;
        if self.bolt_path.is_some() {
            ensure_admin(&url)?;
            let marker = staging.join("meta").join(FOLLOWS_FILE_MARKER);
            fs::write(&marker, "").map_err(io_error(&marker))?;
        }
        node.stop()?;

        fs::remove_dir_all(&scratch).map_err(io_error(&scratch))?;
        let parent = target.parent().unwrap_or(&target);
        if let Some(owner) = self.owner {
            change_owner(&staging, owner).map_err(io_error(&staging))?;
            allow_passage(parent, owner.0).map_err(io_error(parent))?;
        }
        fs::rename(&staging, &target)
            .and_then(|()| File::open(parent)?.sync_all())
            .map_err(io_error(&target))?;
        print(&format!(
            "\nStart the node with these variables:\n\n{}",
            node_variables(&target, self.bolt_path.is_some())
        ));
        Ok(status)
    }

    /// The value of `--from`. For 1.x it is a new `influxdb.conf`, which is how `migrate finish` takes three unrelated
    /// directories.
    fn source(&self, scratch: &Path) -> io::Result<PathBuf> {
        if let Some(bolt) = &self.bolt_path {
            return std::path::absolute(bolt);
        }
        let quote = |directory: &Option<PathBuf>| -> io::Result<toml::Value> {
            let directory = std::path::absolute(directory.clone().unwrap_or_default())?;
            Ok(directory.to_string_lossy().as_ref().into())
        };
        let meta = quote(&self.meta_dir)?;
        let data = quote(&self.data_dir)?;
        let wal = quote(&self.wal_dir)?;
        let path = scratch.join("influxdb.conf");
        let text = format!("[meta]\ndir = {meta}\n[data]\ndir = {data}\nwal-dir = {wal}\n");
        fs::write(&path, text).map(|()| path)
    }

    fn copy_and_finish(
        &self,
        source: &Path,
        url: &str,
        staging: &Path,
    ) -> Result<ExitStatus, MigrateVolumeError> {
        let source = source.to_string_lossy();
        let mut arguments = vec!["--to", url, "--from", &source, "--no-clients"];
        arguments.extend(
            self.missing_shards_are_empty
                .then_some("--missing-shards-are-empty"),
        );
        arguments.extend(self.force.then_some("--force"));
        let status = own_program().and_then(|mut command| {
            command.args(["migrate", "finish"]).args(arguments);
            // The staging directory gets another name, and the report must name the files where they stay.
            command
                .arg("--save-removed")
                .arg(staging.with_extension("removed"));
            if let Some(engine) = &self.engine_path {
                command
                    .arg("--engine-path")
                    .arg(std::path::absolute(engine)?);
            }
            command.args(self.databases.iter().map(|name| format!("--db={name}")));
            command.current_dir(staging).status()
        });
        let status = status.map_err(io_error(staging))?;
        let forced_codes = [EXIT_PARTIAL, EXIT_DATA_MISMATCH].map(|code| Some(i32::from(code)));
        let is_accepted = self.force && forced_codes.contains(&status.code());
        if status.success() || is_accepted {
            Ok(status)
        } else {
            Err(MigrateVolumeError::Incomplete(status))
        }
    }
}

/// InfluxDB 2.x needs no admin, but a node without one refuses all tokens, and lets anybody become the admin.
fn ensure_admin(url: &str) -> Result<(), ConnectionError> {
    let mut session = Connection::from_url(url, None)?.session()?;
    let users = query_rows(&mut session, "SHOW USERS")?;
    if users.iter().any(|user| user.is_true("admin")) {
        return Ok(());
    }
    let mut name = "operator".to_string();
    while users.iter().any(|user| user.text("user") == name) {
        name.push('2');
    }
    let password = &auth::generate_token()[..PASSWORD_CHARS];
    let statement = format!("CREATE USER {name} WITH PASSWORD '{password}' WITH ALL PRIVILEGES");
    query_rows(&mut session, &statement)?;
    print(&format!(
        "created the administrator {name} with the password {password}\n"
    ));
    Ok(())
}

/// A command for this program that ignores the container's settings.
fn own_program() -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env_clear().stdin(Stdio::null());
    Ok(command)
}

fn change_owner(path: &Path, (user, group): (u32, u32)) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        for entry in fs::read_dir(path)? {
            change_owner(&entry?.path(), (user, group))?;
        }
    }
    lchown(path, Some(user), Some(group))
}

/// A node in a child process, which is killed on drop.
struct TemporaryNode {
    process: Child,
    log_path: PathBuf,
}

impl TemporaryNode {
    fn start(limits: &Config, root: &Path, scratch: &Path, runs_queries: bool) -> io::Result<Self> {
        let mut config = Config {
            cardinality: limits.cardinality.clone(),
            write: limits.write.clone(),
            ..Config::default()
        };
        let directory = |name: &str| root.join(name).to_string_lossy().into_owned();
        config.storage.data_dir = directory("files");
        config.storage.wal_dir = directory("wal");
        config.storage.meta_dir = directory("meta");
        config.storage.disk_min_free_mb = limits.storage.disk_min_free_mb;
        config.server.bind_address = "127.0.0.1".to_string();
        config.server.port = 0;
        config.continuous_queries.enabled = runs_queries;
        // `migrate finish` waits for backfills, which start at the next check.
        config.continuous_queries.run_interval = "200ms".into();
        let config_path = scratch.join("node.toml");
        let log_path = scratch.join("node.log");
        let toml = config.changed_to_toml().map_err(io::Error::other)?;
        fs::write(&config_path, toml)?;
        let log = File::create(&log_path)?;
        let process = own_program()?
            .arg("serve")
            .arg("--config")
            .arg(config_path)
            .env(SCRIPTS_VARIABLE, scratch.join("no-scripts"))
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        Ok(Self { process, log_path })
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log_path).unwrap_or_default()).into_owned()
    }

    fn failure(&self, status: ExitStatus) -> MigrateVolumeError {
        let log = self.log();
        MigrateVolumeError::Node { status, log }
    }

    /// The node picks its port, so the data cannot reach another server that has taken a port in the meantime.
    fn wait_for_url(&mut self) -> Result<String, MigrateVolumeError> {
        loop {
            if let Some(status) = self.process.try_wait().map_err(io_error(&self.log_path))? {
                return Err(self.failure(status));
            }
            let log = self.log();
            let rest = log.split_once(LISTEN_MESSAGE).map(|(_, rest)| rest);
            let is_end = |c: char| !(c.is_ascii_digit() || c == '.' || c == ':');
            if let Some((address, _)) = rest.and_then(|rest| rest.split_once(is_end)) {
                return Ok(format!("http://{address}"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn stop(mut self) -> Result<(), MigrateVolumeError> {
        let signalled = kill_process(Pid::from_child(&self.process), Signal::TERM);
        let status = signalled
            .map_err(io::Error::from)
            .and_then(|()| self.process.wait());
        match status.map_err(io_error(&self.log_path))? {
            status if status.success() => Ok(()),
            status => Err(self.failure(status)),
        }
    }
}

impl Drop for TemporaryNode {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ignored = self.process.kill();
        let _ignored = self.process.wait();
    }
}
