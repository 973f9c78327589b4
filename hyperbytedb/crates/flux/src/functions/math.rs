//! The package `math`. Special cases are those of Go's package, and a function of a column's null is null.

use std::f64::consts::{E, FRAC_2_SQRT_PI, LN_2, LN_10, LOG2_E, LOG10_E, PI, SQRT_2};

use super::call::wrong_type;
use super::{Call, Function, Parameter, required};
use crate::error::{Error, Result};
use crate::value::{Record, Value};

/// The time of a Bessel function grows with its order.
const MAX_BESSEL_ORDER: i64 = 100_000;

const X: &[Parameter] = &[required("x")];
const F: &[Parameter] = &[required("f")];
const XY: &[Parameter] = &[required("x"), required("y")];
const NX: &[Parameter] = &[required("n"), required("x")];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::constant("math.pi", "π.", || Value::Float(PI)),
    Function::constant("math.e", "Euler's number.", || Value::Float(E)),
    Function::constant("math.phi", "The golden ratio.", || Value::Float(phi())),
    Function::constant("math.sqrt2", "The square root of 2.", || Value::Float(SQRT_2)),
    Function::constant("math.sqrte", "The square root of e.", || Value::Float(0.5_f64.exp())),
    Function::constant("math.sqrtpi", "The square root of π.", || Value::Float(1.772_453_850_905_516)),
    Function::constant("math.sqrtphi", "The square root of the golden ratio.", || Value::Float(phi().sqrt())),
    Function::constant("math.ln2", "The natural logarithm of 2.", || Value::Float(LN_2)),
    Function::constant("math.ln10", "The natural logarithm of 10.", || Value::Float(LN_10)),
    Function::constant("math.log2e", "The binary logarithm of e.", || Value::Float(LOG2_E)),
    Function::constant("math.log10e", "The decimal logarithm of e.", || Value::Float(LOG10_E)),
    Function::constant("math.maxfloat", "The largest finite float.", || Value::Float(f64::MAX)),
    Function::constant("math.smallestNonzeroFloat", "The smallest positive float.", || Value::Float(f64::from_bits(1))),
    Function::constant("math.maxint", "The largest integer.", || Value::Int(i64::MAX)),
    Function::constant("math.minint", "The smallest integer.", || Value::Int(i64::MIN)),
    Function::constant("math.maxuint", "The largest unsigned integer.", || Value::UInt(u64::MAX)),
    Function::scalar("math.abs", X, "The absolute value.", |call| unary(call, "x", f64::abs)),
    Function::scalar("math.ceil", X, "Rounds up.", |call| unary(call, "x", f64::ceil)),
    Function::scalar("math.floor", X, "Rounds down.", |call| unary(call, "x", f64::floor)),
    Function::scalar("math.trunc", X, "Rounds towards zero.", |call| unary(call, "x", f64::trunc)),
    Function::scalar("math.round", X, "Rounds halves away from zero.", |call| unary(call, "x", f64::round)),
    Function::scalar("math.roundtoeven", X, "Rounds halves to the even number.",
        |call| unary(call, "x", f64::round_ties_even)),
    Function::scalar("math.sqrt", X, "The square root.", |call| unary(call, "x", f64::sqrt)),
    Function::scalar("math.cbrt", X, "The cube root.", |call| unary(call, "x", f64::cbrt)),
    Function::scalar("math.exp", X, "e to the power of `x`.", |call| unary(call, "x", f64::exp)),
    Function::scalar("math.exp2", X, "2 to the power of `x`.", |call| unary(call, "x", f64::exp2)),
    Function::scalar("math.expm1", X, "`exp(x) - 1`, accurate near zero.", |call| unary(call, "x", f64::exp_m1)),
    Function::scalar("math.log", X, "The natural logarithm.", |call| unary(call, "x", f64::ln)),
    Function::scalar("math.log2", X, "The binary logarithm.", |call| unary(call, "x", f64::log2)),
    Function::scalar("math.log10", X, "The decimal logarithm.", |call| unary(call, "x", f64::log10)),
    Function::scalar("math.log1p", X, "`log(1 + x)`, accurate near zero.", |call| unary(call, "x", f64::ln_1p)),
    Function::scalar("math.logb", X, "The binary exponent, as a float.", |call| unary(call, "x", binary_exponent)),
    Function::scalar("math.sin", X, "The sine.", |call| unary(call, "x", f64::sin)),
    Function::scalar("math.cos", X, "The cosine.", |call| unary(call, "x", f64::cos)),
    Function::scalar("math.tan", X, "The tangent.", |call| unary(call, "x", f64::tan)),
    Function::scalar("math.asin", X, "The arcsine.", |call| unary(call, "x", f64::asin)),
    Function::scalar("math.acos", X, "The arccosine.", |call| unary(call, "x", f64::acos)),
    Function::scalar("math.atan", X, "The arctangent.", |call| unary(call, "x", f64::atan)),
    Function::scalar("math.sinh", X, "The hyperbolic sine.", |call| unary(call, "x", f64::sinh)),
    Function::scalar("math.cosh", X, "The hyperbolic cosine.", |call| unary(call, "x", f64::cosh)),
    Function::scalar("math.tanh", X, "The hyperbolic tangent.", |call| unary(call, "x", f64::tanh)),
    Function::scalar("math.asinh", X, "The inverse hyperbolic sine.", |call| unary(call, "x", libm::asinh)),
    Function::scalar("math.acosh", X, "The inverse hyperbolic cosine.", |call| unary(call, "x", acosh)),
    Function::scalar("math.atanh", X, "The inverse hyperbolic tangent.", |call| unary(call, "x", libm::atanh)),
    Function::scalar("math.erf", X, "The error function.", |call| unary(call, "x", libm::erf)),
    Function::scalar("math.erfc", X, "The complementary error function.", |call| unary(call, "x", libm::erfc)),
    Function::scalar("math.erfinv", X, "The inverse of `math.erf`.", |call| unary(call, "x", inverse_erf)),
    Function::scalar("math.erfcinv", X, "The inverse of `math.erfc`.",
        |call| unary(call, "x", |x| inverse_erf(1.0 - x))),
    Function::scalar("math.gamma", X, "The gamma function.", |call| unary(call, "x", libm::tgamma)),
    Function::scalar("math.j0", X, "The Bessel function of the first kind and order 0.",
        |call| unary(call, "x", libm::j0)),
    Function::scalar("math.j1", X, "The Bessel function of the first kind and order 1.",
        |call| unary(call, "x", libm::j1)),
    Function::scalar("math.y0", X, "The Bessel function of the second kind and order 0.",
        |call| unary(call, "x", libm::y0)),
    Function::scalar("math.y1", X, "The Bessel function of the second kind and order 1.",
        |call| unary(call, "x", libm::y1)),
    Function::scalar("math.signbit", X, "Whether `x` is negative or `-0`.",
        |call| unary(call, "x", f64::is_sign_negative)),
    Function::scalar("math.jn", NX, "The Bessel function of the first kind and order `n`.",
        |call| bessel(call, libm::jn)),
    Function::scalar("math.yn", NX, "The Bessel function of the second kind and order `n`.",
        |call| bessel(call, libm::yn)),
    Function::scalar("math.pow", XY, "`x` to the power of `y`.", |call| binary(call, ["x", "y"], f64::powf)),
    Function::scalar("math.mod", XY, "The remainder, with the sign of `x`.",
        |call| binary(call, ["x", "y"], |x, y| x % y)),
    Function::scalar("math.remainder", XY, "The remainder of IEEE 754.",
        |call| binary(call, ["x", "y"], libm::remainder)),
    Function::scalar("math.mMax", XY, "The larger value.", |call| binary(call, ["x", "y"], max)),
    Function::scalar("math.mMin", XY, "The smaller value.", |call| binary(call, ["x", "y"], |x, y| -max(-x, -y))),
    Function::scalar("math.dim", XY, "`x - y`, but at least 0.",
        |call| binary(call, ["x", "y"], |x, y| max(x - y, 0.0))),
    Function::scalar("math.copysign", XY, "`x` with the sign of `y`.",
        |call| binary(call, ["x", "y"], f64::copysign)),
    Function::scalar("math.nextafter", XY, "The next float after `x` towards `y`.",
        |call| binary(call, ["x", "y"], libm::nextafter)),
    Function::scalar("math.atan2", &[required("y"), required("x")], "The angle of a point.",
        |call| binary(call, ["y", "x"], f64::atan2)),
    Function::scalar("math.hypot", &[required("p"), required("q")], "The square root of `p² + q²`.",
        |call| binary(call, ["p", "q"], f64::hypot)),
    Function::scalar("math.pow10", &[required("n")], "10 to the power of `n`.",
        |call| Ok(int(call, "n")?.map_or(Value::Null, power_of_ten))),
    Function::scalar("math.ilogb", X, "The binary exponent, as an integer.",
        |call| unary(call, "x", |x| i64::from(if x.is_nan() { i32::MAX } else { binary_exponent(x) as i32 }))),
    Function::scalar("math.frexp", F, "`frac` and `exp`, such that `f` is `frac * 2 ^ exp`.",
        |call| unary(call, "f", |f| record(["frac", "exp"], libm::frexp(f), |exp| Value::Int(exp.into())))),
    Function::scalar("math.ldexp", &[required("frac"), required("exp")], "`frac * 2 ^ exp`.", ldexp),
    Function::scalar("math.modf", F, "The whole part `int` and the fraction `frac`.",
        |call| unary(call, "f", |f| record(["int", "frac"], (f.trunc(), f % 1.0), Value::Float))),
    Function::scalar("math.sincos", X, "`sin` and `cos`.",
        |call| unary(call, "x", |x| record(["sin", "cos"], x.sin_cos(), Value::Float))),
    Function::scalar("math.lgamma", X, "The logarithm `lgamma` and the `sign` of the gamma function.",
        |call| unary(call, "x", |x| record(["lgamma", "sign"], libm::lgamma_r(x), |sign| i64::from(sign).into()))),
    Function::scalar("math.NaN", &[], "The float that is not a number.", |_| Ok(Value::Float(f64::NAN))),
    Function::scalar("math.isNaN", F, "Whether `f` is not a number.", |call| unary(call, "f", f64::is_nan)),
    Function::scalar("math.mInf", &[required("sign")], "Infinity, which is negative if `sign` is.",
        |call| Ok(int(call, "sign")?.map_or(Value::Null, |sign| f64::INFINITY.copysign(sign as f64).into()))),
    Function::scalar("math.isInf", &[required("f"), required("sign")], "Whether `f` is infinite, with this sign unless that is 0.",
        is_infinite),
    Function::scalar("math.float64bits", F, "The bits of a float.",
        |call| unary(call, "f", |f| Value::UInt(f.to_bits()))),
    Function::scalar("math.float64frombits", &[required("b")], "The float with these bits.",
        from_bits),
];

fn nullable<T>(call: &Call<'_>, name: &str, read: impl FnOnce() -> Result<T>) -> Result<Option<T>> {
    match call.value(name)? {
        Value::Null => Ok(None),
        _ => read().map(Some),
    }
}

fn float(call: &Call<'_>, name: &str) -> Result<Option<f64>> {
    nullable(call, name, || call.float(name))
}

fn int(call: &Call<'_>, name: &str) -> Result<Option<i64>> {
    nullable(call, name, || call.int(name))
}

fn unary<T: Into<Value>>(call: &Call<'_>, name: &str, function: fn(f64) -> T) -> Result<Value> {
    Ok(float(call, name)?.map_or(Value::Null, |x| function(x).into()))
}

fn binary(
    call: &Call<'_>,
    [first, second]: [&str; 2],
    function: fn(f64, f64) -> f64,
) -> Result<Value> {
    let arguments = float(call, first)?.zip(float(call, second)?);
    Ok(arguments.map_or(Value::Null, |(a, b)| function(a, b).into()))
}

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

fn bessel(call: &Call<'_>, function: fn(i32, f64) -> f64) -> Result<Value> {
    let Some((order, x)) = int(call, "n")?.zip(float(call, "x")?) else {
        return Ok(Value::Null);
    };
    if !(-MAX_BESSEL_ORDER..=MAX_BESSEL_ORDER).contains(&order) {
        return Err(Error::script(format!(
            "n must be between -{MAX_BESSEL_ORDER} and {MAX_BESSEL_ORDER}"
        )));
    }
    call.work(order.unsigned_abs() as usize)?;
    let result = function(order as i32, x);
    // At these two places Go's zero has no sign.
    let is_plain_zero = result == 0.0 && (x == 0.0 || x.is_infinite());
    Ok(if is_plain_zero { 0.0 } else { result }.into())
}

fn ldexp(call: &Call<'_>) -> Result<Value> {
    let arguments = float(call, "frac")?.zip(int(call, "exp")?);
    // Beyond these exponents, every float overflows or vanishes.
    Ok(arguments.map_or(Value::Null, |(fraction, exponent)| {
        libm::ldexp(fraction, exponent.clamp(-4096, 4096) as i32).into()
    }))
}

fn from_bits(call: &Call<'_>) -> Result<Value> {
    match call.value("b")? {
        Value::Null => Ok(Value::Null),
        Value::UInt(bits) => Ok(f64::from_bits(*bits).into()),
        other => Err(wrong_type("b", "a uint", other)),
    }
}

fn is_infinite(call: &Call<'_>) -> Result<Value> {
    let arguments = float(call, "f")?.zip(int(call, "sign")?);
    Ok(arguments.map_or(Value::Null, |(f, sign)| {
        (f.is_infinite() && (sign == 0 || (sign < 0) == (f < 0.0))).into()
    }))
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
