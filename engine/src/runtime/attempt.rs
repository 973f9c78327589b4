//! The ways in which a statement is tried again after an error.

use hyperbytedb_engine::error::{self, code};
use hyperbytedb_engine::rewrite::Corrections;
use sql_protocol::EngineError;

/// How an attempt to run a statement has ended, if not with an error for the user.
pub enum Attempt {
    Finished {
        rows: u64,
    },
    /// The statement may succeed with less planning, and no output has been sent.
    Misplanned(EngineError, Planning),
    /// One of these corrections may have caused a type error, and no output has been sent.
    TypeError(EngineError, Corrections),
    /// An `ASOF JOIN` without an equality needs a key or another algorithm, and no output has been sent.
    LacksAsofEquality(EngineError),
    /// A hash join cannot run an `ASOF JOIN` although that has a key, and no output has been sent.
    ExceedsHashJoin(EngineError),
}

impl Attempt {
    /// What to try next, if the statement `text` has failed before any output.
    pub fn after_error(
        error: EngineError,
        text: &str,
        corrections: Corrections,
        has_plan: bool,
        is_swapped: bool,
    ) -> Result<Self, EngineError> {
        if error::lacks_asof_equality(&error) {
            Ok(Self::LacksAsofEquality(error))
        } else if error.code == code::THERE_IS_NO_COLUMN && has_plan {
            Ok(Self::Misplanned(error, Planning::Off))
        } else if is_swapped && error.code != code::TIMEOUT_EXCEEDED {
            Ok(Self::Misplanned(error, Planning::WithoutSwap))
        } else if error::exceeds_hash_join(&error, text) {
            Ok(Self::ExceedsHashJoin(error))
        } else if error::is_type_error(&error) {
            Ok(Self::TypeError(error, corrections))
        } else {
            Err(error)
        }
    }

    /// The number of rows, if this is the last attempt.
    pub fn into_result(self) -> Result<u64, EngineError> {
        match self {
            Self::Finished { rows } => Ok(rows),
            Self::Misplanned(error, _)
            | Self::TypeError(error, _)
            | Self::LacksAsofEquality(error)
            | Self::ExceedsHashJoin(error) => Err(error),
        }
    }
}

/// How much an attempt relies on the statement's plan.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Planning {
    Full,
    /// For a statement that has failed with a swapped join. The swap may have cost too much memory, because the node's
    /// estimates miss single long texts and computed values. It may also have given a function other rows.
    WithoutSwap,
    /// For a statement in which chDB has asked for a column that its plan had not shown.
    Off,
}
