//! `SHOW TAG KEYS` and `SHOW TAG VALUES`.

use arrow_array::builder::StringBuilder;
use influxql::ast::{BinaryOp, Expr, ShowTagKeys, ShowTagValues, TagKeyFilter};
use influxql::ensure_stack;

use super::casts::is_cast_to_field;
use super::predicate::TagPredicate;
use super::{
    MeasurementFilter, ShowContext, page_end, paginate, result_chunk, source_measurements,
    string_column, time_bounds,
};
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::expression::column::Column;
use crate::output::SeriesChunk;
use crate::schema::{SeriesSelection, TagValuesRequest};

/// A compiled `WITH KEY …` clause.
pub(super) enum KeyFilter {
    All,
    In(Vec<String>, bool),
    Matching(TextPattern, bool),
}

impl KeyFilter {
    pub(super) fn new(filter: Option<&TagKeyFilter>) -> Result<KeyFilter, QueryError> {
        Ok(match filter {
            None => KeyFilter::All,
            Some(TagKeyFilter::Eq(key)) => KeyFilter::In(vec![key.clone()], true),
            Some(TagKeyFilter::NotEq(key)) => KeyFilter::In(vec![key.clone()], false),
            Some(TagKeyFilter::In(keys)) => KeyFilter::In(keys.clone(), true),
            Some(TagKeyFilter::EqRegex(pattern)) => {
                KeyFilter::Matching(TextPattern::new(pattern)?, true)
            }
            Some(TagKeyFilter::NotEqRegex(pattern)) => {
                KeyFilter::Matching(TextPattern::new(pattern)?, false)
            }
        })
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        match self {
            KeyFilter::All => true,
            KeyFilter::In(keys, should_match) => {
                keys.iter().any(|listed_key| listed_key == key) == *should_match
            }
            KeyFilter::Matching(pattern, should_match) => pattern.is_match(key) == *should_match,
        }
    }
}

/// Rejects comparisons between two tags. These are usually a mistake: a string was put in double quotes.
fn check_quotes(condition: Option<&Expr>) -> Result<(), QueryError> {
    match condition {
        Some(Expr::Paren(inner)) => ensure_stack(|| check_quotes(Some(inner))),
        Some(Expr::Binary { op, lhs, rhs }) => match op {
            BinaryOp::And | BinaryOp::Or => {
                ensure_stack(|| check_quotes(Some(lhs)))?;
                ensure_stack(|| check_quotes(Some(rhs)))
            }
            BinaryOp::Eq | BinaryOp::NotEq
                if matches!((&**lhs, &**rhs), (Expr::VarRef { .. }, Expr::VarRef { .. })) =>
            {
                Err(QueryError::Invalid(format!(
                    "bad WHERE clause for metaquery; one term must be a string literal tag value within single quotes: {} {} {}",
                    lhs,
                    op.symbol(),
                    rhs
                )))
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// Splits a condition at its top-level `AND`s, and returns the terms that do not refer to `value` and the terms that
/// do. Since InfluxDB 1.7, `value` refers to the tag values being listed.
fn split_value_conditions(condition: Option<Expr>) -> (Option<Expr>, Option<Expr>) {
    let Some(mut condition) = condition else {
        return (None, None);
    };
    match &mut condition {
        Expr::Binary {
            op: BinaryOp::And,
            lhs,
            rhs,
        } => {
            let (left, left_values) = ensure_stack(|| split_value_conditions(Some(lhs.take())));
            let (right, right_values) = ensure_stack(|| split_value_conditions(Some(rhs.take())));
            (and(left, right), and(left_values, right_values))
        }
        Expr::Paren(inner) => ensure_stack(|| split_value_conditions(Some(inner.take()))),
        expr => {
            let is_value_ref = |e: &Expr| {
                matches!(e, Expr::VarRef { name, .. } if name == "value") && !is_cast_to_field(e)
            };
            if expr.any(is_value_ref) {
                (None, Some(condition))
            } else {
                (Some(condition), None)
            }
        }
    }
}

fn and(left: Option<Expr>, right: Option<Expr>) -> Option<Expr> {
    match (left, right) {
        (Some(lhs), Some(rhs)) => Some(Expr::Binary {
            op: BinaryOp::And,
            lhs: Box::new(lhs),
            rhs: Box::new(rhs),
        }),
        (left, right) => left.or(right),
    }
}

impl ShowContext<'_> {
    pub(super) fn tag_keys(&self, statement: &ShowTagKeys) -> Result<Vec<SeriesChunk>, QueryError> {
        let show = &statement.show;
        let database = self.existing_database(show.database.as_deref())?;
        let measurements = MeasurementFilter::new(source_measurements(&show.sources))?;
        let (condition, range) = self.split_time_range(show.condition.as_ref())?;
        check_quotes(condition.as_ref())?;
        let predicate = TagPredicate::new(condition.as_ref())?;
        let series_predicate = predicate.series_predicate();
        let keys = KeyFilter::new(statement.key.as_ref())?;
        let policy = self.named_policy(&database, &show.sources)?;
        let mut out = Vec::new();
        for name in self.matching_measurements(&database, policy.as_deref(), &measurements) {
            if !predicate.matches_name(&name) {
                continue;
            }
            self.check()?;
            let filter = self.listing_filter(&series_predicate, &database, &name);
            let selection = SeriesSelection {
                filter: &filter,
                time: time_bounds(range),
                policy: policy.as_deref(),
                budget: &self.budget,
            };
            let mut tag_keys = self.schema.tag_keys(&database, &name, selection)?;
            tag_keys.retain(|key| keys.contains(key));
            let tag_keys = paginate(tag_keys, show.limit, show.offset);
            if !tag_keys.is_empty() {
                let column = string_column(tag_keys.iter().map(String::as_str));
                out.push(result_chunk(&name, &["tagKey"], vec![column]));
            }
        }
        Ok(paginate(out, statement.slimit, statement.soffset))
    }

    pub(super) fn tag_values(
        &self,
        statement: &ShowTagValues,
    ) -> Result<Vec<SeriesChunk>, QueryError> {
        let show = &statement.show;
        let database = self.existing_database(show.database.as_deref())?;
        let measurements = MeasurementFilter::new(source_measurements(&show.sources))?;

        let (condition, range) = self.split_time_range(show.condition.as_ref())?;
        check_quotes(condition.as_ref())?;
        let (condition, value_condition) = split_value_conditions(condition);
        let predicate = TagPredicate::new(condition.as_ref())?;
        let series_predicate = predicate.series_predicate();
        // Tag values are strings and never match a number.
        let value_predicate = TagPredicate::for_count(value_condition.as_ref())?;
        let keys = KeyFilter::new(Some(&statement.key))?;
        let policy = self.named_policy(&database, &show.sources)?;

        let mut out = Vec::new();
        for name in self.matching_measurements(&database, policy.as_deref(), &measurements) {
            if !predicate.matches_name(&name) {
                continue;
            }
            self.check()?;

            let filter = self.listing_filter(&series_predicate, &database, &name);
            let request = TagValuesRequest {
                selection: SeriesSelection {
                    filter: &filter,
                    time: time_bounds(range),
                    policy: policy.as_deref(),
                    budget: &self.budget,
                },
                key_filter: &|key| keys.contains(key) && predicate.matches_key(key),
                value_filter: &|value| value_predicate.matches_single_tag(&name, "value", value),
                offset: usize::try_from(show.offset).unwrap_or(usize::MAX),
                limit: page_end(show.limit, 0),
            };

            // Starts without capacity, because most measurements have few values or none.
            let column = || StringBuilder::with_capacity(0, 0);
            let mut key_column = column();
            let mut value_column = column();
            self.schema
                .tag_values(&database, &name, &request, &mut |key, value| {
                    key_column.append_value(key);
                    value_column.append_value(value);
                })?;

            let columns = [key_column, value_column];
            let columns = columns.map(|mut texts| Column::String(texts.finish()));
            if !columns[0].is_empty() {
                out.push(result_chunk(&name, &["key", "value"], columns.into()));
            }
        }
        Ok(out)
    }
}
