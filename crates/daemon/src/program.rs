//! Lets a process execute its own program anew.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use plumbing::files::is_visible;
use rustix::fs::{Access, access};

/// After an upgrade has replaced the file, the link in `/proc` still leads to this version.
fn program_path() -> PathBuf {
    let path = env::current_exe().ok().filter(|path| is_visible(path));
    path.unwrap_or_else(|| "/proc/self/exe".into())
}

/// # Errors
/// When this process may no longer execute its program.
pub fn check_executable() -> io::Result<()> {
    Ok(access(program_path(), Access::EXEC_OK)?)
}

/// Names the process after its first argument, if a restart through `/proc/self/exe` has named it `exe`.
pub fn restore_name() {
    const NAME_FILE: &str = "/proc/self/comm";
    if fs::read(NAME_FILE).is_ok_and(|name| name == b"exe\n")
        && let Some(program) = env::args_os().next()
        && let Some(name) = Path::new(&program).file_name()
    {
        // Only tools such as `pgrep` care.
        let _ignored = fs::write(NAME_FILE, name.as_bytes());
    }
}

/// A command that runs the program of this process with the same arguments.
#[must_use]
pub fn command_for_restart() -> Command {
    let mut command = Command::new(program_path());
    let mut arguments = env::args_os();
    if let Some(name) = arguments.next() {
        command.arg0(name);
    }
    command.args(arguments);
    command
}
