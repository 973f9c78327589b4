//! Stands in for the interpreter until it is part of the workspace.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub enum FluxError {
    #[error("{0}")]
    Script(String),
    #[error("{0}")]
    BucketNotFound(String),
    #[error("{0}")]
    Forbidden(String),
}

impl FluxError {
    #[must_use]
    pub fn may_succeed_later(&self) -> bool {
        !matches!(self, Self::Script(_))
    }
}

#[allow(dead_code)]
pub struct FluxRun<'a> {
    pub identity: &'a auth::Identity,
    pub script: &'a str,
    pub now_ns: i64,
    pub timeout: Option<Duration>,
    pub cancelled: &'a Arc<AtomicBool>,
}

pub trait Pending {
    fn run_flux(&self, _run: &FluxRun<'_>) -> Result<(), FluxError> {
        Err(FluxError::Script("Flux is not supported".into()))
    }
    fn check_flux(&self, run: &FluxRun<'_>) -> Result<(), FluxError> {
        self.run_flux(run)
    }
}

impl Pending for services::statements::QueryService {}

#[allow(dead_code)]
#[derive(Debug, Clone, PartialEq)]
pub enum BucketRef {
    Name(String),
}
