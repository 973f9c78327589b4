//! What an alert says about its own condition: in the heading of a message, and in a warning if it can never be met.

use crate::alert::message::Condition;
use crate::error::Result;
use crate::storage::{BucketRef, Storage};
use crate::time::Duration;
use crate::value::Closure;

pub(super) const ALWAYS_NULL: &str = "the alert cannot fire, because fn is null for every series; write r._value for \
    the value of the field, and check the names of tags";

/// Such as `r._value > 30.0 for 5m`, or `silent for 5m` if there is no `test`. `source` is the text of the script.
pub(super) fn describe(test: Option<&Closure>, at_least: Duration, source: &str) -> Condition {
    let text = test.map_or("silent", |test| {
        // A function of the library has no place in the script.
        source.get(test.lambda.result.span.range()).unwrap_or("fn")
    });
    let lines: Vec<&str> = text.lines().map(str::trim).collect();

    Condition {
        test: lines.join(" "),
        at_least,
    }
}

/// The point that would show that the condition has lasted expires just when it is needed.
pub(super) fn retention_warning(
    bucket: &BucketRef,
    at_least: Duration,
    storage: &dyn Storage,
) -> Result<Option<String>> {
    let retention_ns = storage
        .retention_ns(bucket)?
        .filter(|retention_ns| *retention_ns <= at_least.approximate_ns());

    Ok(retention_ns.map(|retention_ns| {
        format!(
            "the alert cannot fire, because atLeast is {at_least} and the bucket {:?} keeps points for only {}; \
             shorten atLeast",
            bucket.to_string(),
            Duration::from_ns(retention_ns)
        )
    }))
}
