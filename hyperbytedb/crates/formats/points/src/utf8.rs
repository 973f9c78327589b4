//! Lossy UTF-8 conversion, since InfluxDB accepts arbitrary bytes in names and strings.

use std::borrow::Cow;

/// Replaces each invalid byte with U+FFFD, as InfluxDB's JSON output does. Borrows the input if it is valid.
pub fn lossy_utf8(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => {
            let mut text = String::with_capacity(bytes.len() + 8);
            for chunk in bytes.utf8_chunks() {
                text.push_str(chunk.valid());
                text.extend(chunk.invalid().iter().map(|_| '\u{fffd}'));
            }
            Cow::Owned(text)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_invalid_byte_is_replaced() {
        assert_eq!(lossy_utf8(b"a\xe2\x82b\xff"), "a\u{fffd}\u{fffd}b\u{fffd}");
        assert!(matches!(lossy_utf8("°C".as_bytes()), Cow::Borrowed("°C")));
    }
}
