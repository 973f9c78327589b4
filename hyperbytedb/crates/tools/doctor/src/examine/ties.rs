//! Checks whether a difference comes from ties: equal timestamps in several series, which InfluxDB orders arbitrarily.
//!
//! The same statement grouped by series has no ties, so both servers must agree on it.

use influxql::ast::{Expr, SelectStatement, Source, Statement, WildcardKind};
use influxql::parse_query;

use super::check::{Finding, QueryCheck};
use super::{Examination, ExamineError};
use crate::request::Response;
use crate::verdict::Verdict;

impl Examination<'_> {
    /// Runs a check. A difference that is harmless only if there are ties is verified with a second query.
    pub(super) fn run_verified_check(
        &mut self,
        check: &QueryCheck,
    ) -> Result<(Finding, Option<Response>), ExamineError> {
        let (mut finding, old) = self.run_check(check)?;
        let assumes_ties = match &finding.verdict {
            Verdict::Harmless(rules) => rules.iter().any(|rule| rule.assumes_ties()),
            _ => false,
        };
        if assumes_ties
            && let Some(text) = check.request.statements()
            && let Some(text) = group_by_series(&text)
        {
            let per_series = QueryCheck {
                request: check.request.with_statements(&text),
                ..check.clone()
            };
            let (per_series, _) = self.run_check(&per_series)?;
            if matches!(per_series.verdict, Verdict::Differs(_)) {
                finding.query = per_series.query;
                finding.verdict = per_series.verdict;
            }
        }
        if let (Verdict::Differs(_), Some(old)) = (&finding.verdict, &old)
            && let Some(verdict) = self.explain_by_policies(&check.request, old)?
        {
            finding.verdict = verdict;
        }
        Ok((finding, old))
    }
}

/// Rewrites the statements to group by series.
fn group_by_series(text: &str) -> Option<String> {
    let mut query = parse_query(text).ok()?;
    for statement in &mut query.statements {
        if let Statement::Select(select) = statement {
            group_by_all_tags(select);
        }
    }
    Some(query.to_string())
}

fn group_by_all_tags(select: &mut SelectStatement) {
    let wildcard = Expr::Wildcard(WildcardKind::Any);
    if !select.dimensions.contains(&wildcard) {
        select.dimensions.push(wildcard);
    }
    for source in &mut select.sources {
        if let Source::Subquery(inner) = source {
            group_by_all_tags(inner);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_by_series_adds_one_wildcard_per_level() {
        for (text, expected) in [
            (
                "SELECT last(v) FROM m GROUP BY time(1m)",
                "SELECT last(v) FROM m GROUP BY time(1m), *",
            ),
            (
                "SELECT v FROM m GROUP BY * LIMIT 1",
                "SELECT v FROM m GROUP BY * LIMIT 1",
            ),
            (
                "SELECT sum(v) FROM (SELECT last(v) AS v FROM m GROUP BY h)",
                "SELECT sum(v) FROM (SELECT last(v) AS v FROM m GROUP BY h, *) GROUP BY *",
            ),
        ] {
            assert_eq!(group_by_series(text).as_deref(), Some(expected));
        }
    }
}
