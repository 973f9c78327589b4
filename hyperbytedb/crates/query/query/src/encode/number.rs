//! Formats numbers as Go does.

/// A lookup table for the numbers below 1,000. Each entry holds up to three ASCII digits, left-aligned, followed by the
/// number of digits.
static SMALL_INTEGERS: [[u8; 4]; 1_000] = {
    let mut table = [[0; 4]; 1_000];
    let mut value = 0;
    while value < table.len() {
        let [a, b, c] = [
            (value / 100) as u8 + b'0',
            (value / 10 % 10) as u8 + b'0',
            (value % 10) as u8 + b'0',
        ];
        table[value] = match value {
            0..10 => [c, 0, 0, 1],
            10..100 => [b, c, 0, 2],
            _ => [a, b, c, 3],
        };
        value += 1;
    }
    table
};

/// Appends an integer. Small values such as percentages are common, so they come from a table, which avoids an
/// unpredictable branch on the number of digits.
#[inline]
pub(super) fn write_integer(value: i64, out: &mut Vec<u8>) {
    match SMALL_INTEGERS.get(value as usize) {
        Some(entry @ [.., digit_count]) => {
            let end = out.len() + usize::from(*digit_count);
            out.extend_from_slice(entry);
            out.truncate(end);
        }
        None => out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes()),
    }
}

pub(super) fn write_unsigned(value: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}

/// Below this value, a float without a fraction is printed like an integer.
const MAX_INTEGRAL_FLOAT: f64 = 1e15;

/// Appends a finite float as the shortest decimal that parses back to it. With `allow_exponent`, magnitudes below 1e-6
/// or of at least 1e21 are printed with an exponent, as in JSON.
pub(super) fn write_float(value: f64, allow_exponent: bool, out: &mut Vec<u8>) {
    if value.abs() < MAX_INTEGRAL_FLOAT && value.fract() == 0.0 {
        if value == 0.0 && value.is_sign_negative() {
            out.push(b'-');
        }
        return write_integer(value as i64, out);
    }
    let mut buffer = ryu::Buffer::new();
    let text = buffer.format_finite(value).as_bytes();
    if !text.contains(&b'e') {
        let trimmed = text.strip_suffix(b".0").unwrap_or(text);
        let is_tiny = value.abs() < 1e-6;
        if !(is_tiny && allow_exponent) {
            out.extend_from_slice(trimmed);
            return;
        }
    }
    write_decimal(&Decimal::parse(text), allow_exponent, out);
}

/// A decimal number with the value `0.digits × 10^point`.
struct Decimal {
    negative: bool,
    digits: Vec<u8>,
    point: i32,
}

impl Decimal {
    fn parse(text: &[u8]) -> Decimal {
        let (negative, text) = match text.strip_prefix(b"-") {
            Some(rest) => (true, rest),
            None => (false, text),
        };
        let mut parts = text.splitn(2, |c| *c == b'e');
        let mantissa = parts.next().unwrap_or_default();
        let exponent: i32 = parts
            .next()
            .and_then(|text| std::str::from_utf8(text).ok()?.parse().ok())
            .unwrap_or(0);
        let integer_digits = mantissa.iter().take_while(|c| **c != b'.').count();
        let mut digits: Vec<u8> = mantissa.iter().copied().filter(|c| *c != b'.').collect();
        let mut point = exponent + i32::try_from(integer_digits).unwrap_or(0);
        let leading_zeros = digits.iter().take_while(|c| **c == b'0').count();
        digits.drain(..leading_zeros);
        point -= i32::try_from(leading_zeros).unwrap_or(0);
        while digits.last() == Some(&b'0') {
            digits.pop();
        }
        Decimal {
            negative,
            digits,
            point,
        }
    }
}

fn write_decimal(decimal: &Decimal, allow_exponent: bool, out: &mut Vec<u8>) {
    let Decimal { digits, point, .. } = decimal;
    if decimal.negative {
        out.push(b'-');
    }
    let exponent = point - 1;
    if allow_exponent && !(-6..21).contains(&exponent) {
        out.push(digits.first().copied().unwrap_or(b'0'));
        if digits.len() > 1 {
            out.push(b'.');
            out.extend_from_slice(&digits[1..]);
        }
        out.push(b'e');
        out.push(if exponent < 0 { b'-' } else { b'+' });
        return write_integer(i64::from(exponent.abs()), out);
    }
    let Ok(integer_digits) = usize::try_from(*point) else {
        out.extend_from_slice(b"0.");
        out.resize(out.len() + point.unsigned_abs() as usize, b'0');
        out.extend_from_slice(digits);
        return;
    };
    if integer_digits == 0 {
        out.extend_from_slice(b"0.");
        out.extend_from_slice(digits);
    } else if integer_digits >= digits.len() {
        out.extend_from_slice(digits);
        out.resize(out.len() + integer_digits - digits.len(), b'0');
    } else {
        out.extend_from_slice(&digits[..integer_digits]);
        out.push(b'.');
        out.extend_from_slice(&digits[integer_digits..]);
    }
}

#[cfg(test)]
mod tests {
    use super::{write_float, write_integer};

    #[test]
    fn small_integers_match_std_formatting() {
        for value in -1_100..1_100 {
            let mut out = b"[".to_vec();
            write_integer(value, &mut out);
            assert_eq!(out, format!("[{value}").as_bytes());
        }
    }

    fn json(value: f64) -> String {
        let mut out = Vec::new();
        write_float(value, true, &mut out);
        String::from_utf8(out).expect("ASCII")
    }

    fn csv(value: f64) -> String {
        let mut out = Vec::new();
        write_float(value, false, &mut out);
        String::from_utf8(out).expect("ASCII")
    }

    #[test]
    fn floats_match_go_formatting() {
        for (value, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.0, "1"),
            (-1.5, "-1.5"),
            (100.0, "100"),
            (0.1, "0.1"),
            (1e-6, "0.000001"),
            (1.5e-6, "0.0000015"),
            (9.9e-7, "9.9e-7"),
            (1e-7, "1e-7"),
            (123_456_789.125, "123456789.125"),
            (1e15, "1000000000000000"),
            (1e20, "100000000000000000000"),
            (1.5e20, "150000000000000000000"),
            (1e21, "1e+21"),
            (1.25e21, "1.25e+21"),
            (-1e100, "-1e+100"),
            (f64::MAX, "1.7976931348623157e+308"),
            (5e-324, "5e-324"),
            (2.0_f64.powi(53) + 2.0, "9007199254740994"),
            (1.0 / 3.0, "0.3333333333333333"),
        ] {
            assert_eq!(json(value), text);
        }
    }

    #[test]
    fn csv_has_no_exponents() {
        assert_eq!(csv(1e21), "1000000000000000000000");
        assert_eq!(csv(1.5e-7), "0.00000015");
        assert_eq!(csv(-2.5), "-2.5");
    }

    #[test]
    fn extreme_integers_match_std_formatting() {
        for value in [0, -1, 42, i64::MAX, i64::MIN] {
            let mut out = Vec::new();
            write_integer(value, &mut out);
            assert_eq!(String::from_utf8(out).expect("ASCII"), value.to_string());
        }
    }
}
