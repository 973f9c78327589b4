//! Compares values, with a tolerance for floats.

use serde_json::{Number, Value};

/// The tolerance in units in the last place (ULPs), which allows for summing the same values in a different order.
const MAX_ULPS: u64 = 4;
/// The largest relative difference at which floats count as equal.
const RELATIVE_TOLERANCE: f64 = 1e-9;

/// Compares two cells: integers, booleans and strings exactly, floats within a tolerance. `is_typed` means that the
/// format distinguishes integral floats from integers.
#[must_use]
pub fn cells_equal(old: &Value, new: &Value, is_typed: bool) -> bool {
    match (old, new) {
        (Value::Number(old), Value::Number(new)) if old.is_f64() || new.is_f64() => {
            (old.is_f64() == new.is_f64() || !is_typed) && is_close(old, new)
        }
        (Value::Array(old), Value::Array(new)) => {
            let mut cells = old.iter().zip(new);
            old.len() == new.len() && cells.all(|(old, new)| cells_equal(old, new, is_typed))
        }
        _ => old == new,
    }
}

/// Compares two numbers as floats.
#[must_use]
pub fn is_close(old: &Number, new: &Number) -> bool {
    let Some(old) = old.as_f64() else {
        return false;
    };
    let Some(new) = new.as_f64() else {
        return false;
    };
    let is_near = (old - new).abs() <= RELATIVE_TOLERANCE * old.abs().max(new.abs());
    is_near || float_rank(old).abs_diff(float_rank(new)) <= MAX_ULPS
}

/// Maps a float to an integer so that order is preserved and adjacent floats differ by 1.
fn float_rank(value: f64) -> i64 {
    let bits = value.to_bits() as i64;
    if bits < 0 {
        i64::MIN.wrapping_sub(bits)
    } else {
        bits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    #[test]
    fn only_floats_are_compared_with_tolerance() {
        for (old, new, expected) in [
            (json!(0.1 + 0.2), json!(0.3), true),
            (json!(1.000_001), json!(1.0), false),
            (json!(3), json!(3.0), true),
            (json!(5e-324), json!(-5e-324), true),
            (
                json!(9_007_199_254_740_993_i64),
                json!(9_007_199_254_740_992_i64),
                false,
            ),
            (json!(true), json!("true"), false),
            (json!(["a"]), json!(["a", "b"]), false),
            (json!(null), json!(0), false),
        ] {
            assert_eq!(cells_equal(&old, &new, false), expected, "{old} {new}");
        }
        assert!(!cells_equal(&json!(3), &json!(3.0), true));
    }

    proptest! {
        #[test]
        fn adjacent_floats_are_close(value in any::<f64>()) {
            let next = f64::from_bits(value.to_bits() ^ 1);
            if let (Some(value), Some(next)) = (Number::from_f64(value), Number::from_f64(next)) {
                prop_assert!(is_close(&value, &next));
            }
        }
    }
}
