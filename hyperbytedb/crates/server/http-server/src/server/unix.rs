//! The unix socket for local agents.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, lchown};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::path::{Path, PathBuf};

use nix::unistd::Group;
use plumbing::files::may_exist;
use tokio::net::{UnixListener, UnixStream};

/// The mode of directories that are created for a shared socket: others may pass through, but not list or change them.
const SHARED_DIRECTORY_MODE: u32 = 0o711;

/// Who may connect to a unix socket.
#[derive(Debug, Clone, Copy)]
pub struct SocketAccess<'a> {
    pub mode: u32,
    /// The name or number of the group; empty to leave the group as it is.
    pub group: &'a str,
}

/// A listening unix socket, whose file is removed on drop.
pub struct UnixSocket {
    listener: UnixListener,
    _file: SocketFile,
}

/// Removes the file of a socket on drop.
struct SocketFile(PathBuf);

impl UnixSocket {
    /// Listens on a path and creates its directory if necessary. A stale socket of an earlier process is replaced.
    ///
    /// # Errors
    /// When another process listens on the socket, the path is not a socket, the group is unknown or not one of the
    /// process's, or binding fails.
    pub fn bind(path: impl AsRef<Path>, access: SocketAccess<'_>) -> io::Result<Self> {
        let path = path.as_ref();
        let group_id = resolve_group(access.group)?;
        if let Some(directory) = path.parent() {
            create_directories(directory, access.mode & 0o077 != 0)?;
        }
        remove_stale_socket(path)?;
        let socket = tokio::net::UnixSocket::new_stream()?;
        socket.bind(path)?;
        let file = SocketFile(path.to_path_buf());
        // The group comes first, so that the mode never applies to another one. Nobody can connect before `listen`.
        if group_id.is_some() {
            lchown(path, None, group_id).map_err(|error| {
                io::Error::other(format!(
                    "cannot set the group {:?} (server.unix_socket_group): {error}; add this user to the group",
                    access.group
                ))
            })?;
        }
        fs::set_permissions(path, Permissions::from_mode(access.mode))?;
        Ok(Self {
            listener: socket.listen(daemon::sockets::BACKLOG.into())?,
            _file: file,
        })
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

impl Drop for SocketFile {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0) {
            tracing::warn!(%error, path = %self.0.display(), "cannot remove the unix socket");
        }
    }
}

/// The id of a group that is given by its name or number; `None` for empty text.
///
/// # Errors
/// When there is no such group.
pub fn resolve_group(group: &str) -> io::Result<Option<u32>> {
    if group.is_empty() {
        return Ok(None);
    }
    let id = match group.parse() {
        // To `chown`, the largest id means "unchanged".
        Ok(id) if id != u32::MAX => Some(id),
        _ => Group::from_name(group)?.map(|group| group.gid.as_raw()),
    };
    id.map(Some).ok_or_else(|| {
        io::Error::other(format!(
            "the group {group:?} (server.unix_socket_group) does not exist; create it, or give its number"
        ))
    })
}

/// Creates the missing directories of a path. The process's umask would make them private, and a shared socket in
/// them unreachable. Existing directories keep their mode.
fn create_directories(directory: &Path, is_shared: bool) -> io::Result<()> {
    let is_missing = |path: &&Path| !path.as_os_str().is_empty() && !may_exist(path);
    let missing: Vec<&Path> = directory.ancestors().take_while(is_missing).collect();
    fs::create_dir_all(directory)?;
    if is_shared {
        for created in missing {
            fs::set_permissions(created, Permissions::from_mode(SHARED_DIRECTORY_MODE))?;
        }
    }
    Ok(())
}

fn remove_stale_socket(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.file_type().is_socket() => {
            if StdUnixStream::connect(path).is_ok() {
                return Err(io::ErrorKind::AddrInUse.into());
            }
            fs::remove_file(path)
        }
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE: SocketAccess<'_> = SocketAccess {
        mode: 0o700,
        group: "",
    };

    #[tokio::test]
    async fn bind_replaces_stale_socket_but_not_live_one() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("run/db.sock");
        let first = UnixSocket::bind(&path, PRIVATE).unwrap();
        let in_use = UnixSocket::bind(&path, PRIVATE).err().unwrap();
        assert_eq!(in_use.kind(), io::ErrorKind::AddrInUse);
        drop(first);
        assert!(!path.exists());
        // The socket file that a killed process leaves behind.
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        assert!(path.exists());
        let rebound = UnixSocket::bind(&path, PRIVATE).unwrap();
        drop(rebound);
        fs::write(&path, "a file").unwrap();
        let error = UnixSocket::bind(&path, PRIVATE).err().unwrap();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
    }
}
