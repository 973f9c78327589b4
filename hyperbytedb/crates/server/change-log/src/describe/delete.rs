//! The text of a delete. It has the times that `now()` stood for, and the policy that the names led to.

use std::ops::RangeInclusive;

use influxql::{TIME_MAX, TIME_MIN, quote_ident, quote_string};
use points::calendar::rfc3339;
use storage::{MeasurementScope, SeriesPredicate};

use super::list;

pub(super) fn describe_delete(
    database: &str,
    policy: Option<&str>,
    measurements: &MeasurementScope,
    series: &SeriesPredicate,
    time_ns: RangeInclusive<i64>,
) -> String {
    let measurements = match measurements {
        MeasurementScope::All => "/.*/".to_string(),
        MeasurementScope::One(name) => quote_ident(name).to_string(),
        MeasurementScope::Match(pattern) => format!("/{pattern}/"),
        MeasurementScope::Fields(name, fields) => {
            format!("{} ({})", quote_ident(name), list(fields))
        }
    };
    let source = format!(
        "{}.{}.{measurements}",
        quote_ident(database),
        policy.map_or("*".into(), quote_ident)
    );

    let mut conditions = Vec::new();
    if *series != SeriesPredicate::All {
        conditions.push(describe_series(series));
    }
    if *time_ns.start() > TIME_MIN {
        conditions.push(format!("time >= '{}'", rfc3339(*time_ns.start())));
    }
    if *time_ns.end() < TIME_MAX {
        conditions.push(format!("time <= '{}'", rfc3339(*time_ns.end())));
    }

    if conditions.is_empty() {
        return format!("DELETE FROM {source}");
    }
    format!("DELETE FROM {source} WHERE {}", conditions.join(" AND "))
}

/// The depth of a predicate is limited when it is built.
fn describe_series(series: &SeriesPredicate) -> String {
    let join = |parts: &[SeriesPredicate], operator: &str| {
        let parts: Vec<String> = parts.iter().map(describe_series).collect();
        format!("({})", parts.join(operator))
    };

    match series {
        SeriesPredicate::All => "true".to_string(),
        SeriesPredicate::Equal(key, value) => {
            format!("{} = {}", quote_ident(key), quote_string(value))
        }
        SeriesPredicate::NotEqual(key, value) => {
            format!("{} != {}", quote_ident(key), quote_string(value))
        }
        SeriesPredicate::Match(key, pattern) => format!("{} =~ /{pattern}/", quote_ident(key)),
        SeriesPredicate::NotMatch(key, pattern) => format!("{} !~ /{pattern}/", quote_ident(key)),
        SeriesPredicate::And(parts) => join(parts, " AND "),
        SeriesPredicate::Or(parts) => join(parts, " OR "),
    }
}
