//! A small file system that a test can fill.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::node::find_files;
use crate::{environment, privileges, tools};

/// Few enough to use them up quickly.
const INODES: u32 = 20_000;

/// A mounted tmpfs, unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk {
    mount_point: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system of `mib` MiB at the given path.
    #[must_use]
    pub fn mount(mount_point: &Path, mib: u32) -> Self {
        privileges::require_root();
        std::fs::create_dir_all(mount_point).expect("a mount point");
        let mut mount = environment::command("mount");
        mount.args([
            "-t",
            "tmpfs",
            "-o",
            &format!("size={mib}m,nr_inodes={INODES}"),
            "tmpfs",
        ]);
        tools::run(mount.arg(mount_point));
        Self {
            mount_point: mount_point.to_path_buf(),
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

    /// Uses up the remaining inodes, so that no file can be created.
    pub fn fill_inodes(&self) {
        let directory = self.inode_filler_path();
        std::fs::create_dir(&directory).expect("a directory on the small disk");
        let mut count = 0;
        while File::create(directory.join(count.to_string())).is_ok() {
            count += 1;
        }
    }

    /// Like [`SmallDisk::fill_inodes`], but leaves some free.
    pub fn fill_inodes_except(&self, free_count: u32) {
        self.fill_inodes();
        for number in 0..free_count {
            let path = self.inode_filler_path().join(number.to_string());
            std::fs::remove_file(path).expect("an empty file removed");
        }
    }

    /// Frees the inodes used by [`SmallDisk::fill_inodes`].
    pub fn free_inodes(&self) {
        std::fs::remove_dir_all(self.inode_filler_path()).expect("the empty files removed");
    }

    fn inode_filler_path(&self) -> PathBuf {
        self.mount_point.join("empty-files")
    }

    fn filler_path(&self) -> PathBuf {
        self.mount_point.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount, because a failed test may leave a process that still uses the disk.
        let result = environment::command("umount")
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
