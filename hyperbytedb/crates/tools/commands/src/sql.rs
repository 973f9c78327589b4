//! `hyperbytedb sql`: runs SQL from an argument, from standard input or at a prompt.

mod output;
mod parameters;
mod prompt;
mod script;
mod session;
mod table;

use std::io::{self, IsTerminal};
use std::process::ExitCode;

use clap::Args;
use client::connection::{Connection, ConnectionError, StreamingError};
use client::output::{EXIT_MISCONFIGURED, fail, report_outcome, warn};

use self::output::ResultFormat;
use self::parameters::Parameter;
use self::script::{Action, ScriptBuffer};
use self::session::SqlSession;

/// Run SQL statements and print their results
#[derive(Debug, Clone, Args)]
pub struct SqlCommand {
    /// Statement to run (default: a prompt on a terminal, otherwise read statements from standard input)
    statement: Option<String>,
    /// Database to use for tables that the statement names without a database
    #[arg(long, short, visible_alias = "db")]
    database: Option<String>,
    /// Output format (default: `table` on a terminal, `csv` otherwise)
    #[arg(long, visible_alias = "output")]
    format: Option<ResultFormat>,
    /// Value of the placeholder `{NAME:Type}`, as plain text; may be repeated
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = Parameter::parse)]
    parameters: Vec<Parameter>,
    #[command(flatten)]
    connection: Connection,
}

/// Options that contradict each other or would have no effect.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum UsageError {
    #[error("--format {0} is binary; redirect the output to a file or a program")]
    BinaryOnTerminal(&'static str),
    #[error("--param {0} is given twice")]
    DuplicateParameter(String),
    #[error("--param {0} has no effect, because the statement has no placeholder {{{0}:Type}}")]
    UnusedParameter(String),
}

/// The reason why a statement has no complete result.
#[derive(Debug, thiserror::Error)]
enum SqlCommandError {
    #[error(transparent)]
    Request(#[from] StreamingError),
    #[error("remove the FORMAT clause, and choose the format with --format")]
    FormatClause,
    #[error("--format {0} holds only one result; run each statement with a command of its own")]
    SecondBinaryResult(&'static str),
    #[error("cannot read standard input: {0}")]
    Input(io::Error),
    #[error("cannot read from the terminal: {0}")]
    Terminal(#[from] rustyline::error::ReadlineError),
}

/// Runs the command. Except at the prompt, it succeeds only if every result was written completely.
pub fn run(command: &SqlCommand) -> ExitCode {
    let is_terminal = io::stdout().is_terminal();
    let format = command.format.unwrap_or(if is_terminal {
        ResultFormat::Table
    } else {
        ResultFormat::Csv
    });
    if let Err(error) = check_usage(command, format, is_terminal) {
        let _failed = fail(&error);
        return ExitCode::from(EXIT_MISCONFIGURED);
    }
    let has_prompt = command.statement.is_none() && is_terminal && io::stdin().is_terminal();
    let mut session = match SqlSession::new(command, format, has_prompt) {
        Ok(session) => session,
        Err(error) => return report_outcome(Err::<(), ConnectionError>(error)),
    };
    let outcome = match &command.statement {
        Some(statement) => session.print_result(statement),
        None if has_prompt => prompt::run(&mut session),
        None => return run_script(&mut session),
    };
    outcome.map_or_else(report_error, |()| ExitCode::SUCCESS)
}

fn check_usage(
    command: &SqlCommand,
    format: ResultFormat,
    is_terminal: bool,
) -> Result<(), UsageError> {
    if format.is_binary() && is_terminal {
        return Err(UsageError::BinaryOnTerminal(format.request_name()));
    }
    parameters::check(&command.parameters, command.statement.as_deref())
}

/// Runs the statements on standard input as they arrive, until one fails.
fn run_script(session: &mut SqlSession<'_>) -> ExitCode {
    let mut buffer = ScriptBuffer::default();
    let mut lines = io::stdin().lines();
    loop {
        let (steps, is_last) = match lines.next() {
            Some(Ok(line)) => (buffer.push_line(&line), false),
            Some(Err(error)) => return report_error(SqlCommandError::Input(error)),
            None => (Vec::from_iter(buffer.finish()), true),
        };
        for step in steps {
            let outcome = match &step.action {
                Action::Exit => return ExitCode::SUCCESS,
                Action::Use(database) => session.use_database(database),
                Action::Run(statement) => session.print_result(statement),
            };
            if let Err(error) = outcome {
                let status = report_error(error);
                let line = step.line;
                warn(&format!(
                    "stopped at the statement that begins on line {line}"
                ));
                return status;
            }
        }
        if is_last {
            return ExitCode::SUCCESS;
        }
    }
}

fn report_error(error: SqlCommandError) -> ExitCode {
    match error {
        SqlCommandError::Request(StreamingError::Connection(error)) => {
            report_outcome(Err::<(), ConnectionError>(error))
        }
        // A reader such as `head` has seen enough, and needs no message.
        SqlCommandError::Request(StreamingError::Output(error))
            if error.kind() == io::ErrorKind::BrokenPipe =>
        {
            ExitCode::FAILURE
        }
        error => fail(&error),
    }
}
