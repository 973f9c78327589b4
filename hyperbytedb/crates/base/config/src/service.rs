//! The settings of an InfluxDB that runs as a service on this machine, and the file of a node in its place.
//!
//! They come from the arguments and the environment of InfluxDB's process, because packages hand them over in different
//! ways: through unit files, `/etc/default` and start scripts. Nothing here reads the environment of this process.

#[cfg(test)]
mod tests;
mod v1;
mod v2;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::convert::add_default_bind_addresses;
use crate::influxdb::InfluxDbSettings;
use crate::sources::Settings;
use crate::volume::InfluxDbFiles;
use crate::{Config, ConfigError, deserialize, validate};

/// What the kernel knows about a running `influxd`.
#[derive(Debug, Default)]
pub struct InfluxdProcess {
    /// Without the name of the program.
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub working_directory: PathBuf,
    /// The home directory of its user, where InfluxDB keeps its files by default.
    pub home: PathBuf,
    pub open_files: Vec<PathBuf>,
}

impl InfluxdProcess {
    /// The last value of a flag, which may have one dash or two.
    fn flag(&self, name: &str) -> Option<&str> {
        let mut found = None;
        for (index, argument) in self.arguments.iter().enumerate() {
            let Some(flag) = argument.strip_prefix('-') else {
                continue;
            };

            let flag = flag.trim_start_matches('-');
            if flag == name {
                let next = self.arguments.get(index + 1).map(String::as_str);
                found = Some(next.filter(|next| !next.starts_with('-')).unwrap_or("true"));
            } else if let Some((_, value)) = flag.split_once('=').filter(|(key, _)| *key == name) {
                found = Some(value);
            }
        }
        found
    }

    /// The variables with a prefix. InfluxDB takes an empty one for absent.
    fn variables(&self, prefix: &str) -> BTreeMap<String, String> {
        let mut variables = self.environment.clone();
        variables.retain(|name, value| name.starts_with(prefix) && !value.is_empty());
        variables
    }

    fn resolve(&self, path: impl AsRef<Path>) -> PathBuf {
        self.working_directory.join(path)
    }

    /// Returns an open file of points that is not among `files`.
    fn find_stray_file(&self, files: &InfluxDbFiles) -> Option<&PathBuf> {
        let directories = match files {
            InfluxDbFiles::V1(directories) => {
                vec![directories.data.clone(), directories.wal.clone()]
            }
            InfluxDbFiles::V2 { engine, .. } => engine
                .iter()
                .flat_map(|engine| [engine.join("data"), engine.join("wal")])
                .collect(),
        };
        // The directory of a database, or of one of its policies, may be a link to another disk.
        let databases = list_entries(&directories);
        let known: Vec<PathBuf> = list_entries(&databases)
            .iter()
            .chain(&databases)
            .filter_map(|path| path.canonicalize().ok())
            .collect();

        self.open_files
            .iter()
            .filter(|file| {
                file.extension()
                    .is_some_and(|extension| extension == "tsm" || extension == "wal")
            })
            .find(|file| !known.iter().any(|directory| file.starts_with(directory)))
    }
}

fn list_entries(directories: &[PathBuf]) -> Vec<PathBuf> {
    directories
        .iter()
        .filter_map(|directory| directory.read_dir().ok())
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect()
}

/// InfluxDB's settings, converted.
pub struct ServiceSettings {
    pub files: InfluxDbFiles,
    /// The configuration file that InfluxDB has read.
    pub file: Option<PathBuf>,
    /// The converted settings, as in a node's file.
    pub settings: Table,
    /// A line for each setting that has no equivalent.
    pub unsupported: Vec<String>,
    influxdb: InfluxDbSettings,
}

impl ServiceSettings {
    /// # Errors
    /// When InfluxDB's file cannot be read, or does not describe what the process does.
    pub fn read(process: &InfluxdProcess) -> Result<Self, ConfigError> {
        let service = if v2::is_v2(process) {
            v2::read(process)
        } else {
            v1::read(process)
        };
        let service = service.map_err(|error| ConfigError(vec![error]))?;

        if let Some(file) = process.find_stray_file(&service.files) {
            return Err(ConfigError(vec![format!(
                "InfluxDB uses {}, but its settings name other directories; correct them, and restart InfluxDB",
                file.display()
            )]));
        }
        Ok(service)
    }

    fn new(
        mut influxdb: InfluxDbSettings,
        files: InfluxDbFiles,
        file: Option<PathBuf>,
    ) -> Result<Self, String> {
        // The default that would replace such an address is all addresses.
        let is_invalid_address =
            |line: &&String| line.contains("bind-address") && line.ends_with("invalid value");
        if let Some(line) = influxdb
            .converted
            .unsupported
            .iter()
            .find(is_invalid_address)
        {
            return Err(format!(
                "InfluxDB's setting {line}; give it an IP address and a port number, and restart InfluxDB"
            ));
        }

        add_default_bind_addresses(&mut influxdb.converted);
        let text = influxdb
            .converted
            .to_toml()
            .map_err(|error| error.to_string())?;
        let mut settings: Table = text
            .parse()
            .map_err(|error: toml::de::Error| error.to_string())?;

        // In a container, the variables for InfluxDB's directories also place the node's.
        if let Some(Value::Table(storage)) = settings.get_mut("storage") {
            storage.retain(|key, _| !key.ends_with("_dir"));
        }
        // The node's file may have another port from a trial beside InfluxDB.
        if let Some(Value::Table(server)) = settings.get_mut("server") {
            if let Some(Value::String(host)) = server.get("bind_address")
                && host.parse::<IpAddr>().is_err()
            {
                return Err(format!(
                    "InfluxDB's HTTP address has the name {host:?}; give it an IP address instead, and restart InfluxDB"
                ));
            }

            server
                .entry("port")
                .or_insert(Value::Integer(Config::default().server.port.into()));
        }

        Ok(Self {
            files,
            file,
            settings,
            unsupported: influxdb.converted.unsupported.clone(),
            influxdb,
        })
    }

    /// Adds these settings to those of the node's file. They win, but never turn authentication or TLS off.
    #[must_use]
    pub fn merge_into(&self, mut node_file: Table) -> Table {
        let mut settings = self.settings.clone();
        for (section, key) in [("auth", "enabled"), ("server", "tls_enabled")] {
            if let Some(Value::Table(section)) = settings.get_mut(section)
                && section.get(key) == Some(&false.into())
            {
                section.remove(key);
            }
        }

        merge(&mut node_file, settings);
        node_file
    }

    /// The configuration of a node with this file.
    ///
    /// # Errors
    /// When the file is invalid, or the node would not enforce a restriction of InfluxDB's.
    pub fn check(&self, node_file: &Table) -> Result<Config, ConfigError> {
        let settings = Settings::from_table(node_file).map_err(ConfigError)?;
        let config = deserialize::to_config(&settings.all).map_err(ConfigError)?;

        let mut errors = self.influxdb.unmet_restrictions(&config, &settings);
        validate::check_values(&config, &mut errors);
        if errors.is_empty() {
            Ok(config)
        } else {
            Err(ConfigError(errors))
        }
    }
}

/// The configuration that the keys of one file give, without any validation of their values.
///
/// # Errors
/// When there are unknown keys or wrong types.
pub fn to_config(file: &Table) -> Result<Config, ConfigError> {
    Settings::from_table(file)
        .and_then(|settings| deserialize::to_config(&settings.all))
        .map_err(ConfigError)
}

fn merge(base: &mut Table, overrides: Table) {
    for (key, value) in overrides {
        match (base.get_mut(&key), value) {
            (Some(Value::Table(base)), Value::Table(section)) => merge(base, section),
            (_, value) => {
                base.insert(key, value);
            }
        }
    }
}
