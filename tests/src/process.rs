//! Stops processes for a moment, and finds those that could still change a node's directories.

use std::fs;
use std::path::Path;

use crate::{environment, tools, wait};

/// Sends a signal through the shell, because the standard library supports only SIGKILL.
pub(crate) fn signal(pid: u32, name: &str) {
    tools::run(environment::command("sh").args(["-c", &format!("kill -{name} {pid}")]));
}

/// A process whose threads are all suspended, until this is dropped.
#[derive(Debug)]
#[must_use]
pub struct Frozen(u32);

impl Frozen {
    pub(crate) fn new(pid: u32) -> Self {
        signal(pid, "STOP");
        let directory = Path::new("/proc").join(pid.to_string());
        wait::until_true("the process is frozen", || is_frozen(&directory));
        Self(pid)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // A test that fails kills the process anyway, and a second panic would hide the first.
        if !std::thread::panicking() {
            signal(self.0, "CONT");
        }
    }
}

/// Returns true if no thread of the process with this directory in `/proc` can run.
fn is_frozen(process: &Path) -> bool {
    let can_run = |thread: fs::DirEntry| {
        let status = fs::read_to_string(thread.path().join("status"));
        status.is_ok_and(|status| !status.contains("(stopped)"))
    };
    let threads = fs::read_dir(process.join("task"));
    !threads.into_iter().flatten().flatten().any(can_run)
}

/// Checks that nothing can change some directories of a sandbox. A test that copies or removes them while a worker adds
/// or removes a file would fail now and then.
///
/// # Panics
/// If the database or the replicator that uses one of them is neither stopped nor frozen.
#[track_caller]
pub(crate) fn assert_at_rest(sandbox_dir: &Path, directories: &[&str]) {
    let sandbox_dir = sandbox_dir.canonicalize().expect("the sandbox");
    let processes = fs::read_dir("/proc").expect("the list of processes");
    for process in processes.flatten().map(|entry| entry.path()) {
        if !fs::read_link(process.join("cwd")).is_ok_and(|directory| directory == sandbox_dir) {
            continue;
        }

        // A process that has ended meanwhile has no arguments.
        let command_line = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
        let arguments: Vec<&str> = command_line.split('\0').collect();
        for directory in directories {
            assert!(
                !uses_directory(&arguments, directory) || is_frozen(&process),
                "`{}` could still change {directory}: stop it first, or use Node::frozen",
                arguments.join(" ")
            );
        }
    }
}

fn uses_directory(arguments: &[&str], directory: &str) -> bool {
    if directory.starts_with("replicator") {
        arguments[0].ends_with("hyperbytedb-replicator")
    } else {
        arguments.get(1) == Some(&"serve")
    }
}
