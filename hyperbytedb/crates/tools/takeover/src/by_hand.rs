//! `hyperbytedb migrate-volume`: migrates a stopped InfluxDB's directories into directories for a node, in one step.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::AtomicBool;

use clap::Args;
use client::output::{fail, print, warn};
use commands::restore::is_node_running;
use config::Config;
use config::volume::{self, Account, InfluxDbFiles};
use influxdb_conf::InfluxDbDirectories;
use migrate::{RunOutput, SourceChoices};

use super::advice::{after_second_copy, node_variables};
use super::copy::{CopyError, CopySource, Staging, VolumeCopy, io_error};
use super::passage::allow_passage;
use super::record::{self, CopyRecord};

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
    /// Replace the copy of an earlier takeover, after InfluxDB has run again.
    ///
    /// The new copy also gets the points and dashboards of the earlier one, which is then moved aside. Its users, tokens, tasks
    /// and continuous queries are those of InfluxDB. What was deleted on only one of the two comes back. Without --db, those of the earlier copy apply. The node must be stopped.
    #[arg(long)]
    again: bool,
    /// Copy nothing, but let the node serve the copy of an earlier takeover although InfluxDB has run again
    #[arg(long, conflicts_with_all = ["again", "databases", "force", "missing_shards_are_empty"])]
    keep_copy: bool,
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
        match self.execute(config) {
            Ok(exit_status) => exit_status.into(),
            Err(
                error @ CopyError::Incomplete {
                    exit_status,
                    is_lasting,
                },
            ) => {
                let _failed = fail(&error);
                if is_lasting {
                    warn("to accept the result as it is, add --force");
                }
                exit_status.into()
            }
            Err(error) => fail(&error),
        }
    }

    /// Returns the exit status of a failure that has been accepted, or 0.
    fn execute(&self, config: &Config) -> Result<u8, CopyError> {
        let target: PathBuf = absolute(&self.into)?.components().collect();
        if self.again && config.has_cluster_or_s3() {
            return Err(CopyError::SharedCopy);
        }
        if !self.keep_copy {
            return self.migrate(config, &CopySource::open(self.files()?)?, &target);
        }

        read_record(&target)?
            .accept_changes(&target)
            .map_err(io_error(&target.join(record::FILE_NAME)))?;
        print("The node keeps its copy. Start it again.\n");
        Ok(0)
    }

    fn migrate(
        &self,
        config: &Config,
        source: &CopySource,
        target: &Path,
    ) -> Result<u8, CopyError> {
        let is_found_by_node = volume::is_takeover_target(config, target);
        let is_takeover = self.take_over || self.again || is_found_by_node;

        let earlier = self.again.then(|| read_record(target)).transpose()?;
        let meta = target.join("meta");
        if self.again && is_node_running(&meta).map_err(CopyError::Merge)? {
            return Err(CopyError::NodeIsRunning(target.into()));
        }
        let databases = match earlier
            .as_ref()
            .and_then(|earlier| earlier.databases.as_ref())
        {
            Some(earlier) if self.databases.is_empty() => earlier,
            _ => &self.databases,
        };

        // A signal ends this process, and the temporary node with it.
        let is_cancelled = AtomicBool::new(false);
        let copy = VolumeCopy {
            source,
            config,
            choices: &SourceChoices {
                databases: databases.clone(),
                missing_shards_are_empty: self.missing_shards_are_empty,
            },
            earlier_copy: self.again.then_some(target),
            is_forced: self.force,
            is_takeover,
            output: &RunOutput::Own,
            is_cancelled: &is_cancelled,
        };
        let (staging, aside) = if let Some(earlier) = &earlier {
            let time = earlier.copy_time().format("%Y%m%d-%H%M%S");
            let staging = Staging::lock_beside(target, copy.output, &is_cancelled)?;
            // An interrupted attempt may have points that InfluxDB or the node has deleted since.
            staging.clear()?;
            (staging, Some(target.with_added_extension(time.to_string())))
        } else {
            (Staging::lock(target, copy.output, &is_cancelled)?, None)
        };
        let exit_status = copy.fill(&staging)?;

        // As after a takeover, the node of the image `drop-in` would otherwise stay root.
        let final_account = volume::account_after_root(config).filter(|_| is_found_by_node);
        if let Some(owner) = self.owner.or(final_account) {
            let parent = target.parent().unwrap_or(target);
            staging.hand_over(owner)?;
            allow_passage(parent, owner.user).map_err(io_error(parent))?;
        }

        if let Some(aside) = aside {
            fs::rename(target, &aside).map_err(io_error(&aside))?;
            print(&after_second_copy(&aside, exit_status == 0));
        }
        staging.publish()?;

        if is_takeover {
            print(&format!(
                "\nThe copy is in {}. Start the node again.\n",
                target.display()
            ));
        } else {
            let variables = node_variables(target, source.files.is_v2());
            print(&format!(
                "\nStart the node with these variables:\n\n{variables}"
            ));
        }
        Ok(exit_status)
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

fn read_record(target: &Path) -> Result<CopyRecord, CopyError> {
    CopyRecord::read(target).map_err(|error| match error.kind() {
        ErrorKind::NotFound => CopyError::NoEarlierCopy(target.into()),
        _ => io_error(&target.join(record::FILE_NAME))(error),
    })
}

fn absolute(path: &Path) -> Result<PathBuf, CopyError> {
    std::path::absolute(path).map_err(io_error(path))
}
