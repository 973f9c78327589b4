//! Rules for `SELECT`.

use influxql::ast::{Expr, Fill, SelectStatement, Source, Statement};
use influxql::{find_zone, split_condition, utc_offset};
use serde_json::Value;

use super::Rule;
use crate::difference::{Difference, Kind};
use crate::number::is_close;
use crate::verdict::Asked;

/// Floats above it are all whole, so that JSON shows them as integers.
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
        sentence: "No order of adding floats is promised, so the last digits of a sum may differ.",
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
        sentence: "Points older than their retention policy are gone at once, not when their whole shard has expired.",
        explains: |asked, difference| {
            let limit = asked.request.kept_since;
            let time = nanoseconds(asked, &difference.row);
            let is_of_rows = is_of_rows(difference) && any(asked, difference, |_| true);
            is_of_rows && limit.zip(time).is_some_and(|(limit, time)| time <= limit)
        },
    },
    Rule {
        id: "slimit-over-shards",
        sentence: "InfluxDB counts SLIMIT and SOFFSET in every shard group by itself.",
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
        sentence: "InfluxDB gives one row of each group and shard group for OFFSET without LIMIT.",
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
        sentence: "Buckets with an offset lie elsewhere in InfluxDB up to 1.8.3 where the clocks change.",
        explains: |asked, difference| is_at_clock_change(asked, difference, true),
    },
    Rule {
        id: "clock-change",
        sentence: "Buckets in which the clocks change differ in InfluxDB by the order and the function.",
        explains: |asked, difference| is_at_clock_change(asked, difference, false),
    },
    Rule {
        id: "buckets-from-a-time",
        sentence: "InfluxDB refuses a time as the offset of GROUP BY time().",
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
        sentence: "InfluxDB may give the last bucket of integral() in a second series of the same tags.",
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
        sentence: "InfluxDB gives points of several series with the same time in any order, which LIMIT, integral() and others show.",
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
        sentence: "Of several series with the same time, InfluxDB takes any for first() and last(), HyperbyteDB the larger value.",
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
        sentence: "InfluxDB 1.6 marks more than 10,000 rows as partial although all are there.",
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
        sentence: "InfluxDB estimates count_hll(); HyperbyteDB counts.",
        explains: |asked, difference| calls(asked, difference, &["count_hll", "sum_hll"]),
    },
    Rule {
        id: "mode-of-equals",
        sentence: "Of values that are equally frequent, mode() in InfluxDB takes any.",
        explains: |asked, difference| {
            difference.kind == Kind::Value && calls(asked, difference, &["mode"])
        },
    },
    Rule {
        id: "into-refused-points",
        sentence: "SELECT INTO writes all points that its target takes, not only those before the first refused one.",
        explains: |asked, difference| any(asked, difference, |select| select.target.is_some()),
    },
];

/// All levels of a `SELECT`.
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

/// Returns true for a function that takes points as they come, not the results of another function.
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

/// A time of an answer in nanoseconds.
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
