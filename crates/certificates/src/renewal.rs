//! Reloads files that are replaced while a process runs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::files::{Content, TlsError};

/// The interval at which the files are checked.
const LOOK: Duration = Duration::from_secs(1);

type Make<T> = Box<dyn Fn(&Content) -> Result<T, TlsError> + Send + Sync>;

/// Detects that a file was written or replaced, without reading it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    length: u64,
    /// Seconds and nanoseconds.
    changed: (i64, i64),
}

impl Stamp {
    /// `None` while a file is missing: either it is being replaced, or `reload` reports it.
    fn of(path: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(path).ok()?;
        Some(Self {
            inode: metadata.ino(),
            length: metadata.len(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        })
    }

    fn of_all(files: &[PathBuf]) -> Option<Vec<Self>> {
        files.iter().map(|path| Self::of(path)).collect()
    }
}

/// A value that is built from files, and rebuilt when they change.
pub struct Renewed<T> {
    files: Vec<PathBuf>,
    make: Make<T>,
    state: RwLock<State<T>>,
}

struct State<T> {
    made: T,
    /// The files that were last loaded or rejected.
    tried: Option<Vec<Stamp>>,
    /// The files at the last check. They are read when the next check finds them unchanged, so that no half-written
    /// file is used.
    seen: Option<Vec<Stamp>>,
}

impl<T: Clone + Send + Sync + 'static> Renewed<T> {
    /// Builds the value for the first time.
    ///
    /// # Errors
    /// Names the file that cannot be used.
    pub fn load(
        files: Vec<PathBuf>,
        make: impl Fn(&Content) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        // The stamps are taken first, so that a file that changes during the read is read again.
        let tried = Stamp::of_all(&files);
        Ok(Self {
            state: RwLock::new(State {
                made: make(&Content::read(&files)?)?,
                tried,
                seen: None,
            }),
            files,
            make: Box::new(make),
        })
    }

    /// The value for new connections.
    #[must_use]
    pub fn get(&self) -> T {
        self.state.read().made.clone()
    }

    /// Loads the current files. If they cannot be used, the old value is kept.
    pub fn reload(&self) {
        let stamps = Stamp::of_all(&self.files);
        let made = Content::read(&self.files).and_then(|content| (self.make)(&content));
        let mut state = self.state.write();
        state.tried = stamps;
        match made {
            Ok(made) => {
                state.made = made;
                tracing::info!("certificates reloaded");
            }
            Err(error) => {
                tracing::error!(%error, "cannot reload certificates; keeping the current ones")
            }
        }
    }

    /// Reloads the files if they have changed and then stayed the same between two checks.
    pub fn look(&self) {
        let Some(stamps) = Stamp::of_all(&self.files) else {
            return;
        };
        let is_settled = {
            let mut state = self.state.write();
            let seen = state.seen.replace(stamps.clone());
            seen.as_ref() == Some(&stamps) && state.tried.as_ref() != Some(&stamps)
        };
        if is_settled {
            self.reload();
        }
    }

    /// Keeps the value current: reloads it on SIGHUP and when the files change. Regularly passes the current value to
    /// `observe`. Never returns.
    pub async fn watch(self: Arc<Self>, seen: impl Fn(&T)) {
        let mut hangup = hangups();
        loop {
            seen(&self.get());
            let told = tokio::select! {
                () = received(&mut hangup) => true,
                () = tokio::time::sleep(LOOK) => false,
            };
            let own = self.clone();
            let looked = tokio::task::spawn_blocking(move || match told {
                true => own.reload(),
                false => own.look(),
            });
            if let Err(error) = looked.await {
                tracing::error!(%error, "cannot check the certificate files for changes");
            }
        }
    }
}

/// Handles SIGHUP in a process without certificates by logging that there is nothing to reload. Otherwise, a tool that
/// renews certificates would terminate the process. Never returns.
pub async fn ignore_hangups() {
    let mut hangup = hangups();
    loop {
        received(&mut hangup).await;
        tracing::info!("SIGHUP: there are no certificates to reload (server.tls_enabled)");
    }
}

fn hangups() -> Option<Signal> {
    signal(SignalKind::hangup())
        .inspect_err(|error| tracing::warn!(%error, "cannot install the SIGHUP handler that reloads certificates"))
        .ok()
}

async fn received(signal: &mut Option<Signal>) {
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
    fn a_file_is_taken_when_it_has_settled_and_can_be_used() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        let write = |text: &str| std::fs::write(&file, text).unwrap();
        let path = file.clone();
        write("first");
        let renewed = Renewed::load(vec![file.clone()], move |content| {
            match content.bytes(&path) {
                b"broken" => Err(TlsError::content(&path, "is broken")),
                bytes => Ok(bytes.to_vec()),
            }
        });
        let renewed = renewed.unwrap();
        write("second");
        renewed.look();
        assert_eq!(renewed.get(), b"first");
        renewed.look();
        assert_eq!(renewed.get(), b"second");
        std::fs::remove_file(&file).unwrap();
        renewed.look();
        renewed.reload();
        write("broken");
        renewed.reload();
        assert_eq!(renewed.get(), b"second");
        write("third");
        renewed.reload();
        assert_eq!(renewed.get(), b"third");
    }
}
