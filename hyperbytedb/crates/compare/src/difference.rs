//! One difference between two answers.

use serde::Serialize;
use serde_json::Value;

/// The kind of a difference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Status,
    ContentType,
    Version,
    RetryAfter,
    /// The error of the request or of a statement.
    Error,
    /// The number of statements that were answered.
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
    /// A document that is no result of a query.
    Content,
}

impl Kind {
    /// Says what differs, for people.
    #[must_use]
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Status => "The status differs.",
            Self::ContentType => "The content type differs.",
            Self::Version => "Clients take the version for another one than 1.x.",
            Self::RetryAfter => "Only one server says when to try again.",
            Self::Error => "The error differs.",
            Self::Statements => "Another number of statements is answered.",
            Self::Messages => "The messages differ.",
            Self::MissingSeries => "The new server lacks a series.",
            Self::ExtraSeries => "Only the new server has this series.",
            Self::SeriesOrder => "The series have another order.",
            Self::EmptyTags => "Only one server lists a tag that has no value.",
            Self::MissingColumn => "The new server lacks a column.",
            Self::ExtraColumn => "Only the new server has this column.",
            Self::ColumnOrder => "The columns have another order.",
            Self::MissingRow => "The new server lacks a row.",
            Self::ExtraRow => "Only the new server has this row.",
            Self::RowOrder => "The rows have another order.",
            Self::Value => "The values differ.",
            Self::Partial => "Only one server says that more rows follow.",
            Self::Content => "The content differs.",
        }
    }
}

/// A difference between the answers of two servers.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Difference {
    pub kind: Kind,
    /// Where it is, as in `results[0].series["cpu",host=a].values[17][2]`.
    pub path: String,
    pub old: Value,
    pub new: Value,
    pub sentence: &'static str,
    /// The number of the statement.
    #[serde(skip)]
    pub statement: usize,
    /// The first cell of the row, which is its time in most answers.
    #[serde(skip)]
    pub row: Value,
    /// True if the new server only adds a tag or a column without any value.
    #[serde(skip)]
    pub adds_no_values: bool,
}

impl Difference {
    #[must_use]
    pub fn new(kind: Kind, path: &str, old: Value, new: Value) -> Self {
        Self {
            kind,
            path: path.to_string(),
            old,
            new,
            sentence: kind.sentence(),
            statement: 0,
            row: Value::Null,
            adds_no_values: false,
        }
    }
}
