//! The InfluxQL shell behind `influx` and the prompt of `hyperbytedb query`.
//!
//! Scripts parse the output of InfluxDB's client, so standard output follows `cmd/influx/cli` of InfluxDB 1.8 byte for
//! byte, including its `ERR:` lines. Unlike that client, the shell reports every failure to its caller.

mod columns;
mod command;
mod deletes;
mod json;
mod printer;
mod prompt;
mod response;
mod settings;

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use bytes::Bytes;
use client::connection::{
    Connection, ConnectionError, FORM_CONTENT_TYPE, StreamingError, StreamingRequest,
};
use client::output::{escape_multiline, warn};
use client::retry::Repetition;
use client::rows::query_rows_with;
use client::server_url::parse_database_url;
use hyper::Method;
use influxql::{ParseError, quote_ident};
use url::form_urlencoded::Serializer;

use self::columns::align_columns;
use self::command::ShellCommand;
pub(crate) use self::command::{split_lines, split_script};
use self::deletes::check_for_selected_policy;
use self::printer::ResultPrinter;
pub(crate) use self::prompt::run_prompt;
use self::response::{QueryResponse, ResponseReader};
pub(crate) use self::settings::{ShellFormat, ShellSettings, TimePrecision};
use crate::delete_hint::delete_hint;
use crate::query::QUERY_TIMEOUT;
use crate::wrong_language::language_hint;

const PING_TIMEOUT: Duration = Duration::from_secs(30);

const QUERY_HINT: &str = "Warning: It is possible this error is due to not setting a database.
Please set a database with the command \"use <database>\".
";
const INSERT_HINT: &str = "Note: error may be due to not setting a database or retention policy.
Please set a database with the command \"use <database>\" or
INSERT INTO <database>.<retention-policy> <point>
";
const HELP: &str = "Usage:
        connect <host:port>   connects to another node
        auth                  prompts for username and password
        pretty                toggles pretty print for the json format
        chunked               toggles chunked responses
        chunk size <size>     sets the number of rows in a chunk; 0 is the default size
        use <db>[.<rp>]       sets the database and the retention policy
        insert [into <rp>] <point>
                              writes a point in line protocol
        format <format>       sets the output format: json, csv, or column
        precision <format>    sets the format of timestamps: rfc3339, h, m, s, ms, u or ns
        consistency <level>   sets the write consistency level: any, one, quorum, or all
        history               displays the command history
        settings              displays the current settings
        clear db|rp           clears the database or the retention policy
        exit/quit/ctrl+d      quits the shell

        Every other line is run as InfluxQL, for example: show databases
";

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShellError {
    /// The node rejected a statement.
    #[error("{0}")]
    Query(String),
    /// A statement was not sent, because it cannot be parsed.
    #[error("{0}")]
    Syntax(String),
    /// The node rejected a write; holds the body of its response.
    #[error("{0}")]
    Insert(String),
    #[error("Database {0} doesn't exist. Run SHOW DATABASES for a list of existing databases.")]
    UnknownDatabase(String),
    #[error(
        "RETENTION POLICY {policy} doesn't exist. Run SHOW RETENTION POLICIES ON {database:?} for a list of existing \
         retention polices."
    )]
    UnknownPolicy { database: String, policy: String },
    /// Holds the same statements, with each delete kept within the selected policy.
    #[error(
        "this could delete from all retention policies, not only the selected one, so nothing was run; to delete \
         from that alone, run `{0}`"
    )]
    WideDelete(String),
    /// Holds the error of a line that may be the rest of a delete.
    #[error(
        "error parsing query: {0}; nothing was run, because -execute runs each line by itself, and one of them removes \
         something. Put each statement on one line"
    )]
    SplitDelete(ParseError),
    /// One of the shell's own commands is malformed, or cannot run here.
    #[error("{0}")]
    Usage(&'static str),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Request(#[from] StreamingError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("cannot read from the terminal: {0}")]
    Terminal(#[from] rustyline::error::ReadlineError),
}

/// The state that lasts from one command to the next. The node keeps none.
pub(crate) struct Shell {
    connection: Connection,
    settings: ShellSettings,
    server_version: String,
    /// Whether Ctrl-C cancels only the running request.
    is_interactive: bool,
}

impl Shell {
    /// Fails if the node does not respond.
    pub(crate) fn connect(
        connection: Connection,
        settings: ShellSettings,
    ) -> Result<Self, ConnectionError> {
        Ok(Self {
            server_version: ping(&connection)?,
            connection,
            settings,
            is_interactive: false,
        })
    }

    /// Runs the commands until one fails, and prints that one's error as the prompt does.
    pub(crate) fn run_script<'a>(
        &mut self,
        commands: impl IntoIterator<Item = Result<ShellCommand<'a>, ShellError>>,
    ) -> Result<(), ShellError> {
        for command in commands {
            if matches!(command, Ok(ShellCommand::Exit)) {
                break;
            }
            if let Err(error) = command.and_then(|command| self.execute(command)) {
                self.print_error(&error);
                return Err(error);
            }
        }
        Ok(())
    }

    fn execute(&mut self, command: ShellCommand<'_>) -> Result<(), ShellError> {
        match command {
            ShellCommand::Query(text) => {
                if let Some(policy) = &self.settings.policy {
                    check_for_selected_policy(text, policy)?;
                }
                self.query(text)?;
            }
            ShellCommand::Insert { target, point } => self.insert(&target, point)?,
            ShellCommand::Use { database, policy } => self.use_database(database, policy)?,
            ShellCommand::Connect(address) => self.reconnect(address)?,
            ShellCommand::Login { user, password } => self.log_in(user, password),
            ShellCommand::Set(change) => write_stdout(&self.settings.apply(change))?,
            ShellCommand::ShowSettings => write_stdout(&self.describe_settings())?,
            ShellCommand::Help => write_stdout(HELP)?,
            ShellCommand::AskLogin | ShellCommand::History => {
                return Err(ShellError::Usage("this command works only at the prompt"));
            }
            ShellCommand::Exit => {}
        }
        Ok(())
    }

    fn print_error(&self, error: &ShellError) {
        let lacks_database = self.settings.database.is_none();
        let hint = match error {
            ShellError::Query(_) if lacks_database => QUERY_HINT,
            ShellError::Insert(_) if lacks_database => INSERT_HINT,
            ShellError::UnknownDatabase(_) => "DB does not exist!\n",
            _ => "",
        };
        // The command has failed already, so a failure to say so changes nothing.
        let _ignored = write_stdout(&format!("ERR: {error}\n{hint}"));
    }

    /// Runs statements, and prints their results as they arrive.
    fn query(&self, text: &str) -> Result<(), ShellError> {
        let mut printer = ResultPrinter::new(self.settings.format, self.settings.is_pretty);
        let mut reader = ResponseReader::default();
        let mut print = |response: QueryResponse| write_stdout(&printer.push(response));
        let form = self.settings.query_form(text);
        self.connection.announce_node_for(text);
        let outcome = self.post("/query", form, &mut |chunk| reader.push(chunk, &mut print));
        let outcome = match outcome {
            Ok(()) => reader.finish(&mut print).map_err(ShellError::from),
            Err(StreamingError::Rejected { body, error, .. }) => {
                match QueryResponse::parse(&body) {
                    Ok(response) if !response.error.is_empty() => Ok(print(response)?),
                    _ => return Err(error.into()),
                }
            }
            Err(error) => Err(error.into()),
        };
        let (rest, first_error) = printer.finish(outcome.is_ok());
        let written = write_stdout(&rest);
        outcome?;
        written?;
        if self.is_interactive
            && let Some(message) = &first_error
            && let Some(hint) = language_hint(text, message).or(delete_hint(message))
        {
            warn(hint);
        }
        first_error.map_or(Ok(()), |message| Err(ShellError::Query(message)))
    }

    fn insert(&self, target: &command::InsertTarget, point: &str) -> Result<(), ShellError> {
        let settings = &self.settings;
        let database = target.database.as_ref().or(settings.database.as_ref());
        let policy = target.policy.as_ref().or(settings.policy.as_ref());
        let mut parameters = Serializer::new(String::new());
        for (name, value) in [
            ("db", database.map(String::as_str)),
            ("rp", policy.map(String::as_str)),
            ("precision", settings.precision.unit()),
            ("consistency", settings.consistency.map(|level| level.0)),
        ] {
            parameters.extend_pairs(value.map(|value| (name, value)));
        }
        let path = format!("/write?{}", parameters.finish());

        self.connection.announce_redirection();
        match self.post(&path, format!("{point}\n"), &mut |_| Ok(())) {
            Err(StreamingError::Rejected { body, .. }) => {
                Err(ShellError::Insert(String::from_utf8_lossy(&body).into()))
            }
            outcome => Ok(outcome?),
        }
    }

    fn post(
        &self,
        path: &str,
        body: String,
        on_chunk: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), StreamingError> {
        let request = StreamingRequest {
            path,
            content_type: FORM_CONTENT_TYPE,
            body,
            time_limit: QUERY_TIMEOUT,
            is_cancellable: self.is_interactive,
        };
        let outcome = self.connection.session()?.stream(request, on_chunk);

        // The error itself is printed in the words of InfluxDB's client.
        if let Err(StreamingError::Rejected { status, .. }) = &outcome
            && let Some(advice) = self.connection.login_advice(*status)
        {
            warn(&advice);
        }
        outcome
    }

    fn use_database(&mut self, database: String, policy: Option<String>) -> Result<(), ShellError> {
        let mut session = self.connection.session()?;
        let mut lists = |statement: &str, name: &str| {
            let rows = query_rows_with(Repetition::Never, &mut session, statement)?;
            Ok::<_, ConnectionError>(rows.iter().any(|row| row.text("name") == name))
        };
        if !lists("SHOW DATABASES", &database)? {
            return Err(ShellError::UnknownDatabase(database));
        }
        self.settings.database = Some(database.clone());
        write_stdout(&format!("Using database {database}\n"))?;
        let Some(policy) = policy else {
            // InfluxDB's client keeps the policy too, and scripts may rely on that.
            if let Some(policy) = &self.settings.policy {
                warn(&format!(
                    "the retention policy is still {policy}; `clear rp` selects the default one"
                ));
            }
            return Ok(());
        };
        let statement = format!("SHOW RETENTION POLICIES ON {}", quote_ident(&database));
        match lists(&statement, &policy) {
            Ok(true) => {}
            Ok(false) => return Err(ShellError::UnknownPolicy { database, policy }),
            // A user who may only write cannot list the policies.
            Err(ConnectionError::Rejected(reason)) => warn(&format!("WARN: {reason}")),
            Err(error) => return Err(error.into()),
        }
        write_stdout(&format!("Using retention policy {policy}\n"))?;
        self.settings.policy = Some(policy);
        Ok(())
    }

    /// Switches to another node, if it responds. An address without a scheme keeps the current one.
    fn reconnect(&mut self, address: &str) -> Result<(), ShellError> {
        let mut connection = self.connection.clone();
        if !address.is_empty() {
            let invalid = || ShellError::Usage("expected connect HOST:PORT");
            let mut url = parse_database_url(address).map_err(|_| invalid())?;
            if !address.contains("://") && connection.uses_tls() {
                url.set_scheme("https").map_err(|()| invalid())?;
            }
            connection = connection.with_url(url).with_unix_socket(None);
        }
        self.server_version = ping(&connection)?;
        self.connection = connection;
        Ok(())
    }

    fn log_in(&mut self, user: &str, password: &str) {
        let connection = self.connection.clone();
        self.connection = connection.with_login(user.to_string(), password.to_string());
    }

    fn describe_settings(&self) -> String {
        let settings = &self.settings;
        let url = self.connection.redacted_url();
        align_columns(&format!(
            "Setting\tValue\n--------\t--------\nURL\t{}\nUsername\t{}\nDatabase\t{}\nRetentionPolicy\t{}\n\
             Pretty\t{}\nFormat\t{}\nWrite Consistency\t{}\nChunked\t{}\nChunk Size\t{}\n\n",
            url.trim_end_matches('/'),
            self.connection.user().unwrap_or_default(),
            settings.database.as_deref().unwrap_or_default(),
            settings.policy.as_deref().unwrap_or_default(),
            settings.is_pretty,
            settings.format.name(),
            settings.consistency.map_or("", |level| level.0),
            settings.is_chunked,
            settings.chunk_size,
        ))
    }
}

/// Returns the version that the server reports.
fn ping(connection: &Connection) -> Result<String, ConnectionError> {
    let mut session = connection.session()?;
    let response =
        session.send_with_headers(Method::GET, "/ping", &[], Bytes::new(), PING_TIMEOUT)?;
    let version = response.headers().get("x-influxdb-version");
    let version = version.and_then(|version| version.to_str().ok());
    Ok(version.unwrap_or("unknown").to_string())
}

/// Unlike `client::output::print`, this reports a full disk or a closed pipe at once.
pub(crate) fn write_stdout(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    let text = if stdout.is_terminal() {
        escape_multiline(text)
    } else {
        text.into()
    };
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}
