//! The rules of InfluxDB 3's `/api/v3/write_lp` that differ from those of `/write`.

use points::Batch;
use points::line_protocol::{DecodeResult, LineError};
use storage::WriteReport;

use super::error::WriteError;

/// The options of a write through `/api/v3/write_lp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct V3Options {
    /// Infers the unit of each timestamp from its magnitude. The request's precision must be nanoseconds.
    pub infer_precision: bool,
    /// Stores the valid lines of a body that also has invalid ones.
    pub accept_partial: bool,
}

/// The lines of a write that were not stored.
#[derive(Debug, Default)]
pub struct RejectedLines {
    /// The first lines that do not parse, in their order.
    pub invalid: Vec<LineError>,
    /// Why the other points were dropped. Their lines are no longer known.
    pub drop_reasons: Vec<String>,
    /// The number of all rejected lines.
    pub count: usize,
    /// True if no line was stored because `accept_partial` is off.
    pub is_whole_write: bool,
}

impl RejectedLines {
    fn new(decoded: &mut DecodeResult) -> Self {
        let reason = decoded.dropped.reason.as_deref();
        let reason = reason.map(|reason| drop_reason(reason, decoded.dropped.points));
        let unlisted = decoded.failed_lines.saturating_sub(decoded.errors.len());
        let unlisted = (unlisted > 0).then(|| drop_reason("unable to parse more lines", unlisted));
        Self {
            invalid: std::mem::take(&mut decoded.errors),
            drop_reasons: unlisted.into_iter().chain(reason).collect(),
            count: decoded.failed_lines + decoded.dropped.points,
            is_whole_write: false,
        }
    }
}

impl std::fmt::Display for RejectedLines {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Clients match these words of InfluxDB 3.
        f.write_str(if self.is_whole_write {
            "line protocol parsing error"
        } else {
            "partial write of line protocol occurred"
        })
    }
}

fn drop_reason(reason: &str, points: usize) -> String {
    format!("{reason} dropped={points}")
}

impl V3Options {
    /// Prepares decoded points for the engine. Points without a timestamp have `default_time_ns`.
    ///
    /// # Errors
    /// When a line is invalid and partial writes are off.
    pub(super) fn apply(
        self,
        decoded: &mut DecodeResult,
        default_time_ns: i64,
    ) -> Result<(), WriteError> {
        if !self.accept_partial && decoded.failed_lines + decoded.dropped.points > 0 {
            return Err(WriteError::Lines(Box::new(RejectedLines {
                count: decoded.lines,
                is_whole_write: true,
                ..RejectedLines::new(decoded)
            })));
        }
        if self.infer_precision {
            scale_timestamps(&mut decoded.batch, default_time_ns);
        }
        Ok(())
    }
}

/// The result of a write whose valid points have gone to the engine.
pub(super) fn write_result(
    decoded: &mut DecodeResult,
    stored: Option<&WriteReport>,
) -> Result<(), WriteError> {
    let mut lines = RejectedLines::new(decoded);
    if let Some(report) = stored {
        let causes = report.rejected.causes().into_iter();
        let reasons = causes.map(|cause| drop_reason(&cause.reason, cause.points));
        lines.drop_reasons.extend(reasons);
        lines.count += report.rejected.total();
    }
    if lines.count == 0 {
        Ok(())
    } else {
        Err(WriteError::Lines(Box::new(lines)))
    }
}

fn scale_timestamps(batch: &mut Batch, default_time_ns: i64) {
    let times = batch.tables.iter_mut().flat_map(|table| &mut table.times);
    // The default is in nanoseconds even on a machine whose clock says 1970.
    for time in times.filter(|time| **time != default_time_ns) {
        *time = infer_nanoseconds(*time);
    }
}

/// Converts a timestamp to nanoseconds with InfluxDB 3's thresholds: the unit is the coarsest one that gives a time
/// within five billion seconds of 1970. The product therefore cannot overflow.
fn infer_nanoseconds(timestamp: i64) -> i64 {
    match timestamp.unsigned_abs() {
        0..5_000_000_000 => timestamp * 1_000_000_000,
        5_000_000_000..5_000_000_000_000 => timestamp * 1_000_000,
        5_000_000_000_000..5_000_000_000_000_000 => timestamp * 1_000,
        _ => timestamp,
    }
}
