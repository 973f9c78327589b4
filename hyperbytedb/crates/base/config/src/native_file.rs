//! A file in our own format in the place of `influxdb.conf`, such as the output of `influxd config`.
//!
//! Earlier versions skipped such a file, so a node that has one may keep its data elsewhere than the file says.

use std::fs;

use toml::Table;

use super::Config;
use super::convert::InfluxDbKeys;

/// The keys of `[server]` on which the conversion of other keys depends, with InfluxDB's names.
const CONVERSION_INPUTS: [(&str, &str); 3] = [
    ("tls_enabled", "http.https-enabled"),
    ("tls_key_path", "http.https-private-key"),
    ("unix_socket_permissions", "http.unix-socket-permissions"),
];

/// The settings of the file. They are empty if there is no such file.
#[derive(Default)]
pub struct NativeFile(pub Table);

/// A directory for which the file names another path than the default.
struct ChosenDirectory<'a> {
    key: &'static str,
    chosen: &'a str,
    default: String,
    is_in_effect: bool,
}

impl NativeFile {
    /// The value of a key that holds text.
    pub fn text(&self, section: &str, key: &str) -> Option<&str> {
        self.0.get(section)?.get(key)?.as_str()
    }

    /// The settings that the conversion of InfluxDB's variables must know, or it would replace them with InfluxDB's
    /// defaults.
    pub fn conversion_inputs(&self) -> InfluxDbKeys {
        let inputs = CONVERSION_INPUTS.into_iter().filter_map(|(ours, theirs)| {
            let value = self.0.get("server")?.get(ours)?;
            (value.as_str() != Some("")).then(|| (theirs.to_string(), value.clone()))
        });
        inputs.collect()
    }

    /// A warning for each directory of the file that another source overrides, as the variables of our image do.
    pub fn overridden_directories(&self, config: &Config) -> Vec<String> {
        let directories = self.chosen_directories(config).into_iter();
        directories
            .filter(|directory| !directory.is_in_effect)
            .map(|ChosenDirectory { key, chosen, .. }| {
                format!("storage.{key} = {chosen:?}: has no effect, because a variable or --config overrides it")
            })
            .collect()
    }

    /// An error for each directory in which the node would start empty, although the default directory has files.
    pub fn abandoned_directories(&self, config: &Config) -> Vec<String> {
        let directories = self.chosen_directories(config).into_iter();
        directories
            .filter(|directory| {
                directory.is_in_effect && has_entries(&directory.default) && !has_entries(directory.chosen)
            })
            .map(|ChosenDirectory { key, chosen, default, .. }| {
                format!(
                    "storage.{key}: {chosen} is empty, but {default} is not, and earlier versions used that with this \
                     file; move its contents, or remove the key. To start empty, pass the file with --config instead"
                )
            })
            .collect()
    }

    fn chosen_directories(&self, config: &Config) -> Vec<ChosenDirectory<'_>> {
        let defaults = Config::default().storage;
        let effective = &config.storage;
        let directories = [
            ("data_dir", defaults.data_dir, &effective.data_dir),
            ("wal_dir", defaults.wal_dir, &effective.wal_dir),
            ("meta_dir", defaults.meta_dir, &effective.meta_dir),
        ];
        let chosen = directories
            .into_iter()
            .filter_map(|(key, default, effective)| {
                let chosen = self.text("storage", key).filter(|path| *path != default)?;
                Some(ChosenDirectory {
                    key,
                    chosen,
                    default,
                    is_in_effect: chosen == effective,
                })
            });
        chosen.collect()
    }
}

/// Returns true if a directory holds more than a new file system does.
fn has_entries(directory: &str) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() != "lost+found")
}
