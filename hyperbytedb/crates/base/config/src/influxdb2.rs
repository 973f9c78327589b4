//! The container of an InfluxDB 2.x: its volume and its variables.
//!
//! InfluxDB 2.x always requires credentials, so a node in its place does too. `DOCKER_INFLUXDB_INIT_*` shows that, and so
//! does a mount on its volume's path, which is all there is if the server was set up in the browser.

pub(crate) mod settings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use toml::Table;

use self::settings::{
    BIND_ADDRESS, BOLT_PATH, CONFIG_VARIABLE, ENGINE_PATH, Setting, TLS_FILES, TLS_MIN_VERSION,
    V2Settings,
};
pub use self::settings::{Effect, SETTINGS, is_unmet, variable_name};
use super::Config;
use super::convert::set_key;
use super::sources::Settings;
use super::volume::{IMAGE_VARIABLE, has_store, is_on_volume};

/// The prefix of the variables with which InfluxDB's image sets up a new server.
pub const INIT_PREFIX: &str = "DOCKER_INFLUXDB_INIT_";
/// The directory under which our image keeps its data.
pub const IMAGE_DATA_ROOT: &str = "/var/lib/hyperbytedb";
/// A file in the catalog's directory. It marks a node that has followed the address in InfluxDB's file from its first
/// start. Earlier versions ignored that address, and their nodes must stay where their clients find them.
pub const FOLLOWS_FILE_MARKER: &str = "follows-influxdb2-address";
pub(crate) const BIND_VARIABLE: &str = "INFLUXD_HTTP_BIND_ADDRESS";
const IMAGE_VOLUME: &str = "/var/lib/influxdb2";
pub(crate) const BOLT_NAME: &str = "influxd.bolt";
const IMAGE_CONFIG_DIRECTORY: &str = "/etc/influxdb2";
/// The variable that our image sets, the directory in it, and the key.
const DIRECTORIES: [(&str, &str, &str); 3] = [
    ("INFLUXDB_META_DIR", "meta", "storage.meta_dir"),
    ("INFLUXDB_DATA_DIR", "files", "storage.data_dir"),
    ("INFLUXDB_DATA_WAL_DIR", "wal", "storage.wal_dir"),
];

/// The InfluxDB 2.x that the environment describes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct V2Server {
    /// True if the node takes its place, and so behaves like it where 1.x differs.
    pub is_replaced: bool,
    /// Outside our image, the usual path belongs to an InfluxDB on the same machine, and does not count.
    pub bolt_path: Option<PathBuf>,
    /// `None` if nothing says that the engine is not beside the Bolt file.
    pub engine_path: Option<PathBuf>,
}

fn has_image_directories(environment: &BTreeMap<String, String>) -> bool {
    DIRECTORIES.iter().all(|(name, directory, _)| {
        environment.get(*name) == Some(&format!("{IMAGE_DATA_ROOT}/{directory}"))
    })
}

/// Returns true if the usual paths of InfluxDB 2.x's image count. Variables that are left over from 1.x move only the node's
/// directories. But earlier versions then ignored those paths, and their nodes must go on as their clients know them.
fn has_image_paths(
    environment: &BTreeMap<String, String>,
    has_catalog: &dyn Fn(&Path) -> bool,
) -> bool {
    let (meta_variable, ..) = DIRECTORIES[0];
    let is_earlier_node = environment
        .get(meta_variable)
        .map(Path::new)
        .is_some_and(|meta_dir| {
            has_catalog(meta_dir) && !meta_dir.join(FOLLOWS_FILE_MARKER).exists()
        });
    let has_image_variable = environment
        .get(IMAGE_VARIABLE)
        .is_some_and(|value| value == "true");

    has_image_directories(environment) || has_image_variable && !is_earlier_node
}

/// What a node takes over from the container of an InfluxDB 2.x.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct V2Container {
    has_init_variables: bool,
    has_volume: bool,
    /// The volume, if the node's directories would otherwise be lost with the container.
    data_root: Option<PathBuf>,
    pub server: V2Server,
    settings: V2Settings,
    /// Why the file cannot be read.
    file_error: Option<String>,
}

impl V2Container {
    pub fn detect(environment: &BTreeMap<String, String>) -> Self {
        let is_in_container = has_image_paths(environment, &has_store)
            || environment.keys().any(|name| name.starts_with(INIT_PREFIX));
        let path = environment.get(CONFIG_VARIABLE).map(String::as_str);
        let path = path.or(is_in_container.then_some(IMAGE_CONFIG_DIRECTORY));
        let file = path
            .map(|path| settings::from_file(Path::new(path)))
            .transpose();
        let file_error = file.as_ref().err().cloned();
        let file = file.ok().flatten().unwrap_or_default();
        Self {
            file_error,
            ..Self::from_mounts(environment, file, &is_on_volume, &has_store)
        }
    }

    fn from_mounts(
        environment: &BTreeMap<String, String>,
        mut settings: V2Settings,
        is_on_volume: &dyn Fn(&Path) -> bool,
        has_catalog: &dyn Fn(&Path) -> bool,
    ) -> Self {
        let has_file = !settings.is_empty();
        settings.extend(settings::from_variables(environment));
        let path = |name: &str| {
            settings
                .get(name)
                .map(|setting| PathBuf::from(&setting.value))
        };

        let is_in_image = has_image_paths(environment, has_catalog);
        let usual = Path::new(IMAGE_VOLUME);
        let bolt_path = path(BOLT_PATH).or_else(|| is_in_image.then(|| usual.join(BOLT_NAME)));
        let configured = bolt_path.as_deref().and_then(Path::parent);
        let candidates = configured.into_iter().chain([usual]);
        let volumes: Vec<&Path> = candidates
            .filter(|volume| is_in_image && is_on_volume(volume))
            .collect();

        let own_meta = Path::new(IMAGE_DATA_ROOT).join("meta");
        // A node that has data keeps its directories, wherever the settings point now.
        let mut data_root = volumes
            .iter()
            .find(|volume| has_catalog(&volume.join("meta")));
        if data_root.is_none() && !volumes.is_empty() && !has_catalog(&own_meta) {
            data_root = volumes.first();
        }
        if data_root.is_some() && (is_on_volume(&own_meta) || !has_image_directories(environment)) {
            data_root = None;
        }

        let has_init_variables = environment.keys().any(|name| name.starts_with(INIT_PREFIX));
        // The image's own configuration keeps the engine on its volume, also if the Bolt file is moved.
        let usual_engine =
            Some(usual.join("engine")).filter(|engine| is_in_image && engine.exists());

        Self {
            has_init_variables,
            has_volume: !volumes.is_empty(),
            data_root: data_root.map(PathBuf::from),
            server: V2Server {
                is_replaced: has_init_variables
                    || !volumes.is_empty()
                    || settings.contains_key(BOLT_PATH)
                    || has_file,
                engine_path: path(ENGINE_PATH).or(usual_engine),
                bolt_path: bolt_path.clone(),
            },
            settings,
            file_error: None,
        }
    }

    /// The address in InfluxDB's file, unless the node with this catalog has always ignored it.
    pub fn address_in_file(&self, meta_dir: &Path) -> Option<&str> {
        let setting = self
            .settings
            .get(BIND_ADDRESS)
            .filter(|setting| setting.is_from_file)?;
        (!has_store(meta_dir) || meta_dir.join(FOLLOWS_FILE_MARKER).exists())
            .then_some(&setting.value)
    }

    /// Overrides what the settings of 1.x say, which InfluxDB 2.x has ignored.
    pub fn apply(&self, settings: &mut Table) {
        if self.has_init_variables || self.has_volume {
            set_key(settings, "auth.enabled", true);
        }
        if let Some(root) = &self.data_root {
            for (_, directory, key) in DIRECTORIES {
                set_key(
                    settings,
                    key,
                    root.join(directory).to_string_lossy().as_ref(),
                );
            }
        }
    }

    /// Turns TLS on if both the certificate and the key are given, as InfluxDB does.
    pub fn apply_tls(&self, settings: &mut Table) {
        if let [Some(certificate), Some(key)] = TLS_FILES.map(|name| self.settings.get(name)) {
            set_key(settings, "server.tls_enabled", true);
            set_key(settings, "server.tls_cert_path", certificate.value.as_str());
            set_key(settings, "server.tls_key_path", key.value.as_str());
        }
    }

    /// The restrictions that the container asks for and the configuration does not enforce.
    pub fn errors(&self, config: &Config, settings: &Settings) -> Vec<String> {
        let mut errors = Vec::new();
        if self.has_init_variables && !config.auth.enabled {
            errors.push(format!(
                "{INIT_PREFIX}* requires credentials, but auth.enabled = false overrides it; remove one of the two"
            ));
        }
        errors.extend(self.file_error.clone());
        let is_encrypted = config.server.tls_enabled;
        let mut files = TLS_FILES.iter().filter_map(|name| self.settings.get(*name));
        if let Some(Setting { origin, .. }) = files.next() {
            if files.next().is_none() && !is_encrypted {
                errors.push(format!("{origin} asks for TLS, which needs both tls-cert and tls-key; set the other one too"));
            } else if !is_encrypted {
                errors.push(format!("{origin} asks for TLS, but server.tls_enabled = false overrides it; remove one of the two"));
            } else if config.cluster.enabled && !settings.is_set_by_owner("server.tls_enabled") {
                errors.push(format!(
                    "{origin} asks for TLS, but the replicator does not read it; set server.tls_enabled, \
                     server.tls_cert_path and server.tls_key_path for both programs"
                ));
            }
        }
        let version = self.settings.get(TLS_MIN_VERSION);
        errors.extend(version.filter(|setting| is_encrypted && setting.value.ends_with("1.3")).map(|setting| {
            format!("{}: TLS 1.2 cannot be turned off; remove the setting, or terminate TLS in a proxy", setting.origin)
        }));
        errors
    }

    /// Warnings about settings of 2.x that have no effect.
    pub fn warnings(&self) -> Vec<String> {
        let settings = self.settings.iter().filter(|_| self.server.is_replaced);
        let warnings = settings.filter_map(|(name, setting)| {
            let origin = &setting.origin;
            // An address that is followed has become a variable.
            if name == BIND_ADDRESS && setting.is_from_file && setting.value != ":8086" {
                return Some(format!(
                    "{origin}: this node already has data and keeps its port; set {BIND_VARIABLE} to change it"
                ));
            }
            is_unmet(name, &setting.value)
                .then(|| format!("{origin}: the node does not read this setting of InfluxDB 2.x"))
        });
        warnings.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings_for(variables: &[(&str, &str)], mounts: &[&str]) -> (bool, Option<String>) {
        settings_with_data(variables, mounts, "/nowhere")
    }

    /// Whether authentication is on, and the catalog's directory if it moves.
    fn settings_with_data(
        variables: &[(&str, &str)],
        mounts: &[&str],
        data: &str,
    ) -> (bool, Option<String>) {
        let image = DIRECTORIES
            .map(|(name, directory, _)| (name.into(), format!("{IMAGE_DATA_ROOT}/{directory}")));
        let mut environment = BTreeMap::from(image);
        environment.extend(
            variables
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string())),
        );
        let is_on_volume = |path: &Path| mounts.iter().any(|mount| path.starts_with(mount));
        let mut settings = Table::new();
        let has_catalog = |path: &Path| path.starts_with(data);
        V2Container::from_mounts(&environment, V2Settings::new(), &is_on_volume, &has_catalog)
            .apply(&mut settings);
        let directory = settings
            .get("storage")
            .and_then(|keys| keys["meta_dir"].as_str());
        (settings.contains_key("auth"), directory.map(str::to_string))
    }

    #[test]
    fn volume_of_influxdb_2_requires_credentials_and_holds_the_data_unless_ours_is_mounted() {
        let volume = "/var/lib/influxdb2";
        let moved = |root: &str| (true, Some(format!("{root}/meta")));
        assert_eq!(settings_for(&[], &[]), (false, None));
        assert_eq!(settings_for(&[], &[IMAGE_DATA_ROOT]), (false, None));
        assert_eq!(settings_for(&[], &[volume]), moved(volume));
        assert_eq!(settings_for(&[], &[volume, IMAGE_DATA_ROOT]), (true, None));
        let elsewhere = [("INFLUXD_BOLT_PATH", "/data/influxd.bolt")];
        assert_eq!(settings_for(&elsewhere, &["/data"]), moved("/data"));
        let init = [("DOCKER_INFLUXDB_INIT_MODE", "setup")];
        assert_eq!(settings_for(&init, &[]), (true, None));
    }

    #[test]
    fn variable_that_is_left_over_from_1x_opens_only_a_node_that_was_open_before() {
        let leftover = [
            (IMAGE_VARIABLE, "true"),
            ("INFLUXDB_DATA_DIR", "/var/lib/influxdb/data"),
        ];

        assert_eq!(settings_for(&leftover, &[IMAGE_VOLUME]), (true, None));
        assert_eq!(
            settings_with_data(&leftover, &[IMAGE_VOLUME], IMAGE_DATA_ROOT),
            (false, None)
        );
    }

    #[test]
    fn node_with_data_keeps_its_directories_and_still_requires_credentials() {
        let elsewhere = [("INFLUXD_BOLT_PATH", "/data/influxd.bolt")];
        for (data, expected) in [
            ("/nowhere", Some("/data/meta")),
            (IMAGE_VOLUME, Some("/var/lib/influxdb2/meta")),
            (IMAGE_DATA_ROOT, None),
        ] {
            let settings = settings_with_data(&elsewhere, &["/data", IMAGE_VOLUME], data);
            assert_eq!(settings, (true, expected.map(str::to_string)));
        }
    }
}
