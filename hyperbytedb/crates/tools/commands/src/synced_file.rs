//! A file that is synced to disk while it is written.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

/// The number of bytes between two syncs.
const SYNC_BYTES: usize = 16 << 20;

/// A new file. The disk syncs earlier parts while later ones arrive, which keeps the wait in `finish` short.
pub struct SyncingFile {
    file: File,
    /// The number of bytes written since the last sync was requested.
    unsynced_bytes: usize,
    sync_trigger: SyncSender<()>,
    sync_thread: JoinHandle<io::Result<()>>,
}

impl SyncingFile {
    /// Creates or truncates the file.
    ///
    /// # Errors
    /// When the file cannot be written, or no thread can be spawned.
    pub fn create(path: &Path) -> io::Result<Self> {
        let file = File::create(path)?;
        let sync_handle = file.try_clone()?;
        let (sync_trigger, sync_requests) = sync_channel(1);
        let builder = thread::Builder::new().name("sync".to_string());
        // The OS reports a write error only to the first sync after it, so the thread returns the error to `finish`.
        let sync_thread = builder.spawn(move || {
            sync_requests
                .iter()
                .try_for_each(|()| sync_handle.sync_data())
        })?;
        Ok(Self {
            file,
            unsynced_bytes: 0,
            sync_trigger,
            sync_thread,
        })
    }

    /// Stops the background syncs. The caller must still sync the last part of the file.
    ///
    /// # Errors
    /// When an earlier part could not be synced.
    pub fn finish(self) -> io::Result<()> {
        drop(self.sync_trigger);
        let result = self.sync_thread.join();
        result.map_err(|_| io::Error::other("the fsync thread panicked"))?
    }
}

impl Write for SyncingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.unsynced_bytes += written;
        // If a sync is still running, a later write requests the next one.
        if self.unsynced_bytes >= SYNC_BYTES && self.sync_trigger.try_send(()).is_ok() {
            self.unsynced_bytes = 0;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
