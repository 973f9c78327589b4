//! Checks whether a difference comes from ties: equal timestamps in several series, which InfluxDB orders arbitrarily.
//!
//! The same statement grouped by series has no ties, so both servers must agree on it.

use influxql::ast::{Expr, SelectStatement, Source, Statement, WildcardKind};
use influxql::parse_query;

use super::question::{Finding, Question};
use super::{Examination, ExamineError};
use crate::request::Reply;
use crate::verdict::Verdict;

impl Examination<'_> {
    /// Runs a check. A difference that is harmless only if there are ties is verified with a second query.
    pub(super) fn ask_surely(
        &mut self,
        question: &Question,
    ) -> Result<(Finding, Option<Reply>), ExamineError> {
        let (mut finding, old) = self.ask(question)?;
        let is_supposed = match &finding.verdict {
            Verdict::Harmless(rules) => rules.iter().any(|rule| rule.supposes_ties()),
            _ => false,
        };
        let text = question.request.statements().filter(|_| is_supposed);
        if let Some(text) = text.and_then(|text| by_series(&text)) {
            let apart = Question {
                request: question.request.with_statements(&text),
                ..question.clone()
            };
            let (apart, _) = self.ask(&apart)?;
            if matches!(apart.verdict, Verdict::Differs(_)) {
                finding.question = apart.question;
                finding.verdict = apart.verdict;
            }
        }
        if let (Verdict::Differs(_), Some(old)) = (&finding.verdict, &old)
            && let Some(verdict) = self.explain_by_policies(&question.request, old)?
        {
            finding.verdict = verdict;
        }
        Ok((finding, old))
    }
}

/// Rewrites the statements to group by series.
fn by_series(text: &str) -> Option<String> {
    let mut query = parse_query(text).ok()?;
    for statement in &mut query.statements {
        if let Statement::Select(select) = statement {
            group(select);
        }
    }
    Some(query.to_string())
}

fn group(select: &mut SelectStatement) {
    let all = Expr::Wildcard(WildcardKind::Any);
    if !select.dimensions.contains(&all) {
        select.dimensions.push(all);
    }
    for source in &mut select.sources {
        if let Source::Subquery(inner) = source {
            group(inner);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_level_is_grouped_by_all_tags_once() {
        for (text, wanted) in [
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
            assert_eq!(by_series(text).as_deref(), Some(wanted));
        }
    }
}
