//! Recognizes the directories of InfluxDB 2 and 3. Those of 3 are rejected with a specific error.

use std::path::{Path, PathBuf};

use plumbing::files::is_visible;

use super::{FindOptions, InfluxSource, metadata};
use crate::Error;
use crate::backup::file_names;
use crate::v2::BOLT_NAME;

pub(super) fn reject_v3(path: &Path) -> Result<(), Error> {
    let names = file_names(path)?;
    // The data directory of InfluxDB 3 has a directory for each node.
    let is_node = |name: &String| file_names(&path.join(name)).is_ok_and(|names| is_v3(&names));
    if is_v3(&names) || names.iter().any(is_node) {
        let path = path.to_path_buf();
        return Err(Error::UnsupportedVersion { path, version: 3 });
    }
    Ok(())
}

/// Finds InfluxDB 2.x from its directory, its Bolt file, `engine` or `engine/data`.
pub(super) fn find_v2(path: &Path, options: &FindOptions) -> Result<Option<InfluxSource>, Error> {
    let is_bolt = path.extension().is_some_and(|suffix| suffix == "bolt");
    let depth = if path.ends_with("engine/data") {
        2
    } else {
        usize::from(is_bolt || path.ends_with("engine"))
    };
    let root = path.ancestors().nth(depth).unwrap_or(path);
    let bolt: PathBuf = if is_bolt {
        path.into()
    } else {
        root.join(BOLT_NAME)
    };
    let engine = match &options.engine_dir {
        Some(engine) => engine.clone(),
        None if metadata(&bolt)?.is_some() && is_engine_itself(root) => root.into(),
        None => root.join("engine"),
    };
    let data = engine.join("data");
    match (metadata(&bolt)?, metadata(&data)?) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(Error::IncompleteV2 { path: bolt }),
        (Some(_), None) => Err(Error::IncompleteV2 { path: data }),
        _ if options.config.is_some() => Err(Error::UnusedOption {
            option: "an influxdb.conf",
            path: path.into(),
            kind: "of InfluxDB 2.x",
        }),
        _ => {
            let wal = options.wal_dir.clone();
            let wal = wal.unwrap_or_else(|| engine.join("wal"));
            Ok(Some(InfluxSource::V2Directories { bolt, data, wal }))
        }
    }
}

/// InfluxDB's Helm chart keeps `data` and `wal` beside the Bolt file. Beside a `meta.db`, they are those of 1.x.
fn is_engine_itself(root: &Path) -> bool {
    root.join("data").is_dir()
        && !is_visible(root.join("engine"))
        && !is_visible(root.join("meta/meta.db"))
}

fn is_v3(names: &[String]) -> bool {
    let has_any =
        |candidates: &[&str]| names.iter().any(|name| candidates.contains(&name.as_str()));
    has_any(&["catalog", "catalogs"]) && has_any(&["wal", "dbs", "snapshots"])
}
