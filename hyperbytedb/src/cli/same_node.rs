//! Checks that `HYPERBYTEDB_URL` and `--config` name the same node. The variable is often set for other commands, and
//! neither of the two is a safe guess for a command that deletes.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;

use clap::error::ErrorKind;
use observability::secrets::redact_url;
use url::Url;

/// # Errors
/// When the file names another node than `url`, or cannot be loaded.
pub(super) fn check(url: &Url, config_file: &Path) -> Result<(), clap::Error> {
    let configured = match config::load(Some(config_file)) {
        Ok(config) if reaches(url, &config.server.bind_address, config.server.port) => {
            return Ok(());
        }
        Ok(config) => format!("names {}", commands::health::local_endpoint(&config).0),
        Err(error) => format!("cannot be loaded ({error})"),
    };

    let message = format!(
        "HYPERBYTEDB_URL names the node {}, but the file of --config {configured}: choose the node with --url\n",
        redact_url(url.as_str())
    );
    Err(clap::Error::raw(ErrorKind::ArgumentConflict, message))
}

/// Returns true if a URL leads to a listener of this machine. A name that does not resolve leads to none.
fn reaches(url: &Url, bind_address: &str, port: u16) -> bool {
    let listeners: Vec<SocketAddr> = (bind_address, port)
        .to_socket_addrs()
        .into_iter()
        .flatten()
        .collect();
    let is_listened_on = |target: &SocketAddr| {
        listeners.iter().any(|listener| {
            let listens_on_all = listener.ip().is_unspecified() && is_own_address(target.ip());
            target == listener || listens_on_all && target.port() == port
        })
    };

    url.socket_addrs(|| None)
        .is_ok_and(|targets| targets.iter().any(is_listened_on))
}

/// A socket can be bound only to an address of this machine.
fn is_own_address(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_reaches_a_listener_only_on_its_port_and_one_of_its_addresses() {
        for (url, bind_address, expected) in [
            ("http://127.0.0.1:8086", "127.0.0.1", true),
            ("https://user@localhost:8086/prefix", "127.0.0.1", true),
            ("http://127.0.0.2:8086", "0.0.0.0", true),
            ("http://127.0.0.1:8086", "::", true),
            ("http://127.0.0.1:8087", "0.0.0.0", false),
            ("http://127.0.0.1", "127.0.0.1", false),
            ("http://127.0.0.12:8086", "127.0.0.11", false),
            ("http://192.0.2.1:8086", "0.0.0.0", false),
        ] {
            let parsed = Url::parse(url).unwrap();
            assert_eq!(
                reaches(&parsed, bind_address, 8086),
                expected,
                "{url} and {bind_address}"
            );
        }
    }
}
