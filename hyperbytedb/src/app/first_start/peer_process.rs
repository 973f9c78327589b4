//! Finds the process at the other end of a loopback TCP connection. The kernel has no call for that, so this reads
//! `/proc`, as `ss --processes` does.

use procfs::process::{FDTarget, Process, all_processes};
use procfs::{ProcResult, net};

/// A parent's id may be reused while we read, so a chain of parents is not certain to end.
const MAX_PROCESS_DEPTH: usize = 256;

/// Returns true if the client of a connection was started by this process, directly or not.
///
/// # Errors
/// When `/proc` cannot be read.
pub(super) fn is_descendant(client_port: u16, server_port: u16) -> ProcResult<bool> {
    // A client may reach an IPv4 address from an IPv6 socket. The second table is missing if IPv6 is turned off.
    let sockets: Vec<u64> = net::tcp()?
        .into_iter()
        .chain(net::tcp6().unwrap_or_default())
        .filter(|socket| {
            socket.local_address.port() == client_port
                && socket.remote_address.port() == server_port
        })
        .map(|socket| socket.inode)
        .collect();

    Ok(all_processes()?
        .flatten()
        .filter(descends_from_node)
        .flat_map(|process| process.fd())
        .flatten()
        .flatten()
        .any(|file| matches!(file.target, FDTarget::Socket(inode) if sockets.contains(&inode))))
}

fn descends_from_node(process: &Process) -> bool {
    let node = std::process::id().cast_signed();
    // `status` cannot be parsed if the name of a process is not UTF-8, but `stat` can.
    let parent = |id: &i32| Some(Process::new(*id).ok()?.stat().ok()?.ppid);

    std::iter::successors(parent(&process.pid), parent)
        .take(MAX_PROCESS_DEPTH)
        .any(|id| id == node)
}
