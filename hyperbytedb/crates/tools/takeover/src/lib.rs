//! Puts a node in the place of an InfluxDB whose files it finds.
//!
//! [`config::volume`] decides what the node does. In a `container` it takes over: it copies and compares InfluxDB's data
//! (`copy`, through a `temporary_node`) before it serves. Where that is not safe, it refuses to start, and tells the owner
//! how to make the same copy (`advice`, `by_hand`). Each copy leaves a `record` of InfluxDB's files, by which a later start
//! notices that InfluxDB has run again. InfluxDB's files are only read, so going back always works.
//!
//! Outside our images, the owner makes the same copy with `take-over`, which also switches the services of the `machine`.

mod advice;
mod by_hand;
mod container;
mod copy;
mod failure;
mod leftovers;
mod machine;
mod passage;
mod record;
mod temporary_node;

use std::path::{Path, PathBuf};

use config::Config;
use config::volume::{self, IGNORE_VARIABLE, StartPlan, UnusedVolume};

pub use self::by_hand::MigrateVolumeCommand;
pub use self::container::{ACTIVITY, Takeover};
pub use self::machine::{NodeChecks, TakeOverCommand};
pub use self::record::{TakeoverNotice, TakeoverReport, read_notice};
pub use self::temporary_node::{end_with_parent, is_temporary};

/// The reason why a node must not start with its configured directories.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    #[error("{0}")]
    InfluxDbFiles(String),
    #[error(
        "InfluxDB's directory {} is on a volume, but this node would use {}, which is lost with the container. Add \
         these variables to keep the data on the volume:\n\n{variables}",
        theirs.display(),
        ours.display()
    )]
    UnusedVolume {
        theirs: PathBuf,
        ours: PathBuf,
        variables: String,
    },
    #[error(
        "{} has data, but this node has begun without it, in {catalog} on an anonymous volume. To use that data, run `docker \
         compose up -d --renew-anon-volumes SERVICE`; the anonymous volume then stays until you prune it. To keep the node \
         as it is, set {IGNORE_VARIABLE}=true. See docs/reference/drop-in.md#a-service-without-a-volume",
        volume.display()
    )]
    HiddenVolume { volume: PathBuf, catalog: String },
    #[error("stopped by a signal before the takeover was complete; the next start goes on with it")]
    Interrupted,
}

/// Looks at the volumes of a node that is about to start, before anything else touches its directories. Returns the
/// takeover that must come first, if any.
///
/// # Errors
/// When the node is new, and would ignore an InfluxDB's files or its volume. The message says what to do.
pub fn check(config: &Config) -> Result<Option<Takeover>, VolumeError> {
    let takeover = match volume::plan_start(config) {
        StartPlan::Serve => None,
        StartPlan::TakeOver {
            source,
            target,
            passed_over,
        } => Some(Takeover::new(source, target, passed_over, config)),
        StartPlan::Refuse {
            source,
            target,
            obstacle,
        } => return Err(advice::refusal(config, &source, &target, obstacle)),
        StartPlan::HiddenVolume { volume } => {
            let catalog = config.storage.meta_dir.clone();
            return Err(VolumeError::HiddenVolume { volume, catalog });
        }
        StartPlan::UnusedVolume { first, others } => {
            return Err(unused_volume_error(first, &others));
        }
    };

    for warning in volume::warnings(config) {
        tracing::warn!("{warning}");
    }
    Ok(takeover)
}

fn unused_volume_error(first: UnusedVolume, others: &[UnusedVolume]) -> VolumeError {
    let variables = std::iter::once(&first)
        .chain(others)
        .map(|unused| {
            format!(
                "    {}={}\n",
                unused.variable,
                unused.influxdb_directory.display()
            )
        })
        .collect();

    VolumeError::UnusedVolume {
        theirs: first.influxdb_directory,
        ours: first.node_directory,
        variables,
    }
}

fn shell_quote(path: &Path) -> String {
    client::output::shell_quote(&path.to_string_lossy())
}
