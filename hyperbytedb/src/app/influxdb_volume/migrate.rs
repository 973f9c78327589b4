//! `hyperbytedb migrate-volume`: migrates a stopped InfluxDB's directories into directories for a node, in one step.

use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use std::sync::atomic::AtomicBool;

use clap::Args;
use client::output::{fail, print};
use config::Config;
use config::volume::{self, Account, InfluxDbDirectories, InfluxDbFiles};

use super::advice::node_variables;
use super::copy::{CopyError, CopyOutput, CopySource, Staging, VolumeCopy, change_owner, io_error};
use super::passage::allow_passage;

/// Migrate a stopped InfluxDB's directories into new directories for a node, without a running node
#[derive(Debug, Clone, Args)]
pub struct MigrateVolumeCommand {
    /// InfluxDB's directory with meta.db
    #[arg(long, required_unless_present = "bolt_path")]
    meta_dir: Option<PathBuf>,
    /// InfluxDB's data directory
    #[arg(long, required_unless_present = "bolt_path")]
    data_dir: Option<PathBuf>,
    /// InfluxDB's WAL directory
    #[arg(long, required_unless_present = "bolt_path")]
    wal_dir: Option<PathBuf>,
    /// For InfluxDB 2.x, instead of the three directories: its influxd.bolt
    #[arg(long, conflicts_with_all = ["meta_dir", "data_dir", "wal_dir"])]
    bolt_path: Option<PathBuf>,
    /// For InfluxDB 2.x: its directory with `data` and `wal` (default: `engine` beside influxd.bolt)
    #[arg(long, requires = "bolt_path")]
    engine_path: Option<PathBuf>,
    /// Select or rename a database or bucket, as in `migrate finish`; may be repeated
    #[arg(long = "db", visible_alias = "database", value_name = "NAME[:NEW]")]
    databases: Vec<String>,
    /// Directory to create for the node's files, wal and meta
    #[arg(long)]
    into: PathBuf,
    /// Numeric user and group that the node runs as (default: those of this command)
    #[arg(long, value_name = "UID:GID", value_parser = parse_owner)]
    owner: Option<Account>,
    /// Complete a takeover that a container has refused: also write the settings that follow from InfluxDB, and keep the
    /// tasks that send active. InfluxDB must then stay stopped, or both would send
    #[arg(long)]
    take_over: bool,
    /// Treat shards without files as empty instead of lost
    #[arg(long)]
    missing_shards_are_empty: bool,
    /// Create the node's directories although a check has failed, as `migrate finish --force` does.
    ///
    /// The node may then lack points. The exit status is 3 if some of InfluxDB's files cannot be read, and 5 if values
    /// differ. InfluxDB's own files are never changed.
    #[arg(long)]
    force: bool,
}

fn parse_owner(text: &str) -> Result<Account, &'static str> {
    let parse_ids = |(user, group): (&str, &str)| {
        Some(Account {
            user: user.parse().ok()?,
            group: group.parse().ok()?,
        })
    };
    text.split_once(':')
        .and_then(parse_ids)
        .ok_or("expected two numbers, such as 1500:1500")
}

impl MigrateVolumeCommand {
    /// `config` is the configuration of the node that will use the result.
    pub fn run(&self, config: &Config) -> ExitCode {
        let exit_code = |status: ExitStatus| {
            let code = status.code().and_then(|code| u8::try_from(code).ok());
            code.map_or(ExitCode::FAILURE, ExitCode::from)
        };
        match self.migrate(config) {
            Ok(status) => exit_code(status),
            Err(error @ CopyError::Incomplete { status, .. }) => {
                let _failed = fail(&error);
                exit_code(status)
            }
            Err(error) => fail(&error),
        }
    }

    /// Returns the failure that `--force` has overridden, or success.
    fn migrate(&self, config: &Config) -> Result<ExitStatus, CopyError> {
        let target: PathBuf = absolute(&self.into)?.components().collect();
        let is_found_by_node = volume::is_takeover_target(config, &target);
        let source = CopySource::open(self.files()?)?;

        // A signal ends this process, and its children with it.
        let is_cancelled = AtomicBool::new(false);
        let copy = VolumeCopy {
            source: &source,
            config,
            arguments: selection_arguments(&self.databases, self.missing_shards_are_empty),
            is_forced: self.force,
            is_takeover: self.take_over || is_found_by_node,
            output: CopyOutput::Terminal,
            is_cancelled: &is_cancelled,
        };
        let staging = Staging::lock(&target, copy.output, &is_cancelled)?;
        let status = copy.fill(&staging)?;

        // As after a takeover, the node of the image `drop-in` would otherwise stay root.
        let final_account = volume::account_after_root(config).filter(|_| is_found_by_node);
        if let Some(owner) = self.owner.or(final_account) {
            let parent = target.parent().unwrap_or(&target);
            change_owner(staging.path(), owner).map_err(io_error(staging.path()))?;
            allow_passage(parent, owner.user).map_err(io_error(parent))?;
        }
        staging.publish()?;

        if is_found_by_node || self.take_over {
            print(&format!(
                "\nThe copy is in {}. Start the node again.\n",
                target.display()
            ));
        } else {
            let variables = node_variables(&target, source.files.is_v2());
            print(&format!(
                "\nStart the node with these variables:\n\n{variables}"
            ));
        }
        Ok(status)
    }

    fn files(&self) -> Result<InfluxDbFiles, CopyError> {
        if let Some(bolt) = &self.bolt_path {
            return Ok(InfluxDbFiles::V2 {
                bolt: absolute(bolt)?,
                engine: self.engine_path.as_deref().map(absolute).transpose()?,
            });
        }

        let directory = |option: &Option<PathBuf>| absolute(&option.clone().unwrap_or_default());
        Ok(InfluxDbFiles::V1(InfluxDbDirectories {
            meta: directory(&self.meta_dir)?,
            data: directory(&self.data_dir)?,
            wal: directory(&self.wal_dir)?,
        }))
    }
}

/// The arguments that hand `--db` and `--missing-shards-are-empty` on to a `migrate` command.
pub(super) fn selection_arguments(
    databases: &[String],
    missing_shards_are_empty: bool,
) -> Vec<String> {
    let missing_shards = missing_shards_are_empty.then(|| "--missing-shards-are-empty".to_string());
    databases
        .iter()
        .map(|name| format!("--db={name}"))
        .chain(missing_shards)
        .collect()
}

fn absolute(path: &Path) -> Result<PathBuf, CopyError> {
    std::path::absolute(path).map_err(io_error(path))
}
