//! `takeover.toml`: the settings that follow from the InfluxDB whose data a node has taken over.
//!
//! The file lies beside the node's directories, so the owner adds no variable. It overrides InfluxDB's settings, because a
//! leftover `auth-enabled = false` of 1.x must never open a node that has come from 2.x. Only our own keys override it.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use plumbing::files::is_visible;
use proto::config::describe_toml_error;
use toml::{Table, Value};

use super::Config;
use super::convert::set_key;
use super::notifications::may_allow;

pub const FILE_NAME: &str = "takeover.toml";

const HEADER: &str = "\
# These settings follow from the InfluxDB whose data this node has taken over. The node reads them at every start.
# HYPERBYTEDB__ variables and the file of --config override them, but their allowed_origins add to those below.

";

/// The text of the file. `receivers` are the origins to which InfluxDB's active tasks send. `config` is the node's
/// configuration. If that has the file of an earlier takeover, its settings stay, since they hide what has caused them.
#[must_use]
pub fn text(is_v2: bool, receivers: &[String], config: &Config) -> String {
    // The configuration has been loaded, so this file could be read.
    let earlier = TakeoverFile::read(config).ok().flatten();
    let origins: BTreeSet<&str> = earlier
        .iter()
        .flat_map(TakeoverFile::receivers)
        .chain(receivers.iter().map(String::as_str))
        .collect();
    let mut settings = earlier
        .as_ref()
        .map(|file| file.settings.clone())
        .unwrap_or_default();

    // InfluxDB 1.x has settings of its own for authentication, which the node goes on reading.
    if is_v2 {
        set_key(&mut settings, "auth.enabled", true);
        set_key(&mut settings, "server.report_v2_version", true);
        set_key(
            &mut settings,
            "cardinality.max_tag_values_per_measurement",
            0,
        );

        // InfluxDB 2.x has ignored these settings of 1.x, each of which lets somebody in.
        for (listener, _) in config.listeners() {
            set_key(&mut settings, &format!("{}.enabled", listener.path), false);
        }
        if !config.auth.jwt_secret.is_empty() {
            set_key(&mut settings, "auth.jwt_secret", "");
        }
    }
    if !origins.is_empty() {
        set_key(
            &mut settings,
            "notifications.allowed_origins",
            Vec::from_iter(origins),
        );
    }
    format!("{HEADER}{settings}")
}

/// The directory that a migration of a volume has created for the node, if its catalog is still in one.
#[must_use]
pub fn directory(config: &Config) -> Option<&Path> {
    let meta_dir = Path::new(&config.storage.meta_dir);
    meta_dir.parent().filter(|_| meta_dir.ends_with("meta"))
}

pub(crate) struct TakeoverFile {
    pub path: PathBuf,
    pub settings: Table,
}

impl TakeoverFile {
    /// Returns `None` if the node has no such file.
    pub fn read(config: &Config) -> Result<Option<Self>, String> {
        let Some(path) = directory(config).map(|directory| directory.join(FILE_NAME)) else {
            return Ok(None);
        };

        // A process that may not even look for the file cannot open the catalog beside it, and so serves nothing.
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound || !is_visible(&path) => {
                return Ok(None);
            }
            Err(error) => return Err(format!("{}: {error}", path.display())),
        };
        let settings = text.parse().map_err(|error| {
            format!("{}: {}", path.display(), describe_toml_error(&text, &error))
        })?;
        Ok(Some(Self { path, settings }))
    }

    fn receivers(&self) -> impl Iterator<Item = &str> {
        self.settings
            .get("notifications")
            .and_then(|section| section.get("allowed_origins")?.as_array())
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
    }

    /// Adds the file's receivers to those that the owner allows.
    pub fn add_receivers(&self, config: &mut Config) {
        for receiver in self.receivers() {
            let is_listed = config
                .notifications
                .allowed_origins
                .iter()
                .any(|origin| origin == receiver);
            if !is_listed && may_allow(receiver, config) {
                config
                    .notifications
                    .allowed_origins
                    .push(receiver.to_string());
            }
        }
    }
}
