//! Positions in a script, as byte ranges and as lines and columns, and the syntax error that carries them.

use std::fmt;
use std::ops::Range;

/// A range of bytes of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Span {
    pub start: u32,
    pub end: u32,
}

impl Span {
    /// The span of whatever is not in the script's text, such as the nodes of `extern`.
    pub const NONE: Self = Self {
        start: u32::MAX,
        end: u32::MAX,
    };

    /// The offsets are at most [`MAX_SCRIPT_BYTES`](crate::MAX_SCRIPT_BYTES).
    pub(crate) fn new(start: usize, end: usize) -> Self {
        Self {
            start: start as u32,
            end: end as u32,
        }
    }

    pub fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }

    /// From the start of this span to the end of `last`.
    #[must_use]
    pub fn to(self, last: Self) -> Self {
        Self {
            start: self.start,
            end: last.end,
        }
    }

    /// Where the span starts, or `None` if it is no part of `source`. This reads all the text before it.
    pub fn position(self, source: &str) -> Option<Position> {
        let before = source.get(..self.start as usize)?;
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        Some(Position {
            line: before.bytes().filter(|&byte| byte == b'\n').count() as u32 + 1,
            column: before[line_start..].chars().count() as u32 + 1,
        })
    }
}

/// A position as an editor shows it. Both numbers count from 1, and the column counts characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    pub line: u32,
    pub column: u32,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// The first error in a script or in `extern`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{message}", position.map(|position| format!("{position}: ")).unwrap_or_default())]
pub struct SyntaxError {
    pub message: String,
    pub span: Span,
    /// `None` for an error in `extern`, and for a script that is too long.
    pub position: Option<Position>,
}

impl SyntaxError {
    /// An error whose position is filled in when it leaves the parser.
    pub(crate) fn new(span: Span, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            span,
            position: None,
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, SyntaxError>;
