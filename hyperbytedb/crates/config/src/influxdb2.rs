//! The container of an InfluxDB 2.x: its volume and its variables.
//!
//! InfluxDB 2.x always requires credentials, so a node in its place does too. `DOCKER_INFLUXDB_INIT_*` shows that, and so
//! does a mount on its volume's path, which is all there is if the server was set up in the browser.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use toml::Table;

use super::Config;
use super::convert::set_key;

/// The prefix of the variables with which InfluxDB's image sets up a new server.
pub const INIT_PREFIX: &str = "DOCKER_INFLUXDB_INIT_";
/// The directory under which our image keeps its data.
pub const IMAGE_DATA_ROOT: &str = "/var/lib/hyperbytedb";
const BOLT_VARIABLE: &str = "INFLUXD_BOLT_PATH";
pub(crate) const BIND_VARIABLE: &str = "INFLUXD_HTTP_BIND_ADDRESS";
const IMAGE_BOLT_PATH: &str = "/var/lib/influxdb2/influxd.bolt";
/// The configuration file of InfluxDB's image, without its extension.
const IMAGE_CONFIG_STEM: &str = "/etc/influxdb2/config";
/// The variable that our image sets, the directory in it, and the key.
const DIRECTORIES: [(&str, &str, &str); 3] = [
    ("INFLUXDB_META_DIR", "meta", "storage.meta_dir"),
    ("INFLUXDB_DATA_DIR", "files", "storage.data_dir"),
    ("INFLUXDB_DATA_WAL_DIR", "wal", "storage.wal_dir"),
];

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Where an InfluxDB 2.x with these variables would have its Bolt file. Outside our image, the usual path belongs to an
/// InfluxDB on the same machine, and does not count.
#[must_use]
pub fn bolt_path(variable: Variables<'_>) -> Option<PathBuf> {
    let usual = || has_image_directories(variable).then(|| IMAGE_BOLT_PATH.to_string());
    variable(BOLT_VARIABLE).or_else(usual).map(PathBuf::from)
}

fn has_image_directories(variable: Variables<'_>) -> bool {
    DIRECTORIES.iter().all(|(name, directory, _)| {
        variable(name) == Some(format!("{IMAGE_DATA_ROOT}/{directory}"))
    })
}

/// Returns true if a path is, or would be, on another file system than the image's own directories.
fn is_on_volume(path: &Path) -> bool {
    let device = |path: &Path| {
        let mut ancestors = path.ancestors();
        ancestors.find_map(|path| Some(fs::metadata(path).ok()?.dev()))
    };
    device(path) != device(Path::new("/var/lib"))
}

/// What a node takes over from the container of an InfluxDB 2.x.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct V2Container {
    has_init_variables: bool,
    has_volume: bool,
    /// The volume, if the node's directories would otherwise be lost with the container.
    data_root: Option<PathBuf>,
}

impl V2Container {
    pub fn detect(environment: &BTreeMap<String, String>) -> Self {
        Self::from_mounts(environment, &is_on_volume)
    }

    fn from_mounts(
        environment: &BTreeMap<String, String>,
        is_on_volume: &dyn Fn(&Path) -> bool,
    ) -> Self {
        let variable = |name: &str| environment.get(name).cloned();
        let bolt = bolt_path(&variable).filter(|_| has_image_directories(&variable));
        let volume = bolt.as_deref().and_then(Path::parent);
        let volume = volume.filter(|volume| is_on_volume(volume));
        let has_own_volume = || is_on_volume(&Path::new(IMAGE_DATA_ROOT).join("meta"));
        Self {
            has_init_variables: environment.keys().any(|name| name.starts_with(INIT_PREFIX)),
            has_volume: volume.is_some(),
            data_root: volume.filter(|_| !has_own_volume()).map(PathBuf::from),
        }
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

    /// The restrictions that the container asks for and the configuration does not enforce.
    pub fn errors(&self, config: &Config) -> Vec<String> {
        let mut errors = Vec::new();
        if self.has_init_variables && !config.auth.enabled {
            errors.push(format!(
                "{INIT_PREFIX}* requires credentials, but auth.enabled = false overrides it; remove one of the two"
            ));
        }
        let files = self.config_files().filter(|_| !config.server.tls_enabled);
        let restricting = files.filter(|(_, text)| text.as_deref().is_none_or(names_certificate));
        errors.extend(restricting.map(|(path, _)| {
            format!(
                "{path} asks for TLS or cannot be read, and the node does not use this file; set server.tls_enabled, \
                 server.tls_cert_path and server.tls_key_path, or remove the file"
            )
        }));
        errors
    }

    /// Warnings about settings of 2.x that have no effect.
    pub fn warnings(&self, environment: &BTreeMap<String, String>) -> Vec<String> {
        let variables = environment.keys().filter(|name| {
            name.starts_with("INFLUXD_") && ![BOLT_VARIABLE, BIND_VARIABLE].contains(&name.as_str())
        });
        let files = self.config_files().map(|(path, _)| path);
        let unread = variables.cloned().chain(files);
        unread
            .filter(|_| self.has_init_variables || self.has_volume)
            .map(|name| format!("{name}: the node does not read this setting of InfluxDB 2.x"))
            .collect()
    }

    /// The configuration files in the container, each with its text if it can be read.
    fn config_files(&self) -> impl Iterator<Item = (String, Option<String>)> {
        let extensions = ["json", "toml", "yaml", "yml"].into_iter();
        let extensions = extensions.filter(|_| self.has_init_variables || self.has_volume);
        extensions.filter_map(|extension| {
            let path = format!("{IMAGE_CONFIG_STEM}.{extension}");
            match fs::read_to_string(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                text => Some((path, text.ok())),
            }
        })
    }
}

/// Returns true if a file in JSON, TOML or YAML gives `tls-cert` a value.
fn names_certificate(text: &str) -> bool {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let mut values = lines.filter_map(|line| line.split_once("tls-cert")?.1.split(',').next());
    values.any(|value| value.contains(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether authentication is on, and the catalog's directory if it moves.
    fn settings_for(variables: &[(&str, &str)], mounts: &[&str]) -> (bool, Option<String>) {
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
        V2Container::from_mounts(&environment, &is_on_volume).apply(&mut settings);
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
        let elsewhere = [(BOLT_VARIABLE, "/data/influxd.bolt")];
        assert_eq!(settings_for(&elsewhere, &["/data"]), moved("/data"));
        let init = [("DOCKER_INFLUXDB_INIT_MODE", "setup")];
        assert_eq!(settings_for(&init, &[]), (true, None));
    }

    #[test]
    fn certificate_is_noticed_in_every_format_unless_it_is_empty() {
        for text in ["tls-cert: /a.pem", "tls-cert = 'a'", r#"{"tls-cert":"a"}"#] {
            assert!(names_certificate(text), "{text}");
        }
        for text in [
            "tls-cert: \"\"",
            "# tls-cert = 'a'",
            r#"{"tls-cert":"","a":1}"#,
        ] {
            assert!(!names_certificate(text), "{text}");
        }
    }
}
