//! Lets a process execute its own program anew.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// A command that runs the program of this process with the same arguments.
#[must_use]
pub fn command_for_restart() -> Command {
    // The link still leads to this version after an upgrade has replaced the file, but gives the process its own name.
    let path = env::current_exe().ok().filter(|path| path.exists());
    let mut command = Command::new(path.unwrap_or_else(|| "/proc/self/exe".into()));

    let mut arguments = env::args_os();
    if let Some(name) = arguments.next() {
        command.arg0(name);
    }
    command.args(arguments);
    command
}
