//! Looks at and controls services through `systemctl`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

use super::LOCK_FILE;
use super::error::MachineError;
use super::files::{self, Readers};
use super::journal::Journal;

const NODE_UNIT: &str = "hyperbytedb.service";
const SETTINGS_CHECK_UNIT: &str = "hyperbytedb-influxdb-settings.service";
const UNIT_DIRECTORY: &str = "/etc/systemd/system";
const WATCHDOG_UNIT: &str = "hyperbytedb-take-over-watchdog.service";
const DROP_IN_NAME: &str = "hyperbytedb-take-over.conf";
const DROP_IN_HEADER: &str = "\
# Written by `hyperbytedb take-over`, and removed by its --undo. The file named below decides which of the two servers starts.
";

pub(super) fn is_running() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

/// A unit, by its name.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Service(pub String);

/// The properties of a unit at one moment.
pub(super) struct Properties(BTreeMap<String, String>);

impl Properties {
    /// `systemctl` leaves out some properties that are empty.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn is_loaded(&self) -> bool {
        self.get("LoadState") == "loaded"
    }

    pub fn is_active(&self) -> bool {
        self.get("ActiveState") == "active"
    }

    /// Returns false while the service waits for other units, or runs its `ExecStartPre`.
    pub fn has_run_its_command(&self) -> bool {
        matches!(
            self.get("SubState"),
            "start" | "start-post" | "running" | "exited"
        )
    }

    /// Returns true if the service has no process, and no start of it is queued. It may still be about to try again.
    pub fn is_down(&self) -> bool {
        let is_stopped = matches!(self.get("ActiveState"), "inactive" | "failed");
        is_stopped && self.get("Job").is_empty() || self.get("SubState") == "auto-restart"
    }
}

impl Service {
    pub fn node() -> Self {
        Self(NODE_UNIT.into())
    }

    /// The unit that looks at InfluxDB's settings before either server starts.
    pub fn settings_check() -> Self {
        Self(SETTINGS_CHECK_UNIT.into())
    }

    pub fn properties(&self) -> Result<Properties, MachineError> {
        let output = self.control(&["show"])?;
        let properties = output
            .lines()
            .filter_map(|line| line.split_once('='))
            .map(|(name, value)| (name.to_string(), value.to_string()));
        Ok(Properties(properties.collect()))
    }

    /// The running units that systemd would stop together with this one.
    pub fn active_dependents(&self) -> Result<Vec<Self>, MachineError> {
        let mut found = vec![self.clone()];
        let mut next = 0;
        while let Some(unit) = found.get(next) {
            let properties = unit.properties()?;
            for relation in ["RequiredBy", "BoundBy", "ConsistsOf"] {
                for name in properties.get(relation).split_whitespace() {
                    let dependent = Self(name.into());
                    if found.iter().all(|known| known.0 != name)
                        && dependent.properties()?.is_active()
                    {
                        found.push(dependent);
                    }
                }
            }
            next += 1;
        }
        Ok(found.split_off(1))
    }

    /// Queues a start.
    pub fn start(&self) -> Result<(), MachineError> {
        // A start would wait for the end of the pause after the last failure, during which the service counts as down.
        if self.properties()?.get("SubState") == "auto-restart" {
            self.stop()?;
        }

        // Earlier failures may have used up the starts that systemd allows. This fails for a unit that has not failed.
        let _ignored = self.control(&["reset-failed"]);
        self.control(&["start", "--no-block"]).map(drop)
    }

    /// Queues a restart, unless the service is stopped.
    pub fn restart_if_running(&self) -> Result<(), MachineError> {
        self.control(&["try-restart", "--no-block"]).map(drop)
    }

    /// Returns when the service has stopped.
    pub fn stop(&self) -> Result<(), MachineError> {
        if self.properties()?.get("LoadState") == "not-found" {
            return Ok(());
        }
        self.control(&["stop"]).map(drop)
    }

    /// Lets the service start at boot.
    pub fn enable(&self) -> Result<(), MachineError> {
        if self.properties()?.get("UnitFileState") != "disabled" {
            return Ok(());
        }
        self.control(&["enable"]).map(drop)
    }

    pub fn disable(&self) -> Result<(), MachineError> {
        if self.properties()?.get("UnitFileState") != "enabled" {
            return Ok(());
        }
        self.control(&["disable"]).map(drop)
    }

    /// The drop-in takes effect with [`reload`].
    pub fn write_drop_in(&self, text: &str) -> Result<(), MachineError> {
        let directory = self.drop_in_directory();
        files::create_directory(&directory, 0o755)?;

        let content = format!("{DROP_IN_HEADER}{text}");
        files::write(
            directory.join(DROP_IN_NAME),
            content.as_bytes(),
            Readers::All,
        )
    }

    pub fn remove_drop_in(&self) -> Result<(), MachineError> {
        let directory = self.drop_in_directory();
        files::remove(directory.join(DROP_IN_NAME))?;

        // The directory stays if it has the owner's own drop-ins.
        let _ignored = fs::remove_dir(directory);
        Ok(())
    }

    /// Creates a unit that starts whenever the node's does. It takes effect with [`reload`].
    pub fn install_beside_node(&self, text: &str) -> Result<(), MachineError> {
        let content = format!("{DROP_IN_HEADER}{text}");
        files::write(self.unit_file(), content.as_bytes(), Readers::All)?;
        run(
            "systemctl",
            &["add-wants", "--no-reload", "--", NODE_UNIT, &self.0],
        )
        .map(drop)
    }

    pub fn uninstall_beside_node(&self) -> Result<(), MachineError> {
        let wants = Self::node().unit_file().with_added_extension("wants");
        files::remove(wants.join(&self.0))?;
        // The directory stays if it has the owner's own links.
        let _ignored = fs::remove_dir(wants);

        files::remove(self.unit_file())
    }

    fn unit_file(&self) -> PathBuf {
        Path::new(UNIT_DIRECTORY).join(&self.0)
    }

    fn drop_in_directory(&self) -> PathBuf {
        self.unit_file().with_added_extension("d")
    }

    fn control(&self, arguments: &[&str]) -> Result<String, MachineError> {
        run("systemctl", &[arguments, &["--", &self.0]].concat())
    }
}

/// A path as one word of a unit file.
pub(super) fn quote(path: &Path) -> String {
    let text = path.to_string_lossy();
    let escaped = text
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('%', "%%");
    format!("\"{escaped}\"")
}

pub(super) fn reload() -> Result<(), MachineError> {
    run("systemctl", &["daemon-reload"]).map(drop)
}

pub(super) fn start_in_background(services: &[Service]) -> Result<(), MachineError> {
    services.iter().try_for_each(Service::start)
}

/// Starts a temporary service that starts both servers as soon as this process loses its lock, and their conditions let one
/// of them through. After a `kill -9`, the machine would otherwise have no server until its next boot. Both services must
/// have their drop-ins until [`stop_watchdog`].
pub(super) fn start_watchdog(journal: &Journal) -> Result<(), MachineError> {
    stop_watchdog()?;

    let mut arguments = vec!["--quiet", "--collect", "--unit", WATCHDOG_UNIT];
    arguments.extend(["flock", LOCK_FILE, "systemctl", "start", "--no-block", "--"]);
    arguments.extend([journal.influxdb.0.as_str(), NODE_UNIT]);
    arguments.extend(journal.dependents.iter().map(|unit| unit.0.as_str()));
    run("systemd-run", &arguments).map(drop)
}

pub(super) fn stop_watchdog() -> Result<(), MachineError> {
    Service(WATCHDOG_UNIT.into()).stop()
}

fn run(program: &str, arguments: &[&str]) -> Result<String, MachineError> {
    let failure = |message: String| MachineError::Command {
        command: format!("{program} {}", arguments.join(" ")),
        message,
    };

    // In a process group of its own, it does not get the Ctrl-C of the terminal.
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .process_group(0)
        .output()
        .map_err(|error| failure(error.to_string()))?;

    if !output.status.success() {
        return Err(failure(
            String::from_utf8_lossy(&output.stderr).trim().to_string(),
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
