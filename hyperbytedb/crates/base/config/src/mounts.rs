//! The mount table of this process, and how long what lies on each mount lasts.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use procfs::process::MountInfo;

/// A line of `/proc/self/mountinfo`; see `proc_pid_mountinfo(5)`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    /// The directory of the file system that appears at the mount point.
    pub root: PathBuf,
    pub point: PathBuf,
}

/// What a path in a container lies on. A later kind lasts longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Backing {
    Container,
    /// A volume that the image has declared. Only Compose hands it to the next container.
    AnonymousVolume,
    OwnersVolume,
}

impl Mount {
    pub fn parse(line: &str) -> Option<Self> {
        MountInfo::from_line(line).ok().as_ref().map(Self::new)
    }

    /// The library leaves the kernel's escapes in the paths.
    pub fn new(mount: &MountInfo) -> Self {
        let unescape = |path: &str| path.replace("\\040", " ").replace("\\134", "\\").into();
        Self {
            root: unescape(&mount.root),
            point: unescape(&mount.mount_point.to_string_lossy()),
        }
    }

    /// Docker and Podman keep an anonymous volume in `ID/_data`, containerd in `volumes/ID`, and CRI-O in `mounts/ID`.
    fn is_anonymous(&self) -> bool {
        let is_id =
            |name: &str| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        let mut names = self.root.iter().rev().map(OsStr::to_str);
        match (names.next().flatten(), names.next().flatten()) {
            (Some("_data"), Some(id)) | (Some(id), Some("volumes" | "mounts")) => is_id(id),
            _ => false,
        }
    }
}

/// All mounts, in the order in which they were made. The list is empty if `/proc` is not mounted.
pub(crate) fn read_table() -> Vec<Mount> {
    let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
    String::from_utf8_lossy(&table)
        .lines()
        .filter_map(Mount::parse)
        .collect()
}

/// The mount that holds a path, or would hold it if it were created.
pub(crate) fn find(path: &Path) -> Option<Mount> {
    let existing = path.ancestors().find_map(|path| path.canonicalize().ok())?;
    read_table()
        .into_iter()
        .filter(|mount| existing.starts_with(&mount.point))
        .max_by_key(|mount| mount.point.components().count())
}

pub(crate) fn backing(path: &Path) -> Backing {
    if !is_on_volume(path) {
        Backing::Container
    } else if find(path).is_some_and(|mount| mount.is_anonymous()) {
        Backing::AnonymousVolume
    } else {
        Backing::OwnersVolume
    }
}

/// Returns true if a path is, or would be, on another file system than the image's own directories.
pub(crate) fn is_on_volume(path: &Path) -> bool {
    device(path) != device(Path::new("/var/lib"))
}

/// The file system that holds a path, or would hold it if it were created.
pub(crate) fn device(path: &Path) -> Option<u64> {
    path.ancestors()
        .find_map(|path| Some(fs::metadata(path).ok()?.dev()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_volume_that_an_engine_has_named_is_anonymous() {
        for (root, expected) in [
            ("/var/lib/docker/volumes/ID/_data", true),
            ("/ID/_data", true),
            (
                "/var/lib/containerd/io.containerd.grpc.v1.cri/containers/ID/volumes/ID",
                true,
            ),
            (
                "/containers/storage/overlay-containers/ID/userdata/mounts/ID",
                true,
            ),
            ("/var/lib/docker/volumes/home_influxdb/_data", false),
            ("/srv/ID", false),
            ("/srv/ID/influx\\040db", false),
            ("/", false),
        ] {
            let root = root.replace("ID", &"0a".repeat(32));
            let line = format!("36 35 8:1 {root} /var/lib/my\\040data rw - ext4 /dev/sda1 rw");

            let mount = Mount::parse(&line).unwrap();

            assert_eq!(mount.point, Path::new("/var/lib/my data"));
            assert_eq!(mount.is_anonymous(), expected, "{root}");
        }
    }
}
