//! Finds the node that `influxd backup` and `influxd restore` talk to, and the credentials for it.
//!
//! InfluxDB serves these commands on port 8088, without authentication. A node serves them through its HTTP API, and
//! only to administrators and to those who can read its [`local_key`]. A command that `docker exec` starts has the
//! container's environment but not its arguments, so the node's configuration files are taken from the command line of
//! process 1.

use std::ffi::OsStr;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use client::connection::{Connection, ConnectionError};
use client::login::local_address;
use client::output::CommandError;
use client::server_url::{has_port, parse_database_url};
use config::{Config, local_key};

use crate::go_flags::{GoFlags, environment_variable};
use crate::health::local_endpoint;

/// InfluxDB's port for backups, which stands for the node's HTTP port.
const BACKUP_PORT: u16 = 8088;
const LOGIN_ADVICE: &str = "unlike InfluxDB, HyperbyteDB requires an administrator for backups and restores: set \
                            INFLUX_USERNAME and INFLUX_PASSWORD";

/// The configuration files that a node was started with.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ConfigFiles {
    /// The file of `-config`.
    pub(super) influxdb: Option<PathBuf>,
    /// The file of `--config`.
    pub(super) native: Option<PathBuf>,
}

impl ConfigFiles {
    /// Finds no files unless process 1 is this program, or an init that was told to start it.
    pub(super) fn from_container_command() -> Self {
        let command_line = fs::read_to_string("/proc/1/cmdline").unwrap_or_default();
        let files = Self::from_command_line(command_line.split('\0'));
        // Root in a container may not follow this link once the node has become another user. `docker exec` starts in the
        // same directory as the node, unless an entry point has left it.
        let directory = fs::read_link("/proc/1/cwd").unwrap_or_default();
        let resolve = |path: PathBuf| directory.join(path);
        Self {
            influxdb: files.influxdb.map(resolve),
            native: files.native.map(resolve),
        }
    }

    fn from_command_line<'a>(mut arguments: impl Iterator<Item = &'a str>) -> Self {
        let mut files = Self::default();
        let mut program = None;
        while let Some(argument) = arguments.next() {
            let name = Path::new(argument).file_name().and_then(OsStr::to_str);
            if !argument.starts_with('-') && matches!(name, Some("hyperbytedb" | "influxd")) {
                program = name;
            }
            let (flag, value) = match argument.split_once('=') {
                Some((flag, value)) => (flag, Some(value)),
                None => (argument, None),
            };
            let file = match (program, flag) {
                (Some("hyperbytedb"), "--config" | "-c") => &mut files.native,
                (Some(_), "-config" | "--config") => &mut files.influxdb,
                _ => continue,
            };
            *file = value.or_else(|| arguments.next()).map(PathBuf::from);
        }
        files
    }
}

pub(crate) struct NodeTarget {
    pub(crate) url: String,
    pub(crate) certificate: Option<String>,
    /// The user and the password.
    pub(crate) login: Option<(String, String)>,
    /// How the command that was called takes other credentials.
    pub(crate) login_advice: &'static str,
}

impl NodeTarget {
    /// `config` supplies the scheme and the port, even for another `-host`.
    pub(super) fn find(flags: &GoFlags, config: &Config) -> Result<Self, CommandError> {
        let (mut local_url, certificate) = local_endpoint(config);
        if !flags
            .get("config")
            .is_some_and(|path| Path::new(path).is_file())
        {
            local_url = local_address(local_url);
        }

        let url = match flags.get("host") {
            Some(host) => remote_url(host, config)?,
            None => None,
        };
        let login = match environment_variable("INFLUX_USERNAME") {
            Some(user) => Some((
                user,
                environment_variable("INFLUX_PASSWORD").unwrap_or_default(),
            )),
            // The credentials of this container are never sent to another node.
            None if url.is_none() => match local_key::read(config) {
                Some(key) => Some((local_key::USER.to_string(), key)),
                None => container_administrator()?,
            },
            None => None,
        };
        Ok(Self {
            certificate: match url {
                Some(_) => environment_variable("SSL_CERT_FILE").or(certificate),
                None => certificate,
            },
            url: url.unwrap_or(local_url),
            login,
            login_advice: LOGIN_ADVICE,
        })
    }

    pub(super) fn connection(&self) -> Result<Connection, ConnectionError> {
        let (user, password) = self.login.clone().unzip();
        let connection = Connection::from_url(&self.url, self.certificate.clone())?;
        Ok(connection
            .with_credentials(user, password)
            .with_login_advice(self.login_advice))
    }
}

/// The URL that `-host` stands for; `None` if it names the node of the configuration.
fn remote_url(host: &str, config: &Config) -> Result<Option<String>, CommandError> {
    let invalid = |error| format!("-host: {error}");
    if host.contains("://") {
        return Ok(Some(parse_database_url(host).map_err(invalid)?.into()));
    }
    // Go reads an empty host as this machine.
    let host = match host.strip_prefix(':') {
        Some(port) if port.parse::<u16>().is_ok() => format!("localhost:{port}"),
        _ => host.to_string(),
    };
    let url = parse_database_url(&host).map_err(invalid)?;
    let port = url.port_or_known_default();
    let port = port.filter(|port| has_port(&host) && *port != BACKUP_PORT);
    let port = port.unwrap_or(config.server.port);
    let name = url.host_str().unwrap_or_default();
    let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_local = name == "localhost"
        || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified());
    if is_local && port == config.server.port {
        return Ok(None);
    }
    let scheme = if config.server.tls_enabled {
        "https"
    } else {
        "http"
    };
    Ok(Some(format!("{scheme}://{name}:{port}")))
}

/// The administrator that the container's first start created.
fn container_administrator() -> Result<Option<(String, String)>, CommandError> {
    const FILE_VARIABLE: &str = "INFLUXDB_ADMIN_PASSWORD_FILE";
    let Some(user) = environment_variable("INFLUXDB_ADMIN_USER") else {
        return Ok(None);
    };
    let password = environment_variable("INFLUXDB_ADMIN_PASSWORD");
    let password = match (password, environment_variable(FILE_VARIABLE)) {
        (Some(password), _) => password,
        (None, Some(path)) => fs::read_to_string(&path)
            .map_err(|error| format!("{FILE_VARIABLE}: {path}: {error}"))?,
        (None, None) => return Ok(None),
    };
    Ok(Some((
        user,
        password.trim_end_matches(['\r', '\n']).to_string(),
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_files_are_taken_only_from_our_own_command_line() {
        for (line, influxdb, native) in [
            ("hyperbytedb -config a", Some("a"), None),
            (
                "docker-init -- hyperbytedb influxd run --config=a",
                Some("a"),
                None,
            ),
            ("/usr/bin/influxd -pidfile p -config a", Some("a"), None),
            ("hyperbytedb serve --config a", None, Some("a")),
            ("hyperbytedb -c a", None, Some("a")),
            ("supervisord -c a", None, None),
            ("hyperbytedb-replicator --config a", None, None),
        ] {
            let expected = ConfigFiles {
                influxdb: influxdb.map(PathBuf::from),
                native: native.map(PathBuf::from),
            };
            assert_eq!(
                ConfigFiles::from_command_line(line.split(' ')),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn backup_port_stands_for_the_configured_http_port() {
        let mut config = Config::default();
        config.server.port = 9000;
        for (host, expected) in [
            ("localhost:8088", None),
            (":8088", None),
            ("[::1]:8088", None),
            ("127.0.0.1", None),
            ("db:8088", Some("http://db:9000")),
            ("db:80", Some("http://db:80")),
            ("localhost:8086", Some("http://localhost:8086")),
            ("https://db:1", Some("https://db:1/")),
        ] {
            assert_eq!(
                remote_url(host, &config).unwrap().as_deref(),
                expected,
                "{host}"
            );
        }
    }
}
