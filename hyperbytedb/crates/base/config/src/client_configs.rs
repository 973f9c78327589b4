//! The file in which the `influx` of InfluxDB 2.x keeps addresses and tokens.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use serde::{Deserialize, Serialize};

/// The variable that names the file.
pub const PATH_VARIABLE: &str = "INFLUX_CONFIGS_PATH";
/// The name of the entry that a set-up makes.
pub const DEFAULT_NAME: &str = "default";
const PRIVATE_MODE: u32 = 0o600;

/// One server.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientConfig {
    /// Empty for the node on this machine.
    pub url: String,
    pub token: String,
    pub org: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub active: bool,
    /// What InfluxData's program keeps besides.
    #[serde(flatten)]
    pub other: BTreeMap<String, toml::Value>,
}

/// The entries by name.
#[derive(Default)]
pub struct ClientConfigs(pub BTreeMap<String, ClientConfig>);

impl ClientConfigs {
    /// A missing file has no entries.
    ///
    /// # Errors
    /// When the file cannot be read or parsed. The error does not quote it, since it holds tokens.
    pub fn load(path: &Path) -> io::Result<Self> {
        let text = match fs::read_to_string(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            text => text?,
        };
        let entries = toml::from_str(&text).map(Self);
        entries.map_err(|_| io::Error::other("it is not TOML with a table for each config"))
    }

    /// Writes the file in place, because it is often a mount of its own.
    ///
    /// # Errors
    /// When it cannot be written, or cannot be made private.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        let text = toml::to_string(&self.0).map_err(io::Error::other)?;
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut options = OpenOptions::new();
        options.create(true).write(true).truncate(false);
        let mut file = options.mode(PRIVATE_MODE).open(path)?;
        file.set_permissions(Permissions::from_mode(PRIVATE_MODE))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        file.sync_all()
    }

    #[must_use]
    pub fn active(&self) -> Option<(&String, &ClientConfig)> {
        self.0.iter().find(|(_, config)| config.active)
    }

    /// Adds or replaces an entry. If it is active, no other is.
    pub fn put(&mut self, name: &str, config: ClientConfig) {
        for other in self.0.values_mut() {
            other.active &= !config.active;
        }
        self.0.insert(name.to_string(), config);
    }
}
