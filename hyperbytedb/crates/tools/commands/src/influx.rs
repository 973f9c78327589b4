//! `influx`: the command line of InfluxDB 1.x's client, and in `v2` that of 2.x.

mod v2;

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::net::Ipv6Addr;
use std::path::PathBuf;
use std::process::ExitCode;

use client::connection::{Connection, ConnectionError};
use client::login;
use client::output::{CommandError, print, warn};
use client::server_url::parse_database_url;
use import::InfluxImport;
use url::Url;

use crate::flux::{FluxClient, FluxFormat};
use crate::go_flags::{FlagError, FlagKind, GoFlags, environment_variable};
use crate::password::read_password;
use crate::shell::{Shell, ShellSettings, run_prompt, split_lines, split_script};

const FLAGS: [(&str, FlagKind); 22] = [
    ("host", FlagKind::Value),
    ("port", FlagKind::Value),
    ("path-prefix", FlagKind::Value),
    ("url-prefix", FlagKind::Alias("path-prefix")),
    ("socket", FlagKind::Value),
    ("ssl", FlagKind::Switch),
    ("unsafeSsl", FlagKind::Switch),
    ("username", FlagKind::Value),
    ("password", FlagKind::Value),
    ("database", FlagKind::Value),
    ("execute", FlagKind::Value),
    ("type", FlagKind::Value),
    ("format", FlagKind::Value),
    ("pretty", FlagKind::Switch),
    ("precision", FlagKind::Value),
    ("consistency", FlagKind::Value),
    ("import", FlagKind::Switch),
    ("path", FlagKind::Value),
    ("compressed", FlagKind::Switch),
    ("pps", FlagKind::Value),
    ("version", FlagKind::Switch),
    (
        "node",
        FlagKind::Unsupported("every node holds all data; choose one with -host"),
    ),
];

const INFLUXQL_FLAGS: [&str; 6] = [
    "database",
    "format",
    "pretty",
    "precision",
    "consistency",
    "import",
];

/// The flags that say where the node is, besides `-socket`.
const ADDRESS_FLAGS: [&str; 4] = ["host", "port", "ssl", "path-prefix"];

const USAGE: &str = "Usage of influx, as provided by HyperbyteDB:
  -host NAME, -port NUMBER    the node to connect to (default: HYPERBYTEDB_URL, the saved address, or localhost, 8086)
  -path-prefix PATH           the path under which a proxy serves the node
  -socket PATH                connect through this Unix socket
  -ssl                        use HTTPS; SSL_CERT_FILE may name the certificates to trust
  -unsafeSsl                  with -ssl, accept any certificate
  -username NAME              the user (default: INFLUX_USERNAME)
  -password TEXT              the password (default: INFLUX_PASSWORD); '' prompts for it
  -database NAME              the database to use
  -execute COMMANDS           run each line and quit (default: read standard input, or open a prompt)
  -type influxql|flux         the query language (default: influxql); with flux, -execute is one script
  -format json|csv|column     the output format (default: column)
  -pretty                     indent JSON
  -precision rfc3339|h|m|s|ms|u|ns
                              the format of timestamps (default: ns)
  -consistency any|one|quorum|all
                              the consistency level of writes (default: the node's)
  -import -path FILE          import an export file
  -compressed                 the file is compressed with gzip
  -pps NUMBER                 import at most this many points per second
  -version                    print the version
  help                        list the commands of the client of InfluxDB 2.x, such as ping and bucket
";

const LOGIN_ADVICE: &str =
    "pass -username and -password, or set INFLUX_USERNAME and INFLUX_PASSWORD";

/// A valid command line.
struct InfluxCommand {
    flags: GoFlags,
    connection: Connection,
    settings: ShellSettings,
    lines_per_second: u64,
}

/// Runs `influx`. `version` is the InfluxDB version that the program reports.
pub fn run(arguments: &[OsString], version: &str) -> ExitCode {
    let flags = GoFlags::parse(&FLAGS, arguments);
    if let Some(status) = flags
        .as_ref()
        .ok()
        .and_then(|flags| v2::run(flags, version))
    {
        return status;
    }
    let command = match flags.and_then(InfluxCommand::parse) {
        Ok(command) => command,
        Err(error) => return error.report("influx", USAGE),
    };
    if command.flags.is_set("version") {
        print(&format!("InfluxDB shell version: {version}\n"));
        return ExitCode::SUCCESS;
    }
    command.run().unwrap_or_else(|error| {
        warn(error.to_string().trim_end());
        ExitCode::FAILURE
    })
}

impl InfluxCommand {
    fn parse(flags: GoFlags) -> Result<Self, FlagError> {
        let flags = flags.without_operands()?;
        match flags.get("type") {
            None | Some("influxql") => {}
            Some("flux") => {
                if let Some(name) = INFLUXQL_FLAGS.into_iter().find(|name| flags.is_set(name)) {
                    return Err(FlagError::Conflicts(name, "type flux"));
                }
            }
            Some(_) => return Err(FlagError::InvalidValue("type", "influxql or flux")),
        }
        for name in ["path", "compressed", "pps"] {
            flags.require(name, "import")?;
        }
        for name in ["execute", "format", "pretty"] {
            flags.exclude(name, "import")?;
        }
        flags.require("import", "path")?;
        flags.require("unsafeSsl", "ssl")?;
        flags.exclude("ssl", "socket")?;
        let defaults = ShellSettings::default();
        let format = flags.parsed("format", "json, csv or column")?;
        let precision = flags.parsed("precision", "rfc3339, h, m, s, ms, u or ns")?;
        Ok(Self {
            connection: connection_from_flags(&flags)?,
            settings: ShellSettings {
                database: flags.get("database").map(str::to_string),
                format: format.unwrap_or(defaults.format),
                precision: precision.unwrap_or(defaults.precision),
                consistency: flags.parsed("consistency", "any, one, quorum or all")?,
                is_pretty: flags.is_set("pretty"),
                ..defaults
            },
            lines_per_second: flags.parsed("pps", "a number")?.unwrap_or(0),
            flags,
        })
    }

    fn run(self) -> Result<ExitCode, CommandError> {
        let flags = &self.flags;
        let mut connection = self.connection;
        if let Some(url) = preferred_address(flags)? {
            connection = connection.with_url(url);
        }

        let setting = |flag: &str, variable: &str| {
            let value = flags.get(flag).map(str::to_string);
            value.or_else(|| environment_variable(variable))
        };
        let password = if flags.is_blank("password") {
            Some(read_password()?)
        } else {
            setting("password", "INFLUX_PASSWORD")
        };
        let user = setting("username", "INFLUX_USERNAME");
        let connection = connection.with_credentials(user, password);
        if flags.get("type") == Some("flux") {
            Shell::connect(connection.clone(), self.settings).map_err(connect_error)?;
            let client = FluxClient {
                connection: &connection,
                format: FluxFormat::Influx,
            };
            return client.run(flags.get("execute")).map(|()| ExitCode::SUCCESS);
        }
        let import = flags.get("path").map(|path| InfluxImport {
            connection: connection.clone(),
            path: path.into(),
            default_database: self.settings.database.clone(),
            precision: self.settings.precision.unit(),
            consistency: self.settings.consistency.map(|level| level.0),
            lines_per_second: self.lines_per_second,
        });
        let shell = Shell::connect(connection, self.settings).map_err(connect_error)?;
        if let Some(import) = import {
            return Ok(import::run(&import.into()));
        }
        run_shell(shell, flags.get("execute"))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// The address that takes the place of the default one.
fn preferred_address(flags: &GoFlags) -> Result<Option<Url>, CommandError> {
    match address_from_variable(flags)? {
        None if !names_address(flags) => Ok(login::take_address()?),
        url => Ok(url),
    }
}

/// The node that the other commands act on, unless a flag names another. Ignoring it would send a delete to a node that
/// nothing has named. `-ssl` alone names no node, but still asks for encryption.
fn address_from_variable(flags: &GoFlags) -> Result<Option<Url>, CommandError> {
    let names_node = ["host", "port", "path-prefix", "socket"]
        .iter()
        .any(|flag| flags.is_set(flag) || flags.is_blank(flag));
    let Some(text) = environment_variable("HYPERBYTEDB_URL").filter(|_| !names_node) else {
        return Ok(None);
    };

    let mut url = parse_database_url(&text).map_err(|error| format!("HYPERBYTEDB_URL: {error}"))?;
    if flags.is_set("ssl") {
        url.set_scheme("https")
            .map_err(|()| "HYPERBYTEDB_URL: -ssl needs an http or https URL")?;
    }
    Ok(Some(url))
}

/// Runs the lines of `script`. Without one, reads standard input, or opens a prompt if that is a terminal.
fn run_shell(mut shell: Shell, script: Option<&str>) -> Result<(), CommandError> {
    if let Some(script) = script {
        shell.run_script(split_lines(script))?;
    } else if io::stdin().is_terminal() {
        run_prompt(shell)?;
    } else {
        shell.run_script(split_script(&io::read_to_string(io::stdin())?))?;
    }
    Ok(())
}

/// Scripts that wait for a server look for the words of InfluxDB's client.
fn connect_error(error: ConnectionError) -> ConnectionError {
    match error {
        ConnectionError::Unreachable { url, message }
        | ConnectionError::WrongServer { url, message } => ConnectionError::Rejected(format!(
            "Failed to connect to {}: {message}\n\
             Please check your connection settings and ensure 'influxd' is running.",
            url.trim_end_matches('/')
        )),
        error => error,
    }
}

/// Returns true if a flag keeps the stored login from choosing the node. An empty one counts, because an unset shell
/// variable means localhost.
fn names_address(flags: &GoFlags) -> bool {
    ADDRESS_FLAGS
        .iter()
        .chain(&["socket"])
        .any(|flag| flags.is_set(flag) || flags.is_blank(flag))
}

fn connection_from_flags(flags: &GoFlags) -> Result<Connection, FlagError> {
    let invalid_host = FlagError::InvalidValue("host", "a name or an address, without a port");
    let host = flags.get("host").unwrap_or("localhost");
    let host = match host.parse::<Ipv6Addr>() {
        Ok(address) => url::Host::Ipv6(address),
        Err(_) => url::Host::parse(host).map_err(|_| invalid_host)?,
    };
    let port: u16 = flags.parsed("port", "a port number")?.unwrap_or(8086);
    let prefix = flags
        .get("path-prefix")
        .unwrap_or_default()
        .trim_matches('/');
    // InfluxDB 1.8's manual gives the route itself as the prefix for Flux.
    let prefix = match prefix.strip_suffix("api/v2/query") {
        Some(root) if flags.get("type") == Some("flux") => root,
        _ => prefix,
    };
    let scheme = if flags.is_set("ssl") { "https" } else { "http" };
    let accepts_any_certificate = flags.is_set("unsafeSsl");
    let trusted = if accepts_any_certificate {
        None
    } else {
        // Go programs read this variable.
        environment_variable("SSL_CERT_FILE")
    };
    let url = format!("{scheme}://{host}:{port}/{prefix}");

    let connection = Connection::from_url(&url, trusted)
        .map_err(|_| FlagError::InvalidValue("path-prefix", "the path of a URL"))?;
    Ok(connection
        .with_unix_socket(flags.get("socket").map(PathBuf::from))
        .accepting_any_certificate(accepts_any_certificate)
        .with_login_advice(LOGIN_ADVICE))
}
