//! Remembers a takeover that has failed for differing values or corrupt files.
//!
//! A container restarts in a loop, and each attempt would read all the data only to fail in the same way. Every other
//! failure may pass by itself, and is not remembered.

use std::fs;
use std::os::unix::fs::MetadataExt;

use config::Config;
use influxdb_files::Inventory;
use serde::{Deserialize, Serialize};

use super::copy::{CopyError, Staging};
use super::temporary_node::limits;

const FILE_NAME: &str = "failure.json";

/// All that decides the result of an attempt.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Circumstances {
    source: Inventory,
    last_change: Option<(i64, i64)>,
    /// The size and the time of the program's file, since builds that are not released share a version.
    build: Option<(u64, i64)>,
    limits: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct LastingFailure<C> {
    circumstances: C,
    report: String,
}

impl Circumstances {
    pub fn new(source: &Inventory, config: &Config) -> Self {
        let program = std::env::current_exe().and_then(fs::metadata);
        Self {
            source: source.clone(),
            last_change: source.last_change(),
            build: program.ok().map(|file| (file.len(), file.mtime())),
            limits: limits(config).changed_to_toml().ok(),
        }
    }

    /// Returns the report of an earlier attempt that has failed under the same circumstances.
    pub fn recall(&self, staging: &Staging) -> Option<String> {
        let failure: LastingFailure<Self> = staging.read_scratch(FILE_NAME)?;
        (failure.circumstances == *self).then_some(failure.report)
    }

    pub fn remember(&self, staging: &Staging, report: String) -> Result<(), CopyError> {
        let failure = LastingFailure {
            circumstances: self,
            report,
        };
        staging.write_scratch(FILE_NAME, &failure)
    }
}
