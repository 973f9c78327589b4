//! The login that `hyperbytedb login` has stored: an address, credentials and a certificate authority.
//!
//! A command chooses its address first. Most fall back to [`take_address`], but health checks, backups and restores use
//! [`local_address`], so that a login elsewhere cannot redirect them. A [`Connection`](crate::connection::Connection)
//! then asks for the login of its own URL, and so no command can send the credentials to another address.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, Once};

use rustix::system::uname;
use serde::{Deserialize, Serialize};
use url::Url;

use super::output::warn;
use super::server_url::DEFAULT_URL;
use super::user_directories::config_directory;

/// A node takes a token as the password of any user name.
pub const TOKEN_USER: &str = "token";

/// The first start of a node sets this for its init scripts.
const INIT_SCRIPT_VARIABLE: &str = "INFLUXDB_INIT_PORT";

static IS_ENABLED: AtomicBool = AtomicBool::new(false);
static CURRENT: LazyLock<Result<Option<LoadedLogin>, InvalidLoginError>> = LazyLock::new(load);

/// The file of the login does not parse. The message quotes nothing of it, because it contains a password.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "{} is not a valid login, so the node's address is unknown: correct the file, run `hyperbytedb login` again, or \
     run `hyperbytedb logout` to use the node on this machine",
    .0.display()
)]
pub struct InvalidLoginError(PathBuf);

/// The content of the file.
#[derive(Serialize, Deserialize)]
pub struct StoredLogin {
    pub url: String,
    /// The absolute path of a PEM file, which is read for each connection, so that it can be renewed.
    pub ca: Option<PathBuf>,
    /// `None` if the node required none.
    pub credentials: Option<Credentials>,
    /// The [`machine_name`], if the URL has another host than localhost, but the same node answered there.
    pub machine: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub enum Credentials {
    Password { user: String, password: String },
    Token { token: String },
}

impl Credentials {
    /// The user and the password to send. A token goes as a password, so that `/ping` keeps the version of 1.x.
    #[must_use]
    pub fn to_basic(&self) -> (String, String) {
        match self {
            Self::Password { user, password } => (user.clone(), password.clone()),
            Self::Token { token } => (TOKEN_USER.to_string(), token.clone()),
        }
    }
}

/// Where the login is stored; `None` if the user has no home directory.
#[must_use]
pub fn path() -> Option<PathBuf> {
    Some(config_directory()?.join("login.json"))
}

/// Lets this process use the login. Only the program calls this, so unit tests never read a developer's file.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// A file that is missing, empty or cannot be opened counts as no login.
fn load() -> Result<Option<LoadedLogin>, InvalidLoginError> {
    let Some(path) = path() else {
        return Ok(None);
    };
    let content = fs::read(&path).unwrap_or_default();
    if content.trim_ascii().is_empty() {
        return Ok(None);
    }

    serde_json::from_slice(&content)
        .ok()
        .and_then(LoadedLogin::new)
        .map(Some)
        .ok_or(InvalidLoginError(path))
}

fn try_current() -> Result<Option<&'static LoadedLogin>, InvalidLoginError> {
    if IS_ENABLED.load(Ordering::Relaxed) {
        CURRENT.as_ref().map(Option::as_ref).map_err(Clone::clone)
    } else {
        Ok(None)
    }
}

/// A command that knows its node can do without a login that does not parse. At worst, the node refuses it.
fn current() -> Option<&'static LoadedLogin> {
    try_current().ok().flatten()
}

/// The login, if it may choose a command's node. An init script means the node that runs it, whoever has started that.
fn address_source() -> Result<Option<&'static LoadedLogin>, InvalidLoginError> {
    if std::env::var_os(INIT_SCRIPT_VARIABLE).is_some() {
        return Ok(None);
    }
    try_current()
}

/// The address for a command to which nothing else gives one.
///
/// # Errors
/// When the login does not parse. The default address is no substitute, because it may be another node's.
pub fn take_address() -> Result<Option<Url>, InvalidLoginError> {
    let Some(login) = address_source()? else {
        return Ok(None);
    };

    login.is_address_taken.store(true, Ordering::Relaxed);
    Ok(Some(login.url.clone()))
}

/// The login that a new one would replace. One that does not parse counts as none, since logging in again mends it.
#[must_use]
pub fn previous() -> Option<&'static StoredLogin> {
    address_source().ok().flatten().map(|login| &login.stored)
}

/// Returns `url`, the address of the node on this machine, unless the login is for this very node. It then returns
/// the login's address, which has the right scheme and a host that fits the certificate.
#[must_use]
pub fn local_address(url: String) -> String {
    match (address_source(), Url::parse(&url)) {
        (Ok(Some(login)), Ok(parsed)) if login.replaces(&parsed) => login.url.to_string(),
        _ => url,
    }
}

/// The login, if it is for this address.
pub(crate) fn find(url: &Url) -> Option<&'static StoredLogin> {
    current()
        .filter(|login| login.is_for(url))
        .map(|login| &login.stored)
}

/// Returns true if the command line does not show that `url` is the command's node.
pub(crate) fn has_supplied(url: &Url) -> bool {
    current()
        .is_some_and(|login| login.is_address_taken.load(Ordering::Relaxed) && login.url == *url)
}

/// Says once that the login has supplied this address.
pub(crate) fn announce(url: &Url) {
    static ANNOUNCEMENT: Once = Once::new();
    if has_supplied(url) {
        ANNOUNCEMENT.call_once(|| {
            warn(&format!(
                "note: using the node {url}, from `hyperbytedb login`"
            ))
        });
    }
}

/// As [`announce`], unless the command would reach the same node without the login.
pub(crate) fn announce_if_redirected(url: &Url) {
    if current().is_some_and(|login| !login.is_for_default_node()) {
        announce(url);
    }
}

struct LoadedLogin {
    stored: StoredLogin,
    url: Url,
    is_address_taken: AtomicBool,
}

impl LoadedLogin {
    fn new(stored: StoredLogin) -> Option<Self> {
        Some(Self {
            url: stored.url.parse().ok()?,
            stored,
            is_address_taken: AtomicBool::new(false),
        })
    }

    fn is_for(&self, url: &Url) -> bool {
        self.url.scheme() == url.scheme()
            && self.has_same_port_and_path(url)
            && (self.url.host() == url.host() || is_localhost(&self.url) && is_localhost(url))
    }

    /// Returns true if the login reaches the node of a local `url` under another name or with TLS.
    fn replaces(&self, url: &Url) -> bool {
        let is_local = is_localhost(&self.url) || self.stored.machine == Some(machine_name());
        let loses_tls = url.scheme() == "https" && self.url.scheme() != "https";

        is_local
            && is_localhost(url)
            && self.has_same_port_and_path(url)
            && !loses_tls
            && !self.is_for(url)
    }

    /// Returns true for this machine's node on the default port, with or without TLS.
    fn is_for_default_node(&self) -> bool {
        Url::parse(DEFAULT_URL).is_ok_and(|url| self.is_for(&url) || self.replaces(&url))
    }

    fn has_same_port_and_path(&self, url: &Url) -> bool {
        self.url.port_or_known_default() == url.port_or_known_default()
            && self.url.path().trim_end_matches('/') == url.path().trim_end_matches('/')
    }
}

/// Other addresses of this machine, such as 127.0.0.2, may each have a server of their own.
#[must_use]
pub fn is_localhost(url: &Url) -> bool {
    matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"))
}

/// Tells apart the machines that share a home directory.
#[must_use]
pub fn machine_name() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login_at(url: &str) -> LoadedLogin {
        let stored = StoredLogin {
            url: url.to_string(),
            ca: None,
            credentials: None,
            machine: None,
        };
        LoadedLogin::new(stored).unwrap()
    }

    #[test]
    fn login_is_only_for_its_own_scheme_host_port_and_path() {
        let login = login_at("https://localhost:8086/db");
        for (url, expected) in [
            ("https://localhost:8086/db/", true),
            ("https://127.0.0.1:8086/db", true),
            ("https://[::1]:8086/db", true),
            ("http://localhost:8086/db", false),
            ("https://127.0.0.2:8086/db", false),
            ("https://localhost:8087/db", false),
            ("https://localhost:8086/other", false),
        ] {
            assert_eq!(login.is_for(&url.parse().unwrap()), expected, "{url}");
        }
    }

    #[test]
    fn default_node_is_on_this_machine_and_the_default_port_with_or_without_tls() {
        for (url, machine, expected) in [
            ("http://localhost:8086", None, true),
            ("https://127.0.0.1:8086", None, true),
            ("https://db1:8086", Some(machine_name()), true),
            ("https://db1:8086", None, false),
            ("http://127.0.0.2:8086", None, false),
            ("http://localhost:9000", None, false),
            ("http://localhost:8086/other", None, false),
        ] {
            let mut login = login_at(url);
            login.stored.machine = machine;
            assert_eq!(login.is_for_default_node(), expected, "{url}");
        }
    }

    #[test]
    fn local_address_is_replaced_only_by_a_login_to_the_same_node() {
        let local = "http://127.0.0.1:8086".parse().unwrap();
        for (url, machine, expected) in [
            ("https://localhost:8086", None, true),
            ("http://localhost:8086", None, false),
            ("https://localhost:9000", None, false),
            ("https://db1:8086", None, false),
            ("https://db1:8086", Some(machine_name()), true),
            (
                "https://db1:8086",
                Some("another machine".to_string()),
                false,
            ),
        ] {
            let mut login = login_at(url);
            login.stored.machine = machine;
            assert_eq!(login.replaces(&local), expected, "{url}");
        }
    }
}
