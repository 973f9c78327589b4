//! The package `bitwise`. A name begins with `s` for ints, and with `u` for uints.

use super::Function;
use super::arguments::Count;
use super::declare::declare;
use crate::value::Value;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// The bits of both.
    "bitwise.sand"(a: i64, b: i64) => Ok(Value::Int(a & b));
    /// The bits of either.
    "bitwise.sor"(a: i64, b: i64) => Ok(Value::Int(a | b));
    /// The bits of exactly one.
    "bitwise.sxor"(a: i64, b: i64) => Ok(Value::Int(a ^ b));
    /// Inverts every bit.
    "bitwise.snot"(a: i64) => Ok(Value::Int(!a));
    /// The bits of `a` that `b` lacks.
    "bitwise.sclear"(a: i64, b: i64) => Ok(Value::Int(a & !b));
    /// Shifts `a` left by `b` bits.
    "bitwise.slshift"(a: i64, b: Count) => Ok(Value::Int(a.unbounded_shl(bits(b as u64))));
    /// Shifts `a` right by `b` bits, and keeps its sign.
    "bitwise.srshift"(a: i64, b: Count) => Ok(Value::Int(a.unbounded_shr(bits(b as u64))));
    /// `sand` for uints.
    "bitwise.uand"(a: u64, b: u64) => Ok(Value::UInt(a & b));
    /// `sor` for uints.
    "bitwise.uor"(a: u64, b: u64) => Ok(Value::UInt(a | b));
    /// `sxor` for uints.
    "bitwise.uxor"(a: u64, b: u64) => Ok(Value::UInt(a ^ b));
    /// `snot` for uints.
    "bitwise.unot"(a: u64) => Ok(Value::UInt(!a));
    /// `sclear` for uints.
    "bitwise.uclear"(a: u64, b: u64) => Ok(Value::UInt(a & !b));
    /// `slshift` for uints.
    "bitwise.ulshift"(a: u64, b: u64) => Ok(Value::UInt(a.unbounded_shl(bits(b))));
    /// `srshift` for uints.
    "bitwise.urshift"(a: u64, b: u64) => Ok(Value::UInt(a.unbounded_shr(bits(b))));
};

/// A shift count. Any count above 63 has the same effect, so saturating loses nothing.
fn bits(count: u64) -> u32 {
    count.try_into().unwrap_or(u32::MAX)
}
