//! Stops a repeated run if its sources lose points after the scheduler has allowed it.
//!
//! The engine logs a delete before it hides any point. A run that finds no new delete just before a write has therefore
//! computed those results from all points.

use query::error::QueryError;
use storage::{DeleteKind, Engine, PastDelete};

pub struct DeleteWatch {
    known: Vec<PastDelete>,
    concerns_run: Box<dyn Fn(&PastDelete) -> bool + Send + Sync>,
}

impl DeleteWatch {
    /// `known` must not have been read later than the deletes by which the run was allowed.
    pub fn new(
        known: Vec<PastDelete>,
        concerns_run: impl Fn(&PastDelete) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self {
            known,
            concerns_run: Box::new(concerns_run),
        }
    }

    pub(super) fn check(&self, engine: &Engine) -> Result<(), QueryError> {
        let is_new_loss = |delete: &PastDelete| {
            delete.kind != DeleteKind::Correction
                && !self.known.contains(delete)
                && (self.concerns_run)(delete)
        };
        if engine.past_deletes().iter().any(is_new_loss) {
            let cause = "points were deleted during the run, so it has stopped before it could store partial results";
            return Err(QueryError::Unavailable(cause.to_string()));
        }
        Ok(())
    }
}
