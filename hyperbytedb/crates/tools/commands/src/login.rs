//! `hyperbytedb login` and `hyperbytedb logout`. [`client::login`] says how other commands use the login.

use std::fs;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use client::connection::{Connection, ConnectionError, FIRST_ADMIN_ADVICE};
use client::login::{self, Credentials, StoredLogin};
use client::output::{CommandError, print, report_outcome, warn};
use client::retry::Repetition;
use client::server_url::{DEFAULT_URL, parse_database_url};
use hyper::Method;
use plumbing::files::is_visible;
use serde::Deserialize;
use tempfile::NamedTempFile;
use url::Url;

use crate::health::local_endpoint;
use crate::password::{ask_for_password, read_secret_file};

const SESSION_PATH: &str = "/api/v1/session";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Save the address and the credentials of a node, for all other commands.
///
/// On a terminal, the command asks for anything that the options do not give. It checks the answers, and saves them in
/// `~/.config/hyperbytedb/login.json`, which only you can read.
///
/// Health checks, backups and restores ignore a saved address of another node, and still use the node on this machine.
#[derive(Debug, Clone, Args)]
pub struct LoginCommand {
    /// URL of the node, or its HOST:PORT (default: the node of --config, the saved address on a terminal, or else 127.0.0.1:8086, with HTTPS if --ca is given)
    #[arg(long, env = "HYPERBYTEDB_URL", hide_env_values = true, value_parser = parse_database_url)]
    url: Option<Url>,
    /// PEM file with the node's CA or its own certificate. Only its path is saved, so do not move the file
    #[arg(long)]
    ca: Option<PathBuf>,
    /// User name. The password is read from HYPERBYTEDB_PASSWORD or --password-file, or asked for
    #[arg(long)]
    user: Option<String>,
    /// Password of the user. Prefer the environment variable: other users can see command lines
    #[arg(
        long,
        env = "HYPERBYTEDB_PASSWORD",
        hide = true,
        hide_env_values = true
    )]
    password: Option<String>,
    /// File that contains the password
    #[arg(long, requires = "user")]
    password_file: Option<PathBuf>,
    /// File that contains a token, in place of a user and a password
    #[arg(long, conflicts_with = "user")]
    token_file: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum LoginError {
    #[error("there is no place for the login; set HOME or XDG_CONFIG_HOME")]
    NoHome,
    #[error("{}: {error}", path.display())]
    File { path: PathBuf, error: io::Error },
    #[error(
        "the node requires credentials; pass --user with HYPERBYTEDB_PASSWORD or --password-file, or --token-file"
    )]
    NoCredentials,
    #[error("--ca has no effect on {0}; give an address that begins with https://")]
    CaWithoutTls(String),
    #[error("the node has no admin yet; {FIRST_ADMIN_ADVICE}")]
    NoAdmin,
}

fn file_error(path: &Path) -> impl FnOnce(io::Error) -> LoginError {
    let path = path.to_path_buf();
    |error| LoginError::File { path, error }
}

/// The response of [`SESSION_PATH`].
#[derive(Deserialize)]
struct SessionState {
    #[serde(rename = "authentication")]
    has_authentication: bool,
}

/// `config` is the file of `--config`.
pub fn run(command: &LoginCommand, config: Option<&Path>) -> ExitCode {
    report_outcome(log_in(command, config))
}

pub fn run_logout() -> ExitCode {
    report_outcome(log_out())
}

fn log_in(command: &LoginCommand, config: Option<&Path>) -> Result<(), CommandError> {
    let path = login::path().ok_or(LoginError::NoHome)?;
    let (address, ca) = command.find_address(config)?;
    let ca = ca.map(std::path::absolute).transpose()?;

    let given = command.find_credentials(&address)?;
    let url = Connection::from_url(&address, None)?.redacted_url();
    let ca_name = ca.as_ref().map(|path| path.to_string_lossy().into_owned());
    let anonymous = Connection::from_url(&url, ca_name)?.without_stored_login();
    if command.ca.is_some() && !anonymous.uses_tls() {
        return Err(LoginError::CaWithoutTls(url).into());
    }

    // Nobody should type a password for an address that does not answer.
    let is_secured = requires_credentials(&anonymous)?;
    let mut credentials = match given {
        Some(Credentials::Password { user, password }) => Some(with_password(user, password)?),
        other => other,
    };

    let outcome = if is_secured {
        let credentials = match &mut credentials {
            Some(given) => given,
            missing => missing.insert(command.ask_for_credentials()?),
        };
        check_credentials(anonymous.clone(), credentials)?;
        match credentials {
            Credentials::Password { user, .. } => format!("{url} as {user}"),
            Credentials::Token { .. } => format!("{url} with a token"),
        }
    } else {
        if credentials.is_some() {
            warn("note: the credentials are stored, although this node cannot check them");
        }
        format!("{url}, which requires no authentication")
    };

    let machine = is_also_on_localhost(&anonymous).then(login::machine_name);
    save(
        &StoredLogin {
            url,
            ca,
            credentials,
            machine,
        },
        &path,
    )
    .map_err(file_error(&path))?;
    print(&format!("logged in to {outcome}\n"));
    Ok(())
}

impl LoginCommand {
    /// The address of the node, and the certificate to trust.
    fn find_address(
        &self,
        config: Option<&Path>,
    ) -> Result<(String, Option<PathBuf>), CommandError> {
        let (configured_url, certificate) = match config {
            Some(path) => {
                let (url, certificate) = local_endpoint(&config::load(Some(path))?);
                (Some(url), certificate)
            }
            None => (None, None),
        };

        let ca = self.ca.clone().or(certificate.map(PathBuf::from));
        if let Some(address) = self.url.as_ref().map(Url::to_string).or(configured_url) {
            return Ok((address, ca));
        }

        let default = self.default_address();
        let address = ask(&format!("address [{default}]: "))?.unwrap_or(default);
        // Logging in again is the remedy for a saved certificate that is gone.
        let saved_ca = login::previous()
            .filter(|previous| previous.url == address)
            .and_then(|previous| previous.ca.clone())
            .filter(|path| is_visible(path));
        Ok((address, ca.or(saved_ca)))
    }

    /// A script does not see the address, so it must not send its credentials to a saved one of another node.
    fn default_address(&self) -> String {
        let address = match login::previous() {
            Some(previous) if is_interactive() => previous.url.clone(),
            _ => login::local_address(DEFAULT_URL.to_string()),
        };

        match address.strip_prefix("http:") {
            Some(rest) if self.ca.is_some() => format!("https:{rest}"),
            _ => address,
        }
    }

    /// The credentials for which the options or the address name a user or a token. The password may still be empty.
    fn find_credentials(&self, address: &str) -> Result<Option<Credentials>, CommandError> {
        if let Some(path) = &self.token_file {
            let token = read_secret_file(path).map_err(file_error(path))?;
            return Ok(Some(Credentials::Token { token }));
        }

        let password = match &self.password_file {
            Some(path) => Some(read_secret_file(path).map_err(file_error(path))?),
            None => self.password.clone(),
        };
        let given = Connection::from_url(address, None)?
            .with_credentials(self.user.clone(), password)
            .given_credentials();
        Ok(given.map(|(user, password)| Credentials::Password { user, password }))
    }

    fn ask_for_credentials(&self) -> Result<Credentials, CommandError> {
        if !is_interactive() {
            return Err(LoginError::NoCredentials.into());
        }

        Ok(match ask("user (leave empty for a token): ")? {
            Some(user) => with_password(user, self.password.clone().unwrap_or_default())?,
            None => Credentials::Token {
                token: ask_for_password("token: ")?,
            },
        })
    }
}

/// Asks for the password if it is empty.
fn with_password(user: String, mut password: String) -> Result<Credentials, LoginError> {
    if password.is_empty() {
        password = ask_for_password("password: ").map_err(|_| LoginError::NoCredentials)?;
    }
    Ok(Credentials::Password { user, password })
}

fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Returns `None` for an empty answer, and without a terminal.
fn ask(prompt: &str) -> io::Result<Option<String>> {
    if !is_interactive() {
        return Ok(None);
    }

    io::stderr().write_all(prompt.as_bytes())?;
    let mut line = String::new();
    if io::stdin().read_line(&mut line)? == 0 {
        return Err(io::Error::other("cancelled; nothing was stored"));
    }
    Ok(Some(line.trim().to_string()).filter(|answer| !answer.is_empty()))
}

fn requires_credentials(anonymous: &Connection) -> Result<bool, CommandError> {
    let response =
        anonymous
            .session()?
            .send(Method::GET, SESSION_PATH, "", Bytes::new(), REQUEST_TIMEOUT)?;
    if response.status == 401 {
        return Ok(true);
    }

    // A node with authentication lets anybody in until it has an admin, and would accept any password.
    if fetch_session_state(anonymous)?.has_authentication {
        return Err(LoginError::NoAdmin.into());
    }
    Ok(false)
}

fn check_credentials(
    anonymous: Connection,
    credentials: &Credentials,
) -> Result<(), ConnectionError> {
    let (user, password) = credentials.to_basic();
    let connection = anonymous
        .with_login(user, password)
        .with_login_advice("check the credentials; nothing was stored");
    fetch_session_state(&connection).map(drop)
}

fn fetch_session_state(connection: &Connection) -> Result<SessionState, ConnectionError> {
    let response = connection.request_json_with(
        Repetition::Never,
        Method::GET,
        SESSION_PATH,
        None,
        REQUEST_TIMEOUT,
    )?;
    serde_json::from_value(response)
        .map_err(|_| connection.unexpected_response_error("that of a node"))
}

/// A certificate often lacks localhost, so users log in to their own machine under another name. No address shows that
/// it is the same node, but the nanosecond of its start does. Localhost gets no credentials, and needs no trust for this.
fn is_also_on_localhost(anonymous: &Connection) -> bool {
    let Ok(mut url) = Url::parse(&anonymous.redacted_url()) else {
        return false;
    };
    if login::is_localhost(&url) || url.set_ip_host(Ipv4Addr::LOCALHOST.into()).is_err() {
        return false;
    }

    let fetch_start = |connection: &Connection| {
        let state = connection
            .request_json_with(
                Repetition::Never,
                Method::GET,
                "/ready",
                None,
                PROBE_TIMEOUT,
            )
            .ok()?;
        state["started"].as_str().map(str::to_string)
    };
    let local = anonymous
        .clone()
        .with_url(url)
        .accepting_any_certificate(true);
    fetch_start(&local).is_some_and(|start| fetch_start(anonymous) == Some(start))
}

/// Replaces the file at once, so that a command never reads half of it. A temporary file is private from the start.
fn save(login: &StoredLogin, path: &Path) -> io::Result<()> {
    let directory = path.with_file_name("");
    fs::create_dir_all(&directory)?;

    let mut file = NamedTempFile::new_in(directory)?;
    writeln!(file, "{}", serde_json::to_string_pretty(login)?)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

fn log_out() -> Result<(), LoginError> {
    let path = login::path().ok_or(LoginError::NoHome)?;
    match fs::remove_file(&path) {
        Ok(()) => print("logged out\n"),
        Err(error) if error.kind() == ErrorKind::NotFound => print("not logged in\n"),
        Err(error) => return Err(LoginError::File { path, error }),
    }
    Ok(())
}
