//! Takes a takeover back from any state. Each step can be repeated, and none deletes data that a node has served.

use std::fs;
use std::os::unix::fs::lchown;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use client::output::{print, warn};
use config::Config;
use config::volume::is_vacant;

use super::error::{MachineError, io_error};
use super::files::{self, Readers};
use super::journal::{COPY_DIRECTORY, Journal, NODE_ENTRIES};
use super::preparation::{find_account, find_root};
use super::probe::{self, PATIENCE};
use super::systemd::{self, Service};
use super::{
    EARLIER_NODE_FILE, MARKER, NODE_FILE, has_taken_over, messages, node_settings, switch,
};
use crate::app::influxdb_volume::copy::staging_directory;

/// The port of the node that serves the data which was moved aside.
pub(super) const ASIDE_PORT: u16 = 8096;
/// That node's file, beside its data.
pub(super) const ASIDE_FILE: &str = "export.toml";

/// Goes back, and returns the error to report.
pub(super) fn after_failure(journal: &Journal, cause: MachineError) -> MachineError {
    let cause = Box::new(cause);
    match go_back(journal) {
        Ok(()) => MachineError::WentBack(cause),
        Err(failure) => MachineError::Stuck {
            cause,
            failure: Box::new(failure),
        },
    }
}

pub(super) fn go_back(journal: &Journal) -> Result<(), MachineError> {
    return_to_influxdb(journal)?;
    clean_up(journal)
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
    if let Some(path) = journal.influxdb_paths.iter().find(|path| !path.exists()) {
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
    if has_taken_over() {
        let config = node_settings::read_config()?;
        systemd::start_watchdog(journal)?;

        if let Err(error) = return_to_influxdb(journal) {
            journal.influxdb.stop()?;
            switch::create_marker()?;
            switch::start_node(&config, &AtomicBool::new(false))?;
            return Err(MachineError::NoWayBack(error.to_string()));
        }
    } else {
        return_to_influxdb(journal)?;
    }

    clean_up(journal)?;
    print("InfluxDB runs again, and the node's settings are as before the takeover.\n");
    Ok(())
}

fn return_to_influxdb(journal: &Journal) -> Result<(), MachineError> {
    Service::node().stop()?;
    // The owner may have disabled it since. A full disk must not keep it from starting now.
    let enabled = journal.influxdb.enable();
    files::remove(MARKER)?;

    // No client has seen these, and InfluxDB may need their space.
    let copy = journal.root.join(COPY_DIRECTORY);
    let removed = files::remove(staging_directory(&copy)).and_then(|()| files::remove(copy));

    print("Starting InfluxDB.\n");
    journal.influxdb.start()?;
    let answers = || probe::fetch_status(&journal.influxdb_url, "/ping").is_ok();
    if !probe::wait_for_answer(&journal.influxdb, answers, |_, waited| waited > PATIENCE)? {
        warn(&format!(
            "note: InfluxDB has started, but does not answer at {} yet; watch `journalctl --unit {}`",
            journal.influxdb_url, journal.influxdb.0
        ));
    }

    if let Err(error) = systemd::start_in_background(&journal.dependents) {
        warn(&format!("note: {error}"));
    }
    enabled.and(removed)
}

fn clean_up(journal: &Journal) -> Result<(), MachineError> {
    let aside = journal.aside_directory();
    let has_data = aside.exists()
        || NODE_ENTRIES
            .iter()
            .any(|name| !is_vacant(&journal.root.join(name)));
    if has_data {
        move_data_aside(journal, &aside)?;
    }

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
    node.remove_drop_in()?;
    journal.influxdb.remove_drop_in()?;
    systemd::reload()?;

    if has_data {
        print(&messages::way_to_new_points(journal));
    }
    Journal::remove()
}

fn move_data_aside(journal: &Journal, aside: &Path) -> Result<(), MachineError> {
    let account = find_account(&Service::node().properties()?)?;
    files::create_directory(aside, 0o700)?;
    lchown(aside, Some(account.user), Some(account.group)).map_err(io_error(aside))?;

    // A second attempt may find the node's file restored already.
    if !aside.join(ASIDE_FILE).exists() {
        let readers = Readers::Group(account.group);
        let last_file = fs::read(NODE_FILE).map_err(io_error(NODE_FILE))?;
        files::write(aside.join("node.toml"), &last_file, readers)?;

        // The owner may have changed these since, and they need not exist anywhere else.
        for copy in journal.copies.iter().filter(|copy| copy.exists()) {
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
        if journal.root.join(name).exists() {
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
