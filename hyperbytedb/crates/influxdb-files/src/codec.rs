//! The TSM encodings of timestamps and of each value type. Every decoder takes the expected number of values,
//! overwrites its output, and allocates no more than that number or the input justifies.

pub(crate) mod boolean;
pub(crate) mod float;
pub(crate) mod integer;
mod simple8b;
pub(crate) mod string;
pub(crate) mod time;

use crate::Reason;

/// The maximum number of values in a block. InfluxDB writes 1,000, or 10,000 when it compacts aggressively.
pub(crate) const MOST_VALUES: usize = 1 << 20;

/// How times and integers are encoded, in the high half of the first byte.
const RAW: u8 = 0;
const PACKED: u8 = 1;
const REPEATED: u8 = 2;

/// Splits off the first byte, which says how the rest is encoded.
fn split(bytes: &[u8]) -> Result<(u8, &[u8]), Reason> {
    let (first, rest) = bytes.split_first().ok_or(Reason::Short)?;
    Ok((*first, rest))
}

/// The data after the first byte of floats, booleans and strings, which have one encoding each.
fn only_encoding(bytes: &[u8]) -> Result<&[u8], Reason> {
    match split(bytes)? {
        (first, rest) if first >> 4 == 1 => Ok(rest),
        _ => Err(Reason::Encoding),
    }
}

/// Takes eight bytes from the front.
fn take_word(bytes: &mut &[u8]) -> Result<u64, Reason> {
    let (word, rest) = bytes.split_first_chunk().ok_or(Reason::Short)?;
    *bytes = rest;
    Ok(u64::from_be_bytes(*word))
}

/// Takes a number of variable length from the front, as Go's `binary.Uvarint` reads it.
pub(crate) fn take_varint(bytes: &mut &[u8]) -> Result<u64, Reason> {
    // Ten bytes hold any number, so with that many the only fault is an overflow.
    let is_short = bytes.len() < 10;
    prost::encoding::decode_varint(bytes).map_err(|_| {
        if is_short {
            Reason::Short
        } else {
            Reason::Encoding
        }
    })
}

/// The words of eight bytes in `bytes`.
fn words(bytes: &[u8]) -> Result<impl ExactSizeIterator<Item = u64>, Reason> {
    let (words, rest) = bytes.as_chunks::<8>();
    if !rest.is_empty() {
        return Err(Reason::Short);
    }
    Ok(words.iter().map(|word| u64::from_be_bytes(*word)))
}

/// A signed number from one whose lowest bit is the sign.
fn zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_variable_length_are_read_as_go_reads_them() {
        let read = |mut bytes: &[u8]| take_varint(&mut bytes).map(|value| (value, bytes.len()));
        assert_eq!(read(&[0x7f, 1]), Ok((127, 1)));
        assert_eq!(read(&[0xac, 0x02]), Ok((300, 0)));
        assert_eq!(read(&[0xff; 9]), Err(Reason::Short));
        let mut most = [0xff; 10];
        most[9] = 1;
        assert_eq!(read(&most), Ok((u64::MAX, 0)));
        most[9] = 2;
        assert_eq!(read(&most), Err(Reason::Encoding));
    }

    #[test]
    fn signs_are_in_the_lowest_bit() {
        assert_eq!([0, 1, 2, 3].map(zigzag), [0, -1, 1, -2]);
        assert_eq!(zigzag(u64::MAX), i64::MIN);
        assert_eq!(zigzag(u64::MAX - 1), i64::MAX);
    }
}
