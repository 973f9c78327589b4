//! Rules for `SELECT`.

use influxql::ast::{Expr, Fill, SelectStatement, Source, Statement};
use influxql::{find_zone, split_condition, split_select_condition};
use serde_json::Value;

use super::HarmlessRule;
use crate::difference::{Difference, DifferenceKind};
use crate::number::is_close;
use crate::verdict::Exchange;

/// 2^53. Every larger float is a whole number, so JSON shows it as an integer.
const INTEGRAL_FLOAT_THRESHOLD: f64 = 9_007_199_254_740_992.0;
const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3600 * SECOND;
/// Functions whose result depends on the order of points with the same time.
const ORDER_DEPENDENT_FUNCTIONS: [&str; 8] = [
    "cumulative_sum",
    "derivative",
    "difference",
    "elapsed",
    "integral",
    "moving_average",
    "non_negative_derivative",
    "non_negative_difference",
];

pub const RULES: &[HarmlessRule] = &[
    HarmlessRule {
        id: "float-sums",
        description: "The order of float additions is unspecified, so the last digits of a sum may differ.",
        explains: |exchange, difference| {
            let is_large = |value: &Value| {
                value
                    .as_f64()
                    .is_some_and(|value| value.abs() > INTEGRAL_FLOAT_THRESHOLD)
            };
            let are_close = match (&difference.old, &difference.new) {
                (Value::Number(old), Value::Number(new)) => is_close(old, new),
                _ => false,
            };
            are_close
                && is_large(&difference.old)
                && any_select(exchange, difference, SelectStatement::has_call)
        },
    },
    HarmlessRule {
        id: "expired-points",
        description: "Points older than their retention policy are removed immediately, not when their whole shard has expired.",
        explains: |exchange, difference| {
            let cutoff = exchange.request.retained_since;
            let time = to_nanoseconds(exchange, &difference.row_key);
            let affects_rows =
                is_row_difference(difference) && any_select(exchange, difference, |_| true);
            affects_rows
                && cutoff
                    .zip(time)
                    .is_some_and(|(cutoff, time)| time <= cutoff)
        },
    },
    HarmlessRule {
        id: "slimit-over-shards",
        description: "InfluxDB applies SLIMIT and SOFFSET to each shard group separately.",
        explains: |exchange, difference| {
            let may_span_shards = |select: &SelectStatement| {
                let range = split_condition(select.condition.as_ref(), 0, None);
                // No shard group is shorter than an hour.
                range.is_ok_and(|(_, range)| range.max.saturating_sub(range.min) >= HOUR)
            };
            let is_limited = |select: &SelectStatement| {
                select.slimit + select.soffset > 0 && may_span_shards(select)
            };
            is_row_difference(difference) && any_select(exchange, difference, is_limited)
        },
    },
    HarmlessRule {
        id: "offset-without-limit",
        description: "InfluxDB returns one row per group and shard group for OFFSET without LIMIT.",
        explains: |exchange, difference| {
            let has_offset_only = |select: &SelectStatement| select.offset > 0 && select.limit == 0;
            is_row_difference(difference) && any_select(exchange, difference, has_offset_only)
        },
    },
    HarmlessRule {
        id: "offset-of-repeated-tag",
        description: "InfluxDB skips rows twice when GROUP BY names a tag twice.",
        explains: |exchange, difference| {
            let repeats_tag = |select: &SelectStatement| {
                let mut dimensions = select.dimensions.iter().enumerate();
                select.offset > 0
                    && dimensions
                        .any(|(index, dimension)| select.dimensions[..index].contains(dimension))
            };
            is_row_difference(difference) && any_select(exchange, difference, repeats_tag)
        },
    },
    HarmlessRule {
        id: "abs-of-integers",
        description: "InfluxDB 1.6 leaves negative integers negative in abs().",
        explains: |exchange, difference| {
            let old = difference.old.as_i64();
            let new = difference.new.as_i64();
            let is_negated = old
                .zip(new)
                .is_some_and(|(old, new)| old < 0 && old.checked_neg() == Some(new));
            is_negated && calls_any(exchange, difference, &["abs"])
        },
    },
    HarmlessRule {
        id: "offset-at-clock-change",
        description: "At a daylight saving transition, InfluxDB up to 1.8.3 aligns time buckets with an offset differently.",
        explains: |exchange, difference| is_at_clock_change(exchange, difference, true),
    },
    HarmlessRule {
        id: "clock-change",
        description: "At a daylight saving transition, InfluxDB's time buckets depend on the sort order and the function.",
        explains: |exchange, difference| is_at_clock_change(exchange, difference, false),
    },
    HarmlessRule {
        id: "buckets-from-a-time",
        description: "InfluxDB rejects a timestamp as the offset of GROUP BY time().",
        explains: |exchange, difference| {
            let has_string_offset = |select: &SelectStatement| {
                let offset = time_bucket_args(select).and_then(|arguments| arguments.get(1));
                matches!(offset, Some(Expr::String(_)))
            };
            only_old_fails(difference) && any_select(exchange, difference, has_string_offset)
        },
    },
    HarmlessRule {
        id: "fill-in-subquery",
        description: "InfluxDB fills a bucket of a subquery several times when it groups by more tags.",
        explains: |exchange, difference| {
            let fills_in_subquery = |select: &SelectStatement| {
                let subqueries = select.sources.iter().filter_map(|source| match source {
                    Source::Subquery(subquery) => Some(subquery),
                    Source::Measurement(_) => None,
                });
                subqueries.into_iter().any(|subquery| {
                    let has_more_dimensions = subquery.dimensions.len() > select.dimensions.len();
                    has_more_dimensions && !matches!(subquery.fill, Fill::Null | Fill::None)
                })
            };
            is_row_difference(difference) && any_select(exchange, difference, fills_in_subquery)
        },
    },
    HarmlessRule {
        id: "mean-overflow",
        description: "InfluxDB's mean of integers is wrong when their sum does not fit 64 bits.",
        explains: |exchange, difference| {
            let old = difference.old.as_f64();
            let new = difference.new.as_f64();
            let differs_by_overflow = old.zip(new).is_some_and(|(old, new)| {
                // Overflow changes the sum by a multiple of 2^64, so the means differ by that multiple divided by the
                // number of points. Check whether the difference implies a whole number of points.
                let point_count = 2_f64.powi(64) / (old - new).abs();
                (1..4).any(|multiple| {
                    let point_count = point_count * f64::from(multiple);
                    (1.0..1e9).contains(&point_count)
                        && (point_count - point_count.round()).abs() < 1e-3
                })
            });
            differs_by_overflow && calls_any(exchange, difference, &["mean", "moving_average"])
        },
    },
    HarmlessRule {
        id: "sum-overflow",
        description: "InfluxDB returns a wrong number if a sum of integers does not fit 64 bits.",
        explains: |exchange, difference| {
            only_new_fails_with(difference, "does not fit 64 bits")
                && calls_any(exchange, difference, &["sum", "cumulative_sum"])
        },
    },
    HarmlessRule {
        id: "integer-overflow",
        description: "InfluxDB returns a wrong number if a result of integers does not fit their type.",
        explains: |_, difference| {
            let wrapped_and_signed = difference.old.as_u64().zip(difference.new.as_i64());
            wrapped_and_signed.is_some_and(|(old, new)| new < 0 && old.cast_signed() == new)
                || (only_new_fails_with(difference, "the result of")
                    && only_new_fails_with(difference, "does not fit 64 bits"))
        },
    },
    HarmlessRule {
        id: "percentile-of-few-points",
        description: "InfluxDB's result ends at a time bucket or a group that has too few points for its percentile.",
        explains: |exchange, difference| {
            only_adds_values(difference) && calls_any(exchange, difference, &["percentile"])
        },
    },
    HarmlessRule {
        id: "first-bucket-of-a-subquery",
        description: "InfluxDB's aggregate ends at a time bucket of its subquery that starts before the time range.",
        explains: |exchange, difference| {
            let reduces_buckets = |select: &SelectStatement| {
                let has_start = split_condition(select.condition.as_ref(), 0, None)
                    .is_ok_and(|(_, range)| range.has_min);
                let has_buckets = |select: &SelectStatement| time_bucket_args(select).is_some();
                has_start
                    && select.has_call()
                    && !has_buckets(select)
                    && with_subqueries(select).into_iter().any(has_buckets)
            };
            is_row_difference(difference) && any_select(exchange, difference, reduces_buckets)
        },
    },
    HarmlessRule {
        id: "or-of-time-ranges",
        description: "InfluxDB intersects the time ranges that OR joins, and so usually returns nothing.",
        explains: |exchange, difference| {
            let has_several_ranges = |select: &SelectStatement| {
                split_select_condition(select.condition.as_ref(), 0, None)
                    .is_ok_and(|split| split.has_several_ranges)
            };
            is_row_difference(difference) && any_select(exchange, difference, has_several_ranges)
        },
    },
    HarmlessRule {
        id: "integral-in-two-series",
        description: "InfluxDB may return the last bucket of integral() in a second series with the same tags.",
        explains: |exchange, difference| {
            let is_expected_kind = difference.is_repeated_series
                || matches!(
                    difference.kind,
                    DifferenceKind::ExtraRow | DifferenceKind::SeriesOrder
                );
            is_expected_kind && calls_any(exchange, difference, &["integral"])
        },
    },
    HarmlessRule {
        id: "points-of-one-time",
        description: "InfluxDB returns points with equal timestamps from several series in arbitrary order, which affects LIMIT, integral() and others.",
        explains: |exchange, difference| {
            let truncates_rows = |select: &SelectStatement| {
                merges_series(select) && !select.has_call() && select.limit + select.offset > 0
            };
            let depends_on_order = |select: &SelectStatement| {
                let mut fields = select.fields.iter();
                merges_series(select) && fields.any(|field| field.expr.any(is_order_dependent))
            };
            // The key is the time that the reordered rows share. There is none if the times are out of order.
            let reorders_ties =
                difference.kind == DifferenceKind::RowOrder && !difference.row_key.is_null();
            is_row_difference(difference)
                && (reorders_ties && any_select(exchange, difference, merges_series)
                    || any_select(exchange, difference, truncates_rows)
                    || any_select(exchange, difference, depends_on_order))
        },
    },
    HarmlessRule {
        id: "first-last-of-one-time",
        description: "For equal timestamps in several series, first() and last() return an arbitrary value in InfluxDB and the largest in HyperbyteDB.",
        explains: |exchange, difference| {
            let old = difference.old.as_f64();
            let new = difference.new.as_f64();
            let is_larger = old.zip(new).is_some_and(|(old, new)| new > old);
            is_larger
                && calls_any(exchange, difference, &["first", "last"])
                && any_select(exchange, difference, merges_series)
        },
    },
    HarmlessRule {
        id: "partial-mark",
        description: "InfluxDB 1.6 marks results of more than 10,000 rows as partial even when they are complete.",
        explains: |_, difference| {
            difference.kind == DifferenceKind::Partial && difference.old == Value::Bool(true)
        },
    },
    HarmlessRule {
        id: "distinct-descending",
        description: "InfluxDB 1.6 keeps the values of distinct() in ascending order of time.",
        explains: |exchange, difference| {
            let is_descending =
                |select: &SelectStatement| select.sort.iter().any(|sort| !sort.ascending);
            is_row_difference(difference)
                && calls_any(exchange, difference, &["distinct"])
                && any_select(exchange, difference, is_descending)
        },
    },
    HarmlessRule {
        id: "tags-of-other-policies",
        description: "A wildcard also expands to tags that only other retention policies or shards have; with tsi1, InfluxDB leaves them out.",
        explains: |exchange, difference| {
            let is_wildcard = |expr: &Expr| matches!(expr, Expr::Wildcard(_) | Expr::Regex(_));
            let has_wildcard = |select: &SelectStatement| match difference.kind {
                DifferenceKind::EmptyTags => select.dimensions.iter().any(is_wildcard),
                _ => select.fields.iter().any(|field| is_wildcard(&field.expr)),
            };
            difference.adds_no_values && any_select(exchange, difference, has_wildcard)
        },
    },
    HarmlessRule {
        id: "count-hll",
        description: "InfluxDB estimates count_hll(); HyperbyteDB counts exactly.",
        explains: |exchange, difference| calls_any(exchange, difference, &["count_hll", "sum_hll"]),
    },
    HarmlessRule {
        id: "mode-of-equals",
        description: "For equally frequent values, mode() in InfluxDB returns an arbitrary one.",
        explains: |exchange, difference| {
            difference.kind == DifferenceKind::Value && calls_any(exchange, difference, &["mode"])
        },
    },
    HarmlessRule {
        id: "into-refused-points",
        description: "SELECT INTO writes all points that its target accepts, not only those before the first rejected one.",
        explains: |exchange, difference| {
            any_select(exchange, difference, |select| select.target.is_some())
        },
    },
];

/// A `SELECT` and all its subqueries.
fn with_subqueries(select: &SelectStatement) -> Vec<&SelectStatement> {
    let mut selects = vec![select];
    let mut index = 0;
    while let Some(select) = selects.get(index).copied() {
        selects.extend(select.sources.iter().filter_map(|source| match source {
            Source::Subquery(subquery) => Some(&**subquery),
            Source::Measurement(_) => None,
        }));
        index += 1;
    }
    selects
}

/// Returns true if `predicate` holds for the `SELECT` that produced the difference, or for any of its subqueries.
fn any_select(
    exchange: &Exchange,
    difference: &Difference,
    predicate: impl Fn(&SelectStatement) -> bool,
) -> bool {
    match exchange.statements.get(difference.statement_index) {
        Some(Statement::Select(select)) => with_subqueries(select).into_iter().any(predicate),
        _ => false,
    }
}

fn calls_any(exchange: &Exchange, difference: &Difference, names: &[&str]) -> bool {
    let is_listed_call = |expr: &Expr| match expr {
        Expr::Call { name, .. } => names
            .iter()
            .any(|candidate| name.eq_ignore_ascii_case(candidate)),
        Expr::Distinct(_) => names.contains(&"distinct"),
        _ => false,
    };
    any_select(exchange, difference, |select| {
        select
            .fields
            .iter()
            .any(|field| field.expr.any(is_listed_call))
    })
}

/// Returns true if a group may contain several series.
fn merges_series(select: &SelectStatement) -> bool {
    !select
        .dimensions
        .iter()
        .any(|dimension| matches!(dimension, Expr::Wildcard(_)))
}

/// Returns true for an order-dependent function that is applied to raw points, not to the result of another function.
fn is_order_dependent(expr: &Expr) -> bool {
    match expr {
        Expr::Call { name, args } => {
            let is_listed = ORDER_DEPENDENT_FUNCTIONS
                .iter()
                .any(|candidate| name.eq_ignore_ascii_case(candidate));
            is_listed && args.first().is_some_and(|field| !field.has_call())
        }
        _ => false,
    }
}

fn is_row_difference(difference: &Difference) -> bool {
    matches!(
        difference.kind,
        DifferenceKind::MissingSeries
            | DifferenceKind::ExtraSeries
            | DifferenceKind::MissingRow
            | DifferenceKind::ExtraRow
            | DifferenceKind::RowOrder
            | DifferenceKind::Value
    )
}

fn only_adds_values(difference: &Difference) -> bool {
    match difference.kind {
        DifferenceKind::ExtraSeries | DifferenceKind::ExtraRow => true,
        DifferenceKind::Value => difference.old.is_null(),
        _ => false,
    }
}

fn only_new_fails_with(difference: &Difference, phrase: &str) -> bool {
    difference.kind == DifferenceKind::Error
        && difference.old.is_null()
        && difference
            .new
            .as_str()
            .is_some_and(|text| text.contains(phrase))
}

fn only_old_fails(difference: &Difference) -> bool {
    difference.kind == DifferenceKind::Error && difference.new.is_null()
}

/// The arguments of `GROUP BY time(…)`.
fn time_bucket_args(select: &SelectStatement) -> Option<&[Expr]> {
    select
        .dimensions
        .iter()
        .find_map(|dimension| match dimension {
            Expr::Call { args, .. } if dimension.is_time_call() => Some(&args[..]),
            _ => None,
        })
}

/// Returns true if the statement's time zone changes its UTC offset in or next to the row's time bucket.
fn is_at_clock_change(exchange: &Exchange, difference: &Difference, has_offset: bool) -> bool {
    let Some(time) = to_nanoseconds(exchange, &difference.row_key) else {
        return false;
    };
    is_row_difference(difference)
        && any_select(exchange, difference, |select| {
            let zone = select.timezone.as_deref().and_then(find_zone);
            let Some((zone, arguments)) = zone.zip(time_bucket_args(select)) else {
                return false;
            };
            let Some(Expr::Duration(interval)) = arguments.first() else {
                return false;
            };
            let utc_offset_at = |time: i64| zone.offset_secs(time / SECOND);
            let offset_changes = utc_offset_at(time.saturating_sub(*interval))
                != utc_offset_at(time.saturating_add(*interval));
            offset_changes && has_offset == (arguments.len() > 1)
        })
}

/// Converts a timestamp in a response to nanoseconds.
fn to_nanoseconds(exchange: &Exchange, time: &Value) -> Option<i64> {
    if let Some(text) = time.as_str() {
        return chrono::DateTime::parse_from_rfc3339(text)
            .ok()?
            .timestamp_nanos_opt();
    }
    let unit = match exchange.request.parameter("epoch").as_deref() {
        Some("u" | "µ") => 1_000,
        Some("ms") => 1_000_000,
        Some("s") => SECOND,
        Some("m") => 60 * SECOND,
        Some("h") => 3600 * SECOND,
        _ => 1,
    };
    time.as_i64()?.checked_mul(unit)
}
