//! The commands of the `influx` of InfluxDB 2.x. Health checks call `influx ping`; the others are refused by name.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use client::connection::Connection;
use client::output::{EXIT_MISCONFIGURED, print, warn};
use hyper::Method;

use super::{LOGIN_ADVICE, connection_from_flags};
use crate::go_flags::{FlagError, FlagKind, GoFlags, environment_variable};
use crate::health::local_endpoint;

const OTHER_COMMANDS: &str = "apply auth backup bucket bucket-schema completion config dashboards delete export org \
    query remote replication restore scripts secret server-config setup stacks task telegrafs template user v1 version write";
/// `/ping` needs no token, but health checks often pass one.
const PING_FLAGS: [(&str, FlagKind); 5] = [
    ("host", FlagKind::Value),
    ("skip-verify", FlagKind::Switch),
    ("http-debug", FlagKind::Switch),
    ("token", FlagKind::Value),
    ("t", FlagKind::Alias("token")),
];
const PING_USAGE: &str = "Usage: influx ping [--host URL] [--skip-verify]\n";
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the command that follows the flags of 1.x, which init scripts put first. Returns `None` if 2.x has no such command.
pub(super) fn run(flags: &GoFlags) -> Option<ExitCode> {
    // After `-password`, the word may be the rest of an unquoted password, which must not be printed.
    let command = flags.operands.split_first();
    let (name, arguments) = command.filter(|_| !flags.is_set("password"))?;
    if name == "ping" {
        let arguments: Vec<OsString> = arguments.iter().map(OsString::from).collect();
        return Some(match ping_target(flags, &arguments) {
            Ok(connection) => ping(&connection),
            Err(error) => error.report("influx ping", PING_USAGE),
        });
    }
    let mut known = OTHER_COMMANDS.split_whitespace();
    known.any(|known| known == name).then(|| {
        warn(&format!(
            "`influx {name}` is a command of InfluxDB 2.x's client, of which this program has only `ping`. InfluxData's \
             own `influx` works against the node: see docs/from-influxdb-2.md"
        ));
        ExitCode::from(EXIT_MISCONFIGURED)
    })
}

fn ping_target(outer: &GoFlags, arguments: &[OsString]) -> Result<Connection, FlagError> {
    let flags = GoFlags::parse(&PING_FLAGS, arguments)?.without_operands()?;
    let host = flags.get("host").map(str::to_string);
    let host =
        host.or_else(|| environment_variable("INFLUX_HOST").filter(|_| !outer.is_set("host")));
    // InfluxDB's image writes the server's address into the configuration of its `influx`.
    let configured = || {
        let is_given = ["host", "port", "socket", "ssl", "path-prefix"]
            .iter()
            .any(|flag| outer.is_set(flag));
        let config = config::load(None).ok().filter(|_| !is_given)?;
        Some(local_endpoint(&config))
    };
    let Some((host, certificate)) = host.map(|host| (host, None)).or_else(configured) else {
        return connection_from_flags(outer);
    };
    let is_unverified = flags.is_set("skip-verify");
    let trusted = environment_variable("SSL_CERT_FILE")
        .or(certificate)
        .filter(|_| !is_unverified);
    let connection = Connection::from_url(&host, trusted)
        .map_err(|_| FlagError::InvalidValue("host", "a URL"))?;
    Ok(connection
        .accepting_any_certificate(is_unverified)
        .with_login_advice(LOGIN_ADVICE))
}

/// Docker reserves the status 2 of a health check, so every failure is 1.
fn ping(connection: &Connection) -> ExitCode {
    match connection.request_json(Method::GET, "/ping", None, PING_TIMEOUT) {
        Ok(_) => {
            print("OK\n");
            ExitCode::SUCCESS
        }
        Err(error) => {
            warn(&error.to_string());
            ExitCode::FAILURE
        }
    }
}
