//! Restarts the node in its own process after its WAL or its catalog has failed.
//!
//! Only a whole recovery can tell what a failed write has left on disk, and no service manager may be there to start one.
//! So the node waits until its disks take writes again, and then executes its program anew. The process id stays, and so
//! does the main port, which is passed on as standard input: a connection that arrives meanwhile waits for the new start.
//!
//! A restart must not lose what the node has. So it flushes first, and opens only the directories with the same data.
//! The new program checks them again, as does each further attempt if its start fails.
//!
//! # Steps
//!
//! 1. The node goes on answering queries. It refuses writes, and no file is compacted or expires.
//! 2. Twice a second, it tries a synced write in the directories of the WAL and the catalog.
//! 3. Once that succeeds, it checks that its directories still hold its data, and flushes.
//! 4. It gives running requests three seconds, and executes its program. If that start meets an I/O error, it is repeated.
//!
//! If the fault comes back within five minutes, the node serves for a while before its next restart: up to 16 seconds, or
//! twice as long as its start took.

use std::convert::Infallible;
use std::fs::{self, File};
use std::net::{IpAddr, TcpListener};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, io};

use config::{Config, ConfigError, LoadedConfig};
use daemon::sockets::effective_ip;
use rustix::process::{Pid, WaitOptions, waitpid};
use storage::{DataIdentity, Engine, StorageError};
use storage_settings::engine_config;
use tokio::time::{Instant, sleep, sleep_until};

use super::preflight;

/// Tells the new program how many restarts have followed each other closely.
const RESTARTS_VARIABLE: &str = "HYPERBYTEDB_RESTARTS";
/// Tells the new program what it must find in the directories, as JSON.
const DATA_VARIABLE: &str = "HYPERBYTEDB_RESTART_DATA";

/// How often the node looks for a failure, and then tests its disks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A node that has served for so long has recovered, and its next failure is a new one.
const STABLE_TIME: Duration = Duration::from_secs(300);

/// What a process knows about the restarts that led to it.
pub struct Recovery {
    /// 0 if an operator or a service manager has started the node.
    restarts: u32,
    /// True after any restart, also the one that follows a first start as root and does not count as one.
    follows_other_program: bool,
    started: Instant,
    /// The main port of the previous program.
    inherited_port: Option<OwnedFd>,
    startup: StartupConfig,
}

/// Where the configuration came from, and what a restart must find there again.
#[derive(Clone)]
struct StartupConfig {
    file: Option<PathBuf>,
    data_location: DataLocation,
    /// `None` unless the previous program has described its data.
    data_identity: Option<DataIdentity>,
}

/// The settings that decide which data a node serves. With others, it would come back without acknowledged writes.
#[derive(Clone)]
struct DataLocation {
    directories: [String; 3],
    is_clustered: bool,
}

impl StartupConfig {
    fn check_data(&self, config: &Config) -> Result<(), StorageError> {
        let identity = self.data_identity.as_ref();
        identity.map_or(Ok(()), |identity| identity.check(&engine_config(config)))
    }
}

impl DataLocation {
    fn new(config: &Config) -> Self {
        let storage = &config.storage;
        Self {
            directories: [&storage.data_dir, &storage.wal_dir, &storage.meta_dir]
                .map(String::clone),
            is_clustered: config.cluster.enabled,
        }
    }

    /// A link can give a directory a second name.
    fn is_same(&self, other: &Self) -> bool {
        let resolve =
            |directory: &String| fs::canonicalize(directory).unwrap_or_else(|_| directory.into());
        self.is_clustered == other.is_clustered
            && self.directories.each_ref().map(resolve) == other.directories.each_ref().map(resolve)
    }
}

/// The decision to execute the program anew.
#[must_use]
pub struct Restart {
    restarts: u32,
    data_identity: Option<DataIdentity>,
    main_port: Option<OwnedFd>,
}

impl Recovery {
    /// Takes over what the previous program has left. Call it before any child process starts.
    #[must_use]
    pub fn from_environment(config: &Config, config_file: Option<&Path>) -> Self {
        let restarts = env::var(RESTARTS_VARIABLE).ok();
        let follows_other_program = restarts.is_some();
        let restarts = restarts.and_then(|text| text.parse().ok()).unwrap_or(0);
        if follows_other_program {
            daemon::program::restore_name();
            reap_children();
        }

        let mut inherited_port = None;
        let mut data_identity = None;
        if restarts > 0 {
            inherited_port = take_main_port(&config.server).ok().flatten();
            let json = env::var(DATA_VARIABLE).ok();
            data_identity = json.and_then(|json| serde_json::from_str(&json).ok());
        }
        Self {
            restarts,
            follows_other_program,
            started: Instant::now(),
            inherited_port,
            startup: StartupConfig {
                file: config_file.map(Path::to_path_buf),
                data_location: DataLocation::new(config),
                data_identity,
            },
        }
    }

    pub(super) fn is_restart(&self) -> bool {
        self.restarts > 0
    }

    pub(super) fn follows_other_program(&self) -> bool {
        self.follows_other_program
    }

    /// Loads the configuration again, from the sources of this start.
    pub(super) fn reload_config(&self) -> Result<LoadedConfig, ConfigError> {
        config::load_with_warnings(self.startup.file.as_deref())
    }

    /// Returns why this process could not start again now.
    pub(super) fn find_obstacle(&self) -> Option<String> {
        find_obstacle(None, &self.startup)
    }

    pub(super) fn set_inherited_port(&mut self, port: Option<OwnedFd>) {
        self.inherited_port = port;
    }

    /// Fails if the directories no longer hold the data of the previous program.
    pub(super) fn check_data(&self, config: &Config) -> Result<(), StorageError> {
        self.startup.check_data(config)
    }

    pub(super) fn inherited_port(&self) -> Option<BorrowedFd<'_>> {
        self.inherited_port.as_ref().map(AsFd::as_fd)
    }

    pub(super) fn take_inherited_port(&mut self) -> Option<OwnedFd> {
        self.inherited_port.take()
    }

    /// Waits until the engine has failed and a restart is likely to succeed. Call it when the node begins to serve.
    pub(super) async fn wait_for_need(&self, engine: &Arc<Engine>) -> Restart {
        let serving_since = Instant::now();
        let failure = loop {
            let watched = engine.clone();
            let _checked =
                tokio::task::spawn_blocking(move || watched.fail_wal_if_detached()).await;

            match engine.store_failure() {
                Some(failure) => break failure,
                None => sleep(POLL_INTERVAL).await,
            }
        };
        tracing::error!(
            error = %failure,
            "the node refuses writes, and restarts itself once its disks take writes again"
        );

        let is_new_failure = serving_since.elapsed() >= STABLE_TIME;
        let restarts = if is_new_failure { 0 } else { self.restarts };
        sleep_until(serving_since + pause(restarts, serving_since - self.started)).await;
        self.wait_until_possible(Some(engine), restarts).await
    }

    /// Waits until a start that has failed may be tried again.
    pub(super) async fn wait_after_failed_start(&self) -> Restart {
        sleep(pause(self.restarts, Duration::ZERO)).await;
        self.wait_until_possible(None, self.restarts).await
    }

    async fn wait_until_possible(&self, engine: Option<&Arc<Engine>>, restarts: u32) -> Restart {
        let mut logged = None;
        loop {
            let engine = engine.cloned();
            let startup = self.startup.clone();
            let attempt = move || prepare(engine.as_deref(), startup);
            let obstacle = match tokio::task::spawn_blocking(attempt).await {
                Ok(Ok(data_identity)) => {
                    return Restart {
                        restarts: restarts.saturating_add(1),
                        data_identity,
                        main_port: None,
                    };
                }
                Ok(Err(obstacle)) => obstacle,
                Err(error) => error.to_string(),
            };

            // The message may end with the random name of a test file.
            let kind = obstacle.split(" at path ").next().map(str::to_string);
            if logged != kind {
                tracing::error!(reason = obstacle, "the node cannot restart yet");
                logged = kind;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Flushes once there is no obstacle. Returns what the restart must find in the directories, or else the obstacle.
fn prepare(
    engine: Option<&Engine>,
    startup: StartupConfig,
) -> Result<Option<DataIdentity>, String> {
    if let Some(obstacle) = find_obstacle(engine, &startup) {
        return Err(obstacle);
    }
    match engine {
        Some(engine) => engine
            .prepare_restart()
            .map(Some)
            .map_err(|error| error.to_string()),
        None => Ok(startup.data_identity),
    }
}

/// Returns why a restart would fail now. A node that still answers queries is better than none.
fn find_obstacle(engine: Option<&Engine>, startup: &StartupConfig) -> Option<String> {
    if let Some(Err(error)) = engine.map(Engine::test_write) {
        return Some(error.to_string());
    }

    if let Err(error) = daemon::program::check_executable() {
        return Some(format!("its program cannot be executed: {error}"));
    }

    // The files may have been edited since the start.
    let config = match config::load_with_warnings(startup.file.as_deref()) {
        Ok(loaded) => loaded.config,
        Err(error) => return Some(error.to_string()),
    };
    if !DataLocation::new(&config).is_same(&startup.data_location) {
        let reason = "the configuration now has other directories or another cluster.enabled: undo that, or restart the node yourself";
        return Some(reason.to_string());
    }

    // An engine knows more about its data, and checks that before it flushes.
    if engine.is_none()
        && let Err(error) = startup.check_data(&config)
    {
        return Some(error.to_string());
    }

    let tls_problem = commands::check::load_certificates(&config).err();
    tls_problem.or_else(|| preflight::find_problems(&config).into_iter().next())
}

/// The least time between the end of a start and the next restart. If a fault escapes the test write, the node thus still
/// answers queries most of the time.
fn pause(restarts: u32, start_duration: Duration) -> Duration {
    if restarts == 0 {
        return Duration::ZERO;
    }
    let backoff = Duration::from_secs(1 << (restarts - 1).min(4));
    backoff.max(start_duration * 2)
}

/// Takes the listener from standard input, where child processes would inherit it. Returns `None` if the configuration
/// now names another address.
fn take_main_port(keys: &config::Server) -> io::Result<Option<OwnedFd>> {
    let listener = TcpListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;

    let address = listener.local_addr()?;
    let has_same_ip = keys.bind_address.parse::<IpAddr>().map(effective_ip) == Ok(address.ip());
    let has_same_port = keys.port == 0 || keys.port == address.port();
    Ok((has_same_ip && has_same_port).then(|| listener.into()))
}

/// Waits in the background for the SQL engines of the previous program, which would otherwise stay as zombies.
fn reap_children() {
    let list = fs::read_to_string("/proc/thread-self/children").unwrap_or_default();
    let ids = list.split_whitespace().filter_map(|id| id.parse().ok());
    for child in ids.filter_map(Pid::from_raw) {
        let reap = move || waitpid(Some(child), WaitOptions::empty());
        // A zombie is no reason to fail a start.
        let _detached = std::thread::Builder::new().spawn(reap);
    }
}

impl Restart {
    /// A restart that has nothing to recover, and after which the node starts as usual.
    pub(super) fn after_first_start() -> Self {
        Self {
            restarts: 0,
            data_identity: None,
            main_port: None,
        }
    }

    pub(super) fn with_main_port(self, main_port: Option<OwnedFd>) -> Self {
        Self { main_port, ..self }
    }

    /// Replaces the program of this process. Acknowledged writes are on disk, so nothing needs to be closed first.
    ///
    /// # Errors
    /// When the program cannot be executed.
    pub fn execute(self) -> io::Result<Infallible> {
        let mut command = daemon::program::command_for_restart();
        command.env(RESTARTS_VARIABLE, self.restarts.to_string());
        if let Some(identity) = &self.data_identity {
            command.env(DATA_VARIABLE, serde_json::to_string(identity)?);
        }
        if let Some(port) = self.main_port {
            command.stdin(port);
        }

        // The new program would mistake the inherited pause for the user's choice.
        services::huge_pages::resume_huge_pages();
        Err(command.exec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_with_restarts_and_with_the_length_of_a_start() {
        let seconds = |restarts, start| pause(restarts, Duration::from_secs(start)).as_secs();
        assert_eq!(seconds(0, 60), 0);
        assert_eq!(
            [1, 2, 3, 5, 6, u32::MAX].map(|it| seconds(it, 0)),
            [1, 2, 4, 16, 16, 16]
        );
        assert_eq!(seconds(1, 60), 120);
    }
}
