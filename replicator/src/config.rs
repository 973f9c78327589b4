//! The replicator's sections of the configuration file, which it shares with the database.

use std::path::Path;

use figment::Figment;
use figment::providers::{Format, Serialized};
use observability::secrets::masked_setting_error;
use proto::config::{Cluster, HintedHandoff, KeySpellings, SecuritySettings, Toml, environment};
use serde::{Deserialize, Serialize};

/// All errors in a configuration, each with its key.
#[derive(Debug, thiserror::Error)]
#[error("the configuration has {} error(s):\n  {}", .0.len(), .0.join("\n  "))]
pub struct ConfigError(pub Vec<String>);

/// The sections that the replicator reads.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    pub cluster: Cluster,
    pub hinted_handoff: HintedHandoff,
    pub server: ServerConfig,
    pub auth: AuthConfig,
    pub metrics: MetricsConfig,
    pub logging: LoggingConfig,
    pub storage: StorageConfig,
}

/// The TLS settings of `[server]`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerConfig {
    pub tls_enabled: bool,
    pub tls_cert_path: String,
    pub tls_key_path: String,
    pub tls_client_ca_path: String,
}

/// `[auth]`
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct AuthConfig {
    pub enabled: bool,
}

/// `[metrics]`
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricsConfig {
    pub require_auth: bool,
}

/// What the advice of `--force-new-cluster` needs of `[storage]`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageConfig {
    pub backend: String,
}

/// `[logging]`
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoggingConfig {
    pub level: String,
    pub format: String,
}

impl Default for LoggingConfig {
    fn default() -> Self {
        Self {
            level: "info".into(),
            format: "text".into(),
        }
    }
}

/// Loads the configuration.
///
/// # Errors
/// Lists every error in the configuration.
pub fn load(file: Option<&Path>) -> Result<Config, ConfigError> {
    let mut figment = Figment::from(Serialized::defaults(Config::default()));
    if let Some(file) = file {
        if !file.is_file() {
            let message = format!("--config: {} is not a readable file", file.display());
            return Err(ConfigError(vec![message]));
        }
        figment = figment.merge(Toml::file(file));
    }
    let figment = figment.merge(environment(&Config::default()));
    let mut config: Config = figment.extract().map_err(|errors| {
        ConfigError(errors.into_iter().map(|error| error.to_string()).collect())
    })?;
    config
        .cluster
        .read_secret_file()
        .map_err(|error| ConfigError(vec![error]))?;
    let mut errors = config.cluster.validate(config.security_settings());
    errors.extend(config.hinted_handoff.validate());
    errors.extend(masked_setting_error(
        "cluster.secret",
        &config.cluster.secret,
    ));
    let misspelt = KeySpellings::new(&Config::default()).misspelt_variables();
    errors.extend(
        misspelt
            .iter()
            .filter_map(|variable| variable.error(&config)),
    );
    if !config.cluster.enabled {
        errors.push(
            "cluster.enabled: is false; a standalone node does not need a replicator".to_string(),
        );
    }
    if errors.is_empty() {
        Ok(config)
    } else {
        Err(ConfigError(errors))
    }
}

impl Config {
    /// Settings of other sections that the checks of `[cluster]` depend on.
    #[must_use]
    pub fn security_settings(&self) -> SecuritySettings {
        SecuritySettings {
            auth_enabled: self.auth.enabled,
            tls_enabled: self.server.tls_enabled,
            has_client_ca: !self.server.tls_client_ca_path.is_empty(),
        }
    }
}

/// Builds the log filter from `logging.level`. It quiets the Raft library unless the setting mentions `openraft`: the
/// library logs every failed attempt to reach a member, several per second, and the replicator already reports an
/// unreachable member, and the error that ends Raft.
#[must_use]
pub fn log_filter(level: &str) -> String {
    match level.trim() {
        "off" => level.to_string(),
        filter if filter.contains("openraft") => level.to_string(),
        filter => format!(
            "{filter},openraft=error,openraft::replication=off,openraft::core::raft_core=off"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_ignores_database_sections() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        let text = "[storage]\ndata_dir = 'x'\n[server]\nport = 1\ntls_enabled = true\n\
                    [cluster]\nenabled = true\nnode_id = 2\npeers = 'a:1'\n";
        std::fs::write(&path, text).unwrap();
        let config = load(Some(&path)).unwrap();
        assert_eq!(config.cluster.node_id, 2);
        assert!(config.security_settings().tls_enabled);
        std::fs::write(&path, "[cluster]\nnode_id = 0\n").unwrap();
        assert!(
            load(Some(&path))
                .unwrap_err()
                .to_string()
                .contains("cluster.enabled")
        );
        std::fs::write(
            &path,
            "[cluster]\nenabled = true\nnode_id = 0\npeers = 'a'\n",
        )
        .unwrap();
        assert_eq!(load(Some(&path)).unwrap_err().0.len(), 2);
    }

    #[test]
    fn masked_secret_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        std::fs::write(&path, "[cluster]\nenabled = true\nsecret = '[REDACTED]'\n").unwrap();
        let error = load(Some(&path)).unwrap_err().to_string();
        assert!(
            error.contains("cluster.secret: contains [REDACTED]"),
            "{error}"
        );
    }

    #[test]
    fn secret_comes_from_its_file_unless_it_is_set_and_is_never_empty_or_the_example() {
        let directory = tempfile::tempdir().unwrap();
        let (path, file) = (
            directory.path().join("node.toml"),
            directory.path().join("secret"),
        );
        let load_secret = |secret: &str| {
            let text = format!(
                "[cluster]\nenabled = true\nsecret = '{secret}'\nsecret_file = '{}'",
                file.display()
            );
            std::fs::write(&path, text).unwrap();
            load(Some(&path))
                .map(|config| config.cluster.secret)
                .map_err(|error| error.to_string())
        };

        assert_eq!(load_secret("set").unwrap(), "set");
        assert!(load_secret("").unwrap_err().contains("cannot read"));
        for (content, error) in [
            ("\n", "is empty"),
            ("choose-a-long-random-text", "openssl rand"),
        ] {
            std::fs::write(&file, content).unwrap();
            assert!(load_secret("").unwrap_err().contains(error), "{error}");
        }
        std::fs::write(&file, "stored\n").unwrap();
        assert_eq!(load_secret("").unwrap(), "stored");
    }

    #[test]
    fn shown_configuration_of_an_earlier_release_loads_with_its_obsolete_keys() {
        let shown = include_str!(
            "../../hyperbytedb/crates/base/config/tests/fixtures/shown-with-obsolete-keys.toml"
        );
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("node.toml");
        let text = shown.replace("[cluster]\nenabled = false", "[cluster]\nenabled = true");
        std::fs::write(&path, text).unwrap();

        assert!(load(Some(&path)).unwrap().cluster.enabled);
    }

    #[test]
    fn openraft_logs_only_errors_unless_the_log_filter_mentions_it() {
        let quiet = "info,openraft=error,openraft::replication=off,openraft::core::raft_core=off";
        assert_eq!(log_filter("info"), quiet);
        assert_eq!(log_filter("info,openraft=debug"), "info,openraft=debug");
        assert_eq!(log_filter("off"), "off");
    }
}
