//! Finds the `influxd` of a service, which need not be its main process, since some packages start it from a script.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use config::service::InfluxdProcess;
use nix::unistd::{Uid, User};
use procfs::ProcResult;
use procfs::net::{self, TcpState};
use procfs::process::{FDTarget, Process, all_processes};

use super::error::{MachineError, io_error};
use super::start_watch::Activity;
use super::systemd::Service;

pub(super) fn find_influxd(service: &Service) -> Result<InfluxdProcess, MachineError> {
    let process = find_processes(service)
        .map_err(io::Error::other)
        .map_err(io_error("/proc"))?
        .find(is_influxd)
        .ok_or_else(|| MachineError::NoInfluxDbProcess(service.0.clone()))?;
    let directory = Path::new("/proc").join(process.pid.to_string());

    if is_confined(&directory).map_err(io_error(&directory))? {
        return Err(MachineError::Confined(service.0.clone()));
    }
    read_process(&process, &directory)
        .map_err(io::Error::other)
        .map_err(io_error(&directory))
}

/// What a service does that has run its command.
pub(super) fn find_activity(service: &Service) -> Activity {
    let processes: Vec<Process> = find_processes(service).into_iter().flatten().collect();
    if processes.iter().any(is_influxd) {
        return Activity::Influxd;
    }

    let child = processes
        .iter()
        .map(|process| process.pid.cast_unsigned())
        .max()
        .filter(|_| processes.len() > 1);
    Activity::Script { child }
}

/// Returns true if a program listens on this TCP port of all addresses, of IPv4 or of IPv6.
pub(super) fn is_port_open_on_all_addresses(port: u16) -> bool {
    // A kernel without IPv6 lacks the second table.
    [net::tcp(), net::tcp6()]
        .into_iter()
        .flatten()
        .flatten()
        .filter(|socket| socket.state == TcpState::Listen)
        .any(|socket| {
            socket.local_address.port() == port && socket.local_address.ip().is_unspecified()
        })
}

fn find_processes(service: &Service) -> ProcResult<impl Iterator<Item = Process>> {
    let suffix = format!("/{}", service.0);
    let is_in_service = move |process: &Process| {
        process.cgroups().is_ok_and(|groups| {
            groups
                .0
                .iter()
                .any(|group| group.pathname.ends_with(&suffix))
        })
    };
    Ok(all_processes()?.flatten().filter(is_in_service))
}

/// The program counts, and not the name by which it was called, which a link to this program has too. The name has a suffix
/// once an upgrade has replaced the file.
fn is_influxd(process: &Process) -> bool {
    process.exe().is_ok_and(|program| {
        program
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"influxd"))
    })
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

fn read_process(process: &Process, directory: &Path) -> ProcResult<InfluxdProcess> {
    // `Process::cmdline` leaves out empty arguments, so `-config ""` would take the next one as its value.
    let arguments = String::from_utf8_lossy(&fs::read(directory.join("cmdline"))?)
        .split_terminator('\0')
        .skip(1)
        .map(str::to_string)
        .collect();
    let environment = process
        .environ()?
        .iter()
        .map(|(name, value)| (name.display().to_string(), value.display().to_string()))
        .collect();
    // A file may be closed while the list is read.
    let open_files = process
        .fd()?
        .filter_map(|file| match file.ok()?.target {
            FDTarget::Path(path) => Some(path),
            _ => None,
        })
        .collect();

    let working_directory = process.cwd()?;
    let user = User::from_uid(Uid::from_raw(process.uid()?)).map_err(io::Error::from)?;
    Ok(InfluxdProcess {
        arguments,
        environment,
        // InfluxDB falls back on its working directory too.
        home: user.map_or_else(|| working_directory.clone(), |user| user.dir),
        working_directory,
        open_files,
    })
}
