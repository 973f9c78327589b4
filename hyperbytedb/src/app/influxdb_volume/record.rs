//! `takeover.json`: which files of InfluxDB a takeover has copied, and what the owner should know about it.
//!
//! An owner who goes back to InfluxDB and switches again would otherwise get the first copy, without the points in between.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use chrono::{DateTime, Utc};
use config::{Config, takeover_file, volume};
use influxdb_files::Inventory;
use serde::{Deserialize, Serialize};

use super::{machine, shell_quote};
use crate::http::{TakeoverNotice, TakeoverReport};

pub(super) const FILE_NAME: &str = "takeover.json";
pub(super) const DISMISSAL_FILE: &str = "takeover.dismissed";

/// On a machine, the node's directory also has other things, and no start copies anything.
const MACHINE_STEPS: &str = "run `sudo hyperbytedb take-over --undo`, which names the directory to which it moves this node's \
    data, and then `sudo hyperbytedb take-over`. Then add that directory's points with \
    `sudo hyperbytedb restore --merge --from DIRECTORY --apply`, and your options for the address and an administrator. If you do \
    not need InfluxDB's newer points, remove its files instead";

#[derive(Serialize, Deserialize)]
pub(super) struct CopyRecord {
    /// Seconds since 1970.
    copied_at: i64,
    report: TakeoverReport,
    source: Inventory,
}

impl CopyRecord {
    pub fn new(source: Inventory, report: TakeoverReport) -> Self {
        Self {
            copied_at: Utc::now().timestamp(),
            report,
            source,
        }
    }

    /// Says what to do if InfluxDB has run since the copy into `root`.
    fn find_warning(&self, root: &Path) -> Option<String> {
        let changed = self.source.find_growth()?;
        let time = DateTime::from_timestamp(self.copied_at, 0).unwrap_or_default();
        let steps = if machine::has_taken_over() {
            MACHINE_STEPS.to_string()
        } else {
            volume_steps(root, time)
        };

        Some(format!(
            "InfluxDB has run again since its data was copied on {}, because {} is new or has changed. This node lacks what \
             InfluxDB has received since. To get the points of both, {steps}",
            time.format("%Y-%m-%d at %H:%M UTC"),
            changed.display()
        ))
    }
}

fn volume_steps(root: &Path, copied_at: DateTime<Utc>) -> String {
    let aside =
        shell_quote(&root.with_added_extension(copied_at.format("%Y%m%d-%H%M%S").to_string()));
    let root = shell_quote(root);
    let copy_again = if volume::may_take_over() {
        format!(
            "With Compose, that is `docker compose run --rm --user root --entrypoint mv SERVICE {root} {aside}`. Start the node, \
             which copies InfluxDB's data again"
        )
    } else {
        format!(
            "Copy InfluxDB's data again with `hyperbytedb migrate-volume --take-over`, into {root}, and only then start the node"
        )
    };

    format!(
        "stop this node and InfluxDB, and run `mv {root} {aside}`. {copy_again}. Then add this node's points with \
         `hyperbytedb restore --merge --from {aside} --apply`. If you do not need InfluxDB's newer points, remove its files \
         instead, but keep {root}. See docs/reference/drop-in.md#a-second-switch"
    )
}

/// Reads the record of the node, if it has one, and warns if InfluxDB has run since. Call it before the node gives up
/// root, since InfluxDB's files are often private.
pub fn read_notice(config: &Config) -> TakeoverNotice {
    let Some(root) =
        takeover_file::directory(config).and_then(|root| std::path::absolute(root).ok())
    else {
        return TakeoverNotice::default();
    };

    let path = root.join(FILE_NAME);
    let record =
        fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<CopyRecord>(&bytes)?));
    let record = match record {
        Ok(record) => record,
        Err(error) => {
            if error.kind() != ErrorKind::NotFound {
                tracing::warn!(%error, "cannot read {}, and so cannot tell whether InfluxDB has run again", path.display());
            }
            return TakeoverNotice::default();
        }
    };

    let warning = record.find_warning(&root);
    if let Some(warning) = &warning {
        tracing::warn!("{warning}");
    }
    TakeoverNotice {
        report: Some(record.report),
        dismissal_file: root.join(DISMISSAL_FILE),
        warning,
    }
}
