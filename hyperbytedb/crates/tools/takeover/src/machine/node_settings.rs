//! Fits InfluxDB's converted settings to the node's service, which runs as another user and is more confined.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use commands::check::load_certificates;
use config::convert::set_key;
use config::service::{self, InfluxdProcess, ServiceSettings};
use config::volume::Account;
use config::{AuthBasis, Config, ConfigError, ListenerSection};
use plumbing::files::is_visible;
use toml::Table;

use super::error::{MachineError, io_error};
use super::place::Place;
use super::systemd::{self, Properties};
use super::{EARLIER_NODE_FILE, MARKER, NODE_FILE, NodeChecks};

/// The node's service does not see these directories, and purging Debian's package deletes the last one.
const UNUSABLE_DIRECTORIES: [&str; 6] = [
    "/home",
    "/root",
    "/run/user",
    "/tmp",
    "/var/tmp",
    "/var/lib/influxdb",
];
const CERTIFICATE_COPY: &str = "/etc/hyperbytedb/influxdb-certificate.pem";
const KEY_COPY: &str = "/etc/hyperbytedb/influxdb-key.pem";
/// The service may write to no other directory in `/run`.
const SOCKET: &str = "/run/hyperbytedb/influxdb.sock";
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

pub(super) struct FileCopy {
    pub from: PathBuf,
    pub to: PathBuf,
}

/// The node's settings after the takeover.
pub(super) struct NodeSettings {
    file: Table,
    pub config: Config,
    pub copies: Vec<FileCopy>,
    /// What the owner must know about them, in sentences.
    pub notes: Vec<String>,
    checks: NodeChecks,
}

pub(super) fn read_file() -> Result<Table, MachineError> {
    let text = fs::read_to_string(NODE_FILE).map_err(io_error(NODE_FILE))?;
    text.parse().map_err(|error| {
        let cause = proto::config::describe_toml_error(&text, &error);
        ConfigError(vec![format!("{NODE_FILE}: {cause}")]).into()
    })
}

/// The configuration of the node's service, which does not get the environment of this process.
pub(super) fn read_config() -> Result<Config, MachineError> {
    service::to_config(&read_file()?).map_err(MachineError::NodeFile)
}

impl NodeSettings {
    pub fn new(
        influxdb: &ServiceSettings,
        process: &InfluxdProcess,
        account: Account,
        place: &Place,
        checks: NodeChecks,
    ) -> Result<Self, MachineError> {
        let mut file = influxdb.merge_into(read_file()?);
        if place.is_new {
            for (key, name) in [
                ("data_dir", "files"),
                ("wal_dir", "wal"),
                ("meta_dir", "meta"),
            ] {
                set_key(
                    &mut file,
                    &format!("storage.{key}"),
                    place.root.join(name).to_string_lossy().as_ref(),
                );
            }
        }

        let mut settings = Self {
            config: influxdb.check(&file)?,
            file,
            copies: Vec::new(),
            notes: Vec::new(),
            checks,
        };

        let converted = service::to_config(&influxdb.settings)?;
        settings.move_outputs(&converted);
        if converted.server.tls_enabled {
            settings.provide_certificate(&converted, process, account)?;
        }

        settings.config = influxdb.check(&settings.file)?;
        // A node that has taken over is as open as InfluxDB was, which its start will know from `takeover.toml`.
        if settings.config.auth_basis == AuthBasis::Unset {
            settings.config.auth_basis = AuthBasis::InfluxDbDefault;
        }

        settings.check_inputs(account)?;
        Ok(settings)
    }

    /// Moves what InfluxDB creates outside its data directory to where the node may write.
    fn move_outputs(&mut self, influxdb: &Config) {
        if influxdb.server.unix_socket_enabled {
            set_key(&mut self.file, "server.unix_socket_path", SOCKET);
            self.notes.push(format!(
                "The Unix socket moves to {SOCKET}, so give its clients that path."
            ));
        }

        let log_path = &influxdb.logging.access_log_path;
        if !log_path.is_empty() {
            set_key(&mut self.file, "logging.access_log_path", "");
            self.notes.push(format!(
                "The access log goes to the journal, and no longer to {log_path}."
            ));
        }
    }

    /// Uses InfluxDB's certificate and key in their place, or else copies of both, so that a renewal never parts them.
    fn provide_certificate(
        &mut self,
        influxdb: &Config,
        process: &InfluxdProcess,
        account: Account,
    ) -> Result<(), MachineError> {
        let certificate = process
            .working_directory
            .join(&influxdb.server.tls_cert_path);
        let key = process
            .working_directory
            .join(&influxdb.server.tls_key_path);

        let mut with_originals = self.config.clone();
        with_originals.server.tls_cert_path = certificate.to_string_lossy().into_owned();
        with_originals.server.tls_key_path = key.to_string_lossy().into_owned();
        let expiry =
            load_certificates(&with_originals).map_err(|error| ConfigError(vec![error]))?;
        self.notes.extend(expiry);

        let needs_copies = !may_read(account, &certificate)? || !may_read(account, &key)?;
        let files = [
            ("server.tls_cert_path", certificate, CERTIFICATE_COPY),
            ("server.tls_key_path", key, KEY_COPY),
        ];
        for (setting, original, copy) in files {
            if !needs_copies {
                set_key(&mut self.file, setting, original.to_string_lossy().as_ref());
                continue;
            }

            set_key(&mut self.file, setting, copy);
            self.notes.push(format!(
                "{} is copied to {copy}, where the node can read it.",
                original.display()
            ));
            self.copies.push(FileCopy {
                from: original,
                to: copy.into(),
            });
        }
        Ok(())
    }

    /// Checks the other files that the node will read at its start.
    fn check_inputs(&self, account: Account) -> Result<(), MachineError> {
        let problems = (self.checks.find_problems)(&self.config);
        if !problems.is_empty() {
            return Err(ConfigError(problems).into());
        }

        let mut inputs = vec![("subscriptions.ca_path", &self.config.subscriptions.ca_path)];
        for (_, listener) in self.config.listeners() {
            if let ListenerSection::Collectd(collectd) = listener {
                inputs.push(("collectd.typesdb", &collectd.typesdb));
                if collectd.security_level != "none" {
                    inputs.push(("collectd.auth_file", &collectd.auth_file));
                }
            }
        }

        for (key, path) in inputs {
            if is_visible(path) && !may_read(account, Path::new(path))? {
                return Err(MachineError::Unreadable {
                    key,
                    path: path.into(),
                });
            }
        }
        Ok(())
    }

    pub fn file_text(&self) -> String {
        format!(
            "# `hyperbytedb take-over` has added InfluxDB's settings. The file from before is {EARLIER_NODE_FILE}.\n\
             # docs/reference/configuration.md lists all keys.\n\n{}",
            self.file
        )
    }

    /// The drop-in of the node's service. It hands on the addresses that systemd has kept from InfluxDB's service.
    pub fn drop_in(&self, influxdb: &Properties, place: &Place) -> Result<String, MachineError> {
        let root = systemd::quote(&place.root);
        let mut lines = vec![format!(
            "[Unit]\nConditionPathExists={MARKER}\nRequiresMountsFor={root}\n\n[Service]"
        )];
        if place.is_new {
            lines.push(format!("ReadWritePaths={root}"));
        }
        for name in ["IPAddressAllow", "IPAddressDeny"] {
            if !influxdb.get(name).is_empty() {
                lines.push(format!("{name}={}", influxdb.get(name)));
            }
        }

        if self.has_privileged_port() {
            lines.push("CapabilityBoundingSet=CAP_NET_BIND_SERVICE".into());
            lines.push("AmbientCapabilities=CAP_NET_BIND_SERVICE".into());
        }

        // A process can give its socket only to a group of its own.
        let server = &self.config.server;
        if server.unix_socket_enabled
            && let Some(group) =
                (self.checks.resolve_group)(&server.unix_socket_group).map_err(io_error(SOCKET))?
        {
            lines.push(format!("SupplementaryGroups={group}"));
        }
        Ok(lines.join("\n") + "\n")
    }

    fn has_privileged_port(&self) -> bool {
        self.config
            .listeners()
            .filter_map(|(keys, _)| keys.bind_address.rsplit_once(':')?.1.parse().ok())
            .chain([self.config.server.port])
            .any(|port: u16| port < FIRST_UNPRIVILEGED_PORT)
    }
}

/// Returns true if the node's service can read a file.
fn may_read(account: Account, path: &Path) -> Result<bool, MachineError> {
    passes_test(account, "-r", path)
}

/// Returns true if the node's service can reach what lies in a directory.
pub(super) fn may_enter(account: Account, directory: &Path) -> Result<bool, MachineError> {
    passes_test(account, "-x", directory)
}

/// Runs `test` as the node's user. Only the kernel knows all groups, modes and ACLs on the way to a path.
fn passes_test(account: Account, option: &str, path: &Path) -> Result<bool, MachineError> {
    let target = path.canonicalize().map_err(io_error(path))?;
    let is_unusable =
        |directory: &&str| path.starts_with(directory) || target.starts_with(directory);
    if UNUSABLE_DIRECTORIES.iter().any(is_unusable) {
        return Ok(false);
    }

    let status = Command::new("setpriv")
        .arg(format!("--reuid={}", account.user))
        .arg(format!("--regid={}", account.group))
        .args(["--init-groups", "test", option])
        .arg(path)
        .status()
        .map_err(io_error("setpriv"))?;
    Ok(status.success())
}
