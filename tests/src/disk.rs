//! A small file system that a test can fill.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::node::files_below;

/// A mounted tmpfs, unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    place: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system of `mib` MiB at the given path.
    ///
    /// # Errors
    /// When it cannot be mounted, which needs root and is forbidden in some containers.
    pub fn mount(place: &Path, mib: u32) -> Result<Self, String> {
        std::fs::create_dir_all(place).map_err(|error| error.to_string())?;
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"])
            .arg(place)
            .output()
            .map_err(|error| format!("mount: {error}"))?;
        if mounted.status.success() {
            Ok(Self {
                place: place.to_path_buf(),
            })
        } else {
            Err(String::from_utf8_lossy(&mounted.stderr).trim().to_string())
        }
    }

    /// Fills the remaining space with a single file.
    pub fn fill(&self) {
        let mut file = File::create(self.filler()).expect("a file on the small disk");
        let block = vec![0; 4096];
        while file.write_all(&block).is_ok() {}
    }

    /// Frees the space used by [`SmallDisk::fill`].
    pub fn relieve(&self) {
        std::fs::remove_file(self.filler()).expect("the filler removed");
    }

    fn filler(&self) -> PathBuf {
        self.place.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount, because a failed test may leave a process that still uses the disk.
        let unmounted = Command::new("umount").arg("-l").arg(&self.place).status();
        if !unmounted.is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.place.display());
        }
    }
}

/// The disk space used by the files in a directory, in bytes.
#[must_use]
pub fn bytes_below(directory: &Path) -> u64 {
    let files = files_below(directory, "");
    // A file may disappear in the meantime.
    let sizes = files.iter().filter_map(|file| file.metadata().ok());
    sizes.map(|metadata| metadata.blocks() * 512).sum()
}
