//! One difference between two responses.

use serde::Serialize;
use serde_json::Value;

/// The kind of a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    Status,
    ContentType,
    Version,
    RetryAfter,
    /// The error of the request or of a statement.
    Error,
    /// The number of statement results.
    Statements,
    Messages,
    MissingSeries,
    ExtraSeries,
    SeriesOrder,
    /// A series matches, except for tags that have no value.
    EmptyTags,
    MissingColumn,
    ExtraColumn,
    ColumnOrder,
    MissingRow,
    ExtraRow,
    RowOrder,
    Value,
    Partial,
    /// A document that is not a query result.
    Content,
}

impl DifferenceKind {
    /// A human-readable description.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::Status => "The status differs.",
            Self::ContentType => "The content type differs.",
            Self::Version => "The new server does not report a 1.x version.",
            Self::RetryAfter => "Only one server sends Retry-After.",
            Self::Error => "The error differs.",
            Self::Statements => "The number of statement results differs.",
            Self::Messages => "The messages differ.",
            Self::MissingSeries => "The new server lacks a series.",
            Self::ExtraSeries => "Only the new server has this series.",
            Self::SeriesOrder => "The series are in a different order.",
            Self::EmptyTags => "Only one server lists a tag that has no value.",
            Self::MissingColumn => "The new server lacks a column.",
            Self::ExtraColumn => "Only the new server has this column.",
            Self::ColumnOrder => "The columns are in a different order.",
            Self::MissingRow => "The new server lacks a row.",
            Self::ExtraRow => "Only the new server has this row.",
            Self::RowOrder => "The rows are in a different order.",
            Self::Value => "The values differ.",
            Self::Partial => "Only one server marks the result as partial.",
            Self::Content => "The content differs.",
        }
    }
}

/// A difference between the responses of two servers.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Difference {
    pub kind: DifferenceKind,
    /// Where it is, as in `results[0].series["cpu",host=a].values[17][2]`.
    pub path: String,
    pub old: Value,
    pub new: Value,
    #[serde(rename = "sentence")]
    pub description: &'static str,
    /// The index of the statement.
    #[serde(skip)]
    pub statement_index: usize,
    /// The first cell of the row, which in most results is its timestamp.
    #[serde(skip)]
    pub row_key: Value,
    /// True if the new server only adds a tag or a column without any value.
    #[serde(skip)]
    pub adds_no_values: bool,
    /// True if the statement's result has rows only on the old server.
    #[serde(skip)]
    pub lacks_all_rows: bool,
    /// True for a missing series whose name and tags the new server has returned too, but fewer times.
    #[serde(skip)]
    pub is_repeated_series: bool,
}

impl Difference {
    #[must_use]
    pub fn new(kind: DifferenceKind, path: &str, old: Value, new: Value) -> Self {
        Self {
            kind,
            path: path.to_string(),
            old,
            new,
            description: kind.description(),
            statement_index: 0,
            row_key: Value::Null,
            adds_no_values: false,
            lacks_all_rows: false,
            is_repeated_series: false,
        }
    }
}
