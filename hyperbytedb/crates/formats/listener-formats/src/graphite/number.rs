//! Reads numbers as Go's `strconv.ParseFloat` does, which InfluxDB uses for values and timestamps.

/// The exponent of the smallest positive `f64`.
const MIN_EXPONENT: i64 = -1074;

/// Reads a decimal or hexadecimal number, `inf`, `infinity` or `nan`. A number that is too large becomes infinite.
pub(super) fn parse_float(text: &str) -> Option<f64> {
    match fast_float2::parse::<f64, _>(text) {
        // Go accepts no sign before NaN.
        Ok(value) if value.is_nan() => text.eq_ignore_ascii_case("nan").then_some(value),
        Ok(value) => Some(value),
        Err(_) => parse_go_literal(text),
    }
}

/// Reads the forms that only Go has: `1_000` and `0x1.8p3`.
fn parse_go_literal(text: &str) -> Option<f64> {
    let (sign, text) = split_sign(text);
    let text = text.to_ascii_lowercase();
    let magnitude = match text.strip_prefix("0x") {
        // An underscore may follow the prefix.
        Some(hex) => match hex.strip_prefix('_') {
            Some(rest) if !rest.starts_with(|c: char| c.is_ascii_hexdigit()) => return None,
            rest => parse_hexadecimal(&remove_underscores(rest.unwrap_or(hex), 16)?)?,
        },
        None if text.starts_with(['+', '-']) => return None,
        None => fast_float2::parse(remove_underscores(&text, 10)?).ok()?,
    };
    Some(f64::from(sign) * magnitude)
}

fn split_sign(text: &str) -> (i8, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Returns `None` unless every underscore is between two digits.
fn remove_underscores(text: &str, radix: u32) -> Option<String> {
    let is_digit = |c: char| c.is_digit(radix);
    let mut underscores = text.match_indices('_');
    underscores
        .all(|(index, _)| {
            text[..index].ends_with(is_digit) && text[index + 1..].starts_with(is_digit)
        })
        .then(|| text.replace('_', ""))
}

/// Reads what follows `0x`. The exponent is required.
fn parse_hexadecimal(text: &str) -> Option<f64> {
    let (digits, exponent) = text.split_once('p')?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut exponent = parse_exponent(exponent)? - 4 * i64::try_from(fraction.len()).ok()?;
    let mut mantissa = 0u64;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = u64::from(digit.to_digit(16)?);
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            // Further digits only decide a tie in rounding.
            mantissa |= u64::from(digit != 0);
            exponent += 4;
        }
    }
    Some(round_to_float(mantissa, exponent))
}

fn parse_exponent(text: &str) -> Option<i64> {
    let (sign, digits) = split_sign(text);
    let mut magnitude = None;
    for digit in digits.chars() {
        let sum = magnitude.unwrap_or(0) * 10 + i64::from(digit.to_digit(10)?);
        magnitude = Some(sum.min(i64::from(i32::MAX)));
    }
    Some(i64::from(sign) * magnitude?)
}

/// The `f64` nearest to `mantissa` × 2^`exponent`. Ties go to the even one.
fn round_to_float(mantissa: u64, exponent: i64) -> f64 {
    let bits = i64::from(u64::BITS - mantissa.leading_zeros());
    let excess_bits = bits - i64::from(f64::MANTISSA_DIGITS);
    let shift = excess_bits.max(MIN_EXPONENT - exponent).max(0);
    if mantissa == 0 || shift > bits {
        return 0.0;
    }
    let mantissa = u128::from(mantissa);
    let unit = 1u128 << shift;
    let quotient = mantissa / unit;
    let remainder = mantissa % unit;
    let rounds_up = 2 * remainder + quotient % 2 > unit;
    let power_of_two = match exponent + shift {
        1024.. => f64::INFINITY,
        normal @ -1022.. => f64::from_bits((normal + 1023).cast_unsigned() << 52),
        subnormal => f64::from_bits(1 << (subnormal - MIN_EXPONENT)),
    };
    (quotient + u128::from(rounds_up)) as f64 * power_of_two
}
