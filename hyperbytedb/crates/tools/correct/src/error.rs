//! Why a correction is refused or stops.

use std::io;
use std::path::PathBuf;

use client::connection::ConnectionError;
use correction_protocol::TombstoneCount;
use influxql::{ConditionError, ParseError, TimeSlip};
use points::FieldType;

pub type Result<T, E = CorrectError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum CorrectError {
    #[error(
        "{refusal}. Move the points through a temporary tag, in two corrections: first add `{key}::tag = 'yes'` to the SET \
         of this statement, and then run `UPDATE {measurements} SET {key}::tag = NULL WHERE {key}::tag = 'yes'`. Leave any \
         backfills until after the second, and let each end, as SHOW BACKFILLS reports, before the next of its query"
    )]
    NeedsTemporaryTag {
        refusal: String,
        key: String,
        measurements: String,
    },
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Statement(#[from] StatementError),
    #[error("{point}: {cause}")]
    Point { point: String, cause: PointError },
    #[error("{}: {cause}", path.display())]
    File { path: PathBuf, cause: FileError },
    #[error(
        "cannot keep the moved points in a temporary file: {0}; set TMPDIR to a directory that has room for them"
    )]
    Spill(#[source] io::Error),
    #[error(
        "the node at {url} has no database {database}; name the right ones with --url and --db"
    )]
    NoDatabase { url: String, database: String },
    #[error("{0} cannot correct data; upgrade it to the version of this program")]
    OldNode(String),
    #[error(
        "{old} has been renamed to {new}, which still gets its writes; use the new name, or free the old one with \
         `DROP MEASUREMENT {old}`"
    )]
    OldName { old: String, new: String },
    #[error("the node cannot make a correction now: {0}")]
    Obstacle(String),
    #[error(
        "{what} would leave more than {} tombstones or {} spans, which are the node's records of removed values; \
         correct fewer series or a shorter time at once, and run `hyperbytedb compact --wait` in between",
        TombstoneCount::MAX_PER_CORRECTION.tombstones,
        TombstoneCount::MAX_PER_CORRECTION.spans
    )]
    TooManyTombstones { what: &'static str },
    #[error(
        "the node has no room for the tombstones of this correction until it has purged those of earlier ones; \
         run `hyperbytedb compact --wait`, and try again"
    )]
    NoRoom,
}

/// A fault of the statement, whatever the points are.
#[derive(Debug, thiserror::Error)]
pub enum StatementError {
    #[error("error parsing the statement: {0}")]
    Syntax(#[from] ParseError),
    #[error(transparent)]
    Time(#[from] ConditionError),
    #[error(transparent)]
    TimeSlip(#[from] TimeSlip),
    #[error(
        "the statement names the database {named}, but --db names {given}; give both the same database"
    )]
    OtherDatabase { named: String, given: String },
    #[error(
        "{0} has a database, but no retention policy; name the policy too, or leave out the database to correct all policies"
    )]
    DatabaseWithoutPolicy(String),
    #[error("the database has no retention policy {0}")]
    UnknownPolicy(String),
    #[error("the database has no measurement {0}; SHOW MEASUREMENTS lists the names")]
    UnknownMeasurement(String),
    #[error(
        "no measurement of the statement has a tag or a field {0}; check the name, and put a string in single quotes"
    )]
    UnknownKey(String),
    #[error(
        "no measurement of the statement has a tag or a field {0}; check the name, or write {0}::field or {0}::tag \
         for a new key"
    )]
    UnknownTarget(String),
    #[error("{flux} is a name of Flux; in a correction, write {instead}")]
    FluxName {
        flux: &'static str,
        instead: &'static str,
    },
    #[error("{key} is both a tag and a field of {measurement}; write {key}::field or {key}::tag")]
    AmbiguousKey { key: String, measurement: String },
    #[error("{0} has a type after its name, but only ::field and ::tag can stand there")]
    Cast(String),
    #[error("{0} is assigned twice")]
    AssignedTwice(String),
    #[error(
        "the time of a point can only move by a duration, as in time = time + 2h, or be multiplied or divided by 1000, \
         1000000 or 1000000000"
    )]
    AssignedTime,
    #[error("a point needs a measurement, so _name cannot be NULL")]
    RemovedName,
    #[error(
        "the field __special__ has Prometheus's stale markers, NaN and infinity, and cannot be assigned; \
         `SET __special__ = NULL` removes them"
    )]
    AssignedSpecialField,
    #[error("{0} is no condition; compare it with a value")]
    NoCondition(String),
    #[error("a condition cannot divide, as {0} does; multiply its other side instead")]
    DividingCondition(String),
    #[error(
        "{0} orders strings or booleans, which a condition can only compare with =, !=, =~ and !~"
    )]
    Unordered(String),
    #[error("{0} computes with something that is no number")]
    NoNumber(String),
    #[error(
        "{0} cannot be used here; an expression has keys, numbers, strings, booleans, +, -, *, /, abs() and round()"
    )]
    Unsupported(String),
    #[error("the statement is nested too deeply; write it with fewer parentheses and operators")]
    TooDeep,
    #[error("the regular expression /{pattern}/ cannot be used: {reason}")]
    Regex { pattern: String, reason: String },
}

/// Why the statement cannot be applied to one point.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PointError {
    #[error("a result is too large; exclude such points with WHERE")]
    Overflow,
    #[error("the statement divides by zero; exclude such points with WHERE")]
    DivisionByZero,
    #[error(
        "the condition orders strings or booleans, which it can only compare with =, !=, =~ and !~"
    )]
    Unordered,
    #[error(
        "{value} does not fit the {field_type} field {field}; change the expression, for example with round(), or \
         first change the field's type with ALTER MEASUREMENT"
    )]
    WrongType {
        value: String,
        field: String,
        field_type: FieldType,
    },
    #[error(
        "the field {field} would have the type {field_type} in the shard group of the new value {value}, which that type cannot \
         represent; exclude such points with WHERE, or {remedy}"
    )]
    OtherTypeInGroup {
        value: String,
        field: String,
        field_type: FieldType,
        remedy: String,
    },
    #[error("a tag or a measurement needs a string in single quotes, and not {0}")]
    NoString(String),
    #[error("its measurement has no key {0}; write {0}::field or {0}::tag for a new key")]
    NewKey(String),
    #[error("the result cannot be stored: {0}")]
    Unwritable(String),
    #[error(
        "the moved value {moved} of {key} meets the value {present}; choose between them with `--on-conflict keep` \
         or `--on-conflict overwrite`"
    )]
    Conflict {
        key: String,
        moved: String,
        present: String,
    },
    #[error(
        "the values that must change together are more than the node takes in one step; exclude such points with WHERE"
    )]
    TooLarge,
    #[error(
        "its new time would be outside the years 1677 to 2262, which a point can have; check the factor or the \
         duration, or exclude such points with WHERE"
    )]
    TimeOutOfRange,
    #[error(
        "its new time, {0}, has expired in this retention policy; exclude such points with WHERE, or lengthen the \
         policy's duration"
    )]
    ExpiredTarget(String),
    #[error(
        "the point before it would get the same time, {0}; exclude or delete one of them first"
    )]
    SharedTarget(String),
    #[error("a point would move to its time, but it moves too")]
    MovingTarget,
}

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("this is not a regular file, so it cannot keep the old values")]
    NotRegular,
    #[error("another `hyperbytedb correct` is using this file; wait until that has ended")]
    Locked,
    #[error("this is not the file of a correction")]
    Foreign,
    #[error(
        "the file has format {0}, which this program cannot read; use the version that has written it"
    )]
    Format(u32),
    #[error("the file is damaged or cut short at byte {0}; use an intact copy of it")]
    Damaged(u64),
    #[error("the file belongs to another correction, {0}; choose another file")]
    OtherCorrection(String),
    #[error(
        "the file belongs to another correction, which is unfinished, so some of its values may be changed already. To \
         finish it, run `{finish}`. To restore the old values instead, run `{undo}`. Do one of these before you correct \
         the same points with another file"
    )]
    UnfinishedCorrection { finish: String, undo: String },
    #[error(
        "the undo of this file is unfinished, so some values may still be corrected. Run `{0}`, and then choose another \
         file for the correction"
    )]
    UnfinishedUndo(String),
    #[error(
        "this correction is finished, and is not made a second time; to make it again all the same, choose another file"
    )]
    Finished,
    #[error(
        "an undo has been run with this file; to make the correction again, choose another file"
    )]
    UndoBegun,
    #[error(
        "the database {database} on {url} is not the one that this file belongs to; name the right one with --url and \
         --db. An undo also accepts a restored copy of it, if --db names that copy"
    )]
    OtherDatabase { database: String, url: String },
}
