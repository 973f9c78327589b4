//! The container of an InfluxDB 2.x: its volume and its variables.
//!
//! InfluxDB 2.x always requires credentials, so a node in its place does too. `DOCKER_INFLUXDB_INIT_*` shows that, and so
//! does a mount on its volume's path, which is all there is if the server was set up in the browser.

pub(crate) mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use toml::Table;

use self::settings::{
    BIND_ADDRESS, BOLT_PATH, CONFIG_VARIABLE, ENGINE_PATH, Setting, TLS_FILES, TLS_MIN_VERSION,
    V2Settings,
};
pub use self::settings::{Effect, SETTINGS, is_unmet, variable_name};
use super::Config;
use super::convert::set_key;
use super::mounts::{self, Backing};
use super::sources::Settings;
use super::volume::{IMAGE_VARIABLE, MIGRATED_DIRECTORY, SUBDIRECTORY, has_store, twins};

/// The prefix of the variables with which InfluxDB's image sets up a new server.
pub const INIT_PREFIX: &str = "DOCKER_INFLUXDB_INIT_";
/// The directory under which our image keeps its data.
pub const IMAGE_DATA_ROOT: &str = "/var/lib/hyperbytedb";
/// A file in the catalog's directory. It marks a node that has followed the address in InfluxDB's file from its first
/// start. Earlier versions ignored that address, and their nodes must stay where their clients find them.
pub const FOLLOWS_FILE_MARKER: &str = "follows-influxdb2-address";
/// Another such file. It marks a node that has ignored the address and the TLS of a 1.x from its takeover of a 2.x on. Nodes
/// without it have followed those settings, and so have their clients.
pub const IGNORES_V1_MARKER: &str = "ignores-influxdb1-address";
/// The directory in the home of InfluxDB's user that has its files unless a setting moves them.
pub(crate) const DEFAULT_DIRECTORY: &str = ".influxdbv2";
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
    /// True if the node has [`IGNORES_V1_MARKER`], or will get it.
    pub ignores_v1_server: bool,
}

/// What the decisions of this module ask about the container's volumes.
struct Volumes<'a> {
    backing: &'a dyn Fn(&Path) -> Backing,
    has_catalog: &'a dyn Fn(&Path) -> bool,
    /// Returns true if a directory has, or may have, the files of InfluxDB 2.x or the copy of them.
    has_v2_data: &'a dyn Fn(&Path) -> bool,
    /// The mount points that are named like [`DEFAULT_DIRECTORY`].
    in_homes: Vec<PathBuf>,
}

fn has_v2_data(directory: &Path) -> bool {
    [BOLT_NAME, SUBDIRECTORY]
        .into_iter()
        .any(|name| !matches!(directory.join(name).try_exists(), Ok(false)))
}

impl Volumes<'_> {
    /// Returns true if what is mounted on a directory shows that the container was made for InfluxDB 2.x. Every container
    /// of the image `drop-in` has an empty anonymous volume there.
    fn shows_v2(&self, directory: &Path) -> bool {
        match (self.backing)(directory) {
            Backing::Container => false,
            Backing::AnonymousVolume => {
                (self.has_v2_data)(directory) || (self.has_catalog)(&directory.join("meta"))
            }
            Backing::OwnersVolume => true,
        }
    }

    /// The directory of the Bolt file if no setting names one. Some images of InfluxDB leave it in the user's home, where
    /// others keep only the settings of `influx`.
    fn default_directory(&self) -> &Path {
        let usual = Path::new(IMAGE_VOLUME);
        let is_decided = (self.has_v2_data)(usual)
            || (self.has_catalog)(&usual.join("meta"))
            || ["", SUBDIRECTORY, MIGRATED_DIRECTORY]
                .into_iter()
                .any(|name| {
                    (self.has_catalog)(&Path::new(IMAGE_DATA_ROOT).join(name).join("meta"))
                });

        self.in_homes
            .iter()
            .find(|directory| !is_decided && (self.has_v2_data)(directory))
            .map_or(usual, PathBuf::as_path)
    }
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
            has_catalog(meta_dir) && !is_visible(meta_dir.join(FOLLOWS_FILE_MARKER))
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
        let volumes = Volumes {
            backing: &|path| mounts::backing(&twins::resolve(path)),
            has_catalog: &|path| has_store(&twins::resolve(path)),
            has_v2_data: &has_v2_data,
            in_homes: mounts::read_table()
                .into_iter()
                .map(|mount| mount.point)
                .filter(|point| point.ends_with(DEFAULT_DIRECTORY))
                .collect(),
        };

        let is_in_container = has_image_paths(environment, volumes.has_catalog)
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
            ..Self::from_mounts(environment, file, &volumes)
        }
    }

    fn from_mounts(
        environment: &BTreeMap<String, String>,
        mut settings: V2Settings,
        mounted: &Volumes<'_>,
    ) -> Self {
        let has_catalog = mounted.has_catalog;
        let has_file = !settings.is_empty();
        settings.extend(settings::from_variables(environment));
        let path = |name: &str| {
            settings
                .get(name)
                .map(|setting| twins::resolve(Path::new(&setting.value)))
        };

        let is_in_image = has_image_paths(environment, has_catalog);
        let usual = Path::new(IMAGE_VOLUME);
        let own_meta = Path::new(IMAGE_DATA_ROOT).join("meta");
        let bolt_path = path(BOLT_PATH)
            .or_else(|| is_in_image.then(|| mounted.default_directory().join(BOLT_NAME)));
        let volumes: Vec<&Path> = bolt_path
            .as_deref()
            .and_then(Path::parent)
            .into_iter()
            .chain([usual])
            .filter(|volume| is_in_image && mounted.shows_v2(volume))
            .collect();

        // A node that has data keeps its directories, wherever the settings point now.
        let mut data_root = volumes
            .iter()
            .find(|volume| has_catalog(&volume.join("meta")));
        if data_root.is_none() && !volumes.is_empty() && !has_catalog(&own_meta) {
            data_root = volumes.first();
        }
        let claim = |meta_dir: &Path| (has_catalog(meta_dir), (mounted.backing)(meta_dir));
        let prefers_own = match claim(&own_meta) {
            (_, Backing::Container) | (false, Backing::AnonymousVolume) => false,
            own => data_root.is_some_and(|root| own >= claim(&root.join("meta"))),
        };
        if prefers_own || !has_image_directories(environment) {
            data_root = None;
        }

        let has_init_variables = environment.keys().any(|name| name.starts_with(INIT_PREFIX));
        // The image's own configuration keeps the engine on its volume, also if the Bolt file is moved.
        let usual_engine =
            Some(usual.join("engine")).filter(|engine| is_in_image && is_visible(engine));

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
                ignores_v1_server: false,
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
        (!has_store(meta_dir) || is_visible(meta_dir.join(FOLLOWS_FILE_MARKER)))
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

    fn tls_files(&self) -> [Option<&Setting>; 2] {
        TLS_FILES.map(|name| self.settings.get(name))
    }

    /// Turns TLS on if both the certificate and the key are given, as InfluxDB does.
    pub fn apply_tls(&self, settings: &mut Table) {
        if let [Some(certificate), Some(key)] = self.tls_files() {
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
        if let [Some(Setting { origin, .. }), Some(_)] = self.tls_files() {
            if !is_encrypted {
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
    pub fn warnings(&self, config: &Config) -> Vec<String> {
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

        // `influxd upgrade` writes a certificate without a key.
        let half_of_tls = match self.tls_files() {
            [Some(only), None] | [None, Some(only)] if !config.server.tls_enabled => Some(format!(
                "{}: the node serves plain HTTP, as InfluxDB does unless both tls-cert and tls-key are set",
                only.origin
            )),
            _ => None,
        };
        warnings.chain(half_of_tls).collect()
    }
}
