//! Reloads files that are replaced while a process runs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::files::{PemContents, TlsError};

/// The interval at which the files are checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

type BuildFn<T> = Box<dyn Fn(&PemContents) -> Result<T, TlsError> + Send + Sync>;

/// File metadata that changes when the file is written or replaced, so a change is detected without reading the file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FileStamp {
    inode: u64,
    length: u64,
    /// Seconds and nanoseconds.
    ctime: (i64, i64),
}

impl FileStamp {
    /// Returns `None` if the file is missing, as behind a dangling link. That is a change like any other.
    fn from_path(path: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(path).ok()?;
        Some(Self {
            inode: metadata.ino(),
            length: metadata.len(),
            ctime: (metadata.ctime(), metadata.ctime_nsec()),
        })
    }

    fn from_paths(files: &[PathBuf]) -> Vec<Option<Self>> {
        files.iter().map(|path| Self::from_path(path)).collect()
    }
}

/// A value that is built from files, and rebuilt when they change.
pub struct Reloadable<T> {
    files: Vec<PathBuf>,
    build: BuildFn<T>,
    state: RwLock<ReloadState<T>>,
}

struct ReloadState<T> {
    value: T,
    /// The stamps of the files that were last loaded or rejected.
    last_attempted: Vec<Option<FileStamp>>,
    /// The stamps at the last poll. Files are read only once two polls agree, so that a half-written file is never
    /// used.
    last_polled: Option<Vec<Option<FileStamp>>>,
}

impl<T: Clone + Send + Sync + 'static> Reloadable<T> {
    /// Builds the value for the first time.
    ///
    /// # Errors
    /// When a file is unreadable or invalid. The error names the file.
    pub fn load(
        files: Vec<PathBuf>,
        build: impl Fn(&PemContents) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        // The stamps are taken first, so that a file that changes during the read is read again.
        let last_attempted = FileStamp::from_paths(&files);
        Ok(Self {
            state: RwLock::new(ReloadState {
                value: build(&PemContents::read(&files)?)?,
                last_attempted,
                last_polled: None,
            }),
            files,
            build: Box::new(build),
        })
    }

    /// The value for new connections.
    #[must_use]
    pub fn get(&self) -> T {
        self.state.read().value.clone()
    }

    /// Loads the current files. If they cannot be used, the old value is kept.
    pub fn reload(&self) {
        let stamps = FileStamp::from_paths(&self.files);
        let result = PemContents::read(&self.files).and_then(|contents| (self.build)(&contents));
        let mut state = self.state.write();
        state.last_attempted = stamps;
        match result {
            Ok(value) => {
                state.value = value;
                tracing::info!("certificates reloaded");
            }
            Err(error) => {
                tracing::error!(%error, "cannot reload certificates; keeping the current ones");
            }
        }
    }

    /// Reloads the files if they have changed and then stayed the same between two checks.
    pub fn reload_if_changed(&self) {
        let stamps = FileStamp::from_paths(&self.files);
        let should_reload = {
            let mut state = self.state.write();
            let previous = state.last_polled.replace(stamps.clone());
            previous.as_ref() == Some(&stamps) && state.last_attempted != stamps
        };
        if should_reload {
            self.reload();
        }
    }

    /// Keeps the value current: reloads it on SIGHUP and when the files change. Regularly passes the current value to
    /// `observe`. Never returns.
    pub async fn watch(self: Arc<Self>, observe: impl Fn(&T)) {
        let mut hangup = listen_for_hangup();
        loop {
            observe(&self.get());
            let is_hangup = tokio::select! {
                () = wait_for_signal(&mut hangup) => true,
                () = tokio::time::sleep(POLL_INTERVAL) => false,
            };
            let this = self.clone();
            let task = tokio::task::spawn_blocking(move || {
                if is_hangup {
                    this.reload();
                } else {
                    this.reload_if_changed();
                }
            });
            if let Err(error) = task.await {
                tracing::error!(%error, "cannot check the certificate files for changes");
            }
        }
    }
}

/// Handles SIGHUP in a process without certificates by logging that there is nothing to reload. Otherwise, a tool that
/// renews certificates would terminate the process. Never returns.
pub async fn ignore_hangups() {
    let mut hangup = listen_for_hangup();
    loop {
        wait_for_signal(&mut hangup).await;
        tracing::info!("SIGHUP: there are no certificates to reload (server.tls_enabled)");
    }
}

fn listen_for_hangup() -> Option<Signal> {
    signal(SignalKind::hangup())
        .inspect_err(|error| tracing::warn!(%error, "cannot install the SIGHUP handler that reloads certificates"))
        .ok()
}

async fn wait_for_signal(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => {
            signal.recv().await;
        }
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_reloaded_when_it_is_stable_and_valid() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        let write = |text: &str| std::fs::write(&file, text).unwrap();
        let path = file.clone();
        write("first");
        let reloadable = Reloadable::load(vec![file.clone()], move |contents| {
            match contents.bytes(&path) {
                b"broken" => Err(TlsError::invalid_content(&path, "is broken")),
                bytes => Ok(bytes.to_vec()),
            }
        });
        let reloadable = reloadable.unwrap();
        write("second");
        reloadable.reload_if_changed();
        assert_eq!(reloadable.get(), b"first");
        reloadable.reload_if_changed();
        assert_eq!(reloadable.get(), b"second");
        std::fs::remove_file(&file).unwrap();
        reloadable.reload_if_changed();
        reloadable.reload();
        write("broken");
        reloadable.reload();
        assert_eq!(reloadable.get(), b"second");
        write("third");
        reloadable.reload();
        assert_eq!(reloadable.get(), b"third");
    }
}
