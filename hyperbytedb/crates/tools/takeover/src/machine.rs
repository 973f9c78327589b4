//! `hyperbytedb take-over`: puts the node's service in the place of InfluxDB's on this machine, and back.
//!
//! One file, [`MARKER`], decides which of the two services may start, through a condition in a drop-in of each. It is created
//! when the copy and the node's settings are complete. So whenever the command is killed, one server starts at the next boot,
//! and has all the points. A package that enables or restarts InfluxDB's service does not change that.
//!
//! `preparation` checks all that it can while InfluxDB runs, and `switch` makes the changes. The `journal` is written before
//! the first of them, and `retreat` takes them back from any state: after a failure, after a kill, and for `--undo`.

mod error;
mod files;
mod habits;
mod journal;
mod messages;
mod node_settings;
mod old_settings;
mod place;
mod preparation;
mod probe;
mod process;
mod retreat;
mod start_watch;
mod switch;
mod systemd;

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use clap::Args;
use client::output::{fail, print, warn};
use config::Config;
use config::volume::Account;
use migrate::SourceChoices;
use plumbing::files::is_visible;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

use self::error::{MachineError, io_error};
use self::journal::Journal;
use self::preparation::Preparation;
use self::systemd::Service;

/// While this file exists, only the node's service may start, and otherwise only InfluxDB's. It does not lie beside the
/// node's data, because a disk that is not mounted must not bring an outdated InfluxDB back.
const MARKER: &str = "/etc/hyperbytedb/in-place-of-influxdb";
const NODE_FILE: &str = "/etc/hyperbytedb/node.toml";
const EARLIER_NODE_FILE: &str = "/etc/hyperbytedb/node.toml.before-take-over";
const LOCK_FILE: &str = "/run/hyperbytedb-take-over.lock";

/// Take the place of this machine's InfluxDB service, with its data and its settings.
///
/// The command checks what it can while InfluxDB runs, shows what will move, and asks. It then stops InfluxDB, copies and
/// compares its data, converts its settings, and starts the service hyperbytedb on its port. InfluxDB's files are only read.
/// After a failure or Ctrl-C, InfluxDB runs again. It needs root and systemd.
#[derive(Debug, Clone, Args)]
pub struct TakeOverCommand {
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// Only check, and show what would happen
    #[arg(long)]
    dry_run: bool,
    /// Go back to InfluxDB, and move the node's data aside
    #[arg(long, conflicts_with_all = ["service", "into", "databases", "missing_shards_are_empty"])]
    undo: bool,
    /// Only look for changes to InfluxDB's configuration file since the takeover, as every start of either service does.
    ///
    /// If that file has turned authentication on, the node is restarted and requires credentials too.
    #[arg(long, exclusive = true)]
    check_settings: bool,
    /// Directory for the node's data; required if InfluxDB's data is on another disk than /var/lib/hyperbytedb
    #[arg(long, value_name = "DIRECTORY")]
    into: Option<PathBuf>,
    /// The systemd service that runs InfluxDB
    #[arg(long, default_value = "influxdb", value_name = "NAME")]
    service: String,
    /// Select or rename a database or bucket, as in `migrate finish`; may be repeated
    #[arg(long = "db", visible_alias = "database", value_name = "NAME[:NEW]")]
    databases: Vec<String>,
    /// Treat shards without files as empty instead of lost
    #[arg(long)]
    missing_shards_are_empty: bool,
}

/// What only the server's libraries can tell about a node's settings.
#[derive(Clone, Copy)]
pub struct NodeChecks {
    /// Returns a message for each problem that would prevent the start.
    pub find_problems: fn(&Config) -> Vec<String>,
    /// Returns the id of the group in `server.unix_socket_group`, if that names one.
    pub resolve_group: fn(&str) -> io::Result<Option<u32>>,
}

/// Returns true on a machine whose node has taken InfluxDB's place through this command.
pub(super) fn has_taken_over() -> bool {
    is_visible(MARKER)
}

impl TakeOverCommand {
    /// `config_file` is that of `--config`.
    pub fn run(&self, config_file: Option<&Path>, checks: NodeChecks) -> ExitCode {
        match self.execute(config_file, checks) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&error),
        }
    }

    fn execute(&self, config_file: Option<&Path>, checks: NodeChecks) -> Result<(), MachineError> {
        if config_file.is_some_and(|file| file != Path::new(NODE_FILE)) {
            return Err(MachineError::OtherConfigFile);
        }
        if !systemd::is_running() {
            return Err(MachineError::NoSystemd);
        }
        if !Account::current().is_root() {
            return Err(MachineError::NotRoot);
        }

        // A take-over that starts the node has the lock, and waits for this check.
        if self.check_settings {
            let journal = Journal::read()?.filter(|_| has_taken_over());
            return journal.map_or(Ok(()), old_settings::check);
        }

        let _lock = lock()?;
        match Journal::read()? {
            Some(journal) if self.undo => self.undo(&journal),
            None if self.undo => Err(MachineError::NothingToUndo),
            Some(journal) if has_taken_over() => self.confirm_switch(&journal),
            Some(_) if self.dry_run => Err(MachineError::Unfinished),
            Some(journal) => {
                // InfluxDB has usually run since, so nothing of that attempt's copy can be trusted.
                print("An earlier take-over has not ended, so its changes are taken back first.\n");
                retreat::go_back(&journal).map_err(retreat::unfinished)?;
                self.take_over(checks)
            }
            None => self.take_over(checks),
        }
    }

    fn take_over(&self, checks: NodeChecks) -> Result<(), MachineError> {
        let choices = SourceChoices {
            databases: self.databases.clone(),
            missing_shards_are_empty: self.missing_shards_are_empty,
        };
        let preparation = Preparation::check(&self.service, self.into.as_deref(), choices, checks)?;
        preparation.show()?;
        if !self.is_confirmed("Stop InfluxDB, and take its place?")? {
            return Ok(());
        }

        let is_cancelled = catch_signals()?;
        let journal = Journal::new(&preparation)?;
        if let Err(error) = switch::run(&preparation, &journal, &is_cancelled) {
            return Err(retreat::after_failure(&journal, error));
        }

        switch::finish(&journal);
        Ok(())
    }

    /// Repeats the last step, before which an earlier run may have been killed.
    fn confirm_switch(&self, journal: &Journal) -> Result<(), MachineError> {
        print(
            "The node has taken InfluxDB's place before, so nothing is copied or compared now.\n",
        );
        if self.dry_run {
            return Ok(());
        }

        // Removing our package disables the service, and installing it again does not enable it.
        Service::node().enable()?;
        switch::forward_starts(&journal.influxdb)?;
        switch::start_node(&node_settings::read_config()?, &AtomicBool::new(false))
            .map_err(|error| MachineError::NodeStaysDown(Box::new(error)))?;
        switch::finish(journal);
        Ok(())
    }

    fn undo(&self, journal: &Journal) -> Result<(), MachineError> {
        retreat::check_way_back(journal)?;
        print(&messages::undo_plan(journal));
        if !self.is_confirmed("Stop the node, and go back to InfluxDB?")? {
            return Ok(());
        }

        // The way back must not end halfway.
        let _ignored = catch_signals()?;
        retreat::undo(journal)
    }

    /// Returns false for a dry run.
    fn is_confirmed(&self, question: &str) -> Result<bool, MachineError> {
        if self.dry_run {
            print("This was a dry run, so nothing has changed.\n");
            return Ok(false);
        }
        if self.yes {
            return Ok(true);
        }

        warn(&format!("{question} (y/n)"));
        let mut answer = String::new();
        io::stdin()
            .read_line(&mut answer)
            .map_err(io_error("standard input"))?;

        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(true),
            _ => Err(MachineError::Declined),
        }
    }
}

/// Waits for any other run of this command, and for the watchdog of one that was killed.
fn lock() -> Result<File, MachineError> {
    let file = File::create(LOCK_FILE).map_err(io_error(LOCK_FILE))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            warn("waiting for another take-over to end");
            file.lock().map_err(io_error(LOCK_FILE))?;
        }
        Err(TryLockError::Error(error)) => return Err(io_error(LOCK_FILE)(error)),
    }
    Ok(file)
}

/// Returns a flag that Ctrl-C, a lost terminal and their like set, instead of ending the process.
fn catch_signals() -> Result<Arc<AtomicBool>, MachineError> {
    let is_cancelled = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP, SIGQUIT] {
        signal_hook::flag::register(signal, is_cancelled.clone()).map_err(MachineError::Signals)?;
    }
    Ok(is_cancelled)
}
