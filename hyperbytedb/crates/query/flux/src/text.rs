//! Formats numbers and times the way Go does, so that the output equals InfluxDB's.

use std::io::Write;

use chrono::Datelike;

use crate::time::{DAY_NS, SECOND_NS, civil};
use crate::vector::Cell;

/// Appends the shortest digits that read back as the same float, without an exponent.
pub(crate) fn push_float(out: &mut Vec<u8>, number: f64) {
    if !number.is_finite() {
        let sign = if number > 0.0 { "+Inf" } else { "-Inf" };
        return out.extend_from_slice(if number.is_nan() { "NaN" } else { sign }.as_bytes());
    }
    let mut buffer = ryu::Buffer::new();
    let digits = buffer.format_finite(number);
    if digits.as_bytes().contains(&b'e') {
        // Writing to a vector cannot fail.
        let _ = write!(out, "{number}");
    } else {
        out.extend_from_slice(digits.strip_suffix(".0").unwrap_or(digits).as_bytes());
    }
}

/// Fills `digits` with a decimal number, padded with leading zeros.
fn put_digits(digits: &mut [u8], mut number: u64) {
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Prints times in RFC 3339. It remembers the last date, since neighbouring rows mostly share it.
pub(crate) struct TimePrinter {
    day: Option<i64>,
    text: [u8; 29],
}

impl Default for TimePrinter {
    fn default() -> Self {
        Self {
            day: None,
            text: *b"0000-00-00T00:00:00.000000000",
        }
    }
}

impl TimePrinter {
    /// The time with nine decimals and without its zone.
    fn digits(&mut self, time: i64) -> &[u8] {
        let day = time.div_euclid(DAY_NS);
        if self.day.replace(day) != Some(day) {
            let date = civil(time);
            put_digits(&mut self.text[..4], date.year().unsigned_abs().into());
            put_digits(&mut self.text[5..7], date.month().into());
            put_digits(&mut self.text[8..10], date.day().into());
        }
        let elapsed = time.rem_euclid(DAY_NS);
        let seconds = (elapsed / SECOND_NS).unsigned_abs();
        put_digits(&mut self.text[11..13], seconds / 3600);
        put_digits(&mut self.text[14..16], seconds / 60 % 60);
        put_digits(&mut self.text[17..19], seconds % 60);
        put_digits(&mut self.text[20..], (elapsed % SECOND_NS).unsigned_abs());
        &self.text
    }

    /// Appends a time without trailing zeros.
    pub fn push(&mut self, out: &mut Vec<u8>, time: i64) {
        let digits = self.digits(time);
        let decimals = digits[20..].iter().rposition(|&digit| digit != b'0');
        out.extend_from_slice(&digits[..decimals.map_or(19, |last| 21 + last)]);
        out.push(b'Z');
    }
}

/// A cell as `string()` converts it. A null is empty.
pub(crate) fn to_string(cell: Cell<'_>) -> String {
    let mut out = Vec::new();
    match cell {
        Cell::Null => {}
        Cell::Bool(value) => return value.to_string(),
        Cell::Int(number) => return number.to_string(),
        Cell::UInt(number) => return number.to_string(),
        Cell::String(text) => return text.to_string(),
        Cell::Float(number) => push_float(&mut out, number),
        Cell::Time(time) => {
            out.extend_from_slice(TimePrinter::default().digits(time));
            out.push(b'Z');
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}
