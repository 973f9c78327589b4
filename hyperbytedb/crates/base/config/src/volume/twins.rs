//! The two names of the data directory in our images.
//!
//! In most images, `/var/lib/influxdb` is a link to `/var/lib/hyperbytedb`. In `drop-in` both are directories, so that `tar`
//! of either saves data. A volume may still be mounted on the one while settings name the other, so each path below them has
//! a **twin**, and the node uses the one that has its data.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{has_store, is_empty, is_in_image};
use crate::influxdb2::IMAGE_DATA_ROOT;
use crate::mounts::{self, Backing};

const INFLUXDB_ROOT: &str = "/var/lib/influxdb";

/// What speaks for one of two twins. An earlier field weighs more.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    /// It is a catalog, a WAL or a file.
    has_content: bool,
    /// The owner has mounted something below the root for it.
    has_own_mount: bool,
    /// The catalog is beside it, or will be. This keeps the three directories together from the first start on.
    is_beside_catalog: bool,
    backing: Backing,
}

/// A path below one of the two roots.
struct Twin {
    root: &'static Path,
    path: PathBuf,
}

impl Twin {
    fn claim(&self) -> Claim {
        let is_below_root = |point: &Path| point != self.root && point.starts_with(self.root);
        let has_own_mount =
            |path: &Path| mounts::find(path).is_some_and(|mount| is_below_root(&mount.point));
        let catalog = self.path.with_file_name("meta");
        Claim {
            has_content: has_store(&self.path) || self.path.is_file(),
            has_own_mount: has_own_mount(&self.path),
            is_beside_catalog: has_store(&catalog) || has_own_mount(&catalog),
            backing: mounts::backing(&self.path),
        }
    }
}

/// Returns a path and its twin, if it has one.
fn find_pair(path: &Path) -> Option<[Twin; 2]> {
    let [ours, theirs] = [IMAGE_DATA_ROOT, INFLUXDB_ROOT].map(Path::new);
    let roots = if path.starts_with(ours) {
        [ours, theirs]
    } else {
        [theirs, ours]
    };
    let rest = path.strip_prefix(roots[0]).ok()?;

    let are_apart = is_in_image() && theirs.is_dir() && !theirs.is_symlink();
    are_apart.then(|| {
        roots.map(|root| Twin {
            root,
            path: root.components().chain(rest.components()).collect(),
        })
    })
}

/// The twin of a path, if it has one.
pub(super) fn find(path: &Path) -> Option<PathBuf> {
    find_pair(path).map(|[_, twin]| twin.path)
}

/// The place where the node keeps what its settings put at `path`.
pub(crate) fn resolve(path: &Path) -> PathBuf {
    match find_pair(path) {
        Some([named, twin]) if twin.claim() > named.claim() => twin.path,
        _ => path.into(),
    }
}

/// Applies [`resolve`] to every path among the settings.
pub(crate) fn resolve_settings(settings: &mut Value) {
    match settings {
        Value::Object(section) => section.values_mut().for_each(resolve_settings),
        Value::Array(instances) => instances.iter_mut().for_each(resolve_settings),
        Value::String(text) => *text = resolve(Path::new(text)).to_string_lossy().into_owned(),
        _ => {}
    }
}

/// The present place of a file or a directory that InfluxDB has had at `path`.
#[must_use]
pub fn find_influxdb_path(path: &Path) -> PathBuf {
    match find(path) {
        Some(twin) if is_empty(path) && !is_empty(&twin) => twin,
        _ => path.into(),
    }
}
