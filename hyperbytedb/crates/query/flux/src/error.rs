//! The error of a script, and how it gets its position.
//!
//! An error is created without a position. On its way up, the innermost expression or call that has a span adds it, and
//! the outer ones leave it alone. The span becomes a line and a column only when the error leaves the crate. Errors of
//! the node get no position, because the script did not cause them.

use std::fmt;

use flux_syntax::{Position, Span, SyntaxError};

use crate::vector::Type;

pub type Result<T, E = Error> = std::result::Result<T, E>;

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// An error that quotes a string may cut it off after so many characters.
pub const MAX_QUOTED_CHARS: usize = 40;

/// Who must change something for the script to succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The script is wrong, or does not fit the data.
    Script,
    /// The script exceeds one of the [`Limits`](crate::Limits).
    Limit,
    /// The storage, the budget or the receiver of the output failed. [`Error::into_cause`] returns that error.
    Node,
}

/// Why a script failed, with its position in the script if that is known. It is boxed to keep every `Result` small.
#[derive(Debug)]
pub struct Error(Box<ErrorDetails>);

#[derive(Debug)]
struct ErrorDetails {
    kind: ErrorKind,
    message: String,
    /// The function that failed.
    function: Option<&'static str>,
    span: Span,
    position: Option<Position>,
    cause: Option<Cause>,
}

impl Error {
    fn new(kind: ErrorKind, message: String, cause: Option<Cause>) -> Self {
        Self(Box::new(ErrorDetails {
            kind,
            message,
            function: None,
            span: Span::NONE,
            position: None,
            cause,
        }))
    }

    /// An error of the kind [`ErrorKind::Script`].
    pub(crate) fn script(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Script, message.into(), None)
    }

    /// An error of the kind [`ErrorKind::Limit`].
    pub(crate) fn limit(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Limit, message.into(), None)
    }

    /// The error for a sum that does not fit the type of its integers, whether the interpreter or the node adds them.
    #[must_use]
    pub fn sum_overflow() -> Self {
        Self::script(
            "the sum of these integers does not fit 64 bits: convert them first, with toFloat() or with float() in map()",
        )
    }

    /// The error for any other result that does not fit the type of its integers.
    #[cold]
    pub(crate) fn integer_overflow(operation: &str, kind: Type) -> Self {
        // Such a result is negative, and floats would lose the nanoseconds of a difference of times.
        let exact_advice = if operation == "-" && kind == Type::UInt {
            "it is negative, so subtract signed integers, as in int(v: a) - int(v: b). If a value is 2^63 or more, "
        } else {
            ""
        };

        Self::script(format!(
            "the result of {operation} does not fit the 64 bits of the type {}: {exact_advice}convert the integers first, \
             with toFloat() or with float() in map()",
            kind.name()
        ))
    }

    /// Wraps an error of the node, which passes through the interpreter unchanged.
    pub fn node(cause: impl Into<Cause>) -> Self {
        let cause = cause.into();
        Self::new(ErrorKind::Node, cause.to_string(), Some(cause))
    }

    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// The line and column. An error of the node or in `extern` has none.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        self.0.position
    }

    /// Returns the error that was given to [`Error::node`].
    ///
    /// # Errors
    /// Returns `self` if it wraps no `E`.
    pub fn into_cause<E: std::error::Error + 'static>(mut self) -> Result<E, Self> {
        match self.0.cause.take().map(|cause| cause.downcast::<E>()) {
            Some(Ok(cause)) => Ok(*cause),
            other => {
                self.0.cause = other.and_then(Result::err);
                Err(self)
            }
        }
    }

    /// Sets the span, unless an inner expression has already set one.
    pub(crate) fn at(mut self, span: Span) -> Self {
        if self.0.span == Span::NONE && self.0.kind != ErrorKind::Node {
            self.0.span = span;
        }
        self
    }

    /// Sets the span and the name of the failing call, unless an inner expression has already set a span.
    pub(crate) fn in_call(mut self, function: &'static str, span: Span) -> Self {
        if self.0.span == Span::NONE && self.0.kind != ErrorKind::Node {
            self.0
                .function
                .get_or_insert(crate::functions::short_name(function));
        }
        self.at(span)
    }

    /// Converts the span to a line and a column of `source`.
    pub(crate) fn with_position(mut self, source: &str) -> Self {
        self.0.position = self.0.position.or_else(|| self.0.span.position(source));
        self
    }
}

impl From<SyntaxError> for Error {
    fn from(error: SyntaxError) -> Self {
        let mut converted = Self::script(error.message).at(error.span);
        converted.0.position = error.position;
        converted
    }
}

impl fmt::Display for Error {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(position) = self.0.position {
            write!(out, "{position}: ")?;
        }
        if let Some(function) = self.0.function {
            write!(out, "{function}: ")?;
        }
        out.write_str(&self.0.message)
    }
}

impl std::error::Error for Error {}
