//! What a data file was made from. Only this can prove that an orphan is a copy.

use serde::{Deserialize, Serialize};

use super::ORIGIN_KEY;
use super::footer::Footer;
use crate::catalog::file::FileEntry;
use crate::clock::Version;
use crate::ids::WalId;

/// The origin of a file, which its footer has as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOrigin {
    /// The WAL of the node that wrote the file. It gets a new id whenever it or the catalog is replaced.
    #[serde(rename = "wal")]
    pub wal_id: WalId,
    #[serde(flatten)]
    pub sources: Sources,
}

/// Where all points of a file came from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sources {
    Flush(FlushedEntries),
    Compaction {
        /// The flushed position of the catalog that had the inputs.
        flushed: u64,
        inputs: Vec<InputFile>,
    },
}

/// The WAL entries of a flush.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlushedEntries {
    pub after: u64,
    pub through: u64,
    /// Lower than the number of positions if the WAL was corrupt, or the catalog was rebuilt.
    pub count: u64,
    /// The version of the last entry. Two runs from one snapshot use the same positions, but not the same versions.
    pub version: Version,
}

/// An input of a compaction: its id, and a checksum that tells it from another catalog's file with that id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct InputFile(u64, u32);

impl InputFile {
    #[must_use]
    pub fn new(file: &FileEntry) -> Self {
        let mut checksum = crc32c::crc32c(file.path.as_bytes());
        checksum = crc32c::crc32c_append(checksum, &file.bytes.to_le_bytes());
        for block in &file.crc32c {
            checksum = crc32c::crc32c_append(checksum, &block.to_le_bytes());
        }
        Self(file.id, checksum)
    }
}

impl FileOrigin {
    /// Returns `None` for the file of an earlier release, and for an origin that this one does not understand.
    #[must_use]
    pub fn read(footer: &Footer) -> Option<Self> {
        serde_json::from_str(footer.metadata_value(ORIGIN_KEY)?).ok()
    }
}
