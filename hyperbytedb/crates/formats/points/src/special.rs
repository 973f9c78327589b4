//! Prometheus' samples that are no finite numbers. Line protocol cannot carry them, and they would spoil every sum, so each
//! is a point without `value`, but with an integer in a field of its own.

use crate::{Table, Values};

/// The tag that has the name of a Prometheus series' metric.
pub const NAME_TAG: &str = "__name__";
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

/// The value of [`SPECIAL_FIELD`] for a sample; `None` if it is a finite number.
#[must_use]
pub fn special_code(sample: f64) -> Option<i64> {
    match sample {
        _ if sample.is_finite() => None,
        _ if is_stale_marker(sample) => Some(0),
        f64::INFINITY => Some(2),
        f64::NEG_INFINITY => Some(3),
        _ => Some(1),
    }
}

/// Compares the bits, because no NaN equals another.
#[must_use]
pub fn is_stale_marker(sample: f64) -> bool {
    sample.to_bits() == STALE_MARKER.to_bits()
}

impl Table {
    #[must_use]
    pub fn has_special_field(&self) -> bool {
        self.fields.iter().any(|field| field.name == SPECIAL_FIELD)
    }

    /// The rows in which [`SPECIAL_FIELD`] has a value that is no code.
    pub fn rows_with_invalid_code(&self) -> impl Iterator<Item = usize> {
        self.fields
            .iter()
            .filter(|field| field.name == SPECIAL_FIELD)
            .flat_map(|field| {
                let is_code = |row: usize| match &field.values {
                    Values::Integer(codes) => special_sample(codes[row]).is_some(),
                    _ => false,
                };
                (0..self.rows()).filter(move |row| field.is_present(*row) && !is_code(*row))
            })
    }
}
