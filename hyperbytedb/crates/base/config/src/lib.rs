//! The configuration. Later sources override earlier ones: built-in defaults, InfluxDB's file and variables, the
//! settings of a takeover, a TOML file, the environment (`HYPERBYTEDB__SECTION__KEY`). All errors are reported at once.

mod access;
pub mod bootstrap;
pub mod client_configs;
pub mod convert;
mod deserialize;
mod duration;
mod http;
mod iceberg;
mod ignored_keys;
mod influxdb;
pub mod influxdb2;
mod keys;
mod limits;
mod listeners;
pub mod local_key;
mod memory;
mod monitoring;
mod mounts;
mod native_file;
pub mod notifications;
mod oversights;
mod peer_port;
pub mod reference;
mod repeated;
mod scratch;
mod secrets;
pub mod service;
mod sources;
mod sql;
pub mod takeover_file;
mod validate;
mod variables;
pub mod volume;

use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use proto::config::KeySpellings;

use self::influxdb::{InfluxDbSettings, V2Rules};
use self::sources::Settings;
use self::takeover_file::TakeoverFile;

pub use access::{AuthBasis, REPLACES_VARIABLE};
pub use duration::DurationSetting;
pub use iceberg::Iceberg;
pub use influxdb::find_usual_influxdb_file;
pub use keys::{
    Auth, Cardinality, Chdb, Config, Console, ContinuousQueries, Flush, Query, RateLimit, S3,
    Server, Storage, Subscriptions, Wal, Write,
};
pub use listeners::{Collectd, Graphite, ListenerKeys, ListenerSection, Udp};
pub use memory::{DerivedLimits, MachineMemory, MemorySource};
pub use monitoring::{Logging, Metrics, StatementSummary};
pub use proto::config::{Cluster, HintedHandoff};
pub use sql::Sql;

/// The errors in a configuration, one per line, each with its key.
#[derive(Debug, thiserror::Error)]
#[error("the configuration has {} error(s):\n  {}", .0.len(), .0.join("\n  "))]
pub struct ConfigError(pub Vec<String>);

/// The name that the manual gives to the configuration file. It is read only if it is named.
const USUAL_FILE: &str = "node.toml";

/// A configuration, with what a starting node reports about it.
pub struct LoadedConfig {
    pub config: Config,
    /// A warning for each setting that has no effect, or one that the operator may not expect.
    pub warnings: Vec<String>,
    /// The limits that were derived from the memory.
    pub limits: DerivedLimits,
    /// The files that were read.
    files: Vec<PathBuf>,
}

impl LoadedConfig {
    /// The absolute paths of the files that were read, joined by "and"; `None` if there was none.
    #[must_use]
    pub fn file_names(&self) -> Option<String> {
        let absolute = |path: &PathBuf| {
            let absolute = std::path::absolute(path).unwrap_or_else(|_| path.clone());
            absolute.display().to_string()
        };
        let files: Vec<String> = self.files.iter().map(absolute).collect();
        (!files.is_empty()).then(|| files.join(" and "))
    }

    /// One line that says which files, directories, authentication and TLS are in use. `directories` describes
    /// the directories.
    #[must_use]
    pub fn summary(&self, directories: &str) -> String {
        let files = self.file_names().unwrap_or_else(|| "no file".to_string());
        let config = &self.config;
        let [auth, tls] = [config.auth.enabled, config.server.tls_enabled]
            .map(|is_on| if is_on { "on" } else { "off" });
        let reason = match config.auth_basis {
            AuthBasis::Memory => {
                "; auth.enabled is not set, but this node has required credentials before"
            }
            _ => "",
        };
        format!("configuration: {files}; {directories}; authentication {auth}, TLS {tls}{reason}")
    }
}

/// The number of cores that this process may use.
#[must_use]
pub fn core_count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Loads the configuration.
///
/// # Errors
/// When the file cannot be read, or there are unknown keys, wrong types or invalid values. The error lists all of them.
pub fn load(file: Option<&Path>) -> Result<Config, ConfigError> {
    load_with_warnings(file).map(|loaded| loaded.config)
}

/// Like [`load`], but also returns what a starting node reports.
///
/// # Errors
/// Like [`load`].
pub fn load_with_warnings(file: Option<&Path>) -> Result<LoadedConfig, ConfigError> {
    let (mut influxdb, mut settings, mut config) = read_sources(file, V2Rules::default(), None)?;

    // These sources depend on the node's directory, which all others together decide.
    let takeover = TakeoverFile::read(&config).map_err(|error| ConfigError(vec![error]))?;
    let meta_dir = Path::new(&config.storage.meta_dir);
    let v2_rules = V2Rules {
        address: influxdb.v2.address_in_file(meta_dir),
        ignores_v1_server: is_visible(meta_dir.join(influxdb2::IGNORES_V1_MARKER))
            || volume::awaits_v2_data(&config),
    };
    if takeover.is_some() || v2_rules != V2Rules::default() {
        (influxdb, settings, config) = read_sources(file, v2_rules, takeover.as_ref())?;
    }
    if let Some(takeover) = &takeover {
        takeover.add_receivers(&mut config);
    }
    access::decide(&mut config, takeover.is_some());

    config
        .cluster
        .read_secret_file()
        .map_err(|error| ConfigError(vec![error]))?;

    let mut warnings = settings.ignored_key_warnings();
    if config.influxdb2.is_replaced && !config.sets_tag_value_limit {
        config.cardinality.max_tag_values_per_measurement = 0;
    }
    influxdb.bind_listeners_like_http(&mut config, &settings);
    config.has_peer_port =
        !settings.contains("server.bind_address") && peer_port::is_possible(&config);

    if !settings.contains("flush.max_interval_secs") {
        let has_interval = settings.contains("flush.interval_secs");
        config.flush.max_interval_secs = config.default_max_interval_secs(has_interval);
    }

    let machine = config.memory();
    let limits = memory::derive_limits(&mut config, machine, &|key| settings.contains(key));

    let mut errors = Vec::new();
    warnings.extend(influxdb.warnings(&config));
    warnings.extend(http::ineffective_key_warnings(&config));
    warnings.extend(oversights::missing_switch_warnings(&config, &settings));
    warnings.extend(oversights::tilde_warnings(&config));
    warnings.extend(peer_port::warnings(&config));
    validate::check_values(&config, &mut errors);
    errors.extend(secrets::masked_value_errors(&config));
    errors.extend(influxdb.unmet_restrictions(&config, &settings));
    warnings.extend(influxdb.native.overridden_directories(&config));
    errors.extend(influxdb.native.abandoned_directories(&config));
    for variable in KeySpellings::new(&Config::default()).misspelt_variables() {
        errors.extend(variable.error(&config));
        warnings.push(variable.warning());
    }
    if file.is_none() && influxdb.native.0.is_empty() && Path::new(USUAL_FILE).is_file() {
        warnings.push(format!(
            "./{USUAL_FILE}: is not read unless you pass --config {USUAL_FILE}"
        ));
    }

    if !errors.is_empty() {
        return Err(ConfigError(errors));
    }

    let takeover_path = takeover.as_ref().map(|takeover| takeover.path.as_path());
    let files = influxdb.path().into_iter().chain(takeover_path).chain(file);
    Ok(LoadedConfig {
        config,
        warnings,
        limits,
        files: files.map(PathBuf::from).collect(),
    })
}

fn read_sources(
    file: Option<&Path>,
    v2_rules: V2Rules<'_>,
    takeover: Option<&TakeoverFile>,
) -> Result<(InfluxDbSettings, Settings, Config), ConfigError> {
    let influxdb = InfluxDbSettings::load(v2_rules).map_err(|error| ConfigError(vec![error]))?;
    let mut settings = Settings::load(&influxdb, takeover, file).map_err(ConfigError)?;
    volume::twins::resolve_settings(&mut settings.all);
    let mut config = deserialize::to_config(&settings.all).map_err(ConfigError)?;

    config.influxdb2 = influxdb.v2.server.clone();
    config.influxdb2.ignores_v1_server = v2_rules.ignores_v1_server;
    volume::place_directories(&mut config, &|key| settings.is_set_by_owner(key));
    Ok((influxdb, settings, config))
}

impl Config {
    /// The settings of logging and tracing.
    #[must_use]
    pub fn tracing(&self) -> observability::tracing::TracingSettings<'_> {
        observability::tracing::TracingSettings {
            level: &self.logging.level,
            format: &self.logging.format,
            otlp_endpoint: &self.logging.otlp_endpoint,
            otlp_sample_ratio: self.logging.otlp_sample_ratio,
            service: "hyperbytedb",
            crates: &[
                "auth",
                "bootstrap",
                "export_formats",
                "file_store",
                "http_server",
                "hyperbytedb",
                "iceberg",
                "iceberg_node",
                "listener_formats",
                "listeners",
                "migration_node",
                "mirror",
                "query",
                "replication",
                "scheduler",
                "services",
                "storage",
                "subscriber",
                "takeover",
            ],
        }
    }

    /// A node must not wait longer for a flush than its user has chosen, nor move its recovery point in S3 unasked.
    fn default_max_interval_secs(&self, has_interval: bool) -> u64 {
        if has_interval || self.storage.backend == "s3" {
            self.flush.interval_secs
        } else {
            Flush::default().max_interval_secs
        }
    }

    /// The keys that differ from the built-in defaults, as TOML.
    ///
    /// # Errors
    /// When TOML cannot express a value.
    pub fn changed_to_toml(&self) -> Result<String, toml::ser::Error> {
        let mut defaults = Self::default();
        let has_interval = self.flush.interval_secs != defaults.flush.interval_secs;
        defaults.flush.max_interval_secs = self.default_max_interval_secs(has_interval);
        // A key that is set differs from one that is not, whatever its value.
        defaults.auth.enabled = self.auth.enabled != (self.auth_basis == AuthBasis::Setting);
        if self.sets_tag_value_limit {
            let other_limit = usize::from(self.cardinality.max_tag_values_per_measurement == 0);
            defaults.cardinality.max_tag_values_per_measurement = other_limit;
        }

        let mut changed = toml::Table::try_from(self)?;
        retain_changed(&mut changed, &toml::Table::try_from(defaults)?);
        toml::to_string_pretty(&changed)
    }

    /// The configuration as TOML.
    ///
    /// # Errors
    /// When TOML cannot express a value.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        let mut text = toml::to_string_pretty(self)?;

        // Owners use this text as their file, in which `false` would open the node.
        if self.auth_basis != AuthBasis::Setting {
            let key = format!("\n[auth]\nenabled = {}\n", self.auth.enabled);
            text = text.replacen(&key, "\n[auth]\n# enabled is not set\n", 1);
        }

        // In that file, the default would end the exemption of Prometheus' series.
        if !self.sets_tag_value_limit {
            let default = Cardinality::default().max_tag_values_per_measurement;
            let line = format!("max_tag_values_per_measurement = {default}\n");
            text = text.replacen(&format!("\n{line}"), &format!("\n# {line}"), 1);
        }
        Ok(text)
    }
}

fn retain_changed(table: &mut toml::Table, defaults: &toml::Table) {
    table.retain(|key, value| match (value, defaults.get(key)) {
        (toml::Value::Table(section), Some(toml::Value::Table(defaults))) => {
            retain_changed(section, defaults);
            !section.is_empty()
        }
        // Unchanged instances of a repeated section are kept, because their positions number the others.
        (toml::Value::Array(instances), Some(toml::Value::Table(defaults))) => {
            for instance in instances.iter_mut().filter_map(toml::Value::as_table_mut) {
                retain_changed(instance, defaults);
            }
            true
        }
        (value, default) => Some(&*value) != default,
    });
}

#[cfg(test)]
mod tests;
