//! Rules for `SHOW`.

use influxql::ast::{BinaryOp, Expr, Show, Source, Statement};
use serde_json::Value;

use super::Rule;
use crate::difference::{Difference, Kind};
use crate::verdict::Asked;

/// A single pair of responses cannot show this; `examine/policies.rs` proves it with a second query.
pub const SERIES_OF_OTHER_POLICIES: Rule = Rule {
    id: "series-of-other-policies",
    sentence: "SHOW SERIES lists the series of all retention policies; with tsi1, InfluxDB lists only those of the default one.",
    explains: |_, _| false,
};

pub const RULES: &[Rule] = &[
    SERIES_OF_OTHER_POLICIES,
    Rule {
        id: "order-of-databases",
        sentence: "InfluxDB lists databases in the order in which they were created.",
        explains: |asked, difference| {
            let is_list = matches!(statement(asked, difference), Some(Statement::ShowDatabases));
            is_list && difference.kind == Kind::RowOrder
        },
    },
    Rule {
        id: "retention-policy-columns",
        sentence: "The write limit columns, new in 1.12, come after the other columns.",
        explains: |asked, difference| {
            let is_limit = |value: &Value| {
                value
                    .as_str()
                    .is_some_and(|name| name.ends_with("WriteLimit"))
            };
            let kind = match difference.kind {
                Kind::ExtraColumn => is_limit(&difference.new),
                Kind::ColumnOrder => true,
                _ => false,
            };
            kind && matches!(
                statement(asked, difference),
                Some(Statement::ShowRetentionPolicies { .. })
            )
        },
    },
    Rule {
        id: "series-cardinality",
        sentence: "InfluxDB estimates the number of series, and 1.6 names the column differently.",
        explains: |asked, difference| match statement(asked, difference) {
            Some(Statement::ShowSeriesCardinality(show)) => {
                !show.exact && difference.kind != Kind::Error
            }
            _ => false,
        },
    },
    Rule {
        id: "exact-cardinality",
        sentence: "InfluxDB 1.6 counts a series once for each shard.",
        explains: |asked, difference| match statement(asked, difference) {
            Some(Statement::ShowSeriesCardinality(show)) => show.exact && is_smaller(difference),
            _ => false,
        },
    },
    Rule {
        id: "names-of-a-policy",
        sentence: "InfluxDB 1.6 lists names that only other retention policies have.",
        explains: |asked, difference| {
            let is_of_policy = |source: &Source| match source {
                Source::Measurement(measurement) => measurement.retention_policy.is_some(),
                Source::Subquery(_) => false,
            };
            lists_less(difference)
                && shown(asked, difference)
                    .is_some_and(|show| show.sources.iter().any(is_of_policy))
        },
    },
    Rule {
        id: "names-of-a-time",
        sentence: "InfluxDB lists the names of whole shard groups; HyperbyteDB applies the exact time range in WHERE.",
        explains: |asked, difference| {
            let has_time = |show: &Show| {
                show.condition
                    .as_ref()
                    .is_some_and(|all| all.any(Expr::is_time))
            };
            lists_less(difference) && shown(asked, difference).is_some_and(has_time)
        },
    },
    Rule {
        id: "tag-values-cardinality-of-a-time",
        sentence: "InfluxDB counts no tag values for most time conditions in WHERE.",
        explains: |asked, difference| match statement(asked, difference) {
            Some(Statement::ShowTagValuesCardinality(count)) => {
                let condition = &count.show.condition;
                condition.as_ref().is_some_and(|all| all.any(Expr::is_time))
            }
            _ => false,
        },
    },
    Rule {
        id: "cardinality-of-tag-keys",
        sentence: "InfluxDB evaluates the condition separately for each key when _tagKey is combined with OR.",
        explains: |asked, difference| match statement(asked, difference) {
            Some(Statement::ShowTagValuesCardinality(count)) => {
                let is_key =
                    |expr: &Expr| matches!(expr, Expr::VarRef { name, .. } if name == "_tagKey");
                let condition = &count.show.condition;
                condition
                    .as_ref()
                    .is_some_and(|all| all.any(is_key) && all.any(is_or))
            }
            _ => false,
        },
    },
    Rule {
        id: "tag-compared-to-tag",
        sentence: "Comparing two tags is rejected, since it usually means that a value was put in double quotes.",
        explains: |asked, difference| {
            let compares_tags = |expr: &Expr| match expr {
                Expr::Binary { lhs, rhs, .. } => is_name(lhs) && is_name(rhs),
                _ => false,
            };
            let is_refused = difference.kind == Kind::Error && difference.old.is_null();
            is_refused && condition(asked, difference).is_some_and(|all| all.any(compares_tags))
        },
    },
    Rule {
        id: "literals-in-show",
        sentence: "InfluxDB 1.6 rejects or ignores boolean literals, and values on the left of a comparison.",
        explains: |asked, difference| {
            let is_odd = |expr: &Expr| match expr {
                Expr::Boolean(_) => true,
                Expr::Binary { lhs, .. } => matches!(**lhs, Expr::String(_)),
                _ => false,
            };
            condition(asked, difference).is_some_and(|all| all.any(is_odd))
        },
    },
    Rule {
        id: "subscriptions-as-csv",
        sentence: "InfluxDB's CSV does not support lists, such as the destinations of a subscription.",
        explains: |asked, difference| {
            let is_csv = asked.old.header("content-type").contains("csv");
            is_csv
                && matches!(
                    statement(asked, difference),
                    Some(Statement::ShowSubscriptions)
                )
        },
    },
];

fn statement<'a>(asked: &'a Asked, difference: &Difference) -> Option<&'a Statement> {
    asked.statements.get(difference.statement)
}

/// The clauses of `SHOW SERIES`, `SHOW TAG KEYS` and `SHOW TAG VALUES`.
fn shown<'a>(asked: &'a Asked, difference: &Difference) -> Option<&'a Show> {
    match statement(asked, difference)? {
        Statement::ShowSeries(show) => Some(show),
        Statement::ShowTagKeys(keys) => Some(&keys.show),
        Statement::ShowTagValues(values) => Some(&values.show),
        _ => None,
    }
}

fn condition<'a>(asked: &'a Asked, difference: &Difference) -> Option<&'a Expr> {
    match statement(asked, difference)? {
        Statement::ShowMeasurements(show) => show.condition.as_ref(),
        _ => shown(asked, difference)?.condition.as_ref(),
    }
}

fn is_name(expr: &Expr) -> bool {
    matches!(expr, Expr::VarRef { .. })
}

fn is_or(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Binary {
            op: BinaryOp::Or,
            ..
        }
    )
}

fn is_smaller(difference: &Difference) -> bool {
    let (old, new) = (difference.old.as_i64(), difference.new.as_i64());
    old.zip(new).is_some_and(|(old, new)| new < old)
}

fn lists_less(difference: &Difference) -> bool {
    matches!(difference.kind, Kind::MissingRow | Kind::MissingSeries)
}
