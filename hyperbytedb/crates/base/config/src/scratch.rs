//! Places the directories for temporary files, which a start removes with all that they hold.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::Config;

impl Config {
    /// The directory in `storage.meta_dir` for the temporary files of one component. Call it once the storage engine
    /// has created its directories.
    #[must_use]
    pub fn scratch_dir(&self, name: &str) -> PathBuf {
        let meta_dir = Path::new(&self.storage.meta_dir);
        let data_dir = Path::new(&self.storage.data_dir);
        let wal_dir = Path::new(&self.storage.wal_dir);

        let plain = meta_dir.join(name);
        if is_within(meta_dir, data_dir)
            || is_within(data_dir, &plain)
            || is_within(wal_dir, &plain)
        {
            // No database or policy has such a directory, since a leading dot is encoded.
            meta_dir.join(format!(".{name}"))
        } else {
            plain
        }
    }
}

/// Returns true if `path` is `directory` or lies below it. It compares inodes, since a volume may be mounted twice.
fn is_within(path: &Path, directory: &Path) -> bool {
    let (Ok(path), Ok(directory)) = (path.canonicalize(), directory.metadata()) else {
        return false;
    };

    path.ancestors()
        .flat_map(Path::metadata)
        .any(|ancestor| ancestor.dev() == directory.dev() && ancestor.ino() == directory.ino())
}
