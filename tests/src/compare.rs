//! Compares responses.

use serde_json::{Number, Value};

/// Returns true if two documents are equal, comparing numbers with the given function.
pub fn json_equal(
    left: &Value,
    right: &Value,
    numbers_equal: fn(&Number, &Number) -> bool,
) -> bool {
    match (left, right) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len()
                && a.iter()
                    .zip(b)
                    .all(|(a, b)| json_equal(a, b, numbers_equal))
        }
        (Value::Object(a), Value::Object(b)) => {
            let entry_matches = |(key, a): (&String, &Value)| {
                let b = b.get(key);
                b.is_some_and(|b| json_equal(a, b, numbers_equal))
            };
            a.len() == b.len() && a.iter().all(entry_matches)
        }
        (Value::Number(a), Value::Number(b)) => numbers_equal(a, b),
        (a, b) => a == b,
    }
}

/// Compares by value, so that 3 equals 3.0.
#[must_use]
pub fn equal(a: &Number, b: &Number) -> bool {
    a == b || a.as_f64() == b.as_f64()
}

/// Tolerates differences in the last digits of floats, which depend on the order of additions.
#[must_use]
pub fn nearly_equal(a: &Number, b: &Number) -> bool {
    if !a.is_f64() && !b.is_f64() {
        return a == b;
    }
    let (a, b) = (a.as_f64(), b.as_f64());
    let (a, b) = (a.unwrap_or(f64::NAN), b.unwrap_or(f64::NAN));
    (a - b).abs() <= 1e-9 * a.abs().max(b.abs())
}
