//! Finds out and checks all that it can while InfluxDB still runs. It changes nothing.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use client::connection::is_access_denied;
use client::output::print;
use commands::health::local_endpoint;
use config::Config;
use config::service::{self, ServiceSettings};
use config::volume::{Account, is_vacant};
use nix::unistd::{Group, User};

use super::error::{MachineError, io_error};
use super::journal::{COPY_DIRECTORY, NODE_ENTRIES};
use super::node_settings::{self, NodeSettings};
use super::probe::{self, ANONYMOUS_QUERY, PATIENCE};
use super::systemd::{Properties, Service};
use super::{EARLIER_NODE_FILE, NODE_FILE, messages, process};
use crate::app::influxdb_volume::copy::{CopyError, CopySource, LackOfSpace, staging_directory};
use crate::app::influxdb_volume::shell_quote;
use crate::app::influxdb_volume::temporary_node::own_program;

/// A takeover that has passed its checks.
pub(super) struct Preparation {
    pub influxdb: Service,
    pub influxdb_url: String,
    pub influxdb_settings: ServiceSettings,
    /// Whether InfluxDB has answered a query without credentials.
    pub is_influxdb_open: bool,
    /// The names of the units that can run only while InfluxDB's does, separated by spaces.
    pub bound_units: String,
    /// InfluxDB's files while it was running. The copy lists them again.
    pub source: CopySource,
    /// Further arguments for `migrate`.
    pub arguments: Vec<String>,
    pub node: NodeSettings,
    pub node_drop_in: String,
    pub account: Account,
    /// The directory for the node's `files`, `wal` and `meta`.
    pub root: PathBuf,
}

impl Preparation {
    pub fn check(service_name: &str, arguments: Vec<String>) -> Result<Self, MachineError> {
        let node_service = Service::node().properties()?;
        let account = check_node_service(&node_service)?;
        let root = find_root(&node_settings::read_config()?)?;
        check_service_may_write(&node_service, &root)?;
        check_node_is_new(&root)?;

        let properties = Service(service_name.into()).properties()?;
        if !properties.is_loaded() {
            return Err(MachineError::NoInfluxDbService(service_name.into()));
        }

        // The name may have been an alias.
        let influxdb = Service(properties.get("Id").into());
        let (influxdb_settings, process, status) = read_influxdb(&influxdb)?;
        let node = NodeSettings::new(&influxdb_settings, &process, account)?;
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
        let disk = root.ancestors().find(|path| path.exists()).unwrap_or(&root);
        if let Some(lack) = LackOfSpace::find(disk, source.survey.bytes, &node.config)? {
            return Err(MachineError::NoSpace { root, lack });
        }

        Ok(Self {
            influxdb,
            influxdb_url: find_url(&influxdb_settings)?,
            influxdb_settings,
            is_influxdb_open,
            bound_units: properties.get("BoundBy").into(),
            source,
            arguments,
            node_drop_in: node.drop_in(&properties)?,
            node,
            account,
            root,
        })
    }

    /// Prints what will move and what stays behind.
    ///
    /// # Errors
    /// When the migration would refuse this source, as with two buckets of one name.
    pub fn show(&self) -> Result<(), MachineError> {
        print(&messages::source(self));

        let scratch = tempfile::tempdir().map_err(io_error(std::env::temp_dir()))?;
        let status = own_program()
            .and_then(|mut command| {
                command
                    .args(["migrate", "plan", "--before-takeover"])
                    .args(&self.arguments);
                self.source.add_options(&mut command, scratch.path())?;
                command.status()
            })
            .map_err(CopyError::Process)?;
        if !status.success() {
            return Err(MachineError::Plan);
        }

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

/// Root copies the data, so the service's own limits would only show after the whole downtime.
fn check_service_may_write(service: &Properties, root: &Path) -> Result<(), MachineError> {
    let state_directory = Path::new("/var/lib").join(service.get("StateDirectory"));
    if state_directory.is_symlink() {
        return Err(MachineError::LinkedStateDirectory(state_directory));
    }
    if service.get("ProtectSystem") != "strict" {
        return Ok(());
    }

    // The entries may have prefixes and spaces, so only their ends are reliable.
    let writable = format!(
        "{} {} ",
        state_directory.display(),
        service.get("ReadWritePaths")
    );
    let is_writable = |path: &Path| {
        path.ancestors()
            .any(|directory| writable.contains(&format!("{} ", directory.display())))
    };
    if is_writable(root)
        || root.canonicalize().is_ok_and(|target| is_writable(&target))
        || !service.get("BindPaths").is_empty()
    {
        return Ok(());
    }
    Err(MachineError::ReadOnlyRoot(root.into()))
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

/// The directory with the `files`, `wal` and `meta` of a node that has no data elsewhere.
pub(super) fn find_root(config: &Config) -> Result<PathBuf, MachineError> {
    if config.cluster.enabled || config.storage.backend == "s3" {
        return Err(MachineError::ClusterOrS3);
    }

    config
        .storage
        .common_root()
        .filter(|_| Path::new(&config.storage.meta_dir).is_absolute())
        .ok_or(MachineError::ScatteredDirectories)
}

fn check_node_is_new(root: &Path) -> Result<(), MachineError> {
    if Path::new(EARLIER_NODE_FILE).symlink_metadata().is_ok() {
        return Err(MachineError::EarlierFileExists);
    }

    let copy = root.join(COPY_DIRECTORY);
    let paths: Vec<PathBuf> = NODE_ENTRIES
        .iter()
        .map(|name| root.join(name))
        .chain([staging_directory(&copy), copy])
        .filter(|path| path.symlink_metadata().is_ok())
        .collect();

    // A rename can replace neither a link to a directory nor a mount point.
    let is_empty =
        |path: &Path| fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none());
    if paths
        .iter()
        .any(|path| path.is_symlink() || is_empty(path) && !is_vacant(path))
    {
        return Err(MachineError::ScatteredDirectories);
    }
    if paths.iter().all(|path| is_vacant(path)) {
        return Ok(());
    }

    let aside = shell_quote(
        &root.join(
            chrono::Utc::now()
                .format("old-data-%Y%m%d-%H%M%S")
                .to_string(),
        ),
    );
    let quoted: Vec<String> = paths.iter().map(|path| shell_quote(path)).collect();
    Err(MachineError::NodeHasData(format!(
        "sudo systemctl stop hyperbytedb && sudo mkdir {aside} && sudo mv {} {aside}",
        quoted.join(" ")
    )))
}
