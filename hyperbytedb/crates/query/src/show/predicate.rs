//! Conditions on the tags of series.

use influxql::ast::{BinaryOp, Expr};
use influxql::deeper;
use storage::{SeriesFilter, ValuePattern};

use crate::error::QueryError;
use crate::expression::compile_regex;
use crate::schema::{Selection, TagValuesWanted};

use super::Show;
use super::casts::{cast_to_tag, replace_field_comparisons};

/// A condition on tags. The tag `_name` is the measurement, `_tagKey` the listed key.
pub(super) struct Predicate {
    filter: SeriesFilter,
    /// The names with `::tag`, which mean a tag even if a field has the same name.
    cast_to_tag: Vec<String>,
}

const NAME: &str = "_name";
const TAG_KEY: &str = "_tagKey";
/// The maximum nesting of `AND` and `OR` in a condition.
const LEVELS_MAX: usize = 500;

impl Predicate {
    /// # Errors
    /// [`QueryError::Invalid`] when tags do not support an operator.
    pub(super) fn new(condition: Option<&Expr>) -> Result<Predicate, QueryError> {
        // A comparison with a field restricts points, not series.
        let condition = condition.map(|condition| replace_field_comparisons(condition, true));
        Predicate::build_with(condition.as_ref(), build)
    }

    fn build_with(
        condition: Option<&Expr>,
        build: fn(&Expr, usize) -> Result<SeriesFilter, QueryError>,
    ) -> Result<Predicate, QueryError> {
        let always = Expr::Boolean(true);
        let condition = condition.unwrap_or(&always);
        Ok(Predicate {
            filter: build(condition, LEVELS_MAX)?,
            cast_to_tag: cast_to_tag(condition),
        })
    }

    /// The condition of a statement that lists measurements. Comparisons with `=` and `!=` must have a tag on the left
    /// and a string on the right.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] for any other comparison.
    pub(super) fn of_measurements(condition: Option<&Expr>) -> Result<Predicate, QueryError> {
        condition.map_or(Ok(()), check_sides)?;
        Predicate::build_with(condition, build)
    }

    /// The condition of a statement that counts. A comparison that tags do not support matches no series instead of
    /// failing. A comparison of two tags requires that both exist, or with `!=` that only one does.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] when the expression is not a condition.
    pub(super) fn of_count(condition: Option<&Expr>) -> Result<Predicate, QueryError> {
        let condition = condition.map(|condition| replace_field_comparisons(condition, false));
        Predicate::build_with(condition.as_ref(), build_for_count)
    }

    /// Also requires that a series has every tag that is compared, even with `!=` and `!~`. No measurement has a tag
    /// `_name`.
    pub(super) fn where_present(self) -> Predicate {
        Predicate {
            filter: where_present(self.filter),
            ..self
        }
    }

    /// The condition on the listed series of a measurement. Comparisons with fields match every series, as in InfluxDB,
    /// because they restrict points.
    pub(super) fn of_listed(
        &self,
        measurement: &str,
        is_field: &dyn Fn(&str) -> bool,
    ) -> SeriesFilter {
        let is_field = |key: &str| !self.cast_to_tag.iter().any(|tag| tag == key) && is_field(key);
        let filter = with_name(&without_fields(&self.filter, &is_field), measurement);
        without_tag_key(&filter)
    }

    /// The condition on the series of a measurement.
    pub(super) fn of(&self, measurement: &str) -> SeriesFilter {
        without_tag_key(&with_name(&self.filter, measurement))
    }

    /// The part of the condition that applies to the series when a statement lists tags. As in InfluxDB, comparisons
    /// with the measurement or the listed key are removed wherever they occur, and must hold in addition.
    pub(super) fn of_tags(&self) -> Predicate {
        let of_series = part_of(&self.filter, &|keys| {
            !keys.iter().any(|key| key == NAME || key == TAG_KEY)
        });
        Predicate {
            filter: of_series.unwrap_or(SeriesFilter::Const(true)),
            cast_to_tag: self.cast_to_tag.clone(),
        }
    }

    /// Returns true if the measurement matches the comparisons with its name.
    pub(super) fn passes_name(&self, measurement: &str) -> bool {
        let of_name = part_of(&self.filter, &|keys| keys.iter().any(|key| key == NAME));
        of_name.is_none_or(|filter| {
            filter.matches(&|key| match key {
                NAME => measurement,
                _ => "",
            })
        })
    }

    /// Returns true if a listed key matches the comparisons with `_tagKey`.
    pub(super) fn passes_key(&self, key: &str) -> bool {
        let of_key = part_of(&self.filter, &|keys| keys.iter().any(|key| key == TAG_KEY));
        of_key.is_none_or(|filter| {
            filter.matches(&|own| match own {
                TAG_KEY => key,
                _ => "",
            })
        })
    }

    /// Returns true if the condition matches one tag while all others are empty.
    pub(super) fn passes_alone(&self, measurement: &str, key: &str, value: &str) -> bool {
        self.filter.matches(&|wanted| match wanted {
            NAME => measurement,
            _ if wanted == key => value,
            _ => "",
        })
    }

    /// Returns true if a measurement as a whole matches: `=` requires a series with the value, `!=` that there is none.
    /// A measurement without the tag matches neither.
    ///
    /// # Errors
    /// When points cannot be read.
    pub(super) fn passes_measurement(
        &self,
        show: &Show<'_>,
        database: &str,
        measurement: &str,
    ) -> Result<bool, QueryError> {
        show.measurement_passes(database, measurement, &self.filter)
    }

    pub(super) fn is_always_true(&self) -> bool {
        matches!(self.filter, SeriesFilter::Const(true))
    }
}

impl Show<'_> {
    fn measurement_passes(
        &self,
        database: &str,
        measurement: &str,
        filter: &SeriesFilter,
    ) -> Result<bool, QueryError> {
        let passes = |part: &SeriesFilter| self.measurement_passes(database, measurement, part);
        match filter {
            SeriesFilter::Const(value) => Ok(*value),
            SeriesFilter::And(parts) => {
                for part in parts {
                    if !passes(part)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            SeriesFilter::Or(parts) => {
                for part in parts {
                    if passes(part)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            SeriesFilter::Not(inner) => match &**inner {
                SeriesFilter::Const(value) => Ok(!value),
                inner => Ok(self.any_value(database, measurement, inner)? == Some(false)),
            },
            part => Ok(self.any_value(database, measurement, part)? == Some(true)),
        }
    }

    /// Returns true if any value of a tag matches a comparison; `None` if the measurement lacks the tag, or the
    /// comparison is between two tags.
    fn any_value(
        &self,
        database: &str,
        measurement: &str,
        comparison: &SeriesFilter,
    ) -> Result<Option<bool>, QueryError> {
        let key = match comparison {
            SeriesFilter::Equal { key, .. } | SeriesFilter::Match { key, .. } => key,
            _ => return Ok(None),
        };
        if key == NAME {
            return Ok(Some(comparison.matches(&|_| measurement)));
        }
        let has_key = |own: &str| own == key;
        let all = SeriesFilter::Const(true);
        let any = |filter: &SeriesFilter, passes: &dyn Fn(&str) -> bool| {
            let wanted = TagValuesWanted {
                selection: Selection::of(filter),
                has_key: &has_key,
                passes,
                offset: 0,
                limit: 1,
            };
            let mut found = false;
            self.schema
                .tag_values(database, measurement, &wanted, &mut |_, _| found = true)?;
            Ok::<bool, QueryError>(found)
        };
        if !any(&all, &|_| true)? {
            return Ok(None);
        }
        any(comparison, &|value| comparison.matches(&|_| value)).map(Some)
    }
}

/// Descends one level and fails at the maximum nesting.
fn below(levels: usize) -> Result<usize, QueryError> {
    let less = levels.checked_sub(1);
    less.ok_or_else(|| {
        QueryError::Invalid(format!(
            "the condition has more than {LEVELS_MAX} levels of nested AND and OR"
        ))
    })
}

fn build(expr: &Expr, levels: usize) -> Result<SeriesFilter, QueryError> {
    let part = |part: &Expr| build(part, below(levels)?);
    let (op, lhs, rhs) = match expr {
        Expr::Paren(inner) => return deeper(|| build(inner, levels)),
        Expr::Boolean(value) => return Ok(SeriesFilter::Const(*value)),
        Expr::Binary { op, lhs, rhs } => (*op, lhs, rhs),
        _ => return Err(invalid("invalid condition")),
    };
    match op {
        BinaryOp::And => return Ok(SeriesFilter::And(vec![part(lhs)?, part(rhs)?])),
        BinaryOp::Or => return Ok(SeriesFilter::Or(vec![part(lhs)?, part(rhs)?])),
        _ if compares_tags(op) => {}
        _ => return Err(invalid("invalid tag comparison operator")),
    }
    let positive = matches!(op, BinaryOp::Eq | BinaryOp::EqRegex);
    let (key, other) = match (&**lhs, &**rhs) {
        (Expr::VarRef { name, .. }, other) | (other, Expr::VarRef { name, .. }) => {
            (name.clone(), other)
        }
        _ => return Ok(SeriesFilter::Const(false)),
    };
    let comparison = match other {
        Expr::String(value) => SeriesFilter::Equal {
            key,
            value: value.clone(),
        },
        Expr::Regex(pattern) => SeriesFilter::Match {
            key,
            pattern: ValuePattern::new(compile_regex(pattern)?),
        },
        // InfluxDB does not compare the values of two tags: `=` requires both tags, `!=` the first without the second.
        Expr::VarRef { name, .. } if key != NAME && name != NAME => {
            let other = is_there(name).negated_unless(positive);
            return Ok(SeriesFilter::And(vec![is_there(&key), other]));
        }
        Expr::VarRef { name, .. } => SeriesFilter::EqualKeys(key, name.clone()),
        // Tags are strings, so a comparison with a number refers to a field.
        _ => return Ok(SeriesFilter::Const(true)),
    };
    Ok(comparison.negated_unless(positive))
}

fn check_sides(expr: &Expr) -> Result<(), QueryError> {
    match expr {
        Expr::Paren(inner) => deeper(|| check_sides(inner)),
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            lhs,
            rhs,
        } => deeper(|| {
            check_sides(lhs)?;
            check_sides(rhs)
        }),
        Expr::Binary {
            op: op @ (BinaryOp::Eq | BinaryOp::NotEq),
            lhs,
            rhs,
        } => {
            let op = op.symbol();
            if !matches!(**lhs, Expr::VarRef { .. }) {
                return Err(invalid(&format!("left side of '{op}' must be a tag key")));
            }
            if !matches!(**rhs, Expr::String(_)) {
                let text = format!("right side of '{op}' must be a tag value string");
                return Err(invalid(&text));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn compares_tags(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Eq | BinaryOp::NotEq | BinaryOp::EqRegex | BinaryOp::NotEqRegex
    )
}

fn build_for_count(expr: &Expr, levels: usize) -> Result<SeriesFilter, QueryError> {
    let part = |part: &Expr| build_for_count(part, below(levels)?);
    match expr {
        Expr::Paren(inner) => deeper(|| build_for_count(inner, levels)),
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => {
            let parts = vec![part(lhs)?, part(rhs)?];
            Ok(match op {
                BinaryOp::And => SeriesFilter::And(parts),
                _ => SeriesFilter::Or(parts),
            })
        }
        Expr::Binary { op, .. } if !compares_tags(*op) => Ok(SeriesFilter::Const(false)),
        Expr::Binary { op, lhs, rhs } => match (&**lhs, &**rhs) {
            (Expr::VarRef { name: left, .. }, Expr::VarRef { name: right, .. }) => {
                let equal = SeriesFilter::EqualKeys(left.clone(), right.clone());
                let both = SeriesFilter::And(vec![equal, is_there(left)]);
                Ok(both.negated_unless(*op == BinaryOp::Eq))
            }
            (Expr::VarRef { .. }, Expr::String(_) | Expr::Regex(_))
            | (Expr::String(_) | Expr::Regex(_), Expr::VarRef { .. }) => build(expr, levels),
            _ => Ok(SeriesFilter::Const(false)),
        },
        _ => build(expr, levels),
    }
}

fn without_fields(filter: &SeriesFilter, is_field: &dyn Fn(&str) -> bool) -> SeriesFilter {
    let all = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        parts
            .iter()
            .map(|part| without_fields(part, is_field))
            .collect()
    };
    match filter {
        SeriesFilter::And(parts) => SeriesFilter::And(all(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(all(parts)),
        comparison => {
            let mut keys = Vec::new();
            keys_of(comparison, &mut keys);
            match keys.iter().any(|key| is_field(key)) {
                true => SeriesFilter::Const(true),
                false => comparison.clone(),
            }
        }
    }
}

/// Removes the comparisons with the listed key from a condition.
fn without_tag_key(filter: &SeriesFilter) -> SeriesFilter {
    let all = |parts: &[SeriesFilter]| parts.iter().map(without_tag_key).collect();
    match filter {
        SeriesFilter::And(parts) => SeriesFilter::And(all(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(all(parts)),
        comparison => {
            let mut keys = Vec::new();
            keys_of(comparison, &mut keys);
            match keys.iter().any(|key| key == TAG_KEY) {
                true => SeriesFilter::Const(true),
                false => comparison.clone(),
            }
        }
    }
}

/// The part of a condition that consists of the comparisons with matching keys.
fn part_of(filter: &SeriesFilter, is_meant: &dyn Fn(&[String]) -> bool) -> Option<SeriesFilter> {
    let all = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        let parts = parts.iter().filter_map(|part| part_of(part, is_meant));
        parts.collect()
    };
    let joined =
        |mut parts: Vec<SeriesFilter>, join: fn(Vec<SeriesFilter>) -> SeriesFilter| match parts
            .len()
        {
            0 => None,
            1 => parts.pop(),
            _ => Some(join(parts)),
        };
    match filter {
        SeriesFilter::And(parts) => joined(all(parts), SeriesFilter::And),
        SeriesFilter::Or(parts) => joined(all(parts), SeriesFilter::Or),
        comparison => {
            let mut keys = Vec::new();
            keys_of(comparison, &mut keys);
            is_meant(&keys).then(|| comparison.clone())
        }
    }
}

/// Matches series that have a tag.
fn is_there(key: &str) -> SeriesFilter {
    let absent = SeriesFilter::Equal {
        key: key.to_owned(),
        value: String::new(),
    };
    absent.negated()
}

fn where_present(filter: SeriesFilter) -> SeriesFilter {
    let all = |parts: Vec<SeriesFilter>| parts.into_iter().map(where_present).collect();
    match filter {
        SeriesFilter::Const(_) => filter,
        SeriesFilter::And(parts) => SeriesFilter::And(all(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(all(parts)),
        comparison => {
            let mut keys = Vec::new();
            keys_of(&comparison, &mut keys);
            if keys.iter().any(|key| key == NAME) {
                return SeriesFilter::Const(false);
            }
            if keys.iter().any(|key| key == TAG_KEY) {
                return comparison;
            }
            let mut parts: Vec<SeriesFilter> = keys.iter().map(|key| is_there(key)).collect();
            parts.push(comparison);
            SeriesFilter::And(parts)
        }
    }
}

/// Collects the tags that a condition refers to.
fn keys_of(filter: &SeriesFilter, keys: &mut Vec<String>) {
    match filter {
        SeriesFilter::Const(_) => {}
        SeriesFilter::Equal { key, .. } | SeriesFilter::Match { key, .. } => keys.push(key.clone()),
        SeriesFilter::EqualKeys(left, right) => keys.extend([left.clone(), right.clone()]),
        SeriesFilter::Not(inner) => keys_of(inner, keys),
        SeriesFilter::And(parts) | SeriesFilter::Or(parts) => {
            parts.iter().for_each(|part| keys_of(part, keys));
        }
    }
}

fn invalid(text: &str) -> QueryError {
    QueryError::Invalid(text.to_owned())
}

/// Evaluates the comparisons with the measurement's name.
fn with_name(filter: &SeriesFilter, measurement: &str) -> SeriesFilter {
    let all = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        parts
            .iter()
            .map(|part| with_name(part, measurement))
            .collect()
    };
    let is_name = |key: &str| key == NAME;
    match filter {
        SeriesFilter::Equal { key, .. } | SeriesFilter::Match { key, .. } if is_name(key) => {
            SeriesFilter::Const(filter.matches(&|_| measurement))
        }
        SeriesFilter::EqualKeys(left, right) => match (is_name(left), is_name(right)) {
            (true, true) => SeriesFilter::Const(true),
            (false, false) => filter.clone(),
            (left_is_name, _) => SeriesFilter::Equal {
                key: if left_is_name { right } else { left }.clone(),
                value: measurement.to_owned(),
            },
        },
        SeriesFilter::Not(inner) => with_name(inner, measurement).negated(),
        SeriesFilter::And(parts) => SeriesFilter::And(all(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(all(parts)),
        other => other.clone(),
    }
}
