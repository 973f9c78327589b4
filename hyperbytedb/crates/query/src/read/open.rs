//! Opens a scan: selects series in the series index, before any row is read.

use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;
use storage::{Engine, ReadView, SeriesFilter, ValuePattern};

use super::cost::{FILE_OPEN_COST, SERIES_PER_COST_UNIT};
use crate::error::QueryError;
use crate::expression::compile_regex;
use crate::scan::Scan;
use crate::scan_budget::ScanBudget;

/// The maximum nesting depth of `AND` and `OR` that is used to select series. If a condition is nested more deeply,
/// each row is also checked against the whole condition.
const MAX_DEPTH: usize = 200;

/// Extracts the part of the filter that can be evaluated on tags alone; `None` if there is no such part. The result may
/// match more series than the filter does, but never fewer.
#[must_use]
pub fn tag_filter(filter: &Expr) -> Option<SeriesFilter> {
    tag_filter_within(filter, MAX_DEPTH)
}

fn tag_filter_within(filter: &Expr, max_depth: usize) -> Option<SeriesFilter> {
    let child_filter = |child: &Expr| tag_filter_within(child, max_depth.checked_sub(1)?);
    match filter {
        Expr::Paren(inner) => ensure_stack(|| tag_filter_within(inner, max_depth)),
        Expr::Binary {
            op: BinaryOp::And,
            lhs,
            rhs,
        } => {
            let parts: Vec<SeriesFilter> = [lhs, rhs]
                .into_iter()
                .filter_map(|side| child_filter(side))
                .collect();
            (!parts.is_empty()).then_some(SeriesFilter::And(parts))
        }
        Expr::Binary {
            op: BinaryOp::Or,
            lhs,
            rhs,
        } => Some(SeriesFilter::Or(vec![
            child_filter(lhs)?,
            child_filter(rhs)?,
        ])),
        Expr::Binary { op, lhs, rhs } => comparison_filter(*op, lhs, rhs),
        _ => None,
    }
}

fn comparison_filter(op: BinaryOp, lhs: &Expr, rhs: &Expr) -> Option<SeriesFilter> {
    let Expr::VarRef {
        name,
        cast: Some(DataType::Tag),
    } = lhs
    else {
        return None;
    };
    let key = name.clone();
    match (op, rhs) {
        (BinaryOp::Eq | BinaryOp::NotEq, Expr::String(value)) => {
            let value = value.clone();
            Some(SeriesFilter::Equal { key, value }.negated_unless(op == BinaryOp::Eq))
        }
        (BinaryOp::EqRegex | BinaryOp::NotEqRegex, Expr::Regex(pattern)) => {
            let pattern = ValuePattern::new(compile_regex(pattern).ok()?);
            Some(SeriesFilter::Match { key, pattern }.negated_unless(op == BinaryOp::EqRegex))
        }
        _ => None,
    }
}

/// Opens the view of a measurement and narrows it to the series that match the filter. The flag is true if no row needs
/// to be filtered after that. `None` if the measurement does not exist.
///
/// # Errors
/// When the database or the policy does not exist, the measurement was renamed during the statement, or there are too
/// many series and files for a request that runs inline.
pub fn open_view(
    engine: &Engine,
    scan: &Scan,
    budget: &ScanBudget,
) -> Result<Option<(ReadView, bool)>, QueryError> {
    let view = if budget.reads_expired() {
        engine.read_view_with_expired(&scan.table, scan.time)?
    } else {
        engine.read_view(&scan.table, scan.time)?
    };
    if let Some(start) = budget.start() {
        engine.with_schema(|schema| schema.check_not_renamed(&scan.table, start))?;
    }
    if let Some(view) = &view {
        if view.has_evicted_files() {
            // Other requests must not wait for remote files, so an inline request fails here.
            budget.check(u64::MAX)?;
        }
        let series = view.table.series_count() as u64;
        budget.check(series / SERIES_PER_COST_UNIT + view.files.len() as u64 * FILE_OPEN_COST)?;
    }
    Ok(view.map(|mut view| {
        let fully_filtered = select_series(&mut view, scan.filter.as_ref());
        (view, fully_filtered)
    }))
}

/// Narrows the view to the series that match the filter. Returns true if no row needs to be filtered after that.
fn select_series(view: &mut ReadView, filter: Option<&Expr>) -> bool {
    let Some(expr) = filter else {
        return true;
    };
    let Some(filter) = tag_filter(expr) else {
        return false;
    };
    let selected = view.table.select(&filter);
    view.select(selected);
    is_tag_only(expr)
}

/// Returns true if [`tag_filter`] covers the whole filter.
fn is_tag_only(filter: &Expr) -> bool {
    is_tag_only_within(filter, MAX_DEPTH)
}

fn is_tag_only_within(filter: &Expr, max_depth: usize) -> bool {
    let is_tag_only_child =
        |child: &Expr| max_depth > 0 && is_tag_only_within(child, max_depth - 1);
    match filter {
        Expr::Paren(inner) => ensure_stack(|| is_tag_only_within(inner, max_depth)),
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            lhs,
            rhs,
        } => is_tag_only_child(lhs) && is_tag_only_child(rhs),
        Expr::Binary { op, lhs, rhs } => comparison_filter(*op, lhs, rhs).is_some(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(text: &str) -> Option<SeriesFilter> {
        fn resolve(expr: &mut Expr) {
            match expr {
                Expr::VarRef { name, cast } => {
                    *cast = Some(match name.as_str() {
                        "v" => DataType::Float,
                        _ => DataType::Tag,
                    });
                }
                Expr::Binary { lhs, rhs, .. } => {
                    resolve(lhs);
                    resolve(rhs);
                }
                Expr::Paren(inner) => resolve(inner),
                _ => {}
            }
        }
        let mut expr = influxql::parse_expr(text).unwrap();
        resolve(&mut expr);
        tag_filter(&expr)
    }

    #[test]
    fn field_conditions_never_exclude_series() {
        let passes = |filter: &SeriesFilter, host: &'static str| {
            filter.matches(&|key| if key == "host" { host } else { "" })
        };
        assert!(filter("v > 1").is_none());
        assert!(filter("host = 'a' OR v > 1").is_none());
        let both = filter("host = 'a' AND v > 1").unwrap();
        assert!(passes(&both, "a") && !passes(&both, "b"));
        let either = filter("(host = 'a' OR host =~ /^b/) AND rack != 'x'").unwrap();
        assert!(passes(&either, "bc") && !passes(&either, "c"));
    }
}
