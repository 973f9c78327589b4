//! Rules for `SELECT`.

use influxql::ast::{Expr, Fill, SelectStatement, Source, Statement};
use influxql::{find_zone, split_condition, utc_offset};
use serde_json::Value;

use super::Rule;
use crate::difference::{Difference, Kind};
use crate::number::is_close;
use crate::verdict::Asked;

/// All larger floats are integral, so JSON shows them as integers.
const WHOLE: f64 = 9_007_199_254_740_992.0;
const NANOSECONDS: i64 = 1_000_000_000;
const HOUR: i64 = 3600 * NANOSECONDS;
/// Functions whose result depends on the order of points with the same time.
const IN_ORDER: [&str; 8] = [
    "cumulative_sum",
    "derivative",
    "difference",
    "elapsed",
    "integral",
    "moving_average",
    "non_negative_derivative",
    "non_negative_difference",
];

pub const RULES: &[Rule] = &[
    Rule {
        id: "float-sums",
        sentence: "The order of float additions is unspecified, so the last digits of a sum may differ.",
        explains: |asked, difference| {
            let is_large = |value: &Value| value.as_f64().is_some_and(|value| value.abs() > WHOLE);
            let is_near = match (&difference.old, &difference.new) {
                (Value::Number(old), Value::Number(new)) => is_close(old, new),
                _ => false,
            };
            is_near
                && is_large(&difference.old)
                && any(asked, difference, SelectStatement::has_call)
        },
    },
    Rule {
        id: "expired-points",
        sentence: "Points older than their retention policy are removed immediately, not when their whole shard has expired.",
        explains: |asked, difference| {
            let limit = asked.request.kept_since;
            let time = nanoseconds(asked, &difference.row);
            let is_of_rows = is_of_rows(difference) && any(asked, difference, |_| true);
            is_of_rows && limit.zip(time).is_some_and(|(limit, time)| time <= limit)
        },
    },
    Rule {
        id: "slimit-over-shards",
        sentence: "InfluxDB applies SLIMIT and SOFFSET to each shard group separately.",
        explains: |asked, difference| {
            let may_span_shards = |select: &SelectStatement| {
                let range = split_condition(select.condition.as_ref(), 0, None);
                // No shard group is shorter than an hour.
                range.is_ok_and(|(_, range)| range.max.saturating_sub(range.min) >= HOUR)
            };
            let is_limited = |select: &SelectStatement| {
                select.slimit + select.soffset > 0 && may_span_shards(select)
            };
            is_of_rows(difference) && any(asked, difference, is_limited)
        },
    },
    Rule {
        id: "offset-without-limit",
        sentence: "InfluxDB returns one row per group and shard group for OFFSET without LIMIT.",
        explains: |asked, difference| {
            let is_skipping = |select: &SelectStatement| select.offset > 0 && select.limit == 0;
            is_of_rows(difference) && any(asked, difference, is_skipping)
        },
    },
    Rule {
        id: "offset-of-repeated-tag",
        sentence: "InfluxDB skips rows twice when GROUP BY names a tag twice.",
        explains: |asked, difference| {
            let names_twice = |select: &SelectStatement| {
                let mut others = select.dimensions.iter().enumerate();
                select.offset > 0 && others.any(|(at, one)| select.dimensions[..at].contains(one))
            };
            is_of_rows(difference) && any(asked, difference, names_twice)
        },
    },
    Rule {
        id: "abs-of-integers",
        sentence: "InfluxDB 1.6 leaves negative integers negative in abs().",
        explains: |asked, difference| {
            let (old, new) = (difference.old.as_i64(), difference.new.as_i64());
            let is_turned = old
                .zip(new)
                .is_some_and(|(old, new)| old < 0 && old.checked_neg() == Some(new));
            is_turned && calls(asked, difference, &["abs"])
        },
    },
    Rule {
        id: "offset-at-clock-change",
        sentence: "At a daylight saving transition, InfluxDB up to 1.8.3 aligns time buckets with an offset differently.",
        explains: |asked, difference| is_at_clock_change(asked, difference, true),
    },
    Rule {
        id: "clock-change",
        sentence: "At a daylight saving transition, InfluxDB's time buckets depend on the sort order and the function.",
        explains: |asked, difference| is_at_clock_change(asked, difference, false),
    },
    Rule {
        id: "buckets-from-a-time",
        sentence: "InfluxDB rejects a timestamp as the offset of GROUP BY time().",
        explains: |asked, difference| {
            let begins_at_text = |select: &SelectStatement| {
                let offset = bucket(select).and_then(|arguments| arguments.get(1));
                matches!(offset, Some(Expr::String(_)))
            };
            only_old_fails(difference) && any(asked, difference, begins_at_text)
        },
    },
    Rule {
        id: "fill-in-subquery",
        sentence: "InfluxDB fills a bucket of a subquery several times when it groups by more tags.",
        explains: |asked, difference| {
            let fills = |select: &SelectStatement| {
                let inner = select.sources.iter().filter_map(|source| match source {
                    Source::Subquery(inner) => Some(inner),
                    Source::Measurement(_) => None,
                });
                inner.into_iter().any(|inner| {
                    let more = inner.dimensions.len() > select.dimensions.len();
                    more && !matches!(inner.fill, Fill::Null | Fill::None)
                })
            };
            is_of_rows(difference) && any(asked, difference, fills)
        },
    },
    Rule {
        id: "mean-overflow",
        sentence: "The mean of integers is meaningless when their sum does not fit 64 bits.",
        explains: |asked, difference| {
            let (old, new) = (difference.old.as_f64(), difference.new.as_f64());
            let differs_by_overflow = old.zip(new).is_some_and(|(old, new)| {
                // Sums that overflow differ by a multiple of 2^64, which the number of points divides.
                let points = 2_f64.powi(64) / (old - new).abs();
                (1..4).any(|times| {
                    let points = points * f64::from(times);
                    (1.0..1e9).contains(&points) && (points - points.round()).abs() < 1e-3
                })
            });
            differs_by_overflow && calls(asked, difference, &["mean"])
        },
    },
    Rule {
        id: "integral-in-two-series",
        sentence: "InfluxDB may return the last bucket of integral() in a second series with the same tags.",
        explains: |asked, difference| {
            let kind = matches!(
                difference.kind,
                Kind::MissingSeries | Kind::ExtraRow | Kind::SeriesOrder
            );
            kind && calls(asked, difference, &["integral"])
        },
    },
    Rule {
        id: "points-of-one-time",
        sentence: "InfluxDB returns points with equal timestamps from several series in arbitrary order, which affects LIMIT, integral() and others.",
        explains: |asked, difference| {
            let cuts = |select: &SelectStatement| {
                merges_series(select) && !select.has_call() && select.limit + select.offset > 0
            };
            let follows = |select: &SelectStatement| {
                let mut fields = select.fields.iter();
                merges_series(select) && fields.any(|field| field.expr.any(follows_points))
            };
            is_of_rows(difference)
                && (any(asked, difference, cuts) || any(asked, difference, follows))
        },
    },
    Rule {
        id: "first-last-of-one-time",
        sentence: "For equal timestamps in several series, first() and last() return an arbitrary value in InfluxDB and the largest in HyperbyteDB.",
        explains: |asked, difference| {
            let (old, new) = (difference.old.as_f64(), difference.new.as_f64());
            let is_larger = old.zip(new).is_some_and(|(old, new)| new > old);
            is_larger
                && calls(asked, difference, &["first", "last"])
                && any(asked, difference, merges_series)
        },
    },
    Rule {
        id: "partial-mark",
        sentence: "InfluxDB 1.6 marks results of more than 10,000 rows as partial even when they are complete.",
        explains: |_, difference| {
            difference.kind == Kind::Partial && difference.old == Value::Bool(true)
        },
    },
    Rule {
        id: "distinct-descending",
        sentence: "InfluxDB 1.6 keeps the values of distinct() in ascending order of time.",
        explains: |asked, difference| {
            let is_descending =
                |select: &SelectStatement| select.sort.iter().any(|sort| !sort.ascending);
            is_of_rows(difference)
                && calls(asked, difference, &["distinct"])
                && any(asked, difference, is_descending)
        },
    },
    Rule {
        id: "tags-of-other-policies",
        sentence: "A wildcard also expands to tags that only other retention policies or shards have; with tsi1, InfluxDB leaves them out.",
        explains: |asked, difference| {
            let is_wildcard = |expr: &Expr| matches!(expr, Expr::Wildcard(_) | Expr::Regex(_));
            let has_wildcard = |select: &SelectStatement| match difference.kind {
                Kind::EmptyTags => select.dimensions.iter().any(is_wildcard),
                _ => select.fields.iter().any(|field| is_wildcard(&field.expr)),
            };
            difference.adds_no_values && any(asked, difference, has_wildcard)
        },
    },
    Rule {
        id: "count-hll",
        sentence: "InfluxDB estimates count_hll(); HyperbyteDB counts exactly.",
        explains: |asked, difference| calls(asked, difference, &["count_hll", "sum_hll"]),
    },
    Rule {
        id: "mode-of-equals",
        sentence: "For equally frequent values, mode() in InfluxDB returns an arbitrary one.",
        explains: |asked, difference| {
            difference.kind == Kind::Value && calls(asked, difference, &["mode"])
        },
    },
    Rule {
        id: "into-refused-points",
        sentence: "SELECT INTO writes all points that its target accepts, not only those before the first rejected one.",
        explains: |asked, difference| any(asked, difference, |select| select.target.is_some()),
    },
];

/// A `SELECT` and all its subqueries.
fn levels(select: &SelectStatement) -> Vec<&SelectStatement> {
    let mut all = vec![select];
    let mut at = 0;
    while let Some(select) = all.get(at).copied() {
        all.extend(select.sources.iter().filter_map(|source| match source {
            Source::Subquery(inner) => Some(&**inner),
            Source::Measurement(_) => None,
        }));
        at += 1;
    }
    all
}

/// Returns true if `test` holds for any level of the statement.
fn any(asked: &Asked, difference: &Difference, test: impl Fn(&SelectStatement) -> bool) -> bool {
    match asked.statements.get(difference.statement) {
        Some(Statement::Select(select)) => levels(select).into_iter().any(test),
        _ => false,
    }
}

fn calls(asked: &Asked, difference: &Difference, names: &[&str]) -> bool {
    let is_named = |expr: &Expr| match expr {
        Expr::Call { name, .. } => names.iter().any(|wanted| name.eq_ignore_ascii_case(wanted)),
        Expr::Distinct(_) => names.contains(&"distinct"),
        _ => false,
    };
    any(asked, difference, |select| {
        select.fields.iter().any(|field| field.expr.any(is_named))
    })
}

/// Returns true if a group may have several series.
fn merges_series(select: &SelectStatement) -> bool {
    !select
        .dimensions
        .iter()
        .any(|one| matches!(one, Expr::Wildcard(_)))
}

/// Returns true for a function that depends on the order of raw points, not the results of another function.
fn follows_points(expr: &Expr) -> bool {
    match expr {
        Expr::Call { name, args } => {
            let is_in_order = IN_ORDER
                .iter()
                .any(|wanted| name.eq_ignore_ascii_case(wanted));
            is_in_order && args.first().is_some_and(|field| !field.has_call())
        }
        _ => false,
    }
}

fn is_of_rows(difference: &Difference) -> bool {
    matches!(
        difference.kind,
        Kind::MissingSeries
            | Kind::ExtraSeries
            | Kind::MissingRow
            | Kind::ExtraRow
            | Kind::RowOrder
            | Kind::Value
    )
}

fn only_old_fails(difference: &Difference) -> bool {
    difference.kind == Kind::Error && difference.new.is_null()
}

/// The arguments of `GROUP BY time(…)`.
fn bucket(select: &SelectStatement) -> Option<&[Expr]> {
    select
        .dimensions
        .iter()
        .find_map(|dimension| match dimension {
            Expr::Call { args, .. } if dimension.is_time_call() => Some(&args[..]),
            _ => None,
        })
}

/// Returns true if the clocks of the statement's time zone change in the bucket of the row, or next to it.
fn is_at_clock_change(asked: &Asked, difference: &Difference, has_offset: bool) -> bool {
    let Some(time) = nanoseconds(asked, &difference.row) else {
        return false;
    };
    is_of_rows(difference)
        && any(asked, difference, |select| {
            let zone = select.timezone.as_deref().and_then(find_zone);
            let Some((zone, arguments)) = zone.zip(bucket(select)) else {
                return false;
            };
            let Some(Expr::Duration(every)) = arguments.first() else {
                return false;
            };
            let offset = |time: i64| utc_offset(zone, time / NANOSECONDS);
            let changes =
                offset(time.saturating_sub(*every)) != offset(time.saturating_add(*every));
            changes && has_offset == (arguments.len() > 1)
        })
}

/// Converts a timestamp in a response to nanoseconds.
fn nanoseconds(asked: &Asked, time: &Value) -> Option<i64> {
    if let Some(text) = time.as_str() {
        return chrono::DateTime::parse_from_rfc3339(text)
            .ok()?
            .timestamp_nanos_opt();
    }
    let unit = match asked.request.parameter("epoch").as_deref() {
        Some("u" | "µ") => 1_000,
        Some("ms") => 1_000_000,
        Some("s") => NANOSECONDS,
        Some("m") => 60 * NANOSECONDS,
        Some("h") => 3600 * NANOSECONDS,
        _ => 1,
    };
    time.as_i64()?.checked_mul(unit)
}
