//! Finds the process at the other end of a loopback TCP connection. The kernel has no call for that, so this reads
//! `/proc`, as `ss --processes` does.

use std::fs;
use std::io;
use std::path::PathBuf;

/// A parent's id may be reused while we read, so a chain of parents is not certain to end.
const MAX_PROCESS_DEPTH: usize = 256;

/// Returns true if the client of a connection was started by this process, directly or not.
///
/// # Errors
/// When `/proc` cannot be read.
pub(super) fn is_descendant(client_port: u16, server_port: u16) -> io::Result<bool> {
    // A client may reach an IPv4 address from an IPv6 socket. The second table is missing if IPv6 is turned off.
    let tables = fs::read_to_string("/proc/net/tcp")?
        + &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
    let sockets: Vec<PathBuf> = socket_inodes(&tables, client_port, server_port)
        .map(|inode| format!("socket:[{inode}]").into())
        .collect();
    let node = std::process::id();
    let entries = fs::read_dir("/proc")?.flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let mut descendants = processes.filter(|&process| {
        let ancestors = std::iter::successors(parent(process), |&ancestor| parent(ancestor));
        ancestors.take(MAX_PROCESS_DEPTH).any(|id| id == node)
    });
    Ok(descendants.any(|process| open_files(process).any(|file| sockets.contains(&file))))
}

/// The inodes of the sockets with these ports, from the lines of `/proc/net/tcp`.
fn socket_inodes(table: &str, local_port: u16, remote_port: u16) -> impl Iterator<Item = &str> {
    let port = |address: &str| u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok();
    table.lines().filter_map(move |line| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [_, local, remote, _, _, _, _, _, _, inode, ..] = columns[..] else {
            return None;
        };
        (port(local)? == local_port && port(remote)? == remote_port).then_some(inode)
    })
}

fn parent(process: u32) -> Option<u32> {
    // The name of a process, which comes first, need not be UTF-8.
    let status = fs::read(format!("/proc/{process}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let id = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    id.trim().parse().ok()
}

fn open_files(process: u32) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(format!("/proc/{process}/fd")).into_iter();
    entries
        .flatten()
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
}
