//! The versions of the on-disk formats. They determine whether an older release can open the data after a rollback.

use serde::Serialize;

/// The version of each format. `docs/reference/format.md` describes them.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct FormatVersions {
    pub catalog: u64,
    pub wal: u8,
    pub backup_manifest: u32,
}

impl FormatVersions {
    /// The formats that this build writes, which are the newest that it reads.
    pub const LATEST: Self = Self {
        catalog: crate::catalog::FORMAT_LATEST,
        wal: crate::wal::ENTRY_FORMAT,
        backup_manifest: crate::backup::MANIFEST_FORMAT,
    };
}
