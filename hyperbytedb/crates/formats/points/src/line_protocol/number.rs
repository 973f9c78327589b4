//! Reads numbers and booleans of field values.

use super::LineErrorKind;
use super::fields::ParsedValue;

/// The integer with the given `digits`, which must contain only digits.
pub(super) fn parse_integer(negative: bool, digits: &[u8]) -> Option<i64> {
    // Fast path: up to 18 digits cannot overflow, and nearly every number is that short.
    if digits.len() <= 18 {
        let magnitude = digits
            .iter()
            .fold(0i64, |sum, digit| sum * 10 + i64::from(digit - b'0'));
        return Some(if negative { -magnitude } else { magnitude });
    }
    digits.iter().try_fold(0i64, |sum, digit| {
        let digit = i64::from(digit - b'0');
        let sum = sum.checked_mul(10)?;
        if negative {
            sum.checked_sub(digit)
        } else {
            sum.checked_add(digit)
        }
    })
}

fn parse_unsigned(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0u64, |sum, digit| {
        sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'))
    })
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The characters seen in a number before its end.
#[derive(Default)]
struct NumberSyntax {
    suffix: Option<u8>,
    has_decimal_point: bool,
    has_exponent: bool,
}

/// Reads the number at `start`, which ends at a comma, a space or the end of the line. Also returns its end.
pub(super) fn scan_number(
    line: &[u8],
    start: usize,
    allow_unsigned: bool,
) -> Result<(usize, ParsedValue<'static>), LineErrorKind> {
    let negative = line.get(start) == Some(&b'-');
    let mut position = start + usize::from(negative);
    let digits_start = position;
    while let Some(b'0'..=b'9') = line.get(position) {
        position += 1;
    }

    // Plain integers are recognised without reading any byte twice.
    if position > digits_start
        && line.get(position) == Some(&b'i')
        && matches!(line.get(position + 1), None | Some(b',' | b' '))
    {
        return match parse_integer(negative, &line[digits_start..position]) {
            Some(value) => Ok((position + 1, ParsedValue::Integer(value))),
            None => Err(LineErrorKind::IntegerOutOfRange(lossy_string(
                &line[start..position],
            ))),
        };
    }

    let mut syntax = NumberSyntax::default();
    while let Some(&byte) = line.get(position) {
        match byte {
            b',' | b' ' => break,
            b'i' | b'u' if position > start && syntax.suffix.is_none() => {
                syntax.suffix = Some(byte);
            }
            b'.' if !syntax.has_decimal_point => syntax.has_decimal_point = true,
            b'e' | b'E' if position > start => syntax.has_exponent = true,
            b'+' | b'-' if matches!(line[position - 1], b'e' | b'E') => {}
            b'0'..=b'9' => {}
            _ => return Err(LineErrorKind::InvalidNumber),
        }
        position += 1;
    }

    let value = parse_typed_number(&line[start..position], negative, &syntax, allow_unsigned)?;
    Ok((position, value))
}

fn parse_typed_number(
    number: &[u8],
    negative: bool,
    syntax: &NumberSyntax,
    allow_unsigned: bool,
) -> Result<ParsedValue<'static>, LineErrorKind> {
    if syntax.suffix.is_some() && (syntax.has_decimal_point || syntax.has_exponent) {
        return Err(LineErrorKind::InvalidNumber);
    }
    let non_digit_count = usize::from(negative) + usize::from(syntax.has_decimal_point);
    let magnitude = &number[usize::from(negative)..];
    match (syntax.suffix, magnitude) {
        // The suffix must be the last byte. The scan also records one in the middle, as in `9i10`.
        (Some(b'i'), [digits @ .., b'i']) if !digits.is_empty() => parse_integer(negative, digits)
            .map(ParsedValue::Integer)
            .ok_or_else(|| {
                LineErrorKind::IntegerOutOfRange(lossy_string(&number[..number.len() - 1]))
            }),
        (Some(b'u'), [digits @ .., b'u']) if !digits.is_empty() && !negative && allow_unsigned => {
            parse_unsigned(digits)
                .map(ParsedValue::Unsigned)
                .ok_or_else(|| LineErrorKind::UnsignedOutOfRange(lossy_string(digits)))
        }
        (Some(_), _) => Err(LineErrorKind::InvalidNumber),
        (None, _) if number.len() == non_digit_count => Err(LineErrorKind::InvalidNumber),
        (None, _) => match fast_float2::parse::<f64, _>(number) {
            Ok(value) if value.is_finite() => Ok(ParsedValue::Float(value)),
            _ => Err(LineErrorKind::InvalidFloat),
        },
    }
}

/// Reads the boolean at `start`, which ends at a comma, a space or the end of the line. Also returns its end.
pub(super) fn scan_boolean(
    line: &[u8],
    start: usize,
) -> Result<(usize, ParsedValue<'static>), LineErrorKind> {
    let rest = &line[start..];
    let length = rest
        .iter()
        .position(|byte| matches!(byte, b',' | b' '))
        .unwrap_or(rest.len());
    parse_boolean(&rest[..length])
        .map(|value| (start + length, ParsedValue::Boolean(value)))
        .ok_or(LineErrorKind::InvalidBoolean)
}

pub(super) fn parse_boolean(text: &[u8]) -> Option<bool> {
    match text {
        b"t" | b"T" | b"true" | b"True" | b"TRUE" => Some(true),
        b"f" | b"F" | b"false" | b"False" | b"FALSE" => Some(false),
        _ => None,
    }
}
