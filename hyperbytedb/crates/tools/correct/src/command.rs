//! The options of `hyperbytedb correct`, and the course of a preview, a correction and an undo.

mod database;
mod invocation;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use client::connection::Connection;
use client::output::{
    CommandError, PartialFailure, escape_line, format_count, report_outcome, warn,
};
use client::server_url::parse_database_url;
use influxql::{CorrectionStatement, parse_correction};

use self::database::Database;
use self::invocation::{finish_command, node_address, purge_command, undo_command};
use crate::batch::Pass;
use crate::effects::Effects;
use crate::error::{CorrectError, FileError, Result, StatementError};
use crate::journal::{Address, Header, Journal, Request};
use crate::passes::{run_passes, skipped_points};
use crate::point::shorten;
use crate::report::{self, print_lines};
use crate::roll_ups;
use crate::statement::{OnConflict, remove_database};

const SHOWN_SKIPPED_POINTS: usize = 20;
/// Each of them costs a query.
const CHECKED_FIELDS: usize = 20;

const EXAMPLES: &str = "Examples of statements:
  DELETE FROM temp WHERE value = 85
  UPDATE pv SET power = NULL WHERE time >= '2026-03-01'
  UPDATE /.*/ SET entity_id = 'hall' WHERE entity_id = 'temp_1'
  UPDATE W SET _name = 'kW', value = value / 1000
  UPDATE fan SET rpm::field = speed, speed = NULL
  UPDATE climate SET time = time + 2h WHERE time < '2026-03-29' tz('Europe/Berlin')

The exit status is 3 if the command is unfinished, or has skipped a point because a client has changed it.
docs/reference/corrections.md has the rules.";

/// Remove, change, move or rename stored values, with a preview and an undo.
///
/// Without --apply, the command only shows what would change. It needs an administrator. A statement covers all times,
/// and all retention policies unless it names one.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLES)]
pub struct CorrectCommand {
    /// A DELETE, whose condition may compare fields, or an UPDATE
    #[arg(required_unless_present = "undo", requires = "db")]
    statement: Option<String>,
    /// Database to correct. An undo needs it only if the database has been renamed or restored
    #[arg(long, visible_alias = "database")]
    db: Option<String>,
    /// Save the old values in this file, and make the correction. After an interruption, repeat the command
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    /// Restore the old values in this file, on the node that it names unless --url names another
    #[arg(long, value_name = "FILE", conflicts_with_all = ["statement", "apply", "on_conflict"])]
    undo: Option<PathBuf>,
    /// What to do if a moved value meets a different one (default: refuse the correction)
    #[arg(long, value_name = "CHOICE")]
    on_conflict: Option<OnConflict>,
    /// Whether the command line names the node, which then takes precedence over the one in the file
    #[arg(long, hide = true)]
    is_node_named: Option<bool>,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &CorrectCommand) -> ExitCode {
    let request = || Request {
        database: command.db.clone().unwrap_or_default(),
        statement: command.statement.clone().unwrap_or_default(),
        on_conflict: command.on_conflict,
    };
    let outcome = match (&command.undo, &command.apply) {
        (Some(path), _) => undo(command, path),
        (None, Some(path)) => apply(command, request(), path),
        (None, None) => preview(&command.connection, &request()).map(|()| Ok(())),
    };

    report_outcome(match outcome {
        Ok(ending) => ending.map_err(CommandError::from),
        // This error has exit statuses of its own.
        Err(CorrectError::Connection(error)) => Err(error.into()),
        Err(error) => Err(escape_line(&error.to_string()).into_owned().into()),
    })
}

/// How a command ends that was not refused.
type Ending = Result<(), PartialFailure>;

fn preview(connection: &Connection, request: &Request) -> Result<()> {
    let mut database = Database::connect(connection, &request.database)?;
    let statement = parse(request)?;
    let summary = database.plan(&statement, request.on_conflict, &mut |_| Ok(()))?;

    let mut lines = roll_ups::advise(&Effects {
        database: &database.name,
        description: &database.description,
        statement: &statement,
        extent: &summary.extent,
        removes: summary.tombstones.tombstones > 0,
        is_undo: false,
    });
    if let Err(refusal) = database
        .check_no_obstacle()
        .and(database.check_room(&summary))
    {
        lines.push(format!("Note: --apply would be refused, because {refusal}"));
    }
    lines.push(if summary.points == 0 {
        "Nothing has changed.".to_string()
    } else {
        "Nothing has changed yet. To make the correction, add --apply FILE, which keeps the old values.".to_string()
    });
    print_lines(&lines);
    Ok(())
}

fn apply(command: &CorrectCommand, request: Request, path: &Path) -> Result<Ending> {
    let mut journal = Journal::open(path, true)?;
    let Some(header) = journal.header.clone().filter(|_| journal.is_begun()) else {
        return match plan_into(&mut journal, &command.connection, request) {
            Ok((mut database, statement)) => Ok(complete(&mut database, &mut journal, &statement)),
            Err(error) => {
                journal.discard();
                Err(error)
            }
        };
    };

    let connection = connection_for(command, &header.address, &journal)?;
    match refuse_request(&connection, &journal, &header, &request) {
        Some(refusal) => Err(journal.error(refusal)),
        None => resume(&connection, &request, &mut journal),
    }
}

fn plan_into(
    journal: &mut Journal,
    connection: &Connection,
    request: Request,
) -> Result<(Database, CorrectionStatement)> {
    journal.begin_plan(Header {
        request: request.clone(),
        address: node_address(connection),
    })?;

    let mut database = Database::connect(connection, &request.database)?;
    database.check_no_obstacle()?;
    let statement = parse(&request)?;
    let summary = database.plan(&statement, request.on_conflict, &mut |batch| {
        journal.add_batch(batch)
    })?;
    database.check_room(&summary)?;

    journal.end_plan(summary.extent)?;
    Ok((database, statement))
}

/// Why a file that has been begun cannot take this request; `None` if it is its own, and unfinished.
fn refuse_request(
    connection: &Connection,
    journal: &Journal,
    header: &Header,
    request: &Request,
) -> Option<FileError> {
    let is_own = header.request == *request;
    let has_undo = journal.current() > 0;
    let is_finished = journal.runs[journal.current()].is_finished;

    Some(match (is_finished, has_undo) {
        (false, false) if is_own => return None,
        (false, false) => FileError::UnfinishedCorrection {
            finish: finish_command(connection, journal, &header.request),
            undo: undo_command(connection, journal),
        },
        (false, true) => FileError::UnfinishedUndo(undo_command(connection, journal)),
        (true, false) if is_own => FileError::Finished,
        (true, true) if is_own => FileError::UndoBegun,
        (true, _) => FileError::OtherCorrection(format!(
            "{} on {}",
            shorten(&header.request.statement),
            header.request.database
        )),
    })
}

fn undo(command: &CorrectCommand, path: &Path) -> Result<Ending> {
    let mut journal = Journal::open(path, false)?;
    let Some(header) = journal.header.clone() else {
        return Err(journal.error(FileError::Foreign));
    };
    if !journal.is_begun() {
        print_lines(&["The correction was interrupted before it changed anything, so there is nothing to undo.".to_string()]);
        return Ok(Ok(()));
    }

    let statement = parse(&header.request)?;
    let connection = connection_for(command, &header.address, &journal)?;
    let name = command.db.as_ref().unwrap_or(&header.request.database);
    let earlier_undo = journal.runs[1..].last();
    let has_unfinished_undo = earlier_undo.is_some_and(|run| !run.is_finished);
    let note = earlier_undo.map(|run| report::earlier_undo(run.last_step_ns));

    let connected = Database::connect(&connection, name)
        .and_then(|database| database.check_no_obstacle().map(|()| database));
    let mut database = match connected {
        Err(error) if has_unfinished_undo => {
            let advice = undo_command(&connection, &journal);
            return Ok(Err(unfinished(&error, &journal, &advice)));
        }
        connected => connected?,
    };
    database.check_belongs(&journal, command.db.is_some())?;

    print_lines(&report::consequences(
        &database.description,
        &journal.extent,
        &journal.passes(1),
    ));
    if database.is_copy {
        journal.begin_undo_on_copy();
    } else {
        print_lines(note.as_slice());
        journal.begin_undo()?;
    }
    Ok(complete(&mut database, &mut journal, &statement))
}

/// Goes on with the correction that an earlier command has left unfinished.
fn resume(connection: &Connection, request: &Request, journal: &mut Journal) -> Result<Ending> {
    let statement = parse(request)?;
    let advice = undo_command(connection, journal);
    let mut database = match Database::connect(connection, &request.database) {
        Ok(database) => database,
        Err(error) => return Ok(Err(unfinished(&error, journal, &advice))),
    };
    database.check_belongs(journal, false)?;

    Ok(match database.check_no_obstacle() {
        Ok(()) => complete(&mut database, journal, &statement),
        Err(error) => Err(unfinished(&error, journal, &advice)),
    })
}

fn parse(request: &Request) -> Result<CorrectionStatement, StatementError> {
    let mut statement = parse_correction(&request.statement)?;
    remove_database(&mut statement, &request.database)?;
    Ok(statement)
}

/// Sends the remaining steps of the latest run, and reports its result.
fn complete(
    database: &mut Database,
    journal: &mut Journal,
    statement: &CorrectionStatement,
) -> Ending {
    let advice = undo_command(&database.connection, journal);
    let policies = database.live_policies(&journal.extent);
    run_passes(&mut database.node, journal, &policies)
        .map_err(|error| unfinished(&error, journal, &advice))?;

    let is_undo = journal.current() > 0;
    let tally = journal.runs[journal.current()].tally;
    print_lines(&report::result(tally, is_undo, &advice));
    let skipped = skipped_points(journal, SHOWN_SKIPPED_POINTS)
        .map_err(|error| unfinished(&error, journal, &advice))?;
    print_lines(&report::skipped(&skipped, tally.skipped));
    print_next_steps(database, journal, statement);

    // This comes last, so that a command that is killed before its output can still be repeated.
    journal
        .finish_run()
        .map_err(|error| unfinished(&error, journal, &advice))?;
    if tally.skipped == 0 {
        return Ok(());
    }

    let next_step = if is_undo {
        "If a later correction has changed them, undo that one, and repeat this command"
    } else {
        "All other points are corrected, so check only the skipped ones, and correct them with a condition on their times"
    };
    Err(PartialFailure(format!(
        "skipped {}, because somebody has changed their values meanwhile; a skipped point that was to move may have \
         both names. {next_step}",
        format_count(tally.skipped, "point")
    )))
}

fn print_next_steps(database: &mut Database, journal: &Journal, statement: &CorrectionStatement) {
    let effects = Effects {
        database: &database.name,
        description: &database.description,
        statement,
        extent: &journal.extent,
        removes: journal.passes(journal.current()).contains(&Pass::Remove),
        is_undo: journal.current() > 0,
    };

    let purge = purge_command(&database.connection, &database.name);
    for tag in effects.hidden_tags() {
        print_lines(&[report::hidden_tag(tag, &purge)]);
    }

    let emptied = effects
        .cleared_fields()
        .into_iter()
        .take(CHECKED_FIELDS)
        // The correction is complete, so a query that fails only costs the note.
        .map_while(|field| Some((database.node.has_values(&field).ok()?, field)))
        .find(|(has_values, _)| !has_values);
    if let Some((_, field)) = emptied {
        print_lines(&[report::emptied_field(field.name, field.measurement, &purge)]);
    }
    print_lines(&roll_ups::advise(&effects));
}

fn unfinished(error: &CorrectError, journal: &Journal, undo_command: &str) -> PartialFailure {
    let advice = if journal.current() > 0 {
        "The undo is unfinished, and nothing is lost. Repeat the command.".to_string()
    } else {
        format!(
            "The correction is unfinished, and nothing is lost. Repeat the command, or run `{undo_command}`."
        )
    };
    PartialFailure(format!(
        "{}\n{}",
        escape_line(&error.to_string()),
        escape_line(&advice)
    ))
}

/// The connection to the node of a file. A connection looks up saved credentials by its own address, so those of the
/// default node do not follow to another one.
fn connection_for(
    command: &CorrectCommand,
    address: &Address,
    journal: &Journal,
) -> Result<Connection> {
    if command.is_node_named == Some(true) || node_address(&command.connection) == *address {
        return Ok(command.connection.clone());
    }

    let url = parse_database_url(&address.url).map_err(|_| journal.error(FileError::Foreign))?;
    warn(&format!("note: using the node {url}, which the file names"));
    Ok(command
        .connection
        .clone()
        .with_url(url)
        .with_unix_socket(address.unix_socket.clone()))
}
