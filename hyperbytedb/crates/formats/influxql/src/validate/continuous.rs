//! Checks the `SELECT` of a continuous query that follows series. Its runs overlap and differ in length, so the result of
//! an interval must not depend on which other intervals are computed with it.

use super::{Result, ValidateError, validate_select};
use crate::ast::{Fill, SelectStatement, Source};
use crate::depth::ensure_stack;
use crate::functions::Reach;

/// Checks that a `SELECT` can be that of a continuous query. As in InfluxDB, an ordinary statement is accepted even if
/// its runs will fail.
///
/// This is no part of parsing, because older catalogs may contain queries that it refuses, which must stay readable.
///
/// # Errors
/// When the statement follows series and is invalid or could store wrong totals, or when a subquery follows series.
pub fn validate_continuous_select(select: &SelectStatement) -> Result<()> {
    if let Some(feature) = following_feature_of_subqueries(select) {
        return Err(ValidateError::Unsupported {
            feature,
            obstacle: "a subquery of a continuous query; store its results with a continuous query of their own",
        });
    }
    let Some(feature) = select.following_feature() else {
        return Ok(());
    };

    // The remedies of an ordinary `SELECT` come second, because some of them are refused here.
    match find_obstacle(select) {
        Some(obstacle) => Err(ValidateError::UnsupportedInContinuousQuery { feature, obstacle }),
        None => validate_select(select),
    }
}

fn following_feature_of_subqueries(select: &SelectStatement) -> Option<&'static str> {
    select.sources.iter().find_map(|source| match source {
        Source::Measurement(_) => None,
        Source::Subquery(inner) => inner
            .following_feature()
            .or_else(|| ensure_stack(|| following_feature_of_subqueries(inner))),
    })
}

/// The part of a statement that makes its intervals depend on each other, and what to do instead.
fn find_obstacle(select: &SelectStatement) -> Option<String> {
    // A later run could not replace a result that has the time of a point.
    let transformation = select
        .find_function(|facts| facts.reach == Reach::WholeRange || facts.keeps_times_of_points);
    if let Some(function) = transformation {
        let remedy = match function {
            "integral" => "add fill(hold, limit), or move it to another continuous query",
            _ => "store the totals, and apply it when you query them",
        };
        Some(format!("the transformation {function}(); {remedy}"))
    } else if select.limit > 0 || select.offset > 0 {
        Some("LIMIT or OFFSET; remove that clause".to_owned())
    } else if !matches!(select.fill, Fill::Null | Fill::None | Fill::Hold { .. }) {
        Some(
            "a fill() other than null, none or hold; fill the gaps when you query the totals"
                .to_owned(),
        )
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::Statement;
    use crate::parse_statement;

    fn validate(fields: &str, source: &str, clauses: &str) -> std::result::Result<(), String> {
        let text = format!("SELECT {fields} FROM {source} GROUP BY time(1h) {clauses}");
        match parse_statement(&text) {
            Ok(Statement::Select(select)) => {
                validate_continuous_select(&select).map_err(|error| error.to_string())
            }
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn totals_of_single_intervals_and_all_ordinary_statements_are_accepted() {
        for (fields, source, clauses) in [
            ("round(increase(v) / 1000), count(v)", "m", ""),
            ("increase(v)", "(SELECT v FROM m GROUP BY id)", "fill(none)"),
            ("integral(v), time_held(v), mean(*)", "m", "fill(hold, 1d)"),
            ("cumulative_sum(mean(increase))", "m", "fill(0) LIMIT 1"),
            ("unknown(v)", "m", ""),
        ] {
            assert_eq!(validate(fields, source, clauses), Ok(()), "{fields}");
        }
    }

    #[test]
    fn following_statement_that_is_invalid_or_could_store_wrong_totals_is_refused() {
        for (fields, source, clauses, part) in [
            ("time_held(v)", "m", "", "requires fill(hold"),
            ("increase(v)", "m", "SLIMIT 1", "SLIMIT"),
            ("increase(v)", "(SELECT v FROM m LIMIT 1)", "", "subquery"),
            ("cumulative_sum(increase(v))", "m", "", "cumulative_sum()"),
            ("difference(last(v))", "m", "fill(hold, 1d)", "difference()"),
            ("increase(v), integral(v)", "m", "", "integral()"),
            ("increase(v)", "m", "LIMIT 1", "LIMIT"),
            ("increase(v)", "m", "OFFSET 1", "OFFSET"),
            ("increase(v)", "m", "fill(0)", "fill()"),
            ("increase(v)", "m", "fill(previous)", "null, none or hold"),
            (
                "max(x)",
                "(SELECT x FROM (SELECT mean(v) AS x FROM m fill(hold, 1h)))",
                "",
                "subquery",
            ),
        ] {
            let message = validate(fields, source, clauses).unwrap_err();

            assert!(message.contains(part), "{fields} {clauses}: {message}");
        }
    }
}
