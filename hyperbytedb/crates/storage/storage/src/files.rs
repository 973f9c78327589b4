//! The only module that touches data files: their names, writing, reading, removal and lifetime.
//!
//! The catalog decides which files exist. A file is written under a temporary name, synced and renamed, its directories
//! are synced, and only then is it committed to the catalog. A crash in between leaves an orphan (see `orphans`). A
//! committed file is never modified.
//!
//! The transaction that takes a file out of the catalog records it as garbage. The purger removes it from disk once the
//! last reader has dropped its handle. After a crash, the next startup removes it.

mod cache;
mod checksum;
mod downloads;
mod handle;
mod local;
mod name;
mod open_cache;
mod remote;
mod slot;
mod summary_status;
mod verified;

pub use cache::{DownloadLimits, FileCache, FilePin, is_refused_download};
pub use checksum::{ChecksumWriter, MISMATCH, first_corrupt_offset, mismatch_message};
pub use handle::{FileHandle, MatchedDeletes, PurgeMessage, PurgeQueue};
pub use local::{
    DirectoryListing, EVICTED_SUFFIX, LocalStore, PendingFile, SUMMARY_DIRECTORY, is_absent,
};
pub use name::{
    data_file_path, encode_name, is_data_file_name, is_day_name, parse_file_id, table_directory,
    table_directory_of, usual_component, with_next_file_id,
};
pub use remote::{OBJECT_MISMATCH, PendingBytes, RemoteStore};
pub use slot::{FAN_OUT, TimeSlot};
pub use summary_status::SummaryStatus;
pub use verified::{ChecksumCache, VerifiedFile};

use std::io;

/// An open data file with random access.
pub trait ReadAt: Send + Sync {
    /// Fills `out` with the bytes from `offset` on.
    ///
    /// # Errors
    /// When the file ends before that or cannot be read.
    fn read_exact_at(&self, out: &mut [u8], offset: u64) -> io::Result<()>;

    /// Announces that a range will be read in parts, so that a remote file can fetch it with one request.
    ///
    /// # Errors
    /// When the range cannot be fetched.
    fn prepare(&self, _offset: u64, _length: u64) -> io::Result<()> {
        Ok(())
    }

    /// The length of the file in bytes.
    ///
    /// # Errors
    /// When the file is gone.
    fn length(&self) -> io::Result<u64>;
}
