//! A small file system that a test can fill.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::node::find_files;

/// A mounted tmpfs, unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    mount_point: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system of `mib` MiB at the given path.
    ///
    /// # Errors
    /// When it cannot be mounted, which needs root and is forbidden in some containers.
    pub fn mount(mount_point: &Path, mib: u32) -> Result<Self, String> {
        std::fs::create_dir_all(mount_point).map_err(|error| error.to_string())?;
        let output = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"])
            .arg(mount_point)
            .output()
            .map_err(|error| format!("mount: {error}"))?;
        if output.status.success() {
            Ok(Self {
                mount_point: mount_point.to_path_buf(),
            })
        } else {
            Err(String::from_utf8_lossy(&output.stderr).trim().to_string())
        }
    }

    /// Fills the remaining space with a single file.
    pub fn fill(&self) {
        let mut file = File::create(self.filler_path()).expect("a file on the small disk");
        let block = vec![0; 4096];
        while file.write_all(&block).is_ok() {}
    }

    /// Frees the space used by [`SmallDisk::fill`].
    pub fn free_space(&self) {
        std::fs::remove_file(self.filler_path()).expect("the filler removed");
    }

    fn filler_path(&self) -> PathBuf {
        self.mount_point.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount, because a failed test may leave a process that still uses the disk.
        let result = Command::new("umount")
            .arg("-l")
            .arg(&self.mount_point)
            .status();
        if !result.is_ok_and(|status| status.success()) {
            eprintln!("{} is still mounted", self.mount_point.display());
        }
    }
}

/// The disk space used by the files in a directory, in bytes.
#[must_use]
pub fn disk_usage(directory: &Path) -> u64 {
    let files = find_files(directory, "");
    // A file may disappear in the meantime.
    let sizes = files.iter().filter_map(|file| file.metadata().ok());
    sizes.map(|metadata| metadata.blocks() * 512).sum()
}
