//! The unix socket for local agents.

use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};

use tokio::net::{UnixListener, UnixStream};

/// A listening unix socket, whose file is removed on drop.
pub struct UnixSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl UnixSocket {
    /// Listens on a path and creates its directory if necessary. A stale socket of an earlier process is replaced.
    ///
    /// # Errors
    /// When another process listens on the socket, the path is not a socket, or binding fails.
    pub fn bind(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref().to_path_buf();
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory)?;
        }
        match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.file_type().is_socket() => {
                if StdUnixStream::connect(&path).is_ok() {
                    return Err(io::ErrorKind::AddrInUse.into());
                }
                fs::remove_file(&path)?;
            }
            Ok(_) => return Err(io::ErrorKind::AlreadyExists.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let listener = UnixListener::bind(&path)?;
        Ok(Self { listener, path })
    }

    /// Accepts the next connection; waits forever if there is no socket.
    ///
    /// # Errors
    /// When the system lacks the resources for a connection.
    pub async fn accept(socket: Option<&Self>) -> io::Result<UnixStream> {
        match socket {
            Some(socket) => socket.listener.accept().await.map(|(stream, _peer)| stream),
            None => std::future::pending().await,
        }
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.path) {
            tracing::warn!(%error, path = %self.path.display(), "cannot remove the unix socket");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bind_replaces_stale_socket_but_not_live_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("run/db.sock");
        let first = UnixSocket::bind(&path).unwrap();
        let in_use = UnixSocket::bind(&path).err().unwrap();
        assert_eq!(in_use.kind(), io::ErrorKind::AddrInUse);
        drop(first);
        assert!(!path.exists());
        // The socket file that a killed process leaves behind.
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists());
        let rebound = UnixSocket::bind(&path).unwrap();
        drop(rebound);
        fs::write(&path, "a file").unwrap();
        let error = UnixSocket::bind(&path).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
    }
}
