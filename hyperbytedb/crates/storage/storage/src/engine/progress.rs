//! How far the engine has come while it opens, for clients that wait for it.

use std::fmt;

use parking_lot::Mutex;

/// What an engine is doing at its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StartupStep {
    #[default]
    OpeningStores,
    LoadingSeries {
        loaded: usize,
    },
    ReplayingWal {
        replayed: u64,
        entries: u64,
    },
    CheckingFiles,
    Opened,
    /// The start has failed, and will be repeated.
    Failed,
}

impl fmt::Display for StartupStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpeningStores => write!(out, "opening the WAL and the catalog"),
            Self::LoadingSeries { loaded } => write!(out, "loading series, {loaded} so far"),
            Self::ReplayingWal { replayed, entries } => {
                write!(out, "replaying the WAL, {replayed} of {entries} entries")
            }
            Self::CheckingFiles => write!(out, "checking the data files"),
            Self::Opened => write!(out, "the data is loaded, and the services are next"),
            Self::Failed => write!(out, "the last attempt has failed, see the log"),
        }
    }
}

/// The current [`StartupStep`], which other threads can read.
#[derive(Debug, Default)]
pub struct StartupProgress(Mutex<StartupStep>);

impl StartupProgress {
    #[must_use]
    pub fn step(&self) -> StartupStep {
        *self.0.lock()
    }

    pub fn set(&self, step: StartupStep) {
        *self.0.lock() = step;
    }
}
