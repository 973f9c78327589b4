//! Reads numbers and booleans of field values.

use super::LineErrorKind;
use super::fields::ParsedValue;
use crate::excerpt::word_excerpt;

/// So many digits cannot overflow an unsigned number of 64 bits.
const MAX_SAFE_DIGITS: usize = 19;

/// The integer with the given `digits`, which must contain only digits.
pub(super) fn parse_integer(negative: bool, digits: &[u8]) -> Option<i64> {
    let magnitude = parse_unsigned(digits)?;

    if negative {
        0_i64.checked_sub_unsigned(magnitude)
    } else {
        i64::try_from(magnitude).ok()
    }
}

fn parse_unsigned(digits: &[u8]) -> Option<u64> {
    // Nearly every number is that short, also a time in nanoseconds.
    if digits.len() <= MAX_SAFE_DIGITS {
        let (groups, rest) = digits.as_chunks::<8>();
        let head = groups.iter().fold(0, |sum, group| {
            sum * 100_000_000 + parse_eight_digits(*group)
        });
        return Some(
            rest.iter()
                .fold(head, |sum, digit| sum * 10 + u64::from(digit - b'0')),
        );
    }

    digits.iter().try_fold(0u64, |sum, digit| {
        sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'))
    })
}

/// Joins neighbouring digits into pairs, these into fours, and those into the whole, each step in one word.
fn parse_eight_digits(digits: [u8; 8]) -> u64 {
    let ones = u64::from_le_bytes(digits) & 0x0f0f_0f0f_0f0f_0f0f;
    let pairs = (ones * 10 + (ones >> 8)) & 0x00ff_00ff_00ff_00ff;
    let fours = (pairs * 100 + (pairs >> 16)) & 0x0000_ffff_0000_ffff;
    (fours & 0xffff) * 10_000 + (fours >> 32)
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

    // Plain integers need no further checks.
    if position > digits_start
        && line.get(position) == Some(&b'i')
        && matches!(line.get(position + 1), None | Some(b',' | b' '))
    {
        return match parse_integer(negative, &line[digits_start..position]) {
            Some(value) => Ok((position + 1, ParsedValue::Integer(value))),
            None => Err(LineErrorKind::IntegerOutOfRange(word_excerpt(
                &line[start..position],
            ))),
        };
    }

    // Nor do plain floats.
    if position > digits_start
        && let Ok((value, length)) = fast_float2::parse_partial::<f64, _>(&line[start..])
        && matches!(line.get(start + length), None | Some(b',' | b' '))
        && value.is_finite()
    {
        return Ok((start + length, ParsedValue::Float(value)));
    }

    scan_any_number(line, start, allow_unsigned)
}

/// As [`scan_number`], checking each byte as InfluxDB does.
fn scan_any_number(
    line: &[u8],
    start: usize,
    allow_unsigned: bool,
) -> Result<(usize, ParsedValue<'static>), LineErrorKind> {
    let negative = line.get(start) == Some(&b'-');
    let mut position = start + usize::from(negative);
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
                LineErrorKind::IntegerOutOfRange(word_excerpt(&number[..number.len() - 1]))
            }),
        (Some(b'u'), [digits @ .., b'u']) if !digits.is_empty() && !negative && allow_unsigned => {
            parse_unsigned(digits)
                .map(ParsedValue::Unsigned)
                .ok_or_else(|| LineErrorKind::UnsignedOutOfRange(word_excerpt(digits)))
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]

        #[test]
        fn digits_give_the_integers_of_the_standard_library(
            digits in "[0-9]{1,22}|0{0,3}922337203685477580[6-9]|1844674407370955161[4-7]",
        ) {
            prop_assert_eq!(parse_unsigned(digits.as_bytes()), digits.parse().ok());
            prop_assert_eq!(parse_integer(false, digits.as_bytes()), digits.parse().ok());
            prop_assert_eq!(parse_integer(true, digits.as_bytes()), format!("-{digits}").parse().ok());
        }

        #[test]
        fn plain_numbers_give_the_values_and_errors_of_the_check_of_each_byte(
            text in "-?[0-9]{0,21}(\\.[0-9]{0,4})?([eE][+-]?[0-9]{0,4})?[0-9.eiu_ ,+-]{0,3}",
        ) {
            let line = format!("={text}");
            prop_assert_eq!(scan_number(line.as_bytes(), 1, true), scan_any_number(line.as_bytes(), 1, true));
        }
    }
}
