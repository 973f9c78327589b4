//! Decides whether many runs of a query can be combined into one. Each run costs at least one WAL write, so computing a
//! year of one-minute intervals with one run each would be slow.

use std::collections::BTreeSet;

use influxql::Reach;
use influxql::ast::{Expr, Fill, SelectStatement, Source};

use super::schedule::Schedule;

/// Returns true if the query's scheduled runs can be replaced by a single statement that spans all of their intervals,
/// and leaves the empty ones unfilled. This requires that the statement writes the same points as the runs would.
#[must_use]
pub fn can_combine_runs(select: &SelectStatement, schedule: &Schedule) -> bool {
    // A query that follows its series is refused if its intervals depend on each other.
    if select.following_feature().is_some() {
        return true;
    }

    let limits = [select.limit, select.offset, select.slimit, select.soffset];
    let is_measurement = |source: &Source| matches!(source, Source::Measurement(_));
    limits == [0; 4]
        && select.sources.iter().all(is_measurement)
        && !select.has_function(|facts| facts.reach == Reach::WholeRange || facts.is_random)
        && (!fills_empty_intervals(select)
            || !schedule.covers_earlier_intervals() && has_one_field(select))
}

/// Returns true if the statement can write values for intervals without points.
fn fills_empty_intervals(select: &SelectStatement) -> bool {
    match select.fill {
        Fill::None => false,
        // Null is not written.
        Fill::Null => select.has_function(|facts| facts.counts_empty_intervals),
        Fill::Number(_) | Fill::Previous | Fill::Linear | Fill::Hold { .. } => true,
    }
}

/// Returns true if the statement reads only one field. A run over a single interval then has nothing to fill, because a
/// series appears in the result only if it has a value for that field.
fn has_one_field(select: &SelectStatement) -> bool {
    let mut names = BTreeSet::new();
    let mut has_wildcard = false;
    for field in &select.fields {
        field.expr.walk(&mut |expr| match expr {
            Expr::VarRef { name, .. } | Expr::Distinct(name) => drop(names.insert(name)),
            Expr::Wildcard(_) | Expr::Regex(_) => has_wildcard = true,
            _ => {}
        });
    }
    names.len() == 1 && !has_wildcard
}

#[cfg(test)]
mod tests {
    use influxql::Period;
    use influxql::ast::Statement;

    use super::*;

    const HOUR: i64 = 3_600_000_000_000;

    fn can_combine(select: &str, resample_for: Option<i64>) -> bool {
        let Ok(Statement::Select(select)) = influxql::parse_statement(select) else {
            panic!("{select}");
        };
        let schedule = Schedule {
            interval: Period::Fixed(HOUR),
            offset: 0,
            resample_every: None,
            resample_for: resample_for.map(Period::Fixed),
            zone: None,
            previous_intervals: 0,
            following: None,
        };
        can_combine_runs(&select, &schedule)
    }

    #[test]
    fn runs_are_combined_only_if_intervals_are_independent() {
        for (fields, combines_without_resample, combines_with_resample) in [
            ("mean(v)", true, true),
            ("mean(*), max(*)", true, true),
            ("abs(mean(v)) * 2, top(v, host, 3)", true, true),
            ("count(v)", true, false),
            ("count(distinct(v))", true, false),
            ("count(v), mean(v)", true, false),
            ("count(v), mean(w)", false, false),
            ("count(*)", false, false),
            ("count_hll(sum_hll(v))", true, true),
            ("sample(v, 2)", false, false),
            ("derivative(mean(v))", false, false),
            ("percentile(v, 95)", true, true),
            ("percentile(v, 5)", true, true),
            ("integral(v)", false, false),
            ("increase(v)", true, true),
        ] {
            let text = format!("SELECT {fields} FROM m GROUP BY time(1h)");
            assert_eq!(
                can_combine(&text, None),
                combines_without_resample,
                "{text}"
            );
            assert_eq!(
                can_combine(&text, Some(3 * HOUR)),
                combines_with_resample,
                "{text}"
            );
            let unfilled = format!("{text} fill(none)");
            let has_count = fields.contains("count");
            assert_eq!(
                can_combine(&unfilled, Some(3 * HOUR)),
                combines_with_resample || has_count
            );
        }
        for (text, expected) in [
            ("SELECT mean(v) FROM m GROUP BY time(1h) fill(0)", true),
            (
                "SELECT integral(v) FROM (SELECT v FROM m) GROUP BY time(1h) fill(hold, 1d)",
                true,
            ),
            (
                "SELECT mean(v), max(w) FROM m GROUP BY time(1h) fill(0)",
                false,
            ),
            ("SELECT mean(v) FROM m GROUP BY time(1h) LIMIT 3", false),
            (
                "SELECT mean(v) FROM (SELECT v FROM m) GROUP BY time(1h)",
                false,
            ),
        ] {
            assert_eq!(can_combine(text, None), expected, "{text}");
        }
    }
}
