//! Turns options back into arguments: to print the next command of a migration, and to repeat the last run.

use std::path::Path;

use chrono::{DateTime, SecondsFormat};
use clap::{Args, FromArgMatches, ValueEnum};
use client::output::{CommandError, print, shell_quote};
use migration_protocol::MigrationStatus;

use super::removal::RemovalOptions;
use super::source::MigrationSource;
use super::state::{Endpoints, MigrationReport};
use super::{MigrationArgs, SchemaPart};

/// The directories of the manual's example, for commands whose source is not known yet.
const BACKUP_DIRECTORY: &str = "/backup";
const DATA_DIRECTORY: &str = "/var/lib/influxdb";

/// Joins the value to the name, because it may begin with a dash.
pub fn option(name: &str, value: &str) -> String {
    format!("--{name}={value}")
}

pub fn path_option(name: &str, path: &Path) -> String {
    let absolute = std::path::absolute(path);
    option(name, &absolute.as_deref().unwrap_or(path).to_string_lossy())
}

impl MigrationArgs {
    /// The arguments for the source and the selection.
    pub fn arguments(&self) -> Vec<String> {
        [self.source.arguments(), self.selection_arguments()].concat()
    }

    fn selection_arguments(&self) -> Vec<String> {
        let parts = self.skip.iter().filter_map(ValueEnum::to_possible_value);
        let mut arguments = self.selection.arguments();
        arguments.extend(parts.map(|part| option("skip", part.get_name())));
        arguments
    }

    /// The source and the selection of the run in a state file, with the users if any run has included them.
    pub fn of_last_run(
        report: &MigrationReport,
        endpoints: &Endpoints,
        status: &MigrationStatus,
    ) -> Result<Self, CommandError> {
        let mut arguments = endpoints.arguments.clone();
        if arguments.is_empty() {
            arguments = infer_arguments(report, endpoints, status);
        }
        let parser = Self::augment_args(clap::Command::new("migrate").no_binary_name(true));
        let mut args = Self::from_arg_matches(&parser.try_get_matches_from(arguments)?)?;
        args.skip
            .retain(|part| *part != SchemaPart::Users || !status.includes_users);
        args.selection.forbids_removals = true;
        Ok(args)
    }

    fn print_command(&self, subcommand: &str, source: Vec<String>) {
        let node = self.target.connection();
        let target = vec![option("to", &node.redacted_url())];
        let words = [
            source,
            target,
            node.login_arguments(),
            self.selection_arguments(),
        ]
        .concat();
        let words: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
        print(&format!(
            "    hyperbytedb migrate {subcommand} {}\n",
            words.join(" ")
        ));
    }
}

/// Older state files lack the options of a run. Selects only what that run is known to have included.
fn infer_arguments(
    report: &MigrationReport,
    endpoints: &Endpoints,
    status: &MigrationStatus,
) -> Vec<String> {
    let mut arguments = vec![
        option("from", &endpoints.from),
        option("skip", "users,subscriptions"),
    ];
    arguments.extend(report.postponed.is_empty().then(|| option("skip", "cqs")));
    let runs = status
        .linked_databases()
        .filter_map(|(_, _, database)| database.run);
    let last_run = runs.max_by_key(|run| run.version);
    let last_version = last_run.map(|run| run.version);
    for (source, target, database) in status.linked_databases() {
        if database.run.map(|run| run.version) == last_version {
            let renamed = format!("{source}:{target}");
            arguments.push(option(
                "db",
                if source == target { source } else { &renamed },
            ));
        }
    }
    let policy = report.policies.first().map(|first| &first.policy);
    let policy = policy.filter(|name| {
        last_run.is_some_and(|run| run.is_partial)
            && report.policies.iter().all(|other| other.policy == **name)
    });
    arguments.extend(policy.map(|name| option("rp", name)));
    for (name, time_ns) in [("start", endpoints.start), ("end", endpoints.end)] {
        let time = time_ns.map(DateTime::from_timestamp_nanos);
        arguments.extend(
            time.map(|time| option(name, &time.to_rfc3339_opts(SecondsFormat::AutoSi, true))),
        );
    }
    arguments
}

/// Prints the step after `shadow subscribe`.
pub fn print_backup_and_run_commands(args: &MigrationArgs) {
    print(&format!(
        "next, copy the earlier data from a backup:\n    influxd backup -portable {BACKUP_DIRECTORY}\n"
    ));
    args.print_command("run", vec![option("from", BACKUP_DIRECTORY)]);
}

/// Prints the step after `migrate plan`.
pub fn print_run_command(args: &MigrationArgs, source: &MigrationSource) {
    print("next, copy the data:\n");
    let mut arguments = args.source.arguments();
    if let MigrationSource::Server(server) = source {
        arguments.extend(server.user().map(|user| option("from-user", &user)));
    }
    args.print_command("run", arguments);
}

/// Prints the step after `migrate run`.
pub fn print_finish_command(
    args: &MigrationArgs,
    removal: &RemovalOptions,
    source: &MigrationSource,
    status: &MigrationStatus,
) {
    let mut next = args.clone();
    next.skip.retain(|part| match part {
        // A running server cannot provide users, so skipping them was no choice.
        SchemaPart::Users => !status.includes_users && args.source.connection().is_none(),
        SchemaPart::Cqs => status
            .linked_databases()
            .all(|(_, _, database)| database.queries.is_empty()),
        SchemaPart::Subscriptions | SchemaPart::Tasks | SchemaPart::Dashboards => true,
    });
    let mut from = if source.is_directory() {
        args.source.arguments()
    } else {
        vec![option("from", DATA_DIRECTORY)]
    };
    from.extend(removal.argument());

    // The tasks of 2.x move only with `finish`, and would miss what clients write to the node before that.
    print(if source.v2().is_some() {
        "next, stop InfluxDB, finish from the directory with its influxd.bolt, and only then move the clients:\n"
    } else {
        "next, move the clients, stop InfluxDB, and finish from its own data directory:\n"
    });
    next.print_command("finish", from);
}
