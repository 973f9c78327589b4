//! Prometheus' samples that are no finite numbers. Line protocol cannot carry them, and they would spoil every sum, so each
//! is a point without `value`, but with an integer in a field of its own.

/// The field that has the samples of a Prometheus series. It has the name of its measurement in PromQL.
pub const VALUE_FIELD: &str = "value";
/// The field for the others. Lists and wildcards leave it out. If a point has both fields, `value` wins.
pub const SPECIAL_FIELD: &str = "__special__";

/// The NaN by which Prometheus marks the end of a series.
pub const STALE_MARKER: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

/// The samples by their codes. The codes are stored, so none may change.
const SAMPLES: [f64; 4] = [STALE_MARKER, f64::NAN, f64::INFINITY, f64::NEG_INFINITY];

/// The sample for which a value of [`SPECIAL_FIELD`] stands; `None` if it is no code.
#[must_use]
pub fn special_sample(code: i64) -> Option<f64> {
    SAMPLES.get(usize::try_from(code).ok()?).copied()
}
