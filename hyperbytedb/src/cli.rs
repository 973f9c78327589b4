//! Parses and dispatches the command line of `hyperbytedb`. The commands themselves are in the crates [`commands`],
//! [`correct`], [`import`], [`migrate`] and [`takeover`].

mod aliases;
mod config_source;
mod defaults;
mod help;
mod same_node;
mod serve;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use client::output::{
    CommandError, EXIT_MISCONFIGURED, check_output, fail, print, print_json, report_outcome,
    shell_quote,
};
use commands::compact::CompactCommand;
use commands::influxd::RunMode;
use commands::inspect::InspectCommand;
use commands::{
    backup, check, cluster, compact, convert, demo, doctor, export, files, health, influx, influxd,
    inspect, login, manual, password, query, repair, restore,
};
use config::Config;
use daemon::private_files::set_private_umask;
use http_server::layers::VERSION;
use observability::secrets::redact_url;

use self::aliases::InfluxProgram;
use self::serve::{serve, serve_from_environment};
use crate::app::preflight;

const SERVE_HELP: &str = "The port and the directories are settings, not flags. Put them in the file of --config, or set \
    HYPERBYTEDB__SERVER__PORT (default: 8086) and HYPERBYTEDB__STORAGE__DATA_DIR, HYPERBYTEDB__STORAGE__WAL_DIR and \
    HYPERBYTEDB__STORAGE__META_DIR (default: below ./data).";

/// A time-series database that replaces InfluxDB 1.x and 2.x, and answers InfluxQL, Flux and SQL.
#[derive(Debug, Parser)]
#[command(name = "hyperbytedb", version)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// Configuration file in TOML format (default: built-in settings)
    #[arg(long, short, global = true)]
    config: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the database (default command)
    #[command(after_help = SERVE_HELP)]
    Serve,
    /// Check, print or convert a configuration
    Config {
        #[command(subcommand)]
        subcommand: ConfigCommand,
    },
    Compact(CompactCommand),
    Inspect(InspectCommand),
    Backup(backup::BackupCommand),
    Restore(restore::RestoreCommand),
    Recover(restore::RecoverCommand),
    Repair(repair::RepairCommand),
    ResetPassword(password::ResetPasswordCommand),
    Login(login::LoginCommand),
    /// Remove the address and the credentials that `login` has saved
    Logout,
    Token(commands::token::TokenCommand),
    Health(health::HealthCommand),
    Clients(commands::clients::ClientsCommand),
    Query(query::QueryCommand),
    Sql(commands::sql::SqlCommand),
    Export(export::ExportCommand),
    Files(files::FilesCommand),
    Import(import::ImportCommand),
    Write(import::WriteCommand),
    Correct(correct::CorrectCommand),
    TakeOver(takeover::TakeOverCommand),
    Migrate(migrate::MigrateCommand),
    MigrateVolume(takeover::MigrateVolumeCommand),
    Shadow(migrate::ShadowCommand),
    Doctor(doctor::DoctorCommand),
    Demo(demo::DemoCommand),
    Cluster(cluster::ClusterCommand),
    /// Print a shell completion script
    Completions {
        /// Shell to complete commands in
        shell: Shell,
    },
    /// Write man pages to a directory
    Man {
        /// Directory to write to, created if needed
        directory: PathBuf,
    },
    /// Print the version
    Version {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, Clone, Subcommand)]
enum ConfigCommand {
    /// Check the settings, directories, certificates and the S3 bucket, and report all errors
    Check {
        /// Skip checks that need the network
        #[arg(long)]
        offline: bool,
    },
    /// Print the configuration in effect, with its secrets masked
    Show {
        /// Print only settings that differ from the defaults
        #[arg(long)]
        changed: bool,
    },
    /// Convert an `influxdb.conf`.
    ///
    /// Settings in it that HyperbyteDB cannot provide are listed, and the exit status is then 3.
    Convert {
        /// File to convert (`-` for standard input)
        file: PathBuf,
        /// File to write to (default: standard output)
        #[arg(long, short)]
        out: Option<PathBuf>,
    },
}

/// Parses the arguments, and completes them with [`defaults`].
fn parse() -> Result<Arguments, CommandError> {
    let matches = help::with_grouped_help(Arguments::command()).try_get_matches();
    let matches = matches.unwrap_or_else(|error| exit_with(&redact_secrets(error)));
    check_restore_target(&matches).unwrap_or_else(|error| error.exit());
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let (Some(url), Some(file)) = (defaults::node_from_environment(&matches), &arguments.config)
    {
        same_node::check(url, file).unwrap_or_else(|error| error.exit());
    }
    let defaults = defaults::find(&matches, arguments.config.as_deref())?;
    if defaults.is_empty() {
        return Ok(arguments);
    }
    let matches = defaults::apply(Arguments::command(), &defaults).get_matches();
    Ok(Arguments::from_arg_matches(&matches).unwrap_or(arguments))
}

/// Like [`clap::Error::exit`], which would succeed although the help or the version was not written.
fn exit_with(error: &clap::Error) -> ! {
    match error.print() {
        Err(cause) if !error.use_stderr() && cause.kind() != std::io::ErrorKind::BrokenPipe => {
            let _failed = fail(&format!("the output could not be written: {cause}"));
            std::process::exit(1)
        }
        _ => std::process::exit(error.exit_code()),
    }
}

/// Rejects connection options if `restore` writes to local directories. Clap's `requires` does not fit, because it
/// would also reject the environment variable `HYPERBYTEDB_URL`, which is often set for other commands.
fn check_restore_target(matches: &ArgMatches) -> Result<(), clap::Error> {
    let restore = matches.subcommand_matches("restore");
    let Some(restore) = restore.filter(|restore| !restore::contacts_node(restore)) else {
        return Ok(());
    };
    let mut options = ["url", "user", "password_file", "unix_socket", "ca"].into_iter();
    let explicit_option =
        options.find(|id| restore.value_source(id) == Some(ValueSource::CommandLine));
    explicit_option.map_or(Ok(()), |id| {
        let message = format!(
            "--{} needs --db or --merge: without them, restore writes to the directories in --config and does not contact a node\n",
            id.replace('_', "-")
        );
        Err(clap::Error::raw(clap::error::ErrorKind::MissingRequiredArgument, message))
    })
}

/// Redacts credentials in the arguments and environment variables that a parse error quotes.
fn redact_secrets(mut error: clap::Error) -> clap::Error {
    for kind in [
        ContextKind::InvalidValue,
        ContextKind::InvalidArg,
        ContextKind::InvalidSubcommand,
    ] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            error.insert(kind, ContextValue::String(redact_url(text)));
        }
    }
    error
}

/// Runs the command given on the command line.
pub fn run() -> ExitCode {
    if let Err(error) = takeover::end_with_parent() {
        return fail(&error);
    }
    client::login::enable();

    let command_line: Vec<_> = std::env::args_os().collect();
    let status = match InfluxProgram::detect(&command_line) {
        Some((InfluxProgram::Client, arguments)) => influx::run(arguments, VERSION),
        Some((InfluxProgram::Server, arguments)) => {
            influxd::run(arguments, VERSION, serve_from_environment)
        }
        None => run_subcommand(),
    };
    check_output(status)
}

fn run_subcommand() -> ExitCode {
    let arguments = match parse() {
        Ok(arguments) => arguments,
        Err(error) => return report_outcome(Err(error)),
    };

    // These two commands keep the default umask, because other users must be able to read what they write: manual
    // pages, and a configuration file for the account that runs the service.
    if !matches!(
        arguments.command,
        Some(Command::Man { .. } | Command::Config { .. })
    ) {
        set_private_umask();
    }
    if !matches!(arguments.command, None | Some(Command::Serve)) {
        // Only the server is ever idle, so other commands keep huge pages on.
        services::huge_pages::resume_huge_pages();
    }

    let config = arguments.config.as_deref();
    name_in_advice(config);
    match &arguments.command {
        Some(Command::Version { json }) => {
            print_version(*json);
            return ExitCode::SUCCESS;
        }
        Some(Command::Config {
            subcommand: ConfigCommand::Convert { file, out },
        }) => return convert::run(file, out.as_deref()),
        Some(Command::Login(command)) => return login::run(command, config),
        Some(Command::Logout) => return login::run_logout(),
        Some(Command::Token(token)) => return commands::token::run(token),
        Some(Command::Clients(command)) => return commands::clients::run(command),
        Some(Command::Compact(compact)) => return compact::run(compact),
        Some(Command::Backup(command)) => return backup::run(command, config),
        Some(Command::Query(query)) => return query::run(query),
        Some(Command::Sql(command)) => return commands::sql::run(command),
        Some(Command::Export(export)) => return export::run(export, config),
        Some(Command::Files(files)) => return files::run(files),
        Some(Command::Import(import)) => return import::run(import),
        Some(Command::Write(command)) => return import::run(&command.clone().into()),
        Some(Command::Correct(command)) => return correct::run(command),
        Some(Command::Migrate(migrate)) => return migrate::run(migrate),
        Some(Command::TakeOver(command)) => return command.run(config, preflight::NODE_CHECKS),
        Some(Command::Shadow(shadow)) => return migrate::run_shadow(shadow),
        Some(Command::Doctor(doctor)) => return doctor::run(doctor),
        Some(Command::Demo(demo)) => return demo::run(demo),
        Some(Command::Completions { shell }) => {
            return manual::print_completions(*shell, Arguments::command());
        }
        Some(Command::Man { directory }) => {
            return manual::write_man_pages(
                directory,
                Arguments::command().after_help(help::NOTES),
            );
        }
        Some(Command::Cluster(command)) => {
            return report_outcome(cluster::run(command));
        }
        _ => {}
    }

    let loaded = match config::load_with_warnings(config) {
        Ok(loaded) => loaded,
        Err(error) => return report_outcome(Err(error)),
    };
    let config = &loaded.config;

    match arguments.command {
        Some(Command::Config { subcommand }) => match subcommand {
            ConfigCommand::Check { offline } => {
                config_source::name_files(&loaded);
                check_config(config, &loaded.warnings, offline)
            }
            ConfigCommand::Show { changed: true } => print_toml(config.masked().changed_to_toml()),
            _ => print_toml(config.masked().to_toml()),
        },
        Some(Command::MigrateVolume(command)) => command.run(config),
        Some(Command::Health(health)) => health::run(&health, config, arguments.config.as_deref()),
        Some(Command::Inspect(inspect)) => inspect::run(&inspect, config),
        Some(Command::Restore(restore)) => {
            if restore.fills_directories() {
                config_source::advise_packaged_file(&loaded);
            }
            restore::run(&restore, config)
        }
        Some(Command::Recover(recover)) => {
            config_source::advise_packaged_file(&loaded);
            restore::run_recover(&recover, config)
        }
        Some(Command::Repair(command)) => repair::run(&command, config),
        Some(Command::ResetPassword(command)) => {
            password::run_reset(&command, config, auth::hash_password)
        }
        _ => serve(loaded, arguments.config.as_deref(), RunMode::Serve),
    }
}

fn check_config(config: &Config, warnings: &[String], is_offline: bool) -> ExitCode {
    let mut warnings = warnings.to_vec();
    if !is_offline {
        warnings.extend(config.loopback_warnings());
    }
    for warning in warnings {
        print(&format!("note: {warning}\n"));
    }

    let mut problems = check::find_problems(config, is_offline);
    problems.extend(preflight::find_problems(config));
    if !problems.is_empty() {
        let _failed = fail(&problems.join("\n"));
        return ExitCode::from(EXIT_MISCONFIGURED);
    }

    print("the configuration is valid\n");
    ExitCode::SUCCESS
}

/// Makes the commands that messages advise work on the same node, from any directory.
fn name_in_advice(config_file: Option<&Path>) {
    let Some(config_file) = config_file else {
        return;
    };

    // Without a current directory, the path as it was given is the best there is.
    let file = std::path::absolute(config_file).unwrap_or_else(|_| config_file.to_path_buf());
    storage::advise_config_file(&shell_quote(&file.to_string_lossy()));
}

fn print_version(json: bool) {
    if !json {
        return print(&format!("hyperbytedb {}\n", env!("CARGO_PKG_VERSION")));
    }
    // Only `scripts/dist` sets the commit hash. If every build embedded it, each new commit would force a rebuild.
    print_json(&serde_json::json!({
        "version": env!("CARGO_PKG_VERSION"),
        "commit": option_env!("HYPERBYTEDB_COMMIT").filter(|commit| !commit.is_empty()),
        "formats": storage::FormatVersions::LATEST,
    }));
}

fn print_toml(toml: Result<String, impl std::error::Error>) -> ExitCode {
    match toml {
        Ok(text) => {
            print(&text);
            ExitCode::SUCCESS
        }
        Err(error) => fail(&format!("cannot show the configuration: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_hides_environment_variable_values() {
        for (command, option) in all_options() {
            let is_hidden = option.get_env().is_none() || option.is_hide_env_values_set();
            assert!(is_hidden, "{command} --{}", option.get_id());
        }
    }

    /// Every option of every command, each with the full name of its command.
    fn all_options() -> Vec<(String, clap::Arg)> {
        let mut root = Arguments::command();
        root.build();
        let mut commands = vec![(String::new(), root)];
        let mut options = Vec::new();
        while let Some((parent, command)) = commands.pop() {
            let path = format!("{parent} {}", command.get_name());
            let arguments = command.get_arguments();
            options.extend(arguments.map(|option| (path.clone(), option.clone())));
            let children = command.get_subcommands();
            commands.extend(children.map(|child| (path.clone(), child.clone())));
        }
        options
    }

    #[test]
    fn database_and_policy_options_have_both_spellings() {
        let groups = [
            (["db", "database"], ["databases", "database-name"]),
            (["rp", "retention-policy"], ["retention", "policy"]),
        ];
        for (required, synonyms) in groups {
            let mut checked = 0;
            for (command, option) in all_options() {
                let mut names = option.get_all_aliases().unwrap_or_default();
                names.extend(option.get_long());
                let is_related = |name: &&str| required.contains(name) || synonyms.contains(name);
                if names.iter().any(is_related) {
                    let has_both = required.iter().all(|name| names.contains(name));
                    assert!(has_both, "{command}: {names:?} lacks one of {required:?}");
                    checked += 1;
                }
            }
            assert!(checked > 5, "only {checked} commands have {required:?}");
        }
    }

    #[test]
    fn every_url_option_accepts_host_and_port() {
        let mut checked = 0;
        for (command, option) in all_options() {
            let parser = option.get_value_parser().clone();
            if parser.type_id() != std::any::TypeId::of::<url::Url>() {
                assert_ne!(option.get_long(), Some("url"), "{command}");
                continue;
            }
            let probe = clap::Command::new("probe").arg(clap::Arg::new("url").value_parser(parser));
            for address in ["db1:9000", "[::1]:9000"] {
                let matches = probe.clone().try_get_matches_from(["probe", address]);
                let url = matches
                    .ok()
                    .and_then(|mut matches| matches.remove_one::<url::Url>("url"));
                let expected = format!("http://{address}/");
                assert_eq!(url.map(String::from), Some(expected), "{command} {option}");
            }
            checked += 1;
        }
        assert!(checked > 20, "only {checked} options take a URL");
    }

    /// The contributor's shell may have set `HYPERBYTEDB_URL`.
    fn without_variables(command: clap::Command) -> clap::Command {
        command
            .mut_args(|argument| argument.env(None))
            .mut_subcommands(without_variables)
    }

    #[test]
    fn config_file_supplies_the_url_unless_given_and_always_the_certificate() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "[server]\nport = 1\ntls_enabled = true\ntls_cert_path = 'own.pem'\ntls_key_path = 'own.key'";
        std::fs::write(file.path(), text).unwrap();
        let local = [("url", "https://127.0.0.1:1"), ("ca", "own.pem")];
        let other = [("configured_certificate", "own.pem")];
        let cases: [(&str, &[(&str, &str)]); 6] = [
            ("query", &local),
            ("cluster status", &local),
            ("query --url https://other:1", &other),
            ("cluster status --url https://other:1", &other),
            ("cluster --url https://other:1 status", &other),
            ("serve", &[]),
        ];
        for (line, expected) in cases {
            let words = || std::iter::once("hyperbytedb").chain(line.split(' '));
            let command = || without_variables(Arguments::command());
            let matches = command().get_matches_from(words());
            let found = defaults::find(&matches, Some(file.path())).unwrap();
            assert_eq!(found.len(), expected.len(), "{line}");
            let matches = defaults::apply(command(), &found).get_matches_from(words());
            let (_, command) = matches.subcommand().unwrap();
            for (id, value) in expected {
                assert_eq!(
                    command.get_raw(id).unwrap().next().unwrap(),
                    *value,
                    "{line}"
                );
            }
        }
    }
}
