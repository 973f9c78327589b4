//! One engine process: its start, its control socket and its end.

use std::fs;
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use metrics::{counter, gauge};
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, WaitIdStatus, kill_process, waitid};
use sql_protocol::{EngineMessage, Event, NodeMessage, PROTOCOL_VERSION, Request, Start};
use time_zones::Zone;

use crate::error::SqlError;
use crate::metrics::{ENGINE_STARTS, PROCESSES};
use crate::processor::{check_processor, illegal_instruction};
use crate::program::EngineProgram;

/// Long enough to load the library from a slow disk.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The log ends when the engine exits, unless the program is a wrapper whose child keeps the pipe open.
const LOG_END_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_LINE_BYTES_MAX: u64 = 4096;
/// Only a build for tests reads this; see [`Start::ignore_costs`].
const IGNORE_COSTS_VARIABLE: &str = "HYPERBYTEDB_TEST_SQL_IGNORES_COSTS";

/// The limits of each engine process.
#[derive(Debug, Clone, Copy)]
pub struct EngineLimits {
    pub sandbox: bool,
    pub memory_bytes_max: u64,
    pub spill_bytes_max: u64,
    pub threads: u32,
}

/// A running engine. Dropping it kills the process and removes its directory, which may block.
pub(crate) struct EngineProcess {
    /// Reaped only on drop, so that its pid cannot be reused while other threads may signal it.
    child: Child,
    socket: UnixStream,
    directory: PathBuf,
    /// Receives the last line of the log once the log has ended. That line explains a failure of the dynamic loader,
    /// which happens before any message.
    last_log_line: Mutex<mpsc::Receiver<String>>,
}

impl EngineProcess {
    /// Starts an engine in a new `directory` and waits until it is ready.
    pub fn start(directory: PathBuf, limits: EngineLimits) -> Result<Self, SqlError> {
        // This comes first, so that nobody is told to install an engine that cannot run.
        check_processor()?;
        Self::start_program(&EngineProgram::find()?, &directory, limits)
    }

    fn start_program(
        program: &EngineProgram,
        directory: &Path,
        limits: EngineLimits,
    ) -> Result<Self, SqlError> {
        let process = Self::spawn(program, directory).map_err(|error| {
            remove_directory(directory);
            let program = program.path.display();
            let directory = directory.display();
            SqlError::Start(format!("cannot run {program} in {directory}: {error}"))
        })?;
        match process.handshake(limits) {
            Ok(Event::Done(done)) => match done.error {
                None => Ok(process),
                Some(error) => Err(SqlError::Unsupported(error.message)),
            },
            Ok(_) => Err(SqlError::protocol("it did not confirm its start")),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(SqlError::Start(
                format!("it did not respond within {START_TIMEOUT:?}"),
            )),
            Err(_) => Err(process.kill_and_explain_failed_start()),
        }
    }

    fn kill_and_explain_failed_start(&self) -> SqlError {
        let exit = self.kill_and_describe_exit();
        let status = self.status(WaitIdOptions::EXITED);
        if status.and_then(|status| status.terminating_signal()) == Some(Signal::ILL.as_raw()) {
            return illegal_instruction();
        }
        let last_line = self.last_log_line.lock().recv_timeout(LOG_END_TIMEOUT);
        let last_line = last_line.unwrap_or_default();
        SqlError::Start(format!("it {exit}. {last_line}").trim_end().to_string())
    }

    fn spawn(program: &EngineProgram, directory: &Path) -> io::Result<Self> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)?;
        let (socket, engine_socket) = UnixStream::pair()?;
        let mut child = Command::new(&program.path)
            .env_clear()
            .env("TZ", "UTC")
            .env("LD_LIBRARY_PATH", &program.library_dir)
            .current_dir(directory)
            // Ctrl-C in a terminal must reach only the node, which lets running statements finish.
            .process_group(0)
            .stdin(OwnedFd::from(engine_socket))
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        counter!(ENGINE_STARTS).increment(1);
        gauge!(PROCESSES).increment(1);
        let log = child.stderr.take();
        let (last_line, last_log_line) = mpsc::channel();
        let process = Self {
            child,
            socket,
            directory: directory.to_path_buf(),
            last_log_line: Mutex::new(last_log_line),
        };
        if let Some(log) = log {
            let thread = std::thread::Builder::new().name("sql-log".to_string());
            thread.spawn(move || last_line.send(forward_log(log)))?;
        }
        Ok(process)
    }

    fn handshake(&self, limits: EngineLimits) -> io::Result<Event> {
        let start = Start {
            protocol_version: PROTOCOL_VERSION,
            sandbox: limits.sandbox,
            memory_bytes_max: limits.memory_bytes_max,
            spill_bytes_max: limits.spill_bytes_max,
            threads: limits.threads,
            skip_statement_checks: false,
            ignore_costs: cfg!(feature = "test-hooks")
                && std::env::var_os(IGNORE_COSTS_VARIABLE).is_some(),
            keep_priority: storage::long_work::keeps_normal_priority(),
            zone_rules: Zone::all()
                .map(|zone| (zone.name().to_string(), zone.tzif().into()))
                .collect(),
        };
        self.send(Request::Start(start), None)?;
        self.socket.set_read_timeout(Some(START_TIMEOUT))?;
        let event = self.receive()?;
        self.socket.set_read_timeout(None)?;
        Ok(event)
    }

    pub fn send(&self, request: Request, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
        let message = NodeMessage {
            request: Some(request),
        };
        sql_protocol::send(&self.socket, &message, descriptor)
    }

    /// Blocks until the engine sends a message or is killed.
    pub fn receive(&self) -> io::Result<Event> {
        let (message, _) = sql_protocol::receive::<EngineMessage>(&self.socket)?
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(message.event.ok_or(io::ErrorKind::InvalidData)?)
    }

    /// Kills the process, which closes its sockets and so wakes every thread that waits for it.
    pub fn kill(&self) {
        // The only possible failure is that the process has already exited.
        let _exited = kill_process(Pid::from_child(&self.child), Signal::KILL);
    }

    /// Returns true if a signal has stopped the process. It would never answer.
    pub fn is_stopped(&self) -> bool {
        self.status(WaitIdOptions::STOPPED | WaitIdOptions::NOHANG)
            .is_some()
    }

    pub fn has_exited(&self) -> bool {
        self.status(WaitIdOptions::EXITED | WaitIdOptions::NOHANG)
            .is_some()
    }

    /// Explains why the socket closed, in words that follow "the engine". A process that is already exiting keeps its
    /// own exit status.
    pub fn kill_and_describe_exit(&self) -> String {
        self.kill();
        let status = self.status(WaitIdOptions::EXITED);
        let signal = status.and_then(|status| status.terminating_signal());
        match (signal, status.and_then(|status| status.exit_status())) {
            (Some(signal), _) if signal == Signal::KILL.as_raw() => {
                "was killed, possibly because the machine ran out of memory (sql.memory_max_mb)"
                    .to_string()
            }
            (Some(signal), _) => format!("was terminated by signal {signal}"),
            (None, Some(code)) => format!("exited with status {code}"),
            (None, None) => "exited".to_string(),
        }
    }

    fn status(&self, options: WaitIdOptions) -> Option<WaitIdStatus> {
        let wait = || {
            waitid(
                WaitId::Pid(Pid::from_child(&self.child)),
                options | WaitIdOptions::NOWAIT,
            )
        };
        rustix::io::retry_on_intr(wait).ok().flatten()
    }
}

impl Drop for EngineProcess {
    fn drop(&mut self) {
        self.kill();
        if let Err(error) = self.child.wait() {
            tracing::warn!(%error, "cannot wait for an SQL engine process");
        }
        gauge!(PROCESSES).decrement(1);
        remove_directory(&self.directory);
    }
}

pub(crate) fn remove_directory(directory: &Path) {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(%error, directory = %directory.display(), "cannot remove temporary SQL files");
        }
        _ => {}
    }
}

/// Copies the engine's log to the node's until it ends, and returns the last line.
fn forward_log(log: ChildStderr) -> String {
    let mut line = String::new();
    let mut log = BufReader::new(log);
    let mut bytes = Vec::new();
    while let Ok(1..) = log
        .by_ref()
        .take(LOG_LINE_BYTES_MAX)
        .read_until(b'\n', &mut bytes)
    {
        line = String::from_utf8_lossy(bytes.trim_ascii()).into_owned();
        tracing::debug!(line, "SQL engine");
        bytes.clear();
    }
    line
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn error_of_engine_killed_by(signal: &str) -> SqlError {
        let directory = tempfile::tempdir().unwrap();
        let program = EngineProgram {
            path: directory.path().join("engine"),
            library_dir: directory.path().to_path_buf(),
        };
        let script = format!("#!/bin/sh\nulimit -c 0\nkill -s {signal} $$\n");
        fs::write(&program.path, script).unwrap();
        fs::set_permissions(&program.path, fs::Permissions::from_mode(0o700)).unwrap();
        let limits = EngineLimits {
            sandbox: false,
            memory_bytes_max: 0,
            spill_bytes_max: 0,
            threads: 1,
        };
        match EngineProcess::start_program(&program, &directory.path().join("1"), limits) {
            Ok(_) => panic!("the engine started"),
            Err(error) => error,
        }
    }

    #[test]
    fn only_an_illegal_instruction_at_the_start_makes_sql_unsupported() {
        let error = error_of_engine_killed_by("ILL");
        assert!(matches!(error, SqlError::Unsupported(_)), "{error}");
        assert!(error.to_string().contains("processor"), "{error}");
        let error = error_of_engine_killed_by("SEGV");
        assert!(matches!(error, SqlError::Start(_)), "{error}");
    }
}
