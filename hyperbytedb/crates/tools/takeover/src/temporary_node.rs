//! The node into which InfluxDB's data is copied, before any client may see it.
//!
//! It has no authentication, so it has no port either: only a Unix socket in a private directory leads to it. It has no
//! listeners and no init scripts, so the result contains InfluxDB's state and nothing else.

use std::fs::{self, File};
use std::io;
use std::os::unix::net::UnixListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use client::connection::{Connection, ConnectionError};
use config::bootstrap::SCRIPTS_VARIABLE;
use config::{AuthBasis, Config};
use hyper::Method;
use rustix::process::{Pid, Signal, getppid, kill_process, set_parent_process_death_signal};
use tempfile::TempDir;

use super::copy::{CopyError, io_error};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The address that commands are given together with the socket. It supplies only the name of the host.
const SOCKET_URL: &str = "http://localhost";
/// The variable with which a copy starts its node. Its value is the id of the parent.
const PARENT_VARIABLE: &str = "HYPERBYTEDB_COPYING_PROCESS";
/// A starting node holds a request until it serves, but the copy must notice a signal meanwhile.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const SOCKET_NAME: &str = "node.sock";

/// Returns true in the process of a temporary node.
#[must_use]
pub fn is_temporary() -> bool {
    std::env::var_os(PARENT_VARIABLE).is_some()
}

/// Makes a temporary node end when its parent is killed. It would otherwise keep the directories locked against
/// the next attempt.
///
/// # Errors
/// When the parent has ended already.
pub fn end_with_parent() -> io::Result<()> {
    let Ok(parent) = std::env::var(PARENT_VARIABLE) else {
        return Ok(());
    };

    set_parent_process_death_signal(Some(Signal::KILL))?;
    if Pid::as_raw(getppid()).to_string() == parent {
        Ok(())
    } else {
        Err(io::Error::other(
            "the process that makes the copy has ended",
        ))
    }
}

/// Sleeps between two looks at something that takes long.
///
/// # Errors
/// When the copy has been cancelled.
pub(super) fn pause(is_cancelled: &AtomicBool) -> Result<(), CopyError> {
    if is_cancelled.load(Ordering::Relaxed) {
        return Err(CopyError::Cancelled);
    }

    thread::sleep(POLL_INTERVAL);
    Ok(())
}

/// A child process that is killed on drop.
struct ChildProcess(Child);

impl ChildProcess {
    /// Returns the exit status once there is one.
    fn poll(&mut self) -> Result<Option<ExitStatus>, CopyError> {
        self.0.try_wait().map_err(CopyError::Process)
    }

    fn wait(&mut self, is_cancelled: &AtomicBool) -> Result<ExitStatus, CopyError> {
        loop {
            match self.poll()? {
                Some(status) => return Ok(status),
                None => pause(is_cancelled)?,
            }
        }
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ignored = self.0.kill();
        let _ignored = self.0.wait();
    }
}

/// The settings that decide whether the temporary node accepts a point, and how much memory it takes. They are those of the node that will use the result.
pub(super) fn limits(config: &Config) -> Config {
    let mut limits = Config {
        cardinality: config.cardinality.clone(),
        write: config.write.clone(),
        ..Config::default()
    };
    limits.server.memory_mb = config.server.memory_mb;
    limits.storage.disk_min_free_mb = config.storage.disk_min_free_mb;
    limits
}

pub(super) struct TemporaryNode {
    process: ChildProcess,
    log_path: PathBuf,
    socket_directory: TempDir,
}

impl TemporaryNode {
    /// Starts a node with its directories in `root`, and waits until it serves. `config` is that of the node which will
    /// use them.
    pub fn start(
        config: &Config,
        root: &Path,
        scratch: &Path,
        is_v2: bool,
        is_cancelled: &AtomicBool,
    ) -> Result<Self, CopyError> {
        let socket_directory = create_socket_directory(scratch).map_err(io_error(scratch))?;
        let socket = socket_directory.path().join(SOCKET_NAME);

        let mut settings = limits(config);
        settings.storage.set_common_root(root);
        // Only its Unix socket is open. The end of a migration from 2.x must not lock the steps after it out.
        settings.auth_basis = AuthBasis::Setting;
        settings.server.unix_socket_enabled = true;
        settings.server.unix_socket_path = socket.to_string_lossy().into_owned();
        // Without authentication, the tasks of InfluxDB 2.x would run with all rights. It has no continuous queries.
        settings.continuous_queries.enabled = !is_v2;
        // `migrate finish` waits for backfills, which start at the next check.
        settings.continuous_queries.run_interval = "200ms".into();

        let log_path = scratch.join("node.log");
        let process = spawn(&settings, scratch, &log_path).map_err(io_error(scratch))?;
        let mut node = Self {
            process: ChildProcess(process),
            log_path,
            socket_directory,
        };

        while !node.serves() {
            node.check_running()?;
            pause(is_cancelled)?;
        }
        Ok(node)
    }

    fn connection(&self) -> Result<Connection, ConnectionError> {
        let socket = self.socket_directory.path().join(SOCKET_NAME);
        Ok(Connection::from_url(SOCKET_URL, None)?.with_unix_socket(Some(socket)))
    }

    fn serves(&self) -> bool {
        let response = self.connection().and_then(|connection| {
            let path = "/query?q=SHOW+DATABASES";
            connection
                .session()?
                .send(Method::GET, path, "", Bytes::new(), PROBE_TIMEOUT)
        });
        response.is_ok_and(|response| response.status != 503)
    }

    /// Lets `work` use the node. Its requests would wait long for a node that has died, so that is noticed here.
    ///
    /// # Errors
    /// When the node dies, or the copy is cancelled. The node has then ended.
    pub fn supervise<T: Send>(
        &mut self,
        is_cancelled: &AtomicBool,
        work: impl FnOnce(Connection) -> T + Send,
    ) -> Result<T, CopyError> {
        let has_ended = Arc::new(AtomicBool::new(false));
        let connection = self.connection()?.with_cancellation(has_ended.clone());

        thread::scope(|scope| {
            let worker = scope.spawn(|| work(connection));
            while !worker.is_finished() {
                if let Err(error) = pause(is_cancelled).and_then(|()| self.check_running()) {
                    has_ended.store(true, Ordering::Relaxed);
                    // This ends the requests that are under way. The process may have ended already.
                    let _ignored = self.process.0.kill();
                    return Err(error);
                }
            }
            Ok(worker
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    }

    /// # Errors
    /// When the node has ended, for example because the kernel has killed it for its memory.
    fn check_running(&mut self) -> Result<(), CopyError> {
        match self.process.poll()? {
            Some(status) => Err(self.failure(status)),
            None => Ok(()),
        }
    }

    pub fn stop(mut self, is_cancelled: &AtomicBool) -> Result<(), CopyError> {
        kill_process(Pid::from_child(&self.process.0), Signal::TERM)
            .map_err(|error| CopyError::Process(error.into()))?;

        let status = self.process.wait(is_cancelled)?;
        if status.success() {
            Ok(())
        } else {
            Err(self.failure(status))
        }
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log_path).unwrap_or_default()).into_owned()
    }

    fn failure(&self, status: ExitStatus) -> CopyError {
        let log = self.log();
        CopyError::Node { status, log }
    }
}

fn spawn(settings: &Config, scratch: &Path, log_path: &Path) -> io::Result<Child> {
    let config_path = scratch.join("node.toml");
    let no_scripts = scratch.join("no-scripts");
    fs::write(
        &config_path,
        settings.changed_to_toml().map_err(io::Error::other)?,
    )?;
    fs::create_dir_all(&no_scripts)?;

    let log = File::create(log_path)?;
    Command::new(std::env::current_exe()?)
        .arg0("hyperbytedb")
        .arg("serve")
        .arg("--config")
        .arg(config_path)
        // The container's settings are those of the node that will use the result.
        .env_clear()
        .env(PARENT_VARIABLE, std::process::id().to_string())
        .stdin(Stdio::null())
        .env(SCRIPTS_VARIABLE, no_scripts)
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
}

/// The volume comes last, because a network share may have no sockets, or no private directories. A container with a
/// read-only root has no `/tmp`.
fn create_socket_directory(scratch: &Path) -> io::Result<TempDir> {
    let create_in = |parent: &Path| -> io::Result<TempDir> {
        let directory = tempfile::Builder::new()
            .prefix("hyperbytedb-")
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
            .tempdir_in(parent)?;
        UnixListener::bind(directory.path().join(SOCKET_NAME))?;
        Ok(directory)
    };

    create_in(&std::env::temp_dir())
        .or_else(|_| create_in(Path::new("/dev/shm")))
        .or_else(|_| create_in(scratch))
}
