//! The settings of an InfluxDB container: its configuration file, and the environment variables that override it.
//!
//! Most settings without an equivalent only cause a warning. Settings that restrict access are different: the node
//! either enforces them or refuses to start, because a mere warning would leave it unprotected.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use proto::config::describe_toml_error;
use toml::{Table, Value};

use super::Config;
use super::convert::{ConvertedConfig, InfluxDbKeys, convert_keys, flatten, parse_bool, set_key};
use super::repeated::instance_path;
use super::sources::Settings;
use super::variables::InfluxDbVariables;

/// The variable that names InfluxDB's configuration file. Our image sets it to [`IMAGE_CONFIG_PATH`]. That path is
/// never read by default, because outside a container it belongs to an InfluxDB on the same machine.
pub const CONFIG_PATH_VARIABLE: &str = "INFLUXDB_CONFIG_PATH";
/// The configuration file of InfluxDB's image. It exists in our image only if it is mounted.
const IMAGE_CONFIG_PATH: &str = "/etc/influxdb/influxdb.conf";

const AUTH_ADVICE: &str = "to require credentials, set INFLUXDB_HTTP_AUTH_ENABLED=true, INFLUXDB_ADMIN_USER, \
                        INFLUXDB_ADMIN_PASSWORD and INFLUXDB_DB instead; clients then use the token USER:PASSWORD";
const TLS_ADVICE: &str =
    "set server.tls_enabled, server.tls_cert_path and server.tls_key_path instead";

/// The prefixes of the InfluxDB 2 and 3 variables that restrict access, each with advice on what to set instead.
const V2_V3_VARIABLES: [(&str, &str); 6] = [
    ("DOCKER_INFLUXDB_INIT_", AUTH_ADVICE),
    ("INFLUXDB3_ADMIN_TOKEN", AUTH_ADVICE),
    ("INFLUXD_TLS_", TLS_ADVICE),
    ("INFLUXDB3_TLS_", TLS_ADVICE),
    (
        "INFLUXD_HTTP_BIND_ADDRESS",
        "set server.bind_address instead",
    ),
    ("INFLUXD_CONFIG_PATH", "use --config instead"),
];

/// InfluxDB's settings for this process.
pub struct InfluxDbSettings {
    pub converted: ConvertedConfig,
    keys: InfluxDbKeys,
    environment: BTreeMap<String, String>,
}

impl InfluxDbSettings {
    /// Reads the environment of this process and the file that it names.
    ///
    /// # Errors
    /// When the file cannot be read or is not TOML.
    pub fn load() -> Result<Self, String> {
        let to_string = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let environment: BTreeMap<String, String> = std::env::vars_os()
            .map(|(name, value)| (to_string(name), to_string(value)))
            .filter(|(_, value)| !value.is_empty())
            .collect();
        let file = match environment.get(CONFIG_PATH_VARIABLE) {
            Some(path) => read_file(path)
                .map_err(|error| format!("{CONFIG_PATH_VARIABLE}: {path}: {error}"))?,
            None => Table::new(),
        };
        Ok(Self::new(&file, environment))
    }

    pub(super) fn new(file: &Table, environment: BTreeMap<String, String>) -> Self {
        let mut keys = flatten(file);
        let variables = InfluxDbVariables::parse(&environment);
        variables.apply(&mut keys);
        let mut converted = convert_keys(&keys);
        for (key, directory) in variables.directories {
            set_key(&mut converted.settings, key, directory);
        }
        converted.unsupported.extend(variables.unknown);
        Self {
            converted,
            keys,
            environment,
        }
    }

    /// Lets each listener that InfluxDB's settings enable without an address use the IP address of the HTTP server.
    /// InfluxDB would listen on all addresses. In our image this does the same, and elsewhere it exposes no more than
    /// HTTP does.
    pub fn bind_listeners_like_http(&self, config: &mut Config, settings: &Settings) {
        let Ok(ip) = config.server.bind_address.parse::<IpAddr>() else {
            return;
        };
        for (name, index) in self.converted.listeners_without_address() {
            if !settings.contains(&format!("{}.bind_address", instance_path(name, index)))
                && let Some(address) = config.listener_address_mut(name, index)
                && let Ok(default) = address.parse::<SocketAddr>()
            {
                *address = SocketAddr::new(ip, default.port()).to_string();
            }
        }
    }

    /// Warnings about settings that have no effect.
    pub fn warnings(&self, config: &Config) -> Vec<String> {
        let mut warnings = self.converted.unsupported.clone();
        if !config.auth.enabled && self.environment.contains_key("INFLUXDB_ADMIN_USER") {
            warnings.push(
                "INFLUXDB_ADMIN_USER: no user is created and anybody has access, as in InfluxDB's image, until \
                 INFLUXDB_HTTP_AUTH_ENABLED=true is set"
                    .to_string(),
            );
        }
        warnings
    }

    /// Returns an error for each access restriction that InfluxDB's settings ask for but the effective configuration
    /// does not enforce.
    pub fn unmet_restrictions(&self, config: &Config) -> Vec<String> {
        let server = &config.server;
        let min_version = self.keys.get("tls.min-version").and_then(Value::as_str);
        let requires_tls_13 = min_version.is_some_and(|version| version.ends_with("1.3"));
        let requires_tls = self.flag("http.https-enabled") == Some(true);
        let checks = [
            (
                self.flag("http.auth-enabled") == Some(true) && !config.auth.enabled,
                "auth-enabled = true: auth.enabled = false overrides it; remove one of the two",
            ),
            (
                requires_tls && !server.tls_enabled,
                "https-enabled = true: server.tls_enabled = false overrides it; remove one of the two",
            ),
            (
                requires_tls && config.cluster.enabled,
                "https-enabled = true (INFLUXDB_HTTP_HTTPS_ENABLED): the replicator does not read it; set \
                 server.tls_enabled for both",
            ),
            (
                requires_tls_13 && server.tls_enabled,
                "min-version: TLS 1.2 cannot be turned off; remove the setting, or terminate TLS in a proxy",
            ),
            (
                self.flag("http.ping-auth-enabled") == Some(true) && config.auth.enabled,
                "ping-auth-enabled = true: /ping and /health are always open; remove the setting, and protect \
                 /metrics with metrics.require_auth",
            ),
            (
                self.flag("http.enabled") == Some(false),
                "enabled = false in [http]: HTTP cannot be turned off; remove the setting, and restrict \
                 server.bind_address",
            ),
            (
                self.overrides_bind_restriction(config),
                "bind-address in [http]: the node would listen on all addresses; set \
                 HYPERBYTEDB__SERVER__BIND_ADDRESS to one address, such as 127.0.0.1, or remove the setting",
            ),
        ];
        let failed = checks.into_iter().filter(|(has_failed, _)| *has_failed);
        let failed = failed.map(|(_, message)| format!("InfluxDB's setting {message}"));
        failed.chain(self.v2_v3_variable_errors()).collect()
    }

    fn flag(&self, key: &str) -> Option<bool> {
        let value = self.keys.get(key)?;
        value.as_bool().or_else(|| parse_bool(value.as_str()?))
    }

    /// Returns true if InfluxDB's settings restrict the bind address but the node would listen on all addresses. This
    /// happens in our image, which sets `HYPERBYTEDB__SERVER__BIND_ADDRESS` and thereby overrides InfluxDB's setting.
    fn overrides_bind_restriction(&self, config: &Config) -> bool {
        let is_wildcard = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let server = self.converted.settings.get("server");
        let requested_host = server.and_then(|keys| keys.get("bind_address")?.as_str());
        requested_host.is_some_and(|host| !is_wildcard(host))
            && is_wildcard(&config.server.bind_address)
    }

    fn v2_v3_variable_errors(&self) -> Vec<String> {
        let messages = V2_V3_VARIABLES.iter().filter_map(|(prefix, advice)| {
            let names = self.environment.keys().map(String::as_str);
            let names: Vec<&str> = names.filter(|name| name.starts_with(prefix)).collect();
            (!names.is_empty()).then(|| {
                let names = names.join(", ");
                format!("{names}: settings of InfluxDB 2 and 3 are not supported; {advice}")
            })
        });
        messages.collect()
    }
}

fn read_file(path: &str) -> Result<Table, String> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound && path == IMAGE_CONFIG_PATH => {
            String::new()
        }
        text => text.map_err(|error| error.to_string())?,
    };
    let text = text.trim_start_matches('\u{feff}');
    text.parse()
        .map_err(|error| describe_toml_error(text, &error))
}
