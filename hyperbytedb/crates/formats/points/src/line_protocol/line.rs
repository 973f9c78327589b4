//! Finds the ends of lines.

use memchr::{memchr, memchr_iter, memchr2};

/// Skips spaces, tabs and NUL, as InfluxDB does between the parts of a line.
pub(super) fn skip_blanks(text: &[u8], mut position: usize) -> usize {
    while let Some(b' ' | b'\t' | 0) = text.get(position) {
        position += 1;
    }
    position
}

/// The end (exclusive) of the line that starts at `start`: a newline, or the
/// end of `body`. A newline inside a quoted field value does not end a line.
pub(super) fn line_end(body: &[u8], start: usize) -> usize {
    let rest = &body[start..];
    let end = memchr(b'\n', rest).unwrap_or(rest.len());
    let text = &rest[..end];

    if memchr2(b'"', b'\\', text).is_none() || closes_all_quotes(text) {
        start + end
    } else {
        quoted_line_end(body, start)
    }
}

/// Returns true if [`quoted_line_end`] would reach the end of a text without newlines outside of quotes. This jumps
/// from quote to quote, and returns false in doubt.
fn closes_all_quotes(text: &[u8]) -> bool {
    if memchr(b'\\', text).is_some() {
        return false;
    }

    let mut rest = &text[memchr(b' ', text).unwrap_or(text.len())..];
    let mut equals = 0;
    let mut commas = 0;
    while let Some(opening) = memchr(b'"', rest) {
        equals += memchr_iter(b'=', &rest[..opening]).count();
        commas += memchr_iter(b',', &rest[..opening]).count();
        rest = &rest[opening + 1..];

        match memchr(b'"', rest) {
            Some(closing) if equals > commas => rest = &rest[closing + 1..],
            _ => return false,
        }
    }
    true
}

/// Returns true if the text contains a complete line. A newline in a quoted field value does not end a line.
pub fn is_complete_line(text: &[u8]) -> bool {
    line_end(text, 0) < text.len()
}

/// Splits line protocol into lines, each with its final newline. A newline in a quoted field value does not end a line.
pub fn split_lines(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (line, rest) = text.split_at(text.len().min(line_end(text, 0) + 1));
        text = rest;
        (!line.is_empty()).then_some(line)
    })
}

/// Finds the end of a line that contains quotes or escapes, as InfluxDB does before parsing it. A quote counts only
/// inside a field value, which is detected by counting the `=` and `,` after the first space. The parser may later
/// disagree about where the values are.
fn quoted_line_end(body: &[u8], start: usize) -> usize {
    let mut position = start;
    let mut quoted = false;
    let mut in_fields = false;
    let mut equals = 0usize;
    let mut commas = 0usize;
    while let Some(&byte) = body.get(position) {
        match byte {
            b'\\' if position + 2 < body.len() => {
                position += 2;
                continue;
            }
            b'\n' if !quoted => break,
            b' ' => in_fields = true,
            b'=' if in_fields && !quoted => equals += 1,
            b',' if in_fields && !quoted => commas += 1,
            b'"' if in_fields && equals > commas => quoted = !quoted,
            _ => {}
        }
        position += 1;
    }
    position
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]

        #[test]
        fn line_ends_where_the_walk_over_each_byte_ends(
            body in r#"(m |a=|a=1,|"a,b="|",|[ ,="a]|"|\n|\\){0,14}"#,
        ) {
            prop_assert_eq!(line_end(body.as_bytes(), 0), quoted_line_end(body.as_bytes(), 0));
        }
    }
}
