//! The `WHERE` clause, resolved for one measurement.
//!
//! Unlike in a query, `OR` has its true meaning between times too.

use std::cmp::Ordering;

use correction_protocol::{Content, Tags};
use influxql::ast::{BinaryOp, Expr};
use points::TimeSpan;
use re2_syntax::translate_regex;
use regex::Regex;
use serde::Serialize;

use super::term::{Binder, Key, MAX_DEPTH, Operand, Term};
use super::time_bound::compared_times;
use crate::error::{PointError, StatementError};
use crate::point::{Fields, Point};

const NO_TIME: TimeSpan = TimeSpan::new(0, -1);

#[derive(Debug)]
pub enum Condition {
    Constant(bool),
    All(Vec<Condition>),
    Any(Vec<Condition>),
    Time(TimeSpan),
    Comparison(BinaryOp, Term, Term),
    /// The flag is false for `!~`.
    Match(Term, Regex, bool),
}

/// The series that the node need read, in the JSON of its `SeriesPredicate`. A missing tag has the empty value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum TagFilter {
    Equal(String, String),
    NotEqual(String, String),
    Match(String, String),
    NotMatch(String, String),
    And(Vec<TagFilter>),
    Or(Vec<TagFilter>),
}

pub fn compile_regex(pattern: &str) -> Result<Regex, StatementError> {
    let invalid = |reason: String| StatementError::Regex {
        pattern: pattern.to_string(),
        reason,
    };
    let translated = translate_regex(pattern).map_err(|error| invalid(error.to_string()))?;
    Regex::new(&translated).map_err(|error| invalid(error.to_string()))
}

impl Condition {
    pub fn new(
        expression: &Expr,
        binder: &Binder<'_>,
        depth: usize,
    ) -> Result<Self, StatementError> {
        if depth > MAX_DEPTH {
            return Err(StatementError::TooDeep);
        }

        let expression = expression.without_parentheses();
        let (op, left, right) = match expression {
            Expr::Boolean(value) => return Ok(Self::Constant(*value)),
            Expr::Binary { op, lhs, rhs } if op.is_condition() => (*op, lhs.as_ref(), rhs.as_ref()),
            _ => return Err(StatementError::NoCondition(expression.to_string())),
        };

        if matches!(op, BinaryOp::And | BinaryOp::Or) {
            let parts = vec![
                Self::new(left, binder, depth + 1)?,
                Self::new(right, binder, depth + 1)?,
            ];
            return Ok(if op == BinaryOp::And {
                Self::All(parts)
            } else {
                Self::Any(parts)
            });
        }

        if left.without_parentheses().is_time() || right.without_parentheses().is_time() {
            return compared_times(op, left, right, binder.now, binder.zone).map(Self::Time);
        }

        let side = |side: &Expr| {
            let term = binder.term(side, depth + 1)?;
            if term.divides() {
                return Err(StatementError::DividingCondition(expression.to_string()));
            }
            if orders(op) && term.is_never_a_number() {
                return Err(StatementError::Unordered(expression.to_string()));
            }
            Ok(term)
        };
        let condition = match right {
            Expr::Regex(pattern) if op.expects_regex() => Self::Match(
                side(left)?,
                compile_regex(pattern)?,
                op == BinaryOp::EqRegex,
            ),
            _ => Self::Comparison(op, side(left)?, side(right)?),
        };
        Ok(condition.folded())
    }

    /// Decides a comparison that is the same for all points, so that tables without a match need not be read.
    fn folded(self) -> Self {
        if let Self::Comparison(_, Term::Absent, _) | Self::Comparison(_, _, Term::Absent) = self {
            return Self::Constant(false);
        }

        let mut keys = Vec::new();
        self.add_keys(&mut keys);
        let any_point = Point {
            time: 0,
            position: 0,
            fields: Fields::new(),
        };
        match self.is_true(&Tags::new(), &any_point) {
            Ok(value) if keys.is_empty() => Self::Constant(value),
            _ => self,
        }
    }

    pub fn is_true(&self, tags: &Tags, point: &Point) -> Result<bool, PointError> {
        match self {
            Self::Constant(value) => Ok(*value),
            Self::All(parts) | Self::Any(parts) => {
                let decisive = matches!(self, Self::Any(_));
                for part in parts {
                    if part.is_true(tags, point)? == decisive {
                        return Ok(decisive);
                    }
                }
                Ok(!decisive)
            }
            Self::Time(span) => Ok(span.contains(point.time)),
            Self::Comparison(op, left, right) => {
                match operand(left, tags, point)?.zip(operand(right, tags, point)?) {
                    Some((left, right)) => compare(*op, left, right),
                    None => Ok(false),
                }
            }
            Self::Match(term, regex, is_wanted) => match operand(term, tags, point)? {
                Some(Operand::Text(text)) => Ok(regex.is_match(text) == *is_wanted),
                _ => Ok(false),
            },
        }
    }

    /// Appends the tags and the fields that the condition reads.
    pub fn add_keys(&self, keys: &mut Vec<Key>) {
        match self {
            Self::Constant(_) | Self::Time(_) => {}
            Self::All(parts) | Self::Any(parts) => {
                parts.iter().for_each(|part| part.add_keys(keys))
            }
            Self::Comparison(_, left, right) => {
                left.add_keys(keys);
                right.add_keys(keys);
            }
            Self::Match(term, ..) => term.add_keys(keys),
        }
    }

    /// The times outside which the condition is false. The span is empty if it is always false.
    pub fn span(&self) -> TimeSpan {
        match self {
            Self::Constant(false) => NO_TIME,
            Self::Time(span) => *span,
            Self::All(parts) => parts
                .iter()
                .map(Self::span)
                .fold(TimeSpan::ALL, TimeSpan::intersect),
            Self::Any(parts) => parts
                .iter()
                .map(Self::span)
                .filter(|span| !span.is_empty())
                .reduce(TimeSpan::hull)
                .unwrap_or(NO_TIME),
            _ => TimeSpan::ALL,
        }
    }

    /// A filter that accepts at least the series in which the condition can be true; `None` for all series.
    pub fn tag_filter(&self) -> Option<TagFilter> {
        match self {
            Self::All(parts) => {
                let filters: Vec<TagFilter> = parts.iter().filter_map(Self::tag_filter).collect();
                (!filters.is_empty()).then_some(TagFilter::And(filters))
            }
            Self::Any(parts) => {
                let filters: Option<Vec<TagFilter>> = parts.iter().map(Self::tag_filter).collect();
                filters.map(TagFilter::Or)
            }
            Self::Comparison(op, Term::Tag(key), Term::Literal(Content::String(value)))
            | Self::Comparison(op, Term::Literal(Content::String(value)), Term::Tag(key)) => {
                match op {
                    BinaryOp::Eq => Some(TagFilter::Equal(key.clone(), value.clone())),
                    BinaryOp::NotEq => Some(TagFilter::NotEqual(key.clone(), value.clone())),
                    _ => None,
                }
            }
            Self::Match(Term::Tag(key), regex, true) => {
                Some(TagFilter::Match(key.clone(), regex.to_string()))
            }
            Self::Match(Term::Tag(key), regex, false) => {
                Some(TagFilter::NotMatch(key.clone(), regex.to_string()))
            }
            _ => None,
        }
    }
}

fn orders(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Lt | BinaryOp::LtEq | BinaryOp::Gt | BinaryOp::GtEq
    )
}

/// As in a query, a series that lacks a tag of its measurement has the empty string there.
fn operand<'a>(
    term: &'a Term,
    tags: &'a Tags,
    point: &'a Point,
) -> Result<Option<Operand<'a>>, PointError> {
    match term {
        Term::Tag(key) => Ok(Some(Operand::Text(
            tags.get(key).map_or("", String::as_str),
        ))),
        _ => term.evaluate(tags, &point.fields),
    }
}

fn compare(op: BinaryOp, left: Operand<'_>, right: Operand<'_>) -> Result<bool, PointError> {
    let ordering = match (left, right) {
        (Operand::Number(left), Operand::Number(right)) => left.compare(right),
        (Operand::Text(_), Operand::Text(_)) | (Operand::Boolean(_), Operand::Boolean(_))
            if orders(op) =>
        {
            return Err(PointError::Unordered);
        }
        (Operand::Text(left), Operand::Text(right)) => Some(left.cmp(right)),
        (Operand::Boolean(left), Operand::Boolean(right)) => Some(left.cmp(&right)),
        _ => None,
    };

    Ok(ordering.is_some_and(|ordering: Ordering| match op {
        BinaryOp::Eq => ordering.is_eq(),
        BinaryOp::NotEq => ordering.is_ne(),
        BinaryOp::Lt => ordering.is_lt(),
        BinaryOp::LtEq => ordering.is_le(),
        BinaryOp::Gt => ordering.is_gt(),
        BinaryOp::GtEq => ordering.is_ge(),
        _ => false,
    }))
}
