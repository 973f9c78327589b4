//! What a later run must know to take a takeover back. The file exists from before the first change until after the last
//! one has been taken back.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use config::takeover_file;
use config::volume::InfluxDbFiles;
use serde::{Deserialize, Serialize};

use super::error::{MachineError, io_error};
use super::files::{self, Readers};
use super::old_settings;
use super::preparation::Preparation;
use super::systemd::Service;
use crate::copy::STATE_FILE;
use crate::record;

const FILE: &str = "/etc/hyperbytedb/take-over.json";

/// All that a copy and its node put into the node's directory. The catalog comes last, as it must when they move in.
pub(super) const NODE_ENTRIES: [&str; 7] = [
    "files",
    "wal",
    STATE_FILE,
    takeover_file::FILE_NAME,
    record::FILE_NAME,
    record::DISMISSAL_FILE,
    "meta",
];
/// The directory in the node's own that has the complete copy, until its entries have moved out.
pub(super) const COPY_DIRECTORY: &str = "takeover";

#[derive(Serialize, Deserialize)]
pub(super) struct Journal {
    pub influxdb: Service,
    pub influxdb_url: String,
    pub is_v2: bool,
    /// The metadata and the directory of points, without which InfluxDB would start empty.
    pub influxdb_paths: Vec<PathBuf>,
    /// The units that systemd stops together with InfluxDB, and does not start again by itself.
    pub dependents: Vec<Service>,
    /// The directory with the node's `files`, `wal` and `meta`.
    pub root: PathBuf,
    /// The certificate and the key that were copied for the node.
    pub copies: Vec<PathBuf>,
    /// InfluxDB's configuration file.
    #[serde(default)]
    pub settings_file: Option<PathBuf>,
    /// Whether that file or its variables have asked for credentials, at the takeover or since.
    #[serde(default)]
    pub file_requires_credentials: bool,
    /// Seconds since 1970.
    started_at: i64,
}

impl Journal {
    pub fn new(preparation: &Preparation) -> Result<Self, MachineError> {
        let influxdb_paths = match &preparation.source.files {
            InfluxDbFiles::V1(directories) => {
                vec![directories.meta_db(), directories.data.clone()]
            }
            InfluxDbFiles::V2 { bolt, engine } => {
                std::iter::once(bolt).chain(engine).cloned().collect()
            }
        };

        let settings_file = preparation.influxdb_settings.file.clone();
        Ok(Self {
            influxdb: preparation.influxdb.clone(),
            influxdb_url: preparation.influxdb_url.clone(),
            is_v2: preparation.source.files.is_v2(),
            influxdb_paths,
            dependents: preparation.influxdb.active_dependents()?,
            root: preparation.root.clone(),
            copies: preparation
                .node
                .copies
                .iter()
                .map(|copy| copy.to.clone())
                .collect(),
            file_requires_credentials: old_settings::any_requires_credentials(
                settings_file.as_deref(),
            ),
            settings_file,
            started_at: Utc::now().timestamp(),
        })
    }

    pub fn read() -> Result<Option<Self>, MachineError> {
        match fs::read(FILE).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            journal => journal.map(Some).map_err(io_error(FILE)),
        }
    }

    pub fn write(&self) -> Result<(), MachineError> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| io_error(FILE)(error.into()))?;
        files::write(FILE, &text, Readers::All)
    }

    pub fn remove() -> Result<(), MachineError> {
        files::remove(FILE)
    }

    pub fn start_time(&self) -> DateTime<Utc> {
        DateTime::from_timestamp(self.started_at, 0).unwrap_or_default()
    }

    /// Where the node's data goes on the way back. The name is fixed, so that a second attempt completes the first.
    pub fn aside_directory(&self) -> PathBuf {
        self.root
            .join(self.start_time().format("undone-%Y%m%d-%H%M%S").to_string())
    }
}
