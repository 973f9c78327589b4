//! Checks the only kind of subquery that a following statement can read. It is *bare*: it computes nothing, and only
//! says which tags make one sensor.

use std::collections::HashMap;

use super::{Result, ValidateError};
use crate::ast::{DataType, Expr, Field, SelectStatement, Source};

/// In a condition, this name stands for the measurement.
const MEASUREMENT_KEY: &str = "_name";

impl SelectStatement {
    /// The statement's subquery, if that is its only source and has nothing but names of fields, measurements and
    /// `GROUP BY` tags.
    ///
    /// Even a condition is ruled out. With `product = 'A'`, a counter would bridge the points of the other products, and
    /// count their parts too.
    #[must_use]
    pub fn bare_subquery(&self) -> Option<&SelectStatement> {
        let [Source::Subquery(inner)] = self.sources.as_slice() else {
            return None;
        };

        let is_measurement = |source: &Source| matches!(source, Source::Measurement(_));
        let without_other_clauses = SelectStatement {
            fields: inner.fields.clone(),
            dimensions: inner.dimensions.clone(),
            ..SelectStatement::default()
        };
        let is_bare = inner.fields.iter().all(is_field_name)
            && inner.sources.iter().all(is_measurement)
            && inner.dimensions.iter().all(is_tag_name)
            && inner.with_sources(Vec::new()) == without_other_clauses;
        is_bare.then_some(&**inner)
    }
}

fn is_field_name(field: &Field) -> bool {
    let is_name = matches!(
        field.expr,
        Expr::VarRef {
            cast: None | Some(DataType::AnyField),
            ..
        }
    );
    is_name && field.alias.is_none() && !field.keep_field_names
}

fn is_tag_name(dimension: &Expr) -> bool {
    matches!(
        dimension,
        Expr::VarRef {
            cast: None | Some(DataType::Tag),
            ..
        }
    )
}

/// Checks that a statement names only what its bare subquery keeps. Any other name would silently be empty.
pub(super) fn check_kept_names(
    select: &SelectStatement,
    inner: &SelectStatement,
    feature: &'static str,
) -> Result<()> {
    let fields =
        HashMap::<_, _>::from_iter(references(inner.fields.iter().map(|field| &field.expr)));
    let tags = HashMap::<_, _>::from_iter(references(&inner.dimensions));

    let mut used = references(select.fields.iter().map(|field| &field.expr));
    let tested = references(&select.condition);
    used.extend(
        tested
            .into_iter()
            .filter(|(name, _)| *name != MEASUREMENT_KEY),
    );
    let grouped = references(&select.dimensions);
    used.extend(
        grouped
            .into_iter()
            .map(|(name, _)| (name, Some(DataType::Tag))),
    );

    let dropped = used.into_iter().find(|(name, cast)| match cast {
        None => !fields.contains_key(name) && !tags.contains_key(name),
        Some(DataType::Tag) => !tags.contains_key(name),
        Some(_) => !fields.contains_key(name),
    });
    match dropped {
        Some((name, _)) => Err(ValidateError::DroppedName {
            feature,
            name: name.to_owned(),
        }),
        None => Ok(()),
    }
}

/// The names in some expressions with their casts, other than `time`.
fn references<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<(&'a str, Option<DataType>)> {
    let mut found = Vec::new();
    for expr in exprs {
        expr.walk(&mut |part| match part {
            Expr::VarRef { name, cast } if !part.is_time() => found.push((name.as_str(), *cast)),
            Expr::Distinct(name) => found.push((name.as_str(), None)),
            _ => {}
        });
    }
    found
}

#[cfg(test)]
mod tests {
    use crate::ast::Statement;
    use crate::{parse_statement, validate_select};

    fn validate(text: &str) -> Result<(), String> {
        match parse_statement(text) {
            Ok(Statement::Select(select)) => {
                validate_select(&select).map_err(|error| error.to_string())
            }
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn bare_subquery_is_accepted_with_any_use_of_what_it_keeps() {
        for text in [
            "SELECT increase(v) FROM (SELECT v FROM m)",
            "SELECT increase(*) FROM (SELECT v, w::field FROM m, /n/ GROUP BY a, b::tag) GROUP BY *",
            "SELECT time, mean(v::float) FROM (SELECT v FROM m GROUP BY a) \
             WHERE v > 0 AND a::tag = 'x' AND _name = 'm' AND time > 0 GROUP BY time(1h), a fill(hold, 1d)",
        ] {
            assert_eq!(validate(text), Ok(()), "{text}");
        }
    }

    #[test]
    fn any_other_subquery_is_refused_with_the_accepted_form() {
        for inner in [
            "v AS w FROM m",
            "v::integer FROM m",
            "v * 2 FROM m",
            "* FROM m",
            "last(v) AS v FROM m",
            "v FROM (SELECT v FROM m)",
            "v FROM m), (SELECT v FROM n",
            "v INTO n FROM m",
            "v FROM m WHERE a = 'x'",
            "v FROM m WHERE time > 0",
            "v FROM m GROUP BY *",
            "v FROM m fill(0)",
            "v FROM m LIMIT 1",
            "v FROM m SLIMIT 1",
            "v FROM m tz('UTC')",
        ] {
            let message =
                validate(&format!("SELECT increase(v) FROM (SELECT {inner})")).unwrap_err();

            assert!(
                message.contains("FROM (SELECT value FROM kWh GROUP BY entity_id)"),
                "{inner}: {message}"
            );
        }
    }

    #[test]
    fn name_that_the_subquery_drops_is_refused() {
        for (fields, clauses, name) in [
            ("increase(w)", "", "w"),
            ("increase(v), count(DISTINCT w)", "", "w"),
            ("increase(v)", "WHERE b = 'x'", "b"),
            ("increase(v)", "WHERE v::tag = 'x'", "v"),
            ("increase(v)", "WHERE a::field = 'x'", "a"),
            ("increase(v)", "GROUP BY b", "b"),
            ("increase(v)", "GROUP BY v", "v"),
        ] {
            let text = format!("SELECT {fields} FROM (SELECT v FROM m GROUP BY a) {clauses}");

            let message = validate(&text).unwrap_err();

            assert!(
                message.contains(&format!("cannot use {name:?}")),
                "{text}: {message}"
            );
        }
    }
}
