//! Notifies systemd when the process is ready, so that dependent services start only then.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The environment variable with the supervisor's socket, if there is one (`sd_notify(3)`).
const NOTIFY_SOCKET_VAR: &str = "NOTIFY_SOCKET";

/// Reports that the process is ready.
pub fn notify_ready() {
    let Some(socket) = std::env::var_os(NOTIFY_SOCKET_VAR) else {
        return;
    };
    if let Err(error) = notify(&socket, "READY=1") {
        tracing::warn!(%error, "{NOTIFY_SOCKET_VAR}: cannot send the readiness notification");
    }
}

fn notify(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes() {
        // An abstract socket name, which is not a file.
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address)?;
    Ok(())
}
