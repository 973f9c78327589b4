//! Finds out and checks all that it can while InfluxDB still runs. It changes nothing.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use client::connection::is_access_denied;
use client::output::print;
use commands::health::local_endpoint;
use config::service::{self, ServiceSettings};
use config::volume::Account;
use migrate::SourceChoices;
use nix::unistd::{Group, User};
use plumbing::files::is_visible;

use super::error::MachineError;
use super::node_settings::NodeSettings;
use super::place::Place;
use super::probe::{self, ANONYMOUS_QUERY, PATIENCE};
use super::systemd::{Properties, Service};
use super::{NODE_FILE, NodeChecks, habits, messages, process};
use crate::copy::{CopyError, CopySource, LackOfSpace};

/// A takeover that has passed its checks.
pub(super) struct Preparation {
    pub influxdb: Service,
    pub influxdb_url: String,
    pub influxdb_settings: ServiceSettings,
    /// Whether InfluxDB has answered a query without credentials.
    pub is_influxdb_open: bool,
    /// The names of the units that can run only while InfluxDB's does, separated by spaces.
    pub bound_units: String,
    /// Sentences on the hooks, limits and jobs that do not move.
    pub habits: Vec<String>,
    /// InfluxDB's files while it was running. The copy lists them again.
    pub source: CopySource,
    pub choices: SourceChoices,
    pub node: NodeSettings,
    pub node_drop_in: String,
    pub account: Account,
    /// The directory for the node's `files`, `wal` and `meta`.
    pub root: PathBuf,
    /// True if `root` is not the directory that the package has prepared.
    pub is_root_new: bool,
}

impl Preparation {
    pub fn check(
        service_name: &str,
        chosen_root: Option<&Path>,
        choices: SourceChoices,
        checks: NodeChecks,
    ) -> Result<Self, MachineError> {
        let node_service = Service::node().properties()?;
        let account = check_node_service(&node_service)?;
        let place = Place::find(chosen_root, &node_service, account)?;

        let properties = Service(service_name.into()).properties()?;
        if !properties.is_loaded() {
            return Err(MachineError::NoInfluxDbService(service_name.into()));
        }

        // The name may have been an alias.
        let influxdb = Service(properties.get("Id").into());
        let (influxdb_settings, process, status) = read_influxdb(&influxdb)?;
        let node = NodeSettings::new(&influxdb_settings, &process, account, &place, checks)?;
        let is_influxdb_open = !is_access_denied(status);
        if !is_influxdb_open && !node.config.auth.enabled {
            return Err(MachineError::WouldBeOpen);
        }

        let server = &node.config.server;
        if is_all_addresses(&server.bind_address)
            && !process::is_port_open_on_all_addresses(server.port)
        {
            return Err(MachineError::WouldListenWider(server.port));
        }

        let source = CopySource::open(influxdb_settings.files.clone()).map_err(CopyError::from)?;
        source.inventory.check_readable().map_err(CopyError::from)?;
        if chosen_root.is_none() {
            place.check_default_suits(source.location.path())?;
        }

        let root = &place.root;
        let disk = root
            .ancestors()
            .find(|path| is_visible(path))
            .unwrap_or(root);
        if let Some(lack) = LackOfSpace::find(disk, source.survey.bytes, &node.config)? {
            let root = place.root;
            return Err(MachineError::NoSpace { root, lack });
        }

        Ok(Self {
            influxdb,
            influxdb_url: find_url(&influxdb_settings)?,
            influxdb_settings,
            is_influxdb_open,
            bound_units: properties.get("BoundBy").into(),
            habits: habits::describe(&properties, &habits::find_own_paths(&source.files)),
            source,
            choices,
            node_drop_in: node.drop_in(&properties, &place)?,
            node,
            account,
            root: place.root,
            is_root_new: place.is_new,
        })
    }

    /// Prints what will move and what stays behind.
    ///
    /// # Errors
    /// When the migration would refuse this source, as with two buckets of one name.
    pub fn show(&self) -> Result<(), MachineError> {
        print(&messages::source(self));
        migrate::show_plan(&self.source.location, &self.choices).map_err(MachineError::Plan)?;
        print(&messages::plan(self));
        Ok(())
    }
}

/// Returns InfluxDB's settings, its process, and the status of its answer to a query without credentials.
fn read_influxdb(
    influxdb: &Service,
) -> Result<(ServiceSettings, service::InfluxdProcess, u16), MachineError> {
    let url = find_url(&ServiceSettings::read(&process::find_influxd(influxdb)?)?)?;
    let ask = || probe::fetch_status(&url, ANONYMOUS_QUERY);
    if ask().is_err() {
        print(&format!("Waiting for InfluxDB to answer at {url}.\n"));
        probe::wait_for_answer(influxdb, || ask().is_ok(), |_, waited| waited > PATIENCE)?;
    }

    let status = match ask() {
        Ok(status) if status == 200 || is_access_denied(status) => status,
        answer => {
            let cause = answer.map_or_else(
                |error| error.to_string(),
                |status| format!("a query gets status {status}"),
            );
            return Err(MachineError::NoAnswer { url, cause });
        }
    };

    // Only an InfluxDB that answers has opened all its files, by which its settings are checked.
    let process = process::find_influxd(influxdb)?;
    Ok((ServiceSettings::read(&process)?, process, status))
}

fn find_url(influxdb: &ServiceSettings) -> Result<String, MachineError> {
    let (url, _certificate) = local_endpoint(&service::to_config(&influxdb.settings)?);
    Ok(url)
}

pub(super) fn is_all_addresses(address: &str) -> bool {
    address
        .parse()
        .is_ok_and(|address: IpAddr| address.is_unspecified())
}

/// Returns the account of the node's service.
fn check_node_service(properties: &Properties) -> Result<Account, MachineError> {
    if !properties.is_loaded() {
        return Err(MachineError::NoNodeService);
    }
    if properties.is_active() {
        return Err(MachineError::NodeIsRunning);
    }

    let has_variables = ["HYPERBYTEDB__", "INFLUXD"]
        .iter()
        .any(|prefix| properties.get("Environment").contains(prefix));
    if has_variables
        || !properties.get("EnvironmentFiles").is_empty()
        || !properties.get("ExecStart").contains(NODE_FILE)
    {
        return Err(MachineError::ServiceHasSettings);
    }
    find_account(properties)
}

pub(super) fn find_account(service: &Properties) -> Result<Account, MachineError> {
    let missing = |name: &str| MachineError::NoAccount(name.into());
    let user = match service.get("User") {
        "" => return Ok(Account::current()),
        name => User::from_name(name)
            .ok()
            .flatten()
            .ok_or_else(|| missing(name))?,
    };
    let group = match service.get("Group") {
        "" => user.gid,
        name => {
            Group::from_name(name)
                .ok()
                .flatten()
                .ok_or_else(|| missing(name))?
                .gid
        }
    };

    Ok(Account {
        user: user.uid.as_raw(),
        group: group.as_raw(),
    })
}
