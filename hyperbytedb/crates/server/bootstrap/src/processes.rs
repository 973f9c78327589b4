//! Runs init scripts as child processes.
//!
//! InfluxDB's image sources all `*.sh` files in one shell, so they need not be executable, and each sees the variables
//! and functions of the earlier ones. To do the same with statements in between, one `bash` waits for paths on a
//! socket, and answers with a byte when it has sourced a file. The image of 2.x executes them instead, which the same
//! shell does on request.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};

use super::variables::Credentials;
use super::{FirstStartError, Result};

/// `INFLUX_CMD` has no credentials, since word splitting would break a password with spaces. `influx` finds them in the
/// environment. The node's own umask would hide the files that a script writes for other containers.
///
/// Without the two functions, `influx` would reach whichever server has port 8086, and `influxd` the node's own port,
/// which is still closed. The script's flags come last, so they win. Bash would take a byte order mark for a part
/// of the first command.
const SHELL_PROGRAM: &str = r#"
set -e
umask 022
INFLUX_CMD="influx -host 127.0.0.1 -port $INFLUXDB_INIT_PORT -execute "
influx() {
    command influx -host 127.0.0.1 -port "$INFLUXDB_INIT_PORT" "$@"
}
influxd() {
    case ${1-} in
        backup | restore) command influxd "$1" -host "http://127.0.0.1:$INFLUXDB_INIT_PORT" "${@:2}" ;;
        *) command influxd "$@" ;;
    esac
}
export -f influx influxd
while IFS= read -r -d '' init_mode && IFS= read -r -d '' f; do
    if [[ $init_mode == execute ]]; then
        "$f" </dev/null
    elif [[ $(head -c 3 "$f") == $'\xef\xbb\xbf' ]]; then
        . <(tail -c +4 "$f") </dev/null
    else
        . "$f" </dev/null
    fi
    printf . >&0
done
"#;

/// How the shell runs a script.
#[derive(Clone, Copy)]
pub(super) enum ScriptMode {
    Source,
    Execute,
}

/// A running shell. If it is dropped before it has finished, it is killed with everything that it started.
struct Shell {
    process: Child,
    control: UnixStream,
    group: Option<Pid>,
}

impl Shell {
    fn start(mut command: Command) -> io::Result<Self> {
        let (control, input) = std::os::unix::net::UnixStream::pair()?;
        control.set_nonblocking(true)?;
        let control = UnixStream::from_std(control)?;
        command.args(["-c", SHELL_PROGRAM, "init"]);
        let process = command
            .stdin(OwnedFd::from(input))
            .process_group(0)
            .spawn()?;
        let group = process
            .id()
            .and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(Self {
            process,
            control,
            group,
        })
    }

    /// Returns true if the script has succeeded and the shell waits for the next one, and false if the shell has ended.
    async fn run(&mut self, path: &Path, mode: ScriptMode) -> bool {
        let Self {
            process, control, ..
        } = self;
        let mode: &[u8] = match mode {
            ScriptMode::Source => b"source\0",
            ScriptMode::Execute => b"execute\0",
        };
        let request = [mode, path.as_os_str().as_encoded_bytes(), b"\0"].concat();
        let answer = async {
            control.write_all(&request).await?;
            control.read_u8().await
        };
        // A background job may keep the socket open after the shell has ended.
        tokio::select! {
            answer = answer => answer.is_ok(),
            _ = process.wait() => false,
        }
    }

    /// Leaves the background jobs of the scripts running, as InfluxDB's image does.
    fn detach(mut self) {
        self.group = None;
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        if let Some(group) = self.group {
            // All its processes may have ended already.
            let _ignored = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Runs scripts against the node on a loopback port.
pub(super) struct ScriptRunner<'a> {
    credentials: &'a Credentials,
    port: u16,
    shell: Option<Shell>,
}

impl<'a> ScriptRunner<'a> {
    pub fn new(credentials: &'a Credentials, port: u16) -> Self {
        Self {
            credentials,
            port,
            shell: None,
        }
    }

    /// A command with the working directory and the variables that scripts expect.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir("/")
            .envs(self.credentials.variables())
            .env("INFLUXDB_INIT_PORT", self.port.to_string())
            .env("INFLUX_HOST", format!("http://127.0.0.1:{}", self.port))
            .env("HYPERBYTEDB_URL", format!("http://127.0.0.1:{}", self.port));
        command
    }

    /// Runs a script in the shell that all of them share.
    pub async fn run(&mut self, path: &Path, mode: ScriptMode) -> Result<()> {
        tracing::info!("first start: running {}", path.display());
        let mut shell = match self.shell.take() {
            Some(shell) => shell,
            None => Shell::start(self.command(Path::new("bash"))).map_err(|error| {
                let path = path.into();
                FirstStartError::NoShell { path, error }
            })?,
        };
        if shell.run(path, mode).await {
            self.shell = Some(shell);
            return Ok(());
        }
        // The script failed or called `exit`. After `exit 0`, the next script gets a new shell.
        check_status(path, shell.process.wait().await)?;
        shell.detach();
        Ok(())
    }

    /// Runs the commands of a file with this program's `influx` command, which needs no shell.
    pub async fn run_influx(&self, path: &Path, input: &str) -> Result<()> {
        tracing::info!("first start: running {}", path.display());
        let status = async {
            let mut command = self.command(&std::env::current_exe()?);
            command.args([
                "influx",
                "-host",
                "127.0.0.1",
                "-port",
                &self.port.to_string(),
            ]);
            let mut process = command.stdin(Stdio::piped()).kill_on_drop(true).spawn()?;
            let written = match process.stdin.take() {
                Some(mut pipe) => pipe.write_all(input.as_bytes()).await,
                None => Err(io::ErrorKind::BrokenPipe.into()),
            };
            // If the program has failed, that is also the cause of a broken pipe.
            let status = process.wait().await?;
            if status.success() {
                written?;
            }
            Ok(status)
        };
        check_status(path, status.await)
    }

    /// Ends the shell and waits for it, so that the `EXIT` traps of scripts can still reach the node.
    pub async fn finish(self) {
        let Some(mut shell) = self.shell else {
            return;
        };
        // Every script has succeeded, so the shell's own status says nothing new.
        let _ignored = shell.control.shutdown().await;
        let _ignored = shell.process.wait().await;
        shell.detach();
    }
}

fn check_status(path: &Path, status: io::Result<std::process::ExitStatus>) -> Result<()> {
    let status = status.map_err(FirstStartError::io(path))?;
    if status.success() {
        return Ok(());
    }
    let path = path.into();
    Err(FirstStartError::ScriptFailed { path, status })
}
