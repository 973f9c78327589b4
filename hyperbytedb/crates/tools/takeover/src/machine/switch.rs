//! The changes of a takeover, in an order that leaves one server with all the points after each of them.

use std::fs;
use std::os::unix::fs::lchown;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use client::output::{print, warn};
use commands::health::local_endpoint;
use config::Config;
use migrate::RunOutput;
use plumbing::files::may_exist;

use super::error::{MachineError, io_error};
use super::files::{self, Readers};
use super::journal::{COPY_DIRECTORY, Journal, NODE_ENTRIES};
use super::preparation::Preparation;
use super::probe::{self, PATIENCE};
use super::systemd::{self, Service};
use super::{EARLIER_NODE_FILE, MARKER, NODE_FILE, messages, old_settings};
use crate::copy::{CopyError, CopySource, Staging, VolumeCopy};

const MARKER_TEXT: &str = "While this file exists, the service hyperbytedb starts, and InfluxDB's does not. \
    To go back, run `hyperbytedb take-over --undo`. If you have removed that program, remove this file instead.\n";

/// Ends when the node is ready. After an error, the caller must go back.
pub(super) fn run(
    preparation: &Preparation,
    journal: &Journal,
    is_cancelled: &AtomicBool,
) -> Result<(), MachineError> {
    let check_signals = || {
        if is_cancelled.load(Ordering::Relaxed) {
            return Err(MachineError::Interrupted);
        }
        Ok(())
    };

    journal.write()?;
    add_conditions(preparation)?;
    systemd::start_watchdog(journal)?;
    check_signals()?;

    print("Stopping InfluxDB.\n");
    preparation.influxdb.stop()?;
    // A Ctrl-C also ends the temporary node, whose failure then says nothing new.
    let source =
        copy_data(preparation, is_cancelled).or_else(|error| check_signals().and(Err(error)))?;

    // Until the marker exists, an upgrade of its package can start InfluxDB again.
    let prepared = write_settings(preparation)
        .and_then(|()| check_stands_still(&preparation.influxdb, &source))
        .and_then(|()| check_signals());
    if let Err(error) = prepared {
        // Only this process knows that no node has served the copy. What it cannot remove is moved aside on the way back.
        let _ignored = remove_copy(&preparation.root);
        return Err(error);
    }

    create_marker()?;
    check_stands_still(&preparation.influxdb, &source)?;

    print("Starting the node.\n");
    start_node(&preparation.node.config, is_cancelled)
}

/// Lets the marker decide between the services, and both of them try to start at boot.
fn add_conditions(preparation: &Preparation) -> Result<(), MachineError> {
    // A node that has been waiting for the port would get it as soon as InfluxDB stops.
    let node = Service::node();
    node.stop()?;

    // A marker without a journal is a leftover.
    files::remove(MARKER)?;
    node.write_drop_in(&preparation.node_drop_in)?;
    forward_starts(&preparation.influxdb)?;

    node.enable()?;
    preparation.influxdb.enable()?;
    // `systemctl` does not sync its links.
    rustix::fs::sync();
    Ok(())
}

/// Lets a start of InfluxDB's service start the node, and wait for it. A stop is not passed on, because removing or disabling
/// InfluxDB's package would then stop the node. The node's service must have its condition already.
pub(super) fn forward_starts(influxdb: &Service) -> Result<(), MachineError> {
    let settings_check = Service::settings_check();
    settings_check.install_beside_node(&old_settings::unit_text()?)?;

    let units = format!("{} {}", Service::node().0, settings_check.0);
    influxdb.write_drop_in(&format!(
        "[Unit]\nConditionPathExists=!{MARKER}\nWants={units}\nAfter={units}\n"
    ))?;
    systemd::reload()
}

/// Fills the node's directories, and returns InfluxDB's files as they were copied.
fn copy_data(
    preparation: &Preparation,
    is_cancelled: &AtomicBool,
) -> Result<CopySource, MachineError> {
    let root = &preparation.root;
    let account = preparation.account;
    if preparation.is_root_new || !may_exist(root) {
        files::create_directory(root, 0o700)?;
        lchown(root, Some(account.user), Some(account.group)).map_err(io_error(root))?;
    }

    let source = CopySource::open(preparation.source.files.clone()).map_err(CopyError::from)?;
    let copy = VolumeCopy {
        source: &source,
        config: &preparation.node.config,
        choices: &preparation.choices,
        earlier_copy: None,
        is_forced: false,
        is_takeover: true,
        output: &RunOutput::Own,
        is_cancelled,
    };
    let target = root.join(COPY_DIRECTORY);
    let staging = Staging::lock(&target, copy.output, is_cancelled)?;
    copy.fill(&staging).map_err(|error| match error {
        CopyError::Incomplete { .. } => MachineError::Incomplete,
        error => error.into(),
    })?;

    staging.hand_over(account)?;
    staging.publish()?;

    // The node's own directory may be a mount point, which a rename cannot replace.
    for name in NODE_ENTRIES {
        if target.join(name).try_exists().map_err(io_error(&target))? {
            files::rename(&target.join(name), &root.join(name))?;
        }
    }
    files::remove(target)?;
    Ok(source)
}

fn remove_copy(root: &Path) -> Result<(), MachineError> {
    NODE_ENTRIES
        .iter()
        .rev()
        .try_for_each(|name| files::remove(root.join(name)))
}

fn write_settings(preparation: &Preparation) -> Result<(), MachineError> {
    // These files have keys and secrets.
    let readers = Readers::Group(preparation.account.group);
    for copy in &preparation.node.copies {
        let content = fs::read(&copy.from).map_err(io_error(&copy.from))?;
        files::write(&copy.to, &content, readers)?;
    }

    // A link keeps the owner and the mode, and is never half written.
    fs::hard_link(NODE_FILE, EARLIER_NODE_FILE)
        .and_then(|()| files::sync_parent(Path::new(EARLIER_NODE_FILE)))
        .map_err(io_error(EARLIER_NODE_FILE))?;
    files::write(NODE_FILE, preparation.node.file_text().as_bytes(), readers)?;

    // The new owners of the copy are not on the disk yet.
    rustix::fs::sync();
    Ok(())
}

fn check_stands_still(influxdb: &Service, source: &CopySource) -> Result<(), MachineError> {
    influxdb.stop()?;
    match source.inventory.find_change() {
        Some(path) => Err(CopyError::SourceChanged(path).into()),
        None => Ok(()),
    }
}

pub(super) fn create_marker() -> Result<(), MachineError> {
    files::write(MARKER, MARKER_TEXT.as_bytes(), Readers::All)
}

/// Starts the node's service, and waits until the node is ready. A signal counts only until it may have taken writes.
pub(super) fn start_node(config: &Config, is_cancelled: &AtomicBool) -> Result<(), MachineError> {
    let (url, _certificate) = local_endpoint(config);
    let node = Service::node();
    node.start()?;

    let mut active_since = None;
    let is_ready = probe::wait_for_answer(
        &node,
        || probe::fetch_status(&url, "/ready").is_ok_and(|status| status == 200),
        |state, _| {
            if state.is_active() {
                active_since.get_or_insert_with(Instant::now).elapsed() > PATIENCE
            } else {
                is_cancelled.load(Ordering::Relaxed)
            }
        },
    )?;

    if is_ready {
        Ok(())
    } else if is_cancelled.load(Ordering::Relaxed) {
        Err(MachineError::Interrupted)
    } else {
        Err(MachineError::NotReady(url))
    }
}

/// The last steps beside a node that is ready. None of them is worth going back for.
pub(super) fn finish(journal: &Journal) {
    let results = [
        systemd::stop_watchdog(),
        systemd::start_in_background(&journal.dependents),
    ];
    for error in results.into_iter().filter_map(Result::err) {
        warn(&format!("note: {error}"));
    }

    print(&messages::success(journal));
}
