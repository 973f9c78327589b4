//! Rules for `SHOW`.

use influxql::ast::{BinaryOp, Expr, ShowClauses, Source, Statement};
use serde_json::Value;

use super::HarmlessRule;
use crate::difference::{Difference, DifferenceKind};
use crate::verdict::Exchange;

/// A single pair of responses cannot reveal this difference; `examine/policies.rs` verifies it with a second query.
pub const SERIES_OF_OTHER_POLICIES: HarmlessRule = HarmlessRule {
    id: "series-of-other-policies",
    description: "SHOW SERIES lists the series of all retention policies; with tsi1, InfluxDB lists only those of the default one.",
    explains: |_, _| false,
};

pub const RULES: &[HarmlessRule] = &[
    SERIES_OF_OTHER_POLICIES,
    HarmlessRule {
        id: "order-of-databases",
        description: "InfluxDB lists databases in the order in which they were created.",
        explains: |exchange, difference| {
            let is_show_databases = matches!(
                statement(exchange, difference),
                Some(Statement::ShowDatabases)
            );
            is_show_databases && difference.kind == DifferenceKind::RowOrder
        },
    },
    HarmlessRule {
        id: "order-of-policies",
        description: "Both servers list retention policies in the order of creation, and a migration creates the default one first.",
        explains: |exchange, difference| {
            let is_show_policies = matches!(
                statement(exchange, difference),
                Some(Statement::ShowRetentionPolicies { .. })
            );
            is_show_policies && difference.kind == DifferenceKind::RowOrder
        },
    },
    HarmlessRule {
        id: "retention-policy-columns",
        description: "The write limit columns, new in 1.12, come after the other columns.",
        explains: |exchange, difference| {
            let is_limit_column = |value: &Value| {
                value
                    .as_str()
                    .is_some_and(|name| name.ends_with("WriteLimit"))
            };
            let is_expected_kind = match difference.kind {
                DifferenceKind::ExtraColumn => is_limit_column(&difference.new),
                DifferenceKind::ColumnOrder => true,
                _ => false,
            };
            is_expected_kind
                && matches!(
                    statement(exchange, difference),
                    Some(Statement::ShowRetentionPolicies { .. })
                )
        },
    },
    HarmlessRule {
        id: "series-cardinality",
        description: "InfluxDB estimates the number of series, and 1.6 names the column differently.",
        explains: |exchange, difference| match statement(exchange, difference) {
            Some(Statement::ShowSeriesCardinality(show)) => {
                !show.exact && difference.kind != DifferenceKind::Error && difference.new != 0
            }
            _ => false,
        },
    },
    HarmlessRule {
        id: "exact-cardinality",
        description: "InfluxDB 1.6 counts a series once for each shard.",
        explains: |exchange, difference| match statement(exchange, difference) {
            Some(Statement::ShowSeriesCardinality(show)) => {
                show.exact && is_new_smaller(difference) && difference.new != 0
            }
            _ => false,
        },
    },
    HarmlessRule {
        id: "names-of-a-policy",
        description: "InfluxDB 1.6 lists names that only other retention policies have.",
        explains: |exchange, difference| {
            let has_policy = |source: &Source| match source {
                Source::Measurement(measurement) => measurement.retention_policy.is_some(),
                Source::Subquery(_) => false,
            };
            is_missing_in_new(difference)
                && show_clauses(exchange, difference)
                    .is_some_and(|show| show.sources.iter().any(has_policy))
        },
    },
    HarmlessRule {
        id: "names-of-a-time",
        description: "InfluxDB lists the names of whole shard groups; HyperbyteDB applies the exact time range in WHERE.",
        explains: |exchange, difference| {
            let has_time = |show: &ShowClauses| {
                show.condition
                    .as_ref()
                    .is_some_and(|expr| expr.any(Expr::is_time))
            };
            is_missing_in_new(difference)
                && show_clauses(exchange, difference).is_some_and(has_time)
        },
    },
    HarmlessRule {
        id: "tag-values-cardinality-of-a-time",
        description: "InfluxDB counts no tag values for most time conditions in WHERE.",
        explains: |exchange, difference| match statement(exchange, difference) {
            Some(Statement::ShowTagValuesCardinality(cardinality)) => {
                let condition = &cardinality.show.condition;
                condition
                    .as_ref()
                    .is_some_and(|expr| expr.any(Expr::is_time))
            }
            _ => false,
        },
    },
    HarmlessRule {
        id: "cardinality-of-tag-keys",
        description: "InfluxDB evaluates the condition separately for each key when _tagKey is combined with OR.",
        explains: |exchange, difference| match statement(exchange, difference) {
            Some(Statement::ShowTagValuesCardinality(cardinality)) => {
                let is_tag_key =
                    |expr: &Expr| matches!(expr, Expr::VarRef { name, .. } if name == "_tagKey");
                let condition = &cardinality.show.condition;
                condition
                    .as_ref()
                    .is_some_and(|expr| expr.any(is_tag_key) && expr.any(is_or))
            }
            _ => false,
        },
    },
    HarmlessRule {
        id: "tag-compared-to-tag",
        description: "Comparing two tags is rejected, since it usually means that a value was put in double quotes.",
        explains: |exchange, difference| {
            let compares_tags = |expr: &Expr| match expr {
                Expr::Binary { lhs, rhs, .. } => is_var_ref(lhs) && is_var_ref(rhs),
                _ => false,
            };
            let is_rejected = difference.kind == DifferenceKind::Error && difference.old.is_null();
            is_rejected
                && condition(exchange, difference).is_some_and(|expr| expr.any(compares_tags))
        },
    },
    HarmlessRule {
        id: "literals-in-show",
        description: "InfluxDB 1.6 rejects or ignores boolean literals, and values on the left of a comparison.",
        explains: |exchange, difference| {
            let is_unsupported = |expr: &Expr| match expr {
                Expr::Boolean(_) => true,
                Expr::Binary { lhs, .. } => matches!(**lhs, Expr::String(_)),
                _ => false,
            };
            condition(exchange, difference).is_some_and(|expr| expr.any(is_unsupported))
        },
    },
    HarmlessRule {
        id: "subscriptions-as-csv",
        description: "InfluxDB's CSV does not support lists, such as the destinations of a subscription.",
        explains: |exchange, difference| {
            let is_csv = exchange.old.header("content-type").contains("csv");
            is_csv
                && matches!(
                    statement(exchange, difference),
                    Some(Statement::ShowSubscriptions)
                )
        },
    },
];

fn statement<'a>(exchange: &'a Exchange, difference: &Difference) -> Option<&'a Statement> {
    exchange.statements.get(difference.statement_index)
}

/// The clauses of `SHOW SERIES`, `SHOW TAG KEYS` and `SHOW TAG VALUES`.
fn show_clauses<'a>(exchange: &'a Exchange, difference: &Difference) -> Option<&'a ShowClauses> {
    match statement(exchange, difference)? {
        Statement::ShowSeries(show) => Some(show),
        Statement::ShowTagKeys(keys) => Some(&keys.show),
        Statement::ShowTagValues(values) => Some(&values.show),
        _ => None,
    }
}

fn condition<'a>(exchange: &'a Exchange, difference: &Difference) -> Option<&'a Expr> {
    match statement(exchange, difference)? {
        Statement::ShowMeasurements(show) => show.condition.as_ref(),
        _ => show_clauses(exchange, difference)?.condition.as_ref(),
    }
}

fn is_var_ref(expr: &Expr) -> bool {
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

fn is_new_smaller(difference: &Difference) -> bool {
    let old = difference.old.as_i64();
    let new = difference.new.as_i64();
    old.zip(new).is_some_and(|(old, new)| new < old)
}

fn is_missing_in_new(difference: &Difference) -> bool {
    matches!(
        difference.kind,
        DifferenceKind::MissingRow | DifferenceKind::MissingSeries
    )
}
