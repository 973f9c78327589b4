//! Conditions on the tags of series.

use influxql::ast::{BinaryOp, Expr};
use influxql::ensure_stack;
use storage::SeriesFilter;

use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::schema::{SeriesSelection, TagValuesRequest};
use crate::system_names::{MEASUREMENT_KEY, TAG_KEY};

use super::ShowContext;
use super::casts::{names_cast_to_tag, replace_field_comparisons};

/// A condition on tags. The pseudo-tag `_name` stands for the measurement name, and `_tagKey` for the tag key that is
/// being listed.
pub(super) struct TagPredicate {
    filter: SeriesFilter,
    /// The names cast with `::tag`, which refer to a tag even if a field has the same name.
    cast_to_tag: Vec<String>,
}

/// The maximum nesting of `AND` and `OR` in a condition.
const MAX_DEPTH: usize = 500;

impl TagPredicate {
    /// # Errors
    /// [`QueryError::Invalid`] when tags do not support an operator.
    pub(super) fn new(condition: Option<&Expr>) -> Result<TagPredicate, QueryError> {
        // A comparison with a field restricts points, not series.
        let condition = condition.map(|condition| replace_field_comparisons(condition, true));
        TagPredicate::build_with(condition.as_ref(), build)
    }

    fn build_with(
        condition: Option<&Expr>,
        build: fn(&Expr, usize) -> Result<SeriesFilter, QueryError>,
    ) -> Result<TagPredicate, QueryError> {
        let always = Expr::Boolean(true);
        let condition = condition.unwrap_or(&always);
        Ok(TagPredicate {
            filter: build(condition, MAX_DEPTH)?,
            cast_to_tag: names_cast_to_tag(condition),
        })
    }

    /// The condition of a statement that lists measurements. Comparisons with `=` and `!=` must have a tag on the left
    /// and a string on the right.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] for any other comparison.
    pub(super) fn for_measurements(condition: Option<&Expr>) -> Result<TagPredicate, QueryError> {
        condition.map_or(Ok(()), check_operands)?;
        TagPredicate::build_with(condition, build)
    }

    /// Builds the condition of a statement that counts. A comparison that tags do not support matches no series instead
    /// of failing. Between two tags, `=` matches if both are present and equal, and `!=` matches in all other cases.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] when the expression is not a condition.
    pub(super) fn for_count(condition: Option<&Expr>) -> Result<TagPredicate, QueryError> {
        let condition = condition.map(|condition| replace_field_comparisons(condition, false));
        TagPredicate::build_with(condition.as_ref(), build_for_count)
    }

    /// Additionally requires a series to have every tag that the condition compares, even with `!=` and `!~`.
    /// Comparisons with `_name` become false, because it is not a real tag.
    pub(super) fn require_tags_present(self) -> TagPredicate {
        TagPredicate {
            filter: require_tags_present(self.filter),
            ..self
        }
    }

    /// Returns the filter that selects which series of a measurement are listed. As in InfluxDB, comparisons with
    /// fields match every series, because they filter points and not series.
    pub(super) fn listing_filter(
        &self,
        measurement: &str,
        is_field: &dyn Fn(&str) -> bool,
    ) -> SeriesFilter {
        let is_field = |key: &str| !self.cast_to_tag.iter().any(|tag| tag == key) && is_field(key);
        let filter = bind_measurement(&without_fields(&self.filter, &is_field), measurement);
        without_tag_key(&filter)
    }

    /// The condition on the series of a measurement.
    pub(super) fn series_filter(&self, measurement: &str) -> SeriesFilter {
        without_tag_key(&bind_measurement(&self.filter, measurement))
    }

    /// The part of the condition that filters series when a statement lists tags. As in InfluxDB, comparisons with
    /// `_name` or `_tagKey` are removed wherever they occur and are checked separately.
    pub(super) fn series_predicate(&self) -> TagPredicate {
        let series_filter = extract_comparisons(&self.filter, &|keys| {
            !keys
                .iter()
                .any(|key| key == MEASUREMENT_KEY || key == TAG_KEY)
        });
        TagPredicate {
            filter: series_filter.unwrap_or(SeriesFilter::Const(true)),
            cast_to_tag: self.cast_to_tag.clone(),
        }
    }

    /// Returns true if the measurement satisfies the comparisons with `_name`.
    pub(super) fn matches_name(&self, measurement: &str) -> bool {
        let name_filter = extract_comparisons(&self.filter, &|keys| {
            keys.iter().any(|key| key == MEASUREMENT_KEY)
        });
        name_filter.is_none_or(|filter| {
            filter.matches(&|key| match key {
                MEASUREMENT_KEY => measurement,
                _ => "",
            })
        })
    }

    /// Returns true if a listed key matches the comparisons with `_tagKey`.
    pub(super) fn matches_key(&self, key: &str) -> bool {
        let key_filter =
            extract_comparisons(&self.filter, &|keys| keys.iter().any(|key| key == TAG_KEY));
        key_filter.is_none_or(|filter| {
            filter.matches(&|tag_key| match tag_key {
                TAG_KEY => key,
                _ => "",
            })
        })
    }

    /// Returns true if the condition matches a series whose only tag is `key` with the given `value`.
    pub(super) fn matches_single_tag(&self, measurement: &str, key: &str, value: &str) -> bool {
        self.filter.matches(&|tag_key| match tag_key {
            MEASUREMENT_KEY => measurement,
            _ if tag_key == key => value,
            _ => "",
        })
    }

    /// Returns true if a measurement as a whole matches. `=` matches if any series has the tag value, and `!=` matches
    /// if no series has it. A measurement without the tag matches neither.
    ///
    /// # Errors
    /// When points cannot be read.
    pub(super) fn matches_measurement(
        &self,
        show: &ShowContext<'_>,
        database: &str,
        measurement: &str,
    ) -> Result<bool, QueryError> {
        show.measurement_matches(database, measurement, &self.filter)
    }

    pub(super) fn is_always_true(&self) -> bool {
        matches!(self.filter, SeriesFilter::Const(true))
    }
}

impl ShowContext<'_> {
    fn measurement_matches(
        &self,
        database: &str,
        measurement: &str,
        filter: &SeriesFilter,
    ) -> Result<bool, QueryError> {
        let is_match = |part: &SeriesFilter| self.measurement_matches(database, measurement, part);
        match filter {
            SeriesFilter::Const(value) => Ok(*value),
            SeriesFilter::And(parts) => {
                for part in parts {
                    if !is_match(part)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            SeriesFilter::Or(parts) => {
                for part in parts {
                    if is_match(part)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            SeriesFilter::Not(inner) => match &**inner {
                SeriesFilter::Const(value) => Ok(!value),
                inner => Ok(self.any_value_matches(database, measurement, inner)? == Some(false)),
            },
            part => Ok(self.any_value_matches(database, measurement, part)? == Some(true)),
        }
    }

    /// Returns true if any value of a tag matches a comparison; `None` if the measurement lacks the tag, or the
    /// comparison is between two tags.
    fn any_value_matches(
        &self,
        database: &str,
        measurement: &str,
        comparison: &SeriesFilter,
    ) -> Result<Option<bool>, QueryError> {
        let key = match comparison {
            SeriesFilter::Equal { key, .. } | SeriesFilter::Match { key, .. } => key,
            _ => return Ok(None),
        };
        if key == MEASUREMENT_KEY {
            return Ok(Some(comparison.matches(&|_| measurement)));
        }
        let key_filter = |tag_key: &str| tag_key == key;
        let all = SeriesFilter::Const(true);
        let any_value = |filter: &SeriesFilter, value_filter: &dyn Fn(&str) -> bool| {
            let request = TagValuesRequest {
                selection: SeriesSelection::new(filter, &self.budget),
                key_filter: &key_filter,
                value_filter,
                offset: 0,
                limit: 1,
            };
            let mut has_value = false;
            self.schema
                .tag_values(database, measurement, &request, &mut |_, _| {
                    has_value = true;
                })?;
            Ok::<bool, QueryError>(has_value)
        };
        if !any_value(&all, &|_| true)? {
            return Ok(None);
        }
        any_value(comparison, &|value| comparison.matches(&|_| value)).map(Some)
    }
}

/// Returns the remaining depth one level down. Fails if the nesting limit is exceeded.
fn descend(depth_left: usize) -> Result<usize, QueryError> {
    let remaining = depth_left.checked_sub(1);
    remaining.ok_or_else(|| {
        QueryError::Invalid(format!(
            "the condition has more than {MAX_DEPTH} levels of nested AND and OR"
        ))
    })
}

fn build(expr: &Expr, depth_left: usize) -> Result<SeriesFilter, QueryError> {
    let build_child = |child: &Expr| build(child, descend(depth_left)?);
    let (op, lhs, rhs) = match expr {
        Expr::Paren(inner) => return ensure_stack(|| build(inner, depth_left)),
        Expr::Boolean(value) => return Ok(SeriesFilter::Const(*value)),
        Expr::Binary { op, lhs, rhs } => (*op, lhs, rhs),
        _ => return Err(invalid("invalid condition")),
    };

    match op {
        BinaryOp::And => {
            return Ok(SeriesFilter::And(vec![
                build_child(lhs)?,
                build_child(rhs)?,
            ]));
        }
        BinaryOp::Or => return Ok(SeriesFilter::Or(vec![build_child(lhs)?, build_child(rhs)?])),
        _ if is_tag_operator(op) => {}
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
            pattern: TextPattern::new(pattern)?.for_index(),
        },
        // InfluxDB does not compare the values of two tags: `=` requires both tags, `!=` the first without the second.
        Expr::VarRef { name, .. } if key != MEASUREMENT_KEY && name != MEASUREMENT_KEY => {
            let other = has_tag(name).negated_unless(positive);
            return Ok(SeriesFilter::And(vec![has_tag(&key), other]));
        }
        Expr::VarRef { name, .. } => SeriesFilter::EqualKeys(key, name.clone()),
        // Tags are strings, so a comparison with a number refers to a field.
        _ => return Ok(SeriesFilter::Const(true)),
    };
    Ok(comparison.negated_unless(positive))
}

fn check_operands(expr: &Expr) -> Result<(), QueryError> {
    match expr {
        Expr::Paren(inner) => ensure_stack(|| check_operands(inner)),
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            lhs,
            rhs,
        } => ensure_stack(|| {
            check_operands(lhs)?;
            check_operands(rhs)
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
                let message = format!("right side of '{op}' must be a tag value string");
                return Err(invalid(&message));
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

fn is_tag_operator(op: BinaryOp) -> bool {
    matches!(
        op,
        BinaryOp::Eq | BinaryOp::NotEq | BinaryOp::EqRegex | BinaryOp::NotEqRegex
    )
}

fn build_for_count(expr: &Expr, depth_left: usize) -> Result<SeriesFilter, QueryError> {
    let build_child = |child: &Expr| build_for_count(child, descend(depth_left)?);
    match expr {
        Expr::Paren(inner) => ensure_stack(|| build_for_count(inner, depth_left)),
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => {
            let parts = vec![build_child(lhs)?, build_child(rhs)?];
            Ok(match op {
                BinaryOp::And => SeriesFilter::And(parts),
                _ => SeriesFilter::Or(parts),
            })
        }
        Expr::Binary { op, .. } if !is_tag_operator(*op) => Ok(SeriesFilter::Const(false)),
        Expr::Binary { op, lhs, rhs } => match (&**lhs, &**rhs) {
            (Expr::VarRef { name: left, .. }, Expr::VarRef { name: right, .. }) => {
                let equal = SeriesFilter::EqualKeys(left.clone(), right.clone());
                let present_and_equal = SeriesFilter::And(vec![equal, has_tag(left)]);
                Ok(present_and_equal.negated_unless(*op == BinaryOp::Eq))
            }
            (Expr::VarRef { .. }, Expr::String(_) | Expr::Regex(_))
            | (Expr::String(_) | Expr::Regex(_), Expr::VarRef { .. }) => build(expr, depth_left),
            _ => Ok(SeriesFilter::Const(false)),
        },
        _ => build(expr, depth_left),
    }
}

fn without_fields(filter: &SeriesFilter, is_field: &dyn Fn(&str) -> bool) -> SeriesFilter {
    let map_parts = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        parts
            .iter()
            .map(|part| without_fields(part, is_field))
            .collect()
    };
    match filter {
        SeriesFilter::And(parts) => SeriesFilter::And(map_parts(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(map_parts(parts)),
        comparison => {
            let mut keys = Vec::new();
            collect_keys(comparison, &mut keys);
            if keys.iter().any(|key| is_field(key)) {
                SeriesFilter::Const(true)
            } else {
                comparison.clone()
            }
        }
    }
}

/// Replaces the comparisons with `_tagKey` by `true`.
fn without_tag_key(filter: &SeriesFilter) -> SeriesFilter {
    let map_parts = |parts: &[SeriesFilter]| parts.iter().map(without_tag_key).collect();
    match filter {
        SeriesFilter::And(parts) => SeriesFilter::And(map_parts(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(map_parts(parts)),
        comparison => {
            let mut keys = Vec::new();
            collect_keys(comparison, &mut keys);
            if keys.iter().any(|key| key == TAG_KEY) {
                SeriesFilter::Const(true)
            } else {
                comparison.clone()
            }
        }
    }
}

/// Keeps only the comparisons whose keys satisfy `keys_match`. Returns `None` if there are none.
fn extract_comparisons(
    filter: &SeriesFilter,
    keys_match: &dyn Fn(&[String]) -> bool,
) -> Option<SeriesFilter> {
    let map_parts = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        let parts = parts
            .iter()
            .filter_map(|part| extract_comparisons(part, keys_match));
        parts.collect()
    };
    let join_parts =
        |mut parts: Vec<SeriesFilter>, join: fn(Vec<SeriesFilter>) -> SeriesFilter| match parts
            .len()
        {
            0 => None,
            1 => parts.pop(),
            _ => Some(join(parts)),
        };
    match filter {
        SeriesFilter::And(parts) => join_parts(map_parts(parts), SeriesFilter::And),
        SeriesFilter::Or(parts) => join_parts(map_parts(parts), SeriesFilter::Or),
        comparison => {
            let mut keys = Vec::new();
            collect_keys(comparison, &mut keys);
            keys_match(&keys).then(|| comparison.clone())
        }
    }
}

/// Matches series that have a tag.
fn has_tag(key: &str) -> SeriesFilter {
    let absent = SeriesFilter::Equal {
        key: key.to_owned(),
        value: String::new(),
    };
    absent.negated()
}

fn require_tags_present(filter: SeriesFilter) -> SeriesFilter {
    let map_parts =
        |parts: Vec<SeriesFilter>| parts.into_iter().map(require_tags_present).collect();
    match filter {
        SeriesFilter::Const(_) => filter,
        SeriesFilter::And(parts) => SeriesFilter::And(map_parts(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(map_parts(parts)),
        comparison => {
            let mut keys = Vec::new();
            collect_keys(&comparison, &mut keys);
            if keys.iter().any(|key| key == MEASUREMENT_KEY) {
                return SeriesFilter::Const(false);
            }
            if keys.iter().any(|key| key == TAG_KEY) {
                return comparison;
            }
            let mut parts: Vec<SeriesFilter> = keys.iter().map(|key| has_tag(key)).collect();
            parts.push(comparison);
            SeriesFilter::And(parts)
        }
    }
}

/// Collects the tags that a condition refers to.
fn collect_keys(filter: &SeriesFilter, keys: &mut Vec<String>) {
    match filter {
        SeriesFilter::Const(_) => {}
        SeriesFilter::Equal { key, .. } | SeriesFilter::Match { key, .. } => keys.push(key.clone()),
        SeriesFilter::EqualKeys(left, right) => keys.extend([left.clone(), right.clone()]),
        SeriesFilter::Not(inner) => collect_keys(inner, keys),
        SeriesFilter::And(parts) | SeriesFilter::Or(parts) => {
            parts.iter().for_each(|part| collect_keys(part, keys));
        }
    }
}

fn invalid(message: &str) -> QueryError {
    QueryError::Invalid(message.to_owned())
}

/// Substitutes the measurement's name for `_name` and evaluates those comparisons.
fn bind_measurement(filter: &SeriesFilter, measurement: &str) -> SeriesFilter {
    let map_parts = |parts: &[SeriesFilter]| -> Vec<SeriesFilter> {
        parts
            .iter()
            .map(|part| bind_measurement(part, measurement))
            .collect()
    };
    let is_name = |key: &str| key == MEASUREMENT_KEY;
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
        SeriesFilter::Not(inner) => bind_measurement(inner, measurement).negated(),
        SeriesFilter::And(parts) => SeriesFilter::And(map_parts(parts)),
        SeriesFilter::Or(parts) => SeriesFilter::Or(map_parts(parts)),
        other => other.clone(),
    }
}
