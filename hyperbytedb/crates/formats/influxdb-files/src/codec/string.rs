//! Strings: each is prefixed with its length, and the whole block is compressed with Snappy.

use std::borrow::Cow;

use points::utf8::lossy_utf8;

use super::{strip_header, take_varint};
use crate::{CorruptionKind, StringValues};

/// The maximum total size of a block's strings. It is half of what a string offset can address, so that two blocks can
/// be concatenated.
pub(crate) const MAX_BLOCK_BYTES: usize = StringValues::MAX_BYTES / 2;

/// Decodes `count` strings, using `buffer` as scratch space. Returns the number of invalid UTF-8 strings.
pub(crate) fn decode(
    bytes: &[u8],
    count: usize,
    buffer: &mut Vec<u8>,
    values: &mut StringValues,
) -> Result<usize, CorruptionKind> {
    values.clear();
    let mut rest = decompress(strip_header(bytes)?, buffer)?;
    let mut invalid_count = 0;
    while !rest.is_empty() {
        let length = take_varint(&mut rest)?;
        let length = usize::try_from(length).map_err(|_| CorruptionKind::Truncated)?;
        let (value, tail) = rest
            .split_at_checked(length)
            .ok_or(CorruptionKind::Truncated)?;
        rest = tail;
        if values.data.len() + 3 * value.len() > MAX_BLOCK_BYTES {
            return Err(CorruptionKind::TooLarge);
        }
        invalid_count += usize::from(!push(values, value));
    }
    if values.len() == count {
        Ok(invalid_count)
    } else {
        Err(CorruptionKind::CountMismatch)
    }
}

/// Appends a string and returns true if it was valid UTF-8. Invalid bytes are replaced, which can triple its size.
pub(crate) fn push(values: &mut StringValues, value: &[u8]) -> bool {
    let text = lossy_utf8(value);
    values.push(&text);
    matches!(text, Cow::Borrowed(_))
}

/// Decompresses raw Snappy. A declared size beyond the format's maximum expansion (3 bytes to 64) is rejected.
pub(crate) fn decompress<'a>(
    bytes: &[u8],
    buffer: &'a mut Vec<u8>,
) -> Result<&'a [u8], CorruptionKind> {
    let length =
        snap::raw::decompress_len(bytes).map_err(|_| CorruptionKind::DecompressionFailed)?;
    if length > bytes.len().saturating_mul(22) {
        return Err(CorruptionKind::TooLarge);
    }
    if buffer.len() < length {
        buffer.resize(length, 0);
    }
    let length = snap::raw::Decoder::new()
        .decompress(bytes, &mut buffer[..length])
        .map_err(|_| CorruptionKind::DecompressionFailed)?;
    Ok(&buffer[..length])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::encode;

    fn decoded(bytes: &[u8], count: usize) -> Result<(Vec<String>, usize), CorruptionKind> {
        let mut values = StringValues::default();
        let invalid_count = decode(bytes, count, &mut Vec::new(), &mut values)?;
        let texts = (0..values.len()).map(|index| values.get(index).to_string());
        Ok((texts.collect(), invalid_count))
    }

    #[test]
    fn invalid_utf8_is_replaced_and_counted() {
        let bytes = encode::strings(&[b"\xff\xc3", b"\xa9a", b"", "°".as_bytes()]);
        let texts = ["\u{fffd}\u{fffd}", "\u{fffd}a", "", "°"].map(str::to_string);
        assert_eq!(decoded(&bytes, 4), Ok((texts.to_vec(), 2)));
        assert_eq!(decoded(&bytes, 3), Err(CorruptionKind::CountMismatch));
    }

    #[test]
    fn oversized_declared_length_is_rejected() {
        let oversized = [0x10, 0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0];
        assert_eq!(decoded(&oversized, 1), Err(CorruptionKind::TooLarge));
    }

    proptest! {
        #[test]
        fn strings_round_trip(values in prop::collection::vec(".{0,40}", 1..100)) {
            let bytes: Vec<&[u8]> = values.iter().map(String::as_bytes).collect();
            prop_assert_eq!(decoded(&encode::strings(&bytes), values.len()), Ok((values, 0)));
        }
    }
}
