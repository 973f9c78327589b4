//! The credentials of a connection, and the advice for a server's refusal of them.

use influxql::ast::Statement;
use influxql::parse_query;
use percent_encoding::percent_decode_str;

use super::{Connection, ConnectionError, PLACEHOLDER_TOKEN, ServerKind, is_access_denied};
use crate::login::{self, StoredLogin};
use crate::output::shell_quote;

/// Part of the refusal of a server that has no admin. The words are InfluxDB's, so they do not change.
const NO_ADMIN_MESSAGE: &str = "create admin user first";
pub const FIRST_ADMIN_ADVICE: &str = "create one with `hyperbytedb query \"CREATE USER admin WITH PASSWORD '…' WITH ALL PRIVILEGES\"`";

impl Connection {
    /// The credentials from the options, otherwise those from the URL.
    #[must_use]
    pub fn given_credentials(&self) -> Option<(String, String)> {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let password = self.password.clone();
        match (&self.user, self.url.username()) {
            (Some(user), _) => Some((user.clone(), password.unwrap_or_default())),
            (None, "") => None,
            (None, user) => {
                let password = password.or_else(|| self.url.password().map(decoded));
                Some((decoded(user), password.unwrap_or_default()))
            }
        }
    }

    /// The given credentials, otherwise those of the stored login. A password that is given without a user replaces the
    /// stored one, so that a weak token does not act with the login's rights.
    pub(super) fn credentials(&self) -> Option<(String, String)> {
        self.given_credentials().or_else(|| {
            let (user, password) = self.stored_login()?.credentials.as_ref()?.to_basic();
            Some((user, self.password.clone().unwrap_or(password)))
        })
    }

    /// Returns true if requests carry the stored credentials, unless others are added.
    #[must_use]
    pub fn has_stored_credentials(&self) -> bool {
        self.given_credentials().is_none() && self.credentials().is_some()
    }

    /// The login for this connection's address.
    pub(super) fn stored_login(&self) -> Option<&'static StoredLogin> {
        if self.may_use_stored_login() {
            login::find(&self.url)
        } else {
            None
        }
    }

    /// A socket may lead to another node than the URL does.
    fn may_use_stored_login(&self) -> bool {
        matches!(
            self.server,
            ServerKind::Node | ServerKind::NodeWithAdvice(_)
        ) && self.unix_socket.is_none()
            && !self.ignores_stored_login
    }

    /// Keeps the stored credentials and authority away from this connection.
    #[must_use]
    pub fn without_stored_login(mut self) -> Self {
        self.ignores_stored_login = true;
        self
    }

    /// Names the node if the stored login has chosen it. A command calls this before it destroys something.
    pub fn announce_node(&self) {
        login::announce(&self.url);
    }

    /// Names the node if the stored login has led the command away from this machine's. A command calls this before it
    /// exports or writes points. Jobs run such commands, and cron would mail the note every time.
    pub fn announce_redirection(&self) {
        login::announce_if_redirected(&self.url);
    }

    /// As [`Connection::announce_node`], if one of these InfluxQL statements may destroy something.
    pub fn announce_node_for(&self, statements: &str) {
        if login::has_supplied(&self.url)
            && parse_query(statements)
                .is_ok_and(|query| query.statements.iter().any(is_destructive))
        {
            self.announce_node();
        }
    }

    /// The error for a response with a failure status. If access was denied, it names the server and the options that
    /// supply its credentials, because a command may talk to two servers.
    #[must_use]
    pub fn rejection_error(&self, status: u16, message: &str) -> ConnectionError {
        if !is_access_denied(status) {
            return ConnectionError::Rejected(format!("{status}: {message}"));
        }

        let server = match self.server {
            ServerKind::InfluxDb => "InfluxDB",
            _ => "the node",
        };
        let mut advice = self.access_advice(status, message);
        if let Some(login_advice) = self.login_advice(status) {
            advice = format!("{advice}; or {login_advice}");
        }

        ConnectionError::Rejected(format!(
            "{server} at {} rejected the request ({status}: {message}); {advice}",
            self.redacted_url()
        ))
    }

    /// Advises `hyperbytedb login` for a response with this status, unless the command has credentials of its own.
    #[must_use]
    pub fn login_advice(&self, status: u16) -> Option<String> {
        let has_own = self.given_credentials().is_some()
            || self
                .credential_header
                .as_ref()
                .is_some_and(|(_, value)| value.strip_prefix("Token ") != Some(PLACEHOLDER_TOKEN));
        if status != 401 || has_own || !self.may_use_stored_login() {
            return None;
        }

        let stored = self.stored_login();
        if self.has_stored_credentials() && self.password.is_some() {
            return Some(
                "leave out the password, which has replaced that of `hyperbytedb login`"
                    .to_string(),
            );
        }

        let mut command = format!(
            "hyperbytedb login --url {}",
            shell_quote(&self.redacted_url())
        );
        let ca = stored
            .and_then(|login| login.ca.as_ref())
            .or(self.ca.as_ref());
        if let Some(path) = ca.filter(|_| self.uses_tls()) {
            command.push_str(&format!(" --ca {}", shell_quote(&path.to_string_lossy())));
        }

        Some(match stored {
            Some(_) => format!("replace the stored login, which was refused, with `{command}`"),
            None => format!("log in once with `{command}`"),
        })
    }

    /// How the command itself takes other credentials.
    fn access_advice(&self, status: u16, message: &str) -> String {
        let (prefix, variable) = match self.server {
            ServerKind::Node if message.contains(NO_ADMIN_MESSAGE) => {
                return FIRST_ADMIN_ADVICE.to_string();
            }
            ServerKind::Node | ServerKind::Other => ("--", "HYPERBYTEDB_PASSWORD"),
            ServerKind::InfluxDb => ("--from-", "INFLUX_PASSWORD"),
            ServerKind::NodeWithAdvice(advice) => return advice.to_string(),
        };

        let sources = format!("in {variable} or with {prefix}password-file");
        let user = match status {
            401 if self.lacks_password() => {
                return format!("the password is missing: pass it {sources}");
            }
            401 if self.credential_header.is_none() && self.given_credentials().is_some() => {
                return format!("check the user's name and password; pass the password {sources}");
            }
            401 => "a user",
            _ => "a user who has that privilege",
        };
        format!("specify {user} with {prefix}user, and pass the password {sources}")
    }

    /// Returns true if requests name a user, but have no password.
    fn lacks_password(&self) -> bool {
        self.credential_header.is_none()
            && self.password_file.is_none()
            && self
                .given_credentials()
                .is_some_and(|(_, password)| password.is_empty())
    }
}

/// An `ALTER` counts, because it can drop a field or shorten a policy.
#[must_use]
pub fn is_destructive(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::AlterMeasurement(_)
            | Statement::AlterRetentionPolicy(_)
            | Statement::Delete(_)
            | Statement::DropContinuousQuery { .. }
            | Statement::DropDatabase { .. }
            | Statement::DropMeasurement { .. }
            | Statement::DropRetentionPolicy { .. }
            | Statement::DropSeries(_)
            | Statement::DropShard { .. }
            | Statement::DropSubscription { .. }
            | Statement::DropUser { .. }
            | Statement::Revoke(_)
            | Statement::SetPassword { .. }
    )
}
