//! `hyperbytedb health`: checks the node of this configuration.

mod summary;

use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use client::connection::{Connection, ConnectionError};
use client::login::local_address;
use client::output::{print, report_outcome};
use client::server_url::parse_database_url;
use config::Config;
use hyper::Method;
use serde_json::Value;
use url::Url;

use self::summary::HealthReport;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// Check the health of the configured node.
///
/// On a terminal, the command prints sentences. To a pipe or a file, as with `hyperbytedb health | cat`, it prints the node's JSON.
#[derive(Debug, Clone, Args)]
pub struct HealthCommand {
    /// Only check that the node is ready for queries and writes, even if it has lost data
    #[arg(long)]
    ready: bool,
    /// URL or HOST:PORT of another node (default: the node of the configuration)
    #[arg(long, env = "HYPERBYTEDB_URL", hide_env_values = true, value_parser = parse_database_url)]
    url: Option<Url>,
    /// PEM file with the node's CA or its own certificate (default: the system's trusted CAs)
    #[arg(long, requires = "url")]
    ca: Option<String>,
}

/// `file` is that of `--config`.
pub fn run(command: &HealthCommand, config: &Config, file: Option<&Path>) -> ExitCode {
    let outcome = check_health(command, config, file);

    // Scripts read the node's JSON, that of a failure from standard error.
    if std::io::stdout().is_terminal()
        && std::io::stderr().is_terminal()
        && let Ok(body) | Err(ConnectionError::Rejected(body)) = &outcome
        && let Ok(report) = serde_json::from_str::<HealthReport>(body)
        && let Some(summary) = report.summary(outcome.is_ok())
    {
        print(&summary);
        return if outcome.is_ok() {
            ExitCode::SUCCESS
        } else {
            ExitCode::FAILURE
        };
    }

    report_outcome(outcome.map(|text| print(&format!("{text}\n"))))
}

/// Returns the URL of the configured node and the path of its certificate, which a client on this machine can trust.
#[must_use]
pub fn local_endpoint(config: &Config) -> (String, Option<String>) {
    let server = &config.server;
    // A listener on all addresses is also reachable on the loopback address.
    let host = match server.bind_address.as_str() {
        "0.0.0.0" | "::" => "127.0.0.1".to_string(),
        address if address.contains(':') => format!("[{address}]"),
        address => address.to_string(),
    };
    let certificate = server.tls_enabled.then(|| server.tls_cert_path.clone());
    let scheme = match certificate {
        Some(_) => "https",
        None => "http",
    };
    (format!("{scheme}://{host}:{}", server.port), certificate)
}

fn check_health(
    command: &HealthCommand,
    config: &Config,
    file: Option<&Path>,
) -> Result<String, ConnectionError> {
    let (local_url, certificate) = local_endpoint(config);
    let connection = match &command.url {
        Some(url) => Connection::from_url(url.as_str(), command.ca.clone())?
            .with_configured_certificate(certificate),
        None if file.is_some() => Connection::from_url(&local_url, certificate)?,
        None => Connection::from_url(&local_address(local_url), certificate)?,
    };
    let mut session = connection.session()?;
    let path = if command.ready { "/ready" } else { "/health" };
    let response = session.send(Method::GET, path, "", Bytes::new(), REQUEST_TIMEOUT)?;
    let status = response.status;
    let body = String::from_utf8_lossy(&session.read_to_end(response.body)?).into_owned();
    if status != 200 {
        return Err(ConnectionError::Rejected(body));
    }

    let mut report: Value =
        serde_json::from_str(&body).map_err(|_| connection.unexpected_response_error("JSON"))?;
    // During a takeover, the route passes only so that a liveness probe does not kill the copy.
    if report["is_taking_over"] == true {
        report["status"] = "fail".into();
        return Err(ConnectionError::Rejected(report.to_string()));
    }
    Ok(body)
}
