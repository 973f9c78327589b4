//! The settings of an InfluxDB container: its configuration file, and the environment variables that override it.
//!
//! Most settings without an equivalent only cause a warning. Settings that restrict access are different: the node
//! either enforces them or refuses to start, because a mere warning would leave it unprotected.
//!
//! The file may also be in our own format, since `influxd config` prints that. The variables override it all the same.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use proto::config::{KeySpellings, UnreadSetting, describe_toml_error};
use toml::{Table, Value};

use super::Config;
use super::convert::{
    ConvertedConfig, InfluxDbKeys, convert_keys, display_value, flatten, is_influxdb_key,
    is_native_file, parse_bool, set_key,
};
use super::influxdb2::{BIND_VARIABLE, V2Container};
use super::native_file::NativeFile;
use super::repeated::instance_path;
use super::sources::Settings;
use super::variables::{InfluxDbVariables, PREFIX};
use super::volume;

/// The variable that names InfluxDB's configuration file. Our image sets it to [`IMAGE_CONFIG_PATH`]. Elsewhere, only
/// `influxd` reads that path by default, because it may belong to an InfluxDB on the same machine.
pub const CONFIG_PATH_VARIABLE: &str = "INFLUXDB_CONFIG_PATH";
/// The configuration file of InfluxDB's image. It exists in our image only if it is mounted.
const IMAGE_CONFIG_PATH: &str = "/etc/influxdb/influxdb.conf";
/// The certificate that InfluxDB's default configuration names although HTTPS is off.
pub(super) const DEFAULT_CERTIFICATE: &str = "/etc/ssl/influxdb.pem";

const AUTH_ADVICE: &str = "to require credentials, set INFLUXDB_HTTP_AUTH_ENABLED=true, INFLUXDB_ADMIN_USER, \
                        INFLUXDB_ADMIN_PASSWORD and INFLUXDB_DB instead; clients then use the token USER:PASSWORD";
const TLS_ADVICE: &str =
    "set server.tls_enabled, server.tls_cert_path and server.tls_key_path instead";

/// The prefixes of the InfluxDB 3 variables that restrict access, each with advice on what to set instead.
const V3_VARIABLES: [(&str, &str); 2] = [
    ("INFLUXDB3_ADMIN_TOKEN", AUTH_ADVICE),
    ("INFLUXDB3_TLS_", TLS_ADVICE),
];

/// The file that InfluxDB 1.x reads if neither a flag nor a variable names one. `home` is the value of its `HOME`.
#[must_use]
pub fn find_usual_influxdb_file(home: Option<&Path>) -> Option<PathBuf> {
    home.map(|home| home.join(".influxdb/influxdb.conf"))
        .into_iter()
        .chain([IMAGE_CONFIG_PATH.into()])
        .find(|path| is_visible(path))
}

/// How a node in the place of InfluxDB 2.x reads the settings for its address and its TLS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct V2Rules<'a> {
    /// It takes the place of the variable for the address.
    pub address: Option<&'a str>,
    /// Leaves out the address and the TLS of a 1.x, as InfluxDB 2.x has done.
    pub ignores_v1_server: bool,
}

/// Returns true for a key of 1.x that decides how clients reach the server.
fn is_server_key(key: &str) -> bool {
    key == "http.bind-address" || key.starts_with("http.https-") || key.starts_with("tls.")
}

/// InfluxDB's settings for this process.
pub struct InfluxDbSettings {
    pub converted: ConvertedConfig,
    pub native: NativeFile,
    pub keys: InfluxDbKeys,
    /// The keys and variables that InfluxDB lacks, but that spell a key of ours.
    unread: Vec<UnreadSetting>,
    pub v2: V2Container,
    environment: BTreeMap<String, String>,
}

impl InfluxDbSettings {
    /// Reads the environment of this process and the file that it names.
    ///
    /// # Errors
    /// When the file cannot be read or is not TOML.
    pub fn load(v2_rules: V2Rules<'_>) -> Result<Self, String> {
        let to_string = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let mut environment: BTreeMap<String, String> = std::env::vars_os()
            .map(|(name, value)| (to_string(name), to_string(value)))
            .filter(|(_, value)| !value.is_empty())
            .collect();
        environment.extend(
            v2_rules
                .address
                .map(|address| (BIND_VARIABLE.to_string(), address.to_string())),
        );
        let file = match environment.get(CONFIG_PATH_VARIABLE) {
            // The owner need not have set the variable, since `influxd` and our images do.
            Some(path) => read_file(path)
                .map_err(|error| format!("InfluxDB's configuration file {path}: {error}"))?,
            None => Table::new(),
        };

        let mut settings = Self::with_rules(&file, environment, v2_rules);
        if volume::is_in_image() {
            settings.lift_unenforced_limits();
        }
        Ok(settings)
    }

    /// With `tsi1`, InfluxDB does not enforce even the defaults of these limits, so the data that a node takes over may be far
    /// above them.
    pub(super) fn lift_unenforced_limits(&mut self) {
        if self.keys.get("data.index-version") != Some(&"tsi1".into()) {
            return;
        }

        for name in ["max_series_per_database", "max_tag_values_per_measurement"] {
            set_key(
                &mut self.converted.settings,
                &format!("cardinality.{name}"),
                0,
            );
        }
    }

    pub(super) fn new(file: &Table, environment: BTreeMap<String, String>) -> Self {
        Self::with_rules(file, environment, V2Rules::default())
    }

    fn with_rules(
        file: &Table,
        environment: BTreeMap<String, String>,
        v2_rules: V2Rules<'_>,
    ) -> Self {
        let mut keys = flatten(file);
        let mut native = NativeFile::default();
        if is_native_file(&keys) {
            native.0.clone_from(file);
            keys.clear();
        }

        let variables = InfluxDbVariables::parse(&environment);
        let spellings = KeySpellings::new(&Config::default());
        let unknown_keys = keys.iter().filter(|(key, _)| !is_influxdb_key(key));
        let unread_keys = unknown_keys.filter_map(|(key, value)| {
            let origin = format!("{key} among InfluxDB's settings");
            spellings.recognize(&origin, key, &display_value(value))
        });
        let unread_variables = variables.unknown.iter().filter_map(|name| {
            spellings.recognize(name, name.strip_prefix(PREFIX)?, environment.get(name)?)
        });
        let unread = unread_keys.chain(unread_variables).collect();

        variables.apply(&mut keys);
        let leftovers: Vec<String> = keys
            .extract_if(.., |key, _| {
                v2_rules.ignores_v1_server && is_server_key(key)
            })
            .map(|(key, _)| {
                format!("{key}: InfluxDB 2.x has ignored this setting of 1.x, and so does the node")
            })
            .collect();
        if let Some(address) = environment.get(BIND_VARIABLE) {
            keys.insert("http.bind-address".to_string(), address.as_str().into());
        }

        let mut inputs = native.conversion_inputs();
        inputs.extend(keys.clone());
        let mut converted = convert_keys(&inputs);
        for (key, directory) in variables.directories {
            set_key(&mut converted.settings, key, directory);
        }

        let v2 = V2Container::detect(&environment);
        v2.apply(&mut converted.settings);
        // An owner who has turned TLS on in another way has also chosen its files.
        let enables_tls = |settings: &Table| {
            let server = settings.get("server");
            server.and_then(|keys| keys.get("tls_enabled")?.as_bool()) == Some(true)
        };
        if !enables_tls(&native.0) && !enables_tls(&converted.settings) {
            v2.apply_tls(&mut converted.settings);
        }

        let unknown = variables.unknown.iter();
        let warnings = unknown.map(|name| format!("{name}: InfluxDB has no such variable"));
        converted.unsupported.extend(warnings.chain(leftovers));

        Self {
            converted,
            native,
            keys,
            unread,
            v2,
            environment,
        }
    }

    /// The path of the file that was read, if any.
    pub fn path(&self) -> Option<&Path> {
        let path = self.environment.get(CONFIG_PATH_VARIABLE).map(Path::new);
        path.filter(|path| is_visible(path))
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
        warnings.extend(self.v2.warnings(config));
        if !config.auth.enabled && self.environment.contains_key("INFLUXDB_ADMIN_USER") {
            warnings.push(
                "INFLUXDB_ADMIN_USER: `influxd run` and `serve` create no user and anybody has access, as in \
                 InfluxDB's image, until INFLUXDB_HTTP_AUTH_ENABLED=true is set"
                    .to_string(),
            );
        }
        let certificate = self.keys.get("http.https-certificate").map(display_value);
        let is_chosen = |path: String| !path.is_empty() && path != DEFAULT_CERTIFICATE;
        if !config.server.tls_enabled && certificate.is_some_and(is_chosen) {
            let warning = "http.https-certificate: has no effect without https-enabled = true";
            warnings.push(warning.to_string());
        }
        warnings
    }

    /// Returns an error for each access restriction that InfluxDB's settings ask for but the effective configuration
    /// does not enforce.
    pub fn unmet_restrictions(&self, config: &Config, settings: &Settings) -> Vec<String> {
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
                "bind-address in [http], or server.bind_address in its file: the node would listen on all addresses; \
                 set HYPERBYTEDB__SERVER__BIND_ADDRESS to one address, such as 127.0.0.1, or remove the setting",
            ),
        ];

        let failed = checks.into_iter().filter(|(has_failed, _)| *has_failed);
        let failed = failed.map(|(_, message)| format!("InfluxDB's setting {message}"));
        let unread = self
            .unread
            .iter()
            .filter_map(|setting| setting.error(config));
        failed
            .chain(unread)
            .chain(self.v2.errors(config, settings))
            .chain(self.v3_variable_errors())
            .collect()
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
        // An address that could not be converted, such as one without a port, asks for a restriction all the same.
        let written = self.keys.get("http.bind-address").and_then(Value::as_str);
        let written = written.filter(|address| !address.is_empty() && !address.starts_with(':'));
        requested_host
            .or(written)
            .or_else(|| self.native.text("server", "bind_address"))
            .is_some_and(|host| !is_wildcard(host))
            && is_wildcard(&config.server.bind_address)
    }

    fn v3_variable_errors(&self) -> Vec<String> {
        let messages = V3_VARIABLES.iter().filter_map(|(prefix, advice)| {
            let names = self.environment.keys().map(String::as_str);
            let names: Vec<&str> = names.filter(|name| name.starts_with(prefix)).collect();
            (!names.is_empty()).then(|| {
                let names = names.join(", ");
                format!("{names}: these settings of InfluxDB 3 are not supported; {advice}")
            })
        });
        messages.collect()
    }
}

pub(super) fn read_file(path: &str) -> Result<Table, String> {
    let text = match influxdb_conf::read_text(Path::new(path)) {
        Err(error) if error.kind() == ErrorKind::NotFound && path == IMAGE_CONFIG_PATH => {
            String::new()
        }
        text => text.map_err(|error| error.to_string())?,
    };
    text.parse()
        .map_err(|error| describe_toml_error(&text, &error))
}
