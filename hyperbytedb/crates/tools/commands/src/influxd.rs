//! `influxd`: the command line of InfluxDB 1.x's server.
//!
//! The configuration is loaded from the environment, which safe code cannot change. To apply `-config FILE` or the
//! flags of 2.x, the program therefore executes itself again, with the same arguments and with their variables.

mod influxdb_backup;
mod restore;
mod target;

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs};

use client::output::{CommandError, print, report_outcome, warn};
use config::influxdb2::{self, Effect};
use config::{Config, ConfigError};
use daemon::private_files::set_private_umask;

pub(crate) use self::influxdb_backup::copy_once;
pub(crate) use self::restore::{RestoreRequest, find_own_backups, warn_of_dashboards};
use self::target::ConfigFiles;
pub(crate) use self::target::NodeTarget;
use crate::backup::{BackupCommand, BackupLayout, create_backup};
use crate::go_flags::{FlagError, FlagKind, GoFlags};
use crate::store::FileStore;

const CONFIG_PATH_VARIABLE: &str = "INFLUXDB_CONFIG_PATH";
/// These show that the node stands for InfluxDB 2.x, which ignores a leftover file of 1.x.
const V2_PATH_VARIABLES: [&str; 3] = [
    "INFLUXD_CONFIG_PATH",
    "INFLUXD_BOLT_PATH",
    "INFLUXD_ENGINE_PATH",
];

const NO_PROFILER: FlagKind = FlagKind::Unsupported("HyperbyteDB is not a Go program; use perf");
const RUN_FLAGS: [(&str, FlagKind); 5] = [
    ("config", FlagKind::Value),
    ("pidfile", FlagKind::Value),
    (
        "hostname",
        FlagKind::Unsupported("InfluxDB ignores it too; remove it"),
    ),
    ("cpuprofile", NO_PROFILER),
    ("memprofile", NO_PROFILER),
];

/// The flags of both `backup` and `restore`.
const TRANSFER_FLAGS: [(&str, FlagKind); 5] = [
    ("portable", FlagKind::Switch),
    ("host", FlagKind::Value),
    ("config", FlagKind::Value),
    ("db", FlagKind::Value),
    ("database", FlagKind::Alias("db")),
];
/// The flags that let InfluxDB leave something out. Refusing them would leave a nightly job without any backup.
const BACKUP_FLAGS: [(&str, FlagKind); 7] = [
    ("rp", FlagKind::Value),
    ("retention", FlagKind::Alias("rp")),
    ("shard", FlagKind::Value),
    ("since", FlagKind::Value),
    ("start", FlagKind::Value),
    ("end", FlagKind::Value),
    ("skip-errors", FlagKind::Switch),
];
const WHOLE_DATABASES: FlagKind = FlagKind::Unsupported(
    "a restore covers whole databases; `hyperbytedb migrate run` can select a part of a backup of InfluxDB",
);
const OFFLINE: FlagKind = FlagKind::Unsupported(
    "use -portable to restore to a running node, or `hyperbytedb restore` for a stopped one",
);
const RESTORE_FLAGS: [(&str, FlagKind); 9] = [
    ("online", FlagKind::Switch),
    ("missing-shards-are-empty", FlagKind::Switch),
    ("rp", WHOLE_DATABASES),
    ("retention", WHOLE_DATABASES),
    ("shard", WHOLE_DATABASES),
    ("newdb", FlagKind::Value),
    (
        "newrp",
        FlagKind::Unsupported("retention policies keep their names"),
    ),
    ("metadir", OFFLINE),
    ("datadir", OFFLINE),
];

const RECOVERY_ADVICE: &str = "stop the node and run `hyperbytedb reset-password USER` with its --config; with \
    that password, `hyperbytedb token create --operator --user USER` then replaces a lost token";

const USAGE: &str = "Usage of influxd, as provided by HyperbyteDB:
  influxd [run] [-config FILE] [-pidfile FILE]
        Run a node. FILE is an influxdb.conf or a node.toml (default: INFLUXDB_CONFIG_PATH, or else
        ~/.influxdb/influxdb.conf or /etc/influxdb/influxdb.conf; /dev/null stands for no file).
        Flags of 2.x are accepted for its paths, its address and TLS, or if they repeat a default.
  influxd init [-config FILE]
        Create the database and users of a new node, run its init scripts, and exit.
  influxd backup [-portable] [-db NAME] [-host HOST:8088] [-config FILE] DIRECTORY
        Back up a running node, in HyperbyteDB's format. A directory may contain many backups, each one complete.
  influxd restore -portable [-db NAME [-newdb NAME]] [-host HOST:8088] [-config FILE] DIRECTORY
        Restore databases to a running node, from a backup of HyperbyteDB or of InfluxDB.
        -missing-shards-are-empty accepts a backup of InfluxDB that lacks the archive of a shard.
  influxd config [-config FILE]
        Print the configuration in effect, in HyperbyteDB's format.
  influxd version

In the node's container, backup and restore need no password as root or as the node's user.
Otherwise they log in with INFLUX_USERNAME and INFLUX_PASSWORD, or else with
INFLUXDB_ADMIN_USER and INFLUXDB_ADMIN_PASSWORD, or else with the credentials that `hyperbytedb login` has saved for the node.
";

const CONFIG_HEADER: &str = "\
# This is HyperbyteDB's configuration, not an influxdb.conf. Use it with `hyperbytedb --config FILE`.

";

/// What a node does after its first start.
#[derive(Debug, Clone, Copy)]
pub enum RunMode {
    Serve,
    /// It exits, as InfluxDB's `/init-influxdb.sh` does.
    Initialize,
}

enum InfluxdCommand {
    Run(RunMode),
    Config,
    Version,
    Backup,
    Restore,
}

/// Runs `influxd`. `version` is the InfluxDB version that the program reports, and `serve` runs a node with
/// the configuration in the environment.
pub fn run(arguments: &[OsString], version: &str, serve: fn(RunMode) -> ExitCode) -> ExitCode {
    let (command, flags) = match parse(arguments) {
        Ok(parsed) => parsed,
        Err(error) => return error.report("influxd", USAGE),
    };
    let outcome = match command {
        InfluxdCommand::Run(mode) => run_node(&flags, || serve(mode)),
        InfluxdCommand::Config => print_config(&flags).map(|()| ExitCode::SUCCESS),
        InfluxdCommand::Version => {
            print(&format!("InfluxDB v{version} (HyperbyteDB)\n"));
            Ok(ExitCode::SUCCESS)
        }
        InfluxdCommand::Backup => back_up(&flags).map(|()| ExitCode::SUCCESS),
        InfluxdCommand::Restore => restore(&flags),
    };
    outcome.unwrap_or_else(|error| report_outcome(Err::<(), _>(error)))
}

fn parse(arguments: &[OsString]) -> Result<(InfluxdCommand, GoFlags), FlagError> {
    let (name, arguments) = match arguments.split_first() {
        Some((name, rest)) if !name.as_encoded_bytes().starts_with(b"-") => (name.to_str(), rest),
        _ => (Some("run"), arguments),
    };

    let with_directory = |specific: &[(&'static str, FlagKind)]| {
        let flags = GoFlags::parse(&[&TRANSFER_FLAGS, specific].concat(), arguments)?;
        match &flags.operands[..] {
            [directory] if !directory.is_empty() => Ok(flags),
            _ => Err(FlagError::Operands("flags, and then one directory")),
        }
    };
    let only_flags = |known| GoFlags::parse(known, arguments)?.without_operands();

    Ok(match name {
        Some("run") => (
            InfluxdCommand::Run(RunMode::Serve),
            parse_run_flags(arguments)?,
        ),
        Some("init") => (
            InfluxdCommand::Run(RunMode::Initialize),
            parse_run_flags(arguments)?,
        ),
        Some("config") => (
            InfluxdCommand::Config,
            only_flags(&[("config", FlagKind::Value)])?,
        ),
        Some("version") => (InfluxdCommand::Version, only_flags(&[])?),
        Some("backup") => (InfluxdCommand::Backup, with_directory(&BACKUP_FLAGS)?),
        Some("restore") => {
            let flags = with_directory(&RESTORE_FLAGS)?;
            if !flags.is_set("portable") && !flags.is_set("online") {
                return Err(FlagError::Operands(
                    "-portable, which restores to a running node",
                ));
            }
            flags.require("newdb", "db")?;
            (InfluxdCommand::Restore, flags)
        }
        Some("recovery") => return Err(FlagError::UnsupportedCommand("recovery", RECOVERY_ADVICE)),
        Some("help") => return Err(FlagError::Help),
        _ => {
            return Err(FlagError::Operands(
                "run, backup, restore, config, init, version or help",
            ));
        }
    })
}

/// Accepts the flags of 1.x, and those of 2.x that take effect or repeat a default.
fn parse_run_flags(arguments: &[OsString]) -> Result<GoFlags, FlagError> {
    let v2_flags = influxdb2::SETTINGS
        .iter()
        .map(|&(name, default, _)| match default {
            "false" => (name, FlagKind::Switch),
            _ => (name, FlagKind::Value),
        });
    let known: Vec<_> = RUN_FLAGS.into_iter().chain(v2_flags).collect();
    let flags = GoFlags::parse(&known, arguments)?.without_operands()?;
    let is_unmet = |name: &&str| {
        flags
            .get(name)
            .is_some_and(|value| influxdb2::is_unmet(name, value))
    };
    match influxdb2::SETTINGS
        .iter()
        .map(|(name, ..)| *name)
        .find(is_unmet)
    {
        Some(name) => Err(FlagError::Unsupported(
            name,
            "the node follows only the default of this setting; remove the flag, and see docs/reference/configuration.md",
        )),
        None => Ok(flags),
    }
}

/// Makes `path` the `influxdb.conf` of this process. Returns only if it already is, or on failure.
fn use_influxdb_config(path: Option<&Path>) -> Result<(), CommandError> {
    let Some(path) = path else {
        return Ok(());
    };
    if let Err(error) = fs::metadata(path) {
        return Err(ConfigError(vec![format!("-config: {}: {error}", path.display())]).into());
    }
    use_variables(&[(CONFIG_PATH_VARIABLE.to_string(), path.into())])
}

/// Like [`use_influxdb_config`], but falls back on the file that InfluxDB 1.x reads if nothing names one.
fn use_named_or_usual_config(named: Option<&Path>) -> Result<(), CommandError> {
    let is_set = |name: &&str| env::var_os(name).is_some_and(|value| !value.is_empty());
    if named.is_some() || is_set(&CONFIG_PATH_VARIABLE) || V2_PATH_VARIABLES.iter().any(is_set) {
        return use_influxdb_config(named);
    }

    let home = env::var_os("HOME").map(PathBuf::from);
    use_influxdb_config(config::find_usual_influxdb_file(home.as_deref()).as_deref())
}

/// Gives this process the variables that its flags stand for. Returns only if it already has them, or on failure.
fn use_variables(variables: &[(String, OsString)]) -> Result<(), CommandError> {
    let is_missing =
        |(name, value): &&(String, OsString)| env::var_os(name).as_ref() != Some(value);
    let Some((missing, _)) = variables.iter().find(is_missing) else {
        return Ok(());
    };
    let mut arguments = env::args_os();
    let error = Command::new(env::current_exe()?)
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .envs(variables.iter().cloned())
        .exec();
    Err(format!("cannot apply the flags: {error}; set {missing} instead").into())
}

fn run_node(flags: &GoFlags, serve: impl FnOnce() -> ExitCode) -> Result<ExitCode, CommandError> {
    let effective = influxdb2::SETTINGS
        .iter()
        .filter(|(.., effect)| *effect == Effect::Read);
    let variables = effective
        .filter_map(|(name, ..)| Some((influxdb2::variable_name(name), flags.get(name)?.into())));
    let replaces = (config::REPLACES_VARIABLE.to_string(), "true".into());
    use_variables(&variables.chain([replaces]).collect::<Vec<_>>())?;
    use_named_or_usual_config(flags.get("config").map(Path::new))?;

    // The file is created before the umask changes, because other users must be able to read it.
    let _pid_file = flags.get("pidfile").map(PidFile::create).transpose()?;
    set_private_umask();
    Ok(serve())
}

/// A file with the ID of this process, which is removed on drop.
struct PidFile(PathBuf);

impl PidFile {
    fn create(path: &str) -> Result<Self, String> {
        let directory = Path::new(path).parent();
        directory
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(path, std::process::id().to_string()))
            .map_err(|error| format!("-pidfile: {path}: {error}"))?;
        Ok(Self(path.into()))
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        // The next start overwrites a file that stays behind.
        let _ignored = fs::remove_file(&self.0);
    }
}

fn print_config(flags: &GoFlags) -> Result<(), CommandError> {
    let config = load_node_config(flags)?;
    print(&format!("{CONFIG_HEADER}{}", config.to_toml()?));
    Ok(())
}

/// Loads the configuration that `-config` names, or else that of the node which runs in this container or as `influxd`.
fn load_node_config(flags: &GoFlags) -> Result<Config, CommandError> {
    let files = match flags.get("config") {
        Some(path) => ConfigFiles {
            influxdb: Some(path.into()),
            native: None,
        },
        None => ConfigFiles::from_container_command(),
    };
    use_named_or_usual_config(files.influxdb.as_deref())?;
    Ok(config::load(files.native.as_deref())?)
}

fn back_up(flags: &GoFlags) -> Result<(), CommandError> {
    let node = NodeTarget::find(flags, &load_node_config(flags)?)?;
    set_private_umask();
    let directory = &flags.operands[0];
    let command = BackupCommand::new(node.connection()?, flags.get("db").map(str::to_string));
    for (name, _) in BACKUP_FLAGS.iter().filter(|(name, _)| flags.is_set(name)) {
        warn(&format!(
            "-{name} is ignored: this is a full backup, with every retention policy and all times"
        ));
    }
    let store = FileStore::Directory(directory.into());
    create_backup(&command, &store, BackupLayout::Flat)?;
    print(&format!(
        "backup complete: {directory} has HyperbyteDB's format, which InfluxDB cannot restore\n"
    ));
    Ok(())
}

fn restore(flags: &GoFlags) -> Result<ExitCode, CommandError> {
    let node = NodeTarget::find(flags, &load_node_config(flags)?)?;
    set_private_umask();
    let request = RestoreRequest {
        node,
        directory: Path::new(&flags.operands[0]),
        database: flags.get("db"),
        new_name: flags.get("newdb"),
        missing_shards_are_empty: flags.is_set("missing-shards-are-empty"),
    };
    restore::run(&request)
}
