//! The process's descriptors, resource limits and end.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, RawFd};
use std::os::unix::net::UnixStream;

use rustix::fs::{FileType, fstat};
use rustix::process::{self, DumpableBehavior, Resource, Rlimit};
use sql_protocol::Start;

/// Writes and InfluxQL in the node go first.
const NICENESS: i32 = 5;

/// Room for what ClickHouse does not count: stacks, the library's data, batches in transit and the allocator's reserve.
const UNTRACKED_BYTES: u64 = 1 << 30;

/// Moves the control socket away from standard input, which chDB may read, and closes every inherited descriptor but
/// the log. Returns `None` if standard input is no socket.
pub fn take_control_socket() -> io::Result<Option<UnixStream>> {
    let stdin = io::stdin();
    if FileType::from_raw_mode(fstat(&stdin)?.st_mode) != FileType::Socket {
        return Ok(None);
    }
    close_inherited_descriptors()?;
    let socket = UnixStream::from(stdin.as_fd().try_clone_to_owned()?);
    let null = File::options().read(true).write(true).open("/dev/null")?;
    rustix::stdio::dup2_stdin(&null)?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(Some(socket))
}

fn close_inherited_descriptors() -> io::Result<()> {
    let entries = fs::read_dir("/proc/self/fd")?;
    let descriptors: Vec<RawFd> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .collect();
    for descriptor in descriptors.into_iter().filter(|descriptor| *descriptor > 2) {
        // SAFETY: nothing in the process owns a descriptor above 2 yet. That of the listing is closed already, and with
        // no other thread its number cannot have been reused.
        unsafe { libc::close(descriptor) };
    }
    Ok(())
}

/// Libraries inside chDB would otherwise use `/tmp`, for example for the schema of the format `Protobuf`.
pub fn keep_temporary_files_here() -> io::Result<()> {
    let directory = std::env::current_dir()?;
    // SAFETY: no other thread exists yet that could read the environment.
    unsafe { std::env::set_var("TMPDIR", directory) };
    Ok(())
}

pub fn limit_resources(start: &Start) -> io::Result<()> {
    // Both are preferences, which a container may refuse.
    if let Err(error) = fs::write("/proc/self/oom_score_adj", "1000") {
        eprintln!("cannot set oom_score_adj: {error}");
    }
    if !start.keep_priority
        && let Err(error) = process::nice(NICENESS)
    {
        eprintln!("cannot lower the priority: {error}");
    }
    let memory = start.memory_bytes_max;
    let stacks = u64::from(start.threads) * (32 << 20);
    lower_limit(
        Resource::Data,
        memory
            .saturating_add(memory / 2)
            .saturating_add(UNTRACKED_BYTES + stacks),
    )?;
    // The definitions of databases are files, too.
    lower_limit(
        Resource::Fsize,
        start.spill_bytes_max.saturating_add(1 << 20),
    )?;
    lower_limit(Resource::Core, 0)?;
    // A core pattern that is a pipe ignores the limit.
    process::set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    // SAFETY: ignoring a signal installs no handler. A write beyond the limit then fails instead of ending the process.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
    Ok(())
}

fn lower_limit(resource: Resource, limit: u64) -> io::Result<()> {
    let limit = Some(
        process::getrlimit(resource)
            .maximum
            .map_or(limit, |hard| hard.min(limit)),
    );
    let limits = Rlimit {
        current: limit,
        maximum: limit,
    };
    Ok(process::setrlimit(resource, limits)?)
}

/// Ends the process at once. chDB's destructors would wait for a running statement.
pub fn exit(status: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(status) }
}

pub fn abort(reason: &str) -> ! {
    eprintln!("{reason}");
    exit(1)
}
