//! Recognizes the directories and backups of InfluxDB 2 and 3, to reject them with a specific error.

use std::path::Path;

use crate::Error;
use crate::backup::file_names;

pub(super) fn reject(path: &Path) -> Result<(), Error> {
    let names = file_names(path)?;
    // The data directory of InfluxDB 3 has a directory for each node.
    let is_node = |name: &String| file_names(&path.join(name)).is_ok_and(|names| is_v3(&names));
    let version = if is_v2(path, &names) {
        2
    } else if is_v3(&names) || names.iter().any(is_node) {
        3
    } else {
        return Ok(());
    };
    let path = path.to_path_buf();
    Err(Error::UnsupportedVersion { path, version })
}

/// InfluxDB 2 keeps its metadata in a Bolt file, next to the `engine` directory and in each backup.
fn is_v2(path: &Path, names: &[String]) -> bool {
    let is_bolt = |name: &String| name.ends_with(".bolt") || name.ends_with(".bolt.gz");
    let mut parents = path.ancestors().take(2);
    let is_engine =
        |path: &Path| path.ends_with("engine") && path.with_file_name("influxd.bolt").exists();
    names.iter().any(is_bolt) || path.join("engine/data").is_dir() || parents.any(is_engine)
}

fn is_v3(names: &[String]) -> bool {
    let has_any =
        |candidates: &[&str]| names.iter().any(|name| candidates.contains(&name.as_str()));
    has_any(&["catalog", "catalogs"]) && has_any(&["wal", "dbs", "snapshots"])
}
