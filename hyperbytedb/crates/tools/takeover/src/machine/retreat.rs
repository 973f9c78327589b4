//! Takes a takeover back from any state. Each step can be repeated, and none deletes data that a node has served.

use std::os::unix::fs::lchown;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::{fmt, fs};

use client::output::{print, warn};
use config::Config;
use config::volume::{Account, is_vacant};
use plumbing::files::{is_visible, may_exist};

use super::error::{MachineError, io_error};
use super::files::{self, Readers};
use super::journal::{COPY_DIRECTORY, Journal, NODE_ENTRIES};
use super::place::find_root;
use super::preparation::find_account;
use super::probe::{self, PATIENCE};
use super::start_watch::{Activity, StartWatch};
use super::systemd::{self, Service};
use super::{
    EARLIER_NODE_FILE, MARKER, NODE_FILE, has_taken_over, messages, node_settings, process, switch,
};
use crate::copy::staging_directory;

/// The port of the node that serves the data which was moved aside.
pub(super) const ASIDE_PORT: u16 = 8096;
/// That node's file, beside its data.
pub(super) const ASIDE_FILE: &str = "export.toml";

/// What is known about an InfluxDB that has been started again.
#[derive(Debug)]
pub(super) enum InfluxDbState {
    Answers,
    /// It may still be opening its shards.
    Silent {
        url: String,
        service: String,
    },
}

impl fmt::Display for InfluxDbState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answers => write!(formatter, "InfluxDB runs again with all its points."),
            Self::Silent { url, service } => write!(
                formatter,
                "InfluxDB has been started, but does not answer at {url} yet, so watch `journalctl --unit {service}`."
            ),
        }
    }
}

/// Adds the advice for an error that has interrupted the way back.
pub(super) fn unfinished(error: MachineError) -> MachineError {
    MachineError::UnfinishedRetreat(Box::new(error))
}

/// Goes back, and returns the error to report.
pub(super) fn after_failure(journal: &Journal, cause: MachineError) -> MachineError {
    let cause = Box::new(cause);
    match go_back(journal) {
        Ok(state) => MachineError::WentBack { cause, state },
        Err(failure) => MachineError::Stuck {
            cause,
            failure: Box::new(failure),
        },
    }
}

pub(super) fn go_back(journal: &Journal) -> Result<InfluxDbState, MachineError> {
    let state = return_to_influxdb(journal)?;
    clean_up(journal)?;
    Ok(state)
}

/// Refuses to replace a node with an InfluxDB that would start empty, or to move only a part of its data aside.
pub(super) fn check_way_back(journal: &Journal) -> Result<(), MachineError> {
    if !has_taken_over() {
        return Ok(());
    }

    let refuse = |cause: String| Err(MachineError::NoWayBack(cause));
    if !journal.influxdb.properties()?.is_loaded() {
        return refuse(format!(
            "the service {} is gone or masked; install or unmask it, and repeat the command",
            journal.influxdb.0
        ));
    }
    if let Some(path) = journal.influxdb_paths.iter().find(|path| !is_visible(path)) {
        return refuse(format!(
            "{} is gone; restore InfluxDB's files, and repeat the command",
            path.display()
        ));
    }
    if find_root(&node_settings::read_config()?).ok().as_ref() != Some(&journal.root) {
        return refuse(format!(
            "{NODE_FILE} now has a cluster, S3 or other directories. Remove {MARKER}, which lets InfluxDB start instead of the node, \
             stop the node, and follow docs/reference/from-influxdb.md#roll-back-to-influxdb"
        ));
    }
    Ok(())
}

/// Like [`go_back`], but returns to the node if InfluxDB does not start.
pub(super) fn undo(journal: &Journal) -> Result<(), MachineError> {
    let state = if has_taken_over() {
        leave_node(journal)?
    } else {
        return_to_influxdb(journal).map_err(unfinished)?
    };
    clean_up(journal).map_err(unfinished)?;

    let state = match state {
        InfluxDbState::Answers => "InfluxDB runs again.".to_string(),
        silent @ InfluxDbState::Silent { .. } => silent.to_string(),
    };
    print(&format!(
        "{state} The node's settings are as before the takeover.\n"
    ));
    Ok(())
}

fn leave_node(journal: &Journal) -> Result<InfluxDbState, MachineError> {
    let config = node_settings::read_config()?;
    systemd::start_watchdog(journal)?;

    return_to_influxdb(journal).or_else(|error| {
        journal.influxdb.stop()?;
        switch::create_marker()?;
        switch::start_node(&config, &AtomicBool::new(false))?;
        Err(MachineError::NoWayBack(error.to_string()))
    })
}

fn return_to_influxdb(journal: &Journal) -> Result<InfluxDbState, MachineError> {
    Service::node().stop()?;
    // The owner may have disabled it since. A full disk must not keep it from starting now.
    let enabled = journal.influxdb.enable();
    files::remove(MARKER)?;

    // No client has seen these, and InfluxDB may need their space.
    let copy = journal.root.join(COPY_DIRECTORY);
    let removed = files::remove(staging_directory(&copy)).and_then(|()| files::remove(copy));

    print("Starting InfluxDB.\n");
    journal.influxdb.start()?;
    let state = wait_for_influxdb(journal)?;

    if let Err(error) = systemd::start_in_background(&journal.dependents) {
        warn(&format!("note: {error}"));
    }
    enabled.and(removed).map(|()| state)
}

fn wait_for_influxdb(journal: &Journal) -> Result<InfluxDbState, MachineError> {
    let service = &journal.influxdb;
    let mut watch = StartWatch::default();
    let mut has_exited = false;

    let answers = probe::wait_for_answer(
        service,
        || probe::fetch_status(&journal.influxdb_url, "/ping").is_ok(),
        |state, waited| {
            let activity = if state.has_run_its_command() {
                process::find_activity(service)
            } else {
                Activity::Preparing
            };
            has_exited = watch.has_failed(activity, waited);
            has_exited || waited > PATIENCE
        },
    )?;

    if answers {
        Ok(InfluxDbState::Answers)
    } else if has_exited {
        Err(MachineError::StartFailed(service.0.clone()))
    } else {
        Ok(InfluxDbState::Silent {
            url: journal.influxdb_url.clone(),
            service: service.0.clone(),
        })
    }
}

fn clean_up(journal: &Journal) -> Result<(), MachineError> {
    let aside = journal.aside_directory();
    let has_data = may_exist(&aside)
        || NODE_ENTRIES
            .iter()
            .any(|name| !is_vacant(&journal.root.join(name)));
    let advice = if has_data {
        let account = find_account(&Service::node().properties()?)?;
        move_data_aside(journal, &aside, account)?;
        messages::way_to_new_points(journal, account)
    } else {
        String::new()
    };

    if Path::new(EARLIER_NODE_FILE).symlink_metadata().is_ok() {
        files::rename(Path::new(EARLIER_NODE_FILE), Path::new(NODE_FILE))?;
        // A rename does nothing if both names are links to one file.
        files::remove(EARLIER_NODE_FILE)?;
    }
    journal.copies.iter().try_for_each(files::remove)?;

    // Without its condition, the node would compete for the port. So nothing may start it, whatever did before the takeover.
    let node = Service::node();
    systemd::stop_watchdog()?;
    node.disable()?;
    rustix::fs::sync();
    journal.influxdb.remove_drop_in()?;
    node.remove_drop_in()?;
    Service::settings_check().uninstall_beside_node()?;
    systemd::reload()?;

    print(&advice);
    Journal::remove()
}

fn move_data_aside(journal: &Journal, aside: &Path, account: Account) -> Result<(), MachineError> {
    files::create_directory(aside, 0o700)?;
    lchown(aside, Some(account.user), Some(account.group)).map_err(io_error(aside))?;

    // A second attempt may find the node's file restored already.
    if !aside
        .join(ASIDE_FILE)
        .try_exists()
        .map_err(io_error(aside))?
    {
        let readers = Readers::Group(account.group);
        let last_file = fs::read(NODE_FILE).map_err(io_error(NODE_FILE))?;
        files::write(aside.join("node.toml"), &last_file, readers)?;

        // The owner may have changed these since, and they need not exist anywhere else.
        for copy in journal.copies.iter().filter(|copy| may_exist(copy)) {
            let content = fs::read(copy).map_err(io_error(copy))?;
            files::write(
                aside.join(copy.file_name().unwrap_or_default()),
                &content,
                readers,
            )?;
        }

        let text = export_config(&node_settings::read_config()?, aside)
            .changed_to_toml()
            .map_err(|error| io_error(aside)(std::io::Error::other(error)))?;
        files::write(aside.join(ASIDE_FILE), text.as_bytes(), readers)?;
    }

    for name in NODE_ENTRIES.iter().rev() {
        if journal
            .root
            .join(name)
            .try_exists()
            .map_err(io_error(&journal.root))?
        {
            files::rename(&journal.root.join(name), &aside.join(name))?;
        }
    }
    Ok(())
}

/// The settings of a node that only hands out the data in `aside`, on the loopback address and to the same users. Its tasks
/// must not run beside InfluxDB's.
fn export_config(node: &Config, aside: &Path) -> Config {
    let mut config = Config {
        auth: node.auth.clone(),
        ..Config::default()
    };
    config.storage.set_common_root(aside);
    config.server.port = ASIDE_PORT;
    config.continuous_queries.enabled = false;
    config.subscriptions.enabled = false;
    config.retention.enabled = false;
    config
}
