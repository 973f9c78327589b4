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
    /// True for the entry that was active before the last switch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub previous: bool,
    /// `USER:PASSWORD` or `USER` in Base64, for an entry without a token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cookie: String,
    /// What InfluxData's program keeps besides.
    #[serde(flatten)]
    pub other: BTreeMap<String, toml::Value>,
}

/// Why the file does not determine a server.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmbiguousConfigs {
    #[error("several configs are active: {}", .0.join(", "))]
    SeveralActive(Vec<String>),
    #[error("none of the configs is active: {}", .0.join(", "))]
    NoneActive(Vec<String>),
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

    /// The first entry that is marked as active.
    #[must_use]
    pub fn first_active(&self) -> Option<(&String, &ClientConfig)> {
        self.0.iter().find(|(_, config)| config.active)
    }

    /// The active entry, or else the only one. `None` if there are no entries.
    ///
    /// # Errors
    /// When any choice would be a guess.
    pub fn current(&self) -> Result<Option<(&String, &ClientConfig)>, AmbiguousConfigs> {
        if self.0.len() <= 1 {
            return Ok(self.0.iter().next());
        }

        let active = self.0.iter().filter(|(_, config)| config.active);
        let names: Vec<String> = active.map(|(name, _)| name.clone()).collect();
        match names.len() {
            0 => Err(AmbiguousConfigs::NoneActive(
                self.0.keys().cloned().collect(),
            )),
            1 => Ok(self.first_active()),
            _ => Err(AmbiguousConfigs::SeveralActive(names)),
        }
    }

    /// The entry with a name, where `-` stands for the one that was active before.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<(&String, &ClientConfig)> {
        let previous: Vec<_> = self
            .0
            .iter()
            .filter(|(_, config)| config.previous)
            .collect();
        match (self.0.get_key_value(name), previous.as_slice()) {
            (None, [only]) if name == "-" => Some(*only),
            (named, _) => named,
        }
    }

    /// Adds or replaces an entry. If it is active, no other is, and the one that was becomes the previous one.
    pub fn put(&mut self, name: &str, mut config: ClientConfig) {
        self.0.remove(name);
        if config.active && self.first_active().is_some() {
            config.previous = false;
            for other in self.0.values_mut() {
                other.previous = std::mem::take(&mut other.active);
            }
        }
        self.0.insert(name.to_string(), config);
    }
}
