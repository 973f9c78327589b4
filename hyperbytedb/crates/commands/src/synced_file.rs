//! A file that is synced to disk while it is written.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

/// The number of bytes between two syncs.
const SYNC_BYTES: usize = 16 << 20;

/// A new file. The disk syncs earlier parts while later ones arrive, which keeps the wait in `finish` short.
pub struct CopiedFile {
    file: File,
    /// The number of bytes written since the last sync was requested.
    waiting: usize,
    ask: SyncSender<()>,
    syncing: JoinHandle<io::Result<()>>,
}

impl CopiedFile {
    /// Creates or truncates the file.
    ///
    /// # Errors
    /// When the file cannot be written, or no thread can be spawned.
    pub fn create(path: &Path) -> io::Result<Self> {
        let file = File::create(path)?;
        let synced = file.try_clone()?;
        let (ask, asked) = sync_channel(1);
        let name = thread::Builder::new().name("sync".to_string());
        // The system reports a write error only to the first sync, so the thread keeps it for `finish`.
        let syncing = name.spawn(move || asked.iter().try_for_each(|()| synced.sync_data()))?;
        Ok(Self {
            file,
            waiting: 0,
            ask,
            syncing,
        })
    }

    /// Ends the file. The caller must still sync its last part.
    ///
    /// # Errors
    /// When an earlier part could not be synced.
    pub fn finish(self) -> io::Result<()> {
        drop(self.ask);
        let synced = self.syncing.join();
        synced.map_err(|_| io::Error::other("the fsync thread panicked"))?
    }
}

impl Write for CopiedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.waiting += written;
        // If a sync is still running, a later write asks again.
        if self.waiting >= SYNC_BYTES && self.ask.try_send(()).is_ok() {
            self.waiting = 0;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
