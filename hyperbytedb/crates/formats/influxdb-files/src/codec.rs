//! The TSM encodings of timestamps and of each value type. Every decoder takes the expected number of values,
//! overwrites its output, and bounds its allocations by that number or by the input size.

pub(crate) mod boolean;
pub(crate) mod float;
pub(crate) mod integer;
mod simple8b;
pub(crate) mod string;
pub(crate) mod time;

use crate::CorruptionKind;

/// The maximum number of values in a block. InfluxDB writes 1,000, or 10,000 when it compacts aggressively.
pub(crate) const MAX_BLOCK_VALUES: usize = 1 << 20;

/// The encodings of timestamps and integers, stored in the high four bits of the first byte.
const RAW: u8 = 0;
const PACKED: u8 = 1;
const RUN_LENGTH: u8 = 2;

/// Splits off the first byte, which says how the rest is encoded.
fn split_header(bytes: &[u8]) -> Result<(u8, &[u8]), CorruptionKind> {
    let (first, rest) = bytes.split_first().ok_or(CorruptionKind::Truncated)?;
    Ok((*first, rest))
}

/// Checks and removes the header byte of floats, booleans and strings, which have only one encoding each.
fn strip_header(bytes: &[u8]) -> Result<&[u8], CorruptionKind> {
    match split_header(bytes)? {
        (first, rest) if first >> 4 == 1 => Ok(rest),
        _ => Err(CorruptionKind::InvalidEncoding),
    }
}

/// Consumes a big-endian 64-bit word.
fn take_word(bytes: &mut &[u8]) -> Result<u64, CorruptionKind> {
    let (word, rest) = bytes.split_first_chunk().ok_or(CorruptionKind::Truncated)?;
    *bytes = rest;
    Ok(u64::from_be_bytes(*word))
}

/// Consumes a varint, like Go's `binary.Uvarint`.
pub(crate) fn take_varint(bytes: &mut &[u8]) -> Result<u64, CorruptionKind> {
    // Any varint fits into ten bytes, so with that many available the only possible error is an overflow.
    let is_short = bytes.len() < 10;
    prost::encoding::decode_varint(bytes).map_err(|_| {
        if is_short {
            CorruptionKind::Truncated
        } else {
            CorruptionKind::InvalidEncoding
        }
    })
}

/// Splits `bytes` into big-endian 64-bit words.
fn words(bytes: &[u8]) -> Result<impl ExactSizeIterator<Item = u64>, CorruptionKind> {
    let (words, rest) = bytes.as_chunks::<8>();
    if !rest.is_empty() {
        return Err(CorruptionKind::Truncated);
    }
    Ok(words.iter().map(|word| u64::from_be_bytes(*word)))
}

/// Decodes a zigzag-encoded integer, whose lowest bit is the sign.
fn zigzag_decode(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn take_varint_matches_go_uvarint() {
        let read = |mut bytes: &[u8]| take_varint(&mut bytes).map(|value| (value, bytes.len()));
        assert_eq!(read(&[0x7f, 1]), Ok((127, 1)));
        assert_eq!(read(&[0xac, 0x02]), Ok((300, 0)));
        assert_eq!(read(&[0xff; 9]), Err(CorruptionKind::Truncated));
        let mut max_varint = [0xff; 10];
        max_varint[9] = 1;
        assert_eq!(read(&max_varint), Ok((u64::MAX, 0)));
        max_varint[9] = 2;
        assert_eq!(read(&max_varint), Err(CorruptionKind::InvalidEncoding));
    }

    #[test]
    fn zigzag_decodes_sign_from_lowest_bit() {
        assert_eq!([0, 1, 2, 3].map(zigzag_decode), [0, -1, 1, -2]);
        assert_eq!(zigzag_decode(u64::MAX), i64::MIN);
        assert_eq!(zigzag_decode(u64::MAX - 1), i64::MAX);
    }
}
