//! The reasons for which a node does not run a step of a correction. The step has changed nothing then.

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CorrectionError {
    #[error("the node is busy with a flush, a merge or another correction: try again")]
    Busy,
    #[error("another correction or a rename has come in between: try again")]
    Overtaken,
    #[error("the values of this step take too long to read: send smaller steps")]
    TooSlow,
    #[error(
        "a migration is open, and may still bring points: correct them after `hyperbytedb migrate finish`"
    )]
    MigrationOpen,
    #[error(
        "retention policy {0:?} is not the one for which the correction was planned: it was dropped and created \
         again, or this is another node"
    )]
    OtherPolicy(String),
    #[error(
        "measurement {old:?} was renamed to {new:?}: rename it back to finish or undo an earlier correction, or else \
         use the new name"
    )]
    Renamed { old: String, new: String },
    #[error(
        "the node has no room for more tombstones of corrections: run `hyperbytedb compact --wait`, and repeat the \
         command. A cluster discards tombstones only about once an hour"
    )]
    TooManyTombstones,
}
