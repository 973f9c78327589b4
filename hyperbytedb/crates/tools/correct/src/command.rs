//! The options of `hyperbytedb correct`, and the course of a preview, a correction and an undo.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use chrono::Utc;
use clap::Args;
use client::connection::Connection;
use client::output::{
    CommandError, PartialFailure, escape_line, format_count, report_outcome, shell_quote, warn,
};
use client::server_url::parse_database_url;
use correction_protocol::DatabaseDescription;
use influxql::{parse_correction, quote_ident};

use crate::batch::{Batch, Pass, Policy};
use crate::error::{CorrectError, FileError, Result, StatementError};
use crate::journal::{Address, Header, Journal, Request, Tally};
use crate::node::Node;
use crate::passes::{LivePolicy, run_passes, skipped_points};
use crate::plan::{Extent, Summary, plan};
use crate::point::shorten;
use crate::report::{self, print_lines};
use crate::roll_ups::backfills;
use crate::statement::{OnConflict, bind};

const SHOWN_SKIPPED_POINTS: usize = 20;

const EXAMPLES: &str = "Examples of statements:
  DELETE FROM temp WHERE value = 85
  UPDATE pv SET power = NULL WHERE time >= '2026-03-01'
  UPDATE /.*/ SET entity_id = 'hall' WHERE entity_id = 'temp_1'
  UPDATE W SET _name = 'kW', value = value / 1000
  UPDATE fan SET rpm::field = speed, speed = NULL

The exit status is 3 if the command is unfinished, or has skipped a point because a client has changed it.
docs/corrections.md has the rules.";

/// Remove, change or rename stored values, with a preview and an undo.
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

#[must_use]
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

/// A database on a node that has answered.
struct Database {
    name: String,
    connection: Connection,
    node: Node,
    description: DatabaseDescription,
    /// Whether it is a copy of the database that a file belongs to, so that its policies have other ids.
    is_copy: bool,
}

impl Database {
    fn connect(connection: &Connection, name: &str) -> Result<Self> {
        connection.announce_node();

        let mut node = Node::new(connection, name)?;
        Ok(Self {
            name: name.to_string(),
            connection: connection.clone(),
            description: node.describe()?,
            node,
            is_copy: false,
        })
    }

    fn live_policies(&self, extent: &Extent) -> Vec<LivePolicy> {
        let find_live = |planned: &Policy| {
            let present = self.description.policies.iter().find(|present| {
                present.name == planned.name && (self.is_copy || present.id == planned.id)
            })?;
            Some(LivePolicy {
                planned: planned.clone(),
                present: Policy {
                    name: present.name.clone(),
                    id: present.id.clone(),
                },
            })
        };
        extent.policies.iter().filter_map(find_live).collect()
    }

    fn has_planned_measurement(&self, extent: &Extent) -> bool {
        self.description.policies.iter().any(|policy| {
            let planned = extent.tables.get(&policy.name);
            policy
                .tables
                .iter()
                .any(|table| planned.is_some_and(|tables| tables.contains_key(&table.measurement)))
        })
    }

    fn check_no_obstacle(&self) -> Result<()> {
        match &self.description.obstacle {
            Some(obstacle) => Err(CorrectError::Obstacle(obstacle.clone())),
            None => Ok(()),
        }
    }

    fn check_room(&self, summary: &Summary) -> Result<()> {
        if summary.tombstones.fits_into(self.description.spare) {
            Ok(())
        } else {
            Err(CorrectError::NoRoom)
        }
    }

    /// Refuses a file of another node, or of a database that has been dropped and created again.
    ///
    /// `restore --database` creates a database again too, and only the user knows that. `may_be_copy` says that the user
    /// has named the database for an undo.
    fn check_belongs(&mut self, journal: &Journal, may_be_copy: bool) -> Result<()> {
        let extent = &journal.extent;
        if extent.policies.is_empty() || !self.live_policies(extent).is_empty() {
            return Ok(());
        }
        if may_be_copy && self.has_planned_measurement(extent) {
            self.is_copy = true;
            return Ok(());
        }

        Err(journal.error(FileError::OtherDatabase {
            database: quote_ident(&self.name),
            url: self.connection.redacted_url(),
        }))
    }

    /// The node would refuse every step that names such a measurement.
    fn check_no_old_name(&self, extent: &Extent) -> Result<()> {
        for measurement in extent.tables.values().flat_map(BTreeMap::keys) {
            if let Some(new_name) = self.description.old_names.get(measurement) {
                return Err(CorrectError::OldName {
                    old: quote_ident(measurement),
                    new: quote_ident(new_name),
                });
            }
        }
        Ok(())
    }

    /// Plans the correction, and prints the preview.
    fn plan(
        &mut self,
        request: &Request,
        on_batch: &mut dyn FnMut(&Batch) -> Result<()>,
    ) -> Result<Summary> {
        let statement = parse_correction(&request.statement).map_err(StatementError::from)?;
        let now = Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX);
        let rules = bind(&statement, &self.description, request.on_conflict, now)?;
        let summary = plan(&mut self.node, &rules, request.on_conflict, on_batch)?;
        self.check_no_old_name(&summary.extent)?;

        let mut passes = Vec::new();
        if summary.points > 0 {
            passes.push(Pass::Write);
        }
        if summary.tombstones.tombstones > 0 {
            passes.push(Pass::Remove);
        }
        print_lines(&report::preview(
            &summary,
            statement.assignments.is_empty(),
            request.on_conflict,
        ));
        print_lines(&report::consequences(
            &self.description,
            &summary.extent,
            &passes,
        ));
        Ok(summary)
    }
}

fn preview(connection: &Connection, request: &Request) -> Result<()> {
    let mut database = Database::connect(connection, &request.database)?;
    let summary = database.plan(request, &mut |_| Ok(()))?;

    let mut lines = report::roll_ups(backfills(
        &database.description,
        &database.name,
        &summary.extent,
    ));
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
            Ok(mut database) => Ok(complete(&mut database, &mut journal)),
            Err(error) => {
                journal.discard();
                Err(error)
            }
        };
    };

    if header.request != request {
        let other = format!(
            "{} on {}",
            shorten(&header.request.statement),
            header.request.database
        );
        return Err(journal.error(FileError::OtherCorrection(other)));
    }
    if journal.current() > 0 {
        return Err(journal.error(FileError::UndoBegun));
    }
    if journal.runs[0].is_finished {
        return Err(journal.error(FileError::Finished));
    }

    let connection = connection_for(command, &header.address, &journal)?;
    resume(&connection, &request.database, false, &mut journal)
}

fn plan_into(journal: &mut Journal, connection: &Connection, request: Request) -> Result<Database> {
    journal.begin_plan(Header {
        request: request.clone(),
        address: node_address(connection),
    })?;

    let mut database = Database::connect(connection, &request.database)?;
    database.check_no_obstacle()?;
    let summary = database.plan(&request, &mut |batch| journal.add_batch(batch))?;
    database.check_room(&summary)?;

    journal.end_plan(summary.extent)?;
    Ok(database)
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

    let connection = connection_for(command, &header.address, &journal)?;
    let name = command.db.as_ref().unwrap_or(&header.request.database);
    let may_be_copy = command.db.is_some();
    if journal.current() > 0 {
        let last_undo = &journal.runs[journal.current()];
        if !last_undo.is_finished {
            return resume(&connection, name, may_be_copy, &mut journal);
        }
        if last_undo.tally.skipped == 0 {
            return Err(journal.error(FileError::Undone));
        }
    }

    let mut database = Database::connect(&connection, name)?;
    database.check_belongs(&journal, may_be_copy)?;
    database.check_no_obstacle()?;

    let passes: Vec<Pass> = journal.steps(1).iter().map(|step| step.pass).collect();
    print_lines(&report::consequences(
        &database.description,
        &journal.extent,
        &passes,
    ));
    journal.begin_undo()?;
    Ok(complete(&mut database, &mut journal))
}

/// Goes on with the run that an earlier command has left unfinished.
fn resume(
    connection: &Connection,
    name: &str,
    may_be_copy: bool,
    journal: &mut Journal,
) -> Result<Ending> {
    let advice = undo_command(connection, journal);
    let mut database = match Database::connect(connection, name) {
        Ok(database) => database,
        Err(error) => return Ok(Err(unfinished(&error, journal, &advice))),
    };
    database.check_belongs(journal, may_be_copy)?;

    Ok(match database.check_no_obstacle() {
        Ok(()) => complete(&mut database, journal),
        Err(error) => Err(unfinished(&error, journal, &advice)),
    })
}

/// Sends the remaining steps of the latest run, and reports its result.
fn complete(database: &mut Database, journal: &mut Journal) -> Ending {
    let advice = undo_command(&database.connection, journal);
    let policies = database.live_policies(&journal.extent);
    run_passes(&mut database.node, journal, &policies)
        .map_err(|error| unfinished(&error, journal, &advice))?;

    let is_undo = journal.current() > 0;
    let tally = journal.runs[journal.current()].tally;
    print_lines(&result_lines(tally, is_undo, &advice));
    let skipped = skipped_points(journal, SHOWN_SKIPPED_POINTS)
        .map_err(|error| unfinished(&error, journal, &advice))?;
    print_lines(&report::skipped(&skipped, tally.skipped));
    print_lines(&report::roll_ups(backfills(
        &database.description,
        &database.name,
        &journal.extent,
    )));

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

fn result_lines(tally: Tally, is_undo: bool, undo_command: &str) -> Vec<String> {
    let points = format_count(tally.completed, "point");
    let mut lines = vec![if is_undo {
        format!("Restored {points}.")
    } else {
        format!("Corrected {points}. To restore the old values, run `{undo_command}`.")
    }];

    if tally.expired > 0 {
        lines.push(format!(
            "Points that were left out, because they have expired or their retention policy is gone: {}",
            tally.expired
        ));
    }
    lines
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

/// The command that undoes a correction from any directory.
fn undo_command(connection: &Connection, journal: &Journal) -> String {
    let path = absolute(journal.path()).to_string_lossy().into_owned();
    let mut words = vec!["--undo".to_string(), path];

    let saved_address = journal.header.as_ref().map(|header| &header.address);
    if saved_address != Some(&node_address(connection)) {
        words.push(format!("--url={}", connection.redacted_url()));
    }
    words.extend(connection.with_absolute_paths().login_arguments());

    let quoted: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
    format!("hyperbytedb correct {}", quoted.join(" "))
}

/// Without a current directory, the path as it was given is the best there is.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf())
}

fn node_address(connection: &Connection) -> Address {
    Address {
        url: connection.redacted_url(),
        unix_socket: connection.unix_socket().map(absolute),
    }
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
