//! The package `math`. Special cases are those of Go's package, and a function of a column's null is null.

use std::f64::consts::{E, FRAC_2_SQRT_PI, LN_2, LN_10, LOG2_E, LOG10_E, PI, SQRT_2};

use super::arguments::Nullable;
use super::declare::{constants, declare};
use super::{Call, Function};
use crate::error::{Error, Result};
use crate::value::{Record, Value};

/// The time of a Bessel function grows with its order.
const MAX_BESSEL_ORDER: i64 = 100_000;

type Float = Nullable<f64>;
type Int = Nullable<i64>;

pub(super) const CONSTANTS: &[Function] = constants! {
    /// π.
    "math.pi" => Value::Float(PI);
    /// Euler's number.
    "math.e" => Value::Float(E);
    /// The golden ratio.
    "math.phi" => Value::Float(phi());
    /// The square root of 2.
    "math.sqrt2" => Value::Float(SQRT_2);
    /// The square root of e.
    "math.sqrte" => Value::Float(0.5_f64.exp());
    /// The square root of π.
    "math.sqrtpi" => Value::Float(1.772_453_850_905_516);
    /// The square root of the golden ratio.
    "math.sqrtphi" => Value::Float(phi().sqrt());
    /// The natural logarithm of 2.
    "math.ln2" => Value::Float(LN_2);
    /// The natural logarithm of 10.
    "math.ln10" => Value::Float(LN_10);
    /// The binary logarithm of e.
    "math.log2e" => Value::Float(LOG2_E);
    /// The decimal logarithm of e.
    "math.log10e" => Value::Float(LOG10_E);
    /// The largest finite float.
    "math.maxfloat" => Value::Float(f64::MAX);
    /// The smallest positive float.
    "math.smallestNonzeroFloat" => Value::Float(f64::from_bits(1));
    /// The largest integer.
    "math.maxint" => Value::Int(i64::MAX);
    /// The smallest integer.
    "math.minint" => Value::Int(i64::MIN);
    /// The largest unsigned integer.
    "math.maxuint" => Value::UInt(u64::MAX);
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// The absolute value.
    "math.abs"(x: Float) => unary(x, f64::abs);
    /// Rounds up.
    "math.ceil"(x: Float) => unary(x, f64::ceil);
    /// Rounds down.
    "math.floor"(x: Float) => unary(x, f64::floor);
    /// Rounds towards zero.
    "math.trunc"(x: Float) => unary(x, f64::trunc);
    /// Rounds halves away from zero.
    "math.round"(x: Float) => unary(x, f64::round);
    /// Rounds halves to the even number.
    "math.roundtoeven"(x: Float) => unary(x, f64::round_ties_even);
    /// The square root.
    "math.sqrt"(x: Float) => unary(x, f64::sqrt);
    /// The cube root.
    "math.cbrt"(x: Float) => unary(x, f64::cbrt);
    /// e to the power of `x`.
    "math.exp"(x: Float) => unary(x, f64::exp);
    /// 2 to the power of `x`.
    "math.exp2"(x: Float) => unary(x, f64::exp2);
    /// `exp(x) - 1`, accurate near zero.
    "math.expm1"(x: Float) => unary(x, f64::exp_m1);
    /// The natural logarithm.
    "math.log"(x: Float) => unary(x, f64::ln);
    /// The binary logarithm.
    "math.log2"(x: Float) => unary(x, f64::log2);
    /// The decimal logarithm.
    "math.log10"(x: Float) => unary(x, f64::log10);
    /// `log(1 + x)`, accurate near zero.
    "math.log1p"(x: Float) => unary(x, f64::ln_1p);
    /// The binary exponent, as a float.
    "math.logb"(x: Float) => unary(x, binary_exponent);
    /// The sine.
    "math.sin"(x: Float) => unary(x, f64::sin);
    /// The cosine.
    "math.cos"(x: Float) => unary(x, f64::cos);
    /// The tangent.
    "math.tan"(x: Float) => unary(x, f64::tan);
    /// The arcsine.
    "math.asin"(x: Float) => unary(x, f64::asin);
    /// The arccosine.
    "math.acos"(x: Float) => unary(x, f64::acos);
    /// The arctangent.
    "math.atan"(x: Float) => unary(x, f64::atan);
    /// The hyperbolic sine.
    "math.sinh"(x: Float) => unary(x, f64::sinh);
    /// The hyperbolic cosine.
    "math.cosh"(x: Float) => unary(x, f64::cosh);
    /// The hyperbolic tangent.
    "math.tanh"(x: Float) => unary(x, f64::tanh);
    /// The inverse hyperbolic sine.
    "math.asinh"(x: Float) => unary(x, libm::asinh);
    /// The inverse hyperbolic cosine.
    "math.acosh"(x: Float) => unary(x, acosh);
    /// The inverse hyperbolic tangent.
    "math.atanh"(x: Float) => unary(x, libm::atanh);
    /// The error function.
    "math.erf"(x: Float) => unary(x, libm::erf);
    /// The complementary error function.
    "math.erfc"(x: Float) => unary(x, libm::erfc);
    /// The inverse of `math.erf`.
    "math.erfinv"(x: Float) => unary(x, inverse_erf);
    /// The inverse of `math.erfc`.
    "math.erfcinv"(x: Float) => unary(x, |x| inverse_erf(1.0 - x));
    /// The gamma function.
    "math.gamma"(x: Float) => unary(x, libm::tgamma);
    /// The Bessel function of the first kind and order 0.
    "math.j0"(x: Float) => unary(x, libm::j0);
    /// The Bessel function of the first kind and order 1.
    "math.j1"(x: Float) => unary(x, libm::j1);
    /// The Bessel function of the second kind and order 0.
    "math.y0"(x: Float) => unary(x, libm::y0);
    /// The Bessel function of the second kind and order 1.
    "math.y1"(x: Float) => unary(x, libm::y1);
    /// Whether `x` is negative or `-0`.
    "math.signbit"(x: Float) => unary(x, f64::is_sign_negative);
    /// The Bessel function of the first kind and order `n`.
    "math.jn"(n: Int, x: Float) => bessel(call, n, x, libm::jn);
    /// The Bessel function of the second kind and order `n`.
    "math.yn"(n: Int, x: Float) => bessel(call, n, x, libm::yn);
    /// `x` to the power of `y`.
    "math.pow"(x: Float, y: Float) => binary(x, y, f64::powf);
    /// The remainder, with the sign of `x`.
    "math.mod"(x: Float, y: Float) => binary(x, y, |x, y| x % y);
    /// The remainder of IEEE 754.
    "math.remainder"(x: Float, y: Float) => binary(x, y, libm::remainder);
    /// The larger value.
    "math.mMax"(x: Float, y: Float) => binary(x, y, max);
    /// The smaller value.
    "math.mMin"(x: Float, y: Float) => binary(x, y, |x, y| -max(-x, -y));
    /// `x - y`, but at least 0.
    "math.dim"(x: Float, y: Float) => binary(x, y, |x, y| max(x - y, 0.0));
    /// `x` with the sign of `y`.
    "math.copysign"(x: Float, y: Float) => binary(x, y, f64::copysign);
    /// The next float after `x` towards `y`.
    "math.nextafter"(x: Float, y: Float) => binary(x, y, libm::nextafter);
    /// The angle of a point.
    "math.atan2"(y: Float, x: Float) => binary(y, x, f64::atan2);
    /// The square root of `p² + q²`.
    "math.hypot"(p: Float, q: Float) => binary(p, q, f64::hypot);
    /// 10 to the power of `n`.
    "math.pow10"(n: Int) => Ok(n.map_or(Value::Null, power_of_ten));
    /// The binary exponent, as an integer.
    "math.ilogb"(x: Float) => unary(x, |x| i64::from(if x.is_nan() { i32::MAX } else { binary_exponent(x) as i32 }));
    /// `frac` and `exp`, such that `f` is `frac * 2 ^ exp`.
    "math.frexp"(f: Float) => unary(f, |f| record(["frac", "exp"], libm::frexp(f), |exp| Value::Int(exp.into())));
    /// `frac * 2 ^ exp`.
    "math.ldexp"(frac: Float, exp: Int) => Ok(frac.zip(exp).map_or(Value::Null, |(frac, exp)| ldexp(frac, exp)));
    /// The whole part `int` and the fraction `frac`.
    "math.modf"(f: Float) => unary(f, |f| record(["int", "frac"], (f.trunc(), f % 1.0), Value::Float));
    /// `sin` and `cos`.
    "math.sincos"(x: Float) => unary(x, |x| record(["sin", "cos"], x.sin_cos(), Value::Float));
    /// The logarithm `lgamma` and the `sign` of the gamma function.
    "math.lgamma"(x: Float) => unary(x, |x| record(["lgamma", "sign"], libm::lgamma_r(x), |sign| i64::from(sign).into()));
    /// The float that is not a number.
    "math.NaN"() => Ok(Value::Float(f64::NAN));
    /// Whether `f` is not a number.
    "math.isNaN"(f: Float) => unary(f, f64::is_nan);
    /// Infinity, which is negative if `sign` is.
    "math.mInf"(sign: Int) => Ok(sign.map_or(Value::Null, |sign| f64::INFINITY.copysign(sign as f64).into()));
    /// Whether `f` is infinite, with this sign unless that is 0.
    "math.isInf"(f: Float, sign: Int) =>
        Ok(f.zip(sign).map_or(Value::Null, |(f, sign)| (f.is_infinite() && f.signum() * sign as f64 >= 0.0).into()));
    /// The bits of a float.
    "math.float64bits"(f: Float) => unary(f, |f| Value::UInt(f.to_bits()));
    /// The float with these bits.
    "math.float64frombits"(b: Nullable<u64>) => Ok(b.map_or(Value::Null, |bits| f64::from_bits(bits).into()));
};

fn unary<T: Into<Value>>(x: Option<f64>, function: fn(f64) -> T) -> Result<Value> {
    Ok(x.map_or(Value::Null, |x| function(x).into()))
}

fn binary(x: Option<f64>, y: Option<f64>, function: fn(f64, f64) -> f64) -> Result<Value> {
    Ok(x.zip(y).map_or(Value::Null, |(x, y)| function(x, y).into()))
}

fn ldexp(fraction: f64, exponent: i64) -> Value {
    // Beyond these exponents, every float overflows or vanishes.
    libm::ldexp(fraction, exponent.clamp(-4096, 4096) as i32).into()
}

/// A record of the pair that a function such as `libm::frexp` returns.
fn record<T>(
    names: [&'static str; 2],
    (first, second): (f64, T),
    to_value: fn(T) -> Value,
) -> Value {
    Value::Record(Record::from_pairs([
        (names[0], Value::Float(first)),
        (names[1], to_value(second)),
    ]))
}

fn bessel(
    call: &Call<'_>,
    order: Option<i64>,
    x: Option<f64>,
    function: fn(i32, f64) -> f64,
) -> Result<Value> {
    let Some(order) = order else {
        return Ok(Value::Null);
    };
    let Some(x) = x else {
        return Ok(Value::Null);
    };
    if !(-MAX_BESSEL_ORDER..=MAX_BESSEL_ORDER).contains(&order) {
        return Err(Error::script(format!(
            "n must be between -{MAX_BESSEL_ORDER} and {MAX_BESSEL_ORDER}"
        )));
    }
    call.charge_steps(order.unsigned_abs() as usize)?;
    let result = function(order as i32, x);
    // At 0 and at infinity, Go's zero has no sign.
    let is_plain_zero = result == 0.0 && (x == 0.0 || x.is_infinite());
    Ok(if is_plain_zero { 0.0 } else { result }.into())
}

fn phi() -> f64 {
    0.5 + 1.25_f64.sqrt()
}

/// Parsing gives the nearest float, which multiplying does not.
fn power_of_ten(exponent: i64) -> Value {
    format!("1e{}", exponent.clamp(-400, 400))
        .parse()
        .map_or(Value::Null, Value::Float)
}

fn acosh(x: f64) -> f64 {
    if x < 1.0 { f64::NAN } else { libm::acosh(x) }
}

fn binary_exponent(x: f64) -> f64 {
    if x == 0.0 {
        f64::NEG_INFINITY
    } else if x.is_finite() {
        libm::ilogb(x).into()
    } else {
        x.abs()
    }
}

/// Infinity wins over NaN, NaN over any other value, and 0 over -0.
fn max(x: f64, y: f64) -> f64 {
    if (x.is_nan() || y.is_nan()) && x.max(y) != f64::INFINITY {
        f64::NAN
    } else if y.is_nan() || (!x.is_nan() && x.total_cmp(&y).is_gt()) {
        x
    } else {
        y
    }
}

/// Refines Winitzki's approximation by Halley's method.
fn inverse_erf(x: f64) -> f64 {
    const SHAPE: f64 = 0.147;
    let magnitude = x.abs();
    if magnitude >= 1.0 {
        return if magnitude > 1.0 {
            f64::NAN
        } else {
            f64::INFINITY.copysign(x)
        };
    }
    let logarithm = (-magnitude).ln_1p() + magnitude.ln_1p();
    let offset = 2.0 / (PI * SHAPE) + logarithm / 2.0;
    let mut root = ((offset * offset - logarithm / SHAPE).sqrt() - offset)
        .max(0.0)
        .sqrt();
    for _ in 0..4 {
        // Near 1, only the complement has enough digits.
        let excess = if magnitude < 0.5 {
            libm::erf(root) - magnitude
        } else {
            1.0 - magnitude - libm::erfc(root)
        };
        root -= excess / (FRAC_2_SQRT_PI * (-root * root).exp() + root * excess);
    }
    root.copysign(x)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inverse_erf_is_undone_by_erf_at_every_scale() {
        for small in (1..1000).map(|step| 0.7_f64.powi(step)) {
            assert!(
                (libm::erf(inverse_erf(-small)) / -small - 1.0).abs() < 1e-14,
                "{small}"
            );
            let large = 1.0 - small.max(f64::EPSILON);
            assert!(
                (libm::erfc(inverse_erf(large)) / (1.0 - large) - 1.0).abs() < 1e-12,
                "{large}"
            );
        }
    }
}
