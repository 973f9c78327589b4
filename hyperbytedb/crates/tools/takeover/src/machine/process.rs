//! Finds the `influxd` of a service, which need not be its main process, since some packages start it from a script.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use config::service::InfluxdProcess;
use nix::unistd::{Uid, User};

use super::error::{MachineError, io_error};
use super::start_watch::Activity;
use super::systemd::Service;

pub(super) fn find_influxd(service: &Service) -> Result<InfluxdProcess, MachineError> {
    let directory = find_directory(service)?
        .ok_or_else(|| MachineError::NoInfluxDbProcess(service.0.clone()))?;

    if is_confined(&directory).map_err(io_error(&directory))? {
        return Err(MachineError::Confined(service.0.clone()));
    }
    read_process(&directory).map_err(io_error(&directory))
}

/// What a service does that has run its command.
pub(super) fn find_activity(service: &Service) -> Activity {
    if matches!(find_directory(service), Ok(Some(_))) {
        return Activity::Influxd;
    }

    let ids: Vec<u32> = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| is_in_service(&entry.path(), service))
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect();
    let child = ids.iter().max().copied().filter(|_| ids.len() > 1);
    Activity::Script { child }
}

/// Returns true if a program listens on this TCP port of all addresses, of IPv4 or of IPv6.
pub(super) fn is_port_open_on_all_addresses(port: u16) -> bool {
    const LISTENING: &str = "0A";

    let suffix = format!(":{port:04X}");
    let is_open = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [_, local_address, _, LISTENING, ..] = columns[..] else {
            return false;
        };
        local_address
            .strip_suffix(&suffix)
            .is_some_and(|address| address.bytes().all(|digit| digit == b'0'))
    };

    // A kernel without IPv6 lacks the second table.
    ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .any(|table| table.lines().any(is_open))
}

fn find_directory(service: &Service) -> Result<Option<PathBuf>, MachineError> {
    let directory = fs::read_dir("/proc")
        .map_err(io_error("/proc"))?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .find(|directory| is_influxd(directory) && is_in_service(directory, service));
    Ok(directory)
}

/// The program counts, and not the name by which it was called, which a link to this program has too. The name has a suffix
/// once an upgrade has replaced the file.
fn is_influxd(directory: &Path) -> bool {
    fs::read_link(directory.join("exe")).is_ok_and(|program| {
        program
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"influxd"))
    })
}

fn is_in_service(directory: &Path, service: &Service) -> bool {
    let suffix = format!("/{}", service.0);
    fs::read_to_string(directory.join("cgroup"))
        .is_ok_and(|groups| groups.lines().any(|group| group.ends_with(&suffix)))
}

/// Returns true if the paths or the addresses in the settings of a process would mean something else to the node.
fn is_confined(directory: &Path) -> io::Result<bool> {
    for name in ["root", "ns/net"] {
        let theirs = fs::metadata(directory.join(name))?;
        let ours = fs::metadata(Path::new("/proc/self").join(name))?;
        if (theirs.dev(), theirs.ino()) != (ours.dev(), ours.ino()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn read_process(directory: &Path) -> io::Result<InfluxdProcess> {
    let read_list = |name: &str| -> io::Result<Vec<String>> {
        let bytes = fs::read(directory.join(name))?;
        Ok(String::from_utf8_lossy(&bytes)
            .split_terminator('\0')
            .map(str::to_string)
            .collect())
    };

    let environment = read_list("environ")?
        .iter()
        .filter_map(|variable| variable.split_once('='))
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect();
    // A file may be closed while the list is read.
    let open_files = fs::read_dir(directory.join("fd"))?
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok())
        .collect();
    let working_directory = fs::read_link(directory.join("cwd"))?;

    Ok(InfluxdProcess {
        arguments: read_list("cmdline")?.into_iter().skip(1).collect(),
        environment,
        // InfluxDB falls back on its working directory too.
        home: find_home(directory)?.unwrap_or_else(|| working_directory.clone()),
        working_directory,
        open_files,
    })
}

fn find_home(directory: &Path) -> io::Result<Option<PathBuf>> {
    let user = Uid::from_raw(fs::metadata(directory)?.uid());
    Ok(User::from_uid(user)?.map(|user| user.dir))
}
