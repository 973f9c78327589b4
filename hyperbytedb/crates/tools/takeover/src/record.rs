//! `takeover.json`: which files of InfluxDB a takeover has copied, and what the owner should know about it.
//!
//! An owner who goes back to InfluxDB and switches again would otherwise get the first copy, without the points in between.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use config::volume::{self, InfluxDbFiles};
use config::{Config, takeover_file};
use influxdb_files::{InfluxSource, Inventory};
use migrate::SourceChoices;
use serde::{Deserialize, Serialize};

use super::advice::ManualMigration;
use super::{VolumeError, machine};

pub(super) const FILE_NAME: &str = "takeover.json";
pub(super) const DISMISSAL_FILE: &str = "takeover.dismissed";

/// On a machine, the node's directory also has other things, and no start copies anything.
const MACHINE_STEPS: &str = "To get the points of both, run `sudo hyperbytedb take-over --undo`, which names the directory to \
    which it moves this node's data, and then `sudo hyperbytedb take-over`. Then add that directory's points with \
    `sudo hyperbytedb restore --merge --from DIRECTORY --apply`, and your options for the address and an administrator. If you do \
    not need InfluxDB's newer points, remove its files instead";

/// What a takeover has brought.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TakeoverReport {
    /// A sentence with the numbers of users, tokens and dashboards.
    pub summary: String,
    /// What has stayed behind, or is inactive.
    pub notes: Vec<String>,
}

/// What the node has found at its start. It is empty for a node that has not taken over.
#[derive(Debug, Clone, Default)]
pub struct TakeoverNotice {
    pub report: Option<TakeoverReport>,
    /// The file that exists once an administrator has dismissed the report.
    pub dismissal_file: PathBuf,
    /// What to do, if InfluxDB has run since. This cannot be dismissed, because something is missing until it is done.
    pub warning: Option<String>,
    /// True if InfluxDB has stored points or deletes since, and has not only changed its metadata.
    lacks_points: bool,
}

impl TakeoverNotice {
    /// # Errors
    /// In a container whose copy lacks points. On a machine, InfluxDB's service cannot start without `take-over --undo`.
    pub fn check_copy_is_current(&self) -> Result<(), VolumeError> {
        match &self.warning {
            Some(warning) if self.lacks_points && volume::may_take_over() => {
                Err(VolumeError::InfluxDbFiles(warning.clone()))
            }
            _ => Ok(()),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct CopyRecord {
    /// Seconds since 1970.
    copied_at: i64,
    report: TakeoverReport,
    source: Inventory,
    /// The values of `--db`; `None` in a record that does not tell.
    #[serde(default)]
    pub databases: Option<Vec<String>>,
}

impl CopyRecord {
    pub fn new(source: Inventory, choices: &SourceChoices, report: TakeoverReport) -> Self {
        Self {
            copied_at: Utc::now().timestamp(),
            report,
            source,
            databases: Some(choices.databases.clone()),
        }
    }

    /// Reads the record in the directory of a copy.
    pub fn read(root: &Path) -> io::Result<Self> {
        let record: Self = serde_json::from_slice(&fs::read(root.join(FILE_NAME))?)?;
        Ok(Self {
            source: record.source.relocated(volume::find_influxdb_path),
            ..record
        })
    }

    /// Makes the record in `root` say that its copy was made from InfluxDB's present files.
    pub fn accept_changes(self, root: &Path) -> io::Result<()> {
        let source = self.source.take_again();
        let path = root.join(FILE_NAME);
        let earlier = path.symlink_metadata()?;

        let mut file = tempfile::NamedTempFile::new_in(root)?;
        file.write_all(&serde_json::to_vec_pretty(&Self { source, ..self })?)?;
        fchown(&file, Some(earlier.uid()), Some(earlier.gid()))?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        File::open(root)?.sync_all()
    }

    pub fn copy_time(&self) -> DateTime<Utc> {
        DateTime::from_timestamp(self.copied_at, 0).unwrap_or_default()
    }

    /// Returns a file with points or deletes that the copy lacks. InfluxDB's own statistics grow whenever it runs.
    fn find_new_points(&self) -> Option<PathBuf> {
        let source = self.source.source();
        if matches!(source, InfluxSource::Directories(_)) {
            let choices = SourceChoices {
                databases: self.databases.clone().unwrap_or_default(),
                ..SourceChoices::default()
            };
            return self.source.find_grown_file(|name| choices.selects(name));
        }

        // The system buckets of 2.x have ids for names, so only its metadata tells them from the others.
        let first = self.source.find_grown_file(|_| true)?;
        let Some(installation) = influxdb_files::open(&source)
            .ok()
            .and_then(|dataset| dataset.installation)
        else {
            return Some(first);
        };
        self.source.find_grown_file(|name| {
            installation
                .buckets
                .iter()
                .any(|bucket| bucket.id.to_string() == name)
        })
    }

    fn files(&self) -> Option<InfluxDbFiles> {
        match self.source.source() {
            InfluxSource::Directories(directories) => Some(InfluxDbFiles::V1(directories)),
            InfluxSource::V2Directories { bolt, data, .. } => Some(InfluxDbFiles::V2 {
                bolt,
                engine: data.parent().map(PathBuf::from),
            }),
            InfluxSource::Backup { .. } | InfluxSource::V2Backup { .. } => None,
        }
    }

    /// Says what to do about an InfluxDB that has changed a file since the copy into `root`.
    fn describe_second_switch(&self, changed: &Path, root: &Path, config: &Config) -> String {
        let steps = match self.files() {
            Some(files) if !machine::has_taken_over() => ManualMigration {
                config,
                source: &files,
                target: root,
            }
            .after_second_switch(),
            _ => MACHINE_STEPS.to_string(),
        };

        let selection = match self.databases {
            None => {
                "If you made the copy with --db, add the same options to any command that copies again. "
            }
            Some(_) => "",
        };
        format!(
            "InfluxDB has run again since its data was copied on {}, because {} is new or has changed. This node lacks \
             whatever InfluxDB has received since. {selection}{steps}",
            self.copy_time().format("%Y-%m-%d at %H:%M UTC"),
            changed.display()
        )
    }
}

/// Reads the record of the node, if it has one, and finds out whether InfluxDB has run since. Call it before the node gives
/// up root, since InfluxDB's files are often private.
#[must_use]
pub fn read_notice(config: &Config) -> TakeoverNotice {
    let Some(root) =
        takeover_file::directory(config).and_then(|root| std::path::absolute(root).ok())
    else {
        return TakeoverNotice::default();
    };

    let record = match CopyRecord::read(&root) {
        Ok(record) => record,
        Err(error) => {
            if error.kind() != ErrorKind::NotFound {
                let path = root.join(FILE_NAME);
                tracing::warn!(%error, "cannot read {}, and so cannot tell whether InfluxDB has run again", path.display());
            }
            return TakeoverNotice::default();
        }
    };

    let new_points = record.find_new_points();
    let lacks_points = new_points.is_some();
    let warning = new_points
        .or_else(|| record.source.find_other_metadata())
        .map(|changed| record.describe_second_switch(&changed, &root, config));
    TakeoverNotice {
        report: Some(record.report),
        dismissal_file: root.join(DISMISSAL_FILE),
        warning,
        lacks_points,
    }
}
