//! The conditions of a scan. They belong to no query language: InfluxQL, Flux and SQL each translate their own.
//!
//! The reader answers conditions on tags from the series index, and skips the pages of a file in which a comparison of a
//! field with a number cannot hold. A [`RowTest`] covers everything else, but the reader must read each row for it.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use arrow_array::ArrayRef;
use arrow_buffer::BooleanBuffer;
use storage::SeriesFilter;

use super::FieldRef;

/// The filter of a scan.
#[derive(Clone)]
pub struct Predicate {
    pub condition: Condition,
    text: Option<Arc<dyn fmt::Display + Send + Sync>>,
}

impl Predicate {
    /// A filter that `EXPLAIN` shows as `text`.
    #[must_use]
    pub fn with_text(
        condition: Condition,
        text: impl fmt::Display + Send + Sync + 'static,
    ) -> Self {
        Self {
            condition,
            text: Some(Arc::new(text)),
        }
    }

    /// Also requires a condition on tags. The text stays the same.
    #[must_use]
    pub fn and_tags(self, tags: SeriesFilter) -> Self {
        let mut parts = match self.condition {
            Condition::All(parts) => parts,
            other => vec![other],
        };
        parts.push(Condition::Tags(tags));

        Self {
            condition: Condition::all(parts),
            text: self.text,
        }
    }
}

impl From<Condition> for Predicate {
    fn from(condition: Condition) -> Self {
        Self {
            condition,
            text: None,
        }
    }
}

impl fmt::Display for Predicate {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.text {
            Some(text) => fmt::Display::fmt(text, out),
            None => write!(out, "{:?}", self.condition),
        }
    }
}

impl fmt::Debug for Predicate {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// A condition on a point, apart from its time. The reader recurses into it, so whoever builds one must limit its depth
/// to about [`Condition::MAX_DEPTH`].
#[derive(Debug, Clone)]
pub enum Condition {
    /// A missing tag counts as the empty string.
    Tags(SeriesFilter),
    Field(FieldComparison),
    Computed(Arc<dyn RowTest>),
    All(Vec<Condition>),
    Any(Vec<Condition>),
}

/// Compares a numeric field with a number: as floats if either is one, and exactly otherwise. It never holds for a point
/// that lacks the field.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldComparison {
    pub field: FieldRef,
    pub operator: Comparison,
    pub number: Number,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// The operator that gives the same result with swapped operands.
    #[must_use]
    pub fn mirrored(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Number {
    Float(f64),
    Integer(i64),
    Unsigned(u64),
}

/// A condition that a query language evaluates by its own rules.
pub trait RowTest: fmt::Debug + Send + Sync {
    /// The columns that the test needs.
    fn inputs(&self) -> &[TestInput];

    /// Returns which of `rows` rows match. `inputs` has an array for each of [`RowTest::inputs`].
    fn evaluate(&self, inputs: &[ArrayRef], rows: usize) -> BooleanBuffer;
}

/// A column that a [`RowTest`] needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TestInput {
    /// Strings; empty if the series lacks the tag.
    Tag(String),
    /// Null if the point lacks the field.
    Field(FieldRef),
    /// Integers, in nanoseconds since 1970.
    Time,
}

impl Condition {
    /// The depth of nesting that every thread has enough stack for.
    pub const MAX_DEPTH: usize = 200;

    /// Holds if all of `parts` do. The parts that concern only tags become one.
    #[must_use]
    pub fn all(parts: Vec<Condition>) -> Self {
        Self::join(parts, SeriesFilter::And, Self::All)
    }

    /// Holds if any of `parts` does. The parts that concern only tags become one.
    #[must_use]
    pub fn any(parts: Vec<Condition>) -> Self {
        Self::join(parts, SeriesFilter::Or, Self::Any)
    }

    fn join(
        parts: Vec<Condition>,
        join_tags: fn(Vec<SeriesFilter>) -> SeriesFilter,
        join: fn(Vec<Condition>) -> Condition,
    ) -> Self {
        let mut tags = Vec::new();
        let mut others = Vec::new();
        for part in parts {
            match part {
                Self::Tags(filter) => tags.push(filter),
                other => others.push(other),
            }
        }
        match <[SeriesFilter; 1]>::try_from(tags) {
            Ok([only]) => others.push(Self::Tags(only)),
            Err(tags) if tags.is_empty() => {}
            Err(tags) => others.push(Self::Tags(join_tags(tags))),
        }
        match <[Condition; 1]>::try_from(others) {
            Ok([only]) => only,
            Err(others) => join(others),
        }
    }

    /// A condition on tags that the series of every matching point meets; `None` if any series may have such a point.
    #[must_use]
    pub fn series_filter(&self) -> Option<Cow<'_, SeriesFilter>> {
        let owned = |part: &Condition| part.series_filter().map(Cow::into_owned);
        match self {
            Self::Tags(filter) => Some(Cow::Borrowed(filter)),
            Self::Field(_) | Self::Computed(_) => None,
            Self::All(parts) => {
                let filters: Vec<SeriesFilter> = parts.iter().filter_map(owned).collect();
                (!filters.is_empty()).then_some(Cow::Owned(SeriesFilter::And(filters)))
            }
            Self::Any(parts) => {
                let filters = parts.iter().map(owned).collect::<Option<_>>()?;
                Some(Cow::Owned(SeriesFilter::Or(filters)))
            }
        }
    }

    /// Calls `visit` for each field that the condition reads.
    pub fn visit_fields(&self, visit: &mut impl FnMut(&FieldRef)) {
        match self {
            Self::Tags(_) => {}
            Self::Field(comparison) => visit(&comparison.field),
            Self::Computed(test) => {
                for input in test.inputs() {
                    if let TestInput::Field(field) = input {
                        visit(field);
                    }
                }
            }
            Self::All(parts) | Self::Any(parts) => {
                for part in parts {
                    part.visit_fields(visit);
                }
            }
        }
    }
}
